//! Detaches a Primary's disk that completes nothing any more, so that the peer's copy serves.
//!
//! DRBD warns that a request which succeeds after a forced detach may corrupt memory, and it may
//! panic the kernel then. So this is done late, and only while a peer has every write.

use std::time::Duration;

use crm_collections::SortedMap;
use crm_drbd::Resource;
use crm_drbd::health::local_waits;
use serde::{Deserialize, Serialize};

use super::history::since_boot;
use super::tools::Tools;
use crate::contract::Call;

pub(super) const DISK_TIMEOUT: &str = "disk_timeout";
/// Two checks alone may lie before and after a pause of the whole machine.
const CHECKS_MIN: u32 = 4;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct HungDisks(SortedMap<u32, Wait>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Wait {
    counter: u64,
    since: Duration,
    checks: u32,
}

impl HungDisks {
    pub(super) fn detach_if_due(&mut self, call: &Call, tools: &Tools, resource: &Resource) {
        let limit = call.parameters.duration(DISK_TIMEOUT);
        for number in self.overdue(local_waits(resource), since_boot(), limit) {
            let volume = format!("{}/{number}", resource.name);
            call.channel.progress(match tools.ask(&["detach", "--force", &volume]) {
                Ok(_) => format!(
                    "the disk of {volume} hung for {limit:?} and is detached; reboot this node \
                     once the group has moved"
                ),
                Err(failure) => failure.reason,
            });
        }
    }

    fn overdue(
        &mut self,
        waits: impl Iterator<Item = (u32, u64)>,
        now: Duration,
        limit: Duration,
    ) -> Vec<u32> {
        let before = std::mem::take(&mut self.0);
        for (number, counter) in waits.filter(|_| !limit.is_zero()) {
            let same = before.get(&number).filter(|it| it.counter == counter);
            let wait = same.copied().unwrap_or(Wait { counter, since: now, checks: 0 });
            self.0.insert(number, Wait { checks: wait.checks.saturating_add(1), ..wait });
        }

        let due = self.0.extract_if(.., |_, it| it.checks >= CHECKS_MIN && now >= it.since + limit);
        Vec::from_iter(due).into_iter().map(|(number, _)| number).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_given_up_only_after_several_checks_without_progress() {
        let detached_at = |limit: u64, checks: &[(u64, u64)]| {
            let (mut disks, limit) = (HungDisks::default(), Duration::from_secs(limit));
            checks.iter().position(|(at, counter)| {
                disks.overdue([(0, *counter)].into_iter(), Duration::from_secs(*at), limit) == [0]
            })
        };

        let hung = [(0, 8), (10, 8), (20, 8), (29, 8), (31, 8)];
        assert_eq!(detached_at(30, &hung), Some(4));
        assert_eq!(detached_at(0, &hung), None);
        assert_eq!(detached_at(30, &[(0, 8), (10, 8), (20, 9), (29, 9), (31, 9)]), None, "slow");
        assert_eq!(detached_at(30, &[(0, 8), (35, 8)]), None, "paused");
    }
}
