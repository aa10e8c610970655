//! The record of a start's mount. The record identifies the mount and the disks even after their
//! names have changed.

use super::MountSpec;
use super::block_devices::{self, Disk, Number};
use super::mountinfo::{Mount, Table};
use crate::contract::Call;
use crate::shared::start_record::StartRecord;

/// A mount made by a start of this or another resource.
#[derive(Debug)]
pub(super) struct RecordedMount {
    id: String,
    facts: [String; 3],
    pub(super) at: String,
    /// The disks of the mount, except disks whose device number has since been reused.
    pub(super) disks: Vec<Number>,
    /// The disks were also mounted elsewhere at the start, so other users may be legitimate.
    pub(super) is_shared: bool,
}

impl RecordedMount {
    /// The record of this resource's last start, unless `device` has changed since.
    pub(super) fn read(call: &Call, spec: &MountSpec) -> Option<RecordedMount> {
        let note = StartRecord::read(&call.context)?;
        let same = note.first(DEVICE) == Some(&spec.source.to_string());
        same.then(|| RecordedMount::parse(&note)).flatten()
    }

    /// Whether this or any other resource has recorded the mount.
    pub(super) fn any_names(call: &Call, mount: &Mount) -> bool {
        let others = StartRecord::of_others(&call.context).into_iter().map(|(_, note)| note);
        let mut all = others.chain(StartRecord::read(&call.context));
        all.any(|note| RecordedMount::parse(&note).is_some_and(|recorded| recorded.names(mount)))
    }

    /// Builds the start record for one of our mounts.
    pub(super) fn note(spec: &MountSpec, table: &Table, mount: &Mount) -> StartRecord {
        let [filesystem, kind, source] = facts(mount);
        let mut note = StartRecord::new()
            .with(DEVICE, &spec.source)
            .with(MOUNT, mount.id)
            .with(AT, mount.at.display())
            .with(FILESYSTEM, filesystem)
            .with(TYPE, kind)
            .with(SOURCE, source);
        let disks =
            if spec.source.is_block_device() { block_devices::below(mount) } else { Vec::new() };
        let has_them =
            |m: &Mount| block_devices::below(m).iter().any(|number| disks.contains(number));
        if table.mounts.iter().any(|other| other.id != mount.id && has_them(other)) {
            note = note.with(SHARED, "before the start");
        }
        for number in &disks {
            note = note.with(DISK, Disk::of(*number).text());
        }
        note
    }

    fn parse(note: &StartRecord) -> Option<RecordedMount> {
        let text = |name| note.first(name).map(str::to_owned);
        let disks: Vec<Disk> = note.all(DISK).filter_map(Disk::parse).collect();
        Some(RecordedMount {
            id: text(MOUNT)?,
            facts: [text(FILESYSTEM)?, text(TYPE)?, text(SOURCE)?],
            at: text(AT)?,
            is_shared: note.first(SHARED).is_some(),
            disks: disks.into_iter().filter(|d| d.is_the_same()).map(|d| d.number).collect(),
        })
    }

    pub(super) fn find<'a>(&self, table: &'a Table) -> Option<&'a Mount> {
        table.mounts.iter().rev().find(|mount| self.names(mount))
    }

    /// True if `mount` is the recorded one. The kernel reuses mount ids, so device, type and source
    /// must match too, and either the mount point or a disk.
    pub(super) fn names(&self, mount: &Mount) -> bool {
        self.id == mount.id.to_string()
            && self.facts == facts(mount)
            && (self.at == mount.at.display().to_string()
                || block_devices::below(mount).iter().any(|number| self.disks.contains(number)))
    }

    /// The source as the mount table listed it.
    pub(super) fn source(&self) -> &str {
        let [.., source] = &self.facts;
        source
    }

    /// The mount id and device number, which identify open files even after a lazy unmount.
    pub(super) fn mount(&self) -> Option<(u64, Number)> {
        let [filesystem, ..] = &self.facts;
        Some((self.id.parse().ok()?, block_devices::parse_number(filesystem)?))
    }
}

/// The disks that other resources have mounted. Bind mounts do not count.
#[derive(Debug)]
pub(super) struct OtherResourceMounts {
    /// Mounts of the same group, which move with this resource.
    of_group: Vec<RecordedMount>,
    /// Mounts of other groups, with the name of the resource.
    of_others: Vec<(String, RecordedMount)>,
}

impl OtherResourceMounts {
    pub(super) fn read(call: &Call) -> OtherResourceMounts {
        let group = |name: &str| name.split('.').next().map(str::to_owned);
        let notes = StartRecord::of_others(&call.context).into_iter();
        let claims = notes.filter_map(|(name, note)| Some((name, RecordedMount::parse(&note)?)));
        let (ours, others): (Vec<_>, Vec<_>) = claims
            .filter(|(_, recorded)| !recorded.disks.is_empty())
            .partition(|(name, _)| group(name) == group(&call.context.instance));
        OtherResourceMounts {
            of_group: ours.into_iter().map(|(_, recorded)| recorded).collect(),
            of_others: others,
        }
    }

    pub(super) fn are_of_group(&self, mount: &Mount) -> bool {
        self.of_group.iter().any(|recorded| recorded.names(mount))
    }

    /// The resource of another group that has mounted it.
    pub(super) fn other(&self, mount: &Mount) -> Option<&str> {
        let found = self.of_others.iter().find(|(_, recorded)| recorded.names(mount));
        found.map(|(name, _)| name.as_str())
    }
}

fn facts(mount: &Mount) -> [String; 3] {
    [block_devices::number_text(mount.device), mount.kind.clone(), mount.source.clone()]
}

const AT: &str = "at";
/// The value of the `device` parameter.
const DEVICE: &str = "device";
const DISK: &str = "disk";
const FILESYSTEM: &str = "filesystem";
const MOUNT: &str = "mount";
const SHARED: &str = "shared";
const SOURCE: &str = "source";
const TYPE: &str = "type";
