//! Checks that a resource defines everything that each of its hosts needs.

use super::check::Check;
use super::model::{Host, Resource, Volume};
use super::takes::Era;
use crm_text::called;

pub(super) fn check(check: &mut Check<'_>) {
    let resource = check.resource;
    if resource.hosts.len() < 2 {
        check.error(None, "it is on fewer than two nodes", "add an `on NAME { ... }` for each");
    }
    let is_nine = check.era == Era::Nine;
    let is_tiebreaker = |host: &Host| is_nine && host.is_diskless();
    let with_disks = resource.hosts.iter().filter(|host| !is_tiebreaker(host)).count();
    if resource.hosts.len() >= 2 && with_disks < 2 {
        let what = "fewer than two nodes have a disk, so there is no second copy";
        check.warning(None, what, "give a second node a `disk`; a tiebreaker holds no data");
    }
    for host in &resource.hosts {
        // A tiebreaker need not be a node of the cluster.
        for name in host.names.iter().filter(|_| !is_tiebreaker(host)) {
            let nodes = || check.context.nodes.iter().map(String::as_str);
            if !check.context.nodes.is_empty() && called(nodes(), name).is_none() {
                let what = format!("`on {name}` names no node of the cluster");
                let hint = format!(
                    "DRBD uses the host name (`uname -n`), and the cluster's nodes are {}; the names may differ only in domain and case",
                    check.context.nodes.join(", ")
                );
                check.error(Some(&host.place), &what, &hint);
            }
        }
        one(check, host);
    }
    connections(check);
    node_ids(check);
}

fn one(check: &mut Check<'_>, host: &Host) {
    let name = &name(host);
    if host.address.is_none() {
        let what = format!("{name} has no valid address");
        check.error(Some(&host.place), &what, "set `address IP:PORT;`");
    }
    if host.volumes.is_empty() && host.on_top_of.is_none() {
        let what = format!("{name} has no volume");
        check.error(Some(&host.place), &what, "set `device`, `disk` and `meta-disk`");
    }
    for (number, volume) in &host.volumes {
        volume_of(check, host, *number, volume);
    }
}

fn volume_of(check: &mut Check<'_>, host: &Host, number: u32, volume: &Volume) {
    let name = name(host);
    let diskless = volume.disk.as_deref() == Some("none") || host.on_top_of.is_some();
    // DRBD 9 treats a volume without a disk as diskless, and a missing `meta-disk` as `internal`.
    let nine = check.era == Era::Nine;
    let missing = [
        ("device", volume.device.is_none()),
        (
            "disk",
            volume.disk.is_none()
                && host.on_top_of.is_none()
                && !(nine && volume.meta_disk.is_none()),
        ),
        ("meta-disk", volume.meta_disk.is_none() && !diskless && !nine),
    ];
    for (word, _) in missing.into_iter().filter(|(_, missing)| *missing) {
        let what = format!("{name} has no `{word}` for volume {number}");
        check.error(Some(&host.place), &what, "each volume needs device, disk, meta-disk");
    }
    if nine && !diskless && volume.disk.is_some() && volume.meta_disk.is_none() {
        let what =
            format!("{name} has no `meta-disk` for volume {number}; drbdadm assumes `internal`");
        check.warning(
            Some(&host.place),
            &what,
            "set `meta-disk internal;`, or the metadata device",
        );
    }
    let other = volume.device.as_deref().filter(|device| !device.starts_with("/dev/drbd"));
    if let Some(device) = other {
        let what = format!("the device {} on {name} is not a DRBD device", crate::clip(device));
        check.error(
            Some(&host.place),
            &what,
            "its name must begin with /dev/drbd; the backing device belongs in `disk`",
        );
    }
}

/// With DRBD 9 a host replicates only with the hosts that it is connected to.
fn connections(check: &mut Check<'_>) {
    let resource = check.resource;
    if check.era == Era::Nine && resource.hosts.len() > 2 && resource.connections.is_empty() {
        check.error(
            None,
            "more than two nodes and no connection between them: nothing is replicated",
            "add `connection-mesh { hosts ...; }` with all names",
        );
    }
    for connection in &resource.connections {
        for name in &connection.hosts {
            let known = resource.hosts.iter().any(|host| host.names.contains(name));
            if !known {
                let what = format!(
                    "a connection names {}, which has no `on` in this resource",
                    crate::clip(name)
                );
                check.error(Some(&connection.place), &what, "check its spelling, or add the `on`");
            }
        }
        if connection.hosts.len() < 2 {
            check.error(
                Some(&connection.place),
                "a connection has fewer than two ends",
                "add `host NAME;` for each",
            );
        }
    }
    for host in resource.hosts.iter().filter(|_| !resource.connections.is_empty()) {
        let mut ends = resource.connections.iter().flat_map(|connection| &connection.hosts);
        if !host.names.is_empty() && !ends.any(|end| host.names.contains(end)) {
            let what = format!("{} is in no connection: nothing is replicated to it", name(host));
            check.error(Some(&host.place), &what, "add one, or name it in `connection-mesh`");
        }
    }
}

/// DRBD 9 generates node ids only for a pair written in the style of 8.4.
fn node_ids(check: &mut Check<'_>) {
    let Resource { hosts, connections, .. } = check.resource;
    let pair = connections.is_empty()
        && hosts.len() <= 2
        && hosts.iter().all(|host| host.node_id.is_none());
    if check.era != Era::Nine || pair {
        return;
    }
    for (index, host) in hosts.iter().enumerate() {
        let name = name(host);
        match host.node_id {
            None => {
                let what = format!("{name} has no `node-id`");
                check.error(
                    Some(&host.place),
                    &what,
                    "give each node a unique, permanent number: `node-id 0;`",
                );
            }
            Some(id) => {
                let twin = hosts.iter().take(index).find(|other| other.node_id == Some(id));
                if let Some(twin) = twin {
                    let what =
                        format!("{name} has the same `node-id` {id} as {}", self::name(twin));
                    check.error(Some(&host.place), &what, "give each node a unique number");
                }
            }
        }
    }
}

pub(super) fn name(host: &Host) -> String {
    match (&host.on_top_of, host.names.is_empty(), &host.address) {
        (Some(lower), ..) => format!("`stacked-on-top-of {lower}`"),
        (None, true, Some(address)) => format!("`floating {address}`"),
        _ => host.names.join(" "),
    }
}
