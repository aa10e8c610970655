//! External faults: a group moves to where it works, waits if it works nowhere, and recovers by
//! itself.

use crate::protocol::cluster::Lab;
use crm_core::data::checks::{CheckFailure, Health};
use crm_core::data::packet::GroupPhase;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

const WEB: &str = "stateless a b | web@a:of=port";

fn on(lab: &Lab) -> String {
    lab.holders("port").join(" ")
}

fn phase(lab: &Lab, node: &str) -> GroupPhase {
    lab.status(node).groups[0].phase
}

/// Its kernel tells each daemon of the change at once.
fn plug(lab: &mut Lab, nodes: &[&str], plugged: bool) {
    for node in nodes.iter().map(|node| NodeId::new(node)) {
        if plugged {
            lab.unplugged.remove(&node);
        } else {
            lab.unplugged.insert(node.clone());
        }
        let (group, resource, what) = ("web".into(), "port".into(), "carrier".into());
        lab.handle(&node, crm_core::Input::Changed { group, resource, what });
    }
}

fn failures(lab: &Lab) -> Vec<&String> {
    lab.log.iter().filter(|line| line.contains("failure-counted")).collect()
}

fn steady(config: &str) -> Lab {
    let mut lab = Lab::new(config);
    lab.run(Span::secs(5));
    assert_eq!(on(&lab), "a", "{:#?}", lab.log);
    lab.done.clear();
    lab
}

#[test]
fn a_switch_that_restarts_moves_nothing_and_counts_nothing() {
    for config in [WEB, "device a b | web@a:of=port", "device a b c | web@a:of=port"] {
        let mut lab = steady(config);
        for _ in 0..20 {
            plug(&mut lab, &["a"], false);
            lab.run(Span::millis(300));
            plug(&mut lab, &["b", "c"], false);
            lab.run(Span::secs(4));
            assert_eq!(phase(&lab, "a"), GroupPhase::Starting, "{:#?}", lab.log);
            plug(&mut lab, &["b", "c"], true);
            lab.run(Span::millis(300));
            plug(&mut lab, &["a"], true);
            lab.run(Span::secs(1));
            assert_eq!((on(&lab).as_str(), phase(&lab, "a")), ("a", GroupPhase::Running));
        }
        // An address is announced again after a minute.
        assert_eq!(lab.done, Vec::from_iter((config == WEB).then_some("start port on a")));
        assert!(failures(&lab).is_empty());
    }
}

#[test]
fn a_cable_that_is_pulled_moves_the_group_soon() {
    for config in [WEB, "device a b c | web@a:of=port"] {
        let mut lab = steady(config);
        plug(&mut lab, &["a"], false);
        lab.run(Span::millis(1500));
        assert_eq!(on(&lab), "b", "{:#?}", lab.log);
        let status = lab.status("b");
        let decisions =
            status.groups[0].decisions.join("\n") + &lab.status("a").groups[0].decisions.join("\n");
        assert!(
            decisions.contains("it leaves a, which cannot run it now: no carrier"),
            "{decisions}"
        );
        // The other port, within the hour.
        plug(&mut lab, &["a"], true);
        lab.run(Span::secs(3));
        assert_eq!(on(&lab), "b");
        plug(&mut lab, &["b"], false);
        lab.run(Span::millis(1500));
        assert_eq!(on(&lab), "a", "{:#?}", lab.log);
        assert!(failures(&lab).is_empty());
    }
}

#[test]
fn group_that_no_node_could_run_starts_when_one_can() {
    let mut lab = Lab::new("device a b c | web@a:of=port");
    plug(&mut lab, &["a", "b", "c"], false);
    lab.run(Span::secs(20));
    assert_eq!(on(&lab), "");
    plug(&mut lab, &["c"], true);
    lab.run(Span::secs(2));
    assert_eq!(on(&lab), "c", "{:#?}", lab.log);
    assert!(failures(&lab).is_empty());
}

#[test]
fn a_group_that_failed_everywhere_is_tried_again_by_itself() {
    let mut lab = Lab::new("device a b c | web@a");
    lab.run(Span::secs(5));
    lab.broken = None;
    for node in ["a", "b", "c"] {
        lab.refuses.insert(node.into());
    }
    lab.restart_daemon(&"c".into());
    let (group, resource, what) = ("web".into(), "r".into(), "gone".into());
    lab.machines.get_mut(&NodeId::new("a")).expect("a").running.clear();
    lab.handle(&"a".into(), crm_core::Input::Changed { group, resource, what });
    lab.run(Span::secs(40));
    assert_eq!(lab.holders("web"), Vec::<String>::new());
    let tries = lab.log.iter().filter(|line| line.contains("trying-again")).count();
    assert!((2..=4).contains(&tries), "after 5, 10 and 20 s: {tries} {:#?}", lab.log);
    lab.refuses.clear();
    lab.run(Span::secs(45));
    assert_eq!(lab.holders("web").len(), 1, "{:#?}", lab.log);
}

/// The carrier is back before the first heartbeat arrives: by a moment, or by the second after which
/// the owner repeats its ARP request. `set_carrier` tells node b of it.
fn replug_standby(config: &str, set_carrier: fn(&mut Lab, bool)) {
    for (silence, holder) in [(Span::millis(20), "a"), (Span::secs(1), "a"), (Span::secs(2), "b")] {
        let mut lab = steady(config);
        lab.cut("a", "b");
        set_carrier(&mut lab, false);
        lab.run(Span::secs(10));
        set_carrier(&mut lab, true);
        lab.run(silence);
        lab.cut.clear();
        lab.run(Span::secs(5));
        assert_eq!(on(&lab), holder, "{:#?}", lab.log);
        let has_stopped = lab.done.iter().any(|call| call.starts_with("stop"));
        assert_eq!(has_stopped, holder == "b", "{:#?}", lab.done);
    }
}

#[test]
fn i12_a_standby_whose_cable_returns_takes_the_group_only_if_its_owner_stays_silent() {
    replug_standby(WEB, |lab, is_up| plug(lab, &["b"], is_up));
}

/// Files imported from keepalived watch the interface with such a check.
#[test]
fn i12_a_standby_whose_check_passes_again_takes_the_group_only_if_its_owner_stays_silent() {
    replug_standby(&format!("{WEB}:strict"), |lab, is_up| {
        let node = NodeId::new("b");
        let failure = CheckFailure::Exited { code: 1, output: String::new() };
        let health = if is_up { Health::Passing } else { Health::Failing(failure) };
        let run = lab.checks[&node];
        let last = crm_core::data::checks::LastProbe::Settled;
        lab.handle(&node, crm_core::Input::Checked { run, health, last });
    });
}

/// B is alone for the same cause that keeps the address from working there.
#[test]
fn h36_unfenced_takeover_skips_a_node_that_cannot_run_the_group() {
    let mut lab = steady(WEB);
    lab.cut("a", "b");
    plug(&mut lab, &["b"], false);
    lab.run(Span::secs(10));
    assert_eq!(on(&lab), "a", "{:#?}", lab.log);
    assert!(!lab.log.iter().any(|line| line.contains("taken-on-silence")));
    // Its own port works again, and the other one is still not heard.
    plug(&mut lab, &["b"], true);
    lab.run(Span::secs(2));
    assert_eq!(on(&lab), "a b", "{:#?}", lab.log);
}

/// The machine of a frozen daemon goes on answering for its address.
#[test]
fn h36_node_that_could_not_run_the_group_does_not_claim_it() {
    let mut lab = steady(WEB);
    lab.asks_first = true;
    lab.freeze("a");
    lab.run(Span::secs(6));
    assert!(lab.log.iter().any(|line| line.contains("taken-on-silence")), "{:#?}", lab.log);
    lab.thaw("a");
    lab.run(Span::secs(5));
    assert_eq!(
        (on(&lab).as_str(), lab.status("b").groups[0].owner.clone()),
        ("a", Some("a".into()))
    );
    // The owner announces its address again with a start, and stops nothing.
    let only_announced = lab.done.iter().all(|call| call == "start port on a");
    assert!(only_announced, "a never gave it up: {:?} {:#?}", lab.done, lab.log);
    assert!(failures(&lab).is_empty());
    // Where the other one did take it, the newer holder keeps it.
    lab.asks_first = false;
    lab.freeze("a");
    lab.run(Span::secs(6));
    assert_eq!(on(&lab), "a b", "{:#?}", lab.log);
    lab.thaw("a");
    lab.run(Span::millis(300));
    assert_eq!(on(&lab), "b", "{:#?}", lab.log);
}

/// The owner is gone for good while the other one is refused: it goes on trying.
#[test]
fn h36_refused_takeover_happens_once_the_owner_is_gone() {
    let mut lab = steady(WEB);
    lab.asks_first = true;
    lab.freeze("a");
    lab.run(Span::secs(20));
    assert_eq!(on(&lab), "a");
    lab.crash(&"a".into());
    lab.run(Span::secs(4));
    assert_eq!(on(&lab), "b", "{:#?}", lab.log);
}
