//! Why a node cannot run a group, and the steps that change that.

use crate::formatting::names;
use crm_core::data::primary_history::STALE_PRIMARY;
use crm_core::data::status::{
    Exclusion, GroupStatus, NodeState, NodeStatus, Obstacle, Status, Warning,
};
use crm_core::types::id::{GroupId, NodeId};

/// How many nodes one line explains. `crm why` has all of them.
const EXPLAINED: usize = 2;

pub(super) fn find_node<'a>(status: &'a Status, id: &NodeId) -> Option<&'a NodeStatus> {
    status.nodes.iter().find(|node| node.id == *id)
}

/// Whether `crm reboot` has put the node in standby, and will end that itself.
pub(super) fn is_being_rebooted(status: &Status, id: &NodeId) -> bool {
    status.reboot.as_ref().is_some_and(|run| run.owns_standby_of(id))
}

/// Everything that keeps the group off that node, as steps in the order in which they work.
#[must_use]
pub fn steps_to_allow(group: &GroupStatus, exclusion: &Exclusion, status: &Status) -> Vec<String> {
    let id = &exclusion.node;
    let node = find_node(status, id);
    if is_being_rebooted(status, id) && node.is_some_and(|node| node.state != NodeState::Dead) {
        return vec![format!("wait until `crm reboot` is done with {id}")];
    }

    let mut steps = Vec::from_iter(node.and_then(|node| bring_back(node, status)));
    steps.extend(node.filter(|node| node.standby).map(|_| format!("`crm online {id}`")));
    let failed = match &exclusion.obstacle {
        Obstacle::Failed { group, .. } => Some(group),
        _ => group.failure_details.contains_key(id).then_some(&group.id),
    };
    steps.extend(failed.map(|it| format!("fix the cause on {id} and run `crm clear {it}`")));
    if !steps.is_empty() {
        return steps;
    }
    vec![match &exclusion.obstacle {
        Obstacle::Stale { .. } if group.data.get(id).is_some_and(|it| !it.resyncs.is_empty()) => {
            "wait for the resync".to_owned()
        }
        Obstacle::Stale { .. } if group.data.is_empty() && exclusion.colocated.is_none() => {
            format!(
                "bring the copy on {id} up to date; if {0} no longer has a replicated resource, \
                 then run `crm clear {0} --node {id} --resynced`",
                group.id
            )
        }
        Obstacle::Stale { .. } | Obstacle::BadCopy { .. } => {
            format!("bring the copy on {id} up to date; `crm drbd status` there shows its state")
        }
        Obstacle::OtherRole { held, .. } if held == STALE_PRIMARY => {
            choose_primary(exclusion.colocated.as_ref().unwrap_or(&group.id), id)
        }
        Obstacle::OtherRole { service, .. }
        | Obstacle::NoRole { service, .. }
        | Obstacle::RoleDisputed { service, .. } => {
            format!("check the server of {service} on {id}")
        }
        Obstacle::NotPreferred { group } => {
            format!("add {id} to `prefer` of {group} in cluster.yaml and run `crm apply`")
        }
        Obstacle::ServiceNotHere { service } => {
            format!("add {id} to `nodes` of {service} in cluster.yaml and run `crm apply`")
        }
        Obstacle::Colocation => "make the groups that it runs with able to run there".to_owned(),
        _ => format!("fix that on {id}; the cluster notices the repair by itself"),
    }]
}

pub(super) fn choose_primary(group: &GroupId, node: &NodeId) -> String {
    format!("only if {node} has the right data: `crm migrate {group} {node}`")
}

fn bring_back(node: &NodeStatus, status: &Status) -> Option<String> {
    let id = &node.id;
    if status.warning_details.contains(&Warning::NotFollowing { node: id.clone() }) {
        return Some(format!("run `crm status` on {id}, and do what it says"));
    }
    Some(match node.state {
        NodeState::Online if node.leaving => {
            format!("when `crmd` on {id} has stopped, `systemctl start crmd` there")
        }
        NodeState::Online => return None,
        NodeState::Joining => format!("wait until {id} has joined"),
        NodeState::Left => format!("`systemctl start crmd` on {id}"),
        NodeState::Dead => format!("switch {id} on"),
        NodeState::Lost | NodeState::Unseen => format!("bring {id} back"),
    })
}

/// The ways to give the group a node. Those that concern a reachable node come first.
pub(super) fn ways_out(group: &GroupStatus, excluded: &[&Exclusion], status: &Status) -> String {
    let mut excluded = excluded.to_vec();
    excluded.sort_by_key(|it| {
        let is_online = find_node(status, &it.node).is_some_and(|n| n.state == NodeState::Online);
        (matches!(it.obstacle, Obstacle::NotPreferred { .. }), !is_online)
    });
    let way = |it: &&Exclusion| steps_to_allow(group, it, status).join(", then ");
    Vec::from_iter(excluded.iter().take(EXPLAINED).map(way)).join("; or ")
}

/// `beta is in standby and gamma is silent`.
pub(super) fn obstacles(excluded: &[&Exclusion], status: &Status) -> String {
    let describe = |it: &&Exclusion| match (&it.obstacle, find_node(status, &it.node)) {
        (Obstacle::Failed { group, failures }, _) => {
            format!("{group} failed on {}: {}", it.node, failures.last().1)
        }
        (Obstacle::Standby, Some(node)) if node.state == NodeState::Left => {
            format!("{it}, with its `crmd` stopped")
        }
        _ => it.to_string(),
    };
    names(&Vec::from_iter(excluded.iter().map(describe)), EXPLAINED + 1)
}
