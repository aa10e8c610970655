//! The text fields of a [`super::Status`] that say more or less than their values' `Display`.

use super::{Decision, Exclusion, FencingResult, Protection};
use crate::data::record::Failures;
use crate::types::id::GroupId;

pub(crate) fn verdict_text(Exclusion { obstacle, colocated, .. }: &Exclusion) -> String {
    match colocated {
        Some(group) => format!("group {group}: it {obstacle}"),
        None => format!("it {obstacle}"),
    }
}

pub(crate) fn protection_text(protection: Protection) -> String {
    let label = match protection {
        Protection::FencingDevice => "fencing device",
        Protection::Watchdogs => "armed watchdogs and a quorum",
        Protection::WatchdogsNotArmed => "none yet",
        Protection::None => "none",
    };
    format!("{label}: {protection}")
}

pub(crate) fn fencing_text(result: &FencingResult) -> String {
    match result {
        FencingResult::ProvedDead => "proved dead".to_owned(),
        FencingResult::Failed { reason } => format!("failed: {reason}"),
    }
}

pub(crate) fn failures_text(group: &GroupId, failures: &Failures) -> String {
    let Failures { count, reason, .. } = failures;
    match count {
        _ if failures.is_blocked() => format!("{reason}; left as it is until `crm clear {group}`"),
        1 => format!("1 time, last: {reason}"),
        _ => format!("{count} times, last: {reason}"),
    }
}

pub(crate) fn decision_text(Decision { stamp, change, reasons, evidence }: &Decision) -> String {
    format!("record {stamp}: {change}: {reasons} [{}]", evidence.join("; "))
}
