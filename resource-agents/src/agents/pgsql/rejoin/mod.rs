//! Turns the local data into a standby of the current primary, before the server starts. The order matters: list the
//! lost transactions, recover, checkpoint the primary, do a dry run, set the marker, rewind. If that fails, take a new copy.

mod base_backup;
mod catch_up;
mod copy_command;
pub(super) mod copy_options;
mod copy_targets;
pub(super) mod new_copy;
pub(super) mod rejoin_method;

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;

use super::data::control_file::ControlFile;
use super::data::side_directory::{OUTDATED, SideDirectory};
use super::data::{files, own_files};
use super::lost_transactions::keep_lost;
use super::replication::other_slots::SlotFiles;
use super::replication::upstream::Upstream;
use super::replication::{peers, replica_report, restore_command};
use super::server::launch::{self, Launch};
use super::server::{programs, settings, takeover};
use super::{Instance, archive, lost_transactions, start};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;
use crm_metadata::replica::Position;
use new_copy::Old;
use rejoin_method::{LocalCopy, RejoinMethod, Source};

/// Call this only while no server runs on the data directory.
pub(super) fn prepare(call: &Call, instance: &Instance) -> Outcome {
    let Some(primary) = &call.context.roles.primary else { return Ok(()) };
    let side = SideDirectory::of(instance);
    if *primary == call.context.node {
        // A primary opens on its own timeline, and a standby waits for its promotion.
        return match side.has_rewind_marker()? {
            false => Ok(()),
            true => Err(Failure::generic(format!(
                "{} is the rest of a rewind or a copy that was cut off, and no primary can open it; let another node be the \
                 primary",
                instance.datadir.display()
            ))),
        };
    }
    Rejoin { call, instance, side }.run(primary)
}

struct Rejoin<'a> {
    call: &'a Call,
    instance: &'a Instance,
    side: SideDirectory<'a>,
}

impl Rejoin<'_> {
    fn run(&self, primary: &str) -> Outcome {
        let (call, instance) = (self.call, self.instance);
        let own = &call.context.node;
        let peer = peers::find(instance, primary)?;
        let remote = Upstream::new(instance, peer, own, call.context.deadline);
        let is_empty = replica_report::is_empty(instance);
        let interrupted = self.side.has_rewind_marker()?;
        let renew = call.context.roles.renew.as_ref();
        let renew = renew.filter(|request| self.side.renewed().as_ref() != Some(request));
        let source = match remote.identify(call.context.roles.system.as_deref()) {
            Ok(source) => source,
            // A former standby may serve its readers, and connects as soon as the primary is up.
            Err(away) if !is_empty && !interrupted && renew.is_none() && self.is_standby() => {
                call.channel.progress(&away.reason);
                return settings::follow(call, instance, &instance.datadir);
            }
            Err(away) => return Err(away),
        };
        let is_foreign = replica_report::system(instance).as_ref() != Some(&source.system);
        if is_foreign {
            takeover::from_primary(instance, &remote)?;
        }
        // After a restore, the log of data that an operator replaces may differ from the primary's before any fork.
        let was_primary = !is_foreign && !interrupted && renew.is_none() && !self.is_standby();
        let archived = match was_primary && self.archives() {
            true => {
                let control = ControlFile::read(instance, call.context.deadline)?;
                let timeline = control.timeline.max(self.newest_history());
                archive::save_queue(instance, &control, timeline, &source)?
            }
            false => Vec::new(),
        };
        self.align(&remote, &source, renew.is_some(), is_foreign)?;
        settings::follow(call, instance, &instance.datadir)?;
        restore_command::note_timeline(instance, source.timeline);
        renew.map_or(Ok(()), |request| self.side.note_renewed(request))?;
        if self.archives() {
            // If this fails, the status checks try again.
            let _ = archive::note_progress(instance, &remote);
        }
        archive::publish(instance, &archived)
    }

    fn archives(&self) -> bool {
        launch::config(self.instance).get("archive_mode").is_some_and(settings::is_enabled)
    }

    /// Makes the data a part of the primary's history: as they are, by a rewind, or by a new copy.
    fn align(
        &self,
        remote: &Upstream<'_>,
        source: &Source,
        renews: bool,
        is_foreign: bool,
    ) -> Outcome {
        let own = &self.call.context.node;
        let is_empty = replica_report::is_empty(self.instance);
        let interrupted = self.side.has_rewind_marker()?;
        let is_stuck = catch_up::give_up_if_stuck(self.call, self.instance)?;
        let is_lost = remote.has_lost_log_for(own)?;
        if is_lost {
            self.side.note_outdated()?;
        }
        let copy =
            |why: &str, old| new_copy::take(self.call, self.instance, (remote, source), why, old);
        let has_log = !self.side.join(OUTDATED).exists();
        remote.keep_log_for(own, !has_log)?;
        let method = match (is_empty, interrupted, has_log || is_foreign) {
            _ if renews => RejoinMethod::Copy("an operator asked for it".to_owned()),
            (true, _, _) => RejoinMethod::Copy("the data directory is empty".to_owned()),
            (_, true, _) => RejoinMethod::Copy("an earlier rewind or copy was cut off".to_owned()),
            (_, _, false) => match self.choose(source)? {
                RejoinMethod::Copy(why) => RejoinMethod::Copy(why),
                RejoinMethod::Follow
                    if is_lost && !is_stuck && catch_up::has_archive(self.instance) =>
                {
                    return catch_up::begin(self.call, self.instance, remote);
                }
                method => {
                    if let RejoinMethod::Rewind { timeline, fork } = method {
                        self.keep_lost(timeline, fork)?;
                    }
                    return copy(
                        "the primary has removed the log that this node needs",
                        Old::Discarded,
                    );
                }
            },
            _ => self.choose(source)?,
        };
        match method {
            RejoinMethod::Follow => {}
            RejoinMethod::Refuse(why) => return Err(Failure::generic(why)),
            RejoinMethod::Copy(why) if is_empty || interrupted => copy(&why, Old::Discarded)?,
            RejoinMethod::Copy(why) if is_foreign => copy(&why, Old::Foreign)?,
            RejoinMethod::Copy(why) => copy(&why, Old::Kept)?,
            RejoinMethod::Rewind { timeline, fork } => {
                self.keep_lost(timeline, fork)?;
                if let Err(failure) = self.rewind(remote, source) {
                    let why = format!("it could not be rewound: {}", failure.reason);
                    copy(&why, Old::Discarded)?;
                }
            }
        }
        Ok(())
    }

    fn is_standby(&self) -> bool {
        self.instance.datadir.join("standby.signal").exists()
    }

    fn choose(&self, source: &Source) -> Result<RejoinMethod, Failure> {
        let deadline = self.call.context.deadline;
        let control = ControlFile::read(self.instance, deadline)?;
        let own = LocalCopy {
            system: control.system.clone(),
            // A standby also fetches the history of a timeline that it cannot follow.
            timeline: control.timeline.max(if self.is_standby() {
                0
            } else {
                self.newest_history()
            }),
            reached: control.checkpoint.max(control.recovered),
            standby: self.is_standby(),
        };
        let beyond =
            |timeline, fork| lost_transactions::is_beyond(self.instance, timeline, fork, deadline);
        let method = rejoin_method::choose(&own, source, beyond);
        if matches!(method, RejoinMethod::Rewind { timeline, fork } if !beyond(timeline, fork)) {
            // An empty list of lost transactions would prove nothing.
            return Ok(RejoinMethod::Copy(
                "this node went on after the fork, and its log of that time is gone".to_owned(),
            ));
        }
        if method == RejoinMethod::Follow && !own.standby && self.is_in_exclusive_backup() {
            // As a standby it would wait for ever for the end of that backup. The label cannot be removed, because the data
            // may be a restored backup, which is corrupt without it.
            return Ok(RejoinMethod::Copy("it ended during an exclusive backup".to_owned()));
        }
        let fork = source.forks.iter().find(|(timeline, _)| *timeline == own.timeline);
        if let (RejoinMethod::Follow, Some((timeline, fork))) = (&method, fork)
            && !control.is_clean()
        {
            cut_torn_record(self.instance, &control, *timeline, *fork)?;
        }
        Ok(method)
    }

    /// Before PostgreSQL 15, `pg_start_backup` writes its label into the live data directory.
    fn is_in_exclusive_backup(&self) -> bool {
        let path = self.instance.datadir.join("backup_label");
        let label = settings::as_owner(self.instance, || fs::read(path)).unwrap_or_default();
        String::from_utf8_lossy(&label).lines().any(|line| line == "BACKUP METHOD: pg_start_backup")
    }

    /// A server that ended soon after its promotion has the new timeline in its log only.
    fn newest_history(&self) -> u32 {
        let names =
            fs::read_dir(self.instance.datadir.join("pg_wal")).into_iter().flatten().flatten();
        let timeline = |name: &str| u32::from_str_radix(name.strip_suffix(".history")?, 16).ok();
        names.filter_map(|entry| timeline(entry.file_name().to_str()?)).max().unwrap_or(0)
    }

    fn keep_lost(&self, timeline: u32, fork: Position) -> Outcome {
        keep_lost::keep(self.call, self.instance, (timeline, fork), || drop(self.recover()))
    }

    fn rewind(&self, remote: &Upstream<'_>, source: &Source) -> Outcome {
        self.recover()?;
        remote.checkpoint(source.timeline)?;
        let tried = self.pg_rewind(remote, true)?;
        if tried.contains("no rewind required") {
            return Err(Failure::generic(
                "pg_rewind considers the timelines identical, but they have diverged",
            ));
        }
        self.side.prepare()?;
        let (instance, deadline) = (self.instance, self.call.context.deadline);
        own_files::save(instance, false, deadline)?;
        files::flush(instance, &self.side.join(own_files::SAVED), deadline)?;
        self.side.set_rewind_marker()?;
        own_files::remove_from_data(instance)?;
        self.call.channel.progress("rewinding to where the primary's timeline began");
        let slots = SlotFiles::read(instance);
        self.pg_rewind(remote, false)?;
        slots.put_back(instance);
        own_files::restore(instance, deadline)
    }

    /// `pg_rewind` would recover too, and remove the very log that it needs next.
    fn recover(&self) -> Outcome {
        let (instance, deadline) = (self.instance, self.call.context.deadline);
        let control = ControlFile::read(instance, deadline)?;
        if control.is_clean() || control.state == "shut down in recovery" {
            return Ok(());
        }
        if self.is_standby() {
            return Err(Failure::generic(
                "it is a standby that has crashed, which only a start could recover",
            ));
        }
        self.call.channel.progress("recovering from the crash");
        let mut command = programs::command(instance, "postgres")?;
        let launch = Launch::of(instance)?;
        launch.make_directories()?;
        command.arg("--single").args(&launch.arguments).envs(launch.environment());
        for setting in ["wal_keep_size=100GB", "archive_mode=off", "synchronous_standby_names="] {
            command.arg("-c").arg(setting);
        }
        command.arg("template1");
        command.envs(start::ignore_stale_pid(instance)?);
        let finished = child::run(&mut command, deadline)
            .map_err(|error| Failure::system("cannot run postgres", &error))?;
        match finished.succeeded() && ControlFile::read(instance, deadline)?.is_clean() {
            true => Ok(()),
            false => Err(Failure::generic(format!("its recovery failed: {}", finished.summary()))),
        }
    }

    fn pg_rewind(&self, remote: &Upstream<'_>, dry: bool) -> Result<String, Failure> {
        let mut command = programs::command(self.instance, "pg_rewind")?;
        command.arg("--target-pgdata").arg(&self.instance.datadir).arg("--no-ensure-shutdown");
        command.arg(format!(
            "--source-server={} dbname='{}'",
            remote.connection, self.instance.database
        ));
        if dry {
            command.arg("--dry-run");
        }
        let finished = child::run(&mut command, self.call.context.deadline)
            .map_err(|error| Failure::system("cannot run pg_rewind", &error))?;
        match finished.succeeded() {
            true => Ok(finished.output),
            false => Err(Failure::generic(finished.summary())),
        }
    }
}

/// Truncates the WAL of this timeline at the fork. The caller knows that no complete record
/// follows.
///
/// A primary that dies while writing a long record leaves the record's beginning in the WAL. As a
/// standby, the server would ask the new primary for the rest for ever. No data page depends on an
/// incomplete record, so the WAL can end before that record.
fn cut_torn_record(
    instance: &Instance,
    control: &ControlFile,
    timeline: u32,
    fork: Position,
) -> Outcome {
    let Some(segments) = control.segments else { return Ok(()) };
    let path = instance.datadir.join("pg_wal").join(segments.name(timeline, fork));
    let cut = settings::as_owner(instance, || {
        // A record begins with its length, and a length of zero is the end of the log.
        let file = File::options().write(true).open(&path)?;
        file.write_all_at(&[0; 4], fork.0 % segments.bytes())?;
        file.sync_data()
    });
    match cut {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(Failure::system(format!("cannot write {}", path.display()), &error))
        }
        _ => Ok(()),
    }
}
