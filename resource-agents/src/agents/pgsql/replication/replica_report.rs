//! The attributes that `status` reports about a managed service's data, with or without a running server.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};

use super::standby_name;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::data::wal_end;
use crate::agents::pgsql::queries::server_state::ServerState;
use crate::agents::pgsql::rejoin::rejoin_method;
use crate::agents::pgsql::server::settings;
use crate::contract::{Call, Outcome};
use crm_metadata::replica::{Data, LogEnd, Position};

/// Reports the kind and the system identifier of the data, and the contents of the side directory.
pub(crate) fn report(call: &Call, instance: &Instance) -> Outcome {
    let side = SideDirectory::of(instance);
    let system = system(instance);
    let data = match instance.datadir.join("standby.signal").try_exists() {
        _ if is_empty(instance) => Data::Empty,
        _ if side.has_rewind_marker()? => Data::Rewinding,
        Ok(true) if system.is_some() => Data::Standby,
        Ok(false) if system.is_some() => Data::Primary,
        _ => Data::Unknown,
    };
    call.channel.report(|it| (it.data, it.system) = (Some(data), system));
    let lost = side.lost().iter().map(|(_, list)| list.lines().count() as u64).sum();
    call.channel.report(|it| (it.lost, it.renewed) = (Some(lost), side.renewed()));
    Ok(())
}

/// Reports where the log of a stopped server ends. After a clean shutdown of a primary it also reports
/// the last record: a standby that has that record has everything.
pub(crate) fn report_end(call: &Call, instance: &Instance) {
    let deadline = call.context.deadline.for_probe();
    let Ok(control) = ControlFile::read(instance, deadline) else { return };
    if control.is_clean() {
        call.channel.report(|it| it.stopped_at = Some(control.checkpoint));
    }
    if let Some((timeline, end)) = wal_end::of_stopped(instance, &control, deadline) {
        call.channel.report(|it| (it.timeline, it.end) = (Some(timeline), Some(LogEnd::At(end))));
        report_fork(call, instance, timeline);
    }
}

/// Reports what the cluster needs to know about a running standby, besides its `facts`.
pub(crate) fn report_standby(call: &Call, instance: &Instance, server: i32, facts: &ServerState) {
    if standby_name::is_outdated(call, instance, server) {
        call.channel.report(|it| it.misnamed = true);
    }
    // A standby that has restarted knows only what it has replayed, and may have more on its disk.
    let replayed = facts.replayed.filter(|_| facts.primary.is_none());
    let deadline = call.context.deadline.for_probe();
    let on_disk =
        replayed.and_then(|from| wal_end::after(instance, facts.timeline, from, deadline));
    let known = facts.replayed.map(|end| (facts.timeline, end));
    let Some((timeline, end)) = on_disk.or(known) else { return };
    call.channel.report(|it| {
        it.timeline = (timeline != facts.timeline).then_some(timeline);
        // A failover must not take a lower bound for the end.
        it.end = (on_disk.is_some() || replayed.is_none()).then_some(LogEnd::At(end));
    });
    report_fork(call, instance, timeline);
}

/// Reports where this timeline began.
pub(crate) fn report_fork(call: &Call, instance: &Instance, timeline: u32) {
    call.channel.report(|it| it.fork = forks(instance, timeline).last().map(|(_, fork)| *fork));
}

/// Each earlier timeline in the history of this one, and where it ended.
pub(crate) fn forks(instance: &Instance, timeline: u32) -> Vec<(u32, Position)> {
    let path = instance.datadir.join(format!("pg_wal/{timeline:08X}.history"));
    rejoin_method::forks(
        &settings::as_owner(instance, || fs::read_to_string(path)).unwrap_or_default(),
    )
}

pub(crate) fn is_empty(instance: &Instance) -> bool {
    match fs::read_dir(&instance.datadir) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// The system identifier is the first field of the control file in every version.
pub(crate) fn system(instance: &Instance) -> Option<String> {
    let (path, mut bytes) = (instance.datadir.join("global/pg_control"), [0; 8]);
    settings::as_owner(instance, || File::open(path)?.read_exact(&mut bytes)).ok()?;
    Some(u64::from_ne_bytes(bytes).to_string())
}
