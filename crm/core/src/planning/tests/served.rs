//! Which faults of a running group make an edit fail, and which hold up planned work.

use super::fixture::Fixture;
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState::Held;
use crate::data::replication::{CopyReport, Ledger, Server, Standby};
use crate::data::status::{NeedReport, NeedState};
use crate::planning::served::{is_healthy, why_unserved};

/// The group `db` runs on `a`.
fn running(config: &str) -> Fixture {
    let mut fixture = Fixture::new(config);
    fixture.grant("db", "a", Held);
    fixture.says("a", "db", GroupPhase::Running);
    fixture
}

/// Whether an edit of `db` counts as working, and whether planned work may go on.
fn verdicts(fixture: &mut Fixture) -> (bool, bool) {
    let (scene, next, _) = fixture.parts();
    let group = scene.cluster.group(&"db".into()).expect("the group");
    (why_unserved(scene, next, group).is_none(), is_healthy(scene, next, &group.id))
}

fn fail_need(fixture: &mut Fixture, name: &str) {
    let failed = NeedReport { state: NeedState::Failed, ..NeedReport::default() };
    fixture.report("a").needs.insert(name.to_owned(), failed);
}

#[test]
fn r42_a_failed_named_check_reverts_no_edit_but_holds_up_planned_work() {
    let fixture = &mut running("device a b | db@a,b:strict");
    assert_eq!(verdicts(fixture), (true, true));
    fail_need(fixture, "link");
    assert_eq!(verdicts(fixture), (true, false));
}

#[test]
fn r42_a_needed_service_that_is_down_counts_unless_an_operator_has_stopped_it() {
    let fixture = &mut running("device a b | proxy@a,b:everywhere db@a,b:needs=proxy");
    fail_need(fixture, "proxy");
    assert_eq!(verdicts(fixture), (false, false));
    fixture.next.intents.stopped.insert("proxy".into());
    assert_eq!(verdicts(fixture), (true, true));
}

#[test]
fn r42_commits_that_wait_for_a_standby_revert_an_edit_but_hold_up_no_planned_work() {
    for (sync, is_served) in [("required", false), ("on", true)] {
        let fixture = &mut running(&format!("device a b | db@a,b:sync={sync}"));
        let mut ledger = Ledger::serving("a", "one");
        ledger.standbys.insert("b".into(), Standby::default());
        fixture.next.ledgers.insert("db".into(), ledger);
        for (node, server) in [("a", Server::Primary), ("b", Server::Standby)] {
            let copy = CopyReport { server, ..CopyReport::default() };
            fixture.report(node).copies.insert("db".into(), copy);
        }
        assert_eq!(verdicts(fixture), (true, true), "{sync}");

        fixture.peer("b").alive = false;
        assert_eq!(verdicts(fixture), (is_served, true), "{sync}");
    }
}

#[test]
fn r42_an_edit_does_not_work_while_its_additions_start_or_a_resource_is_left_broken() {
    let fixture = &mut running("device a b | db@a,b:block");
    fixture.fail("db", "a").count = 0;
    assert_eq!(verdicts(fixture), (true, true), "it has recovered by itself");
    let state = fixture.report("a").groups.get_mut(&"db".into()).expect("a report");
    state.reason = Some("its server has ended".to_owned());
    assert_eq!(verdicts(fixture), (false, false));

    let fixture = &mut running("device a b | db@a,b");
    let state = fixture.report("a").groups.get_mut(&"db".into()).expect("a report");
    (state.phase, state.extended_from) = (GroupPhase::Starting, Some(1));
    assert_eq!(verdicts(fixture), (false, false));
}
