//! Copies the primary's data with `mariadb-backup`, through a `copy_channel`.
//!
//! `send` runs on the primary's node and `receive` on the replica's. MariaDB's programs run as the
//! server's user, because that user controls the files and plugins that they open.

mod locks;
pub(super) mod memory_tables;
pub(super) mod receive;
pub(super) mod routine_check;
pub(super) mod send;
mod socket_relay;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use serde::{Deserialize, Serialize};

use super::side_directory::SideDirectory;
use crate::agents::mysql::{Instance, client};
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::{child, syscall};
use crate::supervised::output;

const BACKUP: [&str; 2] = ["mariadb-backup", "mariabackup"];
const EXTRACT: [&str; 2] = ["mbstream"; 2];

/// What the primary tells its replica before a copy.
#[derive(Serialize, Deserialize)]
struct Facts {
    series: String,
    bytes: u64,
}

pub(super) fn check_programs(instance: &Instance) -> Outcome {
    program(instance, BACKUP).and_then(|_| program(instance, EXTRACT)).map(drop)
}

fn program(instance: &Instance, names: [&str; 2]) -> Result<PathBuf, Failure> {
    client::tool(instance, names).map_err(|_| {
        let why = format!("{} is missing, so install the package mariadb-backup", names[0]);
        Failure::installed(why)
    })
}

/// The major version of a program, such as `10.11`. Only within it do the files fit together.
fn series_of(program: &Path, deadline: Deadline) -> Result<String, Failure> {
    let ran = child::run(Command::new(program).args(["--no-defaults", "--version"]), deadline);
    ran.ok().and_then(|it| series_in(&it.output)).ok_or_else(|| {
        Failure::installed(format!("`{} --version` shows no version", program.display()))
    })
}

fn series_in(text: &str) -> Option<String> {
    let version = text.split_whitespace().find(|word| word.contains("-MariaDB"))?;
    Some(Vec::from_iter(version.split('.').take(2)).join("."))
}

/// The free and the whole size of a filesystem.
fn disk_space(path: &Path) -> io::Result<(u64, u64)> {
    let disk = nix::sys::statvfs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
    Ok((bytes(disk.blocks_available()), bytes(disk.blocks())))
}

/// One of MariaDB's programs. It is killed unless it was waited for.
struct Tool {
    child: Child,
    name: &'static str,
    log: File,
}

impl Tool {
    fn spawn(
        side: &SideDirectory,
        name: &'static str,
        command: &mut Command,
    ) -> Result<Tool, Failure> {
        if nix::unistd::geteuid().is_root() {
            syscall::become_user(command, side.owner.clone());
        }
        let spawned = child::unnamed_file()
            .and_then(|log| Ok((command.stderr(log.try_clone()?).spawn()?, log)));
        let (child, log) =
            spawned.map_err(|error| Failure::system(format!("cannot run {name}"), &error))?;
        Ok(Tool { child, name, log })
    }

    fn finish(&mut self) -> Outcome {
        if self.child.wait().is_ok_and(|status| status.success()) {
            return Ok(());
        }
        // The earlier lines name files, and a name may look like an error.
        let end = self.log.metadata().map_or(0, |it| it.len()).saturating_sub(1024);
        Err(Failure::generic(format!("{} failed: {}", self.name, output::since(&self.log, end))))
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_series_is_found_in_what_each_program_prints() {
        for (text, series) in [
            ("mariadb-backup based on MariaDB server 10.11.19-MariaDB debian-linux-gnu", "10.11"),
            ("/opt/db-1.2/mariadbd  Ver 11.8.3-MariaDB-0+deb13u1 for debian-linux-gnu", "11.8"),
            ("10.6.22-18-MariaDB-enterprise-log", "10.6"),
        ] {
            assert_eq!(series_in(text).as_deref(), Some(series));
        }
    }
}
