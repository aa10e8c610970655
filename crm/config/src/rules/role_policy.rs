//! Checks that the nodes which a managed service prefers, excludes or waits for fit together.

use super::Rulebook;
use crate::keys::service::{
    ASYNCHRONOUS, FAILBACK, FAILBACK_DELAY, NEVER_PROMOTE, PREFER, WAIT_FOR,
};
use crm_core::model::{Failback, Service, SyncMode, WaitFor};
use crm_core::types::id::NodeId;

impl Rulebook<'_> {
    pub(super) fn role_policy(&mut self, service: &Service) {
        let policy = &service.policy;
        let all = self.cluster.nodes.iter().map(|node| &node.id);
        let nodes: Vec<&NodeId> =
            if service.nodes.is_empty() { all.collect() } else { service.nodes.iter().collect() };
        let names: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
        for (key, list) in [
            (PREFER.name, &policy.prefer),
            (ASYNCHRONOUS.name, &policy.asynchronous),
            (NEVER_PROMOTE.name, &policy.never_promote),
        ] {
            for (index, node) in list.iter().enumerate().filter(|(_, node)| !nodes.contains(node)) {
                let what = format!("service `{}` has no node `{node}`", service.id);
                let help = format!("its nodes: {}", names.join(", "));
                self.policy_error(service, &format!("{key}/{index}"), what, &help);
            }
        }
        let waits = service.sync != SyncMode::Off;
        let is_asynchronous = |node: &NodeId| waits && policy.asynchronous.contains(node);
        let is_barred =
            |node: &NodeId| is_asynchronous(node) || policy.never_promote.contains(node);
        for (index, node) in policy.prefer.iter().enumerate().filter(|(_, node)| is_barred(node)) {
            let what = format!("the preferred node `{node}` would never become the primary");
            let help = "remove it from `prefer`, or from `asynchronous` and `never_promote`";
            self.policy_error(service, &format!("prefer/{index}"), what, help);
        }
        if policy.failback == Failback::Auto && policy.prefer.is_empty() {
            let what = "`failback: auto` has no node to return to".to_owned();
            self.policy_error(service, FAILBACK.name, what, "add `prefer: NODE` to the service");
        }
        // R32: if that standby had the most log, no node could be promoted.
        let is_quorum = waits && policy.wait_for == WaitFor::One;
        for (index, node) in policy.never_promote.iter().enumerate() {
            if is_quorum && !is_asynchronous(node) {
                let what = format!(
                    "`{node}` could be the only standby that has a commit, and is never promoted"
                );
                let help = "with `wait_for: one`, list it in `asynchronous` too";
                self.policy_error(service, &format!("never_promote/{index}"), what, help);
            }
        }
        let synchronous = nodes.iter().filter(|node| !is_asynchronous(node)).count();
        let promotable = nodes.iter().filter(|node| !is_barred(node)).count();
        let excluding =
            if policy.never_promote.is_empty() { ASYNCHRONOUS.name } else { NEVER_PROMOTE.name };
        if service.sync == SyncMode::Required && synchronous < nodes.len().min(2) {
            let what = "`sync: required` has no standby to wait for".to_owned();
            self.policy_error(
                service,
                ASYNCHRONOUS.name,
                what,
                "leave at least two nodes out of this list",
            );
        } else if promotable < nodes.len().min(1) {
            let what = format!("no node of service `{}` may be the primary", service.id);
            self.policy_error(service, excluding, what, "remove a node from this list");
        } else if promotable < nodes.len().min(2) {
            self.findings
                .warning(
                    self.places.find(&path(service, excluding)),
                    format!("service `{}` cannot fail over", service.id),
                )
                .label("only one node may be the primary")
                .help("leave at least two nodes out of `asynchronous` and `never_promote`");
        }
        for (key, is_idle, why) in [
            (
                FAILBACK_DELAY.name,
                policy.failback != Failback::Auto,
                "the service has no `failback: auto`",
            ),
            (ASYNCHRONOUS.name, !waits, "with `sync: off` every standby is asynchronous"),
            (WAIT_FOR.name, !waits, "with `sync: off` commits wait for no standby"),
            (
                WAIT_FOR.name,
                is_quorum && synchronous < 3,
                "it needs three nodes that are not asynchronous",
            ),
        ] {
            if is_idle && self.places.has(&path(service, key)) {
                self.findings
                    .warning(
                        self.places.find(&path(service, key)),
                        format!("`{key}` changes nothing"),
                    )
                    .label(why)
                    .help("remove it");
            }
        }
    }

    fn policy_error(&mut self, service: &Service, key: &str, what: String, help: &str) {
        self.findings
            .error(self.places.find(&path(service, key)), what)
            .label(format!("in service `{}`", service.id))
            .help(help);
    }
}

fn path(service: &Service, key: &str) -> String {
    format!("services/{}/{key}", service.id)
}
