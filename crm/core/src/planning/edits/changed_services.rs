//! Begins a rollout for each service that an edit changes, renames or removes (R35).
//!
//! `runs/rollout.rs` then takes the change from node to node.

use super::handovers::{await_removed_services, have_same_agent};
use super::renames::{carry_intents, pair_up, rename_in};
use crate::data::config_change::Rollout;
use crate::data::record::Record;
use crate::model::{Cluster, Group, Service};
use crate::placement::removed_resources::as_recorded;
use crate::planning::runs::{end_rollouts, needs_no_restart};
use crate::types::id::{GroupId, ServiceId};

/// Notes on which nodes each service runs by another definition than the one in `after`.
/// `groups_wait`: groups will wait until the removed services have stopped on all nodes (R34).
pub(super) fn begin_rollouts(
    next: &mut Record,
    before: &Cluster,
    after: &Cluster,
    groups_wait: bool,
) {
    let is_managed = |id: &GroupId| before.managed_by(id).or(after.managed_by(id)).is_some();
    let removed = before.service_groups().filter(|old| after.service_group(&old.id).is_none());
    let added = after.service_groups().filter(|new| before.service_group(&new.id).is_none());
    let mut added = Vec::from_iter(added);
    let without_rollout = added.iter().copied().filter(|new| !next.rollouts.contains_key(&new.id));
    let mut renames = pair_up(removed.collect(), without_rollout.collect());

    // An added service that is no rename may still replace a removed one.
    added.retain(|service| {
        !is_managed(&service.id) && renames.iter().all(|(_, new)| new.id != service.id)
    });
    // One rollout is enough. The other services follow it from node to node.
    let replaced = replacement(next, (before, after), &renames, groups_wait);
    renames.extend(replaced);

    let mut rollouts = std::mem::take(&mut next.rollouts);
    for old in before.service_groups() {
        let new_name = renames.iter().find(|(from, _)| from.id == old.id).map(|(_, new)| &new.id);
        let id = new_name.unwrap_or(&old.id);
        let mut rollout = rollouts.remove(&old.id).unwrap_or_default();
        carry_intents(next, &old.id, id);
        if is_managed(&old.id) {
            let has_ledger = next.ledgers.contains_key(&ServiceId::new(old.id.as_str()));
            let is_broken = next.owner(&old.id).is_none() && next.failures.contains_key(&old.id);
            if after.managed_by(&old.id).is_none() || !has_ledger || is_broken {
                // There is no working primary to protect.
                let old_name = (new_name.is_some() && has_ledger).then(|| old.id.clone());
                let renamed_from = rollout.renamed_from.or(old_name).filter(|name| name != id);
                rollouts.insert(id.clone(), Rollout { renamed_from, ..Rollout::default() });
                continue;
            }
        } else {
            for handover in next.handovers.values_mut() {
                rename_in(&mut handover.from, &old.id, id);
                rename_in(&mut handover.to, &old.id, id);
            }
        }

        let recorded = as_recorded(old.clone());
        for node in before.nodes.iter().filter(|node| before.has_service_on(&old.id, &node.id)) {
            rollout.earlier.entry(node.id.clone()).or_insert_with(|| recorded.clone());
        }
        if let Some(new) = after.service_group(id) {
            let mut resources = old.resources.iter().zip(&new.resources);
            rollout.check_changed |= resources.any(|(old, new)| old.check != new.check);
        }
        rollouts.insert(id.clone(), rollout);
    }

    for (id, mut rollout) in rollouts {
        let new = after.service_group(&id);
        // A wrong check restarts a working server, so it is tried on one node first.
        let has_new_check = rollout.check_changed
            && after.managed_by(&id).is_none()
            && new.is_some_and(|new| new.resources.iter().any(|resource| resource.check.is_some()));
        rollout.earlier.retain(|node, old| {
            let is_current = !has_new_check && needs_no_restart(after, &id, node, old);
            let became_a_group = new.is_none() && after.group(&id).is_some();
            // A node that is removed during a maintenance keeps its copy running.
            let may_run = after.node(node).is_some() || next.intents.in_maintenance(&id);
            may_run && !is_current && !became_a_group
        });
        if after.managed_by(&id).is_none() {
            rollout.renamed_from = None;
        }

        if next.owner(&id).is_some_and(|owner| rollout.earlier.contains_key(owner)) {
            next.retired.remove(&id);
        }
        if let Some(new) = new
            && let Some(old) = before.service_group(&id)
            && !new.consists_of(old.resources.iter())
        {
            next.intents.rolling.remove(&id);
        }
        next.rollouts.insert(id, rollout);
    }
    end_rollouts(next);
    for service in added {
        await_removed_services(next, (before, after), service);
    }
}

/// Chooses a removed and an added service of one agent, and makes no claim that they are the same.
/// The added one's rollout stops the removed one, so those are preferred that most groups need. A
/// rollback has to continue the rollout that it undoes, even if groups wait.
fn replacement<'a>(
    next: &Record,
    (before, after): (&'a Cluster, &'a Cluster),
    renames: &[(&Group, &Group)],
    groups_wait: bool,
) -> Option<(&'a Group, &'a Group)> {
    let only_in = |one: &'a Cluster, other: &'a Cluster| {
        one.everywhere.iter().filter(move |service| {
            other.service_group(&service.id).is_none()
                && renames.iter().all(|(old, new)| old.id != service.id && new.id != service.id)
        })
    };
    let is_rollback = |(old, new): &(&Group, &Group)| {
        let rollout = next.rollouts.get(&old.id);
        rollout.is_some_and(|rollout| rollout.earlier.values().any(|old| old.id == new.id))
    };
    let added = || only_in(after, before).filter(|new| !next.rollouts.contains_key(&new.id));
    let pairs = only_in(before, after).flat_map(|old| added().map(move |new| (old, new)));
    let pairs = pairs.filter(|it| have_same_agent(it.0, it.1) && (!groups_wait || is_rollback(it)));
    pairs.max_by_key(|pair @ (old, new)| {
        let users = before.dependents(old.id.as_str()).chain(after.dependents(new.id.as_str()));
        (is_rollback(pair), next.intents.in_maintenance(&old.id), users.count())
    })
}

/// A configured name under which another service still runs, and that service.
pub(super) fn name_in_use<'a>(
    next: &'a Record,
    cluster: &Cluster,
) -> Option<(&'a GroupId, &'a GroupId)> {
    for (id, rollout) in &next.rollouts {
        let earlier_names = rollout.earlier.values().map(|old| &old.id);
        for name in earlier_names.chain(&rollout.renamed_from) {
            if name != id && cluster.all_groups().any(|group| group.id == *name) {
                return Some((name, id));
            }
        }
    }
    None
}

/// A managed service that is set up and was removed, and one of the same agent that was added. They
/// may be one database, but that is not certain enough to carry the ledger over.
pub(super) fn replaced_database<'a>(
    next: &Record,
    before: &'a Cluster,
    after: &'a Cluster,
) -> Option<(&'a ServiceId, &'a ServiceId)> {
    let is_part_of_rename = |name: &GroupId| {
        next.rollouts.iter().any(|(new, rollout)| {
            rollout.renamed_from.as_ref().is_some_and(|old| old == name || new == name)
        })
    };
    let is_unmatched = |service: &Service, other: &Cluster| {
        other.service(&service.id).is_none() && !is_part_of_rename(&service.group_id())
    };

    for old in before.managed() {
        let replaces = |new: &&Service| new.agent == old.agent && is_unmatched(new, before);
        if is_unmatched(old, after)
            && next.ledgers.contains_key(&old.id)
            && let Some(new) = after.managed().find(replaces)
        {
            return Some((&old.id, &new.id));
        }
    }
    None
}
