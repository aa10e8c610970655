//! What keeps alerts from arriving: a service that is not running, and recipients that fail.

use super::{ClusterProblem, ProblemInput, ProblemKind};
use crm_collections::SortedMap;
use crm_core::data::status::NodeState;

/// A recipient that fails for a shorter time, in microseconds, is no problem. By then a second node has tried.
const UNDELIVERED_MIN: u64 = 20_000_000;

pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let online = seen.status.nodes.iter().filter(|node| node.state == NodeState::Online);
    let (without, with): (Vec<_>, Vec<_>) = online
        .map(|node| &node.id)
        .partition(|node| seen.background.without_alert_service.contains(*node));
    let why = match with.is_empty() {
        true => "alerts are configured, and no node sends them",
        false => "no alert is sent when this node is the last one",
    };
    let problem = |node: &crm_core::types::id::NodeId| {
        ClusterProblem::new(ProblemKind::AlertServiceStopped(node.clone()))
            .node(node)
            .why(why)
            .next(format!("`systemctl restart crm-alerts` on {node}"))
    };
    without.into_iter().map(problem).chain(undelivered(seen)).collect()
}

fn undelivered(seen: ProblemInput<'_>) -> impl Iterator<Item = ClusterProblem> {
    let now = seen.background.clock.unwrap_or(0);
    let mut by_recipient = SortedMap::new();
    for alert in &seen.background.undelivered_alerts {
        by_recipient.entry(&alert.recipient).or_insert((alert, 0)).1 += 1;
    }
    let lasting = by_recipient
        .into_values()
        .filter(move |(first, _)| now.saturating_sub(first.number) >= UNDELIVERED_MIN);
    lasting.map(|(first, count)| {
        ClusterProblem::new(ProblemKind::AlertsUndelivered { recipient: first.recipient.clone(), count })
            .why(format!("on {}, {}", first.node, first.reason))
            .next("repair the recipient or the way to it; `crm alerts test` shows more. The nodes keep trying for a day")
    })
}
