//! Decides from the kernel's description whether a watchdog driver can be relied on (AS4).

use crm_config::UnfitWatchdog;
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// `WDIOF_MAGICCLOSE`: only writing `V` before closing disarms it. Without this option any close
/// does, including that of a dying daemon.
const MAGIC_CLOSE: u32 = 0x0100;
/// `WDIOF_ALARMONLY`: it raises an alarm and does not reset the machine.
const ALARM_ONLY: u32 = 0x0400;

/// Where the kernel describes its watchdogs.
const CLASS: &str = "/sys/class/watchdog";

/// Why a device with these options does not prove that a silent machine was reset.
pub(super) fn unsuitable_reason(options: u32) -> Option<&'static str> {
    if options & ALARM_ONLY != 0 {
        Some("raises an alarm only and never resets the machine")
    } else if options & MAGIC_CLOSE == 0 {
        Some(
            "stops when its device is closed, so that it does not reset a machine whose crmd has died",
        )
    } else {
        None
    }
}

/// Whether the kernel keeps counting even after a magic close (`nowayout`).
pub(super) fn cannot_be_disarmed(device: &Path) -> bool {
    sysfs_folder(device, Path::new(CLASS))
        .is_some_and(|folder| attribute(&folder, "nowayout") == "1")
}

/// Why this watchdog is unreliable or has a drawback. Does not open it, which would arm it.
#[must_use]
pub fn unfit(device: &Path) -> Option<UnfitWatchdog> {
    let (reason, instead) = assess(&sysfs_folder(device, Path::new(CLASS))?)?;
    Some(UnfitWatchdog { device: device.display().to_string(), reason, instead })
}

/// The problem and its remedy.
fn assess(folder: &Path) -> Option<(String, &'static str)> {
    let options = attribute(folder, "options");
    let options = u32::from_str_radix(options.trim_start_matches("0x"), 16).ok();
    let identity = attribute(folder, "identity");
    if let Some(reason) = options.and_then(unsuitable_reason) {
        let reason = format!("its driver ({identity}) {reason}");
        return Some((
            reason,
            "crmd refuses it: configure another watchdog of this machine, or load softdog",
        ));
    }
    (attribute(folder, "nowayout") == "1").then(|| {
        let reason = format!("its driver ({identity}) has nowayout=1: the machine is reset also after a clean stop of crmd");
        (reason, "load the driver with nowayout=0")
    })
}

/// The sysfs folder of a device. `/dev/watchdog` is an alias of the first watchdog; the others are
/// found by device number.
fn sysfs_folder(device: &Path, class: &Path) -> Option<PathBuf> {
    let file = fs::metadata(device).ok().filter(|file| file.file_type().is_char_device())?;
    let (major, minor) = (nix::sys::stat::major(file.rdev()), nix::sys::stat::minor(file.rdev()));
    if (major, minor) == (10, 130) {
        return Some(class.join("watchdog0")).filter(|folder| folder.exists());
    }
    let number = format!("{major}:{minor}");
    let folders = fs::read_dir(class).ok()?.flatten().map(|entry| entry.path());
    folders.into_iter().find(|folder| attribute(folder, "dev") == number)
}

fn attribute(folder: &Path, name: &str) -> String {
    fs::read_to_string(folder.join(name)).unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn as4_only_a_driver_that_resets_after_its_user_died_counts() {
        // softdog, iTCO_wdt and i6300esb: SETTIMEOUT, MAGICCLOSE, KEEPALIVEPING.
        assert_eq!(unsuitable_reason(0x8180), None);
        assert!(
            unsuitable_reason(0x8080)
                .expect("no magic close")
                .contains("stops when its device is closed")
        );
        // mei_wdt.
        assert!(unsuitable_reason(0x8480).expect("alarm only").contains("never resets"));
    }

    #[test]
    fn as4_what_the_kernel_says_of_a_driver_is_read_without_opening_its_device() {
        let dir = TempDir::new();
        let say = |options: &str, nowayout: &str| {
            for (name, text) in [("options", options), ("nowayout", nowayout), ("identity", "x")] {
                fs::write(dir.path().join(name), format!("{text}\n")).expect("write");
            }
            assess(dir.path())
        };
        assert_eq!(say("0x8180", "0"), None);
        assert!(say("0x8480", "0").expect("unfit").0.contains("alarm only"));
        assert!(say("0x8180", "1").expect("a price").0.contains("after a clean stop"));
        // Older kernels lack this attribute; then the driver is queried when it is armed.
        assert_eq!(say("", "0"), None);
    }
}
