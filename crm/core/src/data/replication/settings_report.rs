//! A node's report about the settings of its running server.

use crm_collections::{SortedMap, SortedSet};
use crm_metadata::replica::ReplicaReport;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsReport {
    /// Settings whose new values need a restart.
    pub pending_restart: SortedSet<String>,
    /// Those of them that are lowered limits. The primary has to get them before its standbys.
    pub lowered: SortedSet<String>,
    /// Those lowered limits that this standby cannot get yet, even by a restart.
    pub held: SortedSet<String>,
    /// Settings of the service that have another value on this node, each with the place that sets
    /// it.
    pub overridden: SortedMap<String, String>,
    /// Why a part of the service's settings or access rules is not in force.
    pub fault: Option<String>,
    /// The other settings that do not have their default and should be the same on all nodes. A
    /// text is replaced by a checksum.
    pub values: SortedMap<String, String>,
}

impl SettingsReport {
    /// `None` if the agent has not checked the settings.
    pub(crate) fn read(report: &ReplicaReport) -> Option<SettingsReport> {
        report.settings.map(|_| SettingsReport {
            pending_restart: report.pending_restart.iter().cloned().collect(),
            lowered: report.lowered.iter().cloned().collect(),
            held: report.held.iter().cloned().collect(),
            overridden: report.overridden.iter().cloned().collect(),
            fault: report.settings_fault.clone(),
            values: report.values.iter().cloned().collect(),
        })
    }
}
