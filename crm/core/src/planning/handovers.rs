//! R34: orders the stop and the start of a resource that an edit may have moved to another group.
//!
//! If its parameters change too, nothing shows that it is the same resource. So any resource that a
//! group gains may be one of the same agent that another group has lost.

use crate::data::config_change::Handover;
use crate::data::record::Record;
use crate::model::{Cluster, Group, Resource};
use crate::placement::removed_resources::{Leftovers, left};
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

#[derive(Clone, Copy, Default)]
struct Balance {
    lost: usize,
    gained: usize,
    /// Those of the gained ones that an unfinished edit was to hand over. No other group can have
    /// started them meanwhile.
    regained: usize,
}

/// Call it once `next.retired` is up to date. `unfinished` is its value before this edit.
pub(super) fn begin_handovers(
    next: &mut Record,
    unfinished: &SortedMap<GroupId, Arc<Group>>,
    before: &Cluster,
    after: &Cluster,
) {
    let mut balances: SortedMap<String, SortedMap<&GroupId, Balance>> = SortedMap::new();
    // Two copies of a stateless program may still compete for a port. An address has an identity.
    let counts = |resource: &&Resource| !resource.is_like_an_address() && !resource.is_hook();
    // A name that passes from one group to another counts even if both keep their sizes.
    let kinds = |it: &Resource| [it.agent.to_string(), format!("{} {}", it.agent, it.id)];
    for (id, old) in &next.retired {
        for kind in left(old, after.group(id)).filter(counts).flat_map(kinds) {
            balances.entry(kind).or_default().entry(id).or_default().lost += 1;
        }
    }
    for new in &after.groups {
        let is_awaited = next.handovers.values().any(|it| it.from.contains(&new.id));
        let handed_over = unfinished.get(&new.id).filter(|_| is_awaited);
        for resource in left(new, before.group(&new.id)).filter(counts) {
            for kind in kinds(resource) {
                let Some(groups) = balances.get_mut(&kind) else { continue };
                let mut earlier = handed_over.into_iter().flat_map(|it| &it.resources);
                let balance = groups.entry(&new.id).or_default();
                balance.gained += 1;
                balance.regained += usize::from(earlier.any(|it| it.is_same_thing(resource)));
            }
        }
    }

    for (kind, groups) in balances {
        let those = |is_meant: fn(&Balance) -> bool| {
            let found = groups.iter().filter(|(_, it)| is_meant(it));
            SortedSet::from_iter(found.map(|(id, _)| (*id).clone()))
        };
        let mut wait = |from, to| add_handover(&mut next.handovers, &kind, Handover { from, to });

        wait(those(|it| it.lost > 0), those(|it| it.gained > it.lost.max(it.regained)));
        wait(
            those(|it| it.gained == 0),
            those(|it| it.lost > it.gained && it.gained > it.regained),
        );
        // A group that loses as many as it gains has probably had them edited, so it waits only
        // if another group ends up with fewer. Such groups do not wait for each other.
        if !those(|it| it.lost > it.gained).is_empty() {
            wait(
                those(|it| it.lost > 0 && it.lost != it.gained),
                those(|it| it.lost == it.gained && it.gained > it.regained),
            );
        }
    }
    end_handovers(next);
}

/// The groups that still wait because of an earlier edit do not wait for those of this one too.
fn add_handover(handovers: &mut SortedMap<String, Handover>, kind: &str, new: Handover) {
    if new.from.is_empty() || new.to.is_empty() {
        return;
    }
    let mut key = kind.to_owned();
    while handovers.get(&key).is_some_and(|it| it.from != new.from) {
        key.push('+');
    }
    let handover = handovers.entry(key).or_default();
    handover.from = new.from;
    handover.to.extend(new.to);
}

pub(super) fn end_handovers(next: &mut Record) {
    let Record { handovers, retired, rollouts, .. } = next;
    let has_former_name = |id: &GroupId| {
        rollouts.get(id).is_some_and(|it| it.earlier.values().any(|old| old.id != *id))
    };
    handovers.retain(|_, handover| {
        handover.from.retain(|id| retired.contains_key(id) || has_former_name(id));
        !handover.from.is_empty() && !handover.to.is_empty()
    });
}

/// The groups that cannot start before a maintenance ends, each with the group that it waits for.
pub(super) fn held_up_by_maintenance(
    next: &Record,
    cluster: &Cluster,
) -> SortedMap<GroupId, GroupId> {
    let (mut held_up, leftovers) = (SortedMap::new(), Leftovers::default());
    while let Some((group, from)) = cluster.groups.iter().find_map(|group| {
        let is_held = |id: &GroupId| next.intents.in_maintenance(id) || held_up.contains_key(id);
        let first = leftovers.waits_for(cluster, group, next)?;
        let (from, _) =
            next.awaited_handovers(&group.id).chain([first]).find(|it| is_held(it.0))?;
        (!held_up.contains_key(&group.id)).then_some((&group.id, from))
    }) {
        held_up.insert(group.clone(), from.clone());
    }
    held_up
}

/// Two groups that would wait for each other, directly or through others.
pub(super) fn mutual_wait<'a>(next: &Record, cluster: &'a Cluster) -> Option<[&'a GroupId; 2]> {
    let waits_for = |one, other| next.awaited_handovers(one).any(|(from, _)| from == other);
    let all = cluster.groups.iter().map(|group| &group.id);
    let mut groups = Vec::from_iter(all.filter(|id| next.awaited_handover(id).is_some()));
    while let Some(at) = groups.iter().position(|id| {
        !groups.iter().any(|other| waits_for(id, *other))
            || !groups.iter().any(|other| waits_for(other, *id))
    }) {
        groups.remove(at);
    }
    Some([groups.first()?, groups.get(1)?])
}
