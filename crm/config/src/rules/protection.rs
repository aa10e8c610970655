//! Warns where the chosen fencing does not protect a group (H4, H36).

use super::Rulebook;
use crate::failover_budget::{Protection, candidates, device_time, keeps_quorum, protection_on};
use crm_core::model::{Fencing, Group};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

const REMEDIES: &str = "configure a fencing device for each node; or a watchdog on each node and a third vote (a node or a `witness`); or set `unsafe_failover: \
     true` on this group, if you accept that two nodes may write to its data";

impl Rulebook<'_> {
    pub(super) fn protection(&mut self) {
        let cluster = self.cluster;
        if let Fencing::Devices { delay, fixed, .. } = &cluster.fencing {
            self.devices(fixed.then_some(*delay));
        }
        for group in &cluster.groups {
            self.group_protection(group);
        }
        if cluster.has_witness() && cluster.nodes.len() > 2 && cluster.nodes.len() % 2 == 1 {
            self.findings
                .warning(
                    self.places.find("witness"),
                    "a witness makes the number of voters even here",
                )
                .label(format!("{} nodes vote already", cluster.nodes.len()))
                .help("it helps clusters of two or four nodes; remove it");
        }
    }

    fn devices(&mut self, written_delay: Option<Span>) {
        let cluster = self.cluster;
        for node in cluster.nodes.iter().filter(|node| !cluster.has_device(&node.id)) {
            if cluster.nodes.len() < 2 || (node.watchdog.is_some() && keeps_quorum(cluster)) {
                continue;
            }
            self.findings
                .warning(self.places.find("fencing"), format!("node `{}` has no fencing device", node.id))
                .label("its death cannot be proved")
                .help("its groups wait for the operator when it becomes unreachable; configure a device for it");
        }
        let worst = cluster
            .nodes
            .iter()
            .map(|node| device_time(cluster, &node.id))
            .max()
            .unwrap_or_default();
        // Only a written delay can be too short: the default follows the devices.
        let Some(delay) = written_delay else { return };
        if delay <= worst && !keeps_quorum(cluster) && cluster.nodes.len() > 1 {
            self.findings
                .warning(
                    self.places.find("fencing_delay"),
                    "`fencing_delay` is shorter than a device may take",
                )
                .label(format!("the delay is {delay}, the slowest device may take {worst}"))
                .help(
                    "if the link is cut, both nodes may fence each other; omit `fencing_delay` to get a safe delay",
                );
        }
    }

    fn group_protection(&mut self, group: &Group) {
        let cluster = self.cluster;
        let path = format!("groups/{}", group.id);
        let nodes = candidates(cluster, group);
        if nodes.len() < 2 {
            if cluster.nodes.len() > 1 && cluster.managed_by(&group.id).is_none() {
                self.findings
                    .warning(
                        self.places.find(&path),
                        format!("group `{}` has nowhere else to run", group.id),
                    )
                    .label("only one node may run it")
                    .help("name a second node in `prefer`, or remove `only_preferred`");
            }
            return;
        }
        let kinds: Vec<Protection> =
            nodes.iter().map(|node| protection_on(cluster, group, node)).collect();
        if kinds.contains(&Protection::Operator) && cluster.fencing == Fencing::None {
            self.unproved(group, &nodes);
        }
        if kinds.contains(&Protection::Silence) {
            // `fencing: none` is meant for stateless groups, so only their budget mentions it.
            if group.unsafe_failover && !group.is_stateless() {
                self.findings
                    .warning(
                        self.places.find(&format!("{path}/unsafe_failover")),
                        format!("two nodes may run group `{}` at once", group.id),
                    )
                    .label("it has data, and `unsafe_failover` lets it move without fencing")
                    .help("if the link is cut, the two copies of the data diverge, and one of them is lost");
            }
        } else if group.unsafe_failover {
            self.findings
                .warning(
                    self.places.find(&format!("{path}/unsafe_failover")),
                    "`unsafe_failover` has no effect here",
                )
                .label(if cluster.fencing == Fencing::None {
                    "watchdogs and three votes protect this cluster"
                } else {
                    "a fencing device protects this cluster"
                })
                .help("remove it to avoid confusion");
        }
    }

    /// Reports a group with data that may run on a node whose death cannot be proved.
    fn unproved(&mut self, group: &Group, nodes: &[&NodeId]) {
        let cluster = self.cluster;
        if cluster.managed_by(&group.id).is_some() {
            self.findings
                .warning(
                    self.places.find(&format!("services/{}", group.id)),
                    format!("service `{}` waits for the operator when its primary becomes unreachable", group.id),
                )
                .label("nothing proves an unreachable node dead")
                .help("name a fencing device for each node, or a watchdog on each node and a `witness`");
            return;
        }
        let at = self.places.find(&format!("groups/{}", group.id));
        let bare = |id: &&&NodeId| cluster.node(id).is_some_and(|node| node.watchdog.is_none());
        if cluster.has_witness()
            && let Some(node) = nodes.iter().find(bare)
        {
            let node_at = self.places.find(&format!("nodes/{node}"));
            self.findings
                .error(at, format!("group `{}` has data, and node `{node}` has no watchdog", group.id))
                .label("the witness outvotes an unreachable node, but nothing stops what still runs on it")
                .also(node_at, "no `watchdog` here")
                .help(format!(
                    "add `watchdog: /dev/watchdog` to node `{node}` (`softdog` will do), or a fencing device for each node; or `unsafe_failover: true` to this \
                     group, if you accept that two nodes may write to its data"
                ));
            return;
        }
        let armed = cluster.nodes.iter().any(|node| node.watchdog.is_some());
        let label = if armed && !keeps_quorum(cluster) {
            "it has data, and watchdogs without a third vote prove nothing"
        } else {
            "it has data, and nothing proves an unreachable node dead"
        };
        self.findings
            .warning(
                at,
                format!(
                    "group `{}` waits for the operator when its node becomes unreachable",
                    group.id
                ),
            )
            .label(label)
            .help(REMEDIES);
    }
}
