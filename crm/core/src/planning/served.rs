//! Whether a group serves its clients, judged by the record and by the report of its owner.

use super::scene::Scene;
use crate::data::packet::GroupPhase;
use crate::data::record::{GrantState, Record};
use crate::data::status::NeedState;
use crate::model::Group;
use crate::types::id::{GroupId, NodeId};

/// The group's owner, unless its grant is ending.
pub(crate) fn holder<'a>(record: &'a Record, group: &GroupId) -> Option<&'a NodeId> {
    let grant = record.grants.get(group)?;
    (grant.state == GrantState::Held).then_some(&grant.owner)
}

/// The owner of a group that runs and that no operator has stopped.
pub(crate) fn serving_node<'a>(
    scene: Scene<'_>,
    next: &'a Record,
    group: &GroupId,
) -> Option<&'a NodeId> {
    let grant = next.grants.get(group).filter(|grant| grant.state == GrantState::Held)?;
    let phase = scene.last_report(&grant.owner)?.groups.get(group)?.phase;
    let is_stopped = next.intents.cluster_stopped || next.intents.stopped.contains(group);
    (phase == GroupPhase::Running && !is_stopped).then_some(&grant.owner)
}

/// `None` if the group's clients get an answer, as far as its owner knows.
pub(crate) fn why_unserved(scene: Scene<'_>, record: &Record, group: &Group) -> Option<String> {
    let Some(owner) = holder(record, &group.id) else { return Some("it is stopping".to_owned()) };
    let is_reachable = scene.is_reachable(owner);
    let report = if is_reachable { scene.last_report(owner) } else { None };
    let state = report.and_then(|report| report.groups.get(&group.id));
    let (Some(report), Some(state)) = (report, state) else {
        return Some("that node does not report".to_owned());
    };

    if state.phase != GroupPhase::Running {
        return Some(state.reason.clone().unwrap_or_else(|| "it has not started".to_owned()));
    }
    if let Some(fault) = &state.check_fault
        && fault.health.is_failing()
    {
        return Some(format!("the check of {} {}", fault.resource, fault.health));
    }
    if let Some(why) = &state.frozen {
        return Some(why.clone());
    }
    for name in &group.needs {
        if !record.intents.stops(&name.as_str().into())
            && let Some(need) = report.needs.get(name)
            && need.state == NeedState::Failed
            && let Some(unmet) = need.unmet(name)
        {
            return Some(format!("that node {unmet}"));
        }
    }
    None
}

/// Whether the group is served, has all of its data, and runs beside the role that it follows.
pub(crate) fn is_healthy(scene: Scene<'_>, record: &Record, id: &GroupId) -> bool {
    let (Some(group), Some(owner)) = (scene.cluster.group(id), record.owner(id)) else {
        return false;
    };
    let data = scene.data_of(owner, id);
    let lacks_data = data.is_some_and(|data| data.incomplete);
    why_unserved(scene, record, group).is_none() && !lacks_data && has_role(scene, group, owner)
}

fn has_role(scene: Scene<'_>, group: &Group, node: &NodeId) -> bool {
    let Some(follow) = &group.follow else { return true };
    let report = scene.last_report(node);
    let role = report.and_then(|report| report.services.get(&follow.service)?.role.as_ref());
    role.is_some_and(|role| *role == follow.role || Some(role) == follow.otherwise.as_ref())
}
