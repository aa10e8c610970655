//! Managed services that have no primary, no standby, or data that need a person.

use super::{ClusterProblem, Gravity, ProblemKind, WHY_CHARS};
use crate::formatting::clause;
use crate::replication::{
    blocking_holder, can_copy, can_take_over, rollback, state, stream, streams_and_can_take_over,
};
use crate::served::{commits_wait, is_served};
use crm_core::data::replication::{Ledger, STANDBY, Server, Term};
use crm_core::data::stale_mark::{MarkKind, mark_reason};
use crm_core::data::status::{GroupStatus, ManagedStatus, ServiceStatus, Status};
use crm_core::model::SyncMode;
use crm_core::types::id::{GroupId, NodeId, ServiceId};

const OWN_TOOLS: &str = "repair the replication with the server's own tools";

/// Adds the problems of each service. A service's problem replaces those of its groups in `all` if
/// it gives the cause more precisely.
pub(super) fn add(status: &Status, all: &mut Vec<ClusterProblem>) {
    for service in status.services.iter().filter(|_| status.complete && !status.cluster_stopped) {
        let own = status.groups.iter().find(|group| group.id.as_str() == service.id.as_str());
        let own = own.filter(|group| !group.stopped_by_operator);
        let (Some(managed), Some(own), id) = (&service.managed, own, &service.id) else { continue };
        let followers = status
            .groups
            .iter()
            .filter(|group| group.follows.as_ref().is_some_and(|follow| follow.service == *id));
        let groups: Vec<GroupId> =
            followers.clone().chain([own]).map(|group| group.id.clone()).collect();
        let found = match managed.ledger.as_ref().map(|ledger| (ledger, ledger.term())) {
            None => Some(
                ClusterProblem::new(ProblemKind::ServiceNotSetUp { service: id.clone() })
                    .next(format!("`crm service init {id}` on the node that has the data")),
            ),
            Some((_, Term::RolledBack(_))) => rollback(id, managed).map(|(why, choices)| {
                ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() })
                    .why(why)
                    .next(choices)
            }),
            Some((ledger, Term::Vacant(_))) => {
                with_older_copies(id, own, managed).or_else(|| without_primary(id, managed, ledger))
            }
            Some((ledger, Term::Opening | Term::Serving)) => without_standby(id, managed, ledger),
        };
        if let Some(mut found) = found {
            let says_less = |other: &mut ClusterProblem| {
                let of_these = other.groups.iter().all(|group| groups.contains(group));
                let stays = matches!(
                    other.kind,
                    ProblemKind::CopyRolledBack { .. } | ProblemKind::SecondCopy { .. }
                );
                other.gravity >= found.gravity && !other.groups.is_empty() && of_these && !stays
            };
            let replaced: Vec<ClusterProblem> = all.extract_if(.., says_less).collect();
            if let Some(first) = replaced.into_iter().next() {
                (found.since, found.lasts_secs) = (first.since, first.lasts_secs);
            }
            let is_down = |group: &&GroupStatus| {
                let is_wanted = !group.stopped_by_operator;
                found.gravity == Gravity::Down && is_wanted && !is_served(group, status)
            };
            let about = std::iter::once(own).chain(followers.filter(is_down));
            let groups = about.map(|group| group.id.clone()).collect();
            all.push(ClusterProblem { groups, ..found });
        } else {
            all.extend(standbys_behind(status, service, managed));
        }
        all.extend(managed.nodes.iter().flat_map(|node| of_copy(id, managed, node)));
    }
}

/// The node with the longest log among those that may be promoted.
fn latest_copy(managed: &ManagedStatus, counts: impl Fn(&NodeId) -> bool) -> &str {
    let copies = managed.copies.iter();
    let copies = copies.filter(|(node, _)| counts(node) && !managed.never_promote.contains(node));
    let latest =
        copies.rev().max_by_key(|(_, copy)| copy.log().map(|log| (log.timeline, log.position)));
    latest.map_or("NODE", |(node, _)| node.as_str())
}

/// R20: the nodes that were confirmed dead may have gone on without the others.
fn with_older_copies(
    id: &ServiceId,
    group: &GroupStatus,
    managed: &ManagedStatus,
) -> Option<ClusterProblem> {
    let marks = &group.stale_marks;
    let mark = marks.values().find(|mark| MarkKind::of(mark) == MarkKind::InDoubt)?;
    let (why, node) = (mark_reason(mark), latest_copy(managed, |_| true));
    let absent = |it: &&NodeId| !managed.copies.contains_key(*it) && !marks.contains_key(*it);
    let absent = Vec::from_iter(managed.nodes.iter().filter(absent).map(NodeId::as_str));
    let promote = format!(
        "`crm service promote {id} {node}` makes {node} the primary, and loses the writes that it \
         lacks"
    );
    let next = match absent.join(" or ").as_str() {
        "" => format!("compare the copies in `crm service status {id}`; {promote}"),
        nodes => format!("bring {nodes} back; only if those data are gone for good, {promote}"),
    };
    let problem = ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() });
    Some(problem.why(why.to_owned()).next(next))
}

fn without_primary(
    id: &ServiceId,
    managed: &ManagedStatus,
    ledger: &Ledger,
) -> Option<ClusterProblem> {
    let old = &ledger.primary;
    let stopped = managed.copies.get(old).filter(|copy| copy.server == Server::Stopped);
    let start_failure = stopped.filter(|it| it.score.and(it.unfit.as_ref()).is_some());
    let has_data = managed.copies.get(old).is_some_and(|copy| ledger.defect(copy).is_none())
        && start_failure.is_none();
    if has_data || managed.nodes.iter().any(|node| can_take_over(managed, node)) {
        return None;
    }
    let other = latest_copy(managed, |node| node != old);
    if let Some(failure) = start_failure.and_then(|copy| copy.problem.as_ref()) {
        let problem = ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() })
            .why(format!(
                "on {old}, {}; {other} may lack its last writes",
                clause(failure, WHY_CHARS)
            ))
            .next(format!(
                "repair the server on {old}, and run `crm clear {id}`; or `crm service promote \
                 {id} {other}` makes {other} the primary, and loses the writes that it lacks"
            ));
        return Some(problem);
    }
    if let Some(holder) = blocking_holder(managed) {
        let problem = ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() })
            .why(format!(
                "some commits may be only on {old} and {holder} ({holder}: {})",
                state(managed, holder)
            ))
            .next(format!(
                "bring {old} or {holder} back; only if their data are gone for good, `crm service \
                 promote {id} {other}` makes {other} the primary, and loses the writes that it \
                 lacks"
            ));
        return Some(problem);
    }
    let problem = ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() })
        .why(format!(
            "{old} has the newest data, and no running standby is known to have all of them"
        ))
        .next(format!(
            "bring {old} back; only if its data are gone for good, `crm service promote {id} \
             {other}` makes {other} the primary, and loses the writes that it lacks"
        ));
    Some(problem)
}

fn without_standby(
    id: &ServiceId,
    managed: &ManagedStatus,
    ledger: &Ledger,
) -> Option<ClusterProblem> {
    managed.copies.get(&ledger.primary).filter(|copy| copy.server == Server::Primary)?;
    let others = || managed.nodes.iter().filter(|node| **node != ledger.primary);
    let mut why: Vec<_> =
        others().map(|node| format!("{node}: {}", state(managed, node))).collect();
    why.extend(blocking_holder(managed).map(|node| format!("some commits may be only on {node}")));
    // `crm check` warns about a configuration that allows no failover.
    let is_meant_to = |node: &NodeId| {
        !managed.asynchronous.contains(node) && !managed.never_promote.contains(node)
    };
    let problem = if commits_wait(managed) {
        ClusterProblem::new(ProblemKind::CommitsWait { service: id.clone() }).next(
            "bring the standby back; or, to accept writes without one, change `sync: \
             required` to `sync: on` in cluster.yaml and run `crm apply`",
        )
    } else if others().any(is_meant_to) && !others().any(|node| can_take_over(managed, node)) {
        let repair = match can_copy(managed) {
            true => "`crm service rejoin` copies it anew",
            false => OWN_TOOLS,
        };
        ClusterProblem::new(ProblemKind::NoStandby { service: id.clone() }).next(format!(
            "`crm service status {id}`; wait while a standby copies or catches up; \
             if it does not stream, check that it can reach the primary's port; {repair}"
        ))
    } else {
        return None;
    };
    Some(problem.why(why.join("; ")))
}

/// The standbys that should run and are not in order, although a failover does not depend on them.
fn standbys_behind(
    status: &Status,
    service: &ServiceStatus,
    managed: &ManagedStatus,
) -> Vec<ClusterProblem> {
    let Some(ledger) = managed.ledger.as_ref().filter(|ledger| ledger.is_served()) else {
        return Vec::new();
    };
    if managed.copies.get(&ledger.primary).is_none_or(|copy| copy.server != Server::Primary) {
        return Vec::new();
    }
    let is_behind = |node: &&NodeId| {
        // A node has the standby role only while its lag is within the limits.
        let has_role = service.roles.get(*node).is_some_and(|role| role == STANDBY);
        // A standby that hangs does not notice that it falls behind.
        let hangs = stream(managed, node).is_some_and(|it| it.missing || it.near == Some(false));
        let has_no_other_problem = managed.copies.get(*node).is_some_and(|it| it.problem.is_none());
        **node != ledger.primary
            && has_no_other_problem
            && (hangs || !has_role || !managed.is_ready(node))
    };
    let wanted = status.nodes.iter().filter(|node| !node.standby && !node.leaving);
    let id = &service.id;
    let problem = |node: &NodeId| {
        let kind = ProblemKind::StandbyBehind { service: id.clone(), node: node.clone() };
        let (problem, state) = (ClusterProblem::new(kind).node(node), state(managed, node));
        if streams_and_can_take_over(managed, node) && has_backlog(managed, node) {
            let why = format!(
                "{state}; it can take over, but a failover would be slow, because it first \
                 applies what it has received. A switchover is refused"
            );
            return problem.why(why).next(format!(
                "wait; if the lag keeps growing, look on {node} for a lock or a long statement"
            ));
        }

        let repair = match can_copy(managed) {
            true => format!("`crm service rejoin {id} {node}`"),
            false => OWN_TOOLS.to_owned(),
        };
        problem.why(state).next(format!(
            "`crm service status {id}`; wait while it copies or catches up; if it cannot, {repair}"
        ))
    };
    wanted.map(|node| &node.id).filter(is_behind).map(problem).collect()
}

/// Whether what this standby has received but not applied exceeds a limit of lag.
fn has_backlog(managed: &ManagedStatus, node: &NodeId) -> bool {
    managed.copies.get(node).is_some_and(|copy| {
        copy.lag_bytes > Some(managed.max_lag) || copy.lag_age > Some(managed.max_lag_age)
    })
}

fn of_copy(id: &ServiceId, managed: &ManagedStatus, node: &NodeId) -> Vec<ClusterProblem> {
    let Some(copy) = managed.copies.get(node) else { return Vec::new() };
    let mut all = Vec::new();
    let mut add = |kind, why: &str, next: String| {
        all.push(ClusterProblem::new(kind).node(node).why(clause(why, WHY_CHARS)).next(next));
    };
    if let Some(why) = copy.problem.as_ref().filter(|_| managed.ledger.is_some()) {
        let what = ProblemKind::ServerFault { service: id.clone(), node: node.clone() };
        add(what, why, format!("`crm service status {id}`"));
    }
    if copy.lost > 0 {
        let what = ProblemKind::TransactionsLost {
            service: id.clone(),
            node: node.clone(),
            count: copy.lost,
        };
        let why = match managed.sync {
            SyncMode::Off => "the failover lost them, and the node keeps their rows or their WAL",
            _ => {
                "the new primary lacks them. After an automatic failover that is harmless, because \
                 their clients never saw them succeed; after a forced one they are lost writes"
            }
        };
        add(what, why, format!("`crm service lost {id}` on {node} lists them"));
    }
    // A standby that is in sync has received them by now.
    let is_safe = managed.nodes.iter().any(|other| {
        managed.is_ready(other)
            && !managed.asynchronous.contains(other)
            && stream(managed, other).is_some_and(|one| one.streams)
    });
    if copy.cancelled > 0 && !is_safe {
        let what = ProblemKind::CommitsUnreplicated { service: id.clone(), count: copy.cancelled };
        add(
            what,
            "clients cancelled their wait, and a failover can lose them",
            "bring the standby back".to_owned(),
        );
    }
    all
}
