//! Notices that a primary does not archive its WAL, because the command fails or hangs.

use std::fs;
use std::time::Duration;

use super::{READY, status_file, with_status};
use crate::agents::pgsql::Instance;

/// The server tries a failed command again after one minute, so a single fault of the archive is not reported.
const LONGEST_WAIT: Duration = Duration::from_secs(90);

/// A warning if the first file in the server's queue has waited too long.
pub(in crate::agents::pgsql) fn warning(instance: &Instance) -> Option<String> {
    let first = with_status(instance, READY).pop_first()?;
    let queued = fs::metadata(status_file(instance, &first, READY)).ok()?.modified().ok()?;
    (queued.elapsed().ok()? > LONGEST_WAIT).then(|| {
        format!(
            "the WAL from {first} on has not been archived for more than {} s; the server's log shows whether \
             `archive_command` fails",
            LONGEST_WAIT.as_secs()
        )
    })
}
