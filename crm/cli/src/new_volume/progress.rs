//! The plan of a new volume, and how far a node has got with it. Each node stores both.

use super::filesystem::Filesystem;
use crm_agents::agents::drbd::VolumeFile;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) name: String,
    pub(crate) minor: u32,
    pub(crate) port: u16,
    /// The number of the cluster's link whose addresses DRBD uses.
    pub(crate) link: usize,
    /// The first one gets the filesystem.
    pub(crate) disks: [PlannedDisk; 2],
    pub(crate) filesystem: Filesystem,
    pub(crate) resource_file: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlannedDisk {
    pub(crate) node: String,
    pub(crate) path: String,
    pub(crate) bytes: u64,
    pub(crate) serial: String,
}

impl PlannedDisk {
    pub(crate) fn file(&self) -> Option<VolumeFile> {
        VolumeFile::behind(&self.path)
    }

    /// The disk or the file, as the operator has named it.
    pub(crate) fn name(&self) -> String {
        self.file().map_or_else(|| self.path.clone(), |file| file.path().display().to_string())
    }
}

/// The last step that is complete. The second node has nothing to format or fill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Stage {
    Planned,
    Formatted,
    Filled,
    HasMetadata,
    Copying,
    Complete,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) plan: Plan,
    /// Whether this node has the first disk of the plan.
    pub(crate) is_source: bool,
    pub(crate) stage: Stage,
}

impl Progress {
    /// `None` also for a complete volume whose resource file the user has removed.
    pub(crate) fn load(state: &Path, name: &str) -> Result<Option<Progress>, String> {
        let file = progress_file(state, name);
        let read = std::fs::read(&file).and_then(|it| Ok(serde_json::from_slice::<Progress>(&it)?));
        match read {
            Ok(it) if it.stage == Stage::Complete && !resource_file(name).exists() => Ok(None),
            Ok(progress) => Ok(Some(progress)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("{} cannot be read: {error}", file.display())),
        }
    }

    /// For a step that needs the plan.
    pub(crate) fn begun(state: &Path, name: &str) -> Result<Progress, String> {
        Progress::load(state, name)?.ok_or_else(|| format!("the plan for {name} has been removed"))
    }

    /// Syncs the stage to the disk. It never goes back.
    pub(crate) fn reach(&mut self, state: &Path, stage: Stage) -> Result<(), String> {
        self.stage = self.stage.max(stage);
        let json = serde_json::json!(self).to_string();
        write(&progress_file(state, &self.plan.name), &json, 0o600)
    }

    pub(crate) fn disk(&self) -> &PlannedDisk {
        &self.plan.disks[usize::from(!self.is_source)]
    }
}

pub(crate) fn progress_file(state: &Path, name: &str) -> PathBuf {
    state.join(format!("volume-{name}.json"))
}

pub(crate) fn resource_file(name: &str) -> PathBuf {
    format!("/etc/drbd.d/{name}.res").into()
}

pub(super) fn write(file: &Path, text: &str, mode: u32) -> Result<(), String> {
    crm_daemon::replace_file(file, text.as_bytes(), mode)
        .map_err(|error| format!("{} cannot be written: {error}", file.display()))
}
