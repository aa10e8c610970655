//! The attribute `peers`, from which the cluster learns which copies are behind (R33).

use std::collections::BTreeMap;

use crm_drbd::peer_copies::{PeerCopy, peer_copy};
use crm_drbd::state::Disk;
use crm_drbd::{Resource, conf};

use super::config_files;
use crate::contract::Call;

/// The state of each other host's copy. DRBD 8.4 does not name its peer, and neither version lists
/// a connection that was removed, so the names come from the configuration too.
pub(super) fn copies(
    resource: &Resource,
    config: Option<&conf::Resource>,
) -> BTreeMap<String, PeerCopy> {
    let hosts = config.map(other_hosts).unwrap_or_default();
    if let ([host], 1) = (hosts.as_slice(), resource.peers.len())
        && resource.data_peers().count() == 1
    {
        return [(host.clone(), peer_copy(resource, resource.peers.values().next()))].into();
    }

    let mut names: Vec<String> = resource.peers.keys().cloned().collect();
    if resource.data_peers().count() < hosts.len() {
        names.extend(hosts);
    } else if resource.data_peers().next().is_none() {
        names.push("peer".to_owned());
    }
    let copy = |name: &String| peer_copy(resource, resource.peers.get(name));
    names.iter().map(|name| (name.clone(), copy(name))).collect()
}

/// The other hosts with a disk. Empty unless each has exactly one name.
fn other_hosts(config: &conf::Resource) -> Vec<String> {
    let own = config.host(&config_files::host_name());
    if own.is_none() || config.hosts.iter().any(|host| host.names.len() != 1) {
        return Vec::new();
    }
    let others = config.hosts.iter().filter(|host| Some(*host) != own && !host.is_diskless());
    others.flat_map(|host| host.names.clone()).collect()
}

/// During the grace period, a peer that has missed no write yet does not count as behind.
pub(super) fn report(
    call: &Call,
    resource: &Resource,
    copies: &BTreeMap<String, PeerCopy>,
    is_in_grace: bool,
) {
    let words = copies.iter().map(|(host, copy)| {
        let state = match copy {
            PeerCopy::Current => "current",
            PeerCopy::Unknown => "unknown",
            PeerCopy::JustLost if is_in_grace => "unknown",
            PeerCopy::JustLost | PeerCopy::Behind => "behind",
        };
        format!("{host}={state}")
    });
    call.channel.attribute("peers", words.collect::<Vec<_>>().join(" "));
    if resource.volumes.values().any(|it| !matches!(it.disk, Disk::UpToDate | Disk::Consistent)) {
        call.channel.attribute("incomplete", "yes");
    }
}

/// For a start or a stop. `resource` is the state just after the promotion or before the demotion.
pub(super) fn report_as_primary(call: &Call, resource: &Resource) {
    report(
        call,
        resource,
        &copies(resource, config_files::resource(&resource.name).as_ref()),
        false,
    );
}
