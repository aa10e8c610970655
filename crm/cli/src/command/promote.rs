//! `crm promote --stale`: runs a group on an older copy of its data, because the node with the newer copy is lost.
//!
//! Run on the node that has the older copy. The cluster first commits that this copy is authoritative; only then is DRBD forced to accept an outdated
//! disk.

use crate::args::Promote;
use crate::daemon_client::Session;
use crate::drbd_handler::copies_of;
use crate::group_state::find_group;
use crate::output::{Failure, Output, done, say};
use crate::steps::confirm::question;
use crate::steps::group_progress::runs;
use crate::steps::wait::{limit, not_in_maintenance, wait, why};
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::data::stale_mark::{MarkKind, mark_reason};
use crm_core::data::status::{GroupStatus, Status};
use crm_core::types::id::{GroupId, NodeId};
use crm_drbd::state::{Connection, Disk, Role};
use crm_drbd::{DrbdState, Resource};
use std::time::Duration;

/// Timeout for each DRBD tool.
const TIME: Duration = Duration::from_secs(20);

pub(super) fn run(
    session: &mut Session,
    args: &Promote,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let (group, node) = (GroupId::new(&args.group), NodeId::new(&args.node));
    let status = session.status()?;
    if status.node.as_ref() != Some(&node) {
        return Err(Failure::refused(
            format!("this is not node {node}, whose copy is to be promoted"),
            format!("run this command on {node}, because it may have to force DRBD there"),
        ));
    }
    let Some(found) = find_group(&status, &group) else {
        return Err(Failure::refused(format!("there is no group {group}"), "see `crm status`"));
    };
    not_in_maintenance(
        session,
        args.waiting,
        |id, _| *id == group,
        |status| runs(status, &group, Some(&node)),
    )?;
    let names = session.config()?.map(|text| copies_of(&text, &group)).unwrap_or_default();
    let mut drbd_state = match names.is_empty() {
        true => DrbdState::new(),
        false => crm_agents::agents::drbd::drbd_state(TIME).map_err(Failure::failed)?,
    };
    // With three copies, a connected one may be as stale as this one.
    let marked = || found.stale_marks.keys().map(NodeId::as_str);
    for resource in drbd_state.values_mut().filter(|it| it.data_peers().count() > 1) {
        resource.peers.retain(|host, peer| {
            crm_text::called(marked(), host).is_none()
                || peer.volumes.values().any(|it| it.replication.is_target())
        });
    }
    let outdated = outdated(&names, &drbd_state)?;
    warn(&status, found, &node, &outdated);
    let typed = match &args.i_am_certain {
        Some(typed) => typed.clone(),
        None => question(
            "type the name of the group to discard the writes that only the other copies have: ",
            &format!("--i-am-certain {group}"),
        )?,
    };
    if typed.trim() != group.as_str() {
        return Err(Failure::refused("the name does not match", "nothing was changed"));
    }
    let mark = found.stale_marks.get(&node).cloned();
    let said =
        session.change(Command::PromoteStale { group: group.clone(), node: node.clone(), mark })?;
    output.line(&said)?;
    for name in &outdated {
        force_up_to_date(name)?;
    }
    if args.waiting.no_wait {
        return Ok(Exit::Done);
    }
    wait(session, limit(args.waiting), &why(&group), |status| runs(status, &group, Some(&node)))?;
    done(output, &format!("group {group} runs on {node}"))
}

/// The resources that DRBD would not promote unless forced. Fails for a partly synchronised copy, which is unusable.
fn outdated<'a>(names: &'a [String], drbd_state: &DrbdState) -> Result<Vec<&'a str>, Failure> {
    // No resync helps if the other copy lacks one of the volumes.
    let can_resync = names.iter().all(|name| drbd_state.get(name).and_then(good_peer).is_some());
    let mut outdated = Vec::new();
    for name in names {
        let resource = drbd_state.get(name).ok_or_else(|| {
            Failure::refused(
                format!("{name} is not up on this node"),
                format!("`drbdadm up {name}`"),
            )
        })?;
        // The other machine is alive, even if its daemon is not.
        if let Some(peer) = good_peer(resource).filter(|_| can_resync) {
            return Err(Failure::refused(
                format!("{name}: DRBD is connected to {peer}, whose copy is up to date"),
                format!("wait for the resync, which loses no data: `crm drbd status {name}`"),
            ));
        }
        if let Some(found) = unusable(resource) {
            return Err(Failure::refused(
                format!("{name}: {found}"),
                "an incomplete copy cannot be promoted; restore a backup, or bring the other machine back",
            ));
        }
        if resource.volumes.values().any(|volume| volume.disk == Disk::Outdated) {
            outdated.push(name.as_str());
        }
    }
    Ok(outdated)
}

fn good_peer(resource: &Resource) -> Option<&str> {
    let good = resource.peers.iter().find(|(_, peer)| {
        peer.connection == Connection::Connected
            && !peer.volumes.is_empty()
            && peer.volumes.values().all(|volume| volume.disk == Disk::UpToDate)
    });
    good.map(|(name, _)| name.as_str())
}

fn unusable(resource: &Resource) -> Option<String> {
    if resource.role != Role::Secondary {
        return Some(format!("this node is {} of it", resource.role));
    }
    let whole = |disk: &Disk| matches!(disk, Disk::UpToDate | Disk::Consistent | Disk::Outdated);
    let (number, volume) = resource.volumes.iter().find(|(_, volume)| !whole(&volume.disk))?;
    Some(format!("volume {number} is {}", volume.disk))
}

fn warn(status: &Status, group: &GroupStatus, node: &NodeId, outdated: &[&str]) {
    let known = group.stale_marks.get(node).map_or_else(
        || "the cluster has no record of missing writes".to_owned(),
        |mark| match MarkKind::of(mark) {
            MarkKind::InDoubt => mark_reason(mark).to_owned(),
            _ => format!("it lacks what was written since {mark}"),
        },
    );
    say(format!("the copy of group {} on {node}: {known}", group.id));
    for name in outdated {
        say(format!("{name} is Outdated on this node and will be forced to UpToDate"));
    }
    let others = status.nodes.iter().filter(|other| other.id != *node);
    let others: Vec<String> = others
        .map(|other| match &other.silent_for {
            Some(silent) => format!("{} (last reachable {silent:#} ago)", other.id),
            None => other.id.to_string(),
        })
        .collect();
    say(format!(
        "Writes that only {} has will be lost. If it comes back, its copy is the stale one: run `crm drbd resolve` there.",
        others.join(" or ")
    ));
}

/// A forced promotion marks the disk UpToDate. Demote again, because the group has not started yet.
fn force_up_to_date(name: &str) -> Result<(), Failure> {
    let drbdadm = |arguments: &[&str]| {
        crm_agents::agents::drbd::ask(arguments, TIME).map_err(|reason| {
            Failure::new(
                Exit::Failed,
                format!("the cluster has accepted this copy, but DRBD refuses it: {reason}"),
                "run the command again, or see `crm drbd status`",
            )
        })
    };
    drbdadm(&["primary", "--force", name])?;
    drbdadm(&["secondary", name])?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_drbd::state::{Peer, PeerVolume, Volume};

    fn drbd_state(disk: &str, role: &str) -> DrbdState {
        let mut resource = Resource { role: Role::read(role), ..Resource::default() };
        resource.volumes.insert(0, Volume { disk: Disk::read(disk), ..Volume::default() });
        DrbdState::from([("r0".to_owned(), resource)])
    }

    #[test]
    fn h24_incomplete_copy_cannot_be_promoted() {
        let names = ["r0".to_owned()];
        for (disk, forced) in [("UpToDate", false), ("Consistent", false), ("Outdated", true)] {
            let found = outdated(&names, &drbd_state(disk, "Secondary")).expect(disk);
            assert_eq!(!found.is_empty(), forced, "{disk}");
        }
        for disk in ["Inconsistent", "Diskless", "Failed", "Negotiating", "DUnknown", "Novel"] {
            assert!(outdated(&names, &drbd_state(disk, "Secondary")).is_err(), "{disk}");
        }
        assert!(outdated(&names, &drbd_state("UpToDate", "Primary")).is_err(), "it is in use");
        assert!(outdated(&names, &DrbdState::new()).is_err(), "it is not up");
    }

    #[test]
    fn h24_stale_promotion_is_refused_while_a_good_copy_is_connected() {
        let names = ["r0".to_owned()];
        for (connection, disk, refused) in [
            (Connection::Connected, Disk::UpToDate, true),
            (Connection::Connected, Disk::Outdated, false),
            (Connection::Connecting, Disk::DUnknown, false),
        ] {
            let mut drbd_state = drbd_state("UpToDate", "Secondary");
            let mut peer = Peer { connection, ..Peer::default() };
            peer.volumes.insert(0, PeerVolume { disk, ..PeerVolume::default() });
            if let Some(resource) = drbd_state.get_mut("r0") {
                resource.peers.insert("alpha".to_owned(), peer);
            }
            assert_eq!(outdated(&names, &drbd_state).is_err(), refused);
        }
    }
}
