//! How long a planned move may interrupt a group before anyone is paged.

use crm_api::{Interruption, OutageLog};
use std::time::Duration;

/// Whether it is a planned move of which no step has failed.
pub(super) fn is_planned(outage: &Interruption) -> bool {
    prediction(outage).is_some()
}

/// The predicted time and a margin. A group may have to wait for another one that moves with it,
/// as an address does for its database.
pub(super) fn allowance(outage: &Interruption, all: &OutageLog) -> Duration {
    let Some(own) = prediction(outage) else { return Duration::ZERO };
    let ends = |outage: &Interruption| outage.ended_number.unwrap_or(u64::MAX);
    let moves_too = |other: &&Interruption| {
        other.group != outage.group
            && other.began_number <= ends(outage)
            && outage.began_number <= ends(other)
    };
    let longest_other = all.all().filter(moves_too).filter_map(prediction).max();
    (own + longest_other.unwrap_or_default()) * 3 / 2
}

fn prediction(outage: &Interruption) -> Option<Duration> {
    outage.predicted.filter(|_| !outage.fault && !outage.stopped)
}
