//! The next step of a grant.

use super::fixture::{Scene, Without};
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState::{Ending, Held};
use crate::data::record::Maintenance;
use crate::rules::{Rule, Rules, Sound};
use std::sync::Arc;

#[test]
fn a_grant_that_has_ended_stays_during_maintenance_and_is_given_back_after_it() {
    let mut scene = Scene::new("device a b | g@b");
    scene.grant("g", "b", Ending);
    scene.next.intents.maintenance = Some(Maintenance { lasts: None });
    scene.change_grants();
    assert_eq!(scene.grant_of("g"), Some(("b", Ending)));
    scene.next.intents.maintenance = None;
    scene.change_grants();
    assert_eq!(scene.grant_of("g"), Some(("b", Held)));
}

#[test]
fn r11_a_takeover_waits_for_a_third_node_that_runs_the_group_but_not_for_its_target() {
    for (runs_on, grant) in [("a", None), ("c", Some(("c", Held)))] {
        let mut scene = Scene::new("device a b c | g@b,c");
        scene.grant("g", "b", Held);
        scene.fence("b");
        scene.says(runs_on, "g", GroupPhase::Running);
        scene.change_grants();
        assert_eq!(scene.grant_of("g"), grant, "it runs on {runs_on}");
    }
}

#[test]
fn r11_a_move_begins_with_the_end_of_the_grant_and_each_of_two_rules_is_needed_for_that() {
    fn moved<R: Rules>() -> Scene<R> {
        let mut scene = Scene::under("device a b | g");
        scene.grant("g", "b", Held);
        scene.says("b", "g", GroupPhase::Running);
        scene.next.intents.standby.insert("b".into());
        scene.change_grants();
        scene
    }
    type Forgetful = Without<{ Rule::OwnerStays as usize }>;
    type Hasty = Without<{ Rule::StopBeforeStart as usize }>;
    assert_eq!(moved::<Sound>().grant_of("g"), Some(("b", Ending)));
    assert_eq!(moved::<Forgetful>().grant_of("g"), None);
    assert_eq!(moved::<Hasty>().grant_of("g"), Some(("a", Held)));
}

#[test]
fn r11_a_report_that_does_not_name_a_group_is_no_proof_of_its_stop() {
    let mut scene = Scene::new("device a b | g");
    scene.grant("g", "b", Ending);
    scene.next.intents.standby.insert("b".into());
    scene.report("b").groups.clear();
    scene.change_grants();
    assert_eq!(scene.grant_of("g"), Some(("b", Ending)));
    scene.says("b", "g", GroupPhase::Stopped);
    scene.change_grants();
    assert_eq!(scene.grant_of("g"), Some(("a", Held)));
}

#[test]
fn a_dropped_base_ends_in_the_record_that_takes_its_dependent_from_its_owner() {
    let mut scene = Scene::new("device a b | app:after=base base");
    for group in std::mem::take(&mut scene.cluster.groups) {
        scene.grant(group.id.as_str(), "b", Held);
        scene.says("b", group.id.as_str(), GroupPhase::Running);
        scene.next.retired.insert(group.id.clone(), Arc::new(group));
    }
    scene.grant("app", "b", Ending);
    scene.change_grants();
    assert_eq!(scene.grant_of("base"), Some(("b", Held)));
    scene.says("b", "app", GroupPhase::Stopped);
    scene.change_grants();
    assert_eq!(scene.grant_of("app"), None);
    assert_eq!(scene.grant_of("base"), Some(("b", Ending)));
}
