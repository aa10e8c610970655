//! What is stored about fencing devices across restarts: how long they take, which determines the
//! wait in a tie (R6), and whether they are miswired (R26).

use crate::store::replace_file;
use crm_collections::SortedMap;
use crm_core::model::FenceDevice;
use crm_core::types::id::{Incarnation, NodeId};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Until a power-off is measured, it is estimated as three times the status call, within these
/// bounds. The first turn then lasts 2.8 to 5 s: most BMCs act within one second, and some slow
/// ones hold the power button for four.
const UNTRIED: (Duration, Duration) = (Duration::from_millis(600), Duration::from_millis(1_250));
/// How often a fence agent polls while it waits for the power to go off.
const AGENT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The measurements of one device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct DeviceHistory {
    /// The slowest recent status call.
    pub(super) status: Option<Duration>,
    /// Time from the power-off request to the machine's last heartbeat.
    pub(super) silenced: Option<Duration>,
    /// Time from the request until the device reported "off"; an upper bound.
    pub(super) off: Option<Duration>,
    /// The device has reported "on" at least once. If not, it may control another machine.
    /// For SBD, only an answer since the start of `instance` counts.
    pub(super) reported_on: bool,
    /// The core found that it reports "off" while its node is running.
    pub(super) miswired: bool,
    /// For SBD: the last known daemon instance of its node.
    pub(super) instance: Option<Incarnation>,
}

/// Node, level and a digest of the device's parameters.
pub(super) type DeviceKey = (NodeId, u32, String);

pub(super) fn key(node: &NodeId, device: &FenceDevice) -> DeviceKey {
    (node.clone(), device.level, device.id().to_string())
}

impl DeviceHistory {
    /// The best estimate of how long a power-off takes. `None` if the device never answered.
    pub(super) fn power_off_time(&self) -> Option<Duration> {
        if self.silenced.is_some() {
            return self.silenced;
        }
        let Some(status) = self.status else { return self.off };
        let guess = |least| (status * 3).clamp(least, UNTRIED.1).max(status * 2);
        let Some(off) = self.off else { return Some(guess(UNTRIED.0)) };
        // The proof lags the power-off by one poll interval and two status calls.
        let at_least = off.saturating_sub(AGENT_POLL_INTERVAL + status * 2);
        Some(guess(UNTRIED.1).max(at_least).min(off))
    }

    /// Whether a power-off was ever measured.
    pub(super) fn is_tried(&self) -> bool {
        self.silenced.or(self.off).is_some()
    }

    /// Records when the heartbeats stopped after the last request. That is only approximate, so an
    /// earlier proof by the device takes precedence.
    pub(super) fn fell_silent(&mut self, took: Duration) {
        self.silenced = Some(self.off.map_or(took, |off| off.min(took)));
    }

    /// A new daemon instance may mean that the machine has booted without its `sbd`.
    pub(super) fn note_instance(&mut self, instance: Incarnation) {
        if self.instance.replace(instance) != Some(instance) {
            self.reported_on = false;
        }
    }

    pub(super) fn answered(&mut self, took: Duration, on: bool) {
        // Decay the old value, so that one slow answer is eventually forgotten.
        let before = self.status.unwrap_or_default();
        self.status = Some(took.max(before - before / 8));
        self.reported_on |= on;
    }
}

/// Loads the file, skipping unreadable lines. A missing file is empty.
pub(super) fn load(file: &Path) -> SortedMap<DeviceKey, DeviceHistory> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let line = |line: &str| {
        let mut words = line.split_whitespace();
        let mut word = || words.next();
        let key = (NodeId::new(word()?), word()?.parse().ok()?, word()?.to_owned());
        let mut time =
            || word()?.parse().ok().map(|ms: u64| (ms > 0).then(|| Duration::from_millis(ms)));
        let (status, silenced, off) = (time()?, time()?, time()?);
        let trust = word()?;
        let (reported_on, miswired) = (trust == "on", trust == "miswired");
        let instance = word().and_then(|word| word.parse().ok()).map(Incarnation);
        Some((key, DeviceHistory { status, silenced, off, reported_on, miswired, instance }))
    };
    text.lines().filter_map(line).collect()
}

/// Saves in the background. If the file is lost, a tie takes longer until the devices are measured
/// again, and a miswired device is trusted until its next check.
pub(super) fn save(file: &Path, times: &SortedMap<DeviceKey, DeviceHistory>) {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    static WRITTEN: Mutex<SortedMap<PathBuf, u64>> = Mutex::new(SortedMap::new());
    let ms = |time: Option<Duration>| time.map_or(0, |time| time.as_millis().max(1));
    let line = |((node, level, device), times): (&DeviceKey, &DeviceHistory)| {
        let DeviceHistory { status, silenced, off, reported_on, miswired, instance } = times;
        let on = match (miswired, reported_on) {
            (true, _) => "miswired",
            (false, true) => "on",
            (false, false) => "-",
        };
        let instance = instance.map(|it| format!(" {}", it.0)).unwrap_or_default();
        format!(
            "{node} {level} {device} {} {} {} {on}{instance}\n",
            ms(*status),
            ms(*silenced),
            ms(*off)
        )
    };
    let text: String = times.iter().map(line).collect();
    let file = file.to_owned();
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    tokio::task::spawn_blocking(move || {
        // Write one at a time, and never replace a newer text with an older one.
        let mut written = WRITTEN.lock().unwrap_or_else(PoisonError::into_inner);
        if written.get(&file).is_none_or(|last| *last < number) {
            let _ = replace_file(&file, text.as_bytes(), 0o600);
            written.insert(file, number);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn measurements_take_precedence_over_estimates() {
        let ms = Duration::from_millis;
        let mut times = DeviceHistory::default();
        assert_eq!(times.power_off_time(), None);
        for (status, guess) in [(5, 600), (300, 900), (500, 1_250), (900, 1_800)] {
            times.answered(ms(status), true);
            assert_eq!(times.power_off_time(), Some(ms(guess)), "no power-off was seen yet");
        }
        times.off = Some(ms(9_000));
        assert_eq!(
            times.power_off_time(),
            Some(ms(6_200)),
            "the power was on long after the order"
        );
        times.off = Some(ms(2_800));
        assert_eq!(times.power_off_time(), Some(ms(1_800)), "it says so late");
        times.off = Some(ms(20));
        assert_eq!(times.power_off_time(), Some(ms(20)));
        times.silenced = Some(ms(700));
        assert_eq!(times.power_off_time(), Some(ms(700)));
        times.fell_silent(ms(205));
        assert_eq!(times.power_off_time(), Some(ms(20)), "it was proved off by then");
    }

    #[tokio::test]
    async fn the_readable_lines_of_a_saved_history_are_loaded() {
        let dir = TempDir::new();
        let file = dir.path().join("devices");
        assert!(load(&file).is_empty());
        let status = Some(Duration::from_millis(300));
        let times = DeviceHistory { status, reported_on: true, ..DeviceHistory::default() };
        let all: SortedMap<DeviceKey, DeviceHistory> =
            [((NodeId::new("beta"), 1, "x".to_owned()), times)].into();
        save(&file, &all);
        while !file.exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(load(&file), all);
        std::fs::write(&file, "beta 1 x 300 0 0 on\nnonsense\ngamma 1 y z\n").expect("write");
        assert_eq!(load(&file), all);
    }

    /// If the key changed, an upgrade would lose the measurements and the miswired flag.
    #[test]
    fn a_device_has_the_key_that_earlier_versions_gave_it() {
        let text = "cluster: x\nnodes: {a: {links: [10.0.0.1]}}\nfencing: {a: {agent: fence_apc, plug: 7}}\n";
        let (cluster, node) = (crm_config::parse(text).expect("it reads"), NodeId::new("a"));
        let digest = crm_core::types::digest::digest(br#"fence_apc {"plug": "7"}"#).to_string();
        assert_eq!(key(&node, &cluster.fencing.devices_of(&node)[0]), (node, 1, digest));
    }
}
