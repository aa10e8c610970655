//! Reads facts about this machine.

mod disk_links;
pub mod disks;
pub mod networks;

use crm_linux::child;
use crm_linux::deadline::Deadline;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const TOOL_TIMEOUT: Duration = Duration::from_secs(20);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

pub fn host_name() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

pub fn random_uuid() -> String {
    text_of("/proc/sys/kernel/random/uuid")
}

/// The trimmed text of a small file. Empty if it cannot be read.
pub fn text_of(path: impl AsRef<Path>) -> String {
    crm_text::decode(&std::fs::read(path).unwrap_or_default()).trim().to_owned()
}

/// The standard output of a quick system tool.
pub fn tool_output(tool: &str, arguments: &[&str]) -> Result<String, String> {
    let mut command =
        Command::new(child::find_tool(tool).ok_or(format!("{tool} is not installed"))?);
    command.args(arguments).env("LC_ALL", "C");
    let deadline = Deadline::after(TOOL_TIMEOUT);
    match child::run_for_output(&mut command, deadline, OUTPUT_BYTES_MAX) {
        Ok((finished, output)) if finished.succeeded() => Ok(output),
        Ok((finished, _)) => Err(format!("{tool}: {}", finished.summary())),
        Err(error) => Err(format!("cannot run {tool}: {error}")),
    }
}

/// Sorted, and empty if the directory cannot be read.
pub fn entries(directory: impl AsRef<Path>) -> Vec<PathBuf> {
    let read = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(read.map(|entry| entry.path()));
    paths.sort();
    paths
}
