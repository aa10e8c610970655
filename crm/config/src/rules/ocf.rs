//! Checks that each OCF agent works without Pacemaker in the way in which it is used.

use super::Rulebook;
use crate::ocf_agents::{
    CHECK_LEVEL, INSTANCE, STANDALONE, Support, as_service, replacement, unpromoted,
};
use crate::yaml_tree::shorten;
use crm_collections::SortedSet;
use crm_core::model::{AgentClass, Resource, Service};
use crm_metadata::parse_boolean;

impl Rulebook<'_> {
    pub(super) fn ocf_agents(&mut self) {
        let cluster = self.cluster;
        let mut all = Vec::new();
        for group in cluster.groups.iter().filter(|group| cluster.managed_by(&group.id).is_none()) {
            for (index, resource) in group.resources.iter().enumerate() {
                let path = format!("groups/{}/resources/{index}", group.id);
                self.ocf_resource(resource, group.id.as_str(), &path);
                all.push((&resource.agent, &resource.params, path));
            }
        }
        for service in &cluster.everywhere {
            for resource in &service.resources {
                let path = format!("services/{}", service.id);
                self.ocf_resource(resource, service.id.as_str(), &path);
                all.push((&resource.agent, &resource.params, path));
            }
        }
        for service in cluster.managed() {
            self.ocf_service(service);
            all.push((&service.agent, &service.params, format!("services/{}", service.id)));
        }

        let mut instances = SortedSet::new();
        for (agent, params, path) in all {
            if params.get(CHECK_LEVEL).is_some_and(|it| it.parse::<u8>().is_err()) {
                let at = self.places.find(&format!("{path}/{CHECK_LEVEL}"));
                self.findings
                    .new_error(at, format!("`{CHECK_LEVEL}` must be a number"))
                    .label("the agent's `monitor` would fail")
                    .help("most agents know the levels 0, 10 and 20");
            }
            if let Some(name) = params.get(INSTANCE).filter(|it| !instances.insert((agent, *it))) {
                let message = format!("`{agent}` has the instance name `{}` twice", shorten(name));
                self.findings
                    .new_error(self.places.find(&format!("{path}/{INSTANCE}")), message)
                    .label("the two would share their state")
                    .help("give each its own name");
            }
        }
    }

    fn ocf_resource(&mut self, resource: &Resource, owner: &str, path: &str) {
        let (agent, at) = (&resource.agent, self.places.find(path));
        let AgentClass::Ocf { provider } = &agent.class else { return };
        if let Some(instead) = replacement(provider, &agent.name) {
            let message = format!("`{agent}` of `{owner}` works only with Pacemaker or Corosync");
            self.findings.risk(at, message).label("it fails, or has no effect").help(instead);
            return;
        }
        if !self.agents.description(agent).is_some_and(|it| it.meta.roles) {
            return;
        }

        let value = |name: &str| resource.params.get(name).map(String::as_str);
        match unpromoted(provider, &agent.name, value("rep_mode")) {
            Support::Unknown if value(STANDALONE).and_then(parse_boolean) != Some(true) => {
                self.findings
                    .risk(
                        at,
                        format!(
                            "`{agent}` of `{owner}` is never promoted, so it may be only a replica"
                        ),
                    )
                    .label(
                        "this agent starts its server as a replica, and nothing here promotes it",
                    )
                    .help(
                        "move it under `services:` for a primary with replicas, or use \
                         `promotable`; if it needs no promotion, add `ocf_standalone: true`",
                    );
            }
            Support::Replaced(instead) => {
                self.findings
                    .new_error(
                        at,
                        format!("`{agent}` of `{owner}` serves only once it is promoted"),
                    )
                    .label("this line would only start it")
                    .help(instead);
            }
            Support::Works | Support::Unknown => {}
        }
    }

    fn ocf_service(&mut self, service: &Service) {
        let Service { id, agent, .. } = service;
        let AgentClass::Ocf { provider } = &agent.class else { return };
        let at = self.places.find(&format!("services/{id}/agent"));
        let refusal = format!("`{agent}` cannot run the managed service `{id}`");
        match as_service(provider, &agent.name) {
            Support::Replaced(instead) => {
                let why = "its copies coordinate through Pacemaker";
                self.findings.new_error(at, refusal).label(why).help(instead);
                return;
            }
            _ if self
                .agents
                .description(agent)
                .is_some_and(|it| it.is_complete && !it.meta.roles) =>
            {
                let instead = "put it into a group, or set `kind: everywhere`";
                self.findings.new_error(at, refusal).label("it has no `promote`").help(instead);
                return;
            }
            Support::Unknown => {
                self.findings
                    .warning(
                        at.clone(),
                        format!("`{agent}` is not known to work as a managed service"),
                    )
                    .label("it cannot read or write the attributes of other nodes")
                    .help(
                        "compare its needs with docs/reference/agents/ocf.md, and test a failover",
                    );
            }
            Support::Works => {}
        }

        if !service.runs_ocf_agent() {
            return;
        }
        if service.max_lag_bytes.is_some() || service.max_lag_age.is_some() {
            self.findings
                .new_error(at.clone(), format!("the lag of service `{id}` cannot be limited"))
                .label("an OCF agent reports no lag")
                .help("remove `max_lag` and `max_lag_age`");
        }
        self.findings
            .warning(
                at,
                format!("a change of the primary of service `{id}` can lose acknowledged writes"),
            )
            .label("an OCF agent does not report how far a standby is behind")
            .help("`sync: off` accepts that; monitor the replication with the server's own tools");
    }
}
