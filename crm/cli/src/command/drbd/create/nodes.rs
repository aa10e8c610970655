//! Takes the two nodes through the steps of a plan, from wherever an earlier run ended.

use crate::args::{CreateVolume, NodePaths};
use crate::new_volume::progress::{Plan, Progress, Stage};
use crate::new_volume::remote::RemoteNode;
use crate::new_volume::{Inspection, Step, drbdadm, filesystem};
use crate::output::say;
use crm_api::replication::bytes;
use crm_core::types::id::NodeId;
use crm_drbd::Resource;
use crm_drbd::state::{Disk, Role};
use std::path::Path;
use std::time::{Duration, Instant};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Nodes<'a> {
    state: &'a Path,
    /// This node is the first.
    names: [String; 2],
    peer: RemoteNode<'a>,
}

impl<'a> Nodes<'a> {
    pub(super) fn new(place: &'a NodePaths, names: [String; 2]) -> Nodes<'a> {
        Nodes { state: &place.state, peer: RemoteNode::new(place, NodeId::new(&names[1])), names }
    }

    /// Runs one step on each node, at the same time.
    pub(super) fn run(&mut self, [own, other]: [Step; 2]) -> Result<[Inspection; 2], String> {
        let results = std::thread::scope(|scope| {
            let remote = scope.spawn(|| self.peer.run(&other));
            [own.run(self.state), remote.join().unwrap_or(Err("it was not asked".to_owned()))]
        });
        let errors = results.iter().zip(&self.names);
        let errors =
            errors.filter_map(|(it, node)| Some(format!("{node}: {}", it.as_ref().err()?)));
        match Vec::from_iter(errors).join("; ") {
            none if none.is_empty() => Ok(results.map(|it| it.ok().flatten().unwrap_or_default())),
            errors => Err(errors),
        }
    }

    fn on_both(&mut self, step: impl Fn() -> Step) -> Result<(), String> {
        self.run([step(), step()]).map(drop)
    }

    pub(super) fn create(&mut self, plan: &Plan, args: &CreateVolume) -> Result<(), String> {
        let (state, name) = (self.state, &plan.name);
        say("[1/6] storing the plan");
        let begin = [true, false].map(|is_source| {
            Step::Begin(Box::new(Progress { plan: plan.clone(), is_source, stage: Stage::Planned }))
        });
        // Only this node can resume the creation, so the plan must never exist only on the other
        // node.
        begin[0].run(state)?;
        self.run(begin)?;
        self.write_files(plan, plan.disks.each_ref().map(|it| it.bytes))?;

        let mut progress = Progress::begun(state, name)?;
        if progress.stage < Stage::Formatted && args.mount.is_some() {
            say("[2/6] creating the filesystem");
            filesystem::format(&progress)?;
            progress.reach(state, Stage::Formatted)?;
        }
        if let (Some(command), Some(mount)) = (&args.init, &args.mount)
            && progress.stage < Stage::Filled
        {
            say("[3/6] running --init");
            filesystem::fill(&progress, mount, command)?;
        }
        progress.reach(state, Stage::Filled)?;

        say("[4/6] writing DRBD's resource files and metadata");
        self.on_both(|| Step::CreateMetadata(name.clone()))?;

        say("[5/6] connecting");
        self.on_both(|| Step::BringUp(name.clone()))?;
        if progress.stage < Stage::Copying {
            begin_copy(name)?;
        }
        self.copy(name, "[6/6]", 1)
    }

    /// Gives the volume to the node that lacks it. Nothing is formatted, and no copy is declared
    /// the good one: DRBD finds the direction by itself.
    pub(super) fn restore(&mut self, holder: usize, newcomer: &Progress) -> Result<(), String> {
        let Progress { plan, .. } = newcomer;
        let name = &plan.name;
        say("[1/3] writing DRBD's resource file and metadata");
        self.on_one(holder, &Step::Replan(Box::new(plan.clone())))?;
        self.on_one(1 - holder, &Step::Begin(Box::new(newcomer.clone())))?;
        let mut sizes = [0; 2];
        sizes[1 - holder] = newcomer.disk().bytes;
        self.write_files(plan, sizes)?;
        self.on_one(1 - holder, &Step::CreateMetadata(name.clone()))?;

        say("[2/3] connecting");
        self.on_both(|| Step::BringUp(name.clone()))?;
        self.copy(name, "[3/3]", 1 - holder)
    }

    /// Writes each node's file until it holds a device of that size. A node with a disk does nothing.
    pub(super) fn write_files(&mut self, plan: &Plan, sizes: [u64; 2]) -> Result<(), String> {
        while plan.disks.iter().any(|disk| disk.file().is_some()) {
            let found = self.run(sizes.map(|bytes| Step::WriteFile(plan.name.clone(), bytes)))?;
            match found[0].unwritten.max(found[1].unwritten) {
                0 => break,
                left => say(format!("      filling the files with zeros, {} left", bytes(left))),
            }
        }
        Ok(())
    }

    fn on_one(&mut self, index: usize, step: &Step) -> Result<(), String> {
        let result = if index == 0 { step.run(self.state) } else { self.peer.run(step) };
        result.map(drop).map_err(|error| format!("{}: {error}", self.names[index]))
    }

    /// `target` is the index of the node that gets the data.
    fn copy(&mut self, name: &str, number: &str, target: usize) -> Result<(), String> {
        self.on_both(|| Step::Reach(name.to_owned(), Stage::Copying))?;
        let node = &self.names[target];
        say(format!("{number} copying to {node}; that continues if you press Ctrl-C"));
        wait_for_copy(name, target == 0)?;
        self.on_both(|| Step::Reach(name.to_owned(), Stage::Complete))
    }
}

/// Declares this node's copy as the good one, but only if neither copy has ever been good.
fn begin_copy(name: &str) -> Result<(), String> {
    let resource = connected(name)?;
    let is_new = disks(&resource).all(|disk| *disk == Disk::Inconsistent);
    if is_new {
        drbdadm(&["primary", "--force", name])?;
    }
    if is_new || resource.role == Role::Primary {
        // udev may still be reading the new device.
        let began = Instant::now();
        while let Err(error) = drbdadm(&["secondary", name]) {
            if began.elapsed() > PROGRESS_INTERVAL {
                return Err(error);
            }
            std::thread::sleep(POLL);
        }
    }
    Ok(())
}

/// Only the target counts. A source whose file was deleted gives it up as soon as the copy is done.
fn wait_for_copy(name: &str, is_target: bool) -> Result<(), String> {
    let mut shown = Instant::now();
    let mut stall = StallWatch { left: None, since: shown };
    loop {
        let resource = connected(name)?;
        let is_done = match is_target {
            true => resource.volumes.values().all(|it| it.disk == Disk::UpToDate),
            false => resource.peer_copies().all(|it| it.disk == Disk::UpToDate),
        };
        if is_done {
            return Ok(());
        }
        if shown.elapsed() >= PROGRESS_INTERVAL {
            let has_source = disks(&resource).any(|disk| *disk == Disk::UpToDate);
            if !has_source || disks(&resource).any(|disk| *disk == Disk::Diskless) {
                return Err("DRBD cannot copy; `crm drbd status` and `dmesg` show why".to_owned());
            }
            let left = resource.out_of_sync_kib();
            if stall.has_stalled(left, Instant::now()) {
                return Err(format!(
                    "DRBD has copied nothing for {} minutes; `crm drbd status` may show why",
                    STALL_TIMEOUT.as_secs() / 60
                ));
            }
            say(format!("      {} left", bytes(left.unwrap_or_default() * 1024)));
            shown = Instant::now();
        }
        std::thread::sleep(POLL);
    }
}

/// The amount that is left to copy, and when it last changed.
struct StallWatch {
    left: Option<u64>,
    since: Instant,
}

impl StallWatch {
    /// An unknown amount shows no stall.
    fn has_stalled(&mut self, left: Option<u64>, now: Instant) -> bool {
        if left.is_none() || left != self.left {
            *self = StallWatch { left, since: now };
        }
        now.duration_since(self.since) >= STALL_TIMEOUT
    }
}

/// The resource's state, once the handshake with the other node is complete.
fn connected(name: &str) -> Result<Resource, String> {
    let began = Instant::now();
    while began.elapsed() < CONNECT_TIMEOUT {
        let found = crm_agents::agents::drbd::drbd_state(CONNECT_TIMEOUT)?.remove(name);
        let knows_peer = |it: &Resource| it.peer_copies().any(|copy| copy.disk != Disk::DUnknown);
        if let Some(resource) = found.filter(|it| it.is_connected() && knows_peer(it)) {
            return Ok(resource);
        }
        std::thread::sleep(POLL);
    }
    Err("DRBD has no connection to the other node; `dmesg` may show why".to_owned())
}

fn disks(resource: &Resource) -> impl Iterator<Item = &Disk> {
    resource.volumes.values().map(|it| &it.disk).chain(resource.peer_copies().map(|it| &it.disk))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_copy_without_any_progress_has_stalled() {
        let mut now = Instant::now();
        let mut watch = StallWatch { left: None, since: now };
        let stalled = [None, None, Some(9), Some(8), Some(8)].map(|left| {
            now += STALL_TIMEOUT;
            watch.has_stalled(left, now)
        });
        assert_eq!(stalled, [false, false, false, false, true]);
    }
}
