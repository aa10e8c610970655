//! When a candidate may fence the other half, and which half goes first.

use super::fixture::{Case, TICK, Voter, nodes};
use crate::consensus::Effect;
use crate::data::record::{Grant, Maintenance};
use crate::outbox::{Item, Outbox};
use crate::types::id::Stamp;
use crate::types::time::Span;

/// Whether `a` fences its silent peer to win an election.
fn fences(config: &str, change: fn(&mut Voter)) -> bool {
    let mut a = Voter::new(config);
    a.peer("b").alive = false;
    change(&mut a);
    a.stand().iter().any(|item| matches!(item, Item::Effect(Effect::FenceInTie(_))))
}

#[test]
fn h30_a_candidate_fences_in_a_tie_only_if_every_condition_holds() {
    assert!(fences("device a b", |_| {}));
    assert!(fences("device a b", |a| a.peer("b").heard = None));
    assert!(!fences("none a b", |_| {}));
    let obstacles: [Case; 5] = [
        ("the peer is reachable", |a| a.peer("b").alive = true),
        ("no authority", |a| a.consensus.authority.joined = false),
        ("the cluster is stopped", |a| a.record().intents.cluster_stopped = true),
        ("maintenance", |a| a.record().intents.maintenance = Some(Maintenance { lasts: None })),
        ("it has only begun to listen", |a| {
            a.env.started = a.env.now;
            a.peer("b").heard = None;
        }),
    ];
    for (what, change) in obstacles {
        assert!(!fences("device a b", change), "{what}");
    }
}

#[test]
fn r6_the_first_turn_goes_by_priority_then_by_number_of_groups_then_by_name() {
    let table: [(&[(&str, &str)], &str); 4] = [
        (&[], "a"),
        (&[("g", "a"), ("h", "b")], "a"),
        (&[("g", "b")], "b"),
        (&[("g", "a"), ("h", "a"), ("db", "b")], "b"),
    ];
    for (grants, first) in table {
        let mut voter = Voter::new("device a b | g h db:priority=1");
        for &(group, owner) in grants {
            voter.record().grants.insert(group.into(), Grant::held(owner.into(), Stamp::default()));
        }
        for (own, other) in [("a", "b"), ("b", "a")] {
            voter.env.id = own.into();
            assert_eq!(
                voter.view().fences_second(&nodes(other)),
                own != first,
                "{own}: {grants:?}"
            );
        }
    }
}

#[test]
fn r6_a_node_stands_in_a_tie_only_if_the_tiebreak_address_answers_within_the_dead_time() {
    let wait = |a: &mut Voter, span: Span| {
        a.env.now += span;
        a.consensus.stand_if_due(&a.env, &a.members, &nodes(""), &mut Outbox::new());
    };
    for (after, answered, stands) in
        [(Span::millis(999), true, true), (TICK, false, false), (Span::secs(1), true, false)]
    {
        let mut a = Voter::new("measured ping a b");
        a.peer("b").alive = false;
        a.consensus.ask_anew(&a.env, &mut Outbox::new());
        wait(&mut a, Span::secs(1));
        wait(&mut a, after);
        a.consensus.on_pinged(&a.env, answered);
        wait(&mut a, TICK);
        assert_eq!(a.view().is_candidate(), stands, "{answered} after {after}");
    }
}

#[test]
fn r28_a_peer_that_receives_nothing_is_cut_off_only_by_a_side_that_can_fence_it_first() {
    for (config, owner, cut_off) in [
        ("device a b | g", "a", true),
        ("device a b | g", "b", false),
        ("none a b | g", "a", false),
    ] {
        let mut a = Voter::new(config);
        a.record().grants.insert("g".into(), Grant::held(owner.into(), Stamp::default()));
        let (now, deadtime) = (a.env.now, a.env.timing.deadtime);
        let link = &mut a.peer("b").links[0];
        link.last_sent = Some((now, now));
        link.note_answer(now, Some(deadtime), deadtime);
        assert_eq!(a.view().peers_to_cut_off() == ["b".into()], cut_off, "{config} on {owner}");
    }
}
