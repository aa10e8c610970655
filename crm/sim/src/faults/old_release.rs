//! Clusters in the middle of an upgrade. A machine can behave like the first release: it sends and
//! receives that release's protocol version, and reads only the stores that the release could.

use crate::clock::SECOND;
use crate::faults::plan::{Plan, Profile};
use crate::queue::Seat;
use crate::random::Random;
use crate::world::World;
use crm_core::data::packet::{MINOR_LOWEST, Packet};
use crm_core::data::record::Stored;
use std::borrow::Cow;

/// The share of clusters with mixed versions, per thousand.
const MIXED_PER_MILLE: u64 = 300;

/// Which of the machines begin with the first release.
pub(crate) fn former(root: &Random, plan: &Plan, machines: usize) -> Vec<bool> {
    let mut random = root.fork("releases");
    // Calm runs, such as those of `crm verify`, use only the present release.
    let mixed = random.chance(MIXED_PER_MILLE) && plan.profile != Profile::Calm;
    (0..machines).map(|_| mixed && random.chance(500)).collect()
}

/// The lowest version that understands what this store holds.
fn needs(stored: &Stored) -> u8 {
    stored.record.as_ref().map_or(0, |record| record.needs).max(MINOR_LOWEST)
}

impl World {
    /// Applies a replaced package: an upgrade, or a downgrade while one is still possible.
    pub(crate) fn changes_release(&mut self, seat: Seat) {
        if !std::mem::take(&mut self.machines[seat].upgraded) {
            return;
        }
        let mixed = self.machines.iter().any(|machine| machine.former || machine.was_former);
        let back = self.machines.iter().all(|m| needs(m.disk.durable()) == MINOR_LOWEST);
        let machine = &mut self.machines[seat];
        machine.former = mixed && !machine.former && back;
        machine.was_former |= machine.former;
    }

    /// The packet as this machine's release sends it, with its protocol version.
    pub(crate) fn as_sent<'p>(
        &self,
        from: Seat,
        packet: &'p Packet,
        minor: u8,
    ) -> (Cow<'p, Packet>, u8) {
        if !self.machines[from].former {
            return (Cow::Borrowed(packet), minor);
        }
        let packet = Packet { minor_highest: MINOR_LOWEST, ..packet.clone() };
        (Cow::Owned(packet), MINOR_LOWEST)
    }

    /// The packet as this machine's release reads it, or `None` if the release refuses it. The
    /// first release ignores its peers' highest version, and so never writes anything newer.
    pub(crate) fn heard(&self, seat: Seat, packet: Packet) -> Option<Packet> {
        if !self.machines[seat].former {
            return Some(packet);
        }
        let takes = packet.minor_lowest <= MINOR_LOWEST;
        takes.then_some(Packet { minor_highest: MINOR_LOWEST, ..packet })
    }

    /// Checks that the record needs a newer version only after every machine has run that version.
    pub(crate) fn nothing_newer_comes_too_early(&mut self, seat: Seat, stored: &Stored) {
        let needs = needs(stored);
        let never =
            |machine: &&crate::models::machine::Machine| machine.former && !machine.was_newer;
        let Some(old) = self.machines.iter().find(never).map(|machine| machine.id.clone()) else {
            return;
        };
        if self.judges("nothing_newer_comes_too_early", None) && needs > MINOR_LOWEST {
            let by = self.machines[seat].id.clone();
            let detail = format!("{by} stores what takes version {needs}, and {old} never had it");
            self.blame("nothing_newer_comes_too_early", detail);
        }
    }

    /// Upgrades the nodes that are too old to join, as an operator would.
    pub(crate) fn upgrade_old_nodes(&mut self) {
        let needed = self.machines.iter().map(|m| needs(m.disk.durable())).max();
        if needed.is_none_or(|needed| needed == MINOR_LOWEST) {
            return;
        }
        for seat in 0..self.machines.len() {
            if self.machines[seat].former {
                self.daemon_crash(seat, self.now + SECOND);
                self.machines[seat].former = false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::clock::SECOND;
    use crate::layouts::samples;
    use crate::trace::Trace;
    use crate::world::World;

    /// The first release is played by the present code, which would otherwise count itself among
    /// the nodes that understand newer versions.
    #[test]
    fn the_first_release_writes_nothing_newer_itself() {
        for former in [None, Some(0), Some(1)] {
            let mut world = World::new(samples::calm_plan(), Trace::default()).expect("a world");
            if let Some(seat) = former {
                world.machines[seat].former = true;
            }
            assert_eq!(world.run_until(30 * SECOND), None);
            for machine in &world.machines {
                let node = &machine.daemon.as_ref().expect("it runs").node;
                assert_eq!(node.all_understand(3), former.is_none(), "{}", machine.id);
            }
        }
    }

    #[test]
    fn a_machine_goes_back_to_the_first_release_only_while_it_can_read_its_store() {
        let mut world = World::new(samples::calm_plan(), Trace::default()).expect("a world");
        world.machines[0].was_former = true;
        for former in [true, false] {
            world.machines[1].upgraded = true;
            world.changes_release(1);
            assert_eq!(world.machines[1].former, former);
        }
        let mut stored = world.machines[0].disk.durable().clone();
        stored.record.as_mut().expect("a record").needs = 3;
        world.machines[0].disk = crate::models::disk::Disk::new(stored);
        world.machines[1].upgraded = true;
        world.changes_release(1);
        assert!(!world.machines[1].former);
    }
}
