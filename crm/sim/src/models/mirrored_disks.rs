//! A model of DRBD without its handler, between the two machines of a pair (R33).
//!
//! Clients write all the time. A copy that has missed writes learns that only when it reconnects.

use crate::clock::{MILLI, Micros};
use crate::models::agents::{Child, Key, State};
use crate::promises::invariants::groups::NOT_STALE;
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_collections::SortedMap;
use crm_core::data::operation::{Action, OpResult, Operation};
use crm_core::types::id::ResourceId;

const RESYNC: Micros = 700 * MILLI;

#[derive(Clone, Debug, Default)]
pub struct Mirrors {
    disks: SortedMap<ResourceId, Disk>,
    is_link_cut: bool,
    connected_since: Option<Micros>,
}

#[derive(Clone, Debug, Default)]
struct Disk {
    /// The names under which its agent has been called.
    keys: Vec<Key>,
    /// The copy that lacks writes.
    behind: Option<Seat>,
    /// The cluster has committed a mark on that copy.
    was_marked: bool,
}

impl Mirrors {
    pub fn cut_link(&mut self, is_cut: bool) {
        self.is_link_cut = is_cut;
    }

    pub(crate) fn stale_copies(&self) -> impl Iterator<Item = (&ResourceId, Seat)> {
        self.disks.iter().filter_map(|(id, disk)| Some((id, disk.behind?)))
    }
}

impl World {
    /// Only the random operator's disks are mirrored.
    pub(crate) fn mirror_call_begins(&mut self, seat: Seat, operation: &Operation) {
        if self.agent_log.is_none() || operation.spec.agent.name != "drbd" {
            return;
        }
        let key = (operation.group.clone(), operation.resource.clone());
        let disk = self.mirrors.disks.entry(key.1.clone()).or_default();
        // A start that is cancelled may be stopped within one event.
        if self.mirrors.connected_since.is_none() && self.machines[seat].agents.state(&key).holds()
        {
            disk.behind.get_or_insert(1 - seat);
        }
        if !disk.keys.contains(&key) {
            disk.keys.push(key);
        }

        // A connected node reads what it lacks from its peer.
        let is_stale = disk.behind == Some(seat) && self.mirrors.connected_since.is_none();
        if operation.action == Action::Start && self.judges(NOT_STALE, None) && is_stale {
            let node = &self.machines[seat].id;
            self.blame(NOT_STALE, format!("{node} starts {}", operation.resource));
        }
    }

    pub(crate) fn mirror_call_ends(&self, seat: Seat, child: &Child, result: &mut OpResult) {
        let Some(disk) = self.mirrors.disks.get(&child.key.1) else { return };
        let is_connected = self.mirrors.connected_since.is_some();
        let writes = (child.action == Action::Stop && disk.behind == Some(1 - seat))
            || self.machines[seat].agents.state(&child.key).holds();
        let peer = match is_connected {
            true if disk.behind != Some(1 - seat) => "current",
            _ if writes => "behind",
            _ => "unknown",
        };

        let mut report =
            |name: &str, value: &str| result.attributes.insert(name.into(), value.into());
        report("peers", &format!("{}={peer}", self.machines[1 - seat].id));
        if is_connected && disk.behind == Some(seat) {
            report("eligible", "no");
            report("incomplete", "yes");
        }
    }

    /// After every event. The daemons are told of each change, as by `drbdsetup events2`.
    pub(crate) fn update_mirrors(&mut self) {
        if self.mirrors.disks.is_empty() {
            return;
        }
        let since = self.mirrors.connected_since;
        let is_connected = !self.mirrors.is_link_cut && self.machines.iter().all(|it| it.powered);
        self.mirrors.connected_since = is_connected.then_some(since.unwrap_or(self.now));

        let mut disks = std::mem::take(&mut self.mirrors.disks);
        for disk in disks.values_mut() {
            let before = disk.behind;
            self.update_disk(disk);
            if disk.behind != before || since.is_some() != is_connected {
                self.announce_change(disk);
            }
        }
        self.mirrors.disks = disks;
    }

    fn update_disk(&mut self, disk: &mut Disk) {
        if let Some(since) = self.mirrors.connected_since {
            disk.behind.take_if(|_| self.now >= since + RESYNC);
            disk.was_marked = false;
            return;
        }

        let writer = self.machines.iter().position(|machine| {
            disk.keys.iter().any(|key| machine.agents.state(key) == State::Running)
        });
        disk.behind = writer.map(|seat| 1 - seat).or(disk.behind);
        let Some(behind) = disk.behind.filter(|_| !disk.was_marked) else { return };

        disk.was_marked = self.newest_committed().is_some_and(|(_, record)| {
            disk.keys.iter().any(|(group, _)| record.is_stale(group, &self.machines[behind].id))
        });
        if !disk.was_marked && self.machines[1 - behind].daemon.is_none() && writer.is_none() {
            self.judges(NOT_STALE, Some("the owner died before it could store the mark"));
            disk.behind = None;
        }
    }

    fn announce_change(&mut self, disk: &Disk) {
        for (seat, machine) in self.machines.iter().enumerate() {
            for (group, resource) in disk.keys.iter().cloned() {
                let change = WorldEvent::Changed { seat, boot: machine.boot, group, resource };
                self.queue.push(self.now + MILLI, change);
            }
        }
    }
}
