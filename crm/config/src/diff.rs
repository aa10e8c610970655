//! The differences between two configurations. What they do to a running cluster is found by a dry
//! run of the core.

use crate::keys::{PreviewKey, group, heartbeat, node, top};
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::{Cluster, Fencing, Follow, Group, Resource, Service};
use crm_core::types::id::{GroupId, NodeId};
use std::fmt;

/// How a change would affect a resource that runs. A dry run corrects this where there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// No effect on running resources.
    Quiet,
    /// The cluster behaves differently from now on: times, votes, protection, placement.
    Behaviour,
    /// Something starts that did not run.
    Starts,
    /// A running resource is stopped, temporarily or permanently.
    Interrupts,
}

/// One line of the preview.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub effect: Effect,
    pub text: String,
    /// The group that it is about.
    pub group: Option<GroupId>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Lists the differences between two configurations; empty if both have the same meaning.
#[must_use]
pub fn describe_change(old: &Cluster, new: &Cluster) -> Vec<Change> {
    let mut preview = Preview::default();
    preview.cluster(old, new);
    preview.nodes(old, new);
    preview.timing(old, new);
    preview.fencing(&old.fencing, &new.fencing);
    preview.groups(old, new);
    preview.services(old, new);
    preview.everywhere(old, new);
    preview.checks(old, new);
    preview.0
}

#[derive(Default)]
struct Preview(Vec<Change>);

impl Preview {
    fn add(&mut self, effect: Effect, text: String) {
        self.0.push(Change { effect, text, group: None });
    }

    /// Attributes the changes from index `from` onwards to this group.
    fn about(&mut self, from: usize, group: &GroupId) {
        for change in self.0.iter_mut().skip(from) {
            change.group = Some(group.clone());
        }
    }

    fn value<T: PartialEq>(&mut self, what: &str, old: &T, new: &T, show: impl Fn(&T) -> String) {
        if old != new {
            self.add(Effect::Behaviour, format!("{what}: {} -> {}", show(old), show(new)));
        }
    }

    fn planned_move(&mut self, id: &GroupId, both: [&crm_core::model::PlannedWork; 2]) {
        let [old, new] = both.map(|it| it.prepare_timeout(id));
        self.value(&format!("group {id}: prepare_timeout"), &old, &new, ToString::to_string);
        let [old, new] = both.map(|it| it.drains.get(id).map(|it| it.limit).unwrap_or_default());
        self.value(&format!("group {id}: drain"), &old, &new, ToString::to_string);
        let [old, new] = both.map(|it| it.drains.get(id).and_then(|it| it.hook.as_ref()));
        if old != new {
            self.add(Effect::Behaviour, format!("group {id}: on_drain: changed"));
        }
    }

    /// Adds a line for each of these keys whose value differs.
    fn keys<'k, M: 'k>(
        &mut self,
        prefix: &str,
        keys: impl IntoIterator<Item = &'k PreviewKey<M>>,
        old: &M,
        new: &M,
    ) {
        let mut changed: Vec<_> = keys.into_iter().filter(|key| (key.differs)(old, new)).collect();
        changed.sort_by_key(|key| key.order);
        for PreviewKey { name, effect, show, .. } in changed {
            self.add(*effect, format!("{prefix}{name}: {} -> {}", show(old), show(new)));
        }
    }

    fn cluster(&mut self, old: &Cluster, new: &Cluster) {
        if old.name != new.name {
            self.add(
                Effect::Interrupts,
                format!("the cluster is renamed from {} to {}: its nodes cannot reach each other until all of them have the new name", old.name, new.name),
            );
        }
        let witness = |cluster: &Cluster| {
            let store = cluster.witness_store.as_ref().map(|store| store.location());
            let process = cluster.witness.as_ref().map(|witness| witness.address.clone());
            process.or(store).unwrap_or_else(|| "none".to_owned())
        };
        self.value(top::WITNESS, &witness(old), &witness(new), Clone::clone);
        if witness(old) == witness(new) && old.witness_store != new.witness_store {
            self.add(Effect::Behaviour, "witness: the settings of the store change".to_owned());
        }
        self.value(top::TIEBREAK, &old.tiebreak_ping, &new.tiebreak_ping, or_none);
        if old.readiness != new.readiness {
            self.add(Effect::Quiet, "the readiness checks of the standbys change".to_owned());
        }
        self.keys("", top::PREVIEW, old, new);
        if old.planned.reboot != new.planned.reboot {
            self.add(Effect::Quiet, "reboot: changed".to_owned());
        }
    }

    fn nodes(&mut self, old: &Cluster, new: &Cluster) {
        for node in &new.nodes {
            let name = &node.id;
            let Some(before) = old.node(name) else {
                self.add(
                    Effect::Behaviour,
                    format!("node {name}: added, at {}", node.links.join(", ")),
                );
                continue;
            };
            if before.links != node.links {
                self.add(
                    Effect::Behaviour,
                    format!(
                        "node {name}: links {} -> {}",
                        before.links.join(", "),
                        node.links.join(", ")
                    ),
                );
            }
            if before.voter != node.voter {
                let now = if node.voter { "votes from now on" } else { "no longer votes" };
                self.add(Effect::Behaviour, format!("node {name}: {now}"));
            }
            self.keys(&format!("node {name}: "), node::PREVIEW, before, node);
        }
        for node in old.nodes.iter().filter(|node| new.node(&node.id).is_none()) {
            self.add(Effect::Interrupts, format!("node {}: removed", node.id));
        }
    }

    fn timing(&mut self, old: &Cluster, new: &Cluster) {
        let (a, b) = (&old.timing, &new.timing);
        self.keys("", heartbeat::PREVIEW, a, b);
        if a.port != b.port {
            self.add(
                Effect::Behaviour,
                format!("port: {} -> {}; open it in every firewall first", a.port, b.port),
            );
        }
    }

    fn fencing(&mut self, old: &Fencing, new: &Fencing) {
        match (old, new) {
            (Fencing::None, Fencing::None) => {}
            (Fencing::None, Fencing::Devices { .. }) => {
                self.add(
                    Effect::Behaviour,
                    "fencing: none -> devices; groups no longer move until their unreachable node is fenced".to_owned(),
                );
            }
            (Fencing::Devices { .. }, Fencing::None) => {
                self.add(
                    Effect::Behaviour,
                    "fencing: devices -> none; an unreachable node can no longer be powered off"
                        .to_owned(),
                );
            }
            (
                Fencing::Devices { devices: old_devices, delay: old_delay, .. },
                Fencing::Devices { devices, delay, .. },
            ) => {
                self.value(top::FENCING_DELAY, old_delay, delay, ToString::to_string);
                let mut nodes: Vec<&NodeId> = old_devices.keys().chain(devices.keys()).collect();
                nodes.sort();
                nodes.dedup();
                for node in nodes {
                    // Parameters are not shown because they may be confidential.
                    match (old_devices.get(node), devices.get(node)) {
                        (Some(a), Some(b)) if a != b => {
                            self.add(Effect::Behaviour, format!("fencing of {node}: changed; try it with `crm fence-drill {node}` before you rely on it"));
                        }
                        (None, Some(_)) => {
                            self.add(Effect::Behaviour, format!("fencing of {node}: added"))
                        }
                        (Some(_), None) => {
                            self.add(Effect::Behaviour, format!("fencing of {node}: removed"))
                        }
                        _ => {}
                    }
                }
            }
        }
    }

    fn groups(&mut self, old: &Cluster, new: &Cluster) {
        // The group of a managed service changes with that service.
        for group in new.groups.iter().filter(|group| new.managed_by(&group.id).is_none()) {
            let from = self.0.len();
            match old.group(&group.id) {
                None => self.add(
                    Effect::Starts,
                    format!("group {}: added, with {}", group.id, ids(&group.resources)),
                ),
                Some(before) if before != group => self.group(before, group),
                Some(_) => {}
            }
            if old.group(&group.id).is_some() {
                let mode =
                    |it: &Cluster| it.reset_connections.get(&group.id).copied().unwrap_or_default();
                let what = format!("group {}: reset_connections", group.id);
                self.value(&what, &mode(old), &mode(new), |mode| mode.as_str().to_owned());
                self.planned_move(&group.id, [&old.planned, &new.planned]);
            }
            self.about(from, &group.id);
        }
        for group in old.groups.iter().filter(|group| new.group(&group.id).is_none()) {
            let from = self.0.len();
            self.add(
                Effect::Interrupts,
                format!("group {}: removed, with {}", group.id, ids(&group.resources)),
            );
            self.about(from, &group.id);
        }
    }

    fn group(&mut self, old: &Group, new: &Group) {
        let name = &new.id;
        self.resources(old, new);
        if old.standby_hooks != new.standby_hooks {
            self.add(Effect::Behaviour, format!("group {name}: on_standby or on_fault changes"));
        }

        // Leave out differences that are too small to be printed.
        let visible = group::PREVIEW.iter().filter(|key| (key.show)(old) != (key.show)(new));
        self.keys(&format!("group {name}: "), visible, old, new);
    }

    /// The first resource that differs is restarted together with all that follow it (I2).
    fn resources(&mut self, old: &Group, new: &Group) {
        let same = |(a, b): &(&Resource, &Resource)| runs_alike(a, b);
        let kept = old.resources.iter().zip(&new.resources).take_while(same).count();
        let stopped = old.resources.get(kept..).unwrap_or_default();
        let started = new.resources.get(kept..).unwrap_or_default();
        let name = &new.id;
        if let Some(first) = stopped.first() {
            let text = match started {
                [] => format!("group {name}: loses {}", ids(stopped)),
                _ => format!("group {name}: its resources change from {} on", first.id),
            };
            self.add(Effect::Interrupts, text);
        } else if !started.is_empty() {
            self.add(Effect::Starts, format!("group {name}: gains {}", ids(started)));
        }
        let watched: Vec<&str> = old
            .resources
            .iter()
            .zip(&new.resources)
            .take(kept)
            // Claims change nothing about how a resource runs.
            .filter(|(a, b)| {
                **a != Resource { described_claims: a.described_claims.clone(), ..(*b).clone() }
            })
            .map(|(_, b)| b.id.as_str())
            .collect();
        if !watched.is_empty() {
            self.add(
                Effect::Behaviour,
                format!(
                    "group {name}: the checks or timeouts of {} change, without a restart",
                    watched.join(", ")
                ),
            );
        }
    }

    fn checks(&mut self, old: &Cluster, new: &Cluster) {
        for named in &new.checks {
            let how = match old.check(&named.id) {
                None => "added",
                Some(before) if before == named => continue,
                Some(_) => "changed",
            };
            self.add(
                Effect::Behaviour,
                format!("check {}: {how} ({})", named.id, named.check.probe),
            );
        }
        for named in old.checks.iter().filter(|named| new.check(&named.id).is_none()) {
            self.add(Effect::Behaviour, format!("check {}: removed", named.id));
        }
    }

    fn everywhere(&mut self, old: &Cluster, new: &Cluster) {
        for service in &new.everywhere {
            let (effect, how) = match old.everywhere_service(service.id.as_str()) {
                None => (Effect::Starts, "added"),
                Some(before) if before == service => continue,
                Some(before)
                    if !before
                        .resources
                        .iter()
                        .zip(&service.resources)
                        .all(|(a, b)| runs_alike(a, b)) =>
                {
                    (Effect::Interrupts, "its agent or parameters change")
                }
                Some(before) if before.prefer != service.prefer => {
                    (Effect::Behaviour, "its nodes change")
                }
                Some(_) => (Effect::Behaviour, "settings change"),
            };
            self.add(effect, format!("service {}: {how}", service.id));
        }
        for Group { id, .. } in &old.everywhere {
            if new.everywhere_service(id.as_str()).is_none() {
                self.add(Effect::Interrupts, format!("service {id}: removed"));
            }
        }
    }

    /// Values are not shown because they may be confidential.
    fn server_settings(&mut self, old: &Service, new: &Service) {
        let (id, old, new) = (&new.id, &old.settings, &new.settings);
        let names: SortedSet<&String> = old.values.keys().chain(new.values.keys()).collect();
        for name in names {
            let how = match (old.values.get(name), new.values.get(name)) {
                (before, after) if before == after => continue,
                (None, _) => "is set",
                (_, None) => "goes back to each node's own value",
                _ => "changes",
            };
            self.add(
                Effect::Behaviour,
                format!("service {id}: {name} {how}; the servers are reloaded"),
            );
        }
        let how = match (&old.hba, &new.hba) {
            (before, after) if before == after => return,
            (None, _) => "hba replaces each node's own access rules",
            (_, None) => "each node's own access rules return",
            _ => "hba changes",
        };
        self.add(Effect::Behaviour, format!("service {id}: {how}; the servers are reloaded"));
    }

    fn services(&mut self, old: &Cluster, new: &Cluster) {
        let before: SortedMap<_, &Service> = old.services.iter().map(|s| (&s.id, s)).collect();
        for service in &new.services {
            match before.get(&service.id) {
                None => self.add(Effect::Starts, format!("service {}: added", service.id)),
                Some(old) if *old != service => {
                    self.server_settings(old, service);
                    if *service
                        == (Service { settings: service.settings.clone(), ..(*old).clone() })
                    {
                        continue;
                    }
                    let same_program = old.agent == service.agent && old.params == service.params;
                    let effect = if same_program { Effect::Behaviour } else { Effect::Interrupts };
                    let how = if same_program {
                        "settings change"
                    } else {
                        "its agent or parameters change"
                    };
                    // The primary restarts with new parameters.
                    let group = (service.is_managed() && !same_program).then(|| service.group_id());
                    self.0.push(Change {
                        effect,
                        text: format!("service {}: {how}", service.id),
                        group,
                    });
                }
                Some(_) => {}
            }
        }
        for service in old.services.iter().filter(|service| new.service(&service.id).is_none()) {
            self.add(Effect::Interrupts, format!("service {}: removed", service.id));
        }
    }
}

/// Whether the running resource stays as it is: the same agent with the same parameters.
fn runs_alike(a: &Resource, b: &Resource) -> bool {
    a.id == b.id && a.agent == b.agent && a.params == b.params && a.args == b.args
}

fn ids(resources: &[Resource]) -> String {
    resources.iter().map(|resource| resource.id.as_str()).collect::<Vec<_>>().join(", ")
}

pub(crate) fn words<T: fmt::Display>(list: &[T]) -> String {
    if list.is_empty() {
        return "nothing".to_owned();
    }
    list.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

pub(crate) fn plain(value: &impl fmt::Display) -> String {
    value.to_string()
}

pub(crate) fn or_none(value: &Option<String>) -> String {
    value.as_deref().unwrap_or("none").to_owned()
}

/// Shows a value as the word that chooses it in the configuration.
pub(crate) fn word<T: PartialEq>(choices: &[(&str, T)]) -> impl Fn(&T) -> String {
    move |value| choices.iter().find(|(_, it)| it == value).map_or("", |(word, _)| word).to_owned()
}

pub(crate) fn followed_role(follow: &Option<Follow>) -> String {
    match follow {
        None => "nothing".to_owned(),
        Some(follow) => match &follow.otherwise {
            None => format!("{} {}", follow.service, follow.role),
            Some(otherwise) => format!("{} {}, otherwise {otherwise}", follow.service, follow.role),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(rest: &str) -> Cluster {
        let text = format!(
            "cluster: x\nfencing: none\nnodes: {{a: {{links: [10.0.0.1]}}, b: {{links: [10.0.0.2]}}}}\n{rest}"
        );
        crate::parse(&text).unwrap()
    }

    fn lines(old: &str, new: &str) -> Vec<String> {
        describe_change(&cluster(old), &cluster(new))
            .iter()
            .map(|change| format!("{:?} {change}", change.effect))
            .collect()
    }

    const DB: &str = "groups: {db: {resources: [drbd: r0, filesystem: {device: /dev/drbd0, at: /d}, vip: 10.0.0.3/24]}}";

    #[test]
    fn equivalent_configurations_have_no_diff() {
        assert_eq!(lines(DB, &format!("# a comment\n{DB}")), [""; 0]);
    }

    #[test]
    fn changed_resource_restarts_those_after_it() {
        let new = DB.replace("at: /d", "at: /e");
        assert_eq!(
            lines(DB, &new),
            ["Interrupts group db: its resources change from filesystem on"]
        );
    }

    #[test]
    fn a_resource_added_at_the_end_interrupts_nothing() {
        let new = DB.replace("/24]", "/24, apache]");
        assert_eq!(lines(DB, &new), ["Starts group db: gains apache"]);
        assert_eq!(lines(&new, DB), ["Interrupts group db: loses apache"]);
    }

    #[test]
    fn changed_timeout_restarts_nothing() {
        let new = DB.replace("at: /d", "at: /d, timeouts: {stop: 9s}");
        assert_eq!(
            lines(DB, &new),
            ["Behaviour group db: the checks or timeouts of filesystem change, without a restart"]
        );
    }

    #[test]
    fn nodes_times_and_groups_are_named() {
        let new = "nodes: {}\n".to_owned()
            + "heartbeat: {deadtime: 2s}\nwitness: 10.0.0.9\ngroups: {web: {resources: [vip: 10.0.0.4/24]}}";
        let new = new.replace("nodes: {}\n", "");
        let old = cluster(DB);
        let mut new = cluster(&new);
        new.nodes[1].id = "c".into();
        let said: Vec<String> =
            describe_change(&old, &new).iter().map(ToString::to_string).collect();
        assert_eq!(
            said,
            [
                "witness: none -> 10.0.0.9",
                "node c: added, at 10.0.0.2",
                "node b: removed",
                "deadtime: 1s -> 2s",
                "tolerated_pause: 3s -> 0s",
                "lease: 3s -> 3.375s",
                "group web: added, with vip",
                "group db: removed, with drbd, filesystem, vip",
            ]
        );
    }

    #[test]
    fn group_settings_show_old_and_new_value() {
        let new = DB.replace(
            "{resources",
            "{prefer: [b, a], failback: auto, unsafe_failover: true, resources",
        );
        assert_eq!(
            lines(DB, &new),
            [
                "Behaviour group db: prefer: nothing -> b, a",
                "Behaviour group db: failback: manual -> auto",
                "Behaviour group db: unsafe_failover: false -> true",
            ]
        );
    }
}
