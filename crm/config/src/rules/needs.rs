//! Checks the names in `needs`, and the keys that depend on other keys.

use super::Rulebook;
use crate::failover_budget::candidates;
use crate::keys::{group, top};
use crate::yaml_tree::shorten;
use crm_core::model::{Failback, Group};
use crm_text::nearest;

impl Rulebook<'_> {
    pub(super) fn needs(&mut self) {
        let cluster = self.cluster;
        let checks = || cluster.checks.iter().map(|check| check.id.as_str());
        let services = cluster.everywhere.iter().map(|service| service.id.as_str());
        let known: Vec<&str> = checks().chain(services).collect();
        for name in cluster.all_groups().map(|group| group.id.as_str()) {
            if checks().any(|check| check == name) {
                let (what, section) = match cluster.everywhere_service(name) {
                    Some(_) => ("service", top::SERVICES),
                    None => ("group", top::GROUPS),
                };
                self.findings
                    .error(
                        self.places.find(&format!("checks/{name}")),
                        format!("a check and a {what} are both called `{name}`"),
                    )
                    .label("`needs` and commands could not tell them apart")
                    .also(self.places.find(&format!("{section}/{name}")), format!("the {what}"))
                    .help("rename one of them");
            }
        }
        for group in &cluster.groups {
            let path = format!("groups/{}", group.id);
            for (index, need) in group.needs.iter().enumerate() {
                if !known.contains(&need.as_str()) {
                    self.unknown_need(need, &known, &format!("{path}/needs/{index}"));
                }
            }
            self.needs_leave_a_node(group, &path);
            let idle_keys = [
                (group::FAILBACK_DELAY.name, group.failback != Failback::Auto, "`failback: auto`"),
                (group::ON_NEED_FAILURE.name, group.needs.is_empty(), "`needs`"),
            ];
            for (key, is_idle, other) in idle_keys {
                let key_path = format!("{path}/{key}");
                if is_idle && self.places.has(&key_path) {
                    self.findings
                        .warning(self.places.find(&key_path), format!("`{key}` changes nothing"))
                        .label(format!("the group has no {other}"))
                        .help(format!("add {other}, or remove this"));
                }
            }
        }
    }

    fn unknown_need(&mut self, need: &str, known: &[&str], path: &str) {
        let is_defined = |part: &str| self.places.has(&format!("{part}/{need}"));
        let help = if self.cluster.services.iter().any(|service| service.id.as_str() == need) {
            format!("this service has roles: write `follow: {need} primary`")
        } else if is_defined("checks") || is_defined("services") {
            // The need's definition is invalid, and that error has already been reported.
            return;
        } else if is_defined("groups") {
            "it is a group: name it in `runs_with` and `starts_after`".to_owned()
        } else if let Some(meant) = nearest(need, known.iter().copied()) {
            format!("did you mean `{meant}`?")
        } else {
            "define it under `checks`, or under `services` with `kind: everywhere`".to_owned()
        };
        self.findings
            .error(self.places.find(path), format!("a group cannot need `{}`", shorten(need)))
            .label("expected a named check, or a service with `kind: everywhere`")
            .help(help);
    }

    fn needs_leave_a_node(&mut self, group: &Group, path: &str) {
        let limits = |node: &_| self.cluster.service_missing_on(group, node).is_some();
        if self.cluster.nodes.iter().any(|node| limits(&node.id))
            && candidates(self.cluster, group).is_empty()
        {
            self.findings
                .error(
                    self.places.find(&format!("{path}/needs")),
                    format!("group `{}` may run nowhere", group.id),
                )
                .label("none of its nodes runs all of these services")
                .help("add one of its nodes to `nodes` of each service");
        }
    }
}
