//! The alerts that report an event and have no resolution: `moved`, `fenced`, `failed`, `repaired`.

use crate::Alert;
use crm_api::formatting::lasting;
use crm_api::{Interruption, OutageLog, StampedEvent};
use crm_collections::{SortedMap, SortedSet};
use crm_config::AlertKind;
use crm_core::data::status::event::EventCode;
use crm_core::types::id::{GroupId, NodeId};

/// Finished outages that are kept of each group; one alert may cover several.
const OUTAGES_KEPT: usize = 16;
/// The most notices that may wait. The oldest are dropped.
const PENDING_MAX: usize = 1000;
/// A group that had failed everywhere must run for this long to count as repaired, in microseconds.
const PROVES_ITSELF: u64 = 30_000_000;

/// Reads the history in order. It sends nothing.
#[derive(Debug)]
pub(crate) struct Notices {
    pub(crate) outages: OutageLog,
    pub(crate) pending: Vec<Notice>,
    failing: SortedMap<GroupId, Failing>,
    /// Nodes that could not be fenced since they fell silent, and whether all devices had failed.
    unfenced: SortedSet<(NodeId, bool)>,
}

#[derive(Clone, Debug)]
pub(crate) struct Notice {
    pub(crate) alert: Alert,
    pub(crate) number: u64,
    /// The notice repeats an earlier one, so it is marked but not sent.
    pub(crate) is_repetition: bool,
}

#[derive(Debug, Default)]
struct Failing {
    /// The group has failed on every node that could run it, and the cluster is retrying.
    retried: bool,
    running_since: Option<u64>,
}

impl Notices {
    pub(crate) fn new() -> Notices {
        Notices {
            outages: OutageLog::new(OUTAGES_KEPT),
            pending: Vec::new(),
            failing: SortedMap::new(),
            unfenced: SortedSet::new(),
        }
    }

    /// Whether the group runs on a retry that is too young to be trusted.
    pub(crate) fn is_on_trial(&self, group: &GroupId, now: u64) -> bool {
        let is_young = |since: u64| now.saturating_sub(since) < PROVES_ITSELF;
        self.failing
            .get(group)
            .is_some_and(|it| it.retried && it.running_since.is_some_and(is_young))
    }

    pub(crate) fn tell(&mut self, entry: &StampedEvent) {
        self.outages.tell(entry);
        let Some((kind, text, is_repetition)) = self.classify(entry) else { return };
        let event = &entry.event;
        let key = format!("{} {}", entry.on.as_ref().map_or("", NodeId::as_str), entry.number);
        let outage = self.ended_by(entry).cloned();
        let alert = Alert {
            group: event.group.clone(),
            groups: Vec::from_iter(event.group.clone()),
            node: event.node.clone().or(entry.on.clone()),
            cause: outage.as_ref().map_or(&event.text, |outage| &outage.cause).clone(),
            event: Some(event.clone()),
            lost_node: match &outage {
                Some(outage) => outage.from.clone(),
                None => event.node.clone().filter(|_| event.group.is_none()),
            },
            outage,
            ..Alert::notice(kind, key, text, entry.at())
        };
        self.pending.push(Notice { alert, number: entry.number, is_repetition });
        if self.pending.len() > PENDING_MAX {
            self.pending.remove(0);
        }
    }

    fn classify(&mut self, entry: &StampedEvent) -> Option<(AlertKind, String, bool)> {
        let (event, code) = (&entry.event, entry.event.code());
        // The event's text says "the group" and "this node".
        let place = event.group.as_ref().zip(entry.on.as_ref());
        let place = place.map(|(group, on)| format!("{group} on {on}: ")).unwrap_or_default();
        let failed =
            |is_repetition| Some((AlertKind::Failed, place.clone() + &event.text, is_repetition));
        match code {
            EventCode::Fenced | EventCode::PeerJoined | EventCode::PeerBack => {
                self.unfenced.retain(|(node, _)| Some(node) != event.node.as_ref());
                (code == EventCode::Fenced).then(|| (AlertKind::Fenced, event.text.clone(), false))
            }
            EventCode::FenceFailed | EventCode::FenceLevelFailed => {
                failed(!self.unfenced.insert((event.node.clone()?, code == EventCode::FenceFailed)))
            }
            EventCode::GroupBlocked
            | EventCode::StopFailed
            | EventCode::RebootFailed
            | EventCode::ConfigReverted
            | EventCode::ConfigNotReverted => failed(false),
            EventCode::StartFailed | EventCode::GroupFailed => {
                let group = event.group.as_ref()?;
                let retried = self.is_on_trial(group, entry.number);
                if self.failing.get(group).is_some_and(|it| it.running_since.is_none()) {
                    return failed(true);
                }
                self.failing.insert(group.clone(), Failing { retried, running_since: None });
                failed(retried)
            }
            EventCode::Retrying | EventCode::RetryingHere => {
                self.failing.get_mut(event.group.as_ref()?)?.retried = true;
                None
            }
            // The operator may have repaired the cause.
            EventCode::Operator => {
                self.failing.values_mut().for_each(|failing| failing.retried = false);
                None
            }
            EventCode::GroupRunning | EventCode::GroupAdopted => {
                if let Some(failing) = self.failing.get_mut(event.group.as_ref()?) {
                    failing.running_since.get_or_insert(entry.number);
                }
                served_again(self.ended_by(entry)?).map(|(kind, text)| (kind, text, false))
            }
            _ => None,
        }
    }

    fn ended_by(&self, entry: &StampedEvent) -> Option<&Interruption> {
        self.outages.ended_by(entry).find(|_| entry.event.group.is_some())
    }
}

fn served_again(past: &Interruption) -> Option<(AlertKind, String)> {
    let Interruption { group, cause, .. } = past;
    let (to, lasted) = (past.to.as_ref()?, length(&[past]));
    if let Some(from) = past.from.as_ref().filter(|from| *from != to) {
        let text = format!(
            "{group} has moved from {from} to {to}, after {lasted} without service: {cause}"
        );
        return Some((AlertKind::Moved, text));
    }
    // An operator who stops and starts the group by hand needs no alert.
    let text = format!("{group} is served by {to} again, after {lasted} without service: {cause}");
    (!past.by_operator).then_some((AlertKind::Repaired, text))
}

/// The total length of finished outages, and how sure that is.
pub(crate) fn length(outages: &[&Interruption]) -> String {
    let total = lasting(outages.iter().map(|past| past.lasted(past.began)).sum());
    let bound = outages.iter().map(|past| past.bound()).find(|it| !it.is_empty());
    format!("{}{total}", bound.unwrap_or_default())
}
