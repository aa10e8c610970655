//! Each group's outages and availability.

use super::{Tone, millis};
use crate::status_cache::INTERRUPTIONS;
use crm_api::{Interruption, OutageLog, Snapshot};
use crm_core::data::status::GroupStatus;
use serde::Serialize;
use std::time::Duration;

#[derive(Debug, Serialize)]
pub(super) struct Lane {
    group: String,
    /// Nothing is drawn before this time, because the outages are not known.
    known_since: u64,
    /// Of the last day, week and month.
    availability: [Option<f64>; 3],
    outages: Vec<Outage>,
}

#[derive(Debug, Serialize)]
struct Outage {
    tone: Tone,
    began: u64,
    ended: Option<u64>,
    /// The duration is an upper bound.
    at_most: bool,
    cause: String,
}

pub(super) fn lanes(snapshot: &Snapshot, log: &OutageLog) -> Vec<Lane> {
    let lane = |group: &GroupStatus| {
        let periods = snapshot.background.availability.get(&group.id);
        let covered = periods.map_or(0, |periods| periods.month.covered_secs);
        let covered_since = millis(snapshot.now.saturating_sub(Duration::from_secs(covered)));
        let outages: Vec<Outage> = log.of(&group.id).map(outage).collect();
        let oldest_kept = outages.first().filter(|_| outages.len() >= INTERRUPTIONS);
        let periods = periods.map(|periods| [&periods.day, &periods.week, &periods.month]);
        Lane {
            group: group.id.to_string(),
            known_since: covered_since.max(oldest_kept.map_or(0, |outage| outage.began)),
            availability: periods.map_or([None; 3], |all| all.map(|period| period.percent())),
            outages,
        }
    };
    snapshot.status.groups.iter().map(lane).collect()
}

fn outage(interruption: &Interruption) -> Outage {
    Outage {
        tone: match interruption {
            Interruption { stopped: true, .. } => Tone::Idle,
            Interruption { fault: true, .. } => Tone::Bad,
            _ => Tone::Warn,
        },
        began: millis(interruption.began),
        ended: interruption.ended.map(millis),
        at_most: interruption.is_upper_bound(),
        cause: interruption.cause.clone(),
    }
}
