//! Copies with a score: whether their positions let a primary open, and a replica count.

use super::fixture::{COMMITTED, Case, Fixture, START};
use crate::data::record::GrantState::Held;
use crate::data::replication::{
    CopyReport, Data, Ledger, Position, SOME_DATA, Server, Standby, Stream, SyncState,
};
use crate::model::SyncMode;
use crate::outbox::Outbox;
use crate::planning::databases::{elect_primaries, note_chosen_positions, note_grants};
use crate::planning::node_situations::situations;
use crate::types::time::Span;

/// The primary `a` has started with position 100. It was at 200 when its standby `b` last counted.
fn restarted() -> Fixture {
    let layout = "device a b c | db@a,b:sync=off";
    let mut fixture = Fixture::new(layout);
    // A field that is in use shows that all nodes understand it.
    fixture.commit(layout, |it| {
        it.ledgers.entry("other".into()).or_default().expect_position(Some(1))
    });
    fixture.grant("db", "a", Held);
    *ledger(&mut fixture) = Ledger::serving("a", "one");
    let near = Standby { standing: SyncState::Near, since: COMMITTED };
    ledger(&mut fixture).standbys = [("b".into(), near)].into();
    ledger(&mut fixture).data_positions = [("b".into(), 200)].into();
    for (name, position) in [("a", 100), ("b", 300)] {
        *copy(&mut fixture, name) = CopyReport {
            under: COMMITTED,
            server: Server::Standby,
            score: Some(1),
            data_position: Some(position),
            ..CopyReport::default()
        };
    }
    fixture
}

fn ledger(fixture: &mut Fixture) -> &mut Ledger {
    fixture.next.ledgers.entry("db".into()).or_default()
}

fn copy<'a>(fixture: &'a mut Fixture, name: &str) -> &'a mut CopyReport {
    fixture.report(name).copies.entry("db".into()).or_default()
}

fn plan(fixture: &mut Fixture) -> Ledger {
    let (scene, next, _) = fixture.parts();
    let nodes = situations(scene.view, next, scene.cluster);
    let to_reboot = Default::default();
    elect_primaries(scene, next, &nodes, &to_reboot, &Default::default(), &mut Outbox::new());
    ledger(fixture).clone()
}

#[test]
fn r30_a_primary_opens_only_if_no_standby_has_newer_data() {
    let cases: [(Case, bool, bool); 5] = [
        (("the standby has more", |_| {}), false, true),
        (("both have lost the same", |s| copy(s, "b").data_position = Some(100)), true, false),
        (("a silent standby had more", |s| s.peer("b").alive = false), false, true),
        (
            ("a silent standby had no more", |s| {
                s.peer("b").alive = false;
                copy(s, "a").data_position = Some(200);
            }),
            true,
            false,
        ),
        (
            ("the standby is starting", |s| {
                let standby = copy(s, "b");
                (standby.server, standby.data_position) = (Server::Starting, None);
            }),
            false,
            false,
        ),
    ];
    for ((what, change), opens, is_rolled_back) in cases {
        let mut fixture = restarted();
        change(&mut fixture);
        let ledger = plan(&mut fixture);
        let found = copy(&mut fixture, "a").data_position.expect("a position");
        assert_eq!(ledger.is_verified(found), opens, "{what}");
        assert_eq!(ledger.rollback().is_some(), is_rolled_back, "{what}");
    }
}

#[test]
fn r30_a_primary_does_not_wait_for_a_standby_that_takes_a_new_copy() {
    let cases: [(Case, bool); 4] = [
        (("it starts on its own data", |_| {}), false),
        (("it has no data", |s| copy(s, "b").data = Data::Empty), true),
        (("its last copy was interrupted", |s| copy(s, "b").data = Data::Rewinding), true),
        (
            ("an operator asked for it", |s| ledger(s).renew = [("b".into(), COMMITTED)].into()),
            true,
        ),
    ];
    for ((what, change), opens) in cases {
        for (found, is_complete) in [(200, true), (100, false)] {
            let fixture = &mut restarted();
            copy(fixture, "a").data_position = Some(found);
            let standby = copy(fixture, "b");
            (standby.server, standby.data_position) = (Server::Starting, None);
            change(fixture);
            assert_eq!(plan(fixture).is_verified(found), opens && is_complete, "{what}, {found}");
        }
    }
}

/// The service has no primary, and the server on `a` is stopped.
fn stopped() -> Fixture {
    let mut fixture = restarted();
    fixture.next.grants.clear();
    ledger(&mut fixture).vacate(COMMITTED);
    let primary = copy(&mut fixture, "a");
    (primary.server, primary.data_position) = (Server::Stopped, None);
    fixture
}

#[test]
fn r30_a_restore_of_a_stopped_service_waits_for_a_choice_and_a_lost_disk_does_not() {
    for stopped_at in [Some(Position(500)), None] {
        for (found, expected) in [(100, None), (SOME_DATA, None), (0, Some("b"))] {
            let fixture = &mut stopped();
            fixture.next.intents.stopped.insert("db".into());
            copy(fixture, "a").stopped_at = stopped_at;
            plan(fixture);

            // The last report before `crm start` is from the middle of the restore.
            let primary = copy(fixture, "a");
            (primary.data, primary.under) = (Data::Empty, Default::default());
            plan(fixture);
            fixture.next.intents.stopped.clear();
            plan(fixture);

            fixture.grant("db", "a", Held);
            let primary = copy(fixture, "a");
            (primary.server, primary.data) = (Server::Standby, Data::Standby);
            (primary.data_position, primary.under) = (Some(found), COMMITTED);
            assert!(plan(fixture).rollback().is_some());

            fixture.next.grants.clear();
            ledger(fixture).vacate(COMMITTED);
            let ledger = plan(fixture);
            let chosen = ledger.rollback().is_none().then_some(ledger.primary.as_str());
            assert_eq!(chosen, expected, "{stopped_at:?}, {found}");
        }
    }
}

#[test]
fn r30_a_primary_that_is_still_empty_at_the_start_was_not_restored() {
    let fixture = &mut stopped();
    fixture.next.intents.stopped.insert("db".into());
    copy(fixture, "a").data = Data::Empty;
    copy(fixture, "b").unfit = Some("it has restarted".into());
    assert_eq!(plan(fixture).primary.as_str(), "a");

    fixture.next.intents.stopped.clear();
    assert_eq!(plan(fixture).primary.as_str(), "b");
}

#[test]
fn r30_replaced_files_wait_for_a_choice_even_after_a_crash() {
    let fixture = &mut stopped();
    assert!(plan(fixture).rollback().is_none());

    copy(fixture, "a").data_position = Some(SOME_DATA);
    plan(fixture);
    assert!(plan(fixture).rollback().is_some());

    // The operator begins the restore again.
    let primary = copy(fixture, "a");
    (primary.data, primary.data_position) = (Data::Empty, None);
    plan(fixture);
    assert!(plan(fixture).rollback().is_some());
}

#[test]
fn r30_the_newer_standby_takes_over_unless_the_restore_may_be_deliberate() {
    let cases: [(Case, Option<&str>); 5] = [
        (("after a crash", |_| {}), Some("b")),
        (("after a clean stop", |s| ledger(s).allow_for_restore()), None),
        (("it was disconnected", |s| ledger(s).standbys.clear()), None),
        (("it is silent", |s| s.peer("b").alive = false), None),
        (("it returns with less", |s| copy(s, "b").data_position = Some(50)), Some("a")),
    ];
    for ((what, change), expected) in cases {
        let mut fixture = restarted();
        plan(&mut fixture);
        fixture.next.grants.clear();
        ledger(&mut fixture).vacate(COMMITTED);
        change(&mut fixture);
        let ledger = plan(&mut fixture);
        assert_eq!(
            ledger.rollback().is_none().then_some(ledger.primary.as_str()),
            expected,
            "{what}"
        );
        assert_eq!(ledger.chosen_position(), (expected == Some("b")).then_some(300), "{what}");
    }
}

#[test]
fn r29_a_standby_that_was_chosen_without_a_position_needs_the_recorded_one() {
    for (when_chosen, later, is_refused) in
        [(None, 200, false), (None, 150, true), (Some(150), 150, false), (Some(300), 200, true)]
    {
        let fixture = &mut restarted();
        fixture.grant("db", "b", Held);
        copy(fixture, "b").data_position = when_chosen;
        let (scene, next, _) = fixture.parts();
        note_chosen_positions(scene, next);

        copy(fixture, "b").data_position = Some(later);
        assert_eq!(plan(fixture).rollback().is_some(), is_refused, "{when_chosen:?}, {later}");
    }
}

#[test]
fn r29_after_a_failed_promotion_the_former_primary_needs_the_data_of_its_successor() {
    let choose = |fixture: &mut Fixture, name: &str| {
        fixture.grant("db", name, Held);
        let (scene, next, _) = fixture.parts();
        note_chosen_positions(scene, next);
        note_grants(&mut fixture.next, &fixture.cluster);
    };

    for (when_chosen, later, is_refused) in
        [(None, 300, false), (Some(400), 400, false), (None, 0, true), (Some(100), 100, true)]
    {
        let fixture = &mut restarted();
        choose(fixture, "b");
        copy(fixture, "a").data_position = when_chosen;
        choose(fixture, "a");

        let former = copy(fixture, "a");
        (former.data_position, former.under) = (Some(later), COMMITTED);
        assert_eq!(plan(fixture).rollback().is_some(), is_refused, "{when_chosen:?}, {later}");
    }
}

#[test]
fn r29_an_operators_choice_is_not_undone_in_favour_of_data_that_cannot_be_checked() {
    for (has_positions, may_go_back) in [(false, true), (true, false)] {
        let fixture = &mut restarted();
        let service = fixture.cluster.managed().next().expect("a service").clone();
        let ledger = ledger(fixture);
        ledger.data_positions.retain(|_, _| has_positions);
        ledger.force(&"b".into(), &service, COMMITTED);
        assert_eq!(ledger.former().is_some(), may_go_back);
    }
}

#[test]
fn r29_a_restored_standby_counts_again_when_it_has_regained_its_data() {
    let mut fixture = restarted();
    ledger(&mut fixture).standbys.clear();
    let primary = copy(&mut fixture, "a");
    (primary.server, primary.data_position) = (Server::Primary, Some(400));
    copy(&mut fixture, "b").streams = true;
    for (position, counts) in [(150, false), (200, true), (SOME_DATA, true)] {
        ledger(&mut fixture).standbys.clear();
        ledger(&mut fixture).data_positions = [("b".into(), 200)].into();
        copy(&mut fixture, "b").data_position = Some(position);
        assert_eq!(plan(&mut fixture).standing(&"b".into()).is_some(), counts, "{position}");
    }
}

#[test]
fn a_replica_that_stays_far_behind_does_not_count_until_it_has_caught_up() {
    const FAR: u64 = 100 << 20;
    fn reach(fixture: &mut Fixture, name: &str, position: u64) {
        copy(fixture, name).position = Some(Position(position));
    }
    let counts = |fixture: &mut Fixture| {
        let (scene, next, planner) = fixture.parts();
        planner.survey(scene, next, &mut Outbox::new());
        ledger(fixture).standing(&"b".into()).is_some()
    };

    let cases: [(Case, bool); 5] = [
        (("its report is only older than the primary's", |s| reach(s, "b", FAR)), true),
        (("the primary's log was reset", |s| reach(s, "a", FAR / 2)), true),
        (("the primary hangs", |s| copy(s, "a").server = Server::Unknown), true),
        (("it receives too slowly", |s| reach(s, "b", FAR / 2)), false),
        (("it receives nothing", |_| {}), false),
    ];
    for ((what, change), expected) in cases {
        let fixture = &mut restarted();
        (copy(fixture, "a").server, copy(fixture, "a").data_position) =
            (Server::Primary, Some(300));
        copy(fixture, "b").streams = true;
        reach(fixture, "a", FAR);
        reach(fixture, "b", 0);
        assert!(counts(fixture));
        fixture.base.env.now = START + Span::secs(1);
        assert!(counts(fixture));

        fixture.base.env.now = START + Span::secs(25);
        reach(fixture, "a", 2 * FAR);
        change(fixture);
        assert_eq!(counts(fixture), expected, "{what}");
        reach(fixture, "b", 2 * FAR);
        assert!(counts(fixture), "{what}");
    }
}

#[test]
fn a_replica_that_lacks_a_few_bytes_stops_counting_only_after_max_lag_age() {
    let fixture = &mut restarted();
    let primary = copy(fixture, "a");
    (primary.server, primary.position) = (Server::Primary, Some(Position(900)));
    let standby = copy(fixture, "b");
    (standby.streams, standby.position) = (true, Some(Position(800)));
    // What it has received counts, however long it takes to apply that.
    standby.lag_age = Some(Span::secs(600));

    for (seconds, counts) in [(0, true), (29, true), (60, false), (61, false)] {
        fixture.base.env.now = START + Span::secs(seconds);
        let (scene, next, planner) = fixture.parts();
        planner.survey(scene, next, &mut Outbox::new());
        assert_eq!(ledger(fixture).standing(&"b".into()).is_some(), counts, "{seconds} s");
    }
}

#[test]
fn r30_a_standby_that_has_restarted_replaces_only_a_crashed_primary_that_cannot_start() {
    let cases: [(Case, &str); 7] = [
        (("its start has failed", |_| {}), "b"),
        (("it has not tried to start", |s| copy(s, "a").unfit = None), "a"),
        (("it was stopped cleanly", |s| ledger(s).allow_for_restore()), "a"),
        (("the standby was disconnected", |s| ledger(s).standbys.clear()), "a"),
        (("the standby was restored", |s| copy(s, "b").data_position = Some(150)), "a"),
        (("the standby has a fault", |s| copy(s, "b").problem = Some("full".into())), "a"),
        (("commits waited for it", |s| s.cluster.services[0].sync = SyncMode::On), "a"),
    ];
    for ((what, change), expected) in cases {
        let fixture = &mut restarted();
        fixture.next.grants.clear();
        ledger(fixture).vacate(COMMITTED);
        copy(fixture, "a").server = Server::Stopped;
        ["a", "b"].into_iter().for_each(|node| copy(fixture, node).unfit = Some("why".into()));
        change(fixture);
        assert_eq!(plan(fixture).primary.as_str(), expected, "{what}");
    }
}

#[test]
fn i8_a_replica_with_a_score_is_in_sync_only_once_it_has_passed_the_barrier() {
    let cases: [(Case, Option<SyncState>); 5] = [
        (("it has reached the barrier", |_| {}), Some(SyncState::InSync)),
        (
            ("it lacks a byte", |s| copy(s, "b").position = Some(Position(499))),
            Some(SyncState::Joining),
        ),
        (("commits do not wait yet", |s| copy(s, "a").standbys.clear()), Some(SyncState::Joining)),
        (("its link has just broken", |s| copy(s, "b").streams = false), Some(SyncState::Joining)),
        (
            ("the primary has passed a check since", |s| {
                copy(s, "b").streams = false;
                ledger(s).interrupted.insert("b".into(), COMMITTED);
            }),
            None,
        ),
    ];
    for ((what, change), expected) in cases {
        let fixture = &mut restarted();
        let service = &mut fixture.cluster.services[0];
        (service.sync, service.ranks_by_score) = (SyncMode::On, true);
        let joining = Standby { standing: SyncState::Joining, since: COMMITTED };
        ledger(fixture).standbys.insert("b".into(), joining);

        let barrier = Some(Position(500));
        let wait =
            Stream { awaited: true, caught_up: Some(COMMITTED), barrier, ..Stream::default() };
        let primary = copy(fixture, "a");
        (primary.server, primary.standbys) = (Server::Primary, [("b".into(), wait)].into());
        (copy(fixture, "b").streams, copy(fixture, "b").position) = (true, barrier);
        change(fixture);
        assert_eq!(plan(fixture).standing(&"b".into()), expected, "{what}");
    }
}
