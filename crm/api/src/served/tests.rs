//! The problem list and [`is_served`] agree in every combination of a group's faults.

use super::*;
use crate::{Annotations, ClusterProblem, DownSince, Gravity, ProblemInput, problems};
use crm_core::data::checks::{CheckFailure, CheckFault, Health};
use crm_core::data::replication::{CopyReport, Ledger, Server, Standby};
use crm_core::data::status::{NeedState, NeedStatus, ServiceStatus, UnmetNeed};
use crm_core::model::SyncMode;
use std::time::Duration;

const CHANGES: [fn(&mut Status); 8] = [
    |status| status.groups[0].phase = GroupPhase::Starting,
    |status| status.groups[0].frozen = Some("the disk hangs".to_owned()),
    |status| status.groups[0].unmet_needs.push(failed("proxy")),
    |status| status.groups[0].unmet_needs.push(failed("router")),
    |status| {
        let health = Health::Failing(CheckFailure::TextMissing);
        status.groups[0].check_fault = Some(CheckFault { resource: "app".into(), health });
    },
    |status| status.nodes[0].state = NodeState::Lost,
    |status| (status.quorum, status.complete) = (false, false),
    |status| status.maintenance = Some(String::new()),
];

fn failed(need: &str) -> UnmetNeed {
    UnmetNeed { need: need.to_owned(), state: NeedState::Failed, reason: String::new() }
}

/// The group runs on alpha. Each bit of `chosen` selects one of the [`CHANGES`].
fn status(chosen: usize) -> Status {
    let need = |name: &str| vec![NeedStatus { name: name.to_owned(), ..NeedStatus::default() }];
    let group = GroupStatus {
        owner: Some("alpha".into()),
        phase: GroupPhase::Running,
        ..GroupStatus::new("web".into())
    };
    let mut status = Status {
        quorum: true,
        complete: true,
        nodes: ["alpha", "beta"].map(|id| NodeStatus::new(id.into(), NodeState::Online)).into(),
        groups: vec![group],
        everywhere: need("proxy"),
        checks: need("router"),
        ..Status::default()
    };
    let changes = CHANGES.iter().enumerate().filter(|(bit, _)| chosen >> bit & 1 == 1);
    changes.for_each(|(_, change)| change(&mut status));
    status
}

fn outages(status: &Status) -> Vec<ClusterProblem> {
    let (down_since, background) = (&DownSince::new(), &Annotations::default());
    let seen = ProblemInput { status, devices: &[], down_since, background, now: Duration::ZERO };
    problems(seen).into_iter().filter(|problem| problem.gravity == Gravity::Down).collect()
}

#[test]
fn a_group_is_down_in_the_status_exactly_when_it_is_not_served() {
    for status in (0..1 << CHANGES.len()).map(status) {
        let (group, outages) = (&status.groups[0], outages(&status));
        let is_down = outages.iter().any(|problem| problem.groups.contains(&group.id));
        assert_eq!(is_down, !is_served(group, &status), "{outages:#?}\n{status:#?}");
        assert!(is_down || outage_cause(group, &status).is_none(), "{status:#?}");
    }

    let with_failed_router = status(1 << 3);
    assert!(is_served(&with_failed_router.groups[0], &with_failed_router));
}

#[test]
fn a_primary_is_not_served_while_its_commits_wait_for_a_silent_standby() {
    for (sync, is_blocked) in [(SyncMode::Required, true), (SyncMode::On, false)] {
        let mut ledger = Ledger::new("alpha".into(), "1");
        ledger.standbys.insert("beta".into(), Standby::default());
        let primary = CopyReport { server: Server::Primary, ..CopyReport::default() };
        let copies = [("alpha".into(), primary)].into();
        let managed = ManagedStatus { sync, ledger: Some(ledger), copies, ..Default::default() };

        let mut status = status(0);
        status.services.push(ServiceStatus {
            id: "web".into(),
            roles: Default::default(),
            reason: String::new(),
            answers: Default::default(),
            managed: Some(managed),
        });
        assert!(runs(&status.groups[0], &status));
        assert_eq!(is_served(&status.groups[0], &status), !is_blocked);
    }
}

#[test]
fn during_maintenance_no_outage_pages_or_promises_a_takeover() {
    for status in (0..1 << CHANGES.len()).map(status).filter(|it| it.maintenance.is_some()) {
        for problem in outages(&status) {
            assert_eq!(problem.urgency(), Gravity::Note, "{problem:#?}");
            assert!(!problem.next.contains("takes over"), "{problem:#?}");
        }
    }
}
