//! What DRBD's states, flags and counters mean for clients and for a takeover.
//!
//! docs/reference/drbd-states.md lists them, and a test compares each of its rows with this code.

use crate::peer_copies::is_in_sync;
use crate::quorum::Quorum;
use crate::state::{Connection, Disk, Peer, PeerVolume, Replication, Resource, Role, Volume};

/// The consequence of a condition, from worst to mildest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The Primary's I/O fails, and the resource must be stopped.
    Failed,
    /// The Primary has no I/O until its peers return. Another node may be able to serve.
    CutOff,
    /// The Primary's I/O waits.
    Frozen,
    /// This node could not take over.
    Unfit,
    /// A copy is missing or incomplete.
    Degraded,
    /// The copies may differ, although DRBD calls them up to date.
    Risk,
    Note,
}

/// Something that is not as in a healthy resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    pub effect: Effect,
    /// The text for the operator. It contains no counters, so it is constant while the condition
    /// lasts.
    pub text: String,
}

/// All conditions of a resource on this node, worst first.
#[must_use]
pub fn conditions(resource: &Resource, quorum: Quorum) -> Vec<Condition> {
    let mut all = Vec::from_iter(io(resource));
    all.extend(redundancy(resource).map(|text| Effect::Degraded.because(text)));
    all.extend(absent_voters(resource, quorum));
    for (name, peer) in resource.data_peers() {
        all.extend(connection(resource, name, peer));
        for (number, volume) in &peer.volumes {
            all.extend(replication(&resource.name, volume, differs(resource, *number, volume)));
        }
    }
    if resource.volumes.values().any(|volume| volume.activity_log_suspended) {
        all.push(
            Effect::Note
                .because("its activity log is suspended, so a crash now leads to a full resync"),
        );
    }

    all.sort_by_key(|condition| condition.effect);
    all.dedup();
    all
}

/// Whether this node is Primary, and can complete writes to some volume.
#[must_use]
pub fn is_writable(resource: &Resource) -> bool {
    let mut volumes = resource.volumes.iter();
    resource.role == Role::Primary
        && !resource.fails_io
        && resource.suspended.is_empty()
        && volumes
            .any(|(number, it)| it.quorum != Some(false) && has_data(resource, *number, &it.disk))
}

/// While requests of clients are open: a number that changes whenever the volume does any I/O.
/// Returned for each such volume.
pub fn io_counters(resource: &Resource) -> impl Iterator<Item = (u32, u64)> {
    let busy = resource.volumes.iter().filter(|(_, it)| it.statistics.upper_pending > Some(0));
    busy.map(|(number, volume)| {
        let peers = resource.peers.values().filter_map(|peer| peer.volumes.get(number));
        let remote = peers.flat_map(|it| [it.statistics.sent_kib, it.statistics.received_kib]);
        let all = remote.chain([volume.statistics.read_kib, volume.statistics.written_kib]);
        (*number, all.flatten().fold(0, u64::wrapping_add))
    })
}

/// While requests to the local disk are open: a number that changes whenever that disk completes
/// one. Returned for each such volume.
pub fn disk_counters(resource: &Resource) -> impl Iterator<Item = (u32, u64)> {
    let busy = resource.volumes.iter().filter(|(_, it)| it.statistics.lower_pending > Some(0));
    busy.map(|(number, volume)| {
        let done = [volume.statistics.read_kib, volume.statistics.written_kib];
        (*number, done.into_iter().flatten().fold(0, u64::wrapping_add))
    })
}

/// The [`disk_counters`] of a Primary's volumes whose clients wait for the local disk alone,
/// because a peer with a good copy has acknowledged all that it was sent. That does not show that
/// the peer's disk works: it is sent no reads, and no writes that wait for the activity log.
pub fn local_waits(resource: &Resource) -> impl Iterator<Item = (u32, u64)> {
    disk_counters(resource).filter(|(number, _)| {
        let is_done = |peer: &Peer| {
            let copy = peer.volumes.get(number);
            is_in_sync(resource, peer) && copy.is_some_and(|it| it.statistics.pending == Some(0))
        };
        let is_awaited =
            |it: &Volume| it.disk == Disk::UpToDate && it.statistics.upper_pending > Some(0);
        is_writable(resource)
            && resource.volumes.get(number).is_some_and(is_awaited)
            && resource.data_peers().any(|(_, peer)| is_done(peer))
    })
}

impl Effect {
    /// A condition with this effect.
    pub fn because(self, text: impl Into<String>) -> Condition {
        Condition { effect: self, text: text.into() }
    }
}

/// What keeps I/O from completing, or would do so after a promotion.
fn io(resource: &Resource) -> Option<Condition> {
    let name = &resource.name;
    let is_primary = resource.role == Role::Primary;
    let is_suspended = |why: &&str| resource.suspended.contains(*why);
    let mut volumes = resource.volumes.iter();
    let without_data =
        volumes.clone().find(|(number, it)| is_primary && !has_data(resource, **number, &it.disk));

    let (effect, text) = if resource.fails_io {
        let text = "fails all I/O (force-io-failures) because it was demoted by force";
        (Effect::Failed, format!("{name} {text}; stop whatever uses it"))
    } else if let Some(why) = ["no-data", "quorum"].into_iter().find(is_suspended) {
        let text = "no good copy or not enough peers can be reached";
        (Effect::CutOff, format!("I/O on {name} is suspended ({why}): {text}"))
    } else if let Some((number, volume)) = without_data {
        let text =
            format!("volume {number} is {} and no good copy of it can be reached", volume.disk);
        (Effect::Failed, format!("reads from {name} fail: {text}"))
    } else if let Some((number, _)) = volumes.find(|(_, it)| it.quorum == Some(false)) {
        let text = format!("volume {number} has lost DRBD's quorum");
        (Effect::CutOff, format!("I/O on {name} fails until enough peers can be reached: {text}"))
    } else {
        let why = resource.suspended.first()?;
        let advice = match why.as_str() {
            "user" => "an operator has run `drbdadm suspend-io`".to_owned(),
            "fencing" => {
                "it has lost its peer, and waits for the `fence-peer` handler, which needs \
                          the cluster's quorum"
                    .to_owned()
            }
            _ => "`dmesg` may show why".to_owned(),
        };
        (Effect::Frozen, format!("I/O on {name} is suspended ({why}); {advice}"))
    };
    Some(if is_primary { effect } else { Effect::Unfit }.because(text))
}

/// Whether a volume with this disk state can be read, here or through a peer.
#[must_use]
pub fn has_data(resource: &Resource, number: u32, disk: &Disk) -> bool {
    let is_bad = matches!(
        disk,
        Disk::Diskless | Disk::Failed | Disk::Detaching | Disk::Inconsistent | Disk::Outdated
    );
    !is_bad || peer_with_good_copy(resource, number).is_some()
}

fn peer_with_good_copy(resource: &Resource, number: u32) -> Option<&str> {
    let is_good =
        |peer: &Peer| peer.volumes.get(&number).is_some_and(|it| it.disk == Disk::UpToDate);
    resource.peers.iter().find(|(_, peer)| is_good(peer)).map(|(name, _)| name.as_str())
}

/// Describes a copy that is missing or incomplete.
fn redundancy(resource: &Resource) -> Option<String> {
    let mut volumes = resource.volumes.iter().filter(|(_, it)| !it.is_diskless_by_design());
    if let Some((number, volume)) = volumes.find(|(_, volume)| volume.disk != Disk::UpToDate) {
        return Some(
            match (&resource.role, &volume.disk, peer_with_good_copy(resource, *number)) {
                (Role::Primary, Disk::Diskless | Disk::Failed, Some(peer)) => {
                    format!(
                        "volume {number} has lost its disk and is served through {}",
                        the_peer(peer)
                    )
                }
                _ => format!("volume {number} is {}", volume.disk),
            },
        );
    }

    if resource.peer_copies().any(|volume| volume.replication.is_target()) {
        return Some("its copy is being resynchronised".to_owned());
    }
    if resource.data_peers().next().is_none() && !resource.peers.is_empty() {
        return Some("its only peers are diskless: there is no second copy".to_owned());
    }
    if resource.stands_alone() {
        return Some(format!(
            "it stands alone: nothing is replicated and it does not listen for its peer; run \
             `drbdadm connect {}`, and if that does not last, `crm drbd status` to look for a split brain",
            resource.data_connections().join(" ")
        ));
    }

    let (name, peer) = resource.data_peers().find(|(_, peer)| !is_in_sync(resource, peer))?;
    let mut volumes = peer.volumes.values();
    let state = if peer.connection != Connection::Connected {
        "not connected"
    } else if let Some(volume) = volumes.clone().find(|it| it.disk != Disk::UpToDate) {
        volume.disk.word()
    } else if volumes.any(|it| it.replication.is_source()) {
        "being resynchronised"
    } else {
        "not in sync"
    };
    Some(match resource.data_peers().any(|(_, other)| is_in_sync(resource, other)) {
        true => format!("the copy on {name} is {state}"),
        false if peer.connection == Connection::Connecting => format!(
            "the peer's copy is {state}: there is no second good one; if its node is up, run \
             `crm drbd check` there"
        ),
        false => format!("the peer's copy is {state}: there is no second good one"),
    })
}

/// DRBD 8.4 does not name its peer.
fn the_peer(name: &str) -> String {
    if name == "peer" { "the peer".to_owned() } else { format!("the peer {name}") }
}

/// Peers whose votes are missing from DRBD's own quorum.
fn absent_voters(resource: &Resource, quorum: Quorum) -> Option<Condition> {
    let mut absent =
        resource.peers.iter().filter(|(_, peer)| peer.connection != Connection::Connected);
    let tiebreaker = absent.clone().find(|(_, peer)| peer.is_diskless_by_design());
    let (name, _) =
        tiebreaker.or_else(|| absent.next()).filter(|_| !resource.is_diskless_by_design())?;
    let kind = if tiebreaker.is_some() { "tiebreaker" } else { "peer" };

    if resource.is_connected() && !quorum.allows_takeover(resource) {
        return Some(Effect::Unfit.because(format!(
            "DRBD's {kind} {name} is not connected, so {} loses DRBD's quorum if another node fails; bring {name} back",
            resource.name
        )));
    }
    tiebreaker.map(|_| Effect::Note.because(format!("the diskless peer {name} is not connected")))
}

fn connection(resource: &Resource, name: &str, peer: &Peer) -> Option<Condition> {
    if resource.role == Role::Primary && peer.role == Role::Primary {
        let text = "is Primary too, which destroys an ordinary filesystem; demote the one that does not run the group";
        return Some(Effect::Risk.because(format!("{} {text}", the_peer(name))));
    }
    let text = "the replication link is congested, which slows writes down";
    (peer.congested == Some(true)).then(|| Effect::Note.because(text))
}

/// The peers whose copy differs from this one, although DRBD calls both up to date.
pub fn differing_peers(resource: &Resource) -> impl Iterator<Item = &str> {
    let peers = resource.data_peers().filter(|(_, peer)| {
        peer.volumes.iter().any(|(number, volume)| differs(resource, *number, volume))
    });
    peers.map(|(name, _)| name.as_str())
}

fn differs(resource: &Resource, number: u32, copy: &PeerVolume) -> bool {
    use Replication::{Established, VerifyS, VerifyT};
    resource.volumes.get(&number).is_some_and(|it| it.disk == Disk::UpToDate)
        && copy.disk == Disk::UpToDate
        && matches!(copy.replication, Established | VerifyS | VerifyT)
        && copy.statistics.out_of_sync_kib > Some(0)
}

fn replication(name: &str, volume: &PeerVolume, differs: bool) -> Option<Condition> {
    use Replication::{PausedSyncS, PausedSyncT, VerifyS, VerifyT};
    let resume = format!("`drbdadm resume-sync {name}`");
    Some(match volume.replication {
        _ if differs => Effect::Risk.because(
            "the copies differ: DRBD counts blocks as out of sync, as it does after an online verification, \
             and does not repair them by itself; resynchronise the standby's copy",
        ),
        VerifyS | VerifyT => Effect::Note.because("an online verification is running"),
        _ if volume.resync_suspended.contains("user") => {
            Effect::Note.because(format!("an operator has paused its resyncs; {resume} ends that"))
        }
        PausedSyncS | PausedSyncT => {
            Effect::Note.because("its resync is paused by the peer, or waits for another resource")
        }
        _ if volume.resync.is_some_and(|resync| resync.stalled) => {
            Effect::Risk.because("its resync makes no progress; check the link and both disks")
        }
        _ => return None,
    })
}
