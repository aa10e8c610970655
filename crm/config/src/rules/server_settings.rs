//! Asks the agent of each managed service about its `settings` and `hba`.

use super::Rulebook;
use crate::agents::AgentCatalog;
use crm_core::model::SyncMode;
use crm_metadata::{SettingsCheck, SettingsPlace};

impl Rulebook<'_> {
    pub(super) fn server_settings(&mut self, catalog: &dyn AgentCatalog) {
        let cluster = self.cluster;
        for service in cluster.managed() {
            // An empty `nodes` has not been replaced by all nodes yet.
            let nodes = cluster
                .nodes
                .iter()
                .filter(|node| service.nodes.is_empty() || service.nodes.contains(&node.id));
            let peers: Vec<String> = nodes
                .filter_map(|node| Some(format!("{}={}", node.id, node.links.first()?)))
                .collect();
            let check = SettingsCheck {
                params: &service.params,
                settings: &service.settings.values,
                hba: service.settings.hba.as_deref(),
                peers: &peers.join(" "),
                is_synchronous: service.sync != SyncMode::Off,
            };
            let (id, agent) = (&service.id, &service.agent);
            let faults = match service.is_ocf() {
                true => check.ignored_keys(),
                false => catalog.settings_faults(agent, &check),
            };
            for fault in faults {
                let at = |place: &str| self.places.find(&format!("services/{id}/{place}"));
                let finding = match fault.place {
                    SettingsPlace::Setting(name) => {
                        self.findings.error(at(&format!("settings/{name}")), fault.what)
                    }
                    SettingsPlace::Rule(index) => {
                        self.findings.error(at(&format!("hba/{index}")), fault.what)
                    }
                    SettingsPlace::Hba => self.findings.error(at("hba"), fault.what),
                    SettingsPlace::IgnoredKey(key) => {
                        let what = format!("{} in service `{id}`", fault.what);
                        let finding = self.findings.new_error(at(key), what);
                        finding.label(format!("`{agent}` ignores it")).help(fault.help);
                        continue;
                    }
                };
                finding.label(format!("refused by `{agent}`")).help(fault.help);
            }
        }
    }
}
