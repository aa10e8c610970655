//! How reports update a ledger, and which node the ledger allows to become the primary.

use super::fixture::{COMMITTED, Case, EARLIER, Fixture};
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState::{Ending, Held};
use crate::data::replication::{
    CopyReport, Data, Ledger, LogPoint, Position, Progress, Promotion, Server, Standby, Stream,
    SyncState,
};
use crate::model::{Failback, WaitFor};
use crate::outbox::Outbox;
use crate::planning::databases::elect_primaries;
use crate::planning::node_situations::situations;
use crate::rules::{Rule, without};
use crate::types::id::NodeId;
use crate::types::time::Span;
use std::sync::Arc;

const SERVED: &str = "device a b c | db@a,b,c:sync=required";

/// `a` is the primary of `db`; `b` and `c` are in sync.
fn served() -> Fixture {
    let mut fixture = Fixture::new(SERVED);
    fixture.grant("db", "a", Held);
    *ledger(&mut fixture) = Ledger::serving("a", "one");

    let looked = CopyReport {
        under: COMMITTED,
        timeline: Some(1),
        position: Some(Position(100)),
        ..CopyReport::default()
    };
    *copy(&mut fixture, "a") = CopyReport { server: Server::Primary, ..looked.clone() };
    for name in ["b", "c"] {
        *copy(&mut fixture, name) =
            CopyReport { server: Server::Standby, streams: true, ..looked.clone() };
        *stream(&mut fixture, name) = Stream {
            streams: true,
            awaited: true,
            caught_up: Some(COMMITTED),
            ..Stream::default()
        };
        stands(&mut fixture, name, SyncState::InSync);
    }
    fixture
}

fn ledger(fixture: &mut Fixture) -> &mut Ledger {
    fixture.next.ledgers.entry("db".into()).or_default()
}

fn copy<'a>(fixture: &'a mut Fixture, name: &str) -> &'a mut CopyReport {
    fixture.report(name).copies.entry("db".into()).or_default()
}

/// The primary's report about a standby.
fn stream<'a>(fixture: &'a mut Fixture, name: &str) -> &'a mut Stream {
    copy(fixture, "a").standbys.entry(name.into()).or_default()
}

fn stands(fixture: &mut Fixture, name: &str, standing: SyncState) {
    ledger(fixture).standbys.insert(name.into(), Standby { standing, since: COMMITTED });
}

/// Brings the ledger up to date. Returns the nodes that may be the primary.
fn elect(fixture: &mut Fixture) -> Vec<String> {
    let nodes = situations(fixture.base.view(), &fixture.next, &fixture.cluster);
    let (scene, next, _) = fixture.parts();
    let elections = elect_primaries(
        scene,
        next,
        &nodes,
        &Default::default(),
        &Default::default(),
        &mut Outbox::new(),
    );
    let words = elections.into_values().flat_map(|election| election.eligible);
    words
        .filter(|(_, word)| word.eligible == Some(true))
        .map(|(name, _)| name.to_string())
        .collect()
}

#[test]
fn promotion_counts_only_once_the_server_was_primary_under_its_grant() {
    for (server, under, opened) in [
        (Server::Primary, COMMITTED, true),
        (Server::Primary, EARLIER, false),
        (Server::Standby, COMMITTED, false),
    ] {
        let mut fixture = served();
        *ledger(&mut fixture) = Ledger::new("a".into(), "one");
        let seen = copy(&mut fixture, "a");
        (seen.server, seen.under) = (server, under);
        elect(&mut fixture);
        assert_eq!(ledger(&mut fixture).has_opened(), opened, "{server:?} under {under}");
    }
}

#[test]
fn a_required_standby_that_is_lost_is_given_up_only_for_another_that_works() {
    let standing_of_b = |change: fn(&mut Fixture)| {
        let mut fixture = served();
        fixture.peer("b").alive = false;
        change(&mut fixture);
        elect(&mut fixture);
        ledger(&mut fixture).standing(&"b".into())
    };
    assert_eq!(standing_of_b(|_| {}), None);
    let cases: [Case; 3] = [
        ("the other does not stream", |s| stream(s, "c").streams = false),
        ("the other is lost too", |s| s.peer("c").alive = false),
        ("the other has stopped", |s| copy(s, "c").server = Server::Stopped),
    ];
    for (what, change) in cases {
        assert_eq!(standing_of_b(change), Some(SyncState::InSync), "{what}");
    }
}

#[test]
fn catching_up_clears_a_failure_but_staying_in_sync_does_not() {
    let mut fixture = served();
    stands(&mut fixture, "b", SyncState::Joining);
    fixture.fail("db", "b");
    fixture.fail("db", "c");
    elect(&mut fixture);
    assert_eq!(fixture.failed_on("db"), ["c"]);
}

#[test]
fn a_standby_must_stream_to_be_chosen_only_while_the_primary_holds_its_grant() {
    let mut fixture = served();
    copy(&mut fixture, "b").streams = false;
    assert_eq!(elect(&mut fixture), ["a", "c"]);
    fixture.grant("db", "a", Ending);
    assert_eq!(elect(&mut fixture), ["a", "b", "c"]);
}

#[test]
fn a_vacant_role_is_kept_for_the_last_primary_unless_that_leaves() {
    let mut fixture = served();
    fixture.next.grants.clear();
    ledger(&mut fixture).vacate(COMMITTED);
    copy(&mut fixture, "a").server = Server::Stopped;
    assert_eq!(elect(&mut fixture), ["a"]);
    fixture.next.intents.leaving.insert("a".into());
    fixture.change_grants();
    assert_eq!(fixture.grant_of("db"), Some(("b", Held)));
}

#[test]
fn r30_an_old_report_of_an_empty_data_directory_causes_no_failover() {
    for (under, owner) in [(EARLIER, None), (COMMITTED, Some(("b", Held)))] {
        let mut fixture = served();
        fixture.next.grants.clear();
        ledger(&mut fixture).vacate(COMMITTED);
        *copy(&mut fixture, "a") = CopyReport {
            under,
            server: Server::Stopped,
            data: Data::Empty,
            ..CopyReport::default()
        };
        fixture.change_grants();
        assert_eq!(fixture.grant_of("db"), owner);
    }
}

#[test]
fn the_running_standby_with_the_best_score_comes_before_the_stopped_primary() {
    let elected = |before_the_stop: fn(&mut Fixture)| {
        let mut fixture = Fixture::new("device a b c | db@a,b,c:sync=off");
        fixture.grant("db", "a", Held);
        *ledger(&mut fixture) = Ledger::new("a".into(), "one");
        for (name, server, score) in
            [("a", Server::Primary, 9), ("b", Server::Standby, 1), ("c", Server::Standby, 2)]
        {
            let (under, score) = (COMMITTED, Some(score));
            *copy(&mut fixture, name) =
                CopyReport { under, server, score, streams: true, ..CopyReport::default() };
        }
        elect(&mut fixture);
        before_the_stop(&mut fixture);
        elect(&mut fixture);

        fixture.next.grants.clear();
        ledger(&mut fixture).vacate(COMMITTED);
        copy(&mut fixture, "a").server = Server::Stopped;
        fixture.peer("c").alive = true;
        elect(&mut fixture)
    };
    assert_eq!(elected(|_| {}), ["c"]);
    assert_eq!(elected(|s| copy(s, "c").streams = false), ["c"]);
    assert_eq!(elected(|s| s.peer("c").alive = false), ["b"]);
    assert_eq!(elected(|s| _ = ["b", "c"].map(|it| copy(s, it).score = Some(0))), ["a"]);
}

/// `a` is the primary with `sync: off`, and `b` is connected and has reached position 100.
fn asynchronous(score: Option<u64>) -> Fixture {
    let layout = "device a b c | db@a,b:sync=off";
    let mut fixture = Fixture::new(layout);
    // A field that is in use shows that all nodes understand it.
    fixture.commit(layout, |record| {
        record.ledgers.entry("other".into()).or_default().interrupted.insert("c".into(), COMMITTED);
    });
    fixture.grant("db", "a", Held);
    *ledger(&mut fixture) = Ledger::serving("a", "one");
    for (name, server) in [("a", Server::Primary), ("b", Server::Standby)] {
        let (under, position) = (COMMITTED, Some(Position(100)));
        *copy(&mut fixture, name) =
            CopyReport { under, server, score, position, streams: true, ..CopyReport::default() };
    }
    *stream(&mut fixture, "b") = Stream { streams: true, near: Some(true), ..Stream::default() };
    assert_eq!(elect(&mut fixture), ["a", "b"]);
    fixture
}

#[test]
fn i8_a_standby_is_disconnected_only_if_the_primary_has_outlived_its_link() {
    for (score, outlives) in [(None, false), (None, true), (Some(1), false), (Some(1), true)] {
        let mut fixture = asynchronous(score);
        copy(&mut fixture, "b").streams = false;
        elect(&mut fixture);
        if outlives {
            copy(&mut fixture, "a").under = fixture.next.stamp;
        }
        elect(&mut fixture);
        assert_eq!(successors(&mut fixture).is_empty(), outlives, "score {score:?}");
    }
}

#[test]
fn i8_a_replica_that_has_reconnected_counts_only_once_it_has_caught_up() {
    let mut fixture = asynchronous(Some(1));
    let written = 1 << 30;
    copy(&mut fixture, "a").position = Some(Position(written));
    assert_eq!(elect(&mut fixture), ["a", "b"], "its own report may only be older");

    ledger(&mut fixture).standbys.clear();
    assert_eq!(elect(&mut fixture), ["a"]);

    copy(&mut fixture, "b").position = Some(Position(written - 1_000));
    assert_eq!(elect(&mut fixture), ["a", "b"]);
}

#[test]
fn i8_after_a_planned_stop_the_successor_needs_every_write_even_if_the_primary_has_left() {
    let cases: [(Case, bool); 6] = [
        (("it has the last record", |s| copy(s, "a").stopped_at = Some(Position(99))), true),
        (("it lacks the last record", |s| copy(s, "a").stopped_at = Some(Position(100))), false),
        (("the stop was not clean", |s| copy(s, "a").end = Some(Position(101))), false),
        (
            ("the primary has failed", |s| {
                copy(s, "a").end = Some(Position(101));
                s.fail("db", "a");
            }),
            true,
        ),
        (
            ("its position is in another log", |s| {
                copy(s, "a").stopped_at = Some(Position(99));
                (copy(s, "a").fork, copy(s, "b").fork) = (Some(Position(1)), Some(Position(2)));
            }),
            false,
        ),
        (
            ("it was interrupted and has no position", |s| {
                copy(s, "b").position = None;
                ledger(s).interrupted.insert("b".into(), COMMITTED);
            }),
            false,
        ),
    ];
    for ((what, change), succeeds) in cases {
        for score in [None, Some(1000)] {
            let mut fixture = asynchronous(score);
            fixture.grant("db", "a", Ending);
            copy(&mut fixture, "a").server = Server::Stopped;
            change(&mut fixture);
            elect(&mut fixture);
            // Only the ledger knows the final position now.
            *copy(&mut fixture, "a") = CopyReport { under: COMMITTED, ..CopyReport::default() };
            assert_eq!(successors(&mut fixture) == ["b"], succeeds, "{what}, score {score:?}");
        }
    }
}

#[test]
fn the_first_text_that_a_primary_publishes_stays_until_another_node_has_the_role() {
    let mut fixture = served();
    let recorded_after = |fixture: &mut Fixture, name: &str, text: &str| {
        copy(fixture, name).published = Some(text.to_owned());
        elect(fixture);
        ledger(fixture).published.clone()
    };
    assert_eq!(recorded_after(&mut fixture, "a", "first").as_deref(), Some("first"));
    assert_eq!(recorded_after(&mut fixture, "a", "restarted").as_deref(), Some("first"));

    fixture.grant("db", "b", Held);
    assert_eq!(recorded_after(&mut fixture, "b", "of a standby"), None);
    copy(&mut fixture, "b").server = Server::Primary;
    assert_eq!(recorded_after(&mut fixture, "b", "second").as_deref(), Some("second"));
}

#[test]
fn i8_only_the_primary_replaces_its_text_when_it_has_begun_a_new_log() {
    let mut fixture = served();
    fixture.commit(SERVED, |record| {
        record.ledgers.entry("other".into()).or_default().data_positions.insert("b".into(), 1);
    });
    ledger(&mut fixture).published = Some("first".to_owned());
    ledger(&mut fixture).data_positions.insert("b".into(), 200);

    for (name, recorded, positions) in [("b", "first", 1), ("a", "reset", 0)] {
        copy(&mut fixture, name).republished = Some("reset".to_owned());
        elect(&mut fixture);
        assert_eq!(ledger(&mut fixture).published.as_deref(), Some(recorded));
        assert_eq!(ledger(&mut fixture).data_positions.len(), positions);
    }
}

#[test]
fn only_a_reused_timeline_number_makes_the_copies_on_that_timeline_start_over() {
    for (timeline, renewed) in [(2, vec!["b"]), (3, vec![])] {
        let mut fixture = served();
        let earlier = Promotion { node: "b".into(), timeline: 2, fork: None };
        *ledger(&mut fixture) = Ledger::new("a".into(), "one");
        ledger(&mut fixture).promotions = vec![earlier];
        copy(&mut fixture, "a").timeline = Some(timeline);
        copy(&mut fixture, "b").timeline = Some(2);
        elect(&mut fixture);
        assert_eq!(Vec::from_iter(ledger(&mut fixture).renew.keys().map(NodeId::as_str)), renewed);
    }
}

#[test]
fn unreported_ledger_stays_while_its_service_is_configured_or_retired() {
    let is_kept = |fixture: &mut Fixture| {
        elect(fixture);
        !fixture.next.ledgers.is_empty()
    };
    let mut fixture = served();
    for name in ["a", "b", "c"] {
        fixture.report(name).copies.clear();
    }
    assert!(is_kept(&mut fixture));
    fixture.cluster.services.clear();
    fixture.next.retired.insert("db".into(), Arc::new(fixture.cluster.groups.remove(0)));
    assert!(is_kept(&mut fixture));
    fixture.next.retired.clear();
    assert!(!is_kept(&mut fixture));
}

#[test]
fn without_the_proof_wait_only_an_unreachable_primary_loses_its_grant() {
    fn granted() -> Vec<String> {
        let mut fixture = Fixture::new("device a b c | heard@a,b:sync=on plain silent@b,a:sync=on");
        for (group, owner) in [("heard", "a"), ("plain", "b"), ("silent", "b")] {
            fixture.grant(group, owner, Held);
        }
        fixture.peer("b").alive = false;
        elect(&mut fixture);
        fixture.next.grants.keys().map(ToString::to_string).collect()
    }
    assert_eq!(granted(), ["heard", "plain", "silent"]);
    assert_eq!(without(&[Rule::PromotionAwaitsProof], granted), ["heard", "plain"]);
}

#[test]
fn r29_a_standby_is_in_sync_only_if_its_own_node_confirms_the_connection() {
    let standing_of_b = |change: fn(&mut Fixture)| {
        let mut fixture = served();
        stands(&mut fixture, "b", SyncState::Joining);
        change(&mut fixture);
        elect(&mut fixture);
        ledger(&mut fixture).standing(&"b".into())
    };
    assert_eq!(standing_of_b(|_| {}), Some(SyncState::InSync));
    let cases: [Case; 3] = [
        ("it does not stream", |s| copy(s, "b").streams = false),
        ("it lacks what was acknowledged", |s| copy(s, "b").behind = true),
        ("two replicas use its name", |s| stream(s, "b").duplicated = true),
    ];
    for (what, change) in cases {
        assert_eq!(standing_of_b(change), Some(SyncState::Joining), "{what}");
    }
}

#[test]
fn r29_a_standby_is_promoted_only_with_all_that_was_acknowledged_in_its_name() {
    let mut fixture = served();
    fixture.next.grants.clear();
    fixture.next.intents.leaving.insert("a".into());
    let at = |position| LogPoint { timeline: 1, fork: None, position: Position(position) };
    let acknowledged = [("b".into(), at(101)), ("c".into(), at(100))].into();
    let progress = Progress { since: COMMITTED, written: at(101), acknowledged };
    ledger(&mut fixture).vacate(COMMITTED);
    ledger(&mut fixture).progress = Some(progress);
    assert_eq!(elect(&mut fixture), ["a", "c"]);
}

/// Commits wait for `b` or `c`, which have just reported under [`COMMITTED`].
fn waiting_for_one() -> Fixture {
    let mut fixture = served();
    fixture.cluster.services[0].policy.wait_for = WaitFor::One;
    for name in ["b", "c"] {
        copy(&mut fixture, name).end = Some(Position(100));
    }
    elect(&mut fixture);
    assert!(ledger(&mut fixture).waits_for_one());
    fixture.next.stamp.version += 1;
    fixture
}

/// The nodes that may take over once `a` is dead.
fn successors(fixture: &mut Fixture) -> Vec<String> {
    fixture.next.grants.clear();
    ledger(fixture).vacate(COMMITTED);
    fixture.next.intents.leaving.insert("a".into());
    elect(fixture).into_iter().filter(|name| name != "a").collect()
}

#[test]
fn r32_a_failover_needs_the_final_position_of_every_holder() {
    assert_eq!(successors(&mut waiting_for_one()), ["b", "c"]);
    let cases: [Case; 6] = [
        ("it is silent", |s| s.peer("c").alive = false),
        ("it is proved dead", |s| s.fence("c")),
        ("its report is old", |s| {
            (copy(s, "c").under, copy(s, "c").server) = (EARLIER, Server::Starting);
        }),
        ("it could not read its log", |s| copy(s, "c").end = None),
        ("it takes a new copy", |s| {
            ledger(s).renew.insert("c".into(), COMMITTED);
        }),
        ("it has more, and is stopped", |s| {
            (copy(s, "c").server, copy(s, "c").end) = (Server::Stopped, Some(Position(101)));
        }),
    ];

    for (what, change) in cases {
        let mut fixture = waiting_for_one();
        change(&mut fixture);
        assert_eq!(successors(&mut fixture), [""; 0], "{what}");
    }
}

#[test]
fn r32_a_standby_that_left_is_a_holder_until_another_has_passed_the_new_barrier() {
    let mut fixture = waiting_for_one();
    let first = ledger(&mut fixture).quorum.as_ref().map(|quorum| quorum.since);
    stream(&mut fixture, "b").passed = first;
    fixture.peer("c").alive = false;
    elect(&mut fixture);
    assert_eq!(ledger(&mut fixture).awaited().len(), 1);
    assert!(ledger(&mut fixture).holders().contains(&NodeId::new("c")));
    stream(&mut fixture, "b").passed = Some(fixture.next.stamp);
    elect(&mut fixture);
    assert_eq!(successors(&mut fixture), ["b"]);
}

#[test]
fn r32_waiting_for_all_again_holds_only_when_all_have_passed_the_barrier() {
    let mut fixture = waiting_for_one();
    fixture.cluster.services[0].policy.wait_for = WaitFor::All;
    for name in ["b", "c"] {
        elect(&mut fixture);
        assert_eq!(ledger(&mut fixture).holders().len(), 2);
        stream(&mut fixture, name).passed = Some(fixture.next.stamp);
    }
    elect(&mut fixture);
    assert_eq!(ledger(&mut fixture).quorum, None);
}

#[test]
fn an_excluded_standby_is_not_promoted_and_does_not_keep_another_from_it() {
    let cases: [Case; 2] = [
        ("asynchronous", |s| s.cluster.services[0].policy.asynchronous = vec!["c".into()]),
        ("never promoted", |s| s.cluster.services[0].policy.never_promote = vec!["c".into()]),
    ];
    for (what, change) in cases {
        let mut fixture = served();
        change(&mut fixture);
        copy(&mut fixture, "c").position = Some(Position(200));
        assert_eq!(elect(&mut fixture), ["a", "b"], "{what}");
        assert_eq!(successors(&mut fixture), ["b"], "{what}");
    }
}

#[test]
fn a_failback_waits_for_a_standby_in_sync_and_longer_each_time() {
    // Returns whether the primary is told to stop after each of these pauses.
    let stops = |standing, earlier: u32, pauses: [u64; 2]| {
        let mut fixture = served();
        let policy = &mut fixture.cluster.services[0].policy;
        (policy.prefer, policy.failback_delay) = (vec!["b".into()], Span::secs(10));
        let group = &mut fixture.cluster.groups[0];
        group.prefer = ["b", "c", "a"].map(NodeId::new).into();
        (group.failback, group.failback_delay) = (Failback::Auto, Span::secs(10));

        fixture.says("a", "db", GroupPhase::Running);
        stands(&mut fixture, "b", standing);
        stream(&mut fixture, "b").caught_up = None;
        ledger(&mut fixture).failbacks.extend((earlier > 0).then(|| ("b".into(), earlier)));
        fixture.change_grants();
        pauses.map(|pause| {
            fixture.base.env.now += Span::secs(pause);
            fixture.change_grants();
            fixture.grant_of("db") == Some(("a", Ending))
        })
    };

    assert_eq!(stops(SyncState::InSync, 0, [9, 1]), [false, true]);
    assert_eq!(stops(SyncState::InSync, 2, [39, 1]), [false, true]);
    assert_eq!(stops(SyncState::Joining, 0, [10, 3600]), [false, false]);
}
