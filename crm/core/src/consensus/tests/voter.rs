//! A voter's answers to candidates.

use super::fixture::{DISK, EPOCH, Voter};
use super::quorum::{accept, elected};
use crate::consensus::Effect;
use crate::data::packet::Message;
use crate::outbox::{Item, Outbox};
use crate::types::id::Epoch;

fn messages(items: Vec<Item<Effect>>) -> Vec<Message> {
    let message = |item| match item {
        Item::Message(_, message) => Some(*message),
        _ => None,
    };
    items.into_iter().filter_map(message).collect()
}

fn request(a: &mut Voter, from: &str, epoch: Epoch) -> Outbox<Effect> {
    let mut out = Outbox::new();
    a.consensus.on_vote_request(&a.env, &a.members, true, &from.into(), epoch, &mut out);
    out
}

#[test]
fn r2_a_vote_is_repeated_only_from_disk_and_only_to_its_candidate() {
    let answer = |a: &mut Voter, from| messages(request(a, from, EPOCH).into_items());
    let mut a = Voter::new("device a b c");
    let write = request(&mut a, "b", EPOCH);
    assert_eq!(answer(&mut a, "b"), []);
    a.finish_writes(write);
    assert!(matches!(answer(&mut a, "b")[..], [Message::Vote { epoch: EPOCH, .. }]));
    assert_eq!(answer(&mut a, "c"), [Message::Behind { epoch: EPOCH }]);
}

#[test]
fn r3_a_vote_is_not_sent_if_a_higher_epoch_began_during_its_write() {
    let mut a = Voter::new("device a b c");
    let write = request(&mut a, "b", EPOCH);
    request(&mut a, "b", Epoch(EPOCH.0 + 1));
    assert_eq!(messages(a.finish_writes(write)), []);
}

#[test]
fn r1_a_pre_vote_is_granted_only_for_a_higher_epoch() {
    let mut a = Voter::new("device a b c");
    a.stand();
    for (epoch, granted) in [(EPOCH, false), (Epoch(EPOCH.0 + 1), true)] {
        let mut out = Outbox::new();
        a.consensus.on_pre_vote(&a.env, &a.members, true, &"b".into(), epoch, &mut out);
        let (answers, stamp) = (messages(out.into_items()), a.view().durable().stamp);
        assert!(answers.contains(&Message::PreVoteReply { epoch, granted, stamp }), "{answers:?}");
        assert_eq!(answers.contains(&Message::Behind { epoch: EPOCH }), !granted);
    }
}

#[test]
fn r1_a_coordinator_refuses_a_pre_vote_until_its_lease_ends() {
    let mut a = elected();
    let (epoch, stamp) = (Epoch(EPOCH.0 + 1), a.view().stamp());
    accept(&mut a, "b", stamp, DISK);
    for granted in [false, true] {
        let mut out = Outbox::new();
        a.consensus.on_pre_vote(&a.env, &a.members, true, &"c".into(), epoch, &mut out);
        assert_eq!(messages(out.into_items()), [Message::PreVoteReply { epoch, granted, stamp }]);
        a.env.now += a.env.timing.lease;
    }
}
