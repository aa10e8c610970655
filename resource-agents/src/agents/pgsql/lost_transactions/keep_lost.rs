//! Before an old primary is overwritten, this keeps the transactions that no other node has: their list, and either
//! a copy of the data or their WAL.

use std::fs;
use std::path::Path;

use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::data::disk_space::{self, Demand, WAL_RESERVE};
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::data::{files, linked_data, wal_end};
use crate::agents::pgsql::rejoin::copy_options::{CopyOptions, KeepLost};
use crate::agents::pgsql::server::settings;
use crate::agents::pgsql::{Instance, lost_transactions};
use crate::contract::{Call, Failure, Outcome};
use crm_metadata::replica::Position;

/// The ending of the directory that holds only the WAL.
pub(super) const WAL_ONLY: &str = "wal";
/// The temporary name of the kept data, until they are complete.
const PART: &str = "lost-part";

/// `recover` runs the crash recovery of the data.
pub(crate) fn keep(
    call: &Call,
    instance: &Instance,
    (timeline, fork): (u32, Position),
    recover: impl FnOnce(),
) -> Outcome {
    let commits = lost_transactions::list(instance, timeline, fork, call.context.deadline)?;
    call.channel.report(|it| it.lost = Some(commits.len() as u64));
    if commits.is_empty() {
        return Ok(());
    }
    let side = SideDirectory::of(instance);
    side.prepare()?;
    side.remove(PART)?;
    let data = side.join(&format!("lost-{timeline}-{}", fork.to_string().replace('/', "-")));
    let (list, wal) = (data.with_extension("txt"), data.with_extension(WAL_ONLY));
    let text: String = commits.iter().map(|line| format!("{line}\n")).collect();
    settings::store_as_owner(instance, &list, &text)?;
    let report = |what: String| {
        let (count, list) = (commits.len(), list.display());
        call.channel.progress(format!(
            "{count} transactions were committed here only: their list is {list}, and {what}"
        ));
    };
    if data.exists() || wal.exists() {
        return Ok(());
    }
    let why_not = match CopyOptions::read(&call.parameters)?.keep_lost {
        KeepLost::Wal => Some("`keep_lost` is `wal`".to_owned()),
        KeepLost::Auto => shortage(instance),
        KeepLost::Data => None,
    };
    let Some(why_not) = why_not else {
        report(format!("the old data are kept in {}", data.display()));
        if !linked_data::links(&instance.datadir).is_empty() {
            // A recovery of the copy could replay a CREATE TABLESPACE, which links to the original again.
            recover();
        }
        return store(call, instance, &data, |part| {
            files::copy(instance, &instance.datadir, part, call.context.deadline)?;
            linked_data::complete_copy(instance, part, call.context.deadline)
        });
    };
    report(format!("only their WAL is kept, in {} ({why_not})", wal.display()));
    store(call, instance, &wal, |part| copy_wal(call, instance, timeline, fork, part))
}

/// A copy must leave the standby room to catch up: a quarter of the data's size.
fn shortage(instance: &Instance) -> Option<String> {
    let (datadir, mut demand) = (&instance.datadir, Demand::default());
    let linked = linked_data::links(datadir).into_iter().map(|it| linked_data::size(instance, &it));
    let bytes = disk_space::used(datadir) + linked.sum::<u64>();
    demand.add(datadir, bytes + bytes / 4 + WAL_RESERVE);
    demand.shortage()
}

/// Copies the segments of this timeline from the fork on.
fn copy_wal(call: &Call, instance: &Instance, timeline: u32, fork: Position, to: &Path) -> Outcome {
    let (from, deadline) = (instance.datadir.join(linked_data::WAL), call.context.deadline);
    let control = ControlFile::read(instance, deadline)?;
    let segments =
        control.segments.ok_or_else(|| Failure::generic("the size of a WAL segment is unknown"))?;
    // Later segments are recycled ones, which hold nothing yet.
    let end = wal_end::of_stopped(instance, &control, deadline).filter(|it| it.0 == timeline);
    let end = end.map_or(Position(u64::MAX), |(_, end)| end.max(fork));
    let wanted = (timeline, segments.start(fork))..=(timeline, end);
    let is_wanted = |name: &&str| segments.parse(name).is_some_and(|it| wanted.contains(&it));
    files::make_directory(instance, to)?;
    let names = files::names(&from);
    let mut names = names.iter().filter_map(|name| name.to_str()).filter(is_wanted);
    names.try_for_each(|name| files::copy(instance, &from.join(name), &to.join(name), deadline))
}

fn store(
    call: &Call,
    instance: &Instance,
    to: &Path,
    fill: impl FnOnce(&Path) -> Outcome,
) -> Outcome {
    let side = SideDirectory::of(instance);
    let part = side.join(PART);
    let filled = fill(&part).and_then(|()| files::flush(instance, &part, call.context.deadline));
    if let Err(failure) = filled {
        side.remove(PART)?;
        return Err(Failure::generic(format!(
            "expected room and time to keep transactions that no other node has: {}; make room, see `keep_lost`, or \
             move the data away by hand and leave an empty directory",
            failure.reason
        )));
    }
    settings::as_owner(instance, || fs::rename(&part, to))
        .map_err(|error| Failure::system(format!("cannot keep {}", part.display()), &error))
}
