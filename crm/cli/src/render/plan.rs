//! Renders a preview: the stops, starts and moves in order, and the length of each outage.

use crm_api::{StampedEvent, formatting};
use crm_collections::SortedMap;
use crm_config::{GroupBudget, Usual};
use crm_core::data::preview::{GroupChange, Impact, Preview, ServiceChange};
use crm_core::data::status::{NodeState, Status};
use crm_core::model::Cluster;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use std::cmp::Ordering;
use std::time::Duration;

/// How long each group took to stop and to start, the last time.
#[derive(Debug, Default)]
pub(crate) struct Pace(SortedMap<GroupId, crm_api::Pace>);

impl Pace {
    pub(crate) fn tell(&mut self, entry: &StampedEvent) {
        if let Some(group) = &entry.event.group {
            self.0.entry(group.clone()).or_default().tell(&entry.event);
        }
    }

    /// From the first stop, or after `before`, until it serves again.
    fn away(&self, group: &GroupId, before: Option<Span>) -> String {
        let crm_api::Pace { stop, start, .. } = self.0.get(group).copied().unwrap_or_default();
        match (before.or(stop), start) {
            (Some(first), Some(start)) => format!("away for about {}", said(first + start)),
            (None, Some(start)) => format!("away for its stop and about {} to start", said(start)),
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

/// Describes a group's change in one line. `away` is the time for which the clients wait.
pub(crate) fn describe(change: &GroupChange, away: Option<String>) -> String {
    let [from, to] =
        [&change.from, &change.to].map(|node| node.as_ref().map_or("", NodeId::as_str));
    let away = away.map(|it| format!(", {it}")).unwrap_or_default();
    let effect = match change.effect {
        Impact::KeepsRunning => format!("keeps running on {to}"),
        Impact::Starts if from == to => {
            format!("starts what is new on {to}; what runs is not touched")
        }
        Impact::Starts => format!("starts on {to}"),
        Impact::Restarts => format!("is interrupted and restarts on {to}{away}"),
        Impact::Moves => format!("moves to {to}{away}"),
        Impact::Stops => format!("stops on {from}, and is DOWN"),
        Impact::StaysDown => "stays DOWN".to_owned(),
        Impact::Deferred => format!("keeps running on {to} for now, and is interrupted later"),
    };

    let separator = if change.reason.is_empty() { "" } else { ": " };
    let risk = change.risk.as_ref().map(|risk| format!("; probably DOWN there: {risk}"));
    format!("{}: {effect}{separator}{}{}", change.group, change.reason, risk.unwrap_or_default())
}

fn service_lines(preview: &Preview) -> String {
    let line = |ServiceChange { service, node, effect }: &ServiceChange| {
        let effect = match effect {
            Impact::Starts => "starts",
            Impact::Restarts | Impact::Moves => "restarts",
            Impact::Stops | Impact::StaysDown => "stops",
            Impact::Deferred | Impact::KeepsRunning => "keeps its earlier definition for now",
        };
        format!("  service {service} on {node}: {effect}\n")
    };
    preview.services.iter().map(line).collect()
}

/// The preview of a command or an edit.
pub(crate) fn draw_preview(preview: &Preview, pace: &Pace) -> String {
    let mut text = service_lines(preview);
    for change in &preview.groups {
        let known_as = change.former_name.as_ref().unwrap_or(&change.group);
        text += &format!("  {}\n", describe(change, Some(pace.away(known_as, None))));
    }
    if !text.is_empty() {
        text.insert_str(0, "what happens, if every start and stop succeeds:\n");
    }

    let is_felt = |it: &GroupChange| {
        it.effect.interrupts() || it.effect == Impact::Deferred || it.risk.is_some()
    };
    if !preview.groups.iter().any(is_felt) {
        text += "no group is interrupted\n";
    }
    text
}

/// The time needed to prove a node dead. A dry run begins after the proof.
pub(crate) struct Death {
    node: NodeId,
    budgets: Vec<GroupBudget>,
    votes: usize,
    votes_left: usize,
}

impl Death {
    pub(crate) fn of(node: &NodeId, status: &Status, cluster: &Cluster) -> Death {
        let voters = status.nodes.iter().chain(&status.witness).filter(|it| it.voter);
        Death {
            node: node.clone(),
            budgets: crm_config::budget_by(
                cluster,
                status.fencing_times.and_then(|it| it.devices_act),
            ),
            votes: voters.clone().count(),
            votes_left: voters.filter(|it| it.id != *node && it.state == NodeState::Online).count(),
        }
    }

    /// How long it takes until a group of the dead node may start elsewhere, without an operator.
    fn wait(&self, change: &GroupChange) -> Option<Span> {
        let budget = self.budgets.iter().find(|budget| budget.group == change.group)?;
        let applies = change.from.as_ref() == Some(&self.node) && 2 * self.votes_left >= self.votes;
        budget.usual.map(Usual::sum).or(budget.failover).filter(|_| applies)
    }

    pub(crate) fn needs_confirmation(&self, change: &GroupChange) -> bool {
        change.from.as_ref() == Some(&self.node)
            && change.to.is_some()
            && self.wait(change).is_none()
    }

    fn may_be_sooner(&self) -> bool {
        let mut usual = self.budgets.iter().filter_map(|budget| budget.usual);
        usual.any(|usual| usual.status.is_some() && usual.wait > Span::ZERO)
    }

    /// Whether the others could still decide.
    fn quorum(&self) -> String {
        let left = format!("{} of {} votes remain", self.votes_left, self.votes);
        match (2 * self.votes_left).cmp(&self.votes) {
            Ordering::Greater => format!("{left}, and decide"),
            Ordering::Equal => format!("{left}, and decide once {} is proved dead", self.node),
            Ordering::Less => format!("only {left}: there is no quorum, and nothing is taken over"),
        }
    }
}

/// The preview of a node's death, or else of its standby.
pub(crate) fn draw_loss(
    preview: &Preview,
    status: &Status,
    node: &NodeId,
    death: Option<&Death>,
    pace: &Pace,
) -> String {
    let mut text =
        format!("if {node} {}:\n", if death.is_some() { "dies now" } else { "goes into standby" });
    for change in &preview.groups {
        let away = match death {
            Some(death) if death.needs_confirmation(change) => {
                format!("but is DOWN until an operator runs `crm confirm-dead {node}`")
            }
            _ => pace.away(&change.group, death.and_then(|it| it.wait(change))),
        };
        text += &format!("  {}\n", describe(change, Some(away)));
    }

    let affected = preview.groups.iter().filter(|change| change.from.is_some()).count();
    if affected == 0 {
        text += "  nothing moves: it runs no group\n";
    } else if death.is_some_and(Death::may_be_sooner) {
        text += "  that is for a hang; it is less if the device reports that the power is off\n";
    }
    text += &service_lines(preview);
    match status.groups.iter().filter(|it| it.owner.is_some()).count().saturating_sub(affected) {
        0 => {}
        1 => text += "  1 other group stays where it is\n",
        stay => text += &format!("  {stay} other groups stay where they are\n"),
    }
    text + &death.map(|it| format!("  {}\n", it.quorum())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::event::EventData;
    use crm_core::data::status::{FencingTimes, NodeStatus};

    fn web_moves() -> Preview {
        let (from, to) = (Some("alpha".into()), Some("beta".into()));
        let web = GroupChange {
            group: "web".into(),
            effect: Impact::Moves,
            from,
            to,
            ..GroupChange::default()
        };
        Preview { groups: vec![web], ..Preview::default() }
    }

    #[test]
    fn node_failure_plan_uses_the_measured_device_time_and_counts_the_votes() {
        let text = "cluster: x\nnodes: {alpha: {links: [10.0.0.1]}, beta: {links: [10.0.0.2]}}\n\
            fencing: {alpha: {agent: fence_ipmilan, ip: a}, beta: {agent: fence_ipmilan, ip: b}}\n\
            groups: {web: {resources: [vip: 10.0.0.9]}}\n";
        let cluster = crm_config::parse(text).expect("it reads");
        let times = FencingTimes { devices_act: Some(Span::millis(400)), ..Default::default() };
        let nodes = ["alpha", "beta"].map(|id| NodeStatus::new(id.into(), NodeState::Online));
        let status =
            Status { nodes: nodes.into(), fencing_times: Some(times), ..Status::default() };

        let death = Death::of(&"alpha".into(), &status, &cluster);
        let drawn = draw_loss(&web_moves(), &status, &death.node, Some(&death), &Pace::default());
        assert!(
            drawn.contains("away for about 7 s") && drawn.contains("that is for a hang"),
            "{drawn}"
        );
        assert!(
            drawn.ends_with("1 of 2 votes remain, and decide once alpha is proved dead\n"),
            "{drawn}"
        );
    }

    #[test]
    fn standby_plan_shows_the_last_durations() {
        let mut pace = Pace::default();
        let stopped = EventData::GroupStopped { group: "web".into(), lasted: Span::secs(1) };
        let running = EventData::GroupRunning { group: "web".into(), lasted: Span::secs(4) };
        for event in [stopped.into(), running.into()] {
            pace.tell(&StampedEvent { number: 1, time: String::new(), on: None, event });
        }
        assert_eq!(
            draw_loss(&web_moves(), &Status::default(), &"alpha".into(), None, &pace),
            "if alpha goes into standby:\n  web: moves to beta, away for about 5 s\n"
        );
    }
}
