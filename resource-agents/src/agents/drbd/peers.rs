//! The attribute `peers`, from which the cluster learns which copies are behind (R33).

use crm_collections::SortedMap;
use std::time::Duration;

use crm_drbd::peer_copies::{PeerCopy, peer_copy};
use crm_drbd::state::{Disk, Role};
use crm_drbd::{Resource, conf};

use super::config_files;
use super::tools::Tools;
use crate::contract::Call;

/// How often, and after which pause, DRBD is asked whether a peer has acknowledged an open write.
const SAMPLES: u32 = 4;
const SAMPLE_PAUSE: Duration = Duration::from_millis(50);

/// The state of each other host's copy. DRBD 8.4 does not name its peer, and neither version lists
/// a connection that was removed, so the names come from the configuration too.
pub(super) fn copies(
    resource: &Resource,
    config: Option<&conf::Resource>,
) -> SortedMap<String, PeerCopy> {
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

/// Whether clients wait for a peer that acknowledges nothing. DRBD calls a silent peer connected for
/// up to ten seconds, and a planned move must not begin in that time.
pub(super) fn is_one_silent(tools: &Tools, resource: &Resource) -> bool {
    let mut silent = open_writes(resource);
    for _ in 0..SAMPLES {
        if silent.is_empty() {
            break;
        }
        std::thread::sleep(SAMPLE_PAUSE);
        let Ok(Some(later)) = tools.resource(&resource.name) else { return true };
        if later.peers.iter().any(|(name, peer)| {
            resource.peers.get(name).is_some_and(|it| it.connection != peer.connection)
        }) {
            return true;
        }

        // Without acknowledgements, each further write raises the number of pending ones.
        let before = std::mem::replace(&mut silent, open_writes(&later));
        silent.retain(|copy, now| {
            before.get(copy).is_some_and(|then| now == then || now.pending > then.pending)
        });
    }
    !silent.is_empty()
}

#[derive(PartialEq)]
struct OpenWrites {
    pending: u64,
    sent_kib: Option<u64>,
}

/// By peer and volume, for the up-to-date copies that clients are waiting for.
fn open_writes(resource: &Resource) -> SortedMap<(String, u32), OpenWrites> {
    let mut all = SortedMap::new();
    for (name, peer) in resource.data_peers().filter(|_| resource.role == Role::Primary) {
        for (number, copy) in peer.volumes.iter().filter(|(_, it)| it.disk == Disk::UpToDate) {
            let clients_wait = resource
                .volumes
                .get(number)
                .is_some_and(|it| it.statistics.upper_pending > Some(0));
            if let Some(pending) = copy.statistics.pending.filter(|it| *it > 0 && clients_wait) {
                all.insert(
                    (name.clone(), *number),
                    OpenWrites { pending, sent_kib: copy.statistics.sent_kib },
                );
            }
        }
    }
    all
}

/// During the grace period, a peer that has missed no write yet does not count as behind.
pub(super) fn report(
    call: &Call,
    resource: &Resource,
    copies: &SortedMap<String, PeerCopy>,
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
    if !is_whole(resource) {
        call.channel.attribute("incomplete", "yes");
    }
}

pub(super) fn is_whole(resource: &Resource) -> bool {
    resource.volumes.values().all(|it| matches!(it.disk, Disk::UpToDate | Disk::Consistent))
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
