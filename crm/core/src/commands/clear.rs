//! `crm clear` resets the failures of a group and its count of restarts in place. If the group is
//! named, it also ends its migration.

use super::Effect;
use crate::data::record::{GrantState, Record};
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::types::id::{GroupId, NodeId};

pub(crate) fn clear(
    next: &mut Record,
    cluster: &Cluster,
    group: Option<&GroupId>,
    node: Option<&NodeId>,
    out: &mut Outbox<Effect>,
) -> String {
    let mut cleared = 0;
    for (name, nodes) in &mut next.failures {
        if group.is_none_or(|wanted| wanted == name) {
            let before = nodes.len();
            nodes.retain(|on, _| node.is_some_and(|wanted| wanted != on));
            cleared += before - nodes.len();
        }
    }
    next.failures.retain(|_, nodes| !nodes.is_empty());
    out.push(Effect::ResetRetries(group.cloned()));

    // The stop of a removed or renamed service may have failed.
    let changed = next.rollouts.keys().filter(|id| group.is_none_or(|wanted| wanted == *id));
    let changed = changed.filter(|id| !next.ledgers.contains_key(&id.as_str().into()));
    let outgoing = Vec::from_iter(changed.flat_map(|id| next.earlier_names(id)).cloned());

    let named = cluster.groups.iter().map(|spec| &spec.id);
    let named = named.filter(|id| group.is_none_or(|wanted| wanted == *id));
    let there = |id: &&GroupId| {
        next.owner(id).is_some_and(|owner| node.is_none_or(|wanted| wanted == owner))
    };
    let owned: Vec<GroupId> = named.filter(there).cloned().collect();
    next.intents.forget.extend(owned);
    let services = cluster.everywhere.iter().map(|service| &service.id);
    let services = services.filter(|id| group.is_none_or(|wanted| wanted == *id));
    next.intents.forget.extend(services.cloned());
    next.intents.forget.extend(outgoing.iter().cloned());

    let and = group.and_then(|group| end_migration(next, cluster, group, node)).unwrap_or_default();

    let is_service = |name: &&GroupId| {
        cluster.everywhere_service(name.as_str()).is_some() || !outgoing.is_empty()
    };
    match group.filter(is_service) {
        Some(name) => format!("service {name} is tried again wherever it has failed"),
        None => format!("{cleared} failures cleared{and}"),
    }
}

/// Removes the group's pin, unless the group has already begun to leave its node. Returns what the
/// reply says about that.
fn end_migration(
    next: &mut Record,
    cluster: &Cluster,
    group: &GroupId,
    only_on: Option<&NodeId>,
) -> Option<String> {
    let target = next.intents.pins.get(group)?.clone();
    let grant = next.grants.get(group)?;
    if grant.owner == target {
        // The pin has kept `failback: auto` from undoing the move.
        next.intents.pins.remove(group);
        return Some("; `crm migrate` no longer holds it on its node".to_owned());
    }
    if grant.state != GrantState::Held || only_on.is_some() {
        return None;
    }

    // The pin of a group that shares its node would still take it along.
    let colocated = cluster.colocated(group);
    next.intents.pins.remove(group);
    next.intents.pins.retain(|other, node| *node != target || !colocated.contains(other));
    Some(format!("; its move to node {target} is called off"))
}
