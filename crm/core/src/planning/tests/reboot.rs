//! The steps of `crm reboot`.

use super::fixture::{COMMITTED, EARLIER, Fixture};
use crate::data::packet::GroupPhase;
use crate::data::reboot::{RebootRun, RebootStep};
use crate::data::record::GrantState;
use crate::data::status::Status;
use crate::planning::runs::Runs;
use crate::types::id::Stamp;

/// Node c was told to reboot in the record `since`, and has not gone down yet. Group g is on b.
fn next_step(since: Stamp, phase: GroupPhase) -> RebootStep {
    let mut fixture = Fixture::new("device a b c | g@b");
    fixture.grant("g", "b", GrantState::Held);
    fixture.says("b", "g", phase);
    fixture.report("c").reboot = Some(Box::default());
    fixture.next.intents.standby.insert("c".into());
    fixture.next.reboot = Some(Box::new(RebootRun {
        remaining: vec!["c".into()],
        step: RebootStep::Rebooting,
        since,
        groups: ["g".into()].into(),
        ..RebootRun::default()
    }));

    let (scene, next, planner) = fixture.parts();
    planner.advance_reboot(scene, &Status::default(), next);
    next.reboot.as_ref().unwrap().step
}

#[test]
fn r44_a_step_of_an_earlier_term_is_given_up_if_a_group_is_no_longer_served() {
    assert_eq!(next_step(EARLIER, GroupPhase::Stopped), RebootStep::Failed);
    assert_eq!(next_step(EARLIER, GroupPhase::Running), RebootStep::Rebooting);
    assert_eq!(next_step(EARLIER, GroupPhase::Unknown), RebootStep::Rebooting);
    assert_eq!(next_step(COMMITTED, GroupPhase::Stopped), RebootStep::Rebooting);
}

/// It is the turn of node c, which has reached this step, when a node begins to shut down.
fn step_after_shutdown_of(node: &str, step: RebootStep) -> RebootStep {
    let mut fixture = Fixture::new("device a b c | g@b");
    fixture.grant("g", "b", GrantState::Held);
    fixture.says("b", "g", GroupPhase::Running);
    let is_in_standby = step != RebootStep::AwaitingRedundancy;
    fixture.next.intents.standby.extend(is_in_standby.then(|| "c".into()));
    fixture.next.intents.leaving.insert(node.into());
    fixture.next.reboot = Some(Box::new(RebootRun {
        remaining: vec!["c".into()],
        step,
        since: COMMITTED,
        owns_standby: is_in_standby,
        ..RebootRun::default()
    }));

    let (scene, next, _) = fixture.parts();
    Runs::default().end_interrupted_reboot(scene, next);
    let run = next.reboot.as_ref().unwrap();
    assert_eq!(next.intents.standby.is_empty(), run.node().is_none());
    run.step
}

#[test]
fn r44_the_shutdown_of_another_node_ends_the_run_before_it_takes_a_node_down() {
    use RebootStep::*;
    assert_eq!(step_after_shutdown_of("b", AwaitingRedundancy), Failed);
    assert_eq!(step_after_shutdown_of("b", Moving), Failed);

    // A node that is about to go down must not get the groups.
    assert_eq!(step_after_shutdown_of("b", Updating), Updating);
    assert_eq!(step_after_shutdown_of("b", Rebooting), Rebooting);
    assert_eq!(step_after_shutdown_of("c", Moving), Moving);
    assert_eq!(step_after_shutdown_of("c", Rebooting), Rebooting);
}
