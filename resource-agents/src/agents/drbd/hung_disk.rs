//! Detaches a Primary's disk that completes nothing any more, so that the group can move (R45).
//!
//! If the disk later completes an abandoned request, DRBD panics the kernel. So this is done late,
//! only while the cluster knows a successor whose disk works, and the node then needs a reboot.

use std::path::PathBuf;
use std::time::Duration;

use crm_collections::SortedMap;
use crm_drbd::Resource;
use crm_drbd::health::local_waits;
use serde::{Deserialize, Serialize};

use super::history::since_boot;
use super::tools::{ToolError, Tools};
use crate::contract::{Call, Context, Successor};
use crate::shared::state_files;

pub(super) const DISK_TIMEOUT: &str = "disk_timeout";
/// The wait after an operator's order. A storage that stalls below both nodes may return a few
/// seconds earlier on the successor.
const AFTER_AN_ORDER: Duration = Duration::from_secs(15);
/// A frozen group is checked every two seconds. A longer gap may be a pause of the whole machine.
pub(super) const GAP_MAX: Duration = Duration::from_secs(5);
/// The marker belongs to the machine and not to a resource. A reboot removes it.
const MARKER: &str = "drbd-detached";

/// The volumes that wait for their own disk while there is a successor.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct HungDisks(SortedMap<u32, Wait>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Wait {
    counter: u64,
    checked: Duration,
    lasted: Duration,
}

impl HungDisks {
    pub(super) fn detach_if_due(&mut self, call: &Call, tools: &Tools, resource: &Resource) {
        for number in self.overdue(local_waits(resource), since_boot(), limit(call)) {
            if let Err(reason) = detach(call, tools, &format!("{}/{number}", resource.name)) {
                call.channel.progress(reason);
            }
        }
    }

    fn overdue(
        &mut self,
        waits: impl Iterator<Item = (u32, u64)>,
        now: Duration,
        limit: Option<Duration>,
    ) -> Vec<u32> {
        let before = std::mem::take(&mut self.0);
        let Some(limit) = limit else { return Vec::new() };
        for (number, counter) in waits {
            let same = before.get(&number).filter(|it| it.counter == counter);
            let lasted = same.map(|it| it.lasted + now.saturating_sub(it.checked).min(GAP_MAX));
            let wait = Wait { counter, checked: now, lasted: lasted.unwrap_or_default() };
            self.0.insert(number, wait);
        }

        let due = self.0.extract_if(.., |_, it| it.lasted >= limit);
        Vec::from_iter(due).into_iter().map(|(number, _)| number).collect()
    }
}

/// How long the disk may hang. `None` while a detach is not allowed, or would not help.
pub(super) fn limit(call: &Call) -> Option<Duration> {
    let timeout = Some(call.parameters.duration(DISK_TIMEOUT)).filter(|it| !it.is_zero())?;
    Some(match call.context.successor? {
        Successor::Ready => timeout,
        Successor::Ordered => timeout.min(AFTER_AN_ORDER),
    })
}

/// The marker comes first, because the call may be killed while DRBD works.
fn detach(call: &Call, tools: &Tools, volume: &str) -> Result<(), String> {
    let marker = marker(&call.context);
    let is_first = !marker.exists();
    if is_first {
        let reason = format!("the disk of {volume} hung, and crm has detached it by force");
        state_files::store(&marker, &reason)
            .map_err(|error| format!("cannot record the detach of {volume}: {error}"))?;
    }

    tools.force_detach(volume).map_err(|error| {
        if is_first && matches!(error, ToolError::Refused(_)) {
            let _ = state_files::remove(&marker);
        }
        error.into_failure(&format!("cannot detach {volume}")).reason
    })
}

/// Why this machine needs a reboot.
pub(super) fn forced_detach(context: &Context) -> Option<String> {
    state_files::load(&marker(context)).ok()?
}

fn marker(context: &Context) -> PathBuf {
    context.state_dir.join(MARKER)
}

/// Tells the operator what the cluster will do about a Primary's disk that hangs.
pub(super) fn describe(call: &Call, resource: &Resource) -> String {
    let name = &resource.name;
    let timeout = call.parameters.duration(DISK_TIMEOUT).as_secs_f64();
    let next = match call.context.successor.filter(|_| local_waits(resource).next().is_some()) {
        _ if timeout == 0.0 => "it is never detached, because `disk_timeout` is 0s".to_owned(),
        None => "crm gives it up only once another node could take over, and has shown that its \
                 own disk works"
            .to_owned(),
        Some(Successor::Ready) => format!(
            "crm detaches it by force after {timeout} s, or sooner if you move the group; this \
             node then needs a reboot"
        ),
        Some(Successor::Ordered) => {
            "crm is about to detach it by force for the move; this node then needs a reboot"
                .to_owned()
        }
    };
    format!("{name} completes no I/O because its disk hangs; {next}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each check has its second, the disk's counter, and whether there is a successor.
    fn detached_at(checks: impl IntoIterator<Item = (u64, u64, bool)>) -> Option<u64> {
        let mut disks = HungDisks::default();
        let due = checks.into_iter().find(|(at, counter, has_successor)| {
            let limit = has_successor.then_some(Duration::from_secs(180));
            disks.overdue([(0, *counter)].into_iter(), Duration::from_secs(*at), limit) == [0]
        });
        due.map(|(at, ..)| at)
    }

    #[test]
    fn r45_only_an_unbroken_wait_with_a_successor_counts() {
        let seconds = || (0..600).step_by(2);
        assert_eq!(detached_at(seconds().map(|at| (at, 8, false))), None, "both disks hang");
        assert_eq!(detached_at(seconds().map(|at| (at, at / 170, true))), None, "it is slow");
        assert_eq!(detached_at([0, 2, 4, 6, 400].map(|at| (at, 8, true))), None, "a pause");
        assert_eq!(detached_at(seconds().map(|at| (at, 8, at != 100))), Some(282));
        assert_eq!(detached_at(seconds().map(|at| (at, 8, true))), Some(180));
    }
}
