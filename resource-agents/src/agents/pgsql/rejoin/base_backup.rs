//! Takes a base backup of the primary with `pg_basebackup`.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use super::copy_targets::{CopyTargets, staging};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::replication::peers;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::programs;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure};
use crate::shared::child;

/// Copies the primary's data to the directory `copy`, with at most `rate` KiB per second.
pub(super) fn take(
    call: &Call,
    instance: &Instance,
    remote: &Upstream<'_>,
    copy: &Path,
    targets: &CopyTargets<'_>,
    rate: Option<u64>,
) -> Result<(), Failure> {
    // After an upgrade, the old data on this node are of another version.
    let version = remote.major_version()?;
    let directory = programs::find_version(instance, Some(&version))?;
    let mut command = programs::as_owner(instance, directory.join("pg_basebackup"))?;
    command
        .args(["--no-password", "--progress", "--checkpoint=fast", "--wal-method=stream"])
        .arg(format!("--slot={}", peers::slot(&call.context.node)))
        .arg(format!("--dbname={}", remote.connection_for_copy(&call.context.node)))
        .args(rate.map(|rate| format!("--max-rate={rate}k")))
        .args(targets.waldir.as_deref().map(|it| format!("--waldir={}", staging(it).display())))
        .arg("--pgdata")
        .arg(copy);
    let escaped = |path: &Path| path.to_string_lossy().replace('=', "\\=");
    for (_, location) in &targets.tablespaces {
        let (from, to) = (escaped(location), escaped(&staging(location)));
        command.arg(format!("--tablespace-mapping={from}={to}"));
    }
    command.env("PGOPTIONS", programs::session_options_of(Some(&version)));
    call.channel.progress("copying the primary's data");
    let done = run(&mut command, call.context.deadline, &|text| call.channel.progress(text));
    match done.map_err(|error| Failure::system("cannot run pg_basebackup", &error))? {
        None => targets.leave_staging(copy),
        Some(why) => Err(Failure::generic(format!("the copy of the primary's data failed: {why}"))),
    }
}

/// Runs the command and reports its progress. Returns the reason if it failed.
fn run(
    command: &mut Command,
    deadline: Deadline,
    report: &dyn Fn(&str),
) -> io::Result<Option<String>> {
    use std::os::unix::process::CommandExt;
    let output = child::unnamed_file()?;
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output.try_clone()?).process_group(0);
    let mut reported = String::new();
    let status = child::wait(command.spawn()?, deadline, || {
        // A progress line ends with a carriage return, so that a terminal overwrites it.
        let text = child::tail(&output).unwrap_or_default();
        let last = text.rsplit(['\r', '\n']).map(str::trim).find(|line| line.contains('%'));
        if let Some(last) = last.filter(|last| *last != reported) {
            report(last);
            reported = last.to_owned();
        }
    })?;
    let Some(status) = status else {
        return Ok(Some("it did not end in time; raise `start` in `timeouts`".to_owned()));
    };
    let errors = child::one_line(&child::tail(&output)?.replace('\r', "\n"));
    Ok((!status.success()).then(|| format!("{status}: {errors}")))
}
