//! The failures of groups: counts them, lets them expire, and retries a group that runs nowhere.
//!
//! This folder writes `failures` and `failures_counted` in the record. It also drops the intents
//! that have ended: `forget`, `leaving`, and the `pins` and `restarts` of removed groups.

mod counting;
mod external_fault_wait;
mod retry_backoff;
mod shared_faults;

pub(crate) use counting::forget_failures;

use crate::data::record::Record;
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::instructions::Instructions;
use crate::planning::last_placement::LastPlacement;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId, ResourceId};
use crate::types::time::Time;
use crm_collections::SortedMap;
use external_fault_wait::ExternalFaultTimers;
use retry_backoff::Retry;

/// What the coordinator remembers about failures, beyond their counts in the record.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct FailureHistory {
    /// When this coordinator first saw each failure, for its expiry.
    failing_since: SortedMap<(GroupId, NodeId), Time>,
    /// The groups that have failed, now or recently, on every node where they could run.
    retries: SortedMap<GroupId, Retry>,
    /// The groups that have failed on some node, and keep running while this resource's check fails.
    tolerated: SortedMap<GroupId, ResourceId>,
    /// The groups that wait on their owner for an external fault to end.
    waiting: SortedMap<GroupId, ExternalFaultTimers>,
}

impl FailureHistory {
    /// Adds the new failures to `next`, and then removes those that no longer count.
    pub(crate) fn update(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        instructions: &Instructions,
        last: &LastPlacement,
        wake_up: &mut WakeUp,
        out: &mut Outbox<Effect>,
    ) {
        counting::answer_cleared(scene.view, next);
        counting::count_failures(scene, next, instructions, out);
        self.forget_what_expired(scene, next, wake_up);
        self.forget_shared_faults(scene, next);
        self.try_again(scene, next, last, wake_up, out);
    }
}
