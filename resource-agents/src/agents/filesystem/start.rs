//! Start: run fsck, mount, and record what was mounted.

use super::disk_probe;
use std::fs;

use super::identity::FoundMount;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::{OtherResourceMounts, RecordedMount};
use super::source::Source;
use super::{MountSpec, fsck, health, mount, status, stop};
use crate::contract::{Call, Failure, Outcome, Watch};

pub(super) fn start(call: &Call, spec: &MountSpec) -> Outcome {
    let table = Table::read()?;
    let in_use = |other: &Mount, why: &str| {
        Err(Failure::generic(format!(
            "{} is in use: {} is mounted there, expected {}{why}; unmount it first",
            spec.at.display(),
            other.source,
            spec.source
        )))
    };
    match spec.find(&table, RecordedMount::read(call, spec).as_ref()) {
        // The daemon starts only what it has found stopped. So this mount was made while the group
        // may have run elsewhere, and its cache may be stale.
        FoundMount::Ours(_) if spec.source.is_block_device() && is_called_by_the_daemon() => {
            call.channel.progress(format!("{} is mounted already; unmounting it", spec.source));
            stop::stop(call, spec)?;
        }
        FoundMount::Ours(found) => return mounted_already(call, spec, &table, found),
        FoundMount::Other(other) => return in_use(other, ""),
        FoundMount::Unclear(other, why) => return in_use(other, &format!(" ({why})")),
        FoundMount::Nothing => {}
    }
    let device = spec.source.resolve()?;
    check_not_mounted_elsewhere(call, spec)?;
    spec.check_mount_point()?;
    if !spec.at.exists() {
        let created = match matches!(spec.source, Source::Bind(_)) && device.is_file() {
            true => fs::write(&spec.at, ""),
            false => fs::create_dir(&spec.at),
        };
        created.map_err(|error| {
            Failure::system(format!("cannot create the mount point {}", spec.at.display()), &error)
        })?;
        call.channel.progress(format!("created the mount point {}", spec.at.display()));
    }
    spec.check_tools()?;
    mount::load_type(&spec.kind, call.context.deadline)?;
    if spec.source.is_block_device() {
        fsck::run(call, spec.fsck, &spec.kind, &device)?;
        mount::flush(&device)?;
    }
    mount::mount(spec, &device, call.context.deadline)?;
    let table = Table::read()?;
    if let Some(made) = table.mounts.iter().rev().find(|mount| mount.at == spec.at) {
        RecordedMount::note(spec, &table, made).with_mount_time().write(call);
        disk_probe::announce(call, spec, made);
    }
    mount::set_propagation(spec)?;
    call.channel.watch(Watch::Mount(spec.at.clone()));
    Ok(())
}

fn is_called_by_the_daemon() -> bool {
    std::env::var_os("CRM_OPERATION").is_some()
}

fn check_not_mounted_elsewhere(call: &Call, spec: &MountSpec) -> Outcome {
    let Some(disks) = spec.disks(&Table::read()?, None) else { return Ok(()) };
    let Some(users) = disks.unmanaged_users(&OtherResourceMounts::read(call))? else {
        return Ok(());
    };
    Err(Failure::generic(format!(
        "{} is already {}; a second mount would share a cache that may be stale, so unmount it first",
        spec.source,
        users.describe()
    )))
}

fn mounted_already(call: &Call, spec: &MountSpec, table: &Table, found: &Mount) -> Outcome {
    let at = found.at.display();
    if found.at != spec.at {
        return Err(Failure::generic(format!(
            "{} is mounted at {at} already, expected it at {}; unmount it first",
            spec.source,
            spec.at.display()
        )));
    }
    status::check_not_covered(spec, table, found)?;
    health::check(spec, found, call.context.probe_deadline()).map_err(|trouble| {
        Failure::generic(format!("{at} is mounted already and {trouble}; unmount it first"))
    })?;
    call.channel.progress(format!("{at} is mounted already"));
    RecordedMount::note(spec, table, found).write(call);
    call.channel.watch(Watch::Mount(spec.at.clone()));
    Ok(())
}
