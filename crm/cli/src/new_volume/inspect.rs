//! Finds out whether this node can hold a new volume. It writes to no disk.

use super::file::{self, FileContents};
use super::progress::{PlannedDisk, Progress, Stage, resource_file};
use crate::machine::disks::Disk;
use crate::machine::networks::{OwnAddress, default_interface, own_addresses};
use crate::machine::{entries, host_name, text_of, tool_output};
use crate::setup_checks::drbd_host::{configuration, own_volumes};
use crm_agents::agents::drbd::{VolumeFile, main_file, this_machine};
use crm_agents::confinement::selinux::HandlerFault;
use crm_drbd::conf::{Configuration, Era};
use crm_linux::distribution::Piece;
use crm_linux::mountinfo::Table;
use serde::{Deserialize, Serialize};
use std::path::Path;

const EXISTING_DATA: &str = "to keep its data, see docs/how-to/put-drbd-under-existing-data.md";
const HANDLER: &str = "/usr/lib/crm/crm-fence-peer";

/// The operator's request for this node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Wish {
    pub(crate) name: String,
    pub(crate) node: String,
    /// As DRBD's configuration names it.
    pub(crate) disk: String,
    /// The bytes of a volume in a file.
    #[serde(default)]
    pub(crate) size: Option<u64>,
    pub(crate) mount: Option<String>,
    /// The devices that `cluster.yaml` names.
    pub(crate) reserved: Vec<String>,
    /// For a reinstalled node: its progress if its disk still holds its copy of the volume.
    #[serde(default)]
    pub(crate) former: Option<Box<Progress>>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Inspection {
    pub(crate) host: String,
    pub(crate) disk: PlannedDisk,
    pub(crate) has_drbd_9: bool,
    pub(crate) addresses: Vec<OwnAddress>,
    pub(crate) default_interface: Option<String>,
    pub(crate) used_minors: Vec<u32>,
    pub(crate) used_ports: Vec<u16>,
    /// Of an earlier run for this name.
    pub(crate) progress: Option<Progress>,
    pub(crate) contents: Contents,
    /// The resource file of this name, which the operator may have edited.
    pub(crate) resource_file: Option<String>,
    /// The bytes that its file still lacks, after a step that writes it.
    pub(crate) unwritten: u64,
    pub(crate) refusals: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

/// What the disk holds, unless it is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Contents {
    /// The disk has not been inspected.
    #[default]
    Unknown,
    /// Nothing, or only what an interrupted run has written.
    Blank,
    /// Data without a known signature.
    Unrecognised,
    /// A copy of the volume from before the node was reinstalled.
    FormerCopy,
    /// The volume itself: this node's DRBD configuration says so.
    Volume,
    /// Nothing, because the volume's file is gone. The node then counts as reinstalled.
    LostFile,
}

pub(super) fn inspect(state: &Path, wish: &Wish) -> Result<Inspection, String> {
    let mut found = Inspection {
        host: host_name(),
        disk: PlannedDisk { node: wish.node.clone(), ..PlannedDisk::default() },
        addresses: own_addresses(),
        default_interface: default_interface(),
        progress: Progress::load(state, &wish.name)?,
        resource_file: std::fs::read_to_string(resource_file(&wish.name)).ok(),
        ..Inspection::default()
    };

    let drbd = configuration();
    let known = drbd.clone().unwrap_or_default();
    let checks = [
        found.check_disk(wish, &known),
        wish.mount.as_ref().map_or(Ok(()), |mount| found.check_mount_point(mount)),
        found.check_module(),
        drbd.and_then(|drbd| found.check_files(&wish.name, &drbd)),
    ];
    found.refusals.extend(checks.into_iter().filter_map(Result::err));
    found.warnings.extend(HandlerFault::find().map(|fault| fault.to_string()));
    found.note_used_numbers(&known);
    Ok(found)
}

impl Inspection {
    fn check_disk(&mut self, wish: &Wish, drbd: &Configuration) -> Result<(), String> {
        let (path, in_file) = (&wish.disk, VolumeFile::behind(&wish.disk));
        if let Some(file) = &in_file
            && self.check_file(wish, file)? != FileContents::Whole
        {
            return Ok(());
        }

        let disk = Disk::find(path).map_err(|error| match path.starts_with("/dev/") {
            true => error,
            false => format!("{error}; for a volume in a file, give --size"),
        })?;
        let planned = self.progress.as_ref().map(|it| it.disk().path.clone());
        let planned = in_file.map(|file| file.disk()).or(planned);
        let stable = planned.filter(|it| disk.is_called(it)).or_else(|| disk.stable_path());
        if stable.is_none() {
            self.warnings.push(format!("{path} has no stable name; it may change at a boot"));
        }
        self.disk = PlannedDisk {
            node: wish.node.clone(),
            path: stable.unwrap_or(path.clone()),
            bytes: disk.bytes(),
            serial: disk.serial(),
        };

        let owner = own_volumes(drbd).find_map(|(name, volume)| {
            let mut used = volume.disk.iter().chain(&volume.meta_disk);
            used.any(|it| disk.is_called(it.split([' ', '[']).next().unwrap_or(it))).then_some(name)
        });
        let is_volume = owner.is_some_and(|name| *name == wish.name);
        self.contents = if is_volume { Contents::Volume } else { Contents::Blank };
        if self.progress.as_ref().is_some_and(|it| it.stage >= Stage::HasMetadata) {
            return Ok(());
        }

        if let Some(name) = owner.filter(|_| !(is_volume && self.progress.is_some())) {
            return Err(format!("{path} belongs to the DRBD resource {name}"));
        }
        if wish.reserved.iter().any(|it| disk.is_called(it)) {
            return Err(format!("{path} is named in cluster.yaml; {EXISTING_DATA}"));
        }
        if let Some(former) = wish.former.as_deref().filter(|it| holds_copy(&disk, it)) {
            self.contents = Contents::FormerCopy;
            self.disk = former.disk().clone();
            return check_unused(path, Some(former)).map(drop);
        }
        check_unused(path, self.progress.as_ref())?;
        if self.progress.is_none() && !disk.looks_unused() {
            self.contents = Contents::Unrecognised;
            self.warnings.push(format!("{path} is not blank, though it has no known signature"));
        }
        Ok(())
    }

    fn check_file(&mut self, wish: &Wish, file: &VolumeFile) -> Result<FileContents, String> {
        self.disk.path.clone_from(&wish.disk);
        self.disk.bytes = wish.size.unwrap_or_default();
        let found = file::inspect(file, wish, self.progress.as_ref())?;
        self.contents = Contents::Blank;
        if found == FileContents::Lost {
            (self.contents, self.progress) = (Contents::LostFile, None);
        }
        Ok(found)
    }

    fn check_mount_point(&mut self, mount: &str) -> Result<(), String> {
        if self.contents == Contents::LostFile
            || self.progress.as_ref().is_some_and(|it| it.stage >= Stage::Copying)
        {
            return Ok(());
        }
        let path = std::fs::canonicalize(mount).unwrap_or(mount.into());
        let mounts = Table::read().unwrap_or_default().mounts;
        if let Some(other) = mounts.iter().find(|it| it.at.starts_with(&path)) {
            let (source, at) = (&other.source, other.at.display());
            return Err(format!("{source} is mounted at {at}; choose another --mount"));
        }
        if path.exists() && !path.is_dir() {
            return Err(format!("{mount} is not a directory; choose another --mount"));
        }
        if !entries(path).is_empty() {
            self.warnings.push(format!("{mount} has files, which the volume will hide"));
        }
        Ok(())
    }

    fn check_module(&mut self) -> Result<(), String> {
        crm_linux::child::find_tool("drbdadm")
            .ok_or_else(|| format!("drbdadm is missing; {}", Piece::DrbdTools.remedy()))?;
        if this_machine().loaded.is_none() {
            tool_output("modprobe", &["drbd"]).map_err(|error| {
                format!(
                    "DRBD's module cannot be loaded ({error}); {}. Secure Boot refuses an \
                     unsigned module",
                    Piece::DrbdModule.remedy()
                )
            })?;
        }
        self.has_drbd_9 = this_machine().loaded == Some(Era::Nine);
        Ok(())
    }

    fn check_files(&self, name: &str, drbd: &Configuration) -> Result<(), String> {
        let (main, file) = (main_file(), resource_file(name));
        let is_include =
            |line: &str| line.trim().starts_with("include") && line.contains("drbd.d/*.res");
        if !text_of(&main).lines().any(is_include) {
            return Err(format!("{} lacks the line `include \"drbd.d/*.res\";`", main.display()));
        }
        if self.progress.is_none() && self.contents != Contents::LostFile {
            if let Some(other) = drbd.resources.iter().find(|it| it.name == name) {
                return Err(format!("{} defines {name} already; choose another name", other.place));
            }
            if file.symlink_metadata().is_ok() {
                return Err(format!("{} exists already; choose another name", file.display()));
            }
        }

        // Do not print drbdadm's message: it may quote a line with a shared secret.
        if !drbd.faults.is_empty() && super::drbdadm(&["dump"]).is_err() {
            return Err("DRBD's configuration has errors; `crm drbd check` shows them".to_owned());
        }
        match Path::new(HANDLER).exists() {
            true => Ok(()),
            false => Err(format!("{HANDLER} is missing; install crm's package")),
        }
    }

    fn note_used_numbers(&mut self, drbd: &Configuration) {
        self.used_minors.extend(own_volumes(drbd).filter_map(|(_, volume)| volume.minor));
        self.used_minors.extend(entries("/sys/block").iter().filter_map(|device| {
            device.file_name()?.to_str()?.strip_prefix("drbd")?.parse::<u32>().ok()
        }));

        for resource in &drbd.resources {
            let of_hosts = resource.hosts.iter().filter_map(|host| host.address.as_ref());
            let of_paths = resource.connections.iter().flat_map(|it| &it.addresses).map(|it| &it.1);
            self.used_ports.extend(of_hosts.chain(of_paths).map(|it| it.port));
        }
        for table in ["/proc/net/tcp", "/proc/net/tcp6"].map(text_of) {
            self.used_ports.extend(table.lines().filter_map(|line| {
                let mut words = line.split_whitespace();
                let local = words.nth(1).filter(|_| words.nth(1) == Some(LISTENING))?;
                u16::from_str_radix(local.rsplit(':').next()?, 16).ok()
            }));
        }
    }
}

/// The state of a socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// Whether this is the planned disk, and still has the volume's filesystem and DRBD's metadata.
/// The signatures alone would also fit the other node's disk, if both nodes can see that.
fn holds_copy(disk: &Disk, former: &Progress) -> bool {
    let PlannedDisk { path, bytes, serial, .. } = former.disk();
    let signatures = disk.signatures().unwrap_or_default();
    disk.is_called(path)
        && (disk.bytes(), &disk.serial()) == (*bytes, serial)
        && signatures.iter().any(|it| it.kind == "drbd")
        && signatures.iter().any(|it| it.uuid.as_ref() == Some(&former.plan.filesystem.uuid))
}

/// Repeated before each write, because the disk may have been replaced or put to use since the
/// plan was made. Returns the kinds of the signatures that an earlier run has left.
pub(super) fn check_before_writing(progress: &Progress) -> Result<Vec<String>, String> {
    let PlannedDisk { path, bytes, serial, .. } = progress.disk();
    let disk = Disk::find(path)?;
    if (disk.bytes(), &disk.serial()) != (*bytes, serial) {
        return Err(format!("{path} is no longer the disk that was confirmed"));
    }
    check_unused(path, Some(progress))
}

pub(super) fn check_unused(path: &str, progress: Option<&Progress>) -> Result<Vec<String>, String> {
    let disk = Disk::find(path)?;
    if let Some(user) = disk.user() {
        return Err(format!("{path} {user}; {EXISTING_DATA}"));
    }

    let signatures = disk.signatures()?.into_iter().map(|it| match progress {
        Some(own) if it.uuid.as_ref() == Some(&own.plan.filesystem.uuid) => {
            if own.is_source || own.stage >= Stage::Filled {
                return Ok(it.kind);
            }
            Err(format!("{path} is the other node's disk too; each node needs its own"))
        }
        Some(own) if it.kind == "drbd" && own.stage >= Stage::Filled => Ok(it.kind),
        _ => Err(format!(
            "{path} has the signature of {}; {EXISTING_DATA}; `wipefs --all` discards them",
            it.kind
        )),
    });
    signatures.collect()
}
