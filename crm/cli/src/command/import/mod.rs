//! `crm import`: converts another tool's files and prints a draft cluster.yaml.

mod heartbeat;
mod inputs;
mod keepalived;

use crate::agent_catalog::{Installed, read_cluster};
use crate::args::{Import, ImportFrom};
use crate::output::{Failure, Output, say};
use crate::steps::drbd_review;
use crm_api::Exit;
use crm_import::{File, ImportError, Known, Summary};
use inputs::{Missed, required};
use std::fs;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

pub(crate) fn run(import: &Import, output: &mut Output) -> Result<Exit, Failure> {
    crate::config_file::protect_new_output();
    let mut missed = Missed::default();
    let mut known =
        Known { hosts: missed.optional(&import.hosts, "/etc/hosts"), ..Known::default() };
    let imported = match &import.from {
        ImportFrom::Heartbeat { directories } => {
            let nodes = heartbeat::read(directories, &mut known)?;
            crm_import::heartbeat(&nodes, &known, &Installed)
        }
        ImportFrom::Keepalived { files } => {
            let files = keepalived::read(files, &mut known)?;
            crm_import::keepalived(&files, &known, &Installed)
        }
        ImportFrom::Pacemaker { file, corosync } => {
            known.corosync = missed.optional(corosync, "/etc/corosync/corosync.conf");
            crm_import::pacemaker(&required(file)?, &known, &Installed)
        }
    };
    let mut imported = imported
        .map_err(|ImportError { reason, hint }| Failure::new(Exit::Failed, reason, hint))?;
    missed.report(&mut imported);
    output.text(&imported.yaml)?;
    imported.findings.iter().for_each(say);
    if let Some(cluster) = read_cluster(&imported.yaml) {
        let lines = drbd_review::missing_lines(&cluster);
        for warning in drbd_review::warnings(&cluster).into_iter().chain(lines) {
            say(format!("warning: {warning}"));
        }
    }
    for file in &imported.files {
        say(format!("wrote {}", write(file, &import.files_to)?.display()));
    }
    let summary = Summary::of(&imported.findings);
    say(summary);
    Ok(if import.strict && !summary.is_complete() { Exit::Failed } else { Exit::Done })
}

/// Never replaces a file, which may have been edited since an earlier import: the new one gets a number.
fn write(file: &File, directory: &Path) -> Result<PathBuf, Failure> {
    let mut number = 0;
    loop {
        let ending = if number == 0 { String::new() } else { format!(".{number}") };
        let path = directory.join(format!("{}{ending}", file.name));
        if fs::read(&path).is_ok_and(|bytes| bytes == file.text.as_bytes()) {
            return Ok(path);
        }
        // The file may hold passwords of the old configuration.
        let created = fs::File::options().write(true).create_new(true).mode(0o600).open(&path);
        match created.and_then(|mut new| new.write_all(file.text.as_bytes())) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            Err(error) => {
                let reason = format!("{} cannot be written: {error}", path.display());
                return Err(Failure::new(
                    Exit::Failed,
                    reason,
                    "name another directory with `--files DIR`",
                ));
            }
        }
    }
}
