//! The settings that have worked or failed on this node. The history is kept in the side directory,
//! so a new copy does not replace it.

use std::fs;

use serde::{Deserialize, Serialize};

use super::Settings;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::{programs, settings};
use crate::contract::Outcome;

const FILE: &str = "settings.json";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    /// The major version for which all this holds.
    version: Option<String>,
    /// The settings with which the server is known to start.
    pub(super) started: Settings,
    /// The last settings that the server has loaded, and under which the logins worked.
    pub(super) verified: Settings,
    pub(super) failed_start: Option<FailedStart>,
    pub(super) refused_settings: Option<Refusal>,
    pub(super) refused_hba: Option<Refusal>,
}

/// Changes with which the server did not start. They are left out until one of them changes again, or until the next start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FailedStart {
    /// `None` is a setting that was removed.
    pub(super) changes: Vec<(String, Option<String>)>,
    pub(super) why: String,
}

impl FailedStart {
    pub(super) fn concerns(&self, wanted: &Settings) -> bool {
        self.changes.iter().all(|(name, value)| wanted.get(name) == value.as_ref())
    }
}

/// A change that was taken back. Another try could reject clients for a moment, so there is none while the inputs are the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Refusal {
    pub(super) inputs: u64,
    pub(super) why: String,
}

impl History {
    pub(super) fn load(instance: &Instance) -> History {
        let text =
            settings::as_owner(instance, || fs::read(SideDirectory::of(instance).join(FILE)));
        let version = programs::version(&instance.datadir);
        let found = text.ok().and_then(|text| serde_json::from_slice::<History>(&text).ok());
        found
            .filter(|found| found.version == version)
            .unwrap_or(History { version, ..History::default() })
    }

    pub(super) fn store(&self, instance: &Instance) -> Outcome {
        if *self == History::load(instance) {
            return Ok(());
        }
        let side = SideDirectory::of(instance);
        side.prepare()?;
        settings::store_as_owner(
            instance,
            &side.join(FILE),
            &serde_json::to_string(self).unwrap_or_default(),
        )
    }
}
