//! Derives from the record what a group or a service should do on one node. The node and the
//! preview both use these functions.

use super::replicas::stands_before_promotion;
use crate::data::record::{Grant, GrantState, Record};
use crate::execution::Want;
use crate::model::{Cluster, Group};
use crate::types::id::{GroupId, NodeId};

/// What a node may do with a group that is granted to it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Permission {
    Start,
    /// Running resources may keep running, but nothing starts.
    Keep,
    /// The node's lease has ended, and the other nodes rely on its groups stopping (R13).
    Lapsed,
}

/// The grant by which this node runs the group.
pub(crate) fn grant_on<'a>(record: &'a Record, group: &Group, node: &NodeId) -> Option<&'a Grant> {
    let grant = record.grants.get(&group.id)?;
    let is_held = grant.owner == *node && grant.state == GrantState::Held;
    (is_held && !stands_before_promotion(node, group, record)).then_some(grant)
}

/// `permission` is asked only if the group is granted to this node.
pub(crate) fn group_want(
    record: &Record,
    group: &Group,
    node: &NodeId,
    permission: impl FnOnce(&Grant) -> Permission,
) -> Want {
    match grant_on(record, group, node).map(permission) {
        None | Some(Permission::Lapsed) => Want::Stop,
        Some(Permission::Start) => Want::Run,
        Some(Permission::Keep) => Want::Hold,
    }
}

/// The facts about an everywhere service on a node that the record does not contain.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ServiceFacts {
    /// The node's record may be outdated.
    pub(crate) is_uninformed: bool,
    pub(crate) node_leaves: bool,
    /// The configuration no longer has the service on this node.
    pub(crate) is_removed: bool,
    pub(crate) stops_for_restart: bool,
    /// A group that needs it may run on the node.
    pub(crate) is_in_use: bool,
    /// The node has to serve although it is in standby: it stands in for its peer during
    /// `crm reboot` (R44), or has the last good copy of a group that needs the service (R47).
    pub(crate) ignores_standby: bool,
}

/// The groups that need the service, including those that were removed and have yet to stop.
pub(crate) fn users_of<'a>(
    record: &'a Record,
    cluster: &'a Cluster,
    service: &'a GroupId,
) -> impl Iterator<Item = &'a Group> {
    let removed = record.retired.values().filter(|it| cluster.group(&it.id).is_none());
    let removed = removed.filter(|it| it.needs.iter().any(|need| need == service.as_str()));
    cluster.dependents(service.as_str()).chain(removed.map(AsRef::as_ref))
}

/// Whether a group that needs the service is to run on this node.
pub(crate) fn has_granted_user(
    record: &Record,
    cluster: &Cluster,
    service: &GroupId,
    node: &NodeId,
) -> bool {
    cluster.dependents(service.as_str()).any(|group| {
        !record.intents.in_maintenance(&group.id) && grant_on(record, group, node).is_some()
    })
}

pub(crate) fn service_want(
    record: &Record,
    id: &GroupId,
    node: &NodeId,
    facts: ServiceFacts,
) -> Want {
    let intents = &record.intents;
    let after_its_users = if facts.is_in_use { Want::Hold } else { Want::Stop };
    let is_in_standby = intents.standby.contains(node) && !facts.ignores_standby;
    let is_left_alone = facts.is_uninformed || intents.in_maintenance(id);

    if is_left_alone && !facts.node_leaves {
        Want::Hold
    } else if facts.is_removed {
        let stays = !facts.node_leaves && record.awaits_replacement(id, node);
        if stays { Want::Hold } else { after_its_users }
    } else if facts.stops_for_restart || intents.stopped.contains(id) {
        Want::Stop
    } else if facts.node_leaves || intents.cluster_stopped || is_in_standby {
        after_its_users
    } else if record.awaits_former_service(id, node) {
        Want::Hold
    } else {
        Want::Run
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_runs_only_with_a_held_grant_and_the_permission_to_start() {
        let group = Group::new("web".into(), Vec::new());
        let table = [
            ("a", GrantState::Held, Permission::Start, Want::Run),
            ("a", GrantState::Held, Permission::Keep, Want::Hold),
            ("a", GrantState::Held, Permission::Lapsed, Want::Stop),
            ("a", GrantState::Ending, Permission::Start, Want::Stop),
            ("b", GrantState::Held, Permission::Keep, Want::Stop),
        ];
        for (owner, state, permission, want) in table {
            let grant = Grant {
                owner: owner.into(),
                state,
                since: Default::default(),
                deaths: Default::default(),
            };
            let record = Record { grants: [(group.id.clone(), grant)].into(), ..Record::default() };
            let found = group_want(&record, &group, &"a".into(), |_| permission);
            assert_eq!(found, want, "{owner} {state:?} {permission:?}");
        }
    }

    #[test]
    fn a_service_outlasts_its_users_unless_it_is_stopped_by_name() {
        let plain = Record::default();
        let mut standby = plain.clone();
        standby.intents.standby.insert("a".into());
        let mut stopped = plain.clone();
        stopped.intents.stopped.insert("proxy".into());

        let idle = ServiceFacts::default();
        let used = ServiceFacts { is_in_use: true, ..idle };
        let uninformed = ServiceFacts { is_uninformed: true, ..idle };
        let table = [
            (&plain, idle, Want::Run),
            (&standby, idle, Want::Stop),
            (&standby, used, Want::Hold),
            (&stopped, used, Want::Stop),
            (&stopped, uninformed, Want::Hold),
            (&plain, ServiceFacts { node_leaves: true, ..uninformed }, Want::Stop),
            (&plain, ServiceFacts { stops_for_restart: true, ..used }, Want::Stop),
            (&plain, ServiceFacts { is_removed: true, ..used }, Want::Hold),
            (&plain, ServiceFacts { is_removed: true, ..idle }, Want::Stop),
        ];
        for (record, facts, want) in table {
            let found = service_want(record, &"proxy".into(), &"a".into(), facts);
            assert_eq!(found, want, "{:?} {facts:?}", record.intents);
        }
    }
}
