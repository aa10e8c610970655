//! What the devices of one node have reported since it fell silent. Any "on" outweighs any "off"
//! (R25).

use super::LAG;
use crate::FenceResult;
use crate::model::FenceDevice;
use crate::types::id::Digest;
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};

/// Devices are named by their [`FenceDevice::id`].
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Readings {
    /// The devices whose last answer was "on".
    on: SortedSet<Digest>,
    /// The devices whose last answer was "off", and since when they have answered so.
    off: SortedMap<Digest, Time>,
    /// Pairs of devices of which the first still reported "on" well after the second reported
    /// "off". The second device alone therefore does not power the machine off, even if the first
    /// one later falls silent.
    conflicts: SortedSet<(Digest, Digest)>,
    /// How long each device whose last order failed has kept this node waiting.
    waited: SortedMap<Digest, Span>,
}

impl Readings {
    /// Notes the answer to a question or an order that began at `asked`.
    pub(super) fn note(&mut self, device: Digest, result: &FenceResult, asked: Time, now: Time) {
        match result {
            FenceResult::On => {
                self.on.insert(device);
                self.off.remove(&device);
                self.conflicts.retain(|(_, off)| *off != device);
                let settled = self.off.iter().filter(|(_, since)| **since + LAG <= asked);
                self.conflicts.extend(settled.map(|(off, _)| (device, *off)));
            }
            FenceResult::Off | FenceResult::AlreadyOff => {
                self.on.remove(&device);
                self.off.entry(device).or_insert(now);
                self.conflicts.retain(|(on, _)| *on != device);
            }
            FenceResult::SeemsOff | FenceResult::Failed { .. } => {
                self.on.remove(&device);
                self.off.remove(&device);
            }
        }
    }

    pub(super) fn note_failed_order(&mut self, device: Digest, took: Span) {
        self.waited.insert(device, took);
    }

    /// How long to wait for the device's answer before it counts as silent. A BMC loses power with
    /// its machine, so a device that has used up its timeout on an order is not given all of it
    /// again.
    pub(super) fn patience(&self, device: &FenceDevice) -> Span {
        let waited = self.waited.get(&device.id()).copied().unwrap_or_default();
        device.timeout.saturating_sub(waited).max(LAG.min(device.timeout))
    }

    /// Whether every device of the level last reported "off".
    pub(super) fn is_off(&self, level: &[FenceDevice]) -> bool {
        level.iter().all(|device| self.off.contains_key(&device.id()))
    }

    pub(super) fn is_any_on(&self) -> bool {
        !self.on.is_empty()
    }

    /// A device that reported "on" while this whole level was off, and has not reported "off"
    /// since.
    pub(super) fn contradicts<'a>(
        &self,
        level: &[FenceDevice],
        devices: &'a [FenceDevice],
    ) -> Option<&'a FenceDevice> {
        devices
            .iter()
            .find(|on| level.iter().all(|off| self.conflicts.contains(&(on.id(), off.id()))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(agent: &str) -> FenceDevice {
        let (agent, params, timeout) = (agent.to_owned(), SortedMap::new(), Span::secs(20));
        FenceDevice { level: 1, agent, params, timeout, switches_machine: false }
    }

    #[test]
    fn r25_no_answer_overrides_an_on_reading_only_if_the_device_was_lagging() {
        let devices = [device("bmc"), device("outlet")];
        let [bmc, outlet] = devices.each_ref().map(FenceDevice::id);
        let silent = FenceResult::Failed { reason: "timed out".to_owned() };
        for (on_after, stands) in [(Span::secs(1), false), (LAG, true)] {
            let mut readings = Readings::default();
            let (start, later) = (Time(0), Time(0) + on_after);
            readings.note(outlet, &FenceResult::Off, start, start);
            readings.note(bmc, &FenceResult::On, later, later);
            assert!(readings.is_any_on());
            readings.note(bmc, &silent, later, later);
            assert!(!readings.is_any_on());
            assert_eq!(readings.contradicts(&devices[1..], &devices).is_some(), stands);
            readings.note(bmc, &FenceResult::Off, later, later);
            assert_eq!(readings.contradicts(&devices[1..], &devices), None);
        }
    }

    #[test]
    fn a_device_gets_its_timeout_once() {
        let (bmc, mut readings) = (device("bmc"), Readings::default());
        assert_eq!(readings.patience(&bmc), Span::secs(20));
        for (took, left) in [(Span::secs(5), Span::secs(15)), (Span::secs(20), LAG)] {
            readings.note_failed_order(bmc.id(), took);
            assert_eq!(readings.patience(&bmc), left);
        }
    }

    #[test]
    fn r25_a_level_is_off_only_once_all_of_its_devices_are() {
        let (level, mut readings) = ([device("left"), device("right")], Readings::default());
        for outlet in &level {
            assert!(!readings.is_off(&level));
            readings.note(outlet.id(), &FenceResult::Off, Time(0), Time(0));
        }
        assert!(readings.is_off(&level));
    }

    #[test]
    fn r25_a_contradiction_ends_when_the_outlet_itself_is_on_again() {
        let devices = [device("bmc"), device("outlet")];
        let (mut readings, later) = (Readings::default(), Time(0) + LAG);
        readings.note(device("outlet").id(), &FenceResult::Off, Time(0), Time(0));
        for (on, stands) in [("bmc", true), ("another", true), ("outlet", false)] {
            readings.note(device(on).id(), &FenceResult::On, later, later);
            assert_eq!(readings.contradicts(&devices[1..], &devices).is_some(), stands, "{on}");
        }
    }
}
