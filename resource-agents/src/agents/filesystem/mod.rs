//! `filesystem`: a filesystem that is mounted where its group runs.
//!
//! Start runs fsck and mounts. Stop signals the users of exactly this mount in steps, unmounts and
//! flushes. Every call that may block in the kernel runs in a child process with a deadline.

mod bind;
mod block_devices;
mod can_stop;
mod data_owners;
mod disk_probe;
mod evict_users;
mod fsck;
mod health;
mod identity;
mod mount;
mod mount_point;
mod mount_queries;
mod nfs_server;
mod options;
mod other_mounts;
mod prepare;
mod recorded_mount;
mod signal_steps;
mod source;
mod start;
mod status;
mod stop;
mod users;

use crate::metadata::{
    CAN_STOP, ClaimKind, Kind, MetaData, PREPARE, Parameter, READ_DISK, RELEASE_NFS,
};
use std::path::{Component, PathBuf};

use crm_linux::mountinfo;

use crate::contract::{Action, Agent, Call, Failure, Outcome, Parameters};
use crate::shared::child;
use identity::FoundMount;
pub(crate) use mount_queries::{
    check_on_mount, mount_kernel_filesystem, mounted_kind, resolved_mount_point,
};
use mountinfo::{Mount, Table};
use options::Options;
use other_mounts::Disks;
use recorded_mount::RecordedMount;
use signal_steps::Step;
pub(crate) use signal_steps::signal_by_name;
use source::Source;

pub(crate) struct Filesystem;

impl Agent for Filesystem {
    const NAME: &str = "filesystem";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A filesystem that is mounted where its group runs".to_owned(),
            long_description:
                "Mounts a block device (by path, LABEL= or UUID=), a network filesystem, a bind mount \
             or a tmpfs. The mount point is created if its parent exists. Stop terminates the \
             processes that use this mount or a mount below it, unmounts and flushes the device. \
             It never unmounts lazily."
                    .to_owned(),
            primary: None,
            parameters: vec![
                Parameter::new(
                    "device",
                    Kind::String,
                    "A block device, LABEL=x or -Lx, UUID=x or -Ux, host:/path, a directory (bind), \
                     or `tmpfs`",
                ).claim(ClaimKind::Device)
                .required(),
                Parameter::new("at", Kind::Path, "The mount point").claim(ClaimKind::MountPoint).required().unique(),
                Parameter::new(
                    "type",
                    Kind::String,
                    "The filesystem's type; needed except for bind, tmpfs and host:/path",
                ),
                Parameter::new("options", Kind::String, "Mount options, as in fstab"),
                Parameter::new(
                    "fsck",
                    Kind::String,
                    "Whether to run fsck before mounting: `auto` (only for ext filesystems that have \
                 no journal or report errors), `never` or `force`",
                )
                .default("auto")
                .values(&["auto", "never", "force"]),
                Parameter::new(
                    "force_unmount",
                    Kind::String,
                    "How to terminate the users of the mount: SIGNAL=WAIT steps, or `never`",
                )
                .default("term=5s kill=5s"),
            ],
            actions: MetaData::usual_actions_and(&[CAN_STOP, PREPARE, READ_DISK, RELEASE_NFS]),
            never_stateless: true,
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        let spec = as_written(parameters)?;
        if spec.kind == "auto" {
            return Err(Failure::configured(
                "`type` must name the filesystem's type, such as ext4 or xfs: it is not detected",
            ));
        }
        let needs_a_disk =
            matches!(&*spec.kind, "ext2" | "ext3" | "ext4" | "xfs" | "btrfs" | "vfat");
        if let (true, Source::Virtual(name)) = (needs_a_disk, &spec.source) {
            return Err(Failure::configured(format!(
                "`device` must be an absolute path, LABEL=x or UUID=x, found {name:?}"
            )));
        }
        if spec.at.components().all(|part| part == Component::RootDir) {
            return Err(Failure::configured("`at` cannot be the root directory"));
        }
        Ok(())
    }

    fn run(call: &Call) -> Outcome {
        let spec = spec(&call.parameters)?;
        match call.action {
            Action::MetaData => Ok(()),
            Action::Validate => validate(call, &spec).and_then(|()| data_owners::compare(&spec)),
            Action::Start => start::start(call, &spec).map(|()| {
                data_owners::record(call, &spec);
                data_owners::report(call);
            }),
            Action::Stop => {
                prepare::await_sync(call);
                stop::stop(call, &spec).map(|()| data_owners::forget(call))
            }
            Action::Status => status::status(call, &spec).map(|()| data_owners::report(call)),
        }
    }

    fn run_optional(action: &str, call: &Call) -> Outcome {
        let spec = spec(&call.parameters)?;
        match action {
            PREPARE => prepare::prepare(call, &spec),
            READ_DISK => disk_probe::check_unmounted(call, &spec, spec.source.resolve()?),
            RELEASE_NFS => {
                let table = Table::read()?;
                if let FoundMount::Ours(mount) = spec.find(&table, None) {
                    nfs_server::release(call, &table.tree(mount));
                }
                Ok(())
            }
            _ => can_stop::can_stop(call, &spec),
        }
    }
}

/// The resource as configured.
#[derive(Debug)]
struct MountSpec {
    source: Source,
    at: PathBuf,
    kind: String,
    options: Options,
    fsck: fsck::When,
    steps: Vec<Step>,
}

fn spec(parameters: &Parameters) -> Result<MountSpec, Failure> {
    let spec = as_written(parameters)?;
    Ok(MountSpec { at: mount_point::resolve(&spec.at, &Table::read()?)?, ..spec })
}

/// Without following the links on this machine.
fn as_written(parameters: &Parameters) -> Result<MountSpec, Failure> {
    let options = Options::parse(parameters.text("options").unwrap_or_default());
    let source = Source::parse(parameters.required("device")?, parameters.text("type"), &options);
    let kind = match (parameters.text("type"), &source) {
        (_, Source::Bind(_)) => "none".to_owned(),
        (Some(kind), _) => kind.to_owned(),
        (None, Source::Network(_)) => "nfs".to_owned(),
        (None, Source::Virtual(name)) => name.clone(),
        (None, Source::Device(_) | Source::Label(_) | Source::Uuid(_)) => {
            return Err(Failure::configured(
                "`type` is required for a block device, such as ext4 or xfs",
            ));
        }
    };
    if kind.contains(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c)) {
        return Err(Failure::configured(format!("`type` is not a filesystem type: {kind:?}")));
    }
    Ok(MountSpec {
        source,
        at: PathBuf::from(parameters.required("at")?),
        kind,
        options,
        fsck: fsck::When::parse(parameters.text("fsck").unwrap_or_default()),
        steps: signal_steps::parse(parameters.text("force_unmount").unwrap_or_default())
            .map_err(Failure::configured)?,
    })
}

fn validate(call: &Call, spec: &MountSpec) -> Outcome {
    if call.can_check(&spec.at) {
        spec.check_mount_point()?;
    }
    spec.check_tools()?;
    if matches!(&spec.source, Source::Bind(path) | Source::Device(path) if !call.can_check(path)) {
        return Ok(());
    }
    bind::check_is_no_link_back(spec)?;
    bind::check_mount_point_is_free(call, spec)?;
    let may_be_absent = call.context.absent.device && spec.source.is_block_device();
    match spec.source.resolve() {
        Err(failure) if may_be_absent && failure.exit == crate::contract::Exit::Installed => {
            call.report_unchecked(format_args!("an earlier resource provides {}", spec.source));
            Ok(())
        }
        found if may_be_absent => found.map(|_| ()),
        found => disk_probe::check_unmounted(call, spec, found?),
    }
}

impl MountSpec {
    /// The disks of the filesystem, from the first available source: the mount, the record of the
    /// start, or the configuration.
    fn disks(&self, table: &Table, recorded: Option<&RecordedMount>) -> Option<Disks> {
        if !self.source.is_block_device() {
            return None;
        }
        let mounted = match self.find(table, recorded) {
            FoundMount::Ours(mount) => block_devices::below(mount),
            _ => Vec::new(),
        };
        let known = [mounted, recorded.map(|recorded| recorded.disks.clone()).unwrap_or_default()];
        let numbers = known.into_iter().find(|numbers| !numbers.is_empty()).or_else(|| {
            let device = self.source.resolve().ok()?;
            Some(block_devices::with_btrfs_members(source::device_number(&device)?))
        });
        let recorded_at = recorded.map(|recorded| PathBuf::from(&recorded.at));
        Some(Disks {
            numbers: numbers.unwrap_or_default(),
            kind: self.kind.clone(),
            places: [self.at.clone()].into_iter().chain(recorded_at).collect(),
        })
    }

    /// True if the mount has the configured type, allowing for the kernel's name `fuseblk`.
    fn has_type_of(&self, mount: &Mount) -> bool {
        mount.kind == self.kind || mount.kind == "fuseblk" && mount::needs_helper(&self.kind)
    }

    fn check_mount_point(&self) -> Outcome {
        if self.at.is_dir() || matches!(self.source, Source::Bind(_)) && self.at.is_file() {
            return Ok(());
        }
        if self.at.exists() {
            return Err(Failure::configured(format!(
                "the mount point {} is not a directory",
                self.at.display()
            )));
        }
        match self.at.parent() {
            Some(parent) if parent.is_dir() => Ok(()),
            _ => Err(Failure::configured(format!(
                "the mount point {} cannot be created: its parent directory is missing",
                self.at.display()
            ))),
        }
    }

    /// Checks that the programs this resource needs are installed.
    fn check_tools(&self) -> Outcome {
        let needed: Option<String> = if mount::needs_helper(&self.kind) {
            Some(format!("mount.{}", self.kind))
        } else {
            (self.fsck == fsck::When::Force && self.source.is_block_device())
                .then(|| format!("fsck.{}", self.kind))
        };
        match needed {
            Some(tool) if child::find_tool(&tool).is_none() => {
                Err(Failure::installed(format!("the program {tool} is needed and not installed")))
            }
            _ => Ok(()),
        }
    }
}
