//! A block device: its identity, who uses it, and which signatures it carries.

use super::{disk_links, entries, text_of, tool_output};
use crm_linux::mountinfo::Table;
use nix::libc;
use serde::Deserialize;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// DRBD's superblock is the last block of the disk, and has its magic number at this offset.
const DRBD_MAGIC_AT: u64 = 60;
/// A fourth byte gives the version, and says whether the disk was detached cleanly.
const DRBD_MAGIC: [u8; 3] = [0x83, 0x74, 0x02];
const BLOCK: u64 = 4096;

pub struct Disk {
    path: String,
    number: u64,
    /// The device's directory below `/sys`.
    sys: PathBuf,
}

#[derive(Debug, Deserialize)]
pub struct Signature {
    #[serde(rename = "type")]
    pub kind: String,
    pub uuid: Option<String>,
}

impl Disk {
    pub fn find(path: &str) -> Result<Disk, String> {
        let found = fs::metadata(path).map_err(|error| format!("{path}: {error}"))?;
        if !found.file_type().is_block_device() {
            return Err(format!("{path} is not a block device"));
        }
        let number = found.rdev();
        let sys = format!("/sys/dev/block/{}:{}", libc::major(number), libc::minor(number));
        let sys = fs::canonicalize(sys).map_err(|_| format!("{path} leads to no disk"))?;
        Ok(Disk { path: path.to_owned(), number, sys })
    }

    /// Whether this is a name of the disk: a path, or a tag such as `UUID=…`.
    pub fn is_called(&self, name: &str) -> bool {
        let path = match name.split_once('=').filter(|_| !name.starts_with('/')) {
            Some((tag, it)) => {
                format!("/dev/disk/by-{}/{}", tag.to_lowercase(), it.trim_matches('"'))
            }
            None => name.to_owned(),
        };
        // Any other path could be on a filesystem that hangs.
        path.starts_with("/dev/") && Disk::find(&path).is_ok_and(|it| it.number == self.number)
    }

    pub fn bytes(&self) -> u64 {
        text_of(self.sys.join("size")).parse().map_or(0, |sectors: u64| sectors * 512)
    }

    /// The serial number, or an empty string. A partition has the number of its disk.
    pub fn serial(&self) -> String {
        let whole = self.sys.join(if self.sys.join("partition").exists() { ".." } else { "." });
        let mut all = ["serial", "device/serial", "device/vpd_pg80", "device/wwid", "dm/uuid"]
            .into_iter()
            .filter_map(|name| {
                let header = if name.ends_with("pg80") { 4 } else { 0 };
                let bytes = fs::read(whole.join(name)).ok()?.into_iter().skip(header);
                Some(String::from_iter(bytes.filter(u8::is_ascii_graphic).map(char::from)))
            });
        all.find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// A path that leads to the same disk after a reboot, whatever it then contains.
    pub fn stable_path(&self) -> Option<String> {
        let directories = ["mapper", "disk/by-id", "disk/by-partuuid", "disk/by-path"];
        let links = directories.into_iter().flat_map(|it| entries(Path::new("/dev").join(it)));
        let links = links.map(|link| link.display().to_string());
        let own = Vec::from_iter(links.filter(|it| self.is_called(it)));
        disk_links::best(&own, &self.links_of_others()).cloned()
    }

    /// The links that udev has recorded for other block devices, wherever they point now.
    fn links_of_others(&self) -> Vec<String> {
        let own = format!("b{}:{}", libc::major(self.number), libc::minor(self.number));
        let mut links = Vec::new();
        for file in entries("/run/udev/data") {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with('b') && name != own {
                let text = text_of(&file);
                let names = text.lines().filter_map(|line| line.strip_prefix("S:"));
                links.extend(names.map(|link| format!("/dev/{link}")));
            }
        }
        links
    }

    /// Describes how the disk is mounted, now or at boot.
    pub fn mounted(&self) -> Option<String> {
        let device = (libc::major(self.number), libc::minor(self.number));
        let mounts = Table::read().unwrap_or_default().mounts;
        let mount = mounts.iter().find(|it| it.device == device || self.is_called(&it.source));
        let now = mount.map(|it| format!("is mounted at {}", it.at.display()));
        now.or_else(|| self.listed_in("/etc/fstab", 0))
    }

    /// Describes what uses the disk, so that nothing else may. The disk's contents do not count
    /// here.
    pub fn user(&self) -> Option<String> {
        let name = |path: &Path| path.file_name().unwrap_or_default().display().to_string();
        let holder = || entries(self.sys.join("holders")).pop();
        let partition = || entries(&self.sys).into_iter().find(|it| it.join("partition").exists());
        let is_below = |it: &PathBuf| self.is_called(&text_of(it.join("loop/backing_file")));
        let loop_device = || entries("/sys/block").into_iter().find(is_below);

        self.mounted()
            .or_else(|| self.listed_in("/etc/crypttab", 1))
            .or_else(|| self.listed_in("/proc/swaps", 0))
            .or_else(|| holder().or_else(loop_device).map(|it| format!("is held by {}", name(&it))))
            .or_else(|| partition().map(|it| format!("has the partition {}", name(&it))))
            .or_else(|| name(&self.sys).starts_with("drbd").then(|| "is a DRBD device".to_owned()))
            .or_else(|| (text_of(self.sys.join("ro")) == "1").then(|| "is read-only".to_owned()))
            .or_else(|| self.process())
            .or_else(|| {
                let exclusive =
                    File::options().read(true).custom_flags(libc::O_EXCL).open(&self.path);
                exclusive.err().map(|error| format!("cannot be opened exclusively: {error}"))
            })
    }

    fn listed_in(&self, file: &str, column: usize) -> Option<String> {
        let text = text_of(file);
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let mut names = lines.filter_map(|line| line.split_whitespace().nth(column));
        names.any(|name| self.is_called(name)).then(|| format!("is listed in {file}"))
    }

    /// A virtual machine or a database may use a raw disk without claiming it.
    fn process(&self) -> Option<String> {
        crm_linux::procfs::pids().ok()?.into_iter().find_map(|pid| {
            let mut files = entries(format!("/proc/{pid}/fd")).into_iter().flat_map(fs::read_link);
            files.find(|file| self.is_called(&file.to_string_lossy()))?;
            // Ignore udev, which opens a disk after every change.
            let program = text_of(format!("/proc/{pid}/comm"));
            (!program.contains("udev")).then(|| format!("is open in process {pid} ({program})"))
        })
    }

    pub fn signatures(&self) -> Result<Vec<Signature>, String> {
        #[derive(Default, Deserialize)]
        struct Listing {
            signatures: Vec<Signature>,
        }
        let listing = match tool_output("wipefs", &["--no-act", "--json", &self.path])?.trim() {
            "" => Listing::default(),
            json => serde_json::from_str(json).map_err(|error| format!("wipefs: {error}"))?,
        };

        // libblkid knows neither SBD nor, in older versions, the metadata of a DRBD that crashed.
        let mut all = listing.signatures;
        let last_block = (self.bytes() / BLOCK).saturating_sub(1) * BLOCK;
        let others: [(&str, u64, &[u8]); 3] = [
            ("sbd", 0, b"SBD_SBD_"),
            ("drbd", last_block + DRBD_MAGIC_AT, &DRBD_MAGIC),
            ("external drbd", DRBD_MAGIC_AT, &DRBD_MAGIC),
        ];
        for (kind, offset, magic) in others {
            if self.read(offset, magic.len())? == magic {
                all.push(Signature { kind: kind.to_owned(), uuid: None });
            }
        }
        Ok(all)
    }

    /// Whether its first mebibyte has only zeros.
    pub fn looks_unused(&self) -> bool {
        self.read(0, 1 << 20).is_ok_and(|bytes| bytes.iter().all(|byte| *byte == 0))
    }

    fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>, String> {
        let mut bytes = vec![0; length];
        let read = File::open(&self.path).and_then(|file| file.read_exact_at(&mut bytes, offset));
        read.map(|()| bytes).map_err(|error| format!("{} cannot be read: {error}", self.path))
    }
}
