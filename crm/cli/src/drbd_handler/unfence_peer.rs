//! `crm-unfence-peer`: called by DRBD when a resync has ended. 8.4 calls it on the sync target
//! (`after-resync-target`), just before that copy becomes UpToDate; 9 calls it as `unfence-peer`.
//!
//! DRBD waits for its handlers, so a detached process does the work: it waits until DRBD reports
//! the copy as UpToDate, and then asks the cluster to remove the stale mark. The coordinator
//! accepts the target's check only during an upgrade, from releases whose owners do not check.
//!
//! The owner's daemon therefore calls it periodically (`--once GROUP`), unless the agent reports
//! the copies itself.

use super::cluster::{ClusterView, HandlerError, commit, connect, retry};
use super::{Call, log};
use crm_agents::confinement::selinux::DAEMON_FORBIDDEN;
use crm_collections::SortedSet;
use crm_core::data::command::Command;
use crm_core::types::id::{GroupId, NodeId};
use crm_drbd::state::{Connection, Disk, DrbdState, Peer, Role};
use crm_drbd::{Eligibility, RecordWord, Resource};
use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, socket};
use std::ffi::OsString;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Stdio;
use std::time::Duration;

const NAME: &str = "crm-unfence-peer";
/// Marks the detached process.
const NOW: &str = "--now";
/// Marks a call from the daemon; the group follows.
const ONCE: &str = "--once";
/// How long the detached process keeps trying.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for each DRBD tool.
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn run(call: &Call, args: &[OsString]) -> u8 {
    let mode = args.get(1);
    if mode.is_some_and(|mode| mode == ONCE)
        && let Some(group) = args.get(2).and_then(|name| name.to_str())
    {
        // Failures are not logged: the reason for the stale mark was logged when it was set.
        return match remove_stale_marks(call, Some(group.into())) {
            Ok(message) => {
                log(NAME, &format!("group {group}: {message}"));
                0
            }
            Err(_) => 1,
        };
    }
    if mode.is_some_and(|mode| mode == NOW) {
        return match retry(RETRY_TIMEOUT, || remove_stale_marks(call, None)) {
            Ok(message) => {
                log(NAME, &format!("{}: {message}", call.resource));
                0
            }
            Err(reason) => {
                log(NAME, &format!("{}: the ban stays: {reason}", call.resource));
                1
            }
        };
    }
    match detach() {
        // DRBD only logs this code. The check of SELinux reads it there.
        _ if is_daemon_forbidden(call) => DAEMON_FORBIDDEN,
        Ok(()) => 0,
        Err(error) => {
            log(NAME, &format!("{}: cannot start a process: {error}", call.resource));
            1
        }
    }
}

/// Does not wait for the daemon, because DRBD waits for this process.
fn is_daemon_forbidden(call: &Call) -> bool {
    let connected = socket(AddressFamily::Unix, SockType::Stream, SockFlag::SOCK_NONBLOCK, None)
        .and_then(|own| nix::sys::socket::connect(own.as_raw_fd(), &UnixAddr::new(&call.socket)?));
    connected == Err(Errno::EACCES)
}

fn detach() -> std::io::Result<()> {
    let mut command = std::process::Command::new(std::env::current_exe()?);
    command.arg0(NAME).arg(NOW).process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(drop)
}

/// Removes the marks of the copies that are in sync. Returns the message for the log.
fn remove_stale_marks(call: &Call, group: Option<GroupId>) -> Result<String, HandlerError> {
    if call.resource.is_empty() && group.is_none() {
        return Err(HandlerError::Permanent(
            "expected DRBD_RESOURCE in the environment, found none".to_owned(),
        ));
    }
    let is_for_all_copies = group.is_some();
    let (mut client, view) = connect(call, group)?;
    let marks = view.group().map(|group| group.stale_marks.clone()).unwrap_or_default();
    if marks.is_empty() {
        return Ok("no copy is banned".to_owned());
    }
    let state =
        crm_agents::agents::drbd::drbd_state(TOOL_TIMEOUT).map_err(HandlerError::Transient)?;
    let stale: SortedSet<NodeId> = marks.keys().cloned().collect();

    let checks_every_node = is_for_all_copies && !view.copies.is_empty();
    let (mut messages, mut failure) = (Vec::new(), None);
    for (node, mark) in marks {
        if !checks_every_node && !concerns(call, &view, &node) {
            continue;
        }
        match check_all_resources(&view, &state, &node, &stale) {
            Ok(()) => {
                let command = Command::LiftStaleMark { group: view.group.clone(), node, mark };
                messages.push(commit(&mut client, command)?);
            }
            Err(error) => failure = Some(error),
        }
    }
    match failure {
        Some(error) => Err(error),
        None if messages.is_empty() => Ok("no copy of this resource is marked as stale".to_owned()),
        None => Ok(messages.join("; ")),
    }
}

/// A stale mark covers the whole group, so all of its DRBD resources must be in sync on `node`.
fn check_all_resources(
    view: &ClusterView,
    state: &DrbdState,
    node: &NodeId,
    stale: &SortedSet<NodeId>,
) -> Result<(), HandlerError> {
    let owner = view.group().and_then(|group| group.owner.as_ref());
    let is_other_node = |peer: &String| view.node(peer).is_ok_and(|other| other != *node);
    for name in &view.copies {
        let Some(resource) = state.get(name) else {
            return Err(HandlerError::Transient(format!("{name} is not up here")));
        };
        let resource = view.by_node(resource);
        if *node != view.me && resource.peers.keys().all(is_other_node) {
            return Err(HandlerError::Transient(format!("{name} has no connection to {node}")));
        }
        check_in_sync(&resource, &view.me, node, stale, owner)?;
    }
    Ok(())
}

/// Whether the node is this one, or the peer that DRBD's call is about.
fn concerns(call: &Call, view: &ClusterView, node: &NodeId) -> bool {
    let peer = || call.peer.as_ref().ok().and_then(|host| view.node(host).ok());
    *node == view.me || peer().as_ref() == Some(node)
}

/// Checks that `node`'s copy is in sync: both ends are connected and UpToDate. With three copies,
/// two can be equal and both stale, so only a copy that is not recorded as stale counts as the
/// reference.
///
/// A diskless Primary that owns the group counts too. It lost its disk while serving, and DRBD only
/// lets it continue through a copy that has all its writes. Otherwise that good copy would keep its
/// stale mark if the owner then died.
fn check_in_sync(
    resource: &Resource,
    me: &NodeId,
    node: &NodeId,
    stale: &SortedSet<NodeId>,
    owner: Option<&NodeId>,
) -> Result<(), HandlerError> {
    if has_no_copy(resource, me, node) {
        return Ok(());
    }
    let is_own_copy = node == me;
    let is_serving = !is_own_copy && resource.role == Role::Primary && owner == Some(me);
    let answer = crm_drbd::eligibility::eligibility(resource, RecordWord::Silent);
    if let Eligibility::No(reason) | Eligibility::Unknown(reason) = answer
        && !is_serving
    {
        return Err(HandlerError::Transient(reason));
    }
    if !is_own_copy && stale.contains(me) {
        return Err(HandlerError::Transient(
            "the copy on this node is itself recorded as stale".to_owned(),
        ));
    }
    // 8.4 has one peer and may call it by another name than the node's.
    let has_one_peer = resource.peers.len() == 1;
    let is_relevant = |name: &str| {
        if is_own_copy {
            !stale.iter().any(|marked| marked.as_str() == name)
        } else {
            has_one_peer || node.as_str() == name
        }
    };
    let serves_from_here = |name: &str, peer: &Peer| {
        let is_owner = |owner: &NodeId| {
            owner != me && !stale.contains(owner) && (has_one_peer || owner.as_str() == name)
        };
        is_own_copy && peer.role == Role::Primary && owner.is_some_and(is_owner)
    };
    let is_in_sync = resource.peers.iter().any(|(name, peer)| {
        let good = |disk: &Disk| match disk {
            Disk::UpToDate => true,
            Disk::Diskless => serves_from_here(name, peer),
            _ => false,
        };
        is_relevant(name)
            && peer.connection == Connection::Connected
            && !peer.volumes.is_empty()
            && peer.volumes.values().all(|volume| good(&volume.disk))
    });
    match (is_in_sync, is_own_copy) {
        (true, _) => Ok(()),
        (false, true) => {
            Err(HandlerError::Transient("it is not connected to an up-to-date copy".to_owned()))
        }
        (false, false) => {
            Err(HandlerError::Transient("the peer's copy is not up to date yet".to_owned()))
        }
    }
}

/// A tiebreaker has no copy that could be stale. Its mark is removed only while there is a Primary:
/// until then it may be one of the marks by which `crm promote --stale` lets a node start.
fn has_no_copy(resource: &Resource, me: &NodeId, node: &NodeId) -> bool {
    let is_diskless = match node == me {
        true => resource.is_diskless_by_design(),
        false => resource.peers.get(node.as_str()).is_some_and(Peer::is_diskless_by_design),
    };
    is_diskless && (resource.role == Role::Primary || resource.primary_peer().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_drbd::state::{PeerVolume, Volume};

    /// This node's copy, and those of peers that it is connected to.
    fn resource(peers: &[(&str, Disk)]) -> Resource {
        let mut resource = Resource { role: Role::Secondary, ..Resource::default() };
        resource.volumes.insert(0, Volume { disk: Disk::UpToDate, ..Volume::default() });
        for (name, disk) in peers {
            let view = PeerVolume { disk: disk.clone(), ..PeerVolume::default() };
            let mut peer = Peer { connection: Connection::Connected, ..Peer::default() };
            peer.volumes.insert(0, view);
            resource.peers.insert((*name).to_owned(), peer);
        }
        resource
    }

    fn lifts(resource: &Resource, me: &str, node: &str, stale: &[&str]) -> bool {
        let stale = stale.iter().map(|node| NodeId::new(node)).collect();
        check_in_sync(resource, &NodeId::new(me), &NodeId::new(node), &stale, None).is_ok()
    }

    /// The resync to beta has ended, and before the ban was lifted alpha lost its disk: it serves from beta's.
    #[test]
    fn h24_diskless_owner_confirms_the_copy_that_it_serves_from() {
        let beta = |role: Role, own: Disk, alphas: Disk| {
            let mut resource = resource(&[("alpha", alphas)]);
            resource.volumes.insert(0, Volume { disk: own, ..Volume::default() });
            resource.peers.get_mut("alpha").expect("alpha").role = role;
            resource
        };
        let lifts = |resource: &Resource, stale: &[&str], owner: Option<&str>| {
            let stale = stale.iter().map(|node| NodeId::new(node)).collect();
            let (me, owner) = (NodeId::new("beta"), owner.map(NodeId::new));
            check_in_sync(resource, &me, &me, &stale, owner.as_ref()).is_ok()
        };
        let served = beta(Role::Primary, Disk::UpToDate, Disk::Diskless);
        assert!(lifts(&served, &["beta"], Some("alpha")));
        assert!(!lifts(&served, &["beta"], None), "somebody made it Primary by hand");
        assert!(!lifts(&served, &["alpha", "beta"], Some("alpha")), "alpha's is stale itself");
        for (role, own, alphas) in [
            (Role::Secondary, Disk::UpToDate, Disk::Diskless),
            (Role::Primary, Disk::Inconsistent, Disk::Diskless),
            (Role::Primary, Disk::UpToDate, Disk::Failed),
            (Role::Primary, Disk::UpToDate, Disk::DUnknown),
        ] {
            let other = beta(role, own, alphas);
            assert!(!lifts(&other, &["beta"], Some("alpha")), "{other:?}");
        }
        let mut three = served;
        three.peers.insert("gamma".to_owned(), Peer::default());
        assert!(lifts(&three, &["beta"], Some("alpha")));
        assert!(!lifts(&three, &["beta"], Some("gamma")), "a client that somebody made Primary");
    }

    #[test]
    fn h24_an_owner_without_a_disk_confirms_its_peer() {
        let mut alpha = resource(&[("beta", Disk::UpToDate)]);
        alpha.volumes.insert(0, Volume { disk: Disk::Diskless, ..Volume::default() });
        let (me, beta) = (NodeId::new("alpha"), NodeId::new("beta"));
        let stale = [beta.clone()].into();
        assert!(check_in_sync(&alpha, &me, &beta, &stale, Some(&me)).is_err(), "a Secondary");
        alpha.role = Role::Primary;
        assert!(check_in_sync(&alpha, &me, &beta, &stale, Some(&me)).is_ok());
    }

    #[test]
    fn i8_only_connected_peer_may_itself_be_stale() {
        assert!(!lifts(
            &resource(&[("gamma", Disk::UpToDate)]),
            "alpha",
            "alpha",
            &["alpha", "gamma"]
        ));
    }

    /// Beta served alone and died; alpha and gamma find one another again, and both lack what it wrote.
    #[test]
    fn i8_two_stale_copies_do_not_confirm_each_other() {
        let together = resource(&[("gamma", Disk::UpToDate), ("beta", Disk::DUnknown)]);
        assert!(!lifts(&together, "alpha", "alpha", &["alpha", "gamma"]));
        assert!(!lifts(&together, "alpha", "gamma", &["alpha", "gamma"]));
        let with_beta = resource(&[("gamma", Disk::Outdated), ("beta", Disk::UpToDate)]);
        assert!(lifts(&with_beta, "alpha", "alpha", &["alpha", "gamma"]));
    }

    #[test]
    fn i8_good_third_peer_does_not_confirm_the_banned_one() {
        let two = resource(&[("gamma", Disk::UpToDate), ("alpha", Disk::Inconsistent)]);
        assert!(!lifts(&two, "beta", "alpha", &["alpha"]));
        let whole = resource(&[("gamma", Disk::UpToDate), ("alpha", Disk::UpToDate)]);
        assert!(lifts(&whole, "beta", "alpha", &["alpha"]));
    }

    #[test]
    fn the_ban_of_a_tiebreaker_is_lifted_while_the_group_runs() {
        let mut owner = resource(&[("beta", Disk::Diskless), ("gamma", Disk::Diskless)]);
        let tiebreaker = owner.peers.get_mut("gamma").expect("gamma");
        tiebreaker.volumes.entry(0).or_default().client = true;
        assert!(!lifts(&owner, "alpha", "gamma", &["gamma"]), "no node is Primary");
        owner.role = Role::Primary;
        assert!(lifts(&owner, "alpha", "gamma", &["gamma"]));
        assert!(!lifts(&owner, "alpha", "beta", &["beta"]), "it has lost its disk");
    }

    #[test]
    fn pair_does_not_need_matching_peer_names() {
        let pair = resource(&[("remote", Disk::UpToDate)]);
        assert!(lifts(&pair, "alpha", "alpha", &["alpha"]));
        assert!(lifts(&pair, "beta", "alpha", &["alpha"]));
        assert!(!lifts(&resource(&[("remote", Disk::Inconsistent)]), "beta", "alpha", &["alpha"]));
    }
}
