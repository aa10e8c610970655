//! What would move, in order, and for how long nobody would serve it.

use crm_api::{StampedEvent, formatting};
use crm_config::Usual;
use crm_config::{Change, Effect};
use crm_core::data::readiness::Readiness;
use crm_core::data::status::event::EventCode;
use crm_core::data::status::{Exclusion, GroupStatus, NodeState, Obstacle, Status};
use crm_core::model::Cluster;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use std::collections::BTreeMap;
use std::time::Duration;

/// How a node goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Standby,
    Death,
}

/// How long each group took to stop and to start, the last time.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    stops: BTreeMap<GroupId, Span>,
    starts: BTreeMap<GroupId, Span>,
}

impl Pace {
    pub(crate) fn tell(&mut self, entry: &StampedEvent) {
        let (Some(group), Some(lasted)) = (&entry.event.group, entry.event.lasted) else { return };
        match entry.event.code() {
            EventCode::GroupRunning => self.starts.insert(group.clone(), lasted),
            EventCode::GroupStopped => self.stops.insert(group.clone(), lasted),
            _ => None,
        };
    }

    /// From the first stop, or after `before`, until it serves again.
    fn away(&self, group: &GroupId, before: Option<Span>) -> String {
        let start = self.starts.get(group);
        let first = before.or(self.stops.get(group).copied());
        match (first, start) {
            (Some(first), Some(start)) => format!("away for about {}", said(first + *start)),
            (None, Some(start)) => format!("away for its stop and about {} to start", said(*start)),
            (Some(first), None) => format!("away for about {} and its first start", said(first)),
            (None, None) => {
                "away for its stop and its first start, which have not been measured yet".to_owned()
            }
        }
    }
}

fn said(span: Span) -> String {
    formatting::lasting(Duration::from_micros(span.as_micros()))
}

/// What `node` has, and where that would go.
pub(crate) fn draw_moves(
    status: &Status,
    cluster: &Cluster,
    node: &NodeId,
    loss: Loss,
    pace: &Pace,
) -> String {
    let mut text = match loss {
        Loss::Standby => format!("if {node} goes into standby:\n"),
        Loss::Death => format!("if {node} dies now:\n"),
    };
    let mut own: Vec<&GroupStatus> =
        status.groups.iter().filter(|group| group.owner.as_ref() == Some(node)).collect();
    own.sort_by_key(|group| depth(cluster, &group.id, 0));
    let budgets =
        crm_config::budget_by(cluster, status.fencing_times.and_then(|it| it.devices_act));
    for group in &own {
        let budget = budgets.iter().find(|budget| budget.group == group.id);
        let proof = budget.and_then(|budget| budget.usual.map(Usual::sum).or(budget.failover));
        text.push_str(&format!("  {}\n", one(group, node, loss, proof, pace)));
    }
    let mut usual = budgets.iter().filter_map(|budget| budget.usual);
    let may_be_sooner = usual.any(|usual| usual.status.is_some() && usual.wait > Span::ZERO);
    if loss == Loss::Death && may_be_sooner && !own.is_empty() {
        text.push_str(
            "  that is for a hang; it is less if the device reports that the power is off\n",
        );
    }
    if own.is_empty() {
        text.push_str("  nothing moves: it runs no group\n");
    }
    let stay = status.groups.iter().filter(|group| group.owner.is_some()).count() - own.len();
    match stay {
        0 => {}
        1 => text.push_str("  1 other group stays where it is\n"),
        _ => text.push_str(&format!("  {stay} other groups stay where they are\n")),
    }
    if loss == Loss::Death {
        text.push_str(&format!("  {}\n", votes(status, node)));
    }
    text
}

/// The node that would take the group over from `node`.
pub(crate) fn successor<'a>(group: &'a GroupStatus, node: &NodeId) -> Option<&'a NodeId> {
    let verdict = group.verdicts.iter().find(|verdict| verdict.possible && verdict.node != *node);
    verdict.map(|verdict| &verdict.node)
}

/// Whether only a stale copy keeps the group from leaving `owner`.
pub(crate) fn awaits_resync(group: &GroupStatus, owner: &NodeId) -> bool {
    let mut excluded = group.verdicts.iter().filter_map(|verdict| verdict.exclusion.as_ref());
    group.data.contains_key(owner)
        && successor(group, owner).is_none()
        && excluded.any(|it| matches!(it.obstacle, Obstacle::Banned { .. }))
}

fn one(group: &GroupStatus, node: &NodeId, loss: Loss, proof: Option<Span>, pace: &Pace) -> String {
    let id = &group.id;
    if loss == Loss::Standby && awaits_resync(group, node) {
        return format!(
            "{id}: keeps running on {node} until another copy is up to date, and then moves"
        );
    }
    let Some(to) = successor(group, node) else {
        let excluded = group.verdicts.iter().filter_map(|verdict| verdict.exclusion.as_ref());
        let is_last_resort =
            |it: &&Exclusion| matches!(it.obstacle, Obstacle::Need { binding: false, .. });
        if let Some(last) = excluded.filter(is_last_resort).find(|it| it.node != *node) {
            let when = match (loss, proof) {
                (Loss::Death, None) => format!(" after `crm confirm-dead {node}`"),
                _ => String::new(),
            };
            let why = formatting::clause(&last.to_string(), 90);
            return format!("{id}: moves to {}{when}, but may be DOWN there: {why}", last.node);
        }
        let others: Vec<String> = group
            .verdicts
            .iter()
            .filter(|verdict| verdict.node != *node)
            .filter_map(|verdict| verdict.exclusion.as_ref())
            .map(|exclusion| formatting::clause(&exclusion.to_string(), 70))
            .collect();
        if others.is_empty() {
            return format!("{id}: DOWN until {node} is back: there is no other node");
        }
        return format!("{id}: DOWN until a node can run it: {}", formatting::names(&others, 3));
    };
    if let Some(fault) = group.readiness.get(to).and_then(Readiness::obstacle) {
        return format!("{id}: probably DOWN: no other node is ready, so {to} is tried: {fault}");
    }
    match (loss, proof) {
        (Loss::Standby, _) => format!("{id}: moves to {to}, {}", pace.away(id, None)),
        (Loss::Death, Some(_)) => format!("{id}: moves to {to}, {}", pace.away(id, proof)),
        (Loss::Death, None) => {
            format!(
                "{id}: DOWN until an operator runs `crm confirm-dead {node}`; then it moves to {to}"
            )
        }
    }
}

/// Groups that others start after come first.
fn depth(cluster: &Cluster, group: &GroupId, steps: usize) -> usize {
    let before =
        cluster.group(group).map(|group| group.starts_after.as_slice()).unwrap_or_default();
    // A circle is refused by `crm check`.
    if steps > cluster.groups.len() {
        steps
    } else {
        before.iter().map(|other| 1 + depth(cluster, other, steps + 1)).max().unwrap_or(0)
    }
}

/// Whether the others could still decide.
fn votes(status: &Status, node: &NodeId) -> String {
    let voters: Vec<_> =
        status.nodes.iter().chain(&status.witness).filter(|node| node.voter).collect();
    let heard =
        voters.iter().filter(|other| other.id != *node && other.state == NodeState::Online).count();
    let all = voters.len();
    match (2 * heard).cmp(&all) {
        std::cmp::Ordering::Greater => format!("{heard} of {all} votes remain, and decide"),
        std::cmp::Ordering::Equal => {
            format!("{heard} of {all} votes remain, and decide once {node} is proved dead")
        }
        std::cmp::Ordering::Less => {
            format!(
                "only {heard} of {all} votes remain: there is no quorum, and nothing is taken over"
            )
        }
    }
}

/// Below the changes of a configuration: which groups notice, in order, and for how long.
pub(crate) fn draw_interrupted(new: &Cluster, changes: &[Change], pace: &Pace) -> String {
    let touched = |effect: Effect| changes.iter().filter(move |change| change.effect == effect);
    let mut groups: Vec<&GroupId> =
        touched(Effect::Interrupts).filter_map(|change| change.group.as_ref()).collect();
    groups.sort_by_key(|group| depth(new, group, 0));
    let mut text = String::new();
    for group in groups {
        let line = match new.group(group) {
            Some(_) => format!("{group} is interrupted, {}", pace.away(group, None)),
            None => format!("{group} stops for good"),
        };
        text.push_str(&format!("  {line}\n"));
    }
    for group in touched(Effect::Starts).filter_map(|change| change.group.as_ref()) {
        text.push_str(&format!("  {group} starts what is new; what runs is not touched\n"));
    }
    if text.is_empty() {
        "no group is interrupted\n".to_owned()
    } else {
        format!("in this order:\n{text}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::FencingTimes;
    use crm_core::data::status::event::EventData;
    use crm_core::data::status::{NodeStatus, Obstacle, Verdict};

    const CLUSTER: &str = "cluster: x\nfencing: none\nnodes: {alpha: {links: [10.0.0.1]}, beta: {links: [10.0.0.2]}}\n\
        groups:\n  web: {starts_after: db, resources: [vip: 10.0.0.3/24]}\n  db: {resources: [vip: 10.0.0.4/24]}\n";

    fn group(id: &str, possible: bool) -> GroupStatus {
        let beta = match possible {
            true => Verdict::possible("beta".into(), String::new()),
            false => Verdict::excluded("beta".into(), Obstacle::Standby, None),
        };
        GroupStatus {
            owner: Some("alpha".into()),
            verdicts: vec![Verdict::possible("alpha".into(), String::new()), beta],
            ..GroupStatus::new(id.into())
        }
    }

    #[test]
    fn node_failure_plan_uses_the_measured_device_time() {
        let text = "cluster: x\nnodes: {alpha: {links: [10.0.0.1]}, beta: {links: [10.0.0.2]}}\n\
            fencing: {alpha: {agent: fence_ipmilan, ip: a}, beta: {agent: fence_ipmilan, ip: b}}\n\
            groups: {web: {resources: [vip: 10.0.0.9]}}\n";
        let cluster = crm_config::parse(text).expect("it reads");
        let times = FencingTimes { devices_act: Some(Span::millis(400)), ..Default::default() };
        let groups = vec![group("web", true)];
        let status = Status { groups, fencing_times: Some(times), ..Status::default() };
        let drawn = draw_moves(&status, &cluster, &"alpha".into(), Loss::Death, &Pace::default());
        assert!(drawn.contains("away for about 4 s"), "{drawn}");
        assert!(drawn.contains("that is for a hang"), "{drawn}");
    }

    #[test]
    fn standby_plan_lists_targets_in_order_with_their_last_durations() {
        let cluster = crm_config::parse(CLUSTER).expect("it reads");
        let nodes = ["alpha", "beta"].map(|id| NodeStatus::new(id.into(), NodeState::Online));
        let status = Status {
            nodes: nodes.into(),
            groups: vec![group("web", true), group("db", false)],
            ..Status::default()
        };
        let mut pace = Pace::default();
        let stopped = EventData::GroupStopped { group: "web".into(), lasted: Span::secs(1) };
        let running = EventData::GroupRunning { group: "web".into(), lasted: Span::secs(4) };
        for event in [stopped.into(), running.into()] {
            pace.tell(&StampedEvent { number: 1, time: String::new(), on: None, event });
        }
        let drawn = draw_moves(&status, &cluster, &"alpha".into(), Loss::Standby, &pace);
        assert_eq!(
            drawn,
            "if alpha goes into standby:\n  db: DOWN until a node can run it: beta is in standby\n  web: moves to beta, away for about 5 s\n"
        );
        let drawn = draw_moves(&status, &cluster, &"alpha".into(), Loss::Death, &pace);
        assert!(
            drawn.ends_with("1 of 2 votes remain, and decide once alpha is proved dead\n"),
            "{drawn}"
        );
    }
}
