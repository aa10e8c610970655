//! Checks that the disk answers. Its device file and the page cache outlast a lost path.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_linux::mountinfo::Mount;
use nix::libc;

use super::{MountSpec, block_devices, source};
use crate::contract::deadline::Deadline;
use crate::contract::silence::Silent;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::background_check::BackgroundCheck;
use crate::shared::direct_read;

/// A slow read still counts in the next status check, which comes within three seconds.
const LATE_ANSWER_COUNTS_FOR: Duration = Duration::from_secs(4);
const DRBD_WAIT: Duration = Duration::from_millis(50);

/// A fault is external: a restart would not help, and the other nodes may have it too. A read that
/// hangs may only be waiting for a path failover.
pub(super) fn check_mounted(call: &Call, spec: &MountSpec, mount: &Mount) -> Outcome {
    let disks = block_devices::below(mount);
    let mut devices = Vec::from_iter(disks.iter().copied().filter_map(block_devices::node));
    if !announce(call, spec, mount) {
        if spec.source.is_block_device() {
            show_error_to_drbd(call, &disks, &devices);
        }
        return Ok(());
    }

    let lost = |fault: Failure| {
        let verb = if fault.silent.is_some() { "waits for" } else { "has lost" };
        let reason = format!("{} {verb} its disk: {} {fault}", spec.at.display(), spec.source);
        Failure { reason, ..fault }.outside()
    };
    if !disks.into_iter().any(block_devices::exists) {
        // If it is back under another number, a restart does help.
        devices = vec![spec.source.resolve().map_err(|_| lost(Failure::generic("is gone")))?];
    }
    match fault(call, "read", &devices, call.context.probe_deadline()) {
        Ok(found) => found.map(lost).map_or(Ok(()), Err),
        Err(error) => {
            let text = format!(
                "the disk {} cannot be checked: {error}; check the free memory and the space in {}",
                spec.source,
                call.context.state_dir.display()
            );
            call.channel.attribute("degraded", text);
            Ok(())
        }
    }
}

/// DRBD may suspend its I/O, so its agent is the judge. But DRBD notices a dead disk only through a
/// request. It gets one only if a backing disk has failed to read: a request that hangs in DRBD
/// never ends, even after a forced detach, and would keep the group from stopping.
fn show_error_to_drbd(call: &Call, disks: &[block_devices::Number], devices: &[PathBuf]) {
    let read = || {
        let backing = Vec::from_iter(disks.iter().copied().flat_map(block_devices::below_drbd));
        let can_read = |disk: &block_devices::Number| {
            block_devices::node(*disk).is_some_and(|it| direct_read::first_block(&it).is_ok())
        };
        if backing.is_empty() || !backing.iter().all(can_read) {
            devices.iter().for_each(|it| drop(direct_read::first_block(it)));
        }
        String::new()
    };
    if let Ok(check) = BackgroundCheck::named(call, "read") {
        let _ = check.run(Deadline::after(DRBD_WAIT), read);
    }
}

/// Tells the daemon if `status` reports the faults of this mount's disk, and returns whether so.
pub(super) fn announce(call: &Call, spec: &MountSpec, mount: &Mount) -> bool {
    let disks = block_devices::below(mount);
    let reports = spec.source.is_block_device()
        && !disks.is_empty()
        && !disks.into_iter().any(block_devices::is_on_drbd);
    if reports {
        call.channel.attribute("reads_disk", "yes");
    }
    reports
}

/// A DRBD Secondary is never opened, because that can keep its peer from being promoted.
pub(super) fn check_unmounted(call: &Call, spec: &MountSpec, device: PathBuf) -> Outcome {
    let number = spec.source.is_block_device().then_some(&device);
    if number.and_then(|it| source::device_number(it)).is_none_or(block_devices::is_on_drbd) {
        return Ok(());
    }
    let found = fault(call, "standby-read", &[device], call.context.deadline.for_probe());
    let Ok(Some(why)) = found else { return Ok(()) };
    let text = format!("{} {why}; check this node's path to the disk", spec.source);
    Err(Failure::generic(text).outside())
}

/// One device that answers is enough, because btrfs may be a mirror. An error means that the read
/// could not be tried.
fn fault(
    call: &Call,
    name: &str,
    devices: &[PathBuf],
    deadline: Deadline,
) -> io::Result<Option<Failure>> {
    let check = BackgroundCheck::named(call, name)?;
    if !check.has_ended_within(LATE_ANSWER_COUNTS_FOR) {
        check.forget_result();
        let read = || {
            let errors: Option<Vec<String>> = devices.iter().map(|it| read_error(it)).collect();
            errors.and_then(|mut all| all.pop()).unwrap_or_default()
        };
        if !check.run(deadline, read)? {
            return Ok(Some(Failure::generic("does not answer").silent(Silent::Disk)));
        }
    }
    let error = check.result().ok_or_else(|| io::Error::other("the result was not stored"))?;
    check.forget_result();
    Ok((!error.is_empty()).then(|| Failure::generic(error)))
}

/// Other errors, such as a missing permission or a SCSI reservation, do not show a fault of the
/// path.
fn read_error(device: &Path) -> Option<String> {
    use libc::{EIO, ENODEV, ENOLINK, ENOMEDIUM, ENXIO, EREMOTEIO, ETIMEDOUT};
    let error = direct_read::first_block(device).err()?;
    if error.kind() == io::ErrorKind::UnexpectedEof {
        return Some("cannot be read: it has no blocks".to_owned());
    }
    let faults = [EIO, ENODEV, ENOLINK, ENOMEDIUM, ENXIO, EREMOTEIO, ETIMEDOUT];
    faults.contains(&error.raw_os_error()?).then(|| format!("cannot be read: {error}"))
}
