//! Facts from the history that complete the status: who requested a state, the reports of agents on
//! any node, and recent failures.

use crate::{Availability, Interruption, OutageLog, StampedEvent};
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::status::event::{EventCode, EventData, OperatorAction};
use crm_core::types::id::{GroupId, NodeId, ResourceId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The most commands that are kept. The history also has refused ones, which may name any node.
const ORDERS_MAX: usize = 256;
/// The most undelivered alerts that are kept. The oldest are dropped.
const UNDELIVERED_MAX: usize = 100;
/// A repair after a longer pause begins a new count.
const SERIES_PAUSE: Duration = Duration::from_secs(86_400);

/// The daemon keeps this up to date from the events of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Annotations {
    /// The newest order of each sort, by its first two words: `standby alpha`, `maintenance on`, `leave beta`.
    pub orders: SortedMap<String, Order>,
    /// The last finished interruption of each group that a fault caused.
    pub recovered: SortedMap<GroupId, Interruption>,
    /// The node on which each group ran until the fault that still interrupts it.
    pub interrupted_on: SortedMap<GroupId, NodeId>,
    /// The groups that have not run since their last failure.
    pub failing: SortedMap<GroupId, Failing>,
    /// Resources that run with a fault.
    pub degraded: Vec<Remark>,
    /// The newest `progress` line of each group that starts or stops.
    pub progress: SortedMap<GroupId, Remark>,
    /// Nodes whose daemon has refused a reload and has not been replaced since.
    pub refused_reloads: SortedMap<NodeId, RefusedReload>,
    pub nodes: SortedMap<NodeId, crate::node_history::NodeHistory>,
    /// The latest series of repairs of each resource that had one.
    pub repairs: Vec<Repairs>,
    /// Of each group that has ever run.
    pub availability: SortedMap<GroupId, Availability>,
    /// When each group last ran on each node.
    pub last_runs: SortedMap<GroupId, SortedMap<NodeId, crate::LastRun>>,
    /// Nodes on which alerts are configured and the alert service is not running.
    pub without_alert_service: SortedSet<NodeId>,
    /// Oldest first.
    pub undelivered_alerts: Vec<UndeliveredAlert>,
    /// The present time on the clock of [`StampedEvent::number`].
    pub clock: Option<u64>,
}

/// The last failure of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failing {
    pub node: NodeId,
    pub error: String,
    /// The cluster tries again, although nobody has repaired anything.
    pub is_retried: bool,
}

/// An alert that a recipient has not taken. The alert services of all nodes try to deliver it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndeliveredAlert {
    pub id: String,
    pub recipient: String,
    pub reason: String,
    /// The alert's content, which only the alert service reads.
    pub alert: String,
    /// Where and when the first attempt failed; see [`StampedEvent::number`].
    pub node: NodeId,
    pub number: u64,
}

impl UndeliveredAlert {
    /// The longest `alert`.
    pub const BYTES_MAX: usize = 4096;
}

/// Faults of one resource that the cluster repaired in place, each within a day of the one before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repairs {
    pub count: u32,
    /// Since the Unix epoch.
    pub first: Duration,
    pub last: Remark,
}

/// The last reload that a daemon refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedReload {
    pub reason: String,
    /// Since the Unix epoch.
    pub at: Duration,
}

/// A command of an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// A user, or the signal that ended a daemon.
    pub by: String,
    /// Since the Unix epoch.
    pub at: Duration,
}

/// An agent's report about its resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remark {
    pub group: GroupId,
    pub resource: ResourceId,
    pub node: NodeId,
    pub text: String,
    /// Since the Unix epoch.
    pub at: Duration,
}

impl Annotations {
    /// Takes the next event. `outages` must have read it already.
    pub fn tell(&mut self, entry: &StampedEvent, outages: &OutageLog) {
        let (Some(on), event) = (&entry.on, &entry.event) else { return };
        let at = entry.at();
        crate::node_history::update(&mut self.nodes, on, &event.data, at);
        if let Some((key, by)) = order_of(&event.data, on) {
            self.note_order(key, by, at);
        }
        self.note_run(event, on, at);
        self.note_recovery(entry, outages);
        self.note_failure(&event.data, on);
        self.note_delivery(&event.data, on, entry.number);
        match (event.code(), &event.group) {
            (EventCode::ReloadRefused, _) => {
                let refused = RefusedReload { reason: event.text.clone(), at };
                self.refused_reloads.insert(on.clone(), refused);
            }
            // A new daemon reports again whatever is still true.
            (EventCode::DaemonStarted, _) => {
                self.refused_reloads.remove(on);
                self.degraded.retain(|remark| remark.node != *on);
                self.progress.retain(|_, remark| remark.node != *on);
            }
            (
                code @ (EventCode::Degraded | EventCode::DegradedOver | EventCode::Progress),
                Some(group),
            ) => {
                let Some(resource) = event.resource.clone() else { return };
                let (group, node, text) = (group.clone(), on.clone(), event.text.clone());
                self.note_remark(code, Remark { group, resource, node, text, at });
            }
            (
                EventCode::ResourceRestarting | EventCode::TakenAway | EventCode::Repairing,
                Some(group),
            ) => {
                let Some(resource) = event.resource.clone() else { return };
                let (group, node, text) = (group.clone(), on.clone(), event.text.clone());
                let text = match &event.data {
                    EventData::TakenAway { reason, .. } | EventData::Repairing { reason, .. } => {
                        reason.clone()
                    }
                    _ => text,
                };
                self.note_repair(Remark { group, resource, node, text, at });
            }
            (
                EventCode::GroupStarting
                | EventCode::GroupRunning
                | EventCode::GroupStopping
                | EventCode::GroupStopped
                | EventCode::GroupRestarting
                | EventCode::GroupFailed
                | EventCode::GroupBlocked
                | EventCode::ProgressOver,
                Some(group),
            ) => {
                self.progress.retain(|id, remark| id != group || remark.node != *on);
            }
            _ => {}
        }
    }

    /// The newest `crm VERB OBJECT`.
    #[must_use]
    pub fn order(&self, verb: &str, object: &str) -> Option<&Order> {
        self.orders.get(&format!("{verb} {object}"))
    }

    fn note_recovery(&mut self, entry: &StampedEvent, outages: &OutageLog) {
        // A node that returns may correct when its outage began.
        let has_returned = entry.event.code() == EventCode::DaemonStarted;
        let noted = self.recovered.values().filter(|_| has_returned).filter_map(|noted| {
            outages.of(&noted.group).find(|past| past.ended_number == noted.ended_number)
        });
        for past in Vec::from_iter(noted.chain(outages.ended_by(entry).filter(|past| past.fault))) {
            let past = Interruption { evidence: Vec::new(), ..past.clone() };
            self.recovered.insert(past.group.clone(), past);
        }
    }

    fn note_failure(&mut self, data: &EventData, on: &NodeId) {
        match data {
            EventData::StartFailed { group, reason, .. }
            | EventData::GroupFailed { group, reason, .. } => {
                let is_retried = self.failing.get(group).is_some_and(|it| it.is_retried);
                let failing = Failing { node: on.clone(), error: reason.clone(), is_retried };
                self.failing.insert(group.clone(), failing);
            }
            EventData::Retrying { group, .. } | EventData::RetryingHere { group, .. } => {
                self.failing.get_mut(group).into_iter().for_each(|it| it.is_retried = true);
            }
            EventData::GroupRunning { group, .. } | EventData::GroupAdopted { group } => {
                self.failing.remove(group);
            }
            EventData::Operator { .. } => {
                self.failing.values_mut().for_each(|it| it.is_retried = false);
            }
            _ => {}
        }
    }

    fn note_delivery(&mut self, data: &EventData, on: &NodeId, number: u64) {
        let all = &mut self.undelivered_alerts;
        match data {
            EventData::AlertUndelivered { id, recipient, reason, alert, .. } => {
                all.retain(|known| known.id != *id);
                let [id, recipient, reason, alert] =
                    [id, recipient, reason, alert].map(String::clone);
                all.push(UndeliveredAlert {
                    id,
                    recipient,
                    reason,
                    alert,
                    node: on.clone(),
                    number,
                });
                all.drain(..all.len().saturating_sub(UNDELIVERED_MAX));
            }
            EventData::AlertSettled { id, .. } => all.retain(|known| known.id != *id),
            _ => {}
        }
    }

    fn note_order(&mut self, key: String, by: &str, at: Duration) {
        // The events of another node may arrive late.
        if self.orders.get(&key).is_none_or(|known| known.at < at) {
            self.orders.insert(key, Order { by: by.to_owned(), at });
        }
        if self.orders.len() > ORDERS_MAX {
            let oldest = self.orders.values().map(|order| order.at).min();
            self.orders.retain(|_, order| Some(order.at) != oldest);
        }
    }

    fn note_repair(&mut self, new: Remark) {
        self.repairs.retain(|series| new.at.saturating_sub(series.last.at) < SERIES_PAUSE);
        let same = |series: &&mut Repairs| {
            (&series.last.group, &series.last.resource) == (&new.group, &new.resource)
        };
        match self.repairs.iter_mut().find(same) {
            Some(series) => (series.count, series.last) = (series.count.saturating_add(1), new),
            None => self.repairs.push(Repairs { count: 1, first: new.at, last: new }),
        }
    }

    fn note_remark(&mut self, code: EventCode, new: Remark) {
        if code == EventCode::Progress {
            self.progress.insert(new.group.clone(), new);
            return;
        }
        let known = self.degraded.iter().position(|old| {
            (&old.group, &old.resource, &old.node) == (&new.group, &new.resource, &new.node)
        });
        let at = known.map_or(new.at, |index| self.degraded.remove(index).at);
        if code == EventCode::Degraded {
            self.degraded.push(Remark { at, ..new });
        }
    }
}

/// The key in [`Annotations::orders`], and who gave the command.
fn order_of<'a>(data: &'a EventData, on: &NodeId) -> Option<(String, &'a str)> {
    let (by, action) = match data {
        EventData::DaemonEnding { by, leaves: true } => return Some((format!("leave {on}"), by)),
        EventData::Operator { by, action, .. } => (by, action.as_ref()?),
        _ => return None,
    };
    let key = match action {
        OperatorAction::Standby(node) => format!("standby {node}"),
        OperatorAction::Maintenance(on) => {
            format!("maintenance {}", if *on { "on" } else { "off" })
        }
        OperatorAction::Stop(group) => format!("stop {group}"),
        OperatorAction::StopCluster => "stop --all".to_owned(),
        OperatorAction::Fence(node) => format!("fence {node}"),
        OperatorAction::ConfirmDead(node) => format!("confirm-dead {node}"),
    };
    Some((key, by))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_events::*;
    use crm_core::types::time::Span;

    /// One event a second, all on alpha.
    fn after(events: &[EventData]) -> Annotations {
        let (mut outages, mut background) = (OutageLog::new(1), Annotations::default());
        for (event, secs) in events.iter().cloned().zip(1..) {
            let (number, on) = (secs * 1_000_000, Some("alpha".into()));
            let entry = StampedEvent { number, time: String::new(), on, event: event.into() };
            outages.tell(&entry);
            background.tell(&entry, &outages);
        }
        background
    }

    fn degraded(message: &str) -> EventData {
        EventData::Degraded {
            group: "web".into(),
            resource: "disk".into(),
            message: message.into(),
        }
    }

    #[test]
    fn a_degradation_keeps_its_first_time_and_ends_with_its_repair_or_its_daemon() {
        let changed = after(&[degraded("no disk"), degraded("it resyncs")]).degraded;
        let [only] = &changed[..] else { panic!("{changed:?}") };
        assert_eq!((only.text.as_str(), only.at.as_secs()), ("it resyncs", 1));
        let (group, resource) = ("web".into(), "disk".into());
        for end in [EventData::DegradedOver { group, resource, message: String::new() }, started()]
        {
            assert_eq!(after(&[degraded("no disk"), end]).degraded, []);
        }
    }

    #[test]
    fn a_crash_is_remembered_and_a_planned_stop_is_not() {
        let recovered = after(&[running(), crashed(), restarting(), running()]).recovered;
        let past = &recovered[&"web".into()];
        assert!(past.failure.is_some() && past.restart.is_some(), "{past:?}");
        assert_eq!(after(&[running(), stopping(), running()]).recovered.len(), 0);
    }

    #[test]
    fn a_freeze_replaces_the_note_about_an_earlier_outage() {
        let (group, lasted) = (GroupId::new("web"), Span::ZERO);
        let (resource, reason) = ("disk".into(), String::new());
        let frozen = EventData::GroupFrozen { group: group.clone(), resource, reason, lasted };
        let thawed = EventData::GroupThawed { group: group.clone(), lasted };
        let recovered = after(&[running(), restarting(), running(), frozen, thawed]).recovered;
        assert_eq!(recovered[&group].began.as_secs(), 4);
    }

    #[test]
    fn repairs_of_one_resource_are_counted() {
        let repairs = after(&[running(), restarting(), running(), restarting(), running()]).repairs;
        let [only] = &repairs[..] else { panic!("{repairs:?}") };
        assert_eq!((only.count, only.first.as_secs(), only.last.at.as_secs()), (2, 2, 4));
    }

    #[test]
    fn the_oldest_orders_are_forgotten() {
        let order = |number| EventData::Operator {
            by: "ann (7)".into(),
            command: String::new(),
            action: Some(OperatorAction::Standby(NodeId::new(&format!("n{number}")))),
        };
        let background = after(&(0..300).map(order).collect::<Vec<_>>());
        assert_eq!(background.orders.len(), ORDERS_MAX);
        assert_eq!(background.order("standby", "n299").unwrap().by, "ann (7)");
    }
}
