//! `advert_int` to the dead time.

use super::model::Machine;
use crate::draft::{Draft, Setting};

pub(super) fn translate(machines: &[Machine], draft: &mut Draft) {
    let units = machines.iter().flat_map(|machine| &machine.units);
    let silences = units.flat_map(|unit| &unit.instances).map(|instance| &instance.silence);
    let Some((shortest, at)) = silences.clone().min_by_key(|(time, _)| *time) else { return };
    for (time, at) in silences.filter(|(time, _)| time != shortest) {
        draft.heartbeat_notes.push(at.changed(format!(
            "a backup took over after {}, but a cluster has one dead time: the shortest is used",
            duration(*time)
        )));
    }
    // In keepalived, a machine that boots alone takes the addresses after the same silence. Ours
    // waits at least twice as long, because `crm check` warns of less.
    let delay = machines.iter().map(|machine| machine.startup_delay).max().unwrap_or(0);
    draft.heartbeat.push(Setting::new("deadtime", duration(*shortest), at));
    draft.heartbeat.push(Setting::new("initdead", duration(shortest + delay.max(*shortest)), at));
}

pub(super) fn duration(milliseconds: u64) -> String {
    match milliseconds % 1000 {
        0 => format!("{}s", milliseconds / 1000),
        _ => format!("{milliseconds}ms"),
    }
}
