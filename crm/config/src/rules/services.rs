//! Checks that a service can report the role that a group follows.

use super::Rulebook;
use crate::descriptions::Descriptions;
use crate::yaml_tree::shorten;
use crm_core::model::{AgentClass, Follow, Service, ServiceKind, SyncMode};
use crm_core::placement::is_exclusive;
use crm_metadata::SYNC;
use crm_text::nearest;

/// The roles that the exit codes of OCF's `monitor` stand for. A managed service has the same roles.
const OCF: &[&str] = &["primary", "standby"];

/// The roles that a service can report; `None` if they are not known.
fn reported_roles(service: &Service, agents: &Descriptions<'_>) -> Option<Vec<String>> {
    let reported = match &service.agent.class {
        AgentClass::Own if !service.is_managed() => {
            let roles = agents.description(&service.agent)?.meta.reports_roles.clone();
            roles.filter(|roles| !roles.is_empty())?
        }
        AgentClass::Own | AgentClass::Ocf { .. } => OCF.iter().map(ToString::to_string).collect(),
        _ => Vec::new(),
    };
    // `roles` renames what the agent reports.
    let unchanged = reported.into_iter().filter(|role| !service.roles.contains_key(role));
    let mut all: Vec<String> = unchanged.chain(service.roles.values().cloned()).collect();
    all.retain(|role| role != "none");
    all.sort_unstable();
    all.dedup();
    Some(all)
}

impl Rulebook<'_> {
    pub(super) fn services(&mut self) {
        let cluster = self.cluster;
        for service in &cluster.services {
            self.reports_roles(service);
            self.stale_hook_can_run(service);
            if service.is_managed() {
                self.role_policy(service);
                self.sync_is_supported(service);
            }
        }
        for group in &cluster.groups {
            let Some(follow) = &group.follow else { continue };
            let Some(service) = cluster.service(&follow.service) else { continue };
            let path = format!("groups/{}", group.id);
            if service.kind == ServiceKind::Managed && !service.is_managed() {
                self.findings
                    .new_error(
                        self.places.find(&format!("{path}/follow")),
                        format!("group `{}` would wait forever", group.id),
                    )
                    .label(format!(
                        "`{}` is managed, but its agent does not report which copy is the newest",
                        service.id
                    ))
                    .help(
                        "set `sync: off` in the service to accept that a failover loses writes, or set `kind: observed` and promote it outside the cluster",
                    );
                continue;
            }
            self.followed_roles(service, follow, &path);
        }
    }

    fn reports_roles(&mut self, service: &Service) {
        let path = format!("services/{}", service.id);
        let own = match service.agent.class {
            AgentClass::Own => self.agents.description(&service.agent),
            AgentClass::Ocf { .. } => None,
            _ => {
                self.findings
                    .new_error(
                        self.places.find(&format!("{path}/agent")),
                        format!("`{}` does not support roles", service.agent),
                    )
                    .label("it only reports whether something runs")
                    .help("write `observe: {command: …}` with a program that prints the role, or `kind: everywhere` to run it on every node");
                return;
            }
        };
        if own.is_some_and(|own| own.meta.reports_roles.is_some())
            && service.kind == ServiceKind::Managed
        {
            self.findings
                .error(
                    self.places.find(&format!("{path}/kind")),
                    format!("service `{}` cannot be managed", service.id),
                )
                .label("its agent only reports roles and cannot promote")
                .help("set `kind: observed`, or omit `kind`");
        }
    }

    /// An agent with a score waits for one standby at most.
    fn sync_is_supported(&mut self, service: &Service) {
        if !service.ranks_by_score || service.sync == SyncMode::Off {
            return;
        }
        let Service { id, agent, .. } = service;
        let can_wait =
            self.agents.description(agent).is_some_and(|it| it.meta.action(SYNC).is_some());
        // The list is filled in only after the rules have been checked.
        let copies =
            if service.nodes.is_empty() { self.cluster.nodes.len() } else { service.nodes.len() };
        let (why, instead) = match copies {
            _ if !can_wait => (
                "it replicates asynchronously",
                "set `sync: off`, and accept that a failover can lose writes",
            ),
            0..=2 => return,
            _ => (
                "it cannot tell which of several standbys has a commit",
                "list two of the nodes in `nodes`, or set `sync: off`",
            ),
        };
        self.findings
            .new_error(
                self.places.find(&format!("services/{id}/agent")),
                format!(
                    "`{agent}` cannot run service `{id}` with `sync: {}`",
                    service.sync.as_str()
                ),
            )
            .label(why)
            .help(instead);
    }

    fn stale_hook_can_run(&mut self, service: &Service) {
        let mut follows = self.cluster.groups.iter().filter_map(|group| group.follow.as_ref());
        let followed = follows.any(|it| it.service == service.id && is_exclusive(&it.role));
        if service.on_stale.is_some() && !(followed && service.kind == ServiceKind::Observed) {
            self.findings
                .error(
                    self.places.find(&format!("services/{}/on_stale", service.id)),
                    format!("`on_stale` of service `{}` would never run", service.id),
                )
                .label("it needs an observed service, and a group that follows its primary")
                .help(format!("remove it, or give a group `follow: {} primary`", service.id));
        }
    }

    fn followed_roles(&mut self, service: &Service, follow: &Follow, path: &str) {
        let Some(known) = reported_roles(service, self.agents) else { return };
        let wanted = [(Some(&follow.role), "follow"), (follow.otherwise.as_ref(), "otherwise")];
        for (role, key) in wanted {
            let Some(role) = role.filter(|role| !known.contains(role)) else { continue };
            let found = self
                .findings
                .new_error(
                    self.places.find(&format!("{path}/{key}")),
                    format!("`{}` never reports the role `{}`", service.id, shorten(role)),
                )
                .label("the group would wait for it forever");
            match nearest(role, known.iter().map(String::as_str)) {
                Some(meant) => found.help(format!("did you mean `{meant}`?")),
                None => found.help(format!("it reports: {}", known.join(", "))),
            };
        }
    }
}
