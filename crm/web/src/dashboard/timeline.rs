//! Each group's outages and availability.

use super::{Tone, millis};
use crate::past::{INTERRUPTIONS, Past};
use crm_api::{Interruption, Snapshot};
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
    length: String,
    account: String,
}

pub(super) fn lanes(snapshot: &Snapshot, past: &Past) -> Vec<Lane> {
    let lane = |group: &GroupStatus| {
        let periods = snapshot.background.availability.get(&group.id);
        let covered = periods.map_or(0, |periods| periods.month.covered_secs);
        let covered_since = millis(snapshot.now.saturating_sub(Duration::from_secs(covered)));
        let newest = Vec::from_iter(past.outages.of(&group.id));
        let oldest_kept = newest.first().filter(|_| newest.len() >= INTERRUPTIONS);
        let outages = past.older_outages(&group.id).chain(newest.iter().copied());
        let outages = outages.map(|it| outage(it, snapshot.now)).collect();
        let periods = periods.map(|periods| [&periods.day, &periods.week, &periods.month]);
        Lane {
            group: group.id.to_string(),
            known_since: covered_since.max(oldest_kept.map_or(0, |outage| millis(outage.began))),
            availability: periods.map_or([None; 3], |all| all.map(|period| period.percent())),
            outages,
        }
    };
    snapshot.status.groups.iter().map(lane).collect()
}

fn outage(interruption: &Interruption, now: Duration) -> Outage {
    Outage {
        tone: match interruption {
            Interruption { stopped: true, .. } => Tone::Idle,
            Interruption { unconfirmed: true, .. } => Tone::Warn,
            Interruption { fault: true, .. } => Tone::Bad,
            _ => Tone::Warn,
        },
        began: millis(interruption.began),
        ended: interruption.ended.map(millis),
        length: match interruption.ended {
            None if interruption.unconfirmed => "unknown".to_owned(),
            None => format!("{} so far", interruption.length(now)),
            Some(_) => interruption.length(now),
        },
        account: interruption.account(),
    }
}
