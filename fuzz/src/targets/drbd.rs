//! Texts of DRBD, of all versions. No bad copy may become eligible.

use crate::planted;
use crm_drbd::eligibility::eligibility;
use crm_drbd::generation::Generation;
use crm_drbd::refusal::Refusal;
use crm_drbd::state::{Disk, DrbdState};
use crm_drbd::tracker::Tracker;
use crm_drbd::{RecordWord, proc_drbd};
use crm_collections::SortedMap;

pub fn feed(data: &[u8]) {
    let Some((kind, data)) = data.split_first() else { return };
    let Ok(text) = std::str::from_utf8(data) else { return };
    let mut drbd_states: Vec<DrbdState> = Vec::new();
    match kind % 3 {
        0 => {
            if let Ok(proc) = proc_drbd::read(text) {
                let minors: SortedMap<u32, u32> =
                    proc.devices.keys().map(|minor| (*minor, *minor)).collect();
                drbd_states.push(SortedMap::from([("r".to_owned(), proc.resource("r", &minors))]));
            }
        }
        1 => {
            let mut tracker = Tracker::new();
            for line in text.lines() {
                match tracker.line(line) {
                    Ok(changes) => changes.iter().for_each(|change| drop(change.to_string())),
                    Err(_) => tracker.restart(),
                }
            }
            drbd_states.extend(tracker.drbd_state().cloned());
        }
        _ => {
            let _ = Generation::read(text).map(|one| one.relation(&one));
            drop(Refusal::read(11, text).to_string());
        }
    }
    let named = drbd_states.iter().flat_map(SortedMap::keys);
    planted::reached({ named }.any(|name| name.bytes().any(|byte| byte.is_ascii_uppercase())));
    for resource in drbd_states.iter().flat_map(SortedMap::values) {
        let answer = eligibility(resource, RecordWord::Silent);
        let good = resource.volumes.values().all(|volume| volume.disk == Disk::UpToDate);
        assert!(!answer.is_yes() || good, "{resource:#?} is eligible");
        drop((answer.to_string(), resource.out_of_sync_kib()));
        for peer in resource.peers.values() {
            peer.volumes.values().for_each(|v| drop(v.resync.map(|resync| resync.to_string())));
        }
    }
}
