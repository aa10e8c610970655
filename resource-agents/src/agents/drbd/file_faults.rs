//! Attaches the files of a resource, and makes a failed disk of one that is missing, replaced or
//! shortened.

use crm_drbd::health::{Condition, Effect};
use crm_drbd::state::Disk;
use crm_drbd::{Resource, conf};

use super::config_files;
use super::tools::Tools;
use super::volume_file::{FileFault, VolumeFile};
use crate::contract::Call;

const HOW_TO: &str = "see docs/how-to/replace-a-drbd-disk.md";

/// The faults of the files that DRBD has as its disks.
#[derive(Debug, Default)]
pub(super) struct FileFindings {
    /// Why the copy has lost data, although DRBD may call it up to date.
    pub(super) damage: Option<String>,
    pub(super) risks: Vec<Condition>,
}

/// Gives each file its loop device. Returns why one of them cannot have it.
pub(super) fn attach_files(call: &Call, tools: &Tools, name: &str) -> Option<String> {
    let files = VolumeFile::among(&config_files::own_disks(name));
    let errors = files.iter().filter_map(|file| match file.attach(call.context.deadline) {
        Ok(is_new) => {
            // If the file has grown since DRBD last had it, this moves the metadata to its end.
            // Otherwise it fails.
            let _ = is_new.then(|| tools.drbdadm("check-resize", name));
            None
        }
        Err(reason) => Some(format!("{reason}; {HOW_TO}")),
    });
    Vec::from_iter(errors).into_iter().next()
}

/// A file that has lost its name still has the data until its device goes. So DRBD keeps it for as
/// long as it is the only good copy.
pub(super) fn check_attached(
    call: &Call,
    tools: &Tools,
    resource: &Resource,
    config: Option<&conf::Resource>,
) -> FileFindings {
    let name = &resource.name;
    let mut peer_disks = resource.peer_copies().map(|copy| &copy.disk).peekable();
    let has_other_copy = peer_disks.peek().is_some() && peer_disks.all(|it| *it == Disk::UpToDate);
    let files = VolumeFile::among(&config.map(config_files::disks_of).unwrap_or_default());

    let mut found = FileFindings::default();
    for file in files.iter().filter(|file| file.is_in_use()) {
        let fault = match file.check() {
            Ok(_) => {
                found.risks.extend(holes(file));
                continue;
            }
            // That shows no fault of the file, and DRBD itself handles errors of the disk.
            Err(FileFault::Unreadable(_)) => continue,
            Err(fault) => fault,
        };

        let (what, has_data) = (file.describe(&fault), fault != FileFault::Shortened);
        if has_data && !has_other_copy {
            found.risks.push(Effect::Risk.because(format!(
                "{what}, and a reboot of this node would lose its copy of {name}; {HOW_TO}"
            )));
            continue;
        }
        // DRBD refuses this if a Primary would be left without data.
        let detach = || tools.drbdadm("detach", name).map_err(|it| it.into_failure(name).reason);
        if file.release_after(call.context.deadline, detach).is_ok() {
            call.channel.progress(format!("{what}, so the disk of {name} is detached"));
        }
        found.risks.push(Effect::Risk.because(format!("{what}; {HOW_TO}")));
        found.damage = Some(what);
    }
    found
}

fn holes(file: &VolumeFile) -> Option<Condition> {
    let (path, length) = (file.path().display(), file.sparse_length()?);
    Some(Effect::Risk.because(format!(
        "{path} has holes, so a full disk can fail its writes; run `fallocate -l {length} {path}`"
    )))
}
