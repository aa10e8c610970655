//! Checks that the agents exist, and that their parameters fit their meta-data.

use super::Rulebook;
use crate::agents::{AgentCatalog, Lookup, Objection};
use crate::ocf_agents::{CHECK_LEVEL, INSTANCE, STANDALONE};
use crate::yaml_tree::shorten;
use crm_collections::SortedMap;
use crm_core::model::{AgentClass, AgentRef, Service};
use crm_metadata::{MetaData, committed};
use crm_text::nearest;

impl Rulebook<'_> {
    pub(super) fn agents(&mut self, catalog: &dyn AgentCatalog) {
        let cluster = self.cluster;
        for group in &cluster.groups {
            for (index, resource) in group.resources.iter().enumerate() {
                let path = format!("groups/{}/resources/{index}", group.id);
                self.objections(catalog.objections(&resource.agent, &resource.params), &path);
                self.objections(catalog.advice(resource), &path);
                self.agent(catalog, &resource.agent, &resource.params, &path, &path);
            }
        }
        for service in &cluster.everywhere {
            let path = format!("services/{}", service.id);
            let agent_path = format!("{path}/agent");
            for resource in &service.resources {
                self.objections(catalog.objections(&resource.agent, &resource.params), &agent_path);
                self.objections(catalog.advice(resource), &agent_path);
                self.agent(catalog, &resource.agent, &resource.params, &path, &agent_path);
            }
        }
        for service in &cluster.services {
            let path = format!("services/{}", service.id);
            let agent_path = format!("{path}/agent");
            let objections = match service.agent.class {
                AgentClass::Ocf { .. } if !service.is_managed() => {
                    catalog.objections_to_observing(&service.agent, &service.params)
                }
                _ => catalog.objections(&service.agent, &service.params),
            };
            self.objections(objections, &agent_path);
            self.agent(catalog, &service.agent, &service.params, &path, &agent_path);
        }
    }

    fn objections(&mut self, objections: Vec<Objection>, agent_path: &str) {
        for objection in objections {
            let at = self.places.find(agent_path);
            let found = match objection.refuses {
                true => {
                    self.findings.error(at, objection.what).label("the cluster cannot manage it")
                }
                false => {
                    self.findings.warning(at, objection.what).label("as installed on this machine")
                }
            };
            found.help(objection.instead);
        }
    }

    fn agent(
        &mut self,
        catalog: &dyn AgentCatalog,
        agent: &AgentRef,
        params: &SortedMap<String, String>,
        path: &str,
        agent_path: &str,
    ) {
        let is_replaced = |it: &Service| it.agent == *agent && it.is_ocf() && !it.runs_ocf_agent();
        if !self.cluster.managed().any(is_replaced) {
            self.installed(catalog, agent, agent_path);
        }
        let description = self.agents.description(agent);
        if let Some(description) = &description {
            self.values(agent, &description.meta, params, path);
        }
        if let Some(fault) = catalog.parameter_fault(agent, params) {
            let owner = path.split('/').nth(1).unwrap_or_default();
            self.findings
                .new_error(
                    self.places.find(agent_path),
                    format!("`{agent}` of `{owner}` cannot start: {fault}"),
                )
                .label("the agent refuses these parameters")
                .help(format!("`crm agents info {agent}` describes them"));
        }
        let known: Vec<&str> = match (&agent.class, &description) {
            (AgentClass::Systemd, _) => Vec::new(),
            (AgentClass::Lsb | AgentClass::Heartbeat, _) => vec!["check"],
            (_, Some(description)) if description.is_complete => {
                description.meta.parameters.iter().map(|it| it.name.as_str()).collect()
            }
            _ => return,
        };
        let is_ocf = matches!(agent.class, AgentClass::Ocf { .. });
        let is_known = |name: &str| {
            known.contains(&name) || is_ocf && [CHECK_LEVEL, INSTANCE, STANDALONE].contains(&name)
        };
        for name in params.keys().filter(|name| !is_known(name)) {
            let message = format!("`{agent}` has no parameter `{}`", shorten(name));
            let at = self.places.find(&format!("{path}/{name}"));
            // A script may read any variable, and an OCF agent more than its meta-data list.
            let found = match agent.class {
                AgentClass::Own | AgentClass::Systemd => self.findings.new_error(at, message),
                _ => self.findings.warning(at, message),
            };
            found.label("unknown parameter").help(match nearest(name, known.iter().copied()) {
                _ if name == "check" => {
                    "write a health check as a map: `check: {command: …}`".to_owned()
                }
                _ if name == "settings" => {
                    "in a service, write it as a map: `settings: {NAME: VALUE}`".to_owned()
                }
                _ if name == "hba" => {
                    "in a service, write it as a list with one rule in each item".to_owned()
                }
                Some(meant) => format!("did you mean `{meant}`?"),
                None if known.is_empty() => "it takes no parameters: remove this one".to_owned(),
                None => format!("its parameters: {}", known.join(", ")),
            });
        }
    }

    fn values(
        &mut self,
        agent: &AgentRef,
        meta: &MetaData,
        params: &SortedMap<String, String>,
        path: &str,
    ) {
        for (name, value) in params {
            let Some(expected) = meta.parameter(name).and_then(|it| it.misfit(value)) else {
                continue;
            };
            let at = self.places.find(&format!("{path}/{name}"));
            let message = format!("`{name}` of `{agent}` must be {expected}");
            // Many OCF agents accept more than the type that they declare, such as `20s` for an integer.
            let found = match agent.class {
                AgentClass::Own => {
                    self.findings.error_if_released(self.agents.is_released(agent), at, message)
                }
                _ => self.findings.warning(at, message),
            };
            found.label(format!("found `{}`", shorten(value)));
        }
    }

    fn installed(&mut self, catalog: &dyn AgentCatalog, agent: &AgentRef, path: &str) {
        let at = self.places.find(path);
        match catalog.lookup(agent) {
            Lookup::Absent
                if agent.class == AgentClass::Own && self.agents.description(agent).is_none() =>
            {
                if self.findings.has_error_at(&at) {
                    return;
                }
                self.findings
                    .error(at, format!("there is no agent `{}`", shorten(&agent.name)))
                    .label("neither built in nor installed here")
                    .help(suggest_agent(&agent.name, catalog.names()).unwrap_or_else(|| {
                        "`crm agents list` shows the bare names; other agents are written `ocf:PROVIDER:NAME`, \
                         `systemd:UNIT`, `lsb:SCRIPT` or `heartbeat:SCRIPT`"
                            .to_owned()
                    }));
            }
            Lookup::Absent => {
                self.findings
                    .warning(at, format!("`{agent}` is not installed on this machine"))
                    .label("not found here")
                    .help("a node without it cannot run this group");
            }
            Lookup::Invalid(reason) => {
                self.findings
                    .warning(at, format!("the meta-data of `{agent}` on this machine are ignored"))
                    .label(reason)
                    .help("correct what its `meta-data` action prints");
            }
            Lookup::CannotTell | Lookup::Silent | Lookup::Described(_) => {}
        }
    }
}

/// Suggests the installed or well-known agent whose name is closest to `name`.
pub(crate) fn suggest_agent(name: &str, installed: Vec<String>) -> Option<String> {
    let mut names = installed;
    names.extend(committed::assumed_names().map(str::to_owned));
    let others = names.iter().map(String::as_str).filter(|other| *other != name);
    nearest(name, others).map(|meant| format!("did you mean `{meant}`?"))
}
