//! Decides whether a peer's copy has every write that this node has acknowledged (I8).

use crate::health::is_writable;
use crate::state::{Connection, Disk, Peer, Replication, Resource, Role};

/// A peer's copy, compared with this node's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerCopy {
    /// The peer is connected and up to date.
    Current,
    /// This node cannot write, so the peer may have the newest data, or even take over.
    Unknown,
    /// The connection is lost, and DRBD has counted no write since.
    JustLost,
    /// This node writes without it.
    Behind,
}

/// `peer` is `None` if DRBD does not list it, because the connection was removed.
#[must_use]
pub fn peer_copy(resource: &Resource, peer: Option<&Peer>) -> PeerCopy {
    let is_writable = is_writable(resource);
    if peer.is_some_and(Peer::is_diskless_by_design) {
        // The peer has no copy. But until a node serves, the peer's mark may come from
        // `crm promote --stale`.
        return if is_writable { PeerCopy::Current } else { PeerCopy::Unknown };
    }

    let is_good_secondary = resource.role == Role::Secondary
        && resource.volumes.values().all(|volume| volume.disk == Disk::UpToDate);
    match peer {
        Some(peer) if is_in_sync(resource, peer) && (is_writable || is_good_secondary) => {
            PeerCopy::Current
        }
        _ if !is_writable => PeerCopy::Unknown,
        Some(peer) if has_missed_nothing(peer) => PeerCopy::JustLost,
        _ => PeerCopy::Behind,
    }
}

/// Whether the peer is connected, and has an up-to-date copy of every volume.
#[must_use]
pub fn is_in_sync(resource: &Resource, peer: &Peer) -> bool {
    use Replication::{Established, VerifyS, VerifyT};
    let has_volume = |number: &u32| {
        peer.volumes.get(number).is_some_and(|volume| {
            let gets_writes = matches!(volume.replication, Established | VerifyS | VerifyT)
                || volume.replication.is_target();
            volume.disk == Disk::UpToDate && gets_writes
        })
    };
    peer.connection == Connection::Connected
        && !resource.volumes.is_empty()
        && resource.volumes.keys().all(has_volume)
}

fn has_missed_nothing(peer: &Peer) -> bool {
    !matches!(peer.connection, Connection::Connected | Connection::StandAlone)
        && !peer.volumes.is_empty()
        && peer.volumes.values().all(|volume| {
            volume.disk == Disk::DUnknown && volume.statistics.out_of_sync_kib == Some(0)
        })
}
