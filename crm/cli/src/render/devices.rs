//! Fencing devices, as the node that was asked can use them.

use super::table::table;
use crate::output::{Output, Tone};
use crm_api::DeviceCheck;
use crm_core::data::status::{NodeState, Status};
use crm_core::types::id::NodeId;

/// Nothing where there are no devices.
pub(crate) fn draw(checks: &[DeviceCheck], status: &Status, output: &Output) -> String {
    if checks.is_empty() {
        return String::new();
    }
    let online = |node: &NodeId| {
        status.nodes.iter().any(|other| other.id == *node && other.state == NodeState::Online)
    };
    let rows: Vec<Vec<String>> =
        checks.iter().map(|check| row(check, online(&check.node))).collect();
    table(
        &["NODE", "FENCED FROM HERE BY", "LAST ROUTINE CHECK", "POWER"],
        &rows,
        |row, column, cell| {
            let bad = checks.get(row).is_some_and(|check| check.problem.is_some());
            let unsure = checks.get(row).is_some_and(|check| check.proved_secs.is_none());
            match (column, bad, unsure) {
                (2, true, _) => output.tone(Tone::Bad, cell),
                (2, _, true) => output.tone(Tone::Warn, cell),
                _ => cell.to_owned(),
            }
        },
    )
}

fn row(check: &DeviceCheck, online: bool) -> Vec<String> {
    let proved = match (&check.problem, check.proved_secs) {
        (Some(problem), Some(secs)) => format!("FAILED, last passed {}: {problem}", ago(secs)),
        (Some(problem), None) => format!("FAILED, never passed: {problem}"),
        (None, Some(secs)) => ago(secs),
        (None, None) if !check.checkable => "none: no `check` is configured".to_owned(),
        (None, None) => "not yet asked".to_owned(),
    };
    let power = match check.on {
        Some(true) => "on",
        // Asked a while ago: a node that is heard now has power.
        Some(false) if online => "was off",
        Some(false) => "off",
        None => "unknown",
    };
    let by = format!("device {} {}", check.number(), check.agent);
    vec![check.node.to_string(), by, proved, power.to_owned()]
}

/// Rounded to what a person wants to know.
fn ago(secs: u64) -> String {
    match secs {
        0..=119 => format!("{secs} s ago"),
        120..=7199 => format!("{} min ago", secs / 60),
        _ => format!("{} h ago", secs / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check() -> DeviceCheck {
        DeviceCheck {
            node: NodeId::new("beta"),
            level: 1,
            agent: "fence_redfish".to_owned(),
            checkable: true,
            checked_secs: Some(3),
            proved_secs: Some(200),
            on: Some(true),
            problem: None,
            acts_ms: Some(1_333),
            tried: false,
            part: None,
        }
    }

    #[test]
    fn device_shows_its_problem_or_the_age_of_its_last_check() {
        assert_eq!(row(&check(), true)[2..], ["3 min ago", "on"]);
        let lost = DeviceCheck { problem: Some("no route".to_owned()), ..check() };
        assert_eq!(row(&lost, true)[2], "FAILED, last passed 3 min ago: no route");
        let never = DeviceCheck { proved_secs: None, ..lost };
        assert_eq!(row(&never, true)[2], "FAILED, never passed: no route");
        let off = DeviceCheck { on: Some(false), ..check() };
        assert_eq!((&*row(&off, false)[3], &*row(&off, true)[3]), ("off", "was off"));
        let blind = DeviceCheck { checkable: false, proved_secs: None, on: None, ..check() };
        assert_eq!(row(&blind, true)[2], "none: no `check` is configured");
    }
}
