//! `apachectl graceful`, which certbot calls after a renewal, finds the server by the `PidFile` of its
//! configuration. The agent keeps the real file elsewhere, so it puts a link there.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::SERVERS;
use crate::contract::Call;
use crate::shared::child;
use crate::shared::procfs::Stat;
use crate::supervised::server_identity::program_of;

const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// The server works without the link, so a failure is only logged.
pub(super) fn create(call: &Call, command: &[String], pid_file: &Path) {
    let Some(link) = configured(call, command).filter(|link| !names_a_server(link)) else { return };
    let _ = fs::remove_file(&link);
    if let Err(error) = std::os::unix::fs::symlink(pid_file, &link) {
        let link = link.display();
        call.channel
            .progress(format!("`apachectl` will not find it: cannot create {link}: {error}"));
    }
}

/// Asks Apache, because the directive may be in any included file and may use variables.
fn configured(call: &Call, command: &[String]) -> Option<PathBuf> {
    let (program, arguments) = command.split_first()?;
    let mut tool = Command::new(program);
    tool.args(arguments).args(["-t", "-DDUMP_RUN_CFG"]);
    let (_, output) =
        child::run_for_output(&mut tool, call.context.deadline, OUTPUT_BYTES_MAX).ok()?;
    let path = output.lines().find_map(|line| line.strip_prefix("PidFile: \""))?;
    Some(path.strip_suffix('"')?.into())
}

/// Several instances may have the same `PidFile`. The instance that already uses the file keeps it.
fn names_a_server(file: &Path) -> bool {
    let text = file.is_file().then(|| fs::read_to_string(file).ok()).flatten();
    let process = text.and_then(|text| Stat::of(text.trim().parse().ok()?));
    process.and_then(|stat| program_of(&stat)).is_some_and(|name| SERVERS.contains(&name.as_str()))
}
