//! Whether the status shows a group as served, by the core's rule. The problems, `/health`, the
//! metrics, the page, the alerts and the recorded outages all ask here.

use crm_core::data::packet::GroupPhase;
use crm_core::data::served::{self, Cause, Facts};
use crm_core::data::status::{GroupStatus, ManagedStatus, NodeState, NodeStatus, Reason, Status};

/// What a cause means for the group's clients.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    None,
    /// The group runs, but serves no clients.
    Impairs,
    Stops,
}

fn effect(cause: &Cause<'_>) -> Effect {
    match cause {
        Cause::NoOwner | Cause::NotRunning | Cause::Frozen(_) => Effect::Stops,
        Cause::ServiceDown(_) | Cause::CheckFails(_) | Cause::CommitsWait(_) => Effect::Impairs,
        // A failed named check says only that another node would be better.
        Cause::Ending | Cause::AdditionsStarting | Cause::NamedCheckFails(_) => Effect::None,
    }
}

fn causes<'a>(group: &'a GroupStatus, status: &Status) -> impl Iterator<Item = Cause<'a>> {
    let is_service = |name: &str| status.everywhere.iter().any(|service| service.name == name);
    let (unmet_services, unmet_checks) =
        group.unmet_needs.iter().partition(|unmet| is_service(&unmet.need));
    let database = served::database(&group.id, group.follows.as_ref());
    let service = status.services.iter().find(|service| service.id.as_str() == database);
    let is_blocked = service.and_then(|it| it.managed.as_ref()).is_some_and(commits_wait);
    let facts = Facts {
        has_reachable_owner: has_reachable_owner(group, status),
        is_ending: group.ending,
        phase: group.phase,
        starts_additions: group.starts_additions,
        is_left_broken: is_left_broken(group),
        frozen: group.frozen.as_deref(),
        check_fault: group.check_fault.as_ref(),
        unmet_services,
        unmet_checks,
        blocked_database: (status.complete && is_blocked).then_some(database),
    };
    facts.causes()
}

/// Whether the group's clients get service, as far as the cluster knows.
#[must_use]
pub fn is_served(group: &GroupStatus, status: &Status) -> bool {
    causes(group, status).all(|cause| effect(&cause) == Effect::None)
}

/// Whether its resources run on a reachable node.
#[must_use]
pub fn runs(group: &GroupStatus, status: &Status) -> bool {
    causes(group, status).all(|cause| effect(&cause) != Effect::Stops)
}

/// Why a group that [`runs`] serves no clients.
#[must_use]
pub fn impairment(group: &GroupStatus, status: &Status) -> Option<String> {
    causes(group, status).find(|cause| effect(cause) == Effect::Impairs).map(|it| it.to_string())
}

/// Why a group that should run is certainly not served. `None` also if that is not known.
#[must_use]
pub fn outage_cause(group: &GroupStatus, status: &Status) -> Option<String> {
    if group.stopped_by_operator || status.cluster_stopped {
        return None;
    }
    let Some(owner) = &group.owner else {
        let is_certain = status.complete && group.phase != GroupPhase::Unknown;
        return is_certain.then(|| "no node ran it".to_owned());
    };
    // A node without contact has an old record, and the group may long have moved.
    let may_have_moved = !status.complete && group.phase != GroupPhase::Running;
    if !has_reachable_owner(group, status) || group.phase == GroupPhase::Unknown || may_have_moved {
        return None;
    }

    Some(match (&group.frozen, reported(group)) {
        _ if runs(group, status) => format!("on {owner} {}", impairment(group, status)?),
        (Some(reason), _) => format!("its clients waited on {owner}: {reason}"),
        (None, Some(report)) => format!("it did not run on {owner}: {report}"),
        (None, None) => format!("it did not run on {owner}"),
    })
}

/// Whether a resource has failed on its owner and `on_fail: block` leaves it so.
#[must_use]
pub fn is_left_broken(group: &GroupStatus) -> bool {
    let failure = group.owner.as_ref().and_then(|owner| group.failure_details.get(owner));
    // The failure stays on record when the resource recovers by itself.
    failure.is_some_and(|failure| failure.is_blocked()) && reported(group).is_some()
}

/// The owner's report about the group's resources.
pub(crate) fn reported(group: &GroupStatus) -> Option<&str> {
    group.reasons.0.iter().rev().find_map(|reason| match reason {
        Reason::Reported { text } => Some(text.as_str()),
        _ => None,
    })
}

/// Whether a needed service is down on the group's node.
pub(crate) fn lacks_service(group: &GroupStatus, status: &Status) -> bool {
    causes(group, status).any(|cause| matches!(cause, Cause::ServiceDown(_)))
}

pub(crate) fn commits_wait(managed: &ManagedStatus) -> bool {
    let ManagedStatus { sync, ledger, copies, .. } = managed;
    ledger.as_ref().is_some_and(|it| served::commits_wait(*sync, it, |node| copies.get(node)))
}

pub(crate) fn is_silent(node: &NodeStatus) -> bool {
    !matches!(node.state, NodeState::Online | NodeState::Joining)
}

fn has_reachable_owner(group: &GroupStatus, status: &Status) -> bool {
    let mut nodes = status.nodes.iter();
    nodes.any(|node| Some(&node.id) == group.owner.as_ref() && !is_silent(node))
}

#[cfg(test)]
mod tests;
