//! Status checks in a row that got no answer. A server that is only slow is made worse by a
//! restart, and the stop of anything on a hanging disk hangs too. So silence counts as a failure
//! only after the usual time to recover.

use super::operation::{OpOutcome, OpResult};
use crate::model::Resource;
use crate::types::time::{Span, Time};

/// The attribute of a failed `status` that has found no error, but got no answer in time.
const SILENT: &str = "silent";
/// Its value if a disk does not answer.
const DISK: &str = "disk";

/// The default time for a server to answer again.
pub const SERVER_PATIENCE: Span = Span::secs(30);
/// The same for a disk. An iSCSI initiator waits this long for a lost path by default.
const DISK_PATIENCE: Span = Span::secs(120);
/// An agent gives up a little before its timeout.
const AGENT_RESERVE: Span = Span::secs(1);

#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Silence {
    /// When the first unanswered check began.
    pub(crate) since: Time,
    /// How long it may last.
    pub(crate) limit: Span,
    /// One of the checks has blamed a disk.
    pub(crate) of_disk: bool,
    /// A single check may have timed out because the whole machine was paused.
    is_confirmed: bool,
}

impl Silence {
    /// The silence after a status check. `None` if the check has an answer, even an error.
    pub(crate) fn after(
        earlier: Option<Silence>,
        resource: &Resource,
        began: Time,
        result: &OpResult,
    ) -> Option<Silence> {
        let blames_disk = match result.outcome {
            OpOutcome::TimedOut => resource.is_storage(),
            OpOutcome::Failed { .. } => {
                result.attributes.get(SILENT)? == DISK || resource.is_storage()
            }
            _ => return None,
        };
        let of_disk = blames_disk || earlier.is_some_and(|it| it.of_disk);
        let patience = match of_disk {
            _ if resource.options.short_status_timeout => Span::ZERO,
            true => DISK_PATIENCE,
            false => SERVER_PATIENCE,
        };
        Some(Silence {
            since: earlier.map_or(began, |it| it.since),
            limit: patience.max(resource.timeouts.status),
            of_disk,
            is_confirmed: earlier.is_some(),
        })
    }

    /// The same silence, of which the time before `start` does not count.
    pub(crate) fn counted_from(self, start: Time) -> Silence {
        Silence { since: self.since.max(start), ..self }
    }

    pub(crate) fn is_too_long(self, now: Time) -> bool {
        self.is_confirmed && now >= self.since + self.limit
    }

    /// The timeout of the next check. A server gets all its remaining time in one check, so that
    /// even a very slow answer counts, and the verdict is not delayed.
    pub(crate) fn next_timeout(self, now: Time, usual: Span) -> Span {
        let rest = (self.since + self.limit + AGENT_RESERVE).since(now);
        match self.of_disk || self.limit == usual {
            true => usual,
            false => usual.max(Span::millis(rest.as_millis())),
        }
    }
}
