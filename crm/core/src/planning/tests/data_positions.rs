//! Copies with a score: whether their positions let a primary open, and a replica count.

use super::fixture::{COMMITTED, Case, START, Scene};
use crate::data::record::GrantState::Held;
use crate::data::replication::{
    CopyReport, Ledger, LogPoint, Position, Server, Standby, SyncState,
};
use crate::outbox::Outbox;
use crate::planning::databases::managed_services::{
    elect_primaries, note_chosen_positions, note_grants,
};
use crate::planning::moves::placement_input::situations;
use crate::types::time::Span;

/// The primary `a` has started with position 100. It was at 200 when its standby `b` last counted.
fn restarted() -> Scene {
    let layout = "device a b c | db@a,b:sync=off";
    let mut scene = Scene::new(layout);
    // A field that is in use shows that all nodes understand it.
    scene.commit(layout, |it| it.ledgers.entry("other".into()).or_default().verified = Some(1));
    scene.grant("db", "a", Held);
    *ledger(&mut scene) = Ledger {
        opened: true,
        standbys: [("b".into(), Standby { standing: SyncState::Near, since: COMMITTED })].into(),
        data_positions: [("b".into(), 200)].into(),
        ..Ledger::new("a".into(), "one")
    };
    for (name, position) in [("a", 100), ("b", 300)] {
        *copy(&mut scene, name) = CopyReport {
            under: COMMITTED,
            server: Server::Standby,
            score: Some(1),
            data_position: Some(position),
            ..CopyReport::default()
        };
    }
    scene
}

fn ledger(scene: &mut Scene) -> &mut Ledger {
    scene.next.ledgers.entry("db".into()).or_default()
}

fn copy<'a>(scene: &'a mut Scene, name: &str) -> &'a mut CopyReport {
    scene.report(name).copies.entry("db".into()).or_default()
}

fn plan(scene: &mut Scene) -> Ledger {
    let Scene { base, local, next, cluster, .. } = scene;
    let nodes = situations(base.view(), next, cluster);
    let to_reboot = Default::default();
    elect_primaries(base.view(), local, next, cluster, &nodes, &to_reboot, &mut Outbox::new());
    ledger(scene).clone()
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
        let mut scene = restarted();
        change(&mut scene);
        let ledger = plan(&mut scene);
        assert_eq!(ledger.verified.is_some(), opens, "{what}");
        assert_eq!(ledger.rollback.is_some(), is_rolled_back, "{what}");
    }
}

#[test]
fn r30_the_newer_standby_takes_over_unless_the_restore_may_be_deliberate() {
    let cases: [(Case, Option<&str>); 5] = [
        (("after a crash", |_| {}), Some("b")),
        (("after a clean stop", |s| ledger(s).final_position = Some(LogPoint::default())), None),
        (("it was disconnected", |s| ledger(s).standbys.clear()), None),
        (("it is silent", |s| s.peer("b").alive = false), None),
        (("it returns with less", |s| copy(s, "b").data_position = Some(50)), Some("a")),
    ];
    for ((what, change), expected) in cases {
        let mut scene = restarted();
        plan(&mut scene);
        scene.next.grants.clear();
        ledger(&mut scene).vacant = Some(COMMITTED);
        change(&mut scene);
        let ledger = plan(&mut scene);
        assert_eq!(
            ledger.rollback.is_none().then_some(ledger.primary.as_str()),
            expected,
            "{what}"
        );
        assert_eq!(ledger.chosen_position, (expected == Some("b")).then_some(300), "{what}");
    }
}

#[test]
fn r29_a_standby_that_was_chosen_without_a_position_needs_the_recorded_one() {
    for (when_chosen, later, is_refused) in
        [(None, 200, false), (None, 150, true), (Some(150), 150, false), (Some(300), 200, true)]
    {
        let scene = &mut restarted();
        scene.grant("db", "b", Held);
        copy(scene, "b").data_position = when_chosen;
        note_chosen_positions(scene.base.view(), &scene.local, &mut scene.next);

        copy(scene, "b").data_position = Some(later);
        assert_eq!(plan(scene).rollback.is_some(), is_refused, "{when_chosen:?}, {later}");
    }
}

#[test]
fn r29_after_a_failed_promotion_the_former_primary_needs_the_data_of_its_successor() {
    let choose = |scene: &mut Scene, name: &str| {
        scene.grant("db", name, Held);
        note_chosen_positions(scene.base.view(), &scene.local, &mut scene.next);
        note_grants(&mut scene.next, &scene.cluster);
    };

    for (when_chosen, later, is_refused) in
        [(None, 300, false), (Some(400), 400, false), (None, 0, true), (Some(100), 100, true)]
    {
        let scene = &mut restarted();
        choose(scene, "b");
        copy(scene, "a").data_position = when_chosen;
        choose(scene, "a");

        let former = copy(scene, "a");
        (former.data_position, former.under) = (Some(later), COMMITTED);
        assert_eq!(plan(scene).rollback.is_some(), is_refused, "{when_chosen:?}, {later}");
    }
}

#[test]
fn r29_an_operators_choice_is_not_undone_in_favour_of_data_that_cannot_be_checked() {
    for (has_positions, may_go_back) in [(false, true), (true, false)] {
        let scene = &mut restarted();
        let service = scene.cluster.managed().next().expect("a service").clone();
        let ledger = ledger(scene);
        ledger.data_positions.retain(|_, _| has_positions);
        ledger.force(&"b".into(), &service, COMMITTED);
        assert_eq!(ledger.former.is_some(), may_go_back);
    }
}

#[test]
fn r29_a_restored_standby_counts_again_when_it_has_regained_its_data() {
    let mut scene = restarted();
    ledger(&mut scene).standbys.clear();
    let primary = copy(&mut scene, "a");
    (primary.server, primary.data_position) = (Server::Primary, Some(400));
    copy(&mut scene, "b").streams = true;
    for (position, counts) in [(150, false), (200, true)] {
        copy(&mut scene, "b").data_position = Some(position);
        assert_eq!(plan(&mut scene).standing(&"b".into()).is_some(), counts, "{position}");
    }
}

#[test]
fn a_replica_that_stays_far_behind_does_not_count_until_it_has_caught_up() {
    const FAR: u64 = 100 << 20;
    fn reach(scene: &mut Scene, name: &str, position: u64) {
        copy(scene, name).position = Some(Position(position));
    }
    let counts = |scene: &mut Scene| {
        let Scene { base, local, planner, next, cluster } = scene;
        planner.survey(base.view(), local, next, cluster, &mut Outbox::new());
        ledger(scene).standing(&"b".into()).is_some()
    };

    let cases: [(Case, bool); 5] = [
        (("its report is only older than the primary's", |s| reach(s, "b", FAR)), true),
        (("the primary's log was reset", |s| reach(s, "a", FAR / 2)), true),
        (("the primary hangs", |s| copy(s, "a").server = Server::Unknown), true),
        (("it receives too slowly", |s| reach(s, "b", FAR / 2)), false),
        (("it receives nothing", |_| {}), false),
    ];
    for ((what, change), expected) in cases {
        let scene = &mut restarted();
        (copy(scene, "a").server, copy(scene, "a").data_position) = (Server::Primary, Some(300));
        copy(scene, "b").streams = true;
        reach(scene, "a", FAR);
        reach(scene, "b", 0);
        assert!(counts(scene));
        scene.base.env.now = START + Span::secs(30);
        assert!(counts(scene));

        scene.base.env.now = START + Span::secs(60);
        reach(scene, "a", 2 * FAR);
        change(scene);
        assert_eq!(counts(scene), expected, "{what}");
        reach(scene, "b", 2 * FAR);
        assert!(counts(scene), "{what}");
    }
}
