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
            for fault in catalog.settings_faults(&service.agent, &check) {
                let place = match fault.place {
                    SettingsPlace::Setting(name) => format!("settings/{name}"),
                    SettingsPlace::Rule(index) => format!("hba/{index}"),
                    SettingsPlace::Hba => "hba".to_owned(),
                };
                self.findings
                    .error(
                        self.places.find(&format!("services/{}/{place}", service.id)),
                        fault.what,
                    )
                    .label(format!("refused by `{}`", service.agent))
                    .help(fault.help);
            }
        }
    }
}
