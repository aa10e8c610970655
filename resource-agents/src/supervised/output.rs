//! The file that receives the command's output.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_linux::error_line::{first_error, shortened};

use super::untrusted_paths;
use crate::contract::Context;
use crate::shared::child;
use crate::shared::state_files;
use crate::shared::syscall::Credentials;

/// Opens the output file. It is always in append mode, because it may be truncated or rotated by
/// copying while the command writes.
pub(crate) fn open(
    context: &Context,
    log_file: Option<&Path>,
    owner: Option<&Credentials>,
) -> io::Result<File> {
    let mut options = File::options();
    options.create(true).append(true).read(true).mode(0o640);
    match log_file {
        Some(path) => untrusted_paths::open(path, &options, owner),
        None => {
            let path = own_file(context)?;
            state_files::remove(&path)?;
            options.open(path)
        }
    }
}

/// The first error that was written after offset `from`, or else the last lines.
pub(crate) fn since(file: &File, from: u64) -> String {
    let (head, tail) = written(file, from);
    first_error(&head).unwrap_or_else(|| child::cause(&tail))
}

/// The last line that was written after offset `from`.
pub(crate) fn last_line(file: &File, from: u64) -> Option<String> {
    let (_, tail) = written(file, from);
    let line = tail.lines().map(str::trim).rfind(|line| !line.is_empty())?;
    Some(shortened(line, LINE_CHARS_MAX))
}

/// The beginning and the end of what was written after offset `from`.
pub(super) fn written(file: &File, from: u64) -> (String, String) {
    let end = file.metadata().map_or(0, |meta| meta.len());
    let read = |from: u64, most: u64| {
        let mut bytes = vec![0; usize::try_from(end.saturating_sub(from).min(most)).unwrap_or(0)];
        let count = file.read_at(&mut bytes, from).unwrap_or(0);
        String::from_utf8_lossy(bytes.get(..count).unwrap_or_default()).into_owned()
    };
    (read(from, HEAD_BYTES), read(from.max(end.saturating_sub(TAIL_BYTES)), TAIL_BYTES))
}

/// The error with which the output of a program ends that has just exited.
pub(crate) fn last_error(context: &Context) -> Option<String> {
    let file = File::open(own_file(context).ok()?).ok()?;
    let age = file.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
    first_error(&child::tail(&file).ok().filter(|_| age < RECENT)?)
}

/// Truncates our own output file when it is too long, because it is on a tmpfs. Its tail is saved
/// in a second file.
pub(crate) fn truncate_if_long(context: &Context) {
    let Ok(path) = own_file(context) else { return };
    let Ok(meta) = fs::metadata(&path) else { return };
    if meta.len() < MAX_SIZE {
        return;
    }
    if let Ok(file) = File::options().read(true).write(true).open(&path) {
        let text = child::tail(&file).unwrap_or_default();
        let _ = state_files::store(&path.with_extension("older"), &text);
        let _ = file.set_len(0);
    }
}

/// Rotates a log on disk that `logrotate` does not know. The server keeps it open.
pub(crate) fn rotate_if_long(path: &Path) -> io::Result<()> {
    if fs::metadata(path)?.len() <= MAX_SIZE_ON_DISK {
        return Ok(());
    }
    // On a full disk the copy fails, and the truncation makes room.
    let _ = fs::copy(path, path.with_extension("log.1"));
    File::options().write(true).open(path)?.set_len(0)
}

/// Whether our own output file is unlikely to need truncating within the next minute.
pub(crate) fn is_quiet(context: &Context) -> bool {
    let Ok(meta) = own_file(context).and_then(fs::metadata) else { return true };
    let unchanged = meta.modified().ok().and_then(|at| at.elapsed().ok());
    meta.len() < MAX_SIZE / 16 || unchanged.is_some_and(|time| time >= QUIET)
}

/// Removes our own output files.
pub(crate) fn remove(context: &Context) {
    if let Ok(path) = own_file(context) {
        let _ = state_files::remove(&path.with_extension("older"));
        let _ = state_files::remove(&path);
    }
}

pub(crate) fn own_file(context: &Context) -> io::Result<PathBuf> {
    state_files::path(context, "output")
}

const HEAD_BYTES: u64 = 256 * 1024;
const TAIL_BYTES: u64 = 2048;
const LINE_CHARS_MAX: usize = 200;
/// Older output does not explain an exit.
const RECENT: Duration = Duration::from_secs(15);
const MAX_SIZE: u64 = 1024 * 1024;
const MAX_SIZE_ON_DISK: u64 = 16 * 1024 * 1024;
const QUIET: Duration = Duration::from_secs(60);
