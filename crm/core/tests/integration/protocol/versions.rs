//! Clusters in the middle of an upgrade: some nodes speak the former version of the protocol.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, once, stands};
use crm_core::data::command::{Command, Outcome, ServiceStep};
use crm_core::data::replication::RestartMethod;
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

/// Whoever coordinates, and wherever it is asked for.
#[test]
fn a_newer_key_waits_for_the_last_node_which_is_named() {
    for old in ["a", "b", "c"] {
        let mut lab = Lab::new("device a b c | g@a");
        lab.former.insert(old.into());
        lab.run(Span::secs(4));
        for (request, on) in [(1, "a"), (2, "b"), (3, "c")] {
            if on != old {
                apply(&mut lab, on, request, "device a b c | g@a h@b new-key");
                lab.run(Span::secs(2));
                let told = refusal(&lab, request);
                let expected = format!("node {old} is too old for `new-key`");
                assert!(told.contains(&expected), "asked on {on}: {told}");
            }
        }
        let differ = lab.status("b").versions.len() == 3 || old == "b";
        assert!(differ, "{:?}", lab.status("b").versions);
        upgrade(&mut lab, old);
        apply(&mut lab, "b", 4, "device a b c | g@a h@b new-key");
        lab.run(Span::secs(5));
        assert!(is_done(&lab, 4), "{:?}", lab.replies);
        assert_eq!((lab.holders("g"), lab.holders("h")), (vec!["a".into()], vec!["b".into()]));
    }
}

#[test]
fn the_witness_has_to_understand_too() {
    let mut lab = Lab::new("device a b witness | g@a");
    lab.former.insert(WITNESS.into());
    lab.run(Span::secs(4));
    apply(&mut lab, "b", 1, "device a b witness | g@a new-key");
    lab.run(Span::secs(2));
    assert!(refusal(&lab, 1).contains("node witness is too old"), "{}", refusal(&lab, 1));
    upgrade(&mut lab, WITNESS);
    apply(&mut lab, "b", 2, "device a b witness | g@a new-key");
    lab.run(Span::secs(2));
    assert!(is_done(&lab, 2), "{:?}", lab.replies);
}

/// What a node has shown holds while it is down, for a later run of the others, too.
#[test]
fn version_of_a_down_node_is_remembered_but_a_never_seen_node_has_none() {
    let mut lab = Lab::new("device a b c | g@a");
    lab.run(Span::secs(4));
    lab.crash(&"c".into());
    for name in ["a", "b"] {
        lab.restart_daemon(&name.into());
        lab.run(Span::secs(10));
    }
    apply(&mut lab, "b", 1, "device a b c | g@a new-key");
    lab.run(Span::secs(5));
    assert!(is_done(&lab, 1), "{:?}", lab.replies);

    let mut lab = Lab::founded("device a b | g@a");
    lab.crash(&"b".into());
    lab.run(Span::secs(10));
    apply(&mut lab, "a", 1, "device a b | g@a new-key");
    lab.run(Span::secs(5));
    assert!(refusal(&lab, 1).contains("node b has not been reachable yet"), "{}", refusal(&lab, 1));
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
            let (minor, _) =
                crm_core::data::encoding::write_stored(&machine.disk).expect("written");
            assert_eq!(minor, 2);
        }
    }
}

/// Both sides say why.
#[test]
fn node_too_old_for_the_record_does_not_join_and_reports_why() {
    let mut lab = Lab::new("none a b c | g@a");
    lab.former.insert("c".into());
    // Nobody is elected, so the record stays as it is.
    lab.loses = Some(|_, packet| stands(packet));
    for name in ["a", "b"] {
        let machine = lab.machines.get_mut(&name.into()).expect("a machine");
        machine.disk.record.as_mut().expect("a record").needs = 3;
        lab.restart_daemon(&name.into());
    }
    lab.run(Span::secs(10));
    let log = lab.log.join("\n");
    assert!(
        log.contains("node c speaks protocol 2 to 2, this one 3 to 9; upgrade the older"),
        "{log}"
    );
    assert!(log.contains("c refuses a, which speaks protocol 3 to 9"), "{log}");
    // It is no silence: neither side takes the other for dead, whatever an operator says.
    for (on, about) in [("b", "c"), ("c", "a")] {
        let status = lab.status(on);
        let node = status.nodes.iter().find(|node| node.id == about.into()).expect("it is named");
        assert_eq!((node.state, node.silent_for), (NodeState::Joining, None), "{about} on {on}");
    }
    ask(&mut lab, "b", 1, Command::ConfirmDead { node: "c".into() });
    assert!(refusal(&lab, 1).contains("node c is reachable"), "{}", refusal(&lab, 1));
}

#[test]
fn a_restart_of_servers_in_turn_is_refused_until_the_last_node_is_upgraded() {
    let mut lab = Lab::new("device a b c | db@a,c:sync=on");
    lab.former.insert("c".into());
    lab.run(Span::secs(4));
    let steps = vec![RestartMethod::Standby.on(&"c".into())];
    let restart = Command::RestartServers { group: "db".into(), steps, timeout: Span::secs(20) };

    ask(&mut lab, "b", 1, restart.clone());
    lab.run(Span::secs(2));
    assert!(refusal(&lab, 1).starts_with("node c may be too old"), "{:?}", lab.replies);

    upgrade(&mut lab, "c");
    let init = Command::Service { group: "db".into(), node: "a".into(), step: ServiceStep::Init };
    for (request, command) in [(2, init), (3, restart)] {
        ask(&mut lab, "b", request, command);
        lab.run(Span::secs(5));
        assert!(is_done(&lab, request), "{:?}", lab.replies);
    }
}
