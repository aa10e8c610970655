//! Refuses `early_takeover` where DRBD cannot be the group's fence (R46).

use super::Rulebook;
use super::storage_stacks::is_built_in;
use crate::failover_budget::keeps_quorum;
use crm_core::model::{Cluster, Group, Resource};
use crm_metadata::parse_boolean;

/// A fault, and advice on how to fix it.
type Obstacle = (String, &'static str);

impl Rulebook<'_> {
    pub(super) fn early_takeover(&mut self) {
        let cluster = self.cluster;
        for group in cluster.groups.iter().filter(|group| group.early_takeover) {
            let found = [of_nodes(cluster, group), of_resources(group), of_ties(cluster, group)];
            for (what, help) in found.into_iter().flatten() {
                let at = self.places.find(&format!("groups/{}/early_takeover", group.id));
                self.findings
                    .error(at, format!("group `{}` cannot take over early: {what}", group.id))
                    .help(format!("{help}, or remove `early_takeover`"));
            }
        }
    }
}

fn of_nodes(cluster: &Cluster, group: &Group) -> Option<Obstacle> {
    if !keeps_quorum(cluster) {
        let what = "the cluster has fewer than three votes".to_owned();
        return Some((what, "add a `witness` or a third node"));
    }

    let nodes = Vec::from_iter(cluster.nodes.iter().filter(|node| group.may_run_on(&node.id)));
    if nodes.len() != 2 {
        let what = format!("it needs exactly two nodes that may run it, and has {}", nodes.len());
        return Some((
            what,
            "name the two with a copy in `prefer`, and set `only_preferred: true`",
        ));
    }
    let bare = nodes.iter().find(|node| node.watchdog.is_none())?;
    let what = format!("node `{}` has no watchdog that would reset it afterwards", bare.id);
    Some((what, "add `watchdog: /dev/watchdog` to that node (`softdog` will do)"))
}

fn of_resources(group: &Group) -> Option<Obstacle> {
    let resources = || group.resources.iter();
    if !resources().any(|it| is_built_in(it, "drbd")) || group.follow.is_some() {
        let what = "it needs the built-in agent `drbd`, and may follow no service".to_owned();
        return Some((what, "keep its data on DRBD"));
    }
    if let Some(other) = resources().find(|it| is_other_storage(it)) {
        let what = format!("`{}` is storage that is not known to be on its DRBD", other.id);
        return Some((what, "mount only devices that are named `/dev/drbd…`"));
    }

    let is_blind = |vip: &&Resource| {
        is_built_in(vip, "vip")
            && vip.params.get("dad").and_then(|it| parse_boolean(it)) == Some(false)
    };
    let what = format!("`{}` would not wait for the old owner", resources().find(is_blind)?.id);
    Some((what, "remove its `dad: false`"))
}

fn is_other_storage(resource: &Resource) -> bool {
    // A directory is the source of a bind mount.
    let is_harmless = |device: &String| match device.strip_prefix("/dev/") {
        Some(name) => name.starts_with("drbd"),
        None => {
            (device.starts_with('/') && !device.starts_with("//"))
                || ["none", "tmpfs"].contains(&device.as_str())
        }
    };
    let is_storage = resource.is_storage() || resource.params.contains_key("drbd_resource");
    is_storage
        && !is_built_in(resource, "drbd")
        && !resource.params.get("device").is_some_and(is_harmless)
}

/// A tied group would either delay this group, or keep running without it.
fn of_ties(cluster: &Cluster, group: &Group) -> Option<Obstacle> {
    let is_tied = |other: &&Group| {
        group.runs_with.contains(&other.id)
            || group.requires.contains(&other.id)
            || other.requires.contains(&group.id)
    };
    let other = cluster.groups.iter().filter(|other| !other.early_takeover).find(is_tied)?;
    let what = format!("it is tied to group `{}`, which waits for the watchdog", other.id);
    Some((what, "put the resources of both into one group"))
}
