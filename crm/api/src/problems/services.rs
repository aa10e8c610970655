//! Managed services that have no primary, no standby, or data that need a person.

use super::{ClusterProblem, ProblemKind, WHY_CHARS};
use crate::formatting::clause;
use crate::replication::{can_take_over, rollback, state, stream};
use crm_core::model::SyncMode;
use crm_core::replication::{Ledger, Server};
use crm_core::status::{ManagedStatus, Status};
use crm_core::types::id::{GroupId, NodeId, ServiceId};

/// Adds the problems of each service. They replace what `all` says of its groups where they know the cause better.
pub(super) fn add(status: &Status, all: &mut Vec<ClusterProblem>) {
    for service in status.services.iter().filter(|_| status.complete && !status.cluster_stopped) {
        let own = status.groups.iter().find(|group| group.id.as_str() == service.id.as_str());
        let own = own.filter(|group| !group.stopped_by_operator);
        let (Some(managed), Some(own), id) = (&service.managed, own, &service.id) else { continue };
        let followers = status
            .groups
            .iter()
            .filter(|group| group.follows.as_ref().is_some_and(|follow| follow.service == *id));
        let groups: Vec<GroupId> = followers.chain([own]).map(|group| group.id.clone()).collect();
        let found = match &managed.ledger {
            None => Some(
                ClusterProblem::new(ProblemKind::ServiceNotSetUp { service: id.clone() })
                    .next(format!("`crm service init {id}` on the node that has the data")),
            ),
            Some(ledger) if ledger.rollback.is_some() => {
                rollback(id, managed).map(|(why, choices)| {
                    ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() })
                        .why(why)
                        .next(choices)
                })
            }
            Some(ledger) if ledger.vacant.is_some() => without_primary(id, managed, ledger),
            Some(ledger) => without_standby(id, managed, ledger),
        };
        if let Some(mut found) = found {
            let says_less = |other: &mut ClusterProblem| {
                let of_these = other.groups.iter().all(|group| groups.contains(group));
                other.gravity >= found.gravity && !other.groups.is_empty() && of_these
            };
            let replaced: Vec<ClusterProblem> = all.extract_if(.., says_less).collect();
            if let Some(first) = replaced.into_iter().next() {
                (found.since, found.lasts_secs) = (first.since, first.lasts_secs);
            }
            all.push(ClusterProblem { groups: vec![own.id.clone()], ..found });
        }
        all.extend(managed.nodes.iter().flat_map(|node| of_copy(id, managed, node)));
    }
}

fn without_primary(
    id: &ServiceId,
    managed: &ManagedStatus,
    ledger: &Ledger,
) -> Option<ClusterProblem> {
    let old = &ledger.primary;
    let has_data = managed.copies.get(old).is_some_and(|copy| ledger.defect(copy).is_none());
    if has_data || managed.nodes.iter().any(|node| can_take_over(managed, node)) {
        return None;
    }
    let other = managed.copies.keys().find(|node| *node != old).map_or("NODE", NodeId::as_str);
    let problem = ClusterProblem::new(ProblemKind::NoPrimary { service: id.clone() })
        .why(format!("the newest data are those of node {old}, and no standby that has them runs"))
        .next(format!(
            "bring {old} back; only if its data are gone for good, `crm service promote {id} {other}` gives up what {other} lacks"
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
    let why: Vec<_> = others().map(|node| format!("{node}: {}", state(managed, node))).collect();
    let is_away = |node: &NodeId| {
        !managed.copies.contains_key(node) || stream(managed, node).is_some_and(|one| one.missing)
    };
    let problem = if managed.sync == SyncMode::Required && ledger.awaited().keys().any(is_away) {
        ClusterProblem::new(ProblemKind::CommitsWait { service: id.clone() })
            .next("bring the standby back, or apply `sync: on` to go on without it")
    } else if !why.is_empty() && !others().any(|node| can_take_over(managed, node)) {
        ClusterProblem::new(
ProblemKind::NoStandby { service: id.clone() }        )
        .next(format!("`crm service status {id}`; wait while a standby copies or catches up; if it cannot, `crm service rejoin` copies it anew"))
    } else {
        return None;
    };
    Some(problem.why(why.join("; ")))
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
                "they never reached the standby, so a client that waited for it was not told of success"
            }
        };
        add(what, why, format!("`crm service lost {id}` on {node}"));
    }
    // A standby that is in sync has received them by now.
    let is_safe = managed.nodes.iter().any(|other| {
        can_take_over(managed, other) && stream(managed, other).is_some_and(|one| one.streams)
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
