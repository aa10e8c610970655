//! How long a node waits in a tie, and how the operator can shorten that.

use crm_api::{ClusterProblem, DeviceCheck, ProblemKind};
use crm_config::GroupBudget;
use crm_core::data::status::Status;
use crm_core::model::{Cluster, Fencing, device_number};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

/// The lines below the devices of `crm status`. Nothing where no tie is possible.
pub(crate) fn draw(checks: &[DeviceCheck], status: &Status, problems: &[ClusterProblem]) -> String {
    let Some(wait) = status.fencing_times.and_then(|times| times.tie_wait) else {
        return String::new();
    };
    let mut text = format!(
        "in a tie, the side that runs fewer groups waits {wait:#} before it fences, unless a device proves that the power is off\n"
    );
    // A drill empties a node and switches it off, which is bad advice during a fault.
    let is_whole =
        problems.iter().all(|it| matches!(it.kind, ProblemKind::ReadinessUnknown { .. }));
    for line in advice(checks, status).into_iter().filter(|_| is_whole) {
        text.push_str(&format!("  {line}\n"));
    }
    text
}

/// One line for each device that this node uses and could know better.
pub(crate) fn advice(checks: &[DeviceCheck], status: &Status) -> Vec<String> {
    let times = status.fencing_times.unwrap_or_default();
    let (Some(wait), Some(shortest)) = (times.tie_wait, times.shortest_wait) else {
        return Vec::new();
    };
    let acts = |check: &DeviceCheck| check.acts_ms.unwrap_or(u64::MAX);
    let line = |check: &DeviceCheck| {
        let (node, level) = (&check.node, check.number());
        if !check.checkable {
            return Some(without_check(node, &level));
        }
        if check.acts_ms.is_none() {
            return Some(format!(
                "device {level} of node {node} has not answered yet, so its timeout counts; `crm fence-drill {node}` asks it now"
            ));
        }
        // A drill switches off by the first level only. The slowest device decides the wait.
        if check.level > 1 || check.part > Some(1) || check.tried {
            return None;
        }
        let decides = checks.iter().all(|other| other.level == 1 || acts(other) < acts(check));
        let gain = match decides && wait > shortest {
            true => {
                format!("drills of all nodes can save up to {:#}", wait.saturating_sub(shortest))
            }
            false => "a drill shows whether the wait is long enough".to_owned(),
        };
        Some(format!(
            "device 1 of node {node} was never timed switching off; {gain}. On this node: `crm standby {node}`, `crm fence-drill {node} --cycle`, and when {node} is back `crm online {node}`"
        ))
    };
    let mut lines: Vec<String> = checks.iter().filter_map(line).collect();
    // The nodes report a shorter time only when it has fallen by a quarter.
    let own = checks.iter().map(acts).max().unwrap_or(u64::MAX).saturating_mul(3) / 2;
    if times.devices_act.is_some_and(|slowest| slowest.as_millis() > own) {
        let text =
            "a device that another node uses decides the wait; `crm status` there shows more";
        lines.push(text.to_owned());
    }
    lines
}

/// The same for a file whose devices no daemon has measured.
pub(crate) fn advice_unmeasured(cluster: &Cluster, budgets: &[GroupBudget]) -> Vec<String> {
    let Fencing::Devices { devices, fixed: false, .. } = &cluster.fencing else {
        return Vec::new();
    };
    let wait = budgets.iter().filter_map(|budget| budget.usual).map(|usual| usual.wait).max();
    let saves = wait.unwrap_or_default().saturating_sub(cluster.timing.tie_wait(Span::ZERO));
    if saves == Span::ZERO {
        return Vec::new();
    }
    let mut lines = Vec::new();
    for (node, levels) in devices {
        let blind = levels.iter().filter(|device| !device.can_be_asked());
        let numbers = blind.map(|device| device_number(device.level, device.part_among(levels)));
        lines.extend(numbers.map(|number| without_check(node, &number)));
    }
    if lines.is_empty() {
        lines.push(format!(
            "the devices' times are assumed; the running cluster measures them, which can save up to {saves:#} (`crm fence-drill NODE --cycle`)"
        ));
    }
    lines
}

fn without_check(node: &NodeId, level: &str) -> String {
    format!(
        "device {level} of node {node} has no `check`, so it cannot report the power state or be drilled, and its timeout counts until it has fenced; add one that exits with 0 for on and 2 for off"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::FencingTimes;

    fn board(level: u32, acts_ms: u64) -> DeviceCheck {
        DeviceCheck {
            node: NodeId::new("beta"),
            level,
            agent: "fence_ipmilan".to_owned(),
            checkable: true,
            checked_secs: Some(3),
            proved_secs: Some(3),
            on: Some(true),
            problem: None,
            acts_ms: Some(acts_ms),
            tried: false,
            part: None,
        }
    }

    fn status(tie_wait: Option<u64>, shortest: Option<u64>) -> Status {
        let (tie_wait, shortest_wait) = (tie_wait.map(Span::secs), shortest.map(Span::secs));
        let times = FencingTimes { devices_act: None, tie_wait, shortest_wait };
        Status { fencing_times: Some(times), ..Status::default() }
    }

    #[test]
    fn shorter_wait_is_suggested_only_if_a_drill_can_achieve_it() {
        let pair = status(Some(5), Some(1));
        let untried = draw(&[board(1, 1_250)], &pair, &[]);
        assert!(untried.contains("waits 5s") && untried.contains("save up to 4s"), "{untried}");
        let slow_spare = advice(&[board(1, 600), board(2, 1_250)], &pair);
        assert!(matches!(&slow_spare[..], [line] if !line.contains("save")), "{slow_spare:?}");
        let blind = DeviceCheck { checkable: false, acts_ms: None, ..board(1, 0) };
        assert!(advice(&[blind], &pair)[0].contains("has no `check`"));
        assert!(advice(&[DeviceCheck { tried: true, ..board(1, 270) }], &pair).is_empty());
        let silent = DeviceCheck { acts_ms: None, ..board(1, 0) };
        assert!(advice(&[silent], &pair)[0].contains("has not answered yet"));
        let mut half_drilled = pair.clone();
        half_drilled.fencing_times.as_mut().expect("times").devices_act = Some(Span::millis(1_250));
        let drilled = DeviceCheck { tried: true, ..board(1, 270) };
        assert!(advice(&[drilled], &half_drilled)[0].contains("another node"));
        let behind = advice(&[board(1, 600)], &half_drilled).concat();
        assert!(behind.contains("another node") && behind.contains("never timed"), "{behind}");
        assert!(advice(&[board(1, 1_250)], &status(Some(5), None)).is_empty(), "a written delay");
        assert_eq!(draw(&[board(1, 1_250)], &status(None, None), &[]), "", "three votes");
    }
}
