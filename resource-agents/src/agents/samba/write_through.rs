//! Makes Samba write through, unless its configuration says otherwise.
//!
//! The configuration could not override an option of the command line. So the server reads a file
//! that sets our defaults, and then includes the configuration.

use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::contract::deadline::Deadline;
use crate::shared::{child, state_files};

/// Covers every write of a client, and tells the client if the sync fails.
const WRITES: &str = "strict sync = yes\nsync always = yes\n";
/// Adds renames, empty files and copies within the server. Some systems package it separately.
const MODULE: &str = "vfs objects = syncops\n";
const MAX_OUTPUT_BYTES: u64 = 16 << 20;

/// The file that the server reads first.
pub(super) fn file(run: &Path) -> PathBuf {
    run.join("defaults.conf")
}

pub(super) fn store(run: &Path, config: &Path, smbd: &Path, deadline: Deadline) -> io::Result<()> {
    // `include` would change the white space in a path, and skips a missing file in silence.
    let link = run.join("included.conf");
    state_files::remove(&link)?;
    symlink(config, &link)?;
    let store = |module: &str| {
        let text = format!("[global]\n{WRITES}{module}include = {}\n", link.display());
        state_files::store(&file(run), &text)
    };

    store("")?;
    if has_module(smbd, deadline) && is_wanted(&file(run), deadline) {
        store(MODULE)?;
    }
    Ok(())
}

/// A share whose module is missing would refuse every client.
fn has_module(smbd: &Path, deadline: Deadline) -> bool {
    let options = output(Command::new(smbd).arg("--build-options"), deadline);
    let directory = options.lines().find_map(|line| line.trim().strip_prefix("MODULESDIR: "));
    directory.is_some_and(|it| Path::new(it).join("vfs/syncops.so").is_file())
}

/// Whether every share writes through.
fn is_wanted(file: &Path, deadline: Deadline) -> bool {
    let Some(testparm) = child::find_tool("testparm") else { return false };
    let settings =
        output(Command::new(testparm).args(["--suppress-prompt", "--verbose"]).arg(file), deadline);
    !settings.lines().any(|line| matches!(line.trim(), "sync always = No" | "strict sync = No"))
}

fn output(command: &mut Command, deadline: Deadline) -> String {
    child::run_for_output(command, deadline, MAX_OUTPUT_BYTES).map(|it| it.1).unwrap_or_default()
}
