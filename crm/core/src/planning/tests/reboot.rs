//! The steps of `crm reboot`.

use super::fixture::{COMMITTED, EARLIER, Fixture};
use crate::data::packet::GroupPhase;
use crate::data::reboot::{RebootRun, RebootStep};
use crate::data::record::GrantState;
use crate::data::status::Status;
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
