//! The next step of a grant.

use super::fixture::{Case, EARLIER, Fixture};
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState::{Ending, Held};
use crate::data::record::Maintenance;
use crate::planning::moves::owner_is_proved_off;
use crate::planning::moves::reconcile_taken;
use crate::rules::{Rule, without};
use crate::types::id::Incarnation;
use std::sync::Arc;

#[test]
fn a_grant_that_has_ended_stays_during_maintenance_and_is_given_back_after_it() {
    let mut fixture = Fixture::new("device a b | g@b");
    fixture.grant("g", "b", Ending);
    fixture.next.intents.maintenance = Some(Maintenance { lasts: None });
    fixture.change_grants();
    assert_eq!(fixture.grant_of("g"), Some(("b", Ending)));
    fixture.next.intents.maintenance = None;
    fixture.change_grants();
    assert_eq!(fixture.grant_of("g"), Some(("b", Held)));
}

#[test]
fn during_maintenance_a_group_without_an_owner_goes_to_the_only_node_that_runs_it() {
    let grant_after = |change: fn(&mut Fixture)| {
        let mut fixture = Fixture::new("device a b c | g@a");
        fixture.next.intents.maintenance = Some(Maintenance { lasts: None });
        // This is how a node reports a copy for which it has no grant.
        fixture.says("b", "g", GroupPhase::Stopping);
        change(&mut fixture);
        fixture.change_grants();
        fixture.grant_of("g").map(|(owner, state)| (owner.to_owned(), state))
    };
    assert_eq!(grant_after(|_| {}), Some(("b".to_owned(), Held)));

    let obstacles: [Case; 7] = [
        ("it runs nowhere", |it| it.says("b", "g", GroupPhase::Stopped)),
        ("its state is unknown", |it| it.says("b", "g", GroupPhase::Unknown)),
        ("it runs twice", |it| it.says("c", "g", GroupPhase::Stopping)),
        ("another node has not checked", |it| it.says("c", "g", GroupPhase::Unknown)),
        ("another node is joining", |it| it.peer("c").report = None),
        ("an operator has stopped it", |it| _ = it.next.intents.stopped.insert("g".into())),
        ("the node's data are stale", |it| {
            it.next.stale_marks.entry("g".into()).or_default().insert("b".into(), String::new());
        }),
    ];
    for (obstacle, change) in obstacles {
        assert_eq!(grant_after(change), None, "{obstacle}");
    }
}

#[test]
fn r11_a_takeover_waits_for_a_third_node_that_runs_the_group_but_not_for_its_target() {
    for (runs_on, grant) in [("a", None), ("c", Some(("c", Held)))] {
        let mut fixture = Fixture::new("device a b c | g@b,c");
        fixture.grant("g", "b", Held);
        fixture.fence("b");
        fixture.says(runs_on, "g", GroupPhase::Running);
        fixture.change_grants();
        assert_eq!(fixture.grant_of("g"), grant, "it runs on {runs_on}");
    }
}

#[test]
fn r11_a_move_begins_with_the_end_of_the_grant_and_each_of_two_rules_is_needed_for_that() {
    fn moved() -> Fixture {
        let mut fixture = Fixture::new("device a b | g");
        fixture.grant("g", "b", Held);
        fixture.says("b", "g", GroupPhase::Running);
        fixture.next.intents.standby.insert("b".into());
        fixture.change_grants();
        fixture
    }
    assert_eq!(moved().grant_of("g"), Some(("b", Ending)));
    assert_eq!(without(&[Rule::OwnerStays], moved).grant_of("g"), None);
    assert_eq!(without(&[Rule::StopBeforeStart], moved).grant_of("g"), Some(("a", Held)));
}

#[test]
fn r11_a_report_that_does_not_name_a_group_is_no_proof_of_its_stop() {
    let mut fixture = Fixture::new("device a b | g");
    fixture.grant("g", "b", Ending);
    fixture.next.intents.standby.insert("b".into());
    fixture.report("b").groups.clear();
    fixture.change_grants();
    assert_eq!(fixture.grant_of("g"), Some(("b", Ending)));
    fixture.says("b", "g", GroupPhase::Stopped);
    fixture.change_grants();
    assert_eq!(fixture.grant_of("g"), Some(("a", Held)));
}

#[test]
fn a_dropped_base_ends_in_the_record_that_takes_its_dependent_from_its_owner() {
    let mut fixture = Fixture::new("device a b | app:after=base base");
    for group in std::mem::take(&mut fixture.cluster.groups) {
        fixture.grant(group.id.as_str(), "b", Held);
        fixture.says("b", group.id.as_str(), GroupPhase::Running);
        fixture.next.retired.insert(group.id.clone(), Arc::new(group));
    }
    fixture.grant("app", "b", Ending);
    fixture.change_grants();
    assert_eq!(fixture.grant_of("base"), Some(("b", Held)));
    fixture.says("b", "app", GroupPhase::Stopped);
    fixture.change_grants();
    assert_eq!(fixture.grant_of("app"), None);
    assert_eq!(fixture.grant_of("base"), Some(("b", Ending)));
}

#[test]
fn a_new_grant_names_a_fenced_instance_unless_its_node_has_returned() {
    for (had_owner, returned) in [(true, false), (false, false), (true, true)] {
        let mut fixture = Fixture::new("device a b c | g@a");
        if had_owner {
            fixture.grant("g", "b", Held);
        }
        fixture.fence("b");
        if returned {
            fixture.meet("b", Incarnation(2));
        }
        fixture.change_grants();
        let death = fixture.next.grants[&"g".into()].deaths.get(&"b".into());
        assert_eq!(death, (!returned).then_some(&Incarnation(1)), "{had_owner}, {returned}");
    }
}

#[test]
fn h36_only_a_group_that_may_run_twice_is_granted_to_the_node_that_took_it() {
    let is_granted = |config, change: fn(&mut Fixture)| {
        let mut fixture = Fixture::new(config);
        fixture.grant("g", "a", Held);
        fixture.beat("b").taken.push("g".into());
        change(&mut fixture);
        let (scene, next, _) = fixture.parts();
        reconcile_taken(scene, next);
        fixture.grant_of("g") == Some(("b", Held))
    };
    assert!(is_granted("stateless a b | g", |_| {}));
    assert!(!is_granted("none a b | g", |_| {}));
    assert!(!is_granted("device a b | g:unsafe", |_| {}));
    assert!(!is_granted("stateless a b | g", |fixture| fixture.beat("b").applied = EARLIER));
}

#[test]
fn h36_silence_frees_a_stateless_group_only_with_a_quorum_and_after_listening() {
    let moves = |change: fn(&mut Fixture)| {
        let mut fixture = Fixture::new("stateless a b c | g@a");
        fixture.grant("g", "b", Held);
        fixture.peer("b").alive = false;
        change(&mut fixture);
        fixture.change_grants();
        fixture.grant_of("g") == Some(("a", Held))
    };
    assert!(moves(|_| {}));
    let obstacles: [Case; 2] = [
        ("no quorum", |fixture| fixture.peer("c").alive = false),
        ("it has only begun to listen", |fixture| fixture.peer("b").heard = None),
    ];
    for (what, change) in obstacles {
        assert!(!moves(change), "{what}");
    }
}

fn has_stop_proof(fixture: &mut Fixture) -> bool {
    let (scene, next, _) = fixture.parts();
    let (group, grant) = next.grants.first_key_value().unwrap();
    owner_is_proved_off(scene, next, group, grant).is_some()
}

#[test]
fn h13_a_report_from_before_the_end_of_the_grant_proves_no_stop() {
    let mut fixture = Fixture::new("device a b | g");
    fixture.grant("g", "b", Ending);
    assert!(has_stop_proof(&mut fixture));
    fixture.report("b").applied = EARLIER;
    assert!(!has_stop_proof(&mut fixture));
}

#[test]
fn h36_silence_proves_a_stop_only_without_devices_and_for_a_group_that_allows_it() {
    for (config, proves) in [
        ("none a b c | g:unsafe", true),
        ("none a b c | g", false),
        ("device a b c | g:unsafe", false),
    ] {
        let mut fixture = Fixture::new(config);
        fixture.grant("g", "b", Held);
        fixture.peer("b").alive = false;
        assert_eq!(has_stop_proof(&mut fixture), proves, "{config}");
    }
}
