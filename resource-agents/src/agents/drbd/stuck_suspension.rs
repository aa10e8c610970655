//! Asks for the fencing of a Primary that stays suspended without its peer (R50).
//!
//! The handler ends such a suspension within seconds. If DRBD's threads have crashed, nothing does,
//! and the group cannot stop either.

use std::time::Duration;

use crm_drbd::Resource;
use crm_drbd::state::Role;
use serde::{Deserialize, Serialize};

use super::history::since_boot;
use super::hung_disk::{GAP_MAX, limit};
use crate::contract::Call;

/// How long the suspension has lasted while another node could take over.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Suspension {
    checked: Option<Duration>,
    lasted: Duration,
    /// This holds until the suspension ends. A coordinator steps down to be fenced, and the next
    /// one knows no successor at first.
    is_overdue: bool,
}

impl Suspension {
    pub(super) fn report_if_stuck(&mut self, call: &Call, resource: &Resource) {
        let is_suspended = resource.role == Role::Primary
            && resource.suspended.contains("fencing")
            && !resource.suspended.contains("user");
        self.observe(is_suspended, since_boot(), limit(call));
        if self.is_overdue {
            call.channel.attribute("needs_fencing", "yes");
        }
    }

    fn observe(&mut self, is_suspended: bool, now: Duration, limit: Option<Duration>) {
        let before = std::mem::take(self);
        self.is_overdue = is_suspended && before.is_overdue;
        if let Some(limit) = limit.filter(|_| is_suspended) {
            let gap = before.checked.map(|at| now.saturating_sub(at).min(GAP_MAX));
            (self.checked, self.lasted) = (Some(now), before.lasted + gap.unwrap_or_default());
            self.is_overdue |= self.lasted >= limit;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which the fencing is wanted. Each check says whether the Primary is suspended,
    /// and whether there is a successor.
    fn overdue(check: impl Fn(u64) -> (bool, bool)) -> Vec<u64> {
        let mut suspension = Suspension::default();
        let seconds = (0..=200).step_by(2).filter(|at| {
            let (is_suspended, has_successor) = check(*at);
            let limit = has_successor.then_some(Duration::from_secs(180));
            suspension.observe(is_suspended, Duration::from_secs(*at), limit);
            suspension.is_overdue
        });
        seconds.collect()
    }

    #[test]
    fn r50_only_an_unbroken_suspension_with_a_successor_counts() {
        assert!(overdue(|_| (true, false)).is_empty(), "nobody could take over");
        assert!(overdue(|at| (at != 100, true)).is_empty(), "it has resumed in between");
        assert_eq!(overdue(|at| (at < 186, at <= 180)), [180, 182, 184]);
    }
}
