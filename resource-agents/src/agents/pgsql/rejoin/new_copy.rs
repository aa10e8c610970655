//! Replaces this node's data with a new copy, from `pg_basebackup` or from the administrator's `copy_command`.

use std::fs;

use super::base_backup;
use super::copy_command::{self, RESTORE_COMMAND};
use super::copy_options::CopyOptions;
use super::copy_targets::CopyTargets;
use super::rejoin_method::Source;
use crate::agents::pgsql::data::side_directory::{NEW, OLD, OUTDATED, SideDirectory};
use crate::agents::pgsql::data::{files, linked_data, own_files};
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::settings;
use crate::agents::pgsql::{Instance, archive};
use crate::contract::{Call, Failure, Outcome};

/// The treatment of the old data after a new copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Old {
    /// They are removed once the new copy streams, or before the copy if there is no room for both.
    Discarded,
    /// The old data are kept, because they may hold transactions that no other node has.
    Kept,
    /// The old data belong to another database. The data are kept, but their settings are not used.
    Foreign,
}

pub(crate) fn take(
    call: &Call,
    instance: &Instance,
    (primary, source): (&Upstream<'_>, &Source),
    why: &str,
    old: Old,
) -> Outcome {
    call.channel.progress(format!("a new copy is needed: {why}"));
    let (side, options) = (SideDirectory::of(instance), CopyOptions::read(&call.parameters)?);
    side.prepare()?;
    // A copy that was cut off cannot be resumed.
    side.remove(NEW)?;
    side.remove(OLD)?;
    own_files::save(instance, old == Old::Foreign, call.context.deadline)?;
    let targets = CopyTargets::of(instance, &options, primary)?;
    let copy = NewCopy { call, instance, side, targets, old };
    copy.make_room()?;
    match options.command {
        Some(script) => copy.by_command(primary, source, script)?,
        None => copy.by_base_backup(primary, options.rate)?,
    }
    copy.targets.forget()?;
    copy.side.remove(OUTDATED)?;
    copy.side.clear_rewind_marker()
}

/// Checks that a copy fits beside the present data.
pub(crate) fn has_room(call: &Call, instance: &Instance, primary: &Upstream<'_>) -> Outcome {
    let options = CopyOptions::read(&call.parameters)?;
    // A status check has little time. The copy itself checks again.
    let Ok(targets) = CopyTargets::of(instance, &options, primary) else { return Ok(()) };
    targets.shortage(true).map_or(Ok(()), |shortage| Err(no_room_for_both(&shortage)))
}

fn no_room_for_both(shortage: &str) -> Failure {
    Failure::generic(format!(
        "no room for a new copy: {shortage}; make room, or remove the old data by hand if nothing in them is needed"
    ))
}

struct NewCopy<'a> {
    call: &'a Call,
    instance: &'a Instance,
    side: SideDirectory<'a>,
    targets: CopyTargets<'a>,
    old: Old,
}

impl NewCopy<'_> {
    fn make_room(&self) -> Outcome {
        let (instance, deadline) = (self.instance, self.call.context.deadline);
        let is_unusable = self.old == Old::Discarded && self.side.has_rewind_marker()?;
        if is_unusable {
            self.discard()?;
        }
        let Some(shortage) = self.targets.shortage(true) else {
            return if is_unusable { Ok(()) } else { self.targets.vacate(true, deadline) };
        };
        if self.old != Old::Discarded {
            return Err(no_room_for_both(&shortage));
        }
        if let Some(shortage) = self.targets.shortage(false) {
            return Err(Failure::generic(format!("no room for a new copy: {shortage}; make room")));
        }
        self.call.channel.progress(format!(
            "removing the old data first, which hold nothing that is needed: {shortage}"
        ));
        files::flush(instance, &self.side.join(own_files::SAVED), deadline)?;
        self.side.set_rewind_marker()?;
        self.discard()
    }

    /// Removes the bulk of the data. The configuration stays, because the next try reads it.
    fn discard(&self) -> Outcome {
        self.targets.vacate(false, self.call.context.deadline)?;
        let parts = ["base", linked_data::WAL, linked_data::TABLESPACES, linked_data::PULLED_IN];
        parts
            .iter()
            .try_for_each(|it| files::remove(self.instance, &self.instance.datadir.join(it)))
    }

    /// The old data stay in use until the copy is complete.
    fn by_base_backup(&self, primary: &Upstream<'_>, rate: Option<u64>) -> Outcome {
        let (call, instance, copy) = (self.call, self.instance, self.side.join(NEW));
        base_backup::take(call, instance, primary, &copy, &self.targets, rate)?;
        // Configure the copy before the swap. Without `standby.signal` it would open as a primary.
        own_files::restore_into_copy(call, instance, &copy)?;
        settings::follow(call, instance, &copy)?;
        self.swap()
    }

    /// The marker keeps the result from being used until it is checked and configured.
    fn by_command(&self, primary: &Upstream<'_>, source: &Source, script: &str) -> Outcome {
        let (call, instance, deadline) = (self.call, self.instance, self.call.context.deadline);
        let datadir = &instance.datadir;
        files::make_directory(instance, &self.side.join(NEW))?;
        files::flush(instance, &self.side.join(own_files::SAVED), deadline)?;
        self.swap()?;
        self.side.set_rewind_marker()?;
        if let Err(failure) = copy_command::run(call, instance, primary, source, script) {
            // The remains may be of a version whose programs this node lacks, so the next try could not start.
            let _ = self
                .discard()
                .and_then(|()| files::clear(instance, datadir))
                .and_then(|()| own_files::restore(instance, deadline));
            return Err(failure);
        }
        self.targets.move_wal_out(datadir, deadline)?;
        let restores = copy_command::restore_command(instance, datadir);
        own_files::restore_into_copy(call, instance, datadir)?;
        if let Some(command) = &restores {
            settings::edit(instance, datadir, &[(RESTORE_COMMAND, Some(command))])?;
        }
        settings::follow(call, instance, datadir)?;
        files::flush(instance, datadir, deadline)
    }

    /// Puts [`NEW`] in the place of the data.
    fn swap(&self) -> Outcome {
        if self.old == Old::Discarded {
            return self.side.swap(OLD);
        }
        let mut names = (1_u32..).map(|number| format!("kept-{number}"));
        let name = names.find(|name| !self.side.join(name).exists()).unwrap_or_default();
        self.side.swap(&name)?;
        let kept = self.side.join(&name);
        if self.old == Old::Foreign {
            // The log of another database must not reach this one's archive.
            let backlog = archive::Backlog::of(self.instance).path;
            let _ =
                settings::as_owner(self.instance, || fs::rename(backlog, kept.join("unarchived")));
        }
        self.call.channel.progress(format!(
            "the old data may hold transactions that no other node has: they are kept in {}",
            kept.display()
        ));
        Ok(())
    }
}
