//! When `crm confirm-dead` is accepted, and how long it counts (R20).

use super::fixture::{Case, DISK, EPOCH, TICK, Voter};
use crate::consensus::Effect;
use crate::data::packet::Heartbeat;
use crate::data::record::Fork;
use crate::data::record::Record;
use crate::outbox::{Item, Outbox};
use crate::types::time::Span;

/// Whether a confirmation of the death of `b` still becomes a proof after this change.
fn becomes_a_proof(change: fn(&mut Voter)) -> bool {
    let (mut a, mut out) = (Voter::new("none a b"), Outbox::new());
    a.peer("b").alive = false;
    a.consensus.confirm_dead(&a.env, &a.members, "b".into(), &mut out);
    change(&mut a);
    a.stand().iter().any(|item| matches!(item, Item::Effect(Effect::ConfirmedDead(_))))
}

#[test]
fn r20_a_confirmation_ends_after_120_seconds_or_when_its_node_returns() {
    assert!(becomes_a_proof(|a| a.env.now = a.env.now + Span::secs(120) - TICK));
    assert!(!becomes_a_proof(|a| a.env.now += Span::secs(120)));
    assert!(!becomes_a_proof(|a| a.peer("b").alive = true));
    assert!(!becomes_a_proof(|a| a.consensus.forget_confirmation(Some(&"b".into()))));
    assert!(becomes_a_proof(|a| a.consensus.forget_confirmation(Some(&"c".into()))));
}

#[test]
fn r20_any_sign_of_life_refuses_a_confirmation() {
    let accepted = |change: fn(&mut Voter)| {
        let mut a = Voter::new("none a b c");
        a.peer("b").alive = false;
        a.peer("b").instances.last_packet = Some(a.env.now - a.env.timing.deadtime);
        change(&mut a);
        a.view().must_be_silent(&"b".into()).is_ok()
    };
    assert!(accepted(|_| {}));
    let signs: [Case; 4] = [
        ("it is reachable", |a| a.peer("b").alive = true),
        ("its packets arrive", |a| a.peer("b").instances.last_packet = Some(a.env.now)),
        ("this node has only begun to listen", |a| a.env.started = a.env.now),
        ("another node hears it", |a| {
            a.peer("c").heartbeat =
                Some(Heartbeat { hears: vec!["b".into()], ..Heartbeat::default() });
        }),
    ];
    for (what, change) in signs {
        assert!(!accepted(change), "{what}");
    }
}

#[test]
fn r20_only_a_sole_voter_is_succeeded_by_a_confirmation() {
    for (config, voters, old_voters, succeeds) in [
        ("none a b c", "b", "b", true),
        ("none a b c", "b", "a b", true),
        ("none a b c", "b", "b c", false),
        ("none a b c", "b c", "b", false),
        ("none a- b c", "b", "b", false),
    ] {
        let mut a = Voter::new(config);
        a.record().voters.retain(|name, _| voters.contains(name.as_str()));
        a.record().old_voters.retain(|name, _| old_voters.contains(name.as_str()));
        for name in ["b", "c"] {
            a.peer(name).alive = false;
            a.consensus.confirm_dead(&a.env, &a.members, name.into(), &mut Outbox::new());
        }
        a.stand();
        assert_eq!(
            a.view().coordinating().is_some(),
            succeeds,
            "{config}: {voters} | {old_voters}"
        );
    }
}

#[test]
fn r20_the_successor_of_a_sole_voter_waits_for_the_vote_of_every_other_node() {
    let mut a = Voter::new("none a b c");
    a.record().voters = [("b".into(), DISK)].into();
    a.record().old_voters = a.record().voters.clone();
    a.peer("b").alive = false;
    a.consensus.confirm_dead(&a.env, &a.members, "b".into(), &mut Outbox::new());
    a.stand();
    assert!(a.view().is_candidate());
    a.consensus.on_vote(&"c".into(), EPOCH, DISK, None);
    a.consensus.count_votes(&a.env, &a.members, &mut Outbox::new());
    assert!(a.view().coordinating().is_some());
}

#[test]
fn r20_the_successors_of_a_sole_voter_are_those_of_the_newest_configuration() {
    let mut a = Voter::new("none a b c");
    let mut newer = Record::founding("none a b c d", &"b".into(), DISK);
    newer.stamp.version += 1;
    a.peer("b").alive = false;
    a.consensus.confirm_dead(&a.env, &a.members, "b".into(), &mut Outbox::new());
    a.stand();
    a.consensus.on_vote(&"c".into(), EPOCH, DISK, Some(Box::new(newer)));
    a.consensus.count_votes(&a.env, &a.members, &mut Outbox::new());
    assert!(a.view().coordinating().is_none(), "d has neither voted nor been confirmed dead");
}

#[test]
fn r20_a_confirmation_is_advised_only_for_a_silent_node_without_a_device() {
    for (config, sends, advised) in
        [("none a b", false, true), ("none a b", true, false), ("device a b", false, false)]
    {
        let mut a = Voter::new(config);
        a.peer("b").alive = false;
        a.peer("b").instances.last_packet = sends.then_some(a.env.now);
        assert_eq!(a.view().useful_confirmations().is_some(), advised, "{config}, {sends}");
        let (reason, winner) = ("another history".to_owned(), Default::default());
        a.consensus.authority.part(Fork { reason, node: "b".into(), winner, refused: true });
        assert_eq!(a.view().useful_confirmations(), None);
    }
}
