//! A status between this release and the earlier ones, which send and search sentences.
//! The sentences here are those of the released programs.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{settled, until};
use crm_core::data::compat::status::upgrade;
use crm_core::data::status::{
    FencingResult, GroupStatus, NodeState, NodeStatus, Obstacle, Protection, Reason, Status,
    Verdict, Warning,
};
use crm_core::types::id::NodeId;

fn nodes(names: &[&str]) -> Vec<NodeId> {
    names.iter().map(|name| NodeId::new(name)).collect()
}

fn upgraded(mut status: Status) -> Status {
    upgrade(&mut status);
    status
}

#[test]
fn the_warnings_of_earlier_releases_are_recognised() {
    let confirm = |names| Warning::NeedsConfirmation { nodes: nodes(names) };
    let (service, role) = ("cache".into(), "master".into());
    let unknown = "link 1 to node b (10.0.0.2) is silent";
    for (text, wanted) in [
        (
            "a and b all claim to be master of service cache: groups that follow that role stay where they are; end the one whose data are stale",
            vec![Warning::RoleDisputed { service, role, nodes: nodes(&["a", "b"]) }],
        ),
        (
            "no quorum: not heard: b, c (standing for election)",
            vec![Warning::NodesUnreachable { nodes: nodes(&["b", "c"]) }],
        ),
        (
            "the cluster cannot prove that the silent nodes are off; if those machines are certainly off: `crm confirm-dead b` and `crm confirm-dead c`",
            vec![confirm(&["b", "c"])],
        ),
        (
            "nothing proves who is silent dead; if that machine is certainly off: `crm confirm-dead b`",
            vec![confirm(&["b"])],
        ),
        (
            "this node started without hearing b, which may hold newer data; it waits; if that machine is certainly off: `crm confirm-dead b`",
            vec![Warning::AwaitsNewerState { nodes: nodes(&["b"]) }, confirm(&["b"])],
        ),
        (
            "group db is blocked: a stop failed (busy); after repair: `crm clear db`",
            vec![Warning::StopFailed {
                group: "db".into(),
                reason: "a stop failed (busy); after repair: `crm clear db`".into(),
            }],
        ),
        (
            "node b is lost, which does not prove it dead",
            vec![Warning::NodeLost { node: "b".into() }],
        ),
        (
            "fencing of node b failed: exit code 1: no route",
            vec![Warning::FencingFailed {
                node: "b".into(),
                reason: "exit code 1: no route".into(),
            }],
        ),
        ("fencing: none; nothing proves a silent node dead", vec![Warning::NoFencing]),
        (unknown, vec![Warning::Other { text: unknown.into() }]),
    ] {
        let status = upgraded(Status { warnings: vec![text.into()], ..Status::default() });
        assert_eq!(status.warning_details, wanted);
    }
}

#[test]
fn the_nodes_and_groups_of_earlier_releases_are_recognised() {
    let verdict = |reason: &str| Verdict {
        node: "b".into(),
        possible: false,
        reason: reason.into(),
        exclusion: None,
    };
    let group = GroupStatus {
        reason: "no node can run it: a saw db fail: pg: no space; b is in standby".into(),
        verdicts: vec![
            verdict("group web: it is not in prefer of web, which runs nowhere else"),
            verdict("it has role standby of pg, not primary"),
            verdict("it is in standby"),
        ],
        failures: [
            ("a".into(), "2 times, last: pg: no space".into()),
            ("b".into(), "pg: crashed; left as it is until `crm clear db`".into()),
        ]
        .into(),
        decisions: vec![
            "record 2.35: granted to b: its first choice [a: silent for 2s; b: this node]".into(),
        ],
        ..GroupStatus::new("db".into())
    };
    let fencing = Some("failed: no route".into());
    let status = upgraded(Status {
        protection: "none yet: watchdogs are configured, but not armed on every node".into(),
        nodes: vec![NodeStatus { fencing, ..NodeStatus::new("b".into(), NodeState::Lost) }],
        groups: vec![group],
        ..Status::default()
    });
    assert_eq!(status.protection_kind, Some(Protection::WatchdogsNotArmed));
    let failed = FencingResult::Failed { reason: "no route".into() };
    assert_eq!(status.nodes[0].fencing_result, Some(failed));
    let group = &status.groups[0];
    assert!(matches!(group.reasons.0[0], Reason::NoNode { .. }));
    assert_eq!(group.reasons.to_string(), group.reason);
    let obstacles = group.verdicts.iter().flat_map(|it| &it.exclusion).map(|it| &it.obstacle);
    assert!(matches!(
        obstacles.collect::<Vec<_>>()[..],
        [Obstacle::NotPreferred { .. }, Obstacle::OtherRole { .. }, Obstacle::Other { .. }]
    ));
    let failures = group.failure_details.values().map(|it| (it.count, it.reason.as_str()));
    assert_eq!(failures.collect::<Vec<_>>(), [(2, "pg: no space"), (0, "pg: crashed")]);
    let decision = &group.decision_details[0];
    assert_eq!((decision.stamp.version, &*decision.change), (35, "granted to b"));
    assert_eq!(decision.evidence, ["a: silent for 2s", "b: this node"]);
}

/// Each assertion is a search in the code of the last release.
#[test]
fn earlier_releases_still_find_the_phrases_that_they_search_for() {
    let mut lab = Lab::new("none a b c | g@a");
    lab.refuses.insert("a".into());
    let status = |lab: &Lab| lab.status(&lab.coordinators().pop_last().expect("a coordinator"));
    until(&mut lab, |lab| !lab.coordinators().is_empty() && lab.holders("g") == ["b"]);
    let mut status = status(&lab);
    assert!(status.protection.starts_with("none"));
    assert!(status.groups[0].failures[&NodeId::new("a")].contains("last: "));

    let (node, reason) = (|| NodeId::new("b"), || "why".to_owned());
    let role = "primary".to_owned();
    status.warn(Warning::StopFailed { group: "g".into(), reason: reason() });
    status.warn(Warning::NodeLost { node: node() });
    status.warn(Warning::FencingFailed { node: node(), reason: reason() });
    status.warn(Warning::RoleDisputed { service: "db".into(), role, nodes: nodes(&["a", "b"]) });
    for start in [
        "fencing: none",
        "group g is blocked",
        "node b is lost",
        "fencing of node b failed",
        "a and b all claim to be primary of service db: ",
    ] {
        assert!(status.warnings.iter().any(|text| text.starts_with(start)), "{start}");
    }

    let text = |obstacle| Verdict::excluded(node(), obstacle, None).reason;
    assert!(
        text(Obstacle::NotPreferred { group: "g".into() }).ends_with("which runs nowhere else")
    );
    let other_role = Obstacle::OtherRole { service: "db".into(), wanted: reason(), held: reason() };
    assert!(text(other_role).starts_with("it has role "));
}

#[test]
fn a_current_status_is_not_changed() {
    let mut lab = settled("device a b c | g@a,c");
    lab.crash(&"a".into());
    until(&mut lab, |lab| lab.holders("g") == ["c"]);
    let status = lab.status(&lab.coordinators().pop_last().expect("a coordinator"));
    assert_eq!(status.nodes[0].fencing.as_deref(), Some("proved dead"));
    assert_eq!(upgraded(status.clone()), status);
}
