//! Lets the administrator's `copy_command` create a standby's data, and checks the result.

use std::path::Path;

use super::rejoin_method::{self, LocalCopy, RejoinMethod, Source};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::replication::replica_report;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::{launch, programs, settings};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;

/// Runs the command on the empty data directory. Backup tools know that path, and write it into their settings.
///
/// # Errors
/// The command has failed, or its result cannot follow the primary.
pub(super) fn run(
    call: &Call,
    instance: &Instance,
    primary: &Upstream<'_>,
    source: &Source,
    script: &str,
) -> Outcome {
    let mut command = programs::as_owner(instance, "/bin/sh")?;
    command.args(["-c", script]).env("PGDATA", &instance.configured_datadir);
    command.env("CRM_PRIMARY_CONNINFO", primary.connection_for_copy(&call.context.node));
    call.channel.progress("running `copy_command`");
    let finished = child::run(&mut command, call.context.deadline)
        .map_err(|error| Failure::system("cannot run `copy_command`", &error))?;
    if !finished.succeeded() {
        let advice = if finished.timed_out { "; raise `start` in `timeouts`" } else { "" };
        return Err(Failure::generic(format!(
            "`copy_command` failed: {}{advice}",
            finished.summary()
        )));
    }
    let Some(system) = replica_report::system(instance) else {
        return Err(Failure::generic(format!(
            "`copy_command` has left no database in {}; it must fill that directory as the user {}",
            instance.configured_datadir.display(),
            instance.user
        )));
    };
    if system != source.system {
        return Err(Failure::generic(format!(
            "`copy_command` has restored another database (system identifier {system}, and {} on the primary); {ADVICE}",
            source.system
        )));
    }
    let control = ControlFile::read(instance, call.context.deadline)?;
    let (timeline, reached) = (control.timeline, control.checkpoint.max(control.recovered));
    let copy = LocalCopy { system, timeline, reached, standby: true };
    if rejoin_method::choose(&copy, source, |_, _| false) != RejoinMethod::Follow {
        return Err(Failure::generic(format!(
            "`copy_command` has restored data at {reached} on timeline {timeline}, which is not in the primary's history; {ADVICE}"
        )));
    }
    files::remove(instance, &instance.datadir.join("postmaster.pid"))?;
    can_catch_up(instance, primary, &control)
}

/// The `restore_command` that the command has written. The standby needs it for WAL that the primary has removed.
pub(super) fn restore_command(instance: &Instance, copy: &Path) -> Option<String> {
    let written = Config::read(instance, &copy.join(settings::AUTO_CONF));
    written.get(RESTORE_COMMAND).map(str::to_owned)
}

/// Without an archive, the primary must still have the WAL that follows the copy's own.
fn can_catch_up(instance: &Instance, primary: &Upstream<'_>, control: &ControlFile) -> Outcome {
    let has_archive =
        launch::config(instance).get(RESTORE_COMMAND).is_some_and(|it| !it.is_empty());
    let Some(segments) = control.segments.filter(|_| !has_archive) else { return Ok(()) };
    let oldest = primary.ask(OLDEST_SEGMENT).ok().and_then(|name| segments.parse(&name));
    let names = files::names(&instance.datadir.join("pg_wal"));
    let own = names.iter().filter_map(|name| segments.parse(name.to_str()?));
    let needed = own.map(|(_, start)| segments.end(start)).max().unwrap_or(control.redo);
    match oldest {
        Some((_, oldest)) if oldest > needed => Err(Failure::generic(format!(
            "the data from `copy_command` need the WAL from {needed} on, and the primary has it only from {oldest} on; \
             set `restore_command`, or take a new backup"
        ))),
        _ => Ok(()),
    }
}

pub(super) const RESTORE_COMMAND: &str = "restore_command";
const ADVICE: &str = "take a new backup of the primary, or correct the command";
const OLDEST_SEGMENT: &str = "SELECT name FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' \
    ORDER BY substr(name, 9) COLLATE \"C\" LIMIT 1";
