//! Clusters in the middle of an upgrade: some nodes speak the former version of the protocol.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, once, stands};
use crm_core::Input;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::encoding::{MINOR_HIGHEST, MINOR_LOWEST, write_stored};
use crm_core::data::packet::RoleReport;
use crm_core::data::status::NodeState;
use crm_core::model::WITNESS;
use crm_core::types::time::Span;

fn refusal(lab: &Lab, request: u64) -> String {
    let reply = lab.replies.iter().find(|(_, number, _)| *number == request);
    match reply {
        Some((_, _, Outcome::Refused { reason, hint })) => format!("{reason}; {hint}"),
        other => panic!("{other:?}\n{}", lab.log.join("\n")),
    }
}

fn is_done(lab: &Lab, request: u64) -> bool {
    lab.replies.iter().any(|(_, number, o)| *number == request && matches!(o, Outcome::Done { .. }))
}

fn upgrade(lab: &mut Lab, name: &str) {
    lab.former.remove(&name.into());
    lab.restart_daemon(&name.into());
    lab.run(Span::secs(10));
}

/// Adds an observed service. Only a cluster whose nodes are all upgraded records its primary.
fn uses_a_newer_field(lab: &mut Lab, request: u64) -> bool {
    let groups = lab.record().config.text.replace(" writer:follow=db/primary", "");
    apply(lab, "b", request, &format!("{groups} writer:follow=db/primary"));
    lab.run(Span::secs(5));
    assert!(is_done(lab, request), "{:?}", lab.replies);
    let report = RoleReport { role: Some("primary".to_owned()), attributes: Default::default() };
    lab.handle(&"a".into(), Input::RoleSeen { service: "db".into(), report });
    lab.run(Span::secs(5));
    !lab.record().primaries.is_empty()
}

#[test]
fn a_newer_field_waits_for_the_last_node_and_the_witness() {
    for (nodes, old) in [("a b c", "a"), ("a b c", "c"), ("a b witness", WITNESS)] {
        let mut lab = Lab::new(&format!("device {nodes} | g@a"));
        lab.former.insert(old.into());
        lab.run(Span::secs(4));
        assert!(!uses_a_newer_field(&mut lab, 1), "{old} is old");
        upgrade(&mut lab, old);
        assert!(uses_a_newer_field(&mut lab, 2), "{old} is upgraded");
    }
}

#[test]
fn the_version_of_a_node_that_is_down_outlasts_the_daemons_of_the_others() {
    for is_old in [false, true] {
        let mut lab = Lab::new("device a b c | g@a");
        lab.former.extend(is_old.then(|| "c".into()));
        lab.run(Span::secs(4));
        lab.crash(&"c".into());
        for name in ["a", "b"] {
            lab.restart_daemon(&name.into());
            lab.run(Span::secs(10));
        }
        assert_eq!(uses_a_newer_field(&mut lab, 1), !is_old);
    }
}

#[test]
fn a_voter_whose_version_is_unknown_may_be_old() {
    let mut lab = Lab::new("device a b c | g@a");
    lab.crash(&"c".into());
    lab.run(Span::secs(30));
    assert!(!uses_a_newer_field(&mut lab, 1));
    assert!(lab.record().voters.contains_key(&"c".into()));
}

#[test]
fn a_node_that_has_never_started_changes_nothing_about_an_edit() {
    let edited = |nodes: &str| {
        let mut lab = Lab::new("device a b | g@a:of=x h@b:of=y");
        lab.run(Span::secs(4));
        apply(&mut lab, "b", 1, &format!("device {nodes} | g@a:of=x h@b:of=y i@a"));
        lab.run(Span::secs(30));

        // The start on node a has to wait for the slow stop on node b.
        lab.done.clear();
        lab.stop_takes = Span::secs(2);
        apply(&mut lab, "b", 2, &format!("device {nodes} | g@a:of=x,new h@b:of=other i@a"));
        lab.run(Span::secs(10));
        assert!(is_done(&lab, 2), "{:?}", lab.replies);
        let (calls, revisions) = (lab.done.clone(), lab.record().revisions.len());
        (calls, revisions, uses_a_newer_field(&mut lab, 3))
    };
    let (calls, revisions, is_upgraded) = edited("a b");
    assert_eq!((calls[0].as_str(), revisions, is_upgraded), ("stop y on b", 3, true));
    assert_eq!(edited("a b c"), (calls, revisions, is_upgraded));
}

/// Everything else works while the versions differ, and nothing is stored that the former program cannot read.
#[test]
fn a_mixed_cluster_elects_moves_and_changes_as_ever() {
    for former in [&["a"][..], &["b"], &["a", "b"]] {
        let mut lab = Lab::new("device a b c | g@a h@b");
        lab.former.extend(former.iter().map(|name| (*name).into()));
        lab.run(Span::secs(4));
        ask(&mut lab, "c", 1, Command::Migrate { group: "g".into(), to: Some("c".into()) });
        lab.run(Span::secs(5));
        apply(&mut lab, "a", 2, "device a b c | g@a h@b i@a");
        lab.run(Span::secs(5));
        assert!(is_done(&lab, 1) && is_done(&lab, 2), "{:?}", lab.replies);
        lab.crash(&"a".into());
        lab.run(Span::secs(20));
        assert_eq!(lab.holders("g"), ["c"], "{}", lab.log.join("\n"));
        assert_eq!(lab.holders("i").len(), 1, "{}", lab.log.join("\n"));
        lab.boot(&"a".into());
        lab.run(Span::secs(10));
        once(&lab);
        for machine in lab.machines.values() {
            let (minor, _) = write_stored(&machine.disk).expect("written");
            assert_eq!(minor, MINOR_LOWEST);
        }
    }
}

/// Node c is refused. It is not silent, so neither side takes the other for dead.
fn assert_refused_and_alive(lab: &mut Lab, message: &str) {
    lab.run(Span::secs(30));
    let log = lab.log.join("\n");
    assert!(log.contains(message) && log.contains("c refuses a"), "{log}");
    for (on, about) in [("b", "c"), ("c", "a")] {
        let status = lab.status(on);
        let node = status.nodes.iter().find(|node| node.id == about.into()).expect("it is named");
        assert_eq!((node.state, node.silent_for), (NodeState::Joining, None), "{about} on {on}");
    }
    ask(lab, "b", 1, Command::ConfirmDead { node: "c".into() });
    lab.run(Span::secs(1));
    let told = refusal(lab, 1);
    assert!(told.contains("node c is reachable") || told.contains("node c still sends"), "{told}");
}

#[test]
fn a_node_that_is_too_old_for_the_record_is_refused() {
    let mut lab = Lab::new("none a b c | g@a");
    lab.former.insert("c".into());
    // Nobody is elected, so the record stays as it is.
    lab.loses = Some(|_, packet| stands(packet));
    for name in ["a", "b"] {
        let machine = lab.machines.get_mut(&name.into()).expect("a machine");
        machine.disk.record.as_mut().expect("a record").needs = MINOR_HIGHEST;
        lab.restart_daemon(&name.into());
    }
    assert_refused_and_alive(&mut lab, "to 8, this one 9 to 9; upgrade the older");
}

#[test]
fn a_node_before_the_lowest_version_is_refused_with_the_step_to_take() {
    for minor in [2, MINOR_LOWEST - 1] {
        let mut lab = Lab::new("device a b c | g@a");
        (lab.former, lab.former_minor) = (["c".into()].into(), minor);
        assert_refused_and_alive(&mut lab, "to 0.6.0 first, or stop all daemons");
        assert!(lab.machines[&"c".into()].node.is_some(), "{:#?}", lab.log);
    }
}
