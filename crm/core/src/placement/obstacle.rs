//! The obstacles that keep a group off a node, regardless of where other groups are placed.

use super::facts::{Facts, Hold};
use super::index::{GroupIndex, NodeIndex};
use super::situation::NodeSituation;
use crate::data::readiness::ReadinessFault;
use crate::data::stale_mark::mark_reason;
use crate::data::status::{Exclusion, NeedState, Obstacle, UnmetNeed};

impl Obstacle {
    /// Nothing is known against the node: its report has not come yet.
    pub(super) fn may_pass_at_once(&self) -> bool {
        matches!(self, Obstacle::Joining | Obstacle::Awaited | Obstacle::EligibilityNotReported)
            || matches!(self, Obstacle::Need { unmet, .. } if unmet.state == NeedState::Pending)
    }
}

/// Why `group` cannot be on `node`, given an obstacle to the group `of`: itself or a colocated one.
pub(super) fn exclusion(
    facts: &Facts<'_>,
    group: GroupIndex,
    node: NodeIndex,
    (of, obstacle): (GroupIndex, Obstacle),
) -> Exclusion {
    use Obstacle::{Awaited, Dead, Failed, Joining, Leaving, Left, Silent, Standby};
    // These concern the whole node, or name their group themselves.
    let is_clear = matches!(
        obstacle,
        Joining | Awaited | Silent | Dead | Standby | Leaving | Left | Failed { .. }
    );
    let colocated = (of != group && !is_clear).then(|| facts.group_id(of).clone());
    Exclusion { node: facts.nodes[node].id.clone(), obstacle, colocated }
}

/// The most serious obstacle, leaving out the role that the group follows.
pub(super) fn beside_role(
    facts: &Facts<'_>,
    group: GroupIndex,
    node: NodeIndex,
) -> Option<Obstacle> {
    let here = &facts.nodes[node];
    match here.situation {
        NodeSituation::Lost if here.leaving => Some(Obstacle::Left),
        NodeSituation::Lost => Some(Obstacle::Silent),
        NodeSituation::Joining => Some(Obstacle::Joining),
        NodeSituation::Awaited => Some(Obstacle::Awaited),
        NodeSituation::Gone => Some(Obstacle::Dead),
        NodeSituation::Online => lasting(facts, group, node)
            .or_else(|| mounted_disk(facts, group, node))
            .or_else(|| eligibility(facts, group, node))
            .or_else(|| binding_need(facts, group, node)),
    }
}

/// The obstacles that stay when a silent node comes back.
pub(super) fn lasting(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> Option<Obstacle> {
    let here = &facts.nodes[node];
    let refusal = || facts.bad_copy(group, node);
    let group = &facts.groups[group];
    let is_kept = facts.situation.kept.get(&group.spec.id) == Some(here.id);
    if here.standby && !is_kept {
        return Some(Obstacle::Standby);
    }
    if here.leaving && !is_kept {
        return Some(Obstacle::Leaving);
    }
    if let Some(fault) = facts.situation.to_reboot.get(here.id)
        && !is_kept
    {
        return Some(Obstacle::NotEligible { reason: fault.clone() });
    }
    if let Some(mark) = group.stale_marks.and_then(|marks| marks.get(here.id)) {
        // The operator must know whether the stale copy could be used at all.
        let state = refusal().map(|why| format!(" ({why})")).unwrap_or_default();
        return Some(Obstacle::Stale { reason: format!("{}{state}", mark_reason(mark)) });
    }
    if let Some(failures) = group.failures.and_then(|failures| failures.get(here.id))
        && !failures.is_blocked()
    {
        return Some(Obstacle::Failed { group: group.spec.id.clone(), failures: failures.clone() });
    }
    if let Some(service) = facts.situation.cluster.service_missing_on(group.spec, here.id) {
        return Some(Obstacle::ServiceNotHere { service: service.as_str().into() });
    }
    (group.spec.only_preferred && !group.prefer.contains(&node))
        .then(|| Obstacle::NotPreferred { group: group.spec.id.clone() })
}

/// AS6: a group gets no new owner on top of a mount of its disk, or beside a writable one.
fn mounted_disk(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> Option<Obstacle> {
    if facts.groups[group].owned_by() == Some(node) {
        return None;
    }
    facts.situation.unready.get(facts.group_id(group))?.iter().find_map(|(holder, readiness)| {
        let is_here = holder == facts.nodes[node].id;
        let mount = readiness.faults().iter().find(|fault| {
            matches!(fault, ReadinessFault::DiskMounted { writable, .. } if *writable || is_here)
        })?;
        Some(Obstacle::ExternalFault { fault: format!("on {holder}, {mount}") })
    })
}

fn eligibility(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> Option<Obstacle> {
    let report = facts.eligibility(group, node);
    let group = &facts.groups[group];
    // An owner is judged only by its own report, and only while it is proved not to run the group.
    // A running group keeps serving, and the owner keeps a group that it has not checked yet.
    let owns = group.owned_by() == Some(node) && (group.held || !group.phase.is_stopped());
    if !group.observed {
        // A group can wait on its present node for an external cause to end.
        let fault = report.filter(|report| report.eligible == Some(false) && !owns);
        return fault.map(|report| Obstacle::ExternalFault { fault: report.reason.clone() });
    }
    match report.map(|report| (report.eligible, report.reason.as_str())) {
        Some((Some(true), _)) => None,
        Some((Some(false), reason)) => (!owns || group.phase.is_stopped())
            .then(|| Obstacle::NotEligible { reason: reason.to_owned() }),
        Some((None, reason)) => {
            (!owns).then(|| Obstacle::EligibilityUnknown { reason: reason.to_owned() })
        }
        None => (!owns).then_some(Obstacle::EligibilityNotReported),
    }
}

/// The needs that count against the node. Only a failure takes a group from its node, so a daemon
/// that has just restarted keeps its groups. A group without a node, or on its way, may go to one
/// whose first result is still to come. So the order in which services come up does not overrule
/// `prefer`.
pub(super) fn lacking_needs<'a>(
    facts: &Facts<'a>,
    group: GroupIndex,
    node: NodeIndex,
) -> impl Iterator<Item = &'a UnmetNeed> + use<'a> {
    let (state, unmet) = (&facts.groups[group], facts.unmet(group, node));
    let is_there = state.owned_by() == Some(node);
    let may_wait = state.hold == Hold::Nobody || facts.destination(group) == Some(node);
    unmet.iter().filter(move |unmet| match unmet.state {
        NeedState::Pending => !is_there && !may_wait,
        NeedState::Unknown => !is_there,
        NeedState::Failed | NeedState::Healthy => true,
    })
}

/// The need that keeps a group with `on_need_failure: stop` off a node.
fn binding_need(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> Option<Obstacle> {
    if !facts.groups[group].spec.stops_on_need_failure {
        return None;
    }
    let unmet = lacking_needs(facts, group, node).next()?;
    Some(Obstacle::Need { unmet: unmet.clone(), binding: true })
}
