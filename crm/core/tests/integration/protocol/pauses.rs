//! R40 and R41: when a silent machine is switched off, and which one.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, settled, until};
use crate::protocol::stale_copies::{ORDERS, is_stale, set};
use crm_core::data::command::Command;
use crm_core::types::time::Span;
use crm_core::{FenceResult, Input, Shutdown};

fn unplug(lab: &mut Lab, node: &str) {
    lab.unplugged.insert(node.into());
    let (group, resource) = ("db".into(), "port-address".into());
    lab.handle(&node.into(), Input::Changed { group, resource, what: String::new() });
}

#[test]
fn r40_a_takeover_waits_for_the_pause_unless_the_device_says_off() {
    for nodes in ["a b", "a b c"] {
        for (owner, standby) in ORDERS {
            let answers = [
                (FenceResult::On, 10..14),
                (FenceResult::Off, 0..2),
                (FenceResult::SeemsOff, 0..3),
            ];
            for (answer, seconds) in answers {
                let mut lab = settled(&format!("device P=10 {nodes} | db@{owner},{standby}"));
                lab.off_reads_as = Some(answer.clone());
                lab.crash(&owner.into());
                let took = until(&mut lab, |lab| lab.holders("db") == [standby]);
                assert!(seconds.contains(&(took.as_millis() / 1000)), "{nodes} {answer:?}: {took}");
            }
        }
    }
}

#[test]
fn r40_a_silence_within_the_pause_is_only_counted() {
    let mut lab = settled("device P=10 a b | db@a");
    lab.cut("a", "b");
    lab.run(Span::secs(10));
    lab.cut.clear();
    lab.run(Span::secs(20));

    assert_eq!((lab.fenced.len(), lab.holders("db")), (0, vec!["a".to_owned()]));
    assert!(lab.status("a").nodes[1].links[0].longest_gap >= Span::secs(10));
}

#[test]
fn r40_the_port_that_returns_last_gets_its_pause_too() {
    let mut lab = settled("device P=3 a b c | db@a");
    for (cuts, seconds) in [(3, 20), (2, 2), (0, 10)] {
        lab.cut.clear();
        [("a", "b"), ("a", "c"), ("b", "c")][..cuts].iter().for_each(|(x, y)| lab.cut(x, y));
        lab.run(Span::secs(seconds));
    }
    assert_eq!(lab.fenced, []);
}

#[test]
fn r40_a_node_does_not_count_its_own_pause_against_its_peer() {
    let mut lab = settled("device P=10 a b | db@a");
    lab.cut("a", "b");
    lab.freeze("a");
    lab.run(Span::secs(7));
    lab.freeze("b");
    lab.thaw("a");
    lab.run(Span::secs(9));
    lab.cut.clear();
    lab.thaw("b");
    lab.run(Span::secs(10));
    assert_eq!(lab.fenced, []);
}

#[test]
fn r40_an_idle_standby_stays_on_until_the_owner_needs_a_decision() {
    for (owner, standby) in ORDERS {
        let mut lab = settled(&format!("device a b | db@{owner}"));
        ask(&mut lab, owner, 1, Command::Standby { node: standby.into() });
        lab.run(Span::secs(2));
        lab.cut("a", "b");
        lab.run(Span::secs(30));
        ask(&mut lab, standby, 2, Command::Online { node: standby.into() });
        lab.run(Span::secs(60));
        assert_eq!(lab.fenced, []);

        ask(&mut lab, owner, 3, Command::Restart { group: "db".into() });
        lab.run(Span::secs(40));
        assert_eq!(lab.fenced, [standby.into()]);
    }
}

#[test]
fn r40_the_node_with_a_network_wins_a_tie() {
    for (unplugged, fenced) in [(&["a"][..], "a"), (&["b"], "b"), (&["a", "b"], "b")] {
        let mut lab = settled("measured P=3 a b | db@a:of=port-address");
        lab.cut("a", "b");
        unplugged.iter().for_each(|node| unplug(&mut lab, node));
        lab.run(Span::secs(90));
        assert_eq!(lab.fenced, [fenced.into()], "{unplugged:?}");
    }
}

/// Both nodes have left, and only the last one has booted.
fn after_power_down(is_stopped: bool, answer: FenceResult) -> Lab {
    let mut lab = settled("device a b | db@a");
    if is_stopped {
        ask(&mut lab, "a", 1, Command::StopCluster);
    }
    for node in ["b", "a"] {
        lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::secs(5));
    }
    lab.off_reads_as = Some(answer);
    lab.boot(&"a".into());
    lab
}

#[test]
fn r40_after_a_power_down_a_peer_may_boot_until_the_operator_starts_the_cluster() {
    for is_stopped in [false, true] {
        let mut lab = after_power_down(is_stopped, FenceResult::On);
        lab.run(Span::secs(300));
        assert_eq!((lab.fenced.len(), lab.holders("db").len()), (0, 0));

        for number in 2..5 {
            ask(&mut lab, "a", number, Command::StartCluster);
            lab.run(Span::secs(10));
        }
        assert_eq!(lab.holders("db"), ["a"]);
    }
}

#[test]
fn r40_after_a_power_down_a_machine_that_answers_pings_gets_a_minute_to_start_its_daemon() {
    for stays_up in [false, true] {
        let mut lab = after_power_down(false, FenceResult::On);
        lab.run(Span::secs(100));
        lab.handle(&"a".into(), Input::MachineProbed { node: "b".into(), is_up: true });
        lab.run(Span::secs(55));
        assert_eq!(lab.fenced, []);

        lab.handle(&"a".into(), Input::MachineProbed { node: "b".into(), is_up: stays_up });
        lab.run(Span::secs(45));
        assert_eq!(lab.holders("db"), Vec::from_iter(stays_up.then_some("a")));
    }
}

#[test]
fn r40_after_a_power_down_a_peer_that_is_off_delays_nothing() {
    let mut lab = after_power_down(false, FenceResult::Off);
    assert!(until(&mut lab, |lab| lab.holders("db") == ["a"]) < Span::secs(3));
    assert_eq!(lab.fenced, [], "its device only confirms");
}

#[test]
fn a_fenced_machine_is_switched_on_once_after_the_takeover() {
    let mut lab = settled("device power-on a b | db@a,b:auto");
    lab.crash(&"a".into());
    until(&mut lab, |lab| logged(lab, "powering-on") == 1);
    assert_eq!(lab.holders("db"), ["b"]);

    lab.run(Span::secs(10));
    assert_eq!(lab.holders("db"), ["a"]);
    lab.crash(&"a".into());
    lab.run(Span::secs(30));
    assert_eq!((lab.fenced.len(), logged(&lab, "powering-on")), (2, 1));
}

#[test]
fn r24_the_owner_keeps_a_stateless_group_after_a_short_silence() {
    for (seconds, owner) in [(2, "a"), (6, "b")] {
        let mut lab = settled("stateless P=3 a b | web@a");
        lab.cut("a", "b");
        lab.run(Span::secs(seconds));
        assert_eq!(lab.holders("web"), ["a", "b"]);
        lab.cut.clear();
        lab.run(Span::secs(4));
        assert_eq!(lab.holders("web"), [owner]);
        assert_eq!(logged(&lab, "yielded") > 0, owner == "b");
    }
}

#[test]
fn an_address_is_announced_each_minute_and_when_a_link_returns() {
    let mut lab = settled("device P=10 a b | db@a:of=port-address");
    let starts = |lab: &Lab| lab.done.iter().filter(|call| call.contains("start")).count();
    lab.done.clear();
    lab.run(Span::secs(130));
    assert_eq!(starts(&lab), 2, "{:?}", lab.done);

    lab.cut("a", "b");
    lab.run(Span::secs(2));
    lab.cut.clear();
    lab.run(Span::secs(3));
    assert_eq!(starts(&lab), 3);
}

#[test]
fn r41_an_owner_without_clients_is_fenced_instead_of_outdating_the_standby() {
    for (owner, standby) in ORDERS {
        for (unplugged, is_fenced) in
            [(&[owner][..], true), (&[owner, standby], false), (&[], false)]
        {
            let mut lab = Lab::new(&format!("device P=3 a b | db@{owner}:of=copy,port-address"));
            set(&mut lab, owner, "peers", "peer=unknown");
            lab.run(Span::secs(5));
            lab.stop_takes = Span::secs(15);
            unplugged.iter().for_each(|node| unplug(&mut lab, node));

            for number in 0..10 {
                lab.run(Span::secs(1));
                let (group, node, by) = ("db".into(), standby.into(), owner.into());
                ask(
                    &mut lab,
                    owner,
                    number,
                    Command::MarkStale { group, node, by, reason: "cut".into() },
                );
            }
            assert_eq!(
                lab.fenced,
                Vec::from_iter(is_fenced.then(|| owner.into())),
                "{:#?}",
                lab.log
            );
            assert_eq!(is_stale(&lab, standby), !is_fenced);
        }
    }
}
