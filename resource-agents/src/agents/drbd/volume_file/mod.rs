//! A file that stands in for a backing disk.
//!
//! DRBD's configuration names it by a link to its loop device: `/dev/crm-loop/srv/r0.img` stands for
//! `/srv/r0.img`. The link exists only while the file is the one that was made for the volume.
//!
//! An extended attribute records the file's inode, time of birth and length. A copy, such as one from
//! a backup, has valid metadata and old data, and DRBD could not tell. The file is one byte longer
//! than its device. So it stays too short after a truncation, even if DRBD then writes its last block.

mod loop_device;
mod protection;

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use rustix::fs::{XattrFlags, fsetxattr, lgetxattr};

use self::loop_device::{LoopDevice, SECTOR};
use crate::contract::deadline::Deadline;

const LINKS: &str = "/dev/crm-loop";
const LABEL: &str = "trusted.crm";
/// The unit in which `stat` counts blocks.
const STAT_BLOCK: u64 = 512;

/// The file of a volume, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeFile(PathBuf);

/// Why a file is not the disk of its volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileFault {
    /// Nothing has its name.
    Missing,
    /// Something else has its name.
    Replaced,
    /// It has lost its end, or has not been written to its end yet.
    Shortened,
    /// It is no longer append-only, so another program may have written to it.
    Unprotected,
    /// It cannot be examined, for this reason.
    Unreadable(String),
}

impl VolumeFile {
    /// The file with this absolute path.
    #[must_use]
    pub fn at(path: &str) -> VolumeFile {
        VolumeFile(path.into())
    }

    /// The file that a `disk` of DRBD's configuration stands for, if any.
    #[must_use]
    pub fn behind(disk: &str) -> Option<VolumeFile> {
        disk.strip_prefix(LINKS).filter(|path| path.starts_with('/')).map(VolumeFile::at)
    }

    pub(super) fn among(disks: &[String]) -> Vec<VolumeFile> {
        disks.iter().filter_map(|disk| VolumeFile::behind(disk)).collect()
    }

    /// Whether any file has been attached since the boot.
    pub(super) fn any_attached() -> bool {
        Path::new(LINKS).exists()
    }

    /// Its name in DRBD's configuration.
    #[must_use]
    pub fn disk(&self) -> String {
        format!("{LINKS}{}", self.0.display())
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The length of a file for a device of this size.
    #[must_use]
    pub fn length_for(device_bytes: u64) -> u64 {
        device_bytes.saturating_add(1)
    }

    /// Records that the open file is the volume's, and is complete once it has this length. From
    /// now on it can only be appended to.
    ///
    /// # Errors
    /// The filesystem cannot store that.
    pub fn label(&self, file: &File, length: u64) -> io::Result<()> {
        let label = format!("{length} {}", self.identity(&file.metadata()?));
        let write = || Ok(fsetxattr(file, LABEL, label.as_bytes(), XattrFlags::empty())?);
        protection::lifted(file, write)?;
        file.sync_all()
    }

    /// Returns the size of the device that the file holds. This reads none of its data.
    ///
    /// # Errors
    /// It is not the volume's whole file.
    pub fn check(&self) -> Result<u64, FileFault> {
        let about = fs::symlink_metadata(&self.0).map_err(|error| match error.kind() {
            ErrorKind::NotFound => FileFault::Missing,
            _ => FileFault::Unreadable(error.to_string()),
        })?;
        let unreadable = |error: io::Error| FileFault::Unreadable(error.to_string());
        let label = label_of(&self.0).map_err(unreadable)?;

        let label = label.split_once(' ').filter(|(_, it)| *it == self.identity(&about));
        match label.and_then(|(length, _)| length.parse::<u64>().ok()) {
            None => Err(FileFault::Replaced),
            Some(length) if about.len() < length => Err(FileFault::Shortened),
            Some(_) if !protection::is_intact(&self.0).map_err(unreadable)? => {
                Err(FileFault::Unprotected)
            }
            Some(_) => Ok(about.len() / SECTOR * SECTOR),
        }
    }

    /// The path counts too, so that the files of two volumes cannot change places.
    fn identity(&self, about: &Metadata) -> String {
        let born = about.created().ok().and_then(|it| it.duration_since(UNIX_EPOCH).ok());
        format!("{} {} {}", about.ino(), born.unwrap_or_default().as_nanos(), self.0.display())
    }

    /// The file's length, if it has holes.
    pub(super) fn sparse_length(&self) -> Option<u64> {
        let about = fs::metadata(&self.0).ok()?;
        (about.blocks().saturating_mul(STAT_BLOCK) < about.len()).then_some(about.len())
    }

    /// What is wrong, for the operator.
    #[must_use]
    pub fn describe(&self, fault: &FileFault) -> String {
        let path = self.0.display();
        match fault {
            FileFault::Missing => format!("{path} is missing"),
            FileFault::Replaced => format!("{path} is not the file that was made for the volume"),
            FileFault::Shortened => format!("{path} has been shortened"),
            FileFault::Unprotected => {
                format!("{path} has lost the attribute `a`, so it may have been overwritten")
            }
            FileFault::Unreadable(reason) => format!("{path} cannot be examined: {reason}"),
        }
    }

    /// Gives the file a loop device, unless it has one, and points the link to that. Returns
    /// whether the link has changed.
    ///
    /// # Errors
    /// The file has a fault, or the kernel refuses it. There is then no link to another's device.
    pub fn attach(&self, deadline: Deadline) -> Result<bool, String> {
        let (link, path) = (PathBuf::from(self.disk()), self.0.display());
        let failed = |error: io::Error| format!("cannot attach {path}: {error}");
        let earlier = self.device();
        if earlier.is_none() {
            let _ = fs::remove_file(&link);
        }
        self.check().map_err(|fault| self.describe(&fault))?;
        if earlier.is_some_and(|device| self.is_on(&device)) {
            return Ok(false);
        }

        let file = File::open(&self.0).map_err(failed)?;
        let attach = || LoopDevice::attach(&self.0, deadline);
        let device = protection::lifted(&file, attach).map_err(failed)?;
        if self.device().as_ref() == Some(&device) {
            return Ok(false);
        }

        let _ = fs::remove_file(&link);
        link.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
        std::os::unix::fs::symlink(device.path(), &link).map_err(failed)?;
        Ok(true)
    }

    /// Lets the loop device have the file's present size.
    ///
    /// # Errors
    /// As for [`Self::attach`].
    pub fn attach_whole(&self, deadline: Deadline) -> Result<(), String> {
        self.attach(deadline)?;
        let grown = self.device().map_or(Ok(()), |device| device.fit_to_file(deadline));
        grown.map_err(|error| format!("cannot grow the device of {}: {error}", self.0.display()))
    }

    /// Removes the link and the loop device. A file that was deleted meanwhile is then gone.
    ///
    /// # Errors
    /// The kernel refuses that.
    pub fn release(&self, deadline: Deadline) -> Result<(), String> {
        self.release_after(deadline, || Ok(()))
    }

    /// The same, if `detach` takes it from DRBD. A renamed file is only known by its device until then.
    pub(super) fn release_after(
        &self,
        deadline: Deadline,
        detach: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let device = self.device();
        detach()?;
        let _ = fs::remove_file(self.disk());
        let released = device.map_or(Ok(()), |device| device.detach(deadline));
        released.map_err(|error| format!("cannot release {}: {error}", self.0.display()))
    }

    /// Whether DRBD has the file's loop device as a disk.
    #[must_use]
    pub fn is_in_use(&self) -> bool {
        self.device().is_some_and(|device| device.is_held())
    }

    /// The loop device to which the link points. Its number may have gone to another file since,
    /// and then it does not count. But the volume's own file may have been renamed or deleted.
    fn device(&self) -> Option<LoopDevice> {
        let device = LoopDevice::named(&fs::read_link(self.disk()).ok()?)?;
        let own_end = format!(" {}", self.0.display());
        let is_renamed = || label_of(&device.file()).is_ok_and(|label| label.ends_with(&own_end));
        (self.is_on(&device) || device.is_held() && is_renamed()).then_some(device)
    }

    /// Whether the device has a file of this name, or had it before that was deleted.
    fn is_on(&self, device: &LoopDevice) -> bool {
        let directory = self.0.parent().and_then(|it| it.canonicalize().ok());
        let real = directory.zip(self.0.file_name()).map(|(it, name)| it.join(name));
        real == Some(device.file())
    }
}

/// It is empty if the file has none.
fn label_of(path: &Path) -> io::Result<String> {
    let mut buffer = [0; 512];
    let count = match lgetxattr(path, LABEL, &mut buffer) {
        Err(rustix::io::Errno::NODATA) => 0,
        other => other?,
    };
    Ok(String::from_utf8_lossy(buffer.get(..count).unwrap_or_default()).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    const DEVICE_BYTES: u64 = 1 << 20;

    fn made(directory: &TempDir, name: &str) -> VolumeFile {
        let volume = VolumeFile(directory.join(name));
        let (file, length) =
            (File::create(&volume.0).unwrap(), VolumeFile::length_for(DEVICE_BYTES));
        volume.label(&file, length).unwrap();
        assert_eq!(volume.check(), Err(FileFault::Shortened), "it is not written yet");
        io::copy(&mut io::Read::take(io::repeat(0), length), &mut &file).unwrap();
        volume
    }

    #[test]
    fn i8_only_the_whole_original_file_is_a_disk() {
        if !nix::unistd::geteuid().is_root() {
            return eprintln!("left out: only root may label a file");
        }
        let directory = TempDir::new();
        let succeeds = |script: &str| {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", script]).current_dir(&*directory).status().unwrap().success()
        };

        let volume = made(&directory, "r0");
        assert!(succeeds("cp -a r0 backup"));
        let mishaps = ["cp backup r0", "mv backup r0", "truncate -s 0 r0", "rm r0", "mv r0 away"];
        let possible = mishaps.map(succeeds);
        let afterwards = volume.check();
        assert!(succeeds("chattr -a r0; rm -f r0"));
        assert_eq!((possible, afterwards), ([false; 5], Ok(DEVICE_BYTES)));

        for (change, expected) in [
            ("mv r0 away && mv away r0 && chattr +a r0", Ok(DEVICE_BYTES)),
            ("truncate -s +1M r0 && chattr +a r0", Ok(2 * DEVICE_BYTES)),
            ("cp -a r0 copy && cp -a copy r0", Err(FileFault::Unprotected)),
            ("rm r0", Err(FileFault::Missing)),
            ("cp -a r0 copy && mv copy r0", Err(FileFault::Replaced)),
            ("rm r0 && truncate -s 2M r0", Err(FileFault::Replaced)),
            ("mv r1 r0", Err(FileFault::Replaced)),
            // As when DRBD writes its superblock afterwards.
            ("truncate -s 0 r0 && truncate -s 1M r0", Err(FileFault::Shortened)),
        ] {
            let (volume, _) = (made(&directory, "r0"), made(&directory, "r1"));
            let is_changed = succeeds(&format!("chattr -a r0 r1 && {change}"));
            let found = volume.check();
            assert!(succeeds("chattr -f -a r?; rm -f r?") && is_changed, "{change}");
            assert_eq!(found, expected, "{change}");
        }
    }

    #[test]
    fn only_a_disk_below_the_links_is_a_file() {
        let file = VolumeFile::at("/srv/r0.img");
        assert_eq!(VolumeFile::behind(&file.disk()), Some(file));
        assert_eq!(["/dev/loop0", "/dev/crm-loop0"].map(VolumeFile::behind), [None, None]);
    }
}
