//! Counts the commits whose wait for the standby a client has cancelled. The server acknowledges them, and a failover can lose
//! them. Only the server's log shows them.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::settings;
use crate::contract::Call;
use crate::shared::state_files;

/// The count since the first status check of the server with this pid.
pub(crate) fn count(call: &Call, instance: &Instance, pid: i32) -> io::Result<u64> {
    let stderr = format!("/proc/{pid}/fd/2");
    let mut log = match &instance.log_file {
        Some(path) => settings::as_owner(instance, || File::open(path))?,
        None if fs::metadata(&stderr)?.is_file() => File::open(&stderr)?,
        None => return Err(io::ErrorKind::Unsupported.into()),
    };
    let (note, end) = (state_files::path(&call.context, "cancelled")?, log.metadata()?.len());
    let noted = state_files::load(&note)?.unwrap_or_default();
    let numbers: Vec<u64> = noted.split(' ').filter_map(|word| word.parse().ok()).collect();
    let (from, before) = match *numbers.as_slice() {
        // A log that is shorter now was cut or rotated.
        [of, read, count] if Ok(of) == pid.try_into() => (if read > end { 0 } else { read }, count),
        _ => (end, 0),
    };
    let mut new = Vec::new();
    log.seek(SeekFrom::Start(from))?;
    let read = log.take(MAX_READ).read_to_end(&mut new)? as u64;
    let count = before + String::from_utf8_lossy(&new).matches(WARNING).count() as u64;
    state_files::store(&note, &format!("{pid} {} {count}", from + read))?;
    Ok(count)
}

const WARNING: &str = "canceling wait for synchronous replication";
const MAX_READ: u64 = 16 * 1024 * 1024;
