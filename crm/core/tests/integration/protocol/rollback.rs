//! R39: a node that went back in time serves nothing until its copy is replaced.

use super::cluster::{Lab, Machine};
use super::common_steps::{ask, logged, settled, until};
use super::stale_copies::{ORDERS, is_stale, migrate, notice, pair, set};
use crm_core::data::command::Command;
use crm_core::data::rollback::DataHistory;
use crm_core::types::time::Span;

/// Takes a snapshot, and lets it age.
fn snapshot(lab: &mut Lab, node: &str) -> Machine {
    let snapshot = lab.machines[&node.into()].clone();
    lab.run(Span::secs(4));
    snapshot
}

fn boot_from(lab: &mut Lab, node: &str, snapshot: &Machine) {
    lab.revert(&node.into(), snapshot);
    lab.crash(&node.into());
    lab.boot(&node.into());
}

/// Runs while the operator switches fenced nodes on, and systemd restarts daemons.
fn run_attended(lab: &mut Lab, seconds: u64) {
    for _ in 0..seconds / 2 {
        lab.run(Span::secs(2));
        for node in Vec::from_iter(lab.machines.keys().cloned()) {
            if lab.machines[&node].node.is_none() {
                lab.restart_daemon(&node);
            }
        }
    }
}

fn change_the_record(lab: &mut Lab, node: &str) {
    for (number, on) in (10..).zip([true, false, true, false]) {
        ask(lab, node, number, Command::Maintenance { on, lasts: None });
        lab.run(Span::millis(100));
    }
}

#[track_caller]
fn assert_marked(lab: &Lab, nodes: &[&str]) {
    let marked = lab.machines.keys().filter(|it| lab.record().needs_full_resync(&"db".into(), it));
    assert_eq!(Vec::from_iter(marked.map(|it| it.as_str())), nodes, "{}", lab.log.join("\n"));
}

fn mark_of(lab: &Lab, node: &str) -> String {
    lab.record().stale_marks[&"db".into()][&node.into()].clone()
}

#[test]
fn r39_a_reverted_standby_stays_stale_until_its_copy_is_discarded() {
    for (owner, standby) in ORDERS {
        let mut lab = pair(owner, standby);
        let stamp = lab.record().stamp;
        let earlier = snapshot(&mut lab, standby);
        assert_eq!(lab.record().stamp, stamp, "the cluster is quiet");
        boot_from(&mut lab, standby, &earlier);
        run_attended(&mut lab, 8);
        assert_marked(&lab, &[standby]);

        // Neither the owner's report, nor DRBD's handlers, nor a restart removes the mark.
        let (group, node, by) = ("db".into(), standby.into(), owner.into());
        ask(&mut lab, owner, 2, Command::MarkStale { group, node, by, reason: "lost".into() });
        lab.run(Span::secs(1));
        let mark = mark_of(&lab, standby);
        ask(
            &mut lab,
            owner,
            3,
            Command::LiftStaleMark { group: "db".into(), node: standby.into(), mark },
        );
        migrate(&mut lab, standby);
        lab.run(Span::secs(1));
        lab.restart_daemon(&standby.into());
        run_attended(&mut lab, 6);
        assert_marked(&lab, &[standby]);
        assert_eq!(lab.told[&standby.into()].history, DataHistory::RolledBack);
        assert!(lab.done.is_empty(), "{:?}", lab.done);

        set(&mut lab, owner, "peers", "peer=behind");
        set(&mut lab, standby, "discarded", "yes");
        notice(&mut lab, standby);
        assert_marked(&lab, &[]);
        assert!(is_stale(&lab, standby));
        set(&mut lab, owner, "peers", "peer=current");
        notice(&mut lab, owner);
        migrate(&mut lab, standby);
        until(&mut lab, |lab| lab.holders("server") == [standby]);
    }
}

#[test]
fn r39_the_evidence_outlasts_restarts_and_time_spent_alone() {
    let mut lab = settled("device a b | db@a,b:of=copy,server");
    let earlier = snapshot(&mut lab, "b");
    lab.crash(&"a".into());
    boot_from(&mut lab, "b", &earlier);
    for _ in 0..3 {
        // Already the first check must not bring the copy up.
        lab.told.clear();
        until(&mut lab, |lab| !lab.told.is_empty());
        assert_eq!(lab.told[&"b".into()].history, DataHistory::Unchecked);
        lab.run(Span::secs(5));
        lab.restart_daemon(&"b".into());
    }
    run_attended(&mut lab, 10);
    assert_marked(&lab, &["b"]);
    assert_eq!(lab.holders("server"), ["a"]);
}

#[test]
fn r39_a_reverted_owner_hands_over_and_harms_no_other_node() {
    for (owner, standby) in ORDERS {
        for case in 0..8 {
            let [with_memory, is_busy, has_restarted] = [1, 2, 4].map(|bit| case & bit != 0);
            let mut lab = pair(owner, standby);
            let earlier = snapshot(&mut lab, owner);
            if is_busy {
                change_the_record(&mut lab, owner);
            }
            if has_restarted {
                lab.restart_daemon(&owner.into());
                lab.run(Span::secs(3));
            }
            match with_memory {
                true => lab.revert(&owner.into(), &earlier),
                false => boot_from(&mut lab, owner, &earlier),
            }

            // Its DRBD has lost the connection, and blames the peer.
            set(&mut lab, owner, "peers", "peer=behind");
            let (group, node, by) = ("db".into(), standby.into(), owner.into());
            ask(&mut lab, owner, 2, Command::MarkStale { group, node, by, reason: "lost".into() });
            run_attended(&mut lab, 44);

            let log = lab.log.join("\n");
            assert_eq!(lab.holders("server"), [standby], "case {case}\n{log}");
            assert!(!lab.fenced.contains(&standby.into()), "case {case}\n{log}");
            assert!(!lab.done.contains(&format!("start copy on {owner}")), "case {case}\n{log}");
            assert_marked(&lab, &[owner]);
        }
    }
}

#[test]
fn h20_a_pair_without_fencing_keeps_its_quorum_when_one_node_is_restored() {
    for (owner, standby) in ORDERS {
        let mut lab = settled(&format!("none a b | db@{owner},{standby}:of=copy,server"));
        let earlier = lab.machines[&standby.into()].clone();
        change_the_record(&mut lab, owner);
        boot_from(&mut lab, standby, &earlier);
        lab.run(Span::secs(10));
        assert_marked(&lab, &[standby]);
        assert!(lab.status(owner).quorum && !lab.record().voters.contains_key(&standby.into()));

        // This agent reports nothing about a resync, so the operator confirms it.
        ask(&mut lab, owner, 1, Command::Resynced { group: "db".into(), node: standby.into() });
        lab.run(Span::secs(3));
        assert!(!is_stale(&lab, standby), "{:?}", lab.replies);
    }
}

#[test]
fn r39_promoting_a_reverted_copy_makes_the_others_need_a_full_resync() {
    let mut lab = pair("a", "b");
    set(&mut lab, "a", "peers", "peer=behind");
    notice(&mut lab, "a");
    let earlier = snapshot(&mut lab, "a");
    boot_from(&mut lab, "a", &earlier);
    run_attended(&mut lab, 10);
    assert_marked(&lab, &["a"]);
    assert!(lab.holders("server").is_empty());

    let mark = Some(mark_of(&lab, "a"));
    ask(&mut lab, "a", 1, Command::PromoteStale { group: "db".into(), node: "a".into(), mark });
    until(&mut lab, |lab| lab.holders("server") == ["a"]);
    assert_marked(&lab, &["b"]);
}

#[test]
fn r39_a_reverted_node_that_already_serves_alone_is_not_stopped() {
    let mut lab = pair("a", "b");
    let earlier = snapshot(&mut lab, "a");
    lab.crash(&"b".into());
    boot_from(&mut lab, "a", &earlier);
    set(&mut lab, "a", "peers", "peer=behind");
    lab.run(Span::secs(3));
    ask(&mut lab, "a", 1, Command::ConfirmDead { node: "b".into() });
    until(&mut lab, |lab| lab.holders("web") == ["a"] && is_stale(lab, "b"));

    run_attended(&mut lab, 10);
    assert_marked(&lab, &["b"]);
    assert!(!lab.done.iter().any(|it| it.starts_with("stop")), "{:?}", lab.done);
    assert_eq!(lab.told[&"a".into()].history, DataHistory::Intact);
}

#[test]
fn r39_power_cuts_restarts_and_pauses_never_look_like_a_rollback() {
    for (seed, nodes) in (0..).zip([&["a", "b"][..], &["a", "b", "c"]]) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut lab = settled(&format!("device {} | db@a,b:of=copy,server", nodes.join(" ")));
        for _ in 0..40 {
            let node = nodes[rng.usize(..nodes.len())];
            match rng.u8(..4) {
                0 => lab.crash(&node.into()),
                1 => nodes.iter().for_each(|it| lab.crash(&(*it).into())),
                2 => lab.restart_daemon(&node.into()),
                _ => lab.freeze(node),
            }
            lab.run(Span::millis(rng.u64(..1500)));
            lab.thaw(node);
            run_attended(&mut lab, 6);
            lab.run(Span::millis(rng.u64(..1000)));
        }
        assert_eq!(logged(&lab, "snapshot"), 0, "{}", lab.log.join("\n"));

        // The counters have been at work all along.
        let earlier = snapshot(&mut lab, "b");
        boot_from(&mut lab, "b", &earlier);
        run_attended(&mut lab, 10);
        assert_marked(&lab, &["b"]);
    }
}
