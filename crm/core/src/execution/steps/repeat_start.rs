//! Calls `start` again for a resource that runs, while the rest of its group keeps running.
//!
//! An address needs such a call to be announced again, or when its `status` asks for a repair. The
//! group's hooks need one after an address has returned, because the kernel has dropped what they
//! had set up on the address. If the call fails, the next `status` decides whether the resource has
//! failed.

use super::next_step::Step;
use crate::data::operation::{Action, OpOutcome, OpResult};
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::failures::recovery::describe;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{OpenCall, ResourceState, truncate_line};
use crate::types::time::Time;

/// The attribute by which a `status` asks for a `start`, with the reason.
const REPAIR: &str = "repair";
/// The attribute by which that `start` reports that the resource had been away.
const RETURNED: &str = "returned";

/// The first resource that is due, once everything before it works.
pub(crate) fn next(group: &GroupState) -> Option<Step> {
    let resources = &group.resources;
    let works =
        |r: &ResourceState| r.is_up() && r.external_fault().is_none() && !r.needs_confirmation();
    let i = resources.iter().position(|resource| resource.repeat_due)?;
    let ready = resources[..=i].iter().all(|r| works(r) && !r.is_changing())
        && resources[i].phase == ResourcePhase::Running
        && group.busy(i).is_none();
    ready.then_some(Step::Repeat(i))
}

impl GroupState {
    pub(crate) fn has_address(&self) -> bool {
        self.resources.iter().any(|resource| resource.spec.is_like_an_address())
    }

    pub(crate) fn announce_addresses(&mut self) {
        for resource in self.resources.iter_mut().filter(|r| r.spec.is_like_an_address()) {
            resource.repeat_due |= resource.phase == ResourcePhase::Running;
        }
    }

    pub(crate) fn repeat_hooks(&mut self) {
        for resource in self.resources.iter_mut().filter(|r| r.spec.is_hook()) {
            resource.repeat_due |= resource.phase == ResourcePhase::Running;
        }
    }

    /// Schedules a repeated start if the `status` of a running address asks for a repair.
    pub(crate) fn note_repair(&mut self, i: usize, result: &OpResult, outputs: &mut Outputs) {
        let resource = &mut self.resources[i];
        let Some(why) = result.attributes.get(REPAIR) else { return };
        if resource.spec.is_like_an_address() && !std::mem::replace(&mut resource.repeat_due, true)
        {
            let (group, resource, agent) = self.event_subject(i);
            outputs.event(EventData::Repairing {
                group,
                resource,
                agent,
                reason: truncate_line(why),
            });
        }
    }

    pub(crate) fn repeat_ended(
        &mut self,
        now: Time,
        i: usize,
        open: &OpenCall,
        result: &OpResult,
        outputs: &mut Outputs,
    ) {
        let resource = &mut self.resources[i];
        if result.outcome == OpOutcome::Done {
            resource.take_attributes(result);
            if result.attributes.contains_key(RETURNED) {
                self.repeat_hooks();
            }
            return;
        }
        resource.unclear.suspect_stop();
        resource.next_check = resource.external_faults.next_retry(now);
        if !open.cancelled {
            let reason = describe(resource, Action::Start, result);
            let (group, resource) = (self.id.clone(), resource.spec.id.clone());
            outputs.event(EventData::RepairFailed { group, resource, reason });
        }
    }
}
