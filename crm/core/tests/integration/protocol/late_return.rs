//! A node returns after an operator has let the others continue without it, perhaps for more
//! changes than a record remembers (H35).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::ask;
use crate::protocol::managed_services::served;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::record::HISTORY_MAX;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// A running cluster in which only an operator can prove a node dead.
fn cluster(nodes: &str) -> Lab {
    let mut lab = Lab::new(&format!("device {nodes} | web@a mail@a"));
    lab.run(Span::secs(5));
    lab.fence_fails = true;
    lab
}

fn tell(lab: &mut Lab, node: &str, command: Command) {
    let request = lab.replies.len() as u64 + 1;
    ask(lab, node, request, command);
    lab.run(Span::secs(1));
}

fn crash(lab: &mut Lab, nodes: &[&str]) {
    nodes.iter().for_each(|node| lab.crash(&NodeId::new(node)));
    lab.run(Span::secs(20));
}

fn leave(lab: &mut Lab, node: &str) {
    lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    crash(lab, &[node]);
}

fn boot(lab: &mut Lab, nodes: &[&str]) {
    nodes.iter().for_each(|node| lab.boot(&NodeId::new(node)));
    lab.run(Span::secs(30));
}

fn confirm_dead(lab: &mut Lab, on: &str, nodes: &[&str]) {
    nodes.iter().for_each(|node| tell(lab, on, Command::ConfirmDead { node: NodeId::new(node) }));
    lab.run(Span::secs(20));
}

fn override_quorum(lab: &mut Lab, on: &str, nodes: &[&str]) {
    for node in nodes {
        tell(lab, on, Command::OverrideQuorum { node: NodeId::new(node) });
    }
    lab.run(Span::secs(20));
}

/// Makes changes until the record names no ancestor from before this call.
fn outgrow_the_history(lab: &mut Lab, on: &str) {
    let before = lab.status(on).stamp;
    for _ in 0..=HISTORY_MAX {
        tell(lab, on, Command::Restart { group: "web".into() });
    }
    assert!(lab.record().history[0].0 > before, "{:?}", lab.replies);
}

/// Checks which nodes have given way, and that all others have a vote.
#[track_caller]
fn assert_diverged(lab: &Lab, expected: &[&str]) {
    for (name, machine) in &lab.machines {
        let has_given_way = machine.disk.fork.is_some();
        let votes = lab.record().voters.contains_key(name);
        let is_expected = expected.contains(&name.as_str());
        assert_eq!((has_given_way, votes), (is_expected, !is_expected), "{name}: {:#?}", lab.log);
    }
    assert_eq!(lab.holders("web").len(), 1, "{:#?}", lab.log);
}

#[test]
fn h35_a_confirmed_half_joins_because_the_other_half_had_all_its_changes() {
    for (nodes, dead) in [("a b", &["a"][..]), ("a b c d", &["c", "d"])] {
        let mut lab = cluster(nodes);
        crash(&mut lab, dead);
        confirm_dead(&mut lab, "b", dead);
        outgrow_the_history(&mut lab, "b");
        boot(&mut lab, dead);
        assert_diverged(&lab, &[]);
    }
}

#[test]
fn h35_a_node_that_left_joins_although_its_peer_needed_a_confirmation_to_start() {
    let mut lab = cluster("a b");
    lab.handle(&"b".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    crash(&mut lab, &["a", "b"]);
    boot(&mut lab, &["a"]);
    confirm_dead(&mut lab, "a", &["b"]);
    outgrow_the_history(&mut lab, "a");
    boot(&mut lab, &["b"]);
    assert_diverged(&lab, &[]);
}

#[test]
fn h35_a_node_joins_after_any_number_of_changes_by_a_quorum() {
    let mut lab = cluster("a b c");
    lab.fence_fails = false;
    crash(&mut lab, &["c"]);
    outgrow_the_history(&mut lab, "a");
    boot(&mut lab, &["c"]);
    assert_diverged(&lab, &[]);
}

#[test]
fn h35_a_node_that_ran_alone_gives_way() {
    let mut lab = cluster("a b");
    lab.fence_fails = false;
    crash(&mut lab, &["b"]);
    tell(&mut lab, "a", Command::Restart { group: "web".into() });
    crash(&mut lab, &["a"]);

    boot(&mut lab, &["b"]);
    confirm_dead(&mut lab, "b", &["a"]);
    outgrow_the_history(&mut lab, "b");
    boot(&mut lab, &["a"]);
    assert_diverged(&lab, &["a"]);
    assert!(lab.twice.is_empty(), "I1: {:?}", lab.twice);
}

#[test]
fn h35_an_overridden_majority_gives_way_except_for_the_witness() {
    for (third, expected) in [("c", &["a", "c"][..]), ("witness", &["a"])] {
        let mut lab = cluster(&format!("a b {third}"));
        crash(&mut lab, &["b"]);
        tell(&mut lab, "a", Command::Restart { group: "web".into() });
        crash(&mut lab, &["a", third]);

        boot(&mut lab, &["b"]);
        override_quorum(&mut lab, "b", &["a", third]);
        outgrow_the_history(&mut lab, "b");
        boot(&mut lab, &[third]);
        boot(&mut lab, &["a"]);
        let has_given_way = |node: &&str| lab.machines[&NodeId::new(node)].disk.fork.is_some();
        assert_eq!(Vec::from_iter(["a", "b", third].into_iter().filter(has_given_way)), expected);
        assert_eq!(lab.holders("web"), ["b"], "{:#?}", lab.log);
        assert!(lab.twice.is_empty(), "I1: {:?}", lab.twice);
    }
}

#[test]
fn h35_of_two_nodes_that_confirmed_each_other_dead_the_older_gives_way() {
    let mut lab = cluster("a b");
    lab.cut("a", "b");
    lab.run(Span::secs(10));
    confirm_dead(&mut lab, "a", &["b"]);
    confirm_dead(&mut lab, "b", &["a"]);
    let is_a_newer = lab.status("a").stamp > lab.status("b").stamp;
    let (newer, older) = if is_a_newer { ("a", "b") } else { ("b", "a") };
    crash(&mut lab, &[older]);
    outgrow_the_history(&mut lab, newer);

    lab.cut.clear();
    boot(&mut lab, &[older]);
    assert_diverged(&lab, &[older]);
}

/// Stops `mail` behind the back of the survivors, and crashes the other nodes as soon as the
/// operator is told that it is done. Returns false if that does not happen.
fn crash_during_a_change(lab: &mut Lab, dead: &[&str], survivors: &[&str]) -> bool {
    for survivor in survivors {
        dead.iter().for_each(|node| lab.cut(survivor, node));
    }
    ask(lab, dead[0], 1, Command::Stop { group: "mail".into() });
    let is_done = (0..50).any(|_| {
        lab.run(Span::millis(1));
        matches!(lab.replies[..], [(_, _, Outcome::Done { .. })])
    });

    crash(lab, dead);
    lab.cut.clear();
    is_done
}

/// The nodes, a majority of them that includes the coordinator, and the rest.
const LOST_MAJORITIES: [(&str, &[&str], &[&str]); 4] = [
    ("a b c", &["a", "b"], &["c"]),
    ("a b c", &["b", "a"], &["c"]),
    ("a b witness", &["b", "witness"], &["a"]),
    ("a b c d e", &["a", "b", "c"], &["d", "e"]),
];

/// A node stores that a change is committed only with its next write, so no disk may show it.
#[test]
fn h35_an_override_never_loses_an_acknowledged_change_without_a_report() {
    for (nodes, dead, survivors) in LOST_MAJORITIES {
        for is_the_last_late in [false, true] {
            let mut lab = cluster(nodes);
            assert!(crash_during_a_change(&mut lab, dead, survivors), "{nodes}: {:?}", lab.replies);
            override_quorum(&mut lab, survivors[0], dead);

            dead[1..].iter().for_each(|node| boot(&mut lab, &[node]));
            if is_the_last_late {
                outgrow_the_history(&mut lab, survivors[0]);
            }
            boot(&mut lab, &dead[..1]);

            let has_given_way = |node: &&str| lab.machines[&NodeId::new(node)].disk.fork.is_some();
            assert!(
                dead.iter().all(|it| has_given_way(it) || *it == "witness"),
                "{nodes}: {dead:?}"
            );
            assert_eq!(lab.holders("web").len(), 1, "{:#?}", lab.log);
            assert!(lab.twice.is_empty(), "I1: {:?}", lab.twice);
        }
    }
}

#[test]
fn h35_a_later_election_does_not_take_back_a_node_whose_last_change_is_missing() {
    let mut lab = cluster("a b c");
    assert!(crash_during_a_change(&mut lab, &["a", "b"], &["c"]));
    override_quorum(&mut lab, "c", &["a", "b"]);
    boot(&mut lab, &["a", "b"]);

    lab.restart_daemon(&"c".into());
    lab.run(Span::secs(30));
    assert_diverged(&lab, &["a", "b"]);
}

#[test]
fn h35_the_last_node_of_a_pair_gives_way_only_if_it_made_a_change_after_its_peer_left() {
    for (left, last) in [("a", "b"), ("b", "a")] {
        for has_changed in [false, true] {
            let mut lab = cluster("a b");
            leave(&mut lab, left);
            if has_changed {
                tell(&mut lab, last, Command::Standby { node: left.into() });
            }
            crash(&mut lab, &[last]);

            boot(&mut lab, &[left]);
            confirm_dead(&mut lab, left, &[last]);
            boot(&mut lab, &[last]);
            assert_diverged(&lab, has_changed.then_some(last).as_slice());
        }
    }
}

/// `left` has gone first, and `last` has given these commands and shut down. Then `left` has
/// continued after a confirmation, and `last` has returned.
fn return_after_shutdown(mut lab: Lab, left: &str, last: &str, commands: &[Command]) -> Lab {
    leave(&mut lab, left);
    for command in commands {
        tell(&mut lab, last, command.clone());
        assert!(
            matches!(lab.replies.last(), Some((.., Outcome::Done { .. }))),
            "{:?}",
            lab.replies
        );
    }
    leave(&mut lab, last);

    boot(&mut lab, &[left]);
    confirm_dead(&mut lab, left, &[last]);
    tell(&mut lab, left, Command::Restart { group: "web".into() });
    boot(&mut lab, &[last]);
    lab
}

#[test]
fn h35_a_node_whose_only_change_was_its_shutdown_joins() {
    for (left, last) in [("a", "b"), ("b", "a")] {
        assert_diverged(&return_after_shutdown(cluster("a b"), left, last, &[]), &[]);
    }
}

#[test]
fn h35_a_shutdown_hides_neither_a_command_nor_a_stale_mark() {
    let stop = Command::Stop { group: "mail".into() };
    assert_diverged(&return_after_shutdown(cluster("a b"), "b", "a", &[stop]), &["a"]);

    let mut lab = cluster("a b");
    leave(&mut lab, "b");
    lab.stop_takes = Span::secs(2);
    lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::millis(500));
    let (group, node, by) = ("mail".into(), "b".into(), "a".into());
    tell(&mut lab, "a", Command::MarkStale { group, node, by, reason: "cut off".into() });
    lab.run(Span::secs(10));
    assert!(lab.record().is_stale(&"mail".into(), &"b".into()), "{:?}", lab.replies);
    crash(&mut lab, &["a"]);

    boot(&mut lab, &["b"]);
    confirm_dead(&mut lab, "b", &["a"]);
    boot(&mut lab, &["a"]);
    assert_diverged(&lab, &["a"]);
}

#[test]
fn h35_a_node_that_has_served_again_since_its_shutdown_gives_way() {
    let mut lab = cluster("a b");
    leave(&mut lab, "b");
    leave(&mut lab, "a");
    boot(&mut lab, &["a"]);
    confirm_dead(&mut lab, "a", &["b"]);
    assert_eq!(lab.holders("web"), ["a"]);
    leave(&mut lab, "a");

    boot(&mut lab, &["b"]);
    confirm_dead(&mut lab, "b", &["a"]);
    boot(&mut lab, &["a"]);
    assert_diverged(&lab, &["a"]);
}

#[test]
fn h35_a_database_primary_whose_only_change_was_its_shutdown_joins() {
    // The standby's node coordinates, so it takes the removal of its standby with it.
    let mut lab = served("device a b | db@a,b:sync=on web@a");
    assert_eq!(lab.coordinators(), ["b".to_owned()].into());
    lab.fence_fails = true;
    let lab = return_after_shutdown(lab, "b", "a", &[]);
    assert_diverged(&lab, &[]);
    assert_eq!(lab.primaries("db"), ["a"], "the standby knew that it was stale");
}

#[test]
fn r47_a_shutdown_does_not_wait_for_the_copy_on_a_diverged_node() {
    let mut lab = served("device a b | db@a,b:sync=on web@a");
    crash(&mut lab, &["a"]);
    crash(&mut lab, &["b"]);
    lab.fence_fails = true;
    boot(&mut lab, &["a"]);
    confirm_dead(&mut lab, "a", &["b"]);
    boot(&mut lab, &["b"]);
    assert_diverged(&lab, &["b"]);
    assert_eq!(lab.primaries("db"), ["a"]);

    lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    assert!(lab.machines[&"a".into()].node.is_none(), "{:#?}", lab.log);
}

#[test]
fn h35_leaving_a_stopped_cluster_as_its_last_node_is_no_change() {
    let mut lab = cluster("a b");
    tell(&mut lab, "b", Command::StopCluster);
    assert_eq!(lab.coordinators(), ["b".to_owned()].into());
    leave(&mut lab, "a");
    leave(&mut lab, "b");

    boot(&mut lab, &["a"]);
    confirm_dead(&mut lab, "a", &["b"]);
    tell(&mut lab, "a", Command::StartCluster);
    boot(&mut lab, &["b"]);
    assert_diverged(&lab, &[]);
}

#[test]
fn h35_an_overridden_majority_without_changes_of_its_own_joins() {
    for (nodes, dead, survivors) in LOST_MAJORITIES {
        let mut lab = cluster(nodes);
        crash(&mut lab, dead);
        override_quorum(&mut lab, survivors[0], dead);
        dead.iter().for_each(|node| boot(&mut lab, &[node]));
        assert_diverged(&lab, &[]);
    }
}

#[test]
fn h35_a_proposal_that_a_quorum_has_dropped_is_no_divergence_after_a_later_override() {
    let mut lab = cluster("a b c");
    let coordinator = lab.status("a").coordinator.expect("a coordinator");
    let others =
        Vec::from_iter(["a", "b", "c"].into_iter().filter(|it| coordinator.as_str() != *it));
    assert!(!crash_during_a_change(&mut lab, &[coordinator.as_str()], &others));
    let proposal = lab.machines[&coordinator].disk.record.as_ref().expect("a record");
    assert!(!proposal.intents.stopped.is_empty());
    confirm_dead(&mut lab, others[0], &[coordinator.as_str()]);

    crash(&mut lab, &[others[1]]);
    override_quorum(&mut lab, others[0], &[coordinator.as_str(), others[1]]);
    boot(&mut lab, &[coordinator.as_str()]);
    boot(&mut lab, &[others[1]]);
    assert_diverged(&lab, &[]);
}
