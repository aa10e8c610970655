//! Whether a group serves its clients, judged by the record and by the report of its owner.

use super::scene::Scene;
use crate::data::packet::GroupPhase;
use crate::data::record::{Failures, GrantState, Record};
use crate::data::served::{self, Cause, Facts};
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

/// The decision for which the planner asks.
#[derive(Clone, Copy)]
enum Purpose {
    /// R42: whether an edit works.
    Edit,
    /// R43, R44: whether planned work may go on.
    PlannedWork,
}

impl Purpose {
    fn counts(self, cause: &Cause<'_>, record: &Record) -> bool {
        match (cause, self) {
            (Cause::ServiceDown(unmet) | Cause::NamedCheckFails(unmet), _)
                if record.intents.stops(&unmet.need.as_str().into()) =>
            {
                false
            }
            // The status calls such a group served. But a move away from that node is due to a
            // failure, and a reboot must not leave the group there.
            (Cause::NamedCheckFails(_), Purpose::Edit) => false,
            // The planned work itself takes the standby away.
            (Cause::CommitsWait(_), Purpose::PlannedWork) => false,
            _ => true,
        }
    }

    fn first_cause(self, scene: Scene<'_>, record: &Record, group: &Group) -> Option<String> {
        let id = &group.id;
        let owner = record.owner(id).filter(|owner| scene.is_reachable(owner));
        let report = owner.and_then(|owner| scene.last_report(owner));
        let (Some(owner), Some(report), Some(state)) =
            (owner, report, report.and_then(|report| report.groups.get(id)))
        else {
            return Some(Cause::NoOwner.to_string());
        };

        let failures = record.failures.get(id).and_then(|nodes| nodes.get(owner));
        let unmet = group.needs.iter().filter_map(|name| report.needs.get(name)?.unmet(name));
        let unmet = Vec::from_iter(unmet);
        let (unmet_services, unmet_checks) =
            unmet.iter().partition(|it| scene.cluster.everywhere_service(&it.need).is_some());
        let database = served::database(id, group.follow.as_ref());
        let facts = Facts {
            has_reachable_owner: true,
            is_ending: holder(record, id).is_none(),
            phase: state.phase,
            starts_additions: state.extended_from.is_some(),
            is_left_broken: failures.is_some_and(Failures::is_blocked) && state.reason.is_some(),
            frozen: state.frozen.as_deref(),
            check_fault: state.check_fault.as_ref(),
            unmet_services,
            unmet_checks,
            blocked_database: commits_wait(scene, record, database).then_some(database),
        };

        let cause = facts.causes().find(|cause| self.counts(cause, record))?;
        Some(match (cause, &state.reason) {
            (Cause::NotRunning | Cause::AdditionsStarting, Some(reason)) => reason.clone(),
            _ => cause.to_string(),
        })
    }
}

fn commits_wait(scene: Scene<'_>, record: &Record, database: &str) -> bool {
    let mut services = scene.cluster.managed().filter(|it| it.id.as_str() == database);
    services.any(|service| {
        let copy_on = |node: &NodeId| scene.copy_on(service, node);
        let ledger = record.ledgers.get(&service.id);
        ledger.is_some_and(|ledger| served::commits_wait(service.sync, ledger, copy_on))
    })
}

/// R42: `None` if the group's clients get an answer from all of its resources.
pub(crate) fn why_unserved(scene: Scene<'_>, record: &Record, group: &Group) -> Option<String> {
    Purpose::Edit.first_cause(scene, record, group)
}

/// Whether the group is served, has all that it needs and all of its data, and runs beside the role
/// that it follows.
pub(crate) fn is_healthy(scene: Scene<'_>, record: &Record, id: &GroupId) -> bool {
    let (Some(group), Some(owner)) = (scene.cluster.group(id), record.owner(id)) else {
        return false;
    };
    let lacks_data = scene.data_of(owner, id).is_some_and(|data| data.incomplete);
    let is_served = Purpose::PlannedWork.first_cause(scene, record, group).is_none();
    is_served && !lacks_data && has_role(scene, group, owner)
}

fn has_role(scene: Scene<'_>, group: &Group, node: &NodeId) -> bool {
    let Some(follow) = &group.follow else { return true };
    let report = scene.last_report(node);
    let role = report.and_then(|report| report.services.get(&follow.service)?.role.as_ref());
    role.is_some_and(|role| *role == follow.role || Some(role) == follow.otherwise.as_ref())
}
