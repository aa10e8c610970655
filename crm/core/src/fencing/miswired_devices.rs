//! Finds miswired fencing devices (R26).
//!
//! A daemon instance does not survive a loss of power. If the same instance sends before a device
//! is asked and after the device has answered "off", that device does not switch this machine off.
//! A node that is shutting down or booting cannot be mistaken for this, because it never has the
//! same instance on both sides of a true "off".
//!
//! An `sbd` that misses a ping while its node runs would not stop that machine, so it gets the same
//! verdict. The `sbd` of a dead node does not answer either, which is nothing against the device.
//!
//! Each node judges by its own readings, has its shell store the verdict, and repeats it in its
//! heartbeats.

use super::{Effect, Fences, LAG};
use crate::consensus::View;
use crate::data::output::Output;
use crate::data::packet::Heartbeat;
use crate::data::status::MiswiredDevice;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::model::{FenceDevice, device_number};
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{Digest, Incarnation, NodeId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};
use std::hash::Hash;

/// A node, and the [`FenceDevice::id`] of one of its devices.
type Device = (NodeId, Digest);

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Wiring {
    miswired: SortedSet<Device>,
    /// Readings that change a verdict if the node turns out to have been running.
    pending: SortedMap<Device, Reading>,
}

#[derive(Clone, Debug)]
struct Reading {
    on: bool,
    /// The node's daemon instance, which was running before the device was asked.
    incarnation: Incarnation,
    /// A packet that has seen this packet number of this node was sent after the reading.
    mark: u64,
    /// Packets that arrive earlier do not count.
    from: Time,
}

hash_by!(Reading: on incarnation; without mark from);

impl Wiring {
    /// This node's own verdicts.
    pub(crate) fn miswired(&self) -> Vec<Device> {
        self.miswired.iter().cloned().collect()
    }
}

impl Fences {
    /// A device has answered a power query that began at `asked`.
    pub(crate) fn on_power_read(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        device: Digest,
        on: bool,
        asked: Time,
    ) {
        self.note_reading(view, (target.clone(), device), on, asked, view.env.now);
    }

    /// A device has completed a power-off that was ordered at `asked`. The machine may take a
    /// moment to go down.
    pub(super) fn on_switched_off(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        device: Digest,
        asked: Time,
    ) {
        self.note_reading(view, (target.clone(), device), false, asked, view.env.now + LAG);
    }

    /// See [`crate::Input::SbdPinged`].
    pub(crate) fn on_sbd_pinged(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        device: Digest,
        overdue_at: Option<Time>,
        out: &mut Outbox<Effect>,
    ) {
        let Some(overdue_at) = overdue_at else {
            return self.set_miswired(view.env, target, device, false, out);
        };
        let last_packet = view.peers().get(target).and_then(|peer| peer.instances.last_packet);
        if last_packet >= Some(overdue_at) {
            self.set_miswired(view.env, target, device, true, out);
        } else {
            // A later packet may still show that the node was running.
            self.on_power_read(view, target, device, false, overdue_at);
        }
    }

    fn note_reading(&mut self, view: View<'_>, device: Device, on: bool, asked: Time, from: Time) {
        let peer = view.peers().get(&device.0).filter(|peer| peer.run_since <= asked);
        let Some(incarnation) = peer.and_then(|peer| peer.session.live()) else { return };
        let wiring = &mut self.wiring;
        if on == wiring.miswired.contains(&device) {
            let reading = Reading { on, incarnation, mark: view.members.next_number(), from };
            wiring.pending.insert(device, reading);
        } else {
            wiring.pending.remove(&device);
        }
    }

    /// A fresh packet of `node` has arrived, which had seen our packet number `seen`.
    pub(crate) fn judge_readings(
        &mut self,
        env: &Env,
        node: &NodeId,
        incarnation: Incarnation,
        seen: u64,
        out: &mut Outbox<Effect>,
    ) {
        let (now, mut confirmed) = (env.now, Vec::new());
        self.wiring.pending.retain(|(target, device), reading| {
            if target != node {
                return true;
            }
            let is_later = seen >= reading.mark && now >= reading.from;
            if reading.incarnation == incarnation && is_later {
                confirmed.push((*device, reading.on));
            }
            reading.incarnation == incarnation && !is_later
        });
        for (device, on) in confirmed {
            self.set_miswired(env, node, device, !on, out);
        }
    }

    /// The shell has recalled a verdict of an earlier daemon instance.
    pub(crate) fn on_miswired_recalled(&mut self, env: &Env, target: NodeId, device: Digest) {
        if describe_device(env, &target, device).is_some() {
            self.wiring.miswired.insert((target, device));
        }
    }

    fn set_miswired(
        &mut self,
        env: &Env,
        node: &NodeId,
        device: Digest,
        miswired: bool,
        out: &mut Outbox<Effect>,
    ) {
        let Some(MiswiredDevice { number, agent, .. }) = describe_device(env, node, device) else {
            return;
        };
        self.wiring.pending.remove(&(node.clone(), device));
        let verdicts = &mut self.wiring.miswired;
        if verdicts.contains(&(node.clone(), device)) == miswired {
            return;
        }
        let event = if miswired {
            verdicts.insert((node.clone(), device));
            EventData::DeviceMiswired { node: node.clone(), device: number, agent }
        } else {
            verdicts.remove(&(node.clone(), device));
            EventData::DeviceTrusted { node: node.clone(), device: number, agent }
        };
        out.output(Output::Miswired { target: node.clone(), device, miswired });
        out.event(event);
    }

    /// Whether this node's own readings show the device to be miswired.
    pub(super) fn found_miswired(&self, node: &NodeId, device: &FenceDevice) -> bool {
        Rule::MiswiredProvesNothing.holds()
            && self.wiring.miswired.contains(&(node.clone(), device.id()))
    }

    /// Whether this node or a reachable one has found the device to be miswired.
    pub(super) fn is_miswired(&self, view: View<'_>, node: &NodeId, device: &FenceDevice) -> bool {
        Rule::MiswiredProvesNothing.holds()
            && self.all_verdicts(view).any(|(target, id)| target == node && *id == device.id())
    }

    /// The verdict of a silent node does not count, because that node could never withdraw it.
    fn all_verdicts<'a>(&'a self, view: View<'a>) -> impl Iterator<Item = &'a Device> {
        let reachable = view.peers().values().filter(|peer| peer.alive);
        let beats = reachable.filter_map(|peer| peer.heartbeat.as_ref());
        self.wiring.miswired.iter().chain(beats.flat_map(|beat| &beat.miswired))
    }

    /// For the status.
    pub(crate) fn miswired_devices(&self, view: View<'_>) -> Vec<MiswiredDevice> {
        let all: SortedSet<&Device> = self.all_verdicts(view).collect();
        all.into_iter()
            .filter_map(|(node, device)| describe_device(view.env, node, *device))
            .collect()
    }

    /// A device whose agent or parameters have changed is a new device.
    pub(crate) fn forget_removed_devices(&mut self, env: &Env) {
        let mut miswired = std::mem::take(&mut self.wiring.miswired);
        miswired.retain(|(node, device)| describe_device(env, node, *device).is_some());
        self.wiring.miswired = miswired;
    }
}

/// When another node changes a verdict, this node checks that device too.
pub(crate) fn compare_verdicts(
    view: View<'_>,
    from: &NodeId,
    new: &Heartbeat,
    out: &mut Outbox<Effect>,
) {
    let last = view.peers().get(from).and_then(|peer| peer.heartbeat.as_ref());
    let old = last.map_or(&[][..], |last| &last.miswired);
    if old == new.miswired || last.is_some_and(|last| last.sent > new.sent) {
        return;
    }
    let changed = |device: &&Device| old.contains(device) != new.miswired.contains(device);
    let all = old.iter().chain(&new.miswired).filter(changed);
    let nodes: SortedSet<NodeId> = all.map(|(node, _)| node.clone()).collect();
    for node in nodes {
        check_devices(view.env, &node, out);
    }
}

/// Asks the shell to query the power state of another node's devices now.
pub(super) fn check_devices(env: &Env, node: &NodeId, out: &mut Outbox<Effect>) {
    let has_device = env.config.as_ref().is_some_and(|cluster| cluster.has_device(node));
    if has_device && *node != env.id && !env.is_witness() {
        out.output(Output::CheckDevices { target: node.clone() });
    }
}

/// `None` if the configuration has no such device.
fn describe_device(env: &Env, node: &NodeId, id: Digest) -> Option<MiswiredDevice> {
    let devices = env.config.as_ref()?.fencing.devices_of(node);
    let device = devices.iter().find(|device| device.id() == id)?;
    Some(MiswiredDevice {
        node: node.clone(),
        number: device_number(device.level, device.part_among(devices)),
        agent: device.agent.clone(),
        checkable: device.can_be_asked(),
    })
}
