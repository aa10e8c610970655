//! Volume groups on DRBD that the system activates by itself. On the backing disk, they keep DRBD
//! from attaching it, and writes bypass the replication. On the DRBD device, they block a demotion.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crm_drbd::conf;

use super::config_files::host_name;
use crate::contract::Call;
use crate::contract::deadline::Deadline;
use crate::shared::background_check::BackgroundCheck;
use crate::shared::{child, direct_read, procfs};

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Describes a backing disk that LVM does not ignore. The answer comes from an earlier call,
/// because no status check may wait for that disk.
pub(super) fn missing_filter(call: &Call, config: &conf::Resource) -> Option<String> {
    let (lvm, host) = (child::find_tool("lvm")?, config.host(&host_name())?);
    let check = BackgroundCheck::named(call, "lvm").ok()?;
    if !check.has_ended_within(CHECK_INTERVAL) {
        let mut disks = host.volumes.values().filter_map(|it| it.disk.clone());
        let is_exposed = |disk: &String| is_physical_volume(disk) && is_scanned(&lvm, disk);
        check
            .run(Deadline::after(Duration::ZERO), || disks.find(is_exposed).unwrap_or_default())
            .ok()?;
    }
    let disk = check.result().filter(|it| !it.is_empty())?;
    Some(format!(
        "LVM can activate the volume group on {disk} behind DRBD's back; reject that disk in LVM's \
         `global_filter`, as in docs/layouts/lvm-luks.md"
    ))
}

fn is_physical_volume(disk: &str) -> bool {
    let block = direct_read::first_block(Path::new(disk));
    block.is_ok_and(|it| it.chunks(512).take(4).any(|sector| sector.starts_with(b"LABELONE")))
}

/// LVM is asked, because it has two filters and a devices file, and a disk has many names.
fn is_scanned(lvm: &Path, disk: &str) -> bool {
    let mut command = Command::new(lvm);
    // With the name alone, it leaves the backing disk out as a duplicate of a Primary's device.
    command.args(["pvs", "--all", "--foreign", "--nolocking", "-o", "pv_name,pv_attr"]);
    let deadline = Deadline::after(CHECK_INTERVAL);
    let listed = child::run_for_output(&mut command, deadline, OUTPUT_BYTES_MAX);
    let (Ok((_, names)), Ok(disk)) = (listed, fs::canonicalize(disk)) else { return false };
    names.split_whitespace().any(|name| fs::canonicalize(name).is_ok_and(|it| it == disk))
}

/// Deactivates the logical volumes on a device, such as `drbd0`. The kernel refuses that for those
/// that are in use.
pub(super) fn deactivate_idle_volumes(call: &Call, device: &str) {
    let devices = Path::new("/sys/block");
    for holder in procfs::names(devices.join(device).join("holders")).unwrap_or_default() {
        let read = |file: &str| procfs::read(devices.join(&holder).join(file)).unwrap_or_default();
        let tool = child::find_tool("dmsetup").filter(|_| read("dm/uuid").starts_with("LVM-"));
        let (Some(tool), name) = (tool, read("dm/name")) else { continue };

        deactivate_idle_volumes(call, &holder.to_string_lossy());
        let mut command = Command::new(tool);
        command.args(["remove", name.trim()]);
        if child::run(&mut command, call.context.deadline).is_ok_and(|it| it.succeeded()) {
            call.channel.progress(format!("deactivated the logical volume {}", name.trim()));
        }
    }
}
