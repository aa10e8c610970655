//! The background work for the archive. `status` starts it and does not wait, because it talks to other machines.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

use super::backlog::published_by;
use super::requeue::{Unarchived, requeued, requeued_path, store_requeued};
use super::{Backlog, READY, note_progress, publish, status_file};
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::queries::server_state::ServerState;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::replication::{peers, replica_report};
use crate::agents::pgsql::server::programs;
use crate::agents::pgsql::{Instance, background};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::{child, procfs, state_files};
use crate::supervised::environment;

/// Starts the worker if there is work. Returns a warning while the backlog is not empty.
pub(crate) fn tend(
    call: &Call,
    instance: &Instance,
    server: i32,
    facts: &ServerState,
) -> Option<String> {
    call.context.roles.primary.as_ref()?;
    let backlog = Backlog::of(instance);
    let waiting = backlog.names();
    let fault = state_files::path(&call.context, "archive-fault").ok()?;
    let age =
        fs::metadata(&fault).and_then(|it| it.modified()).ok().and_then(|at| at.elapsed().ok());
    let drains = !waiting.is_empty() && age.is_none_or(|age| age >= RETRY_AFTER);
    let asks = facts.archiving.filter(|_| facts.primary.is_some()).is_some_and(|segments| {
        !Unarchived::read(instance).is_some_and(|it| it.is_current(segments, facts.position))
    });
    let settles = !facts.standby && requeued_path(instance).exists();
    let worker = Worker { call, instance, server };
    if asks {
        background::run(call, "archive-progress", || worker.ask_primary());
    }
    if settles {
        background::run(call, "archive-queue", || worker.settle_requeued());
    }
    if drains {
        background::run(call, "archive-backlog", || {
            let _ = match worker.drain() {
                Ok(()) => state_files::remove(&fault),
                Err(failure) => state_files::store(&fault, &failure.reason),
            };
            Ok(())
        });
    }
    let why = state_files::load(&fault).ok().flatten();
    Some(format!(
        "the WAL archive may lack {} files from {} on, which a former primary left: {}; they wait in {}",
        waiting.len(),
        waiting.first()?,
        why.as_deref().unwrap_or("they are being archived"),
        backlog.path.display()
    ))
}

struct Worker<'a> {
    call: &'a Call,
    instance: &'a Instance,
    server: i32,
}

impl Worker<'_> {
    fn ask_primary(&self) -> Outcome {
        let primary = self.call.context.roles.primary.as_deref().unwrap_or_default();
        note_progress(self.instance, &self.remote(peers::find(self.instance, primary)?))
    }

    /// Lists the requeued files that the server has archived. If the server fails on a requeued
    /// file, the remaining files are taken out of its queue.
    fn settle_requeued(&self) -> Outcome {
        let instance = self.instance;
        let failed = self.ask(FAILING)?;
        let (backlog, all) = (Backlog::of(instance), requeued(instance));
        let is_queued = |name: &String| status_file(instance, name, READY).exists();
        let (mut queued, mut archived): (Vec<_>, Vec<_>) = all.into_iter().partition(is_queued);
        archived.retain(|name| !backlog.path.join(name).exists());
        publish(instance, &archived)?;
        let blocks = queued.contains(&failed);
        store_requeued(instance, &queued)?;
        while let Some(name) = queued.pop().filter(|_| blocks) {
            backlog.take(&name, true)?;
            store_requeued(instance, &queued)?;
        }
        Ok(())
    }

    /// Archives the backlog. Returns the first fault.
    fn drain(&self) -> Outcome {
        let (instance, backlog) = (self.instance, Backlog::of(self.instance));
        let system = replica_report::system(instance).unwrap_or_default();
        let others = instance.peers.iter().filter(|peer| peer.node != self.call.context.node);
        let lists: Vec<String> =
            others.flat_map(|it| published_by(&self.remote(it), &system)).collect();
        let archived: crm_collections::SortedSet<&str> =
            lists.iter().flat_map(|it| it.lines()).collect();
        let (command, mut faults) = (self.ask("SHOW archive_command")?, Vec::new());
        let mut missing = None;
        for name in backlog.names() {
            let path = backlog.path.join(&name);
            if archived.contains(name.as_str()) {
                files::remove(instance, &path)?;
            } else if backlog.is_missing(&name) {
                missing = Some(Failure::generic(MISSING));
            } else if faults.len() < MAX_FAULTS {
                match self.archive(&command, &name, &path) {
                    Ok(()) => {
                        let _ = publish(instance, &[name]);
                        files::remove(instance, &path)?;
                    }
                    Err(failure) => faults.push(failure),
                }
            }
        }
        missing.or(faults.into_iter().next()).map_or(Ok(()), Err)
    }

    /// Runs `archive_command` with the server's user, directory and environment.
    fn archive(&self, template: &str, name: &str, path: &Path) -> Outcome {
        if template.is_empty() || template == "(disabled)" {
            return Err(Failure::generic(NO_COMMAND));
        }
        let mut command = programs::as_owner(self.instance, "/bin/sh")?;
        let variables = procfs::read_bytes(format!("/proc/{}/environ", self.server))
            .map_err(|error| Failure::system("cannot read the server's environment", &error))?;
        command.env_clear().current_dir(&self.instance.datadir);
        for variable in variables.split(|byte| *byte == 0) {
            let mut parts =
                variable.splitn(2, |byte| *byte == b'=').map(std::ffi::OsStr::from_bytes);
            if let (Some(name), Some(value)) = (parts.next(), parts.next())
                && !environment::is_ours(&name.to_string_lossy())
            {
                command.env(name, value);
            }
        }
        command.arg("-c").arg(expand(template, name, &path.to_string_lossy()));
        let finished = child::run(&mut command, Deadline::after(COMMAND_TIMEOUT))
            .map_err(|error| Failure::system("cannot run archive_command", &error))?;
        match finished.succeeded() {
            true => Ok(()),
            false => Err(Failure::generic(format!(
                "archive_command fails with {}; fix that, or remove the files that the archive has",
                finished.summary()
            ))),
        }
    }

    fn ask(&self, statement: &str) -> Result<String, Failure> {
        let Worker { call, instance, server: pid } = *self;
        Session::new(call, instance, pid, Deadline::after(QUERY_TIMEOUT)).ask(&[statement])
    }

    fn remote(&self, peer: &peers::Peer) -> Upstream<'_> {
        Upstream::new(self.instance, peer, &self.call.context.node, Deadline::after(QUERY_TIMEOUT))
    }
}

fn expand(template: &str, name: &str, path: &str) -> String {
    let parts = template.split("%%").map(|part| part.replace("%f", name).replace("%p", path));
    parts.collect::<Vec<_>>().join("%")
}

/// An `archive_library` cannot be run for the backlog, so its queue stays with the server.
const FAILING: &str =
    "SELECT last_failed_wal FROM pg_stat_archiver WHERE current_setting('archive_command') <> ''";
const MISSING: &str = "this node does not have them all; let the former primary rejoin, or take a new base backup and \
    remove the empty files";
const NO_COMMAND: &str = "there is no archive_command; archive them by hand, and remove them";
const RETRY_AFTER: Duration = Duration::from_secs(3);
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// An archive that is down is not tried with every file.
const MAX_FAULTS: usize = 20;

#[cfg(test)]
mod tests {
    #[test]
    fn placeholders_are_replaced_as_the_server_does() {
        assert_eq!(super::expand("cp %p /a/%f.%%f %x", "N", "d/N"), "cp d/N /a/N.%f %x");
    }
}
