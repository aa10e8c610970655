//! Whose answers count towards an election, a commit and a lease.

use super::fixture::{DISK, EPOCH, Voter};
use crate::consensus::Effect;
use crate::data::packet::Heartbeat;
use crate::data::record::Record;
use crate::outbox::{Item, Outbox};
use crate::types::id::{Epoch, Stamp, StoreId};

const OTHER_DISK: StoreId = StoreId(2);

fn vote(a: &mut Voter, from: &str, disk: StoreId) {
    let mut out = Outbox::new();
    a.consensus.on_vote(&from.into(), EPOCH, disk, None);
    a.consensus.count_votes(&a.env, &a.members, &mut out);
    a.finish_writes(out);
}

pub(super) fn accept(a: &mut Voter, from: &str, stamp: Stamp, disk: StoreId) {
    a.consensus.on_accepted(
        &a.env,
        &a.members,
        &from.into(),
        EPOCH,
        stamp,
        disk,
        &mut Outbox::new(),
    );
}

/// `a` is elected and has proposed its first record.
pub(super) fn elected() -> Voter {
    let mut a = Voter::new("device a b c");
    a.stand();
    vote(&mut a, "b", DISK);
    a
}

#[test]
fn r18_a_vote_from_another_disk_does_not_count() {
    let mut a = Voter::new("device a b c");
    a.stand();
    vote(&mut a, "b", OTHER_DISK);
    assert!(a.view().is_candidate());
    vote(&mut a, "c", DISK);
    assert!(a.view().coordinating().is_some());
}

#[test]
fn r8_only_the_proposed_record_on_a_voters_own_disk_counts_towards_the_commit() {
    let mut a = elected();
    let proposed = a.view().stamp();
    accept(&mut a, "b", proposed, OTHER_DISK);
    accept(&mut a, "c", Stamp::default(), DISK);
    assert!(!a.view().leads());
    accept(&mut a, "c", proposed, DISK);
    assert!(a.view().leads());
}

#[test]
fn h22_a_voter_with_a_replaced_or_restored_disk_does_not_uphold_the_lease() {
    for (store, restored, holds) in
        [(DISK, false, true), (OTHER_DISK, false, false), (DISK, true, false)]
    {
        let mut a = elected();
        a.peer("b").heartbeat = Some(Heartbeat { store, ..Heartbeat::default() });
        a.peer("b").rolled_back = restored;
        assert_eq!(a.view().coordinator_lease_until().is_some(), holds, "{store:?}, {restored}");
    }
}

#[test]
fn h10_a_node_that_is_in_only_one_of_the_two_voter_sets_counts() {
    let mut a = Voter::new("device a b");
    a.record().old_voters.remove(&"b".into());
    a.stand();
    vote(&mut a, "b", DISK);
    let proposed = a.view().stamp();
    accept(&mut a, "b", proposed, DISK);
    assert!(a.view().leads());
}

#[test]
fn r5_the_record_of_the_latest_epoch_is_adopted_whatever_its_version() {
    for (epoch, version, adopted) in [(1, 6, true), (1, 4, false), (0, 9, false)] {
        let mut a = Voter::new("device a b c");
        a.record().stamp = Stamp { epoch: Epoch(1), version: 5 };
        let stamp = Stamp { epoch: Epoch(epoch), version };
        let mut other = Record { stamp, ..a.record().clone() };
        other.intents.cluster_stopped = true;
        a.stand();
        a.consensus.on_vote(&"b".into(), EPOCH, DISK, Some(Box::new(other)));
        a.consensus.count_votes(&a.env, &a.members, &mut Outbox::new());
        assert_eq!(a.record().intents.cluster_stopped, adopted, "{stamp:?}");
    }
}

#[test]
fn r19_an_election_takes_the_vote_of_a_dead_node_in_a_tie_but_not_with_a_majority() {
    for (config, keeps_it) in [("device a b c d", false), ("device a b c", true)] {
        let mut a = Voter::new(config);
        a.stand();
        for dead in ["c", "d"] {
            a.members.prove_by_operator(&dead.into(), &mut Outbox::new());
        }
        vote(&mut a, "b", DISK);
        assert_eq!(a.record().voters.contains_key(&"c".into()), keeps_it, "{config}");
    }
}

#[test]
fn a_node_that_accepts_late_is_told_of_the_commit_unless_it_has_applied_the_record() {
    let mut a = elected();
    let (stamp, old) = (a.view().stamp(), Stamp::default());
    accept(&mut a, "b", stamp, DISK);
    for (accepted, applied, told) in
        [(stamp, old, true), (stamp, stamp, false), (old, stamp, false)]
    {
        a.peer("c").heartbeat = Some(Heartbeat { applied, ..Heartbeat::default() });
        let mut out = Outbox::new();
        a.consensus.on_accepted(&a.env, &a.members, &"c".into(), EPOCH, accepted, DISK, &mut out);
        let repeats = matches!(out.into_items()[..], [Item::Effect(Effect::RepeatCommit(_))]);
        assert_eq!(repeats, told, "it accepts {accepted:?} and has applied {applied:?}");
    }
}

#[test]
fn r5_a_candidate_that_is_no_voter_stays_out_of_the_next_election() {
    let mut a = Voter::new("device a b");
    a.record().voters.remove(&"a".into());
    a.stand();
    assert!(a.consensus.election.stand_at >= Some(a.env.now + a.env.timing.election * 2));
}
