//! The order of an edit: which groups must stop old resources before others start new ones (R34).
//!
//! Nothing shows whether a removed and an added resource are the same thing, so a change counts as
//! a removal and an addition. This is a pure function of the two configurations and of the edits
//! that are still unfinished. `handovers.rs` keeps its result in the record.

use super::similar_settings::{Replacement, possible_sources};
use crate::model::{Cluster, Group, Resource};
use crate::placement::removed_resources::left;
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

type Definitions = SortedMap<GroupId, Arc<Group>>;

/// What earlier edits have left undone.
pub(super) struct Unfinished<'a> {
    /// The old definitions that groups could still run before this edit.
    pub(super) retired_before: &'a Definitions,
    /// The same after this edit, including the definitions that it replaces.
    pub(super) retired: &'a Definitions,
    /// What the groups run whose earlier edit has failed its checks.
    pub(super) last_ran: &'a Definitions,
    /// The groups that may keep their old resources until an operator acts.
    pub(super) postponed: SortedSet<GroupId>,
}

/// The groups `to` start no new resource until the groups `from` have stopped their old ones.
pub(super) struct Wait {
    pub(super) cause: Cause,
    pub(super) from: SortedSet<GroupId>,
    pub(super) to: SortedSet<GroupId>,
    /// The same groups both lose and gain, so they stop their old resources while they wait.
    pub(super) is_mutual: bool,
}

/// Why a removed and an added resource may be the same thing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    SameAgent {
        agent: String,
    },
    /// The name passes from one group to another. This is a cause of its own, so that the wait
    /// holds even if both groups also replace other resources of that agent.
    SameName {
        agent: String,
        name: String,
    },
    /// Both mount a disk, perhaps with different agents.
    Disk,
}

/// The groups that lose and gain resources which may be the same thing, for one cause.
struct Exchange {
    cause: Cause,
    losers: SortedSet<GroupId>,
    gainers: SortedSet<GroupId>,
}

pub(super) fn order_of_edit(
    before: &Cluster,
    after: &Cluster,
    unfinished: &Unfinished<'_>,
) -> Vec<Wait> {
    let exchanges = exchanges(before, after, unfinished);
    let waits = exchanges.iter().flat_map(|exchange| exchange.waits(before, after, unfinished));
    waits.filter(|wait| !wait.from.is_empty() && !wait.to.is_empty()).collect()
}

/// What a resource may have in common with another one, whatever its name.
pub(super) fn kinds_of(resource: &Resource) -> impl Iterator<Item = Cause> + use<> {
    let agent = Cause::SameAgent { agent: resource.agent.to_string() };
    std::iter::once(agent).chain(resource.disk_mount().map(|_| Cause::Disk))
}

fn causes_of(resource: &Resource) -> Vec<Cause> {
    // An address has an identity, and a hook runs nothing. Any other resource counts, because even
    // two copies of a stateless program may compete for a port.
    if resource.is_like_an_address() || resource.is_hook() {
        return Vec::new();
    }
    let (agent, name) = (resource.agent.to_string(), resource.id.to_string());
    kinds_of(resource).chain([Cause::SameName { agent, name }]).collect()
}

fn exchanges(before: &Cluster, after: &Cluster, unfinished: &Unfinished<'_>) -> Vec<Exchange> {
    let mut losers: SortedMap<Cause, SortedSet<GroupId>> = SortedMap::new();
    for (id, old) in unfinished.retired {
        for cause in left(old, after.group(id)).flat_map(causes_of) {
            losers.entry(cause).or_default().insert(id.clone());
        }
    }

    let mut gainers: SortedMap<Cause, SortedSet<GroupId>> = SortedMap::new();
    for new in &after.groups {
        // A group gains nothing by getting back a resource that it has not stopped yet.
        let earlier = unfinished.retired_before.get(&new.id).map_or(&[][..], |old| &old.resources);
        let is_gained = |it: &&Resource| !earlier.iter().any(|old| old.is_same_thing(it));
        for cause in left(new, before.group(&new.id)).filter(is_gained).flat_map(causes_of) {
            gainers.entry(cause).or_default().insert(new.id.clone());
        }
    }

    let exchanges = losers.into_iter().filter_map(|(cause, losers)| {
        Some(Exchange { gainers: gainers.remove(&cause)?, cause, losers })
    });
    exchanges.collect()
}

impl Exchange {
    fn waits(&self, before: &Cluster, after: &Cluster, unfinished: &Unfinished<'_>) -> Vec<Wait> {
        let Exchange { cause, losers, gainers } = self;
        let (both, only_gain): (SortedSet<_>, SortedSet<_>) =
            gainers.iter().cloned().partition(|id| losers.contains(id));
        let only_lose = losers.difference(&both).cloned();
        let (lose_later, lose_now): (SortedSet<_>, SortedSet<_>) =
            only_lose.partition(|id| self.replaces_later(id, after, unfinished));

        // These waits end soon, and cannot form a cycle.
        let one_way = |from, to| Wait { cause: cause.clone(), from, to, is_mutual: false };
        let mut waits = vec![
            one_way(losers.difference(&lose_later).cloned().collect(), only_gain.clone()),
            one_way(lose_now, both.clone()),
        ];

        // Any other wait could last long, or form a cycle. So it is only for a resource whose
        // settings suggest that it has moved.
        let compared = lose_later.iter().chain(&both).chain(&only_gain);
        let replacement = |id| (id, self.replacement(id, before, after, unfinished));
        for (id, sources) in possible_sources(&Vec::from_iter(compared.map(replacement))) {
            let sources = sources.into_iter().filter(|source| losers.contains(*source));
            waits.push(one_way(sources.cloned().collect(), [id.clone()].into()));
        }

        if both.len() > 1 {
            waits.push(Wait { is_mutual: true, ..one_way(both.clone(), both) });
        }
        waits
    }

    fn concerns(&self, resource: &Resource) -> bool {
        causes_of(resource).contains(&self.cause)
    }

    /// Whether the group's edit is postponed, and gives each old resource a successor. A resource
    /// without a successor in its group has probably moved, however it is written.
    fn replaces_later(&self, id: &GroupId, after: &Cluster, unfinished: &Unfinished<'_>) -> bool {
        let count = |group: &Group| group.resources.iter().filter(|it| self.concerns(it)).count();
        let may_run = unfinished.last_ran.get(id).or(unfinished.retired.get(id));
        unfinished.postponed.contains(id)
            && after.group(id).map(count) >= may_run.map(|old| count(old))
    }

    /// What the group loses and gains in this exchange.
    fn replacement<'a>(
        &self,
        id: &GroupId,
        before: &'a Cluster,
        after: &'a Cluster,
        unfinished: &Unfinished<'a>,
    ) -> Replacement<'a> {
        let (old, new) = (before.group(id), after.group(id));
        let may_run = unfinished.retired.get(id).map(Arc::as_ref).or(old);
        let lost = may_run.into_iter().flat_map(|group| left(group, new));
        let gained = new.into_iter().flat_map(|group| left(group, old));
        Replacement::new(lost.filter(|it| self.concerns(it)), gained.filter(|it| self.concerns(it)))
    }
}
