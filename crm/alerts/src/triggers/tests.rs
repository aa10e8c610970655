//! The services of three nodes on virtual time. They share one history and one status.

use super::*;
use crate::truth::Verdict;
use crm_api::{Annotations, DeviceCheck, DownSince, Gravity};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::event::{EventData, GrantChange, MoveMotive};
use crm_core::data::status::{FencingResult, GroupStatus, NodeState, NodeStatus};
use crm_core::types::time::Span;

const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

struct Cluster {
    snapshot: Snapshot,
    /// What only beta sees.
    beta_devices: Vec<DeviceCheck>,
    config: Option<crm_core::model::Cluster>,
    history: Vec<StampedEvent>,
    watches: [Watch; 3],
    now: u64,
    sent: Vec<(&'static str, Alert)>,
}

impl Cluster {
    /// The groups run on gamma, and alpha coordinates.
    fn with(groups: &[&str]) -> Cluster {
        let group = |id: &&str| GroupStatus {
            owner: Some("gamma".into()),
            phase: GroupPhase::Running,
            ..GroupStatus::new((*id).into())
        };
        let status = Status {
            quorum: true,
            complete: true,
            coordinator: Some("alpha".into()),
            nodes: NODES.map(|id| NodeStatus::new(id.into(), NodeState::Online)).into(),
            versions: NODES.map(|id| (id.into(), crm_core::data::encoding::MINOR_HIGHEST)).into(),
            groups: groups.iter().map(group).collect(),
            ..Status::default()
        };
        // The wall clock stands still, since nothing may depend on it.
        let snapshot = Snapshot {
            status,
            devices: Vec::new(),
            down_since: DownSince::new(),
            background: Annotations::default(),
            now: Duration::ZERO,
        };
        let watches = NODES.map(|_| Watch::new(0));
        let mut cluster = Cluster {
            snapshot,
            beta_devices: Vec::new(),
            config: None,
            history: Vec::new(),
            watches,
            now: 1000 * SECOND,
            sent: Vec::new(),
        };
        (0..groups.len()).for_each(|index| cluster.runs(index, "gamma"));
        assert_eq!(cluster.pass(5), [""; 0]);
        cluster
    }

    fn log(&mut self, on: &str, data: EventData) {
        self.now += 1;
        let entry = StampedEvent {
            number: self.now,
            time: String::new(),
            on: Some(on.into()),
            event: data.into(),
        };
        self.watches.iter_mut().for_each(|watch| watch.tell(&entry));
        self.history.push(entry);
    }

    fn runs(&mut self, index: usize, on: &str) {
        let group = &mut self.snapshot.status.groups[index];
        (group.phase, group.owner) = (GroupPhase::Running, Some(on.into()));
        let group = group.id.clone();
        self.log(on, EventData::GroupRunning { group, lasted: Span::ZERO });
    }

    fn fails(&mut self, index: usize) {
        self.snapshot.status.groups[index].phase = GroupPhase::Failed;
        let group = self.snapshot.status.groups[index].id.clone();
        self.log(
            "gamma",
            EventData::GroupFailed { group, resource: "app".into(), reason: String::new() },
        );
    }

    /// Gamma loses power, and devices can fence it within a few seconds.
    fn loses_gamma(&mut self) {
        let groups = self.snapshot.status.groups.iter().zip(1..);
        let groups =
            groups.map(|(it, n)| format!("  {}: {{resources: [vip: 192.0.2.{n}/24]}}\n", it.id));
        let node = |n: usize| format!("  {}: {{links: [10.0.0.{}]}}\n", NODES[n], n + 1);
        let device =
            |id| format!("  {id}: {{agent: command, command: /bin/off {id}, timeout: 3s}}\n");
        let (nodes, devices) = ([0, 1, 2].map(node).concat(), NODES.map(device).concat());
        let groups = String::from_iter(groups);
        let text = format!("cluster: shop\nnodes:\n{nodes}fencing:\n{devices}groups:\n{groups}");
        self.config = Some(crm_config::parse_for_core(&text).unwrap());

        self.snapshot.status.nodes[2].state = NodeState::Lost;
        self.log("alpha", EventData::PeerCutOff { node: "gamma".into(), lasted: Span::secs(1) });
    }

    /// `KIND KEY` of all that a recipient with these kinds has got, without the key of a notice.
    fn received(&self, on: &str) -> Vec<String> {
        let recipient = &crm_config::alerts(&format!("alerts: [{{mail: a@b, on: [{on}]}}]"))[0];
        let alerts = self.sent.iter().map(|(_, alert)| alert).filter(|it| it.is_for(recipient));
        Vec::from_iter(alerts.map(|alert| match alert.state {
            State::Notice { .. } => alert.kind.to_string(),
            _ => format!("{} {}", alert.kind, alert.key),
        }))
    }

    fn restart_services(&mut self) {
        self.watches = NODES.map(|_| Watch::new(0));
        for watch in &mut self.watches {
            self.history.iter().for_each(|entry| watch.replay(entry));
        }
    }

    /// Lets time pass. Returns `SENDER KIND KEY` of each alert, without the key for a notice.
    fn pass(&mut self, secs: u64) -> Vec<String> {
        let before = self.sent.len();
        for _ in 0..secs * 4 {
            self.now += SECOND / 4;
            for (index, node) in NODES.into_iter().enumerate() {
                let mut snapshot = self.snapshot.clone();
                snapshot.status.node = Some(node.into());
                snapshot
                    .devices
                    .extend(self.beta_devices.iter().filter(|_| node == "beta").cloned());
                for Step { message, marks, alert } in
                    self.watches[index].check(&snapshot, self.config.as_ref(), self.now)
                {
                    self.log(node, EventData::AlertSent { message, keys: marks });
                    self.sent.extend(alert.map(|alert| (node, alert)));
                }
            }
        }
        let line = |(by, alert): &(&str, Alert)| match alert.state {
            State::Notice { .. } => format!("{by} {}", alert.kind),
            _ => format!("{by} {} {}", alert.kind, alert.key),
        };
        self.sent[before..].iter().map(line).collect()
    }
}

#[test]
fn a_group_that_fails_again_and_again_is_one_problem_whoever_sends() {
    let mut cluster = Cluster::with(&["web"]);
    cluster.fails(0);
    assert_eq!(cluster.pass(5), ["alpha down down/web", "alpha failed"]);
    for _ in 0..3 {
        cluster.log("alpha", EventData::Retrying { group: "web".into(), next_in: Span::ZERO });
        cluster.snapshot.status.groups[0].phase = GroupPhase::Starting;
        assert_eq!(cluster.pass(3), [""; 0]);
        cluster.runs(0, "gamma");
        assert_eq!(cluster.pass(5), [""; 0]);
        cluster.fails(0);
        cluster.restart_services();
    }
    cluster.snapshot.status.coordinator = Some("beta".into());
    assert_eq!(cluster.pass(5), [""; 0]);
    cluster.runs(0, "gamma");
    assert_eq!(cluster.pass(40), ["beta repaired down/web", "beta repaired"]);
    assert_eq!(cluster.sent[2].1.lasted.map(|lasted| lasted.as_secs()), Some(19));
    let everything = &crm_config::alerts("alerts: [mail: a@b]")[0];
    assert!(cluster.sent[2].1.is_for(everything) && !cluster.sent[3].1.is_for(everything));
}

#[test]
fn a_short_move_is_a_notice_and_an_outage_that_no_check_saw_is_still_reported() {
    let mut cluster = Cluster::with(&["web"]);
    cluster.log("gamma", EventData::GroupStopping { group: "web".into() });
    cluster.snapshot.status.groups[0].phase = GroupPhase::Stopping;
    assert_eq!(cluster.pass(1), [""; 0]);
    cluster.runs(0, "beta");
    assert_eq!(cluster.pass(5), ["alpha moved"]);
    cluster.log("alpha", EventData::PeerCutOff { node: "beta".into(), lasted: Span::secs(3) });
    cluster.runs(0, "gamma");
    assert_eq!(cluster.pass(30), ["alpha repaired down/web", "alpha moved"]);
    assert!(cluster.sent[1].1.is_past);
    assert_eq!(cluster.sent[1].1.lasted.map(|lasted| lasted.as_secs()), Some(3));
}

#[test]
fn a_planned_move_pages_only_if_it_exceeds_its_prediction_or_fails() {
    let begin = |cluster: &mut Cluster, on: &str| {
        let change = GrantChange::Assigned { to: "beta".into() };
        let (motive, reason) = (MoveMotive::OperatorMove, String::new());
        cluster.log("alpha", EventData::Decided { group: "db".into(), change, motive, reason });
        cluster.log(on, EventData::GroupStopping { group: "db".into() });
        cluster.snapshot.status.groups[0].phase = GroupPhase::Stopping;
    };
    let mut cluster = Cluster::with(&["db"]);
    // The quick stop of a failed group predicts nothing.
    cluster.fails(0);
    cluster.log("gamma", EventData::GroupStopped { group: "db".into(), lasted: Span::ZERO });
    cluster.runs(0, "gamma");
    cluster.pass(5);

    for (from, to) in [("gamma", "beta"), ("beta", "gamma")] {
        begin(&mut cluster, from);
        assert_eq!(cluster.pass(8), [""; 0]);
        cluster.log(from, EventData::GroupStopped { group: "db".into(), lasted: Span::secs(8) });
        cluster.runs(0, to);
        assert_eq!(cluster.pass(5), ["alpha moved"]);
    }

    begin(&mut cluster, "gamma");
    assert_eq!(cluster.pass(13), [""; 0]);
    assert_eq!(cluster.pass(2), ["alpha down down/db"]);
    cluster.runs(0, "beta");
    cluster.pass(10);

    begin(&mut cluster, "beta");
    let (group, resource, reason) = ("db".into(), "app".into(), String::new());
    cluster.log("gamma", EventData::StartFailed { group, resource, reason });
    assert_eq!(cluster.pass(2)[0], "alpha down down/db");
}

#[test]
fn a_status_from_before_the_end_of_a_planned_move_pages_only_if_it_lasts() {
    let mut cluster = Cluster::with(&["db"]);
    let change = GrantChange::Assigned { to: "beta".into() };
    let (motive, reason) = (MoveMotive::OperatorMove, String::new());
    cluster.log("alpha", EventData::Decided { group: "db".into(), change, motive, reason });
    cluster.log("gamma", EventData::GroupStopping { group: "db".into() });
    cluster.snapshot.status.groups[0].phase = GroupPhase::Stopping;
    assert_eq!(cluster.pass(3), [""; 0]);

    cluster.runs(0, "beta");
    cluster.snapshot.status.groups[0].phase = GroupPhase::Starting;
    assert_eq!(cluster.pass(1), [""; 0]);
    assert_eq!(cluster.pass(1), ["alpha down down/db"]);
}

#[test]
fn an_alert_is_sent_again_once_only_an_operator_can_end_the_outage() {
    let mut cluster = Cluster::with(&["web"]);
    cluster.snapshot.status.nodes[2].state = NodeState::Lost;
    assert_eq!(cluster.pass(60), ["alpha down down/web", "alpha risk node/gamma"]);

    let failed = FencingResult::Failed { reason: "no answer".to_owned() };
    cluster.snapshot.status.nodes[2].fencing_result = Some(failed);
    assert_eq!(cluster.pass(4), ["alpha down down/web"]);
    let (first, again) = (&cluster.sent[0].1, &cluster.sent[2].1);
    assert!(again.text.contains("`crm confirm-dead gamma`"), "{}", again.text);
    assert_eq!((&first.node, &first.group, first.state), (&again.node, &again.group, again.state));

    // Alertmanager gets the new text at each repetition, from whichever service.
    let text = again.text.clone();
    cluster.restart_services();
    cluster.snapshot.status.coordinator = Some("beta".into());
    assert!(!cluster.pass(100).iter().any(|line| line.ends_with("down/web")));
    assert!(cluster.watches[1].own_open_alerts().iter().any(|alert| alert.text == text));

    cluster.runs(0, "beta");
    let resolved = cluster.pass(10);
    assert_eq!(resolved.iter().filter(|line| line.ends_with("down/web")).count(), 1);
}

#[test]
fn a_node_that_is_silent_then_off_then_joining_is_one_risk_and_a_lost_quorum_ends_none() {
    let mut cluster = Cluster::with(&[]);
    cluster.snapshot.status.nodes[2].state = NodeState::Lost;
    assert_eq!(cluster.pass(10), ["alpha risk node/gamma"]);
    for state in [NodeState::Dead, NodeState::Joining] {
        cluster.snapshot.status.nodes[2].state = state;
        assert_eq!(cluster.pass(10), [""; 0]);
    }
    cluster.snapshot.status.nodes[2].state = NodeState::Online;
    cluster.snapshot.status.quorum = false;
    assert_eq!(cluster.pass(10), ["alpha quorum-lost quorum"]);
    cluster.snapshot.status.quorum = true;
    assert_eq!(cluster.pass(10), ["alpha repaired node/gamma", "alpha repaired quorum"]);
}

#[test]
fn a_short_election_pages_nobody() {
    let mut cluster = Cluster::with(&[]);
    for (secs, expected) in [(4, &[][..]), (7, &["alpha quorum-lost quorum"])] {
        cluster.snapshot.status.quorum = false;
        assert_eq!(cluster.pass(secs), expected);
        cluster.snapshot.status.quorum = true;
        cluster.pass(5);
    }
}

const ALL_KINDS: &str = "down, risk, moved, fenced, failed, no-other-node, quorum-lost, repaired";

#[test]
fn a_power_cut_is_one_page_that_names_the_takeovers() {
    let mut cluster = Cluster::with(&["db", "web"]);
    cluster.loses_gamma();
    cluster.pass(2);
    cluster.snapshot.status.nodes[2].state = NodeState::Dead;
    cluster.log("alpha", EventData::Fenced { node: "gamma".into(), was_off: true });
    (0..2).for_each(|index| cluster.runs(index, "beta"));
    cluster.pass(60);
    cluster.snapshot.status.nodes[2].state = NodeState::Online;
    cluster.pass(10);

    assert_eq!(
        cluster.received(ALL_KINDS),
        ["risk node/gamma", "repaired down/db", "repaired down/web", "repaired node/gamma"]
    );
    let pager =
        &crm_config::alerts("alerts: [{webhook: 'http://a.test/', format: alertmanager}]")[0];
    assert_eq!(cluster.sent.iter().filter(|(_, alert)| alert.is_for(pager)).count(), 2);
    let page = &cluster.sent[0].1;
    assert!(
        page.text.contains("web was down for up to 3 s, until beta took over"),
        "{}",
        page.text
    );
    assert_eq!(cluster.received("down"), ["repaired down/db", "repaired down/web"]);
    assert_eq!(cluster.received("fenced, moved"), ["fenced", "moved", "moved"]);
}

#[test]
fn a_takeover_that_is_overdue_pages_once_for_all_its_groups() {
    let mut cluster = Cluster::with(&["db", "web"]);
    cluster.loses_gamma();
    cluster.pass(6);
    assert_eq!(cluster.received("down, risk"), ["risk node/gamma"]);
    cluster.restart_services();
    cluster.pass(60);
    assert_eq!(cluster.received("down, risk"), ["risk node/gamma", "down down/db"]);

    // The page passes to a group that stays down for longer than its start takes.
    cluster.runs(0, "beta");
    cluster.pass(1);
    assert_eq!(cluster.received("down, risk").len(), 2);
    cluster.pass(2);
    assert!(cluster.received("down, risk").contains(&"down down/web".to_owned()));
}

#[test]
fn the_outage_of_a_node_that_returns_before_its_page_is_reported_by_itself() {
    let mut cluster = Cluster::with(&["db"]);
    cluster.loses_gamma();
    cluster.pass(3);
    cluster.snapshot.status.nodes[2].state = NodeState::Online;
    cluster.runs(0, "gamma");
    cluster.pass(10);
    assert_eq!(cluster.received("down, risk"), ["repaired down/db"]);
}

#[test]
fn a_node_that_boots_without_contact_reports_only_that_and_only_while_it_is_true() {
    let mut cluster = Cluster::with(&["db"]);
    let before = cluster.snapshot.status.clone();
    let status = &mut cluster.snapshot.status;
    (status.quorum, status.complete) = (false, false);
    status.nodes[1..].iter_mut().for_each(|node| node.state = NodeState::Unseen);
    assert_eq!(cluster.pass(100), ["alpha quorum-lost quorum"]);
    let (page, mail) = (cluster.sent[0].1.clone(), &crm_config::alerts("alerts: [mail: a@b]")[0]);
    assert!(matches!(cluster.watches[0].truth().about(&page, mail), Verdict::True(_)));
    assert_eq!(page.gravity(), Some(Gravity::Down));

    cluster.snapshot.status.nodes[1].state = NodeState::Joining;
    cluster.pass(1);
    assert_eq!(cluster.watches[0].truth().about(&page, mail), Verdict::Unknown);
    cluster.snapshot.status = before;
    assert_eq!(cluster.pass(10), ["alpha repaired quorum"]);
    assert_eq!(cluster.watches[0].truth().about(&page, mail), Verdict::Outdated);

    // An attempt that was under way arrives after the resolution.
    let keys = vec![marks::Mark::Told(&page.key).to_string()];
    cluster.log("beta", EventData::AlertSent { message: String::new(), keys });
    assert_eq!(cluster.pass(10), ["alpha repaired quorum"]);
}

#[test]
fn a_risk_that_only_another_node_sees_is_opened_and_resolved_by_that_node() {
    let mut cluster = Cluster::with(&[]);
    let device = serde_json::json!({"node": "alpha", "level": 1, "agent": "ipmi", "checkable": true, "problem": "no answer"});
    cluster.beta_devices.push(serde_json::from_value(device).unwrap());
    assert_eq!(cluster.pass(60), ["beta risk device-failed/alpha"]);
    cluster.beta_devices.clear();
    assert_eq!(cluster.pass(10), ["beta repaired device-failed/alpha"]);
}

#[test]
fn another_node_sends_if_the_coordinator_has_no_alert_service() {
    let mut cluster = Cluster::with(&["web"]);
    cluster.snapshot.background.without_alert_service.insert("alpha".into());
    assert_eq!(cluster.pass(10), ["beta risk alert-service-stopped/alpha"]);
    let mut snapshot = cluster.snapshot.clone();
    snapshot.status.node = Some("beta".into());
    assert!(Duty::of(&snapshot).is_sender());
}

#[test]
fn many_groups_at_once_are_one_alert_that_hides_no_later_outage() {
    let mut cluster = Cluster::with(&["a", "b", "c", "d", "e", "f"]);
    (0..3).for_each(|index| cluster.fails(index));
    cluster.now += SECOND / 4;
    (3..6).for_each(|index| cluster.fails(index));
    let opened = cluster.pass(5);
    let key = cluster.sent[0].1.key.clone();
    assert_eq!(opened, [format!("alpha down {key}"), "alpha failed".to_owned()]);
    cluster.runs(0, "gamma");
    cluster.pass(5);
    cluster.fails(0);
    assert!(cluster.pass(5).contains(&"alpha down down/a".to_owned()));
    (1..6).for_each(|index| cluster.runs(index, "gamma"));
    assert_eq!(cluster.pass(5)[0], format!("alpha repaired {key}"));
}

#[test]
fn the_alerts_of_both_sides_of_a_split_are_resolved() {
    let mut cluster = Cluster::with(&[]);
    for (node, gravity) in [("alpha", "risk"), ("beta", "down")] {
        let keys = vec![format!("is quorum quorum-lost {gravity} * * 0"), marks::began(QUORUM)];
        cluster.log(node, EventData::AlertSent { message: String::new(), keys });
    }
    assert_eq!(cluster.pass(5), ["alpha repaired quorum"; 2]);
    assert_ne!(cluster.sent[0].1.gravity(), cluster.sent[1].1.gravity());
    cluster.restart_services();
    assert_eq!(cluster.pass(5), [""; 0]);
}

#[test]
fn a_group_in_maintenance_pages_nobody_and_the_others_still_do() {
    let mut cluster = Cluster::with(&["database", "web"]);
    cluster.snapshot.status.maintained.insert("database".into(), None);
    cluster.fails(0);
    assert_eq!(cluster.pass(60), [""; 0]);
    cluster.fails(1);
    assert_eq!(cluster.pass(5), ["alpha down down/web", "alpha failed"]);

    // It has some time to come back, and its outage is not reported afterwards either.
    cluster.snapshot.status.maintained.clear();
    assert_eq!(cluster.pass(5), [""; 0]);
    cluster.runs(0, "gamma");
    assert_eq!(cluster.pass(60), [""; 0]);
    cluster.restart_services();
    assert_eq!(cluster.pass(60), [""; 0]);
}

#[test]
fn a_cluster_in_maintenance_pages_for_its_nodes_and_later_for_what_stays_down() {
    let mut cluster = Cluster::with(&["database", "web"]);
    cluster.snapshot.status.maintenance = Some(String::new());
    (0..2).for_each(|index| cluster.fails(index));
    assert_eq!(cluster.pass(60), [""; 0]);
    cluster.snapshot.status.nodes[1].state = NodeState::Lost;
    assert_eq!(cluster.pass(10), ["alpha risk node/beta"]);

    cluster.runs(1, "gamma");
    cluster.snapshot.status.maintenance = None;
    assert_eq!(cluster.pass(20), ["alpha down down/database"]);
}

#[test]
fn an_address_pages_only_if_it_stays_down_longer_than_its_database() {
    let mut cluster = Cluster::with(&["db", "writers"]);
    let (service, role) = ("db".into(), "primary".to_owned());
    cluster.snapshot.status.groups[1].follows =
        Some(crm_core::model::Follow { service, role, otherwise: None });
    (0..2).for_each(|index| cluster.fails(index));
    cluster.pass(5);
    assert_eq!(cluster.received("down, risk"), ["down down/db"]);
    assert_eq!(cluster.received("down"), ["down down/db", "down down/writers"]);
    assert_eq!(cluster.sent[0].1.groups, ["db".into(), "writers".into()]);

    cluster.runs(0, "beta");
    cluster.pass(1);
    assert_eq!(cluster.received("down, risk"), ["down down/db"]);
    cluster.pass(4);
    assert!(cluster.received("down, risk").contains(&"down down/writers".to_owned()));
}
