//! Decides whether a group is served. The problems, `/health`, the metrics, the page, the alerts
//! and the recorded outages all ask here.

use crate::replication::stream;
use crm_core::data::checks::Health;
use crm_core::data::packet::GroupPhase;
use crm_core::data::replication::{PRIMARY, Server, Term};
use crm_core::data::status::{
    GroupStatus, ManagedStatus, NeedState, NodeState, NodeStatus, Reason, Status, UnmetNeed,
};
use crm_core::model::SyncMode;
use crm_core::types::id::NodeId;

/// Whether the group's clients get service, as far as the cluster knows.
#[must_use]
pub fn is_served(group: &GroupStatus, status: &Status) -> bool {
    runs(group, status) && impairment(group, status).is_none()
}

/// Whether its resources run on a reachable node. The last report of a silent node may be outdated.
#[must_use]
pub fn runs(group: &GroupStatus, status: &Status) -> bool {
    let is_started = group.phase == GroupPhase::Running || group.starts_additions;
    let is_frozen = group.frozen.is_some();
    is_started && has_reachable_owner(group, status) && !is_left_broken(group) && !is_frozen
}

/// Why a group that [`runs`] serves no clients.
#[must_use]
pub fn impairment(group: &GroupStatus, status: &Status) -> Option<String> {
    if let Some(UnmetNeed { need, reason, .. }) = failed_service(group, status) {
        return Some(format!("service {need} is down: {reason}"));
    }
    if let Some(fault) = &group.check_fault
        && let Health::Failing(failure) = &fault.health
    {
        return Some(format!("the check of {} fails: {failure}", fault.resource));
    }

    let followed = group.follows.as_ref().filter(|follow| follow.role == PRIMARY);
    let name = followed.map_or(group.id.as_str(), |follow| follow.service.as_str());
    let service = status.services.iter().find(|service| service.id.as_str() == name)?;
    (status.complete && commits_wait(service.managed.as_ref()?))
        .then(|| format!("the commits of service {name} are blocked until it has a standby"))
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
    if !has_reachable_owner(group, status) || group.phase == GroupPhase::Unknown {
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

/// A needed service that is down on the group's node. A failed named check says only that another
/// node would be better.
pub(crate) fn failed_service<'a>(group: &'a GroupStatus, status: &Status) -> Option<&'a UnmetNeed> {
    let is_service = |name: &str| status.everywhere.iter().any(|service| service.name == name);
    let mut unmet = group.unmet_needs.iter();
    unmet.find(|unmet| unmet.state == NeedState::Failed && is_service(&unmet.need))
}

/// Whether `sync: required` blocks the commits of a running primary.
pub(crate) fn commits_wait(managed: &ManagedStatus) -> bool {
    let Some(ledger) = &managed.ledger else { return false };
    let primary = managed.copies.get(&ledger.primary).filter(|copy| copy.server == Server::Primary);
    let is_in_charge = primary.is_some() && matches!(ledger.term(), Term::Opening | Term::Serving);

    let is_away = |node: &NodeId| {
        managed
            .copies
            .get(node)
            .is_none_or(|copy| copy.standbys_report_themselves() && !copy.streams)
            || stream(managed, node).is_some_and(|one| one.missing)
    };
    let awaited = ledger.awaited();
    let is_blocked = match ledger.waits_for_one() {
        true => awaited.keys().all(is_away),
        false => awaited.keys().any(is_away),
    };
    managed.sync == SyncMode::Required && is_in_charge && is_blocked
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
