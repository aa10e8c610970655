//! The history of one node: why the node was fenced, and its own reports.

use crm_collections::SortedMap;
use crm_core::data::status::event::{EventData, FenceCause, LinkFault, SilenceFinding};
use crm_core::types::id::{GroupId, NodeId, ResourceId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Facts about a node's latest daemon instance. Times count from the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeHistory {
    /// Why its fencing device was asked to power it off.
    pub fence_cause: Option<FenceCause>,
    pub fenced: Option<Fenced>,
    /// The cluster has asked its device to switch it on again since.
    pub powered_on: bool,
    /// The last thing that it reported which would explain its silence.
    pub last_report: Option<LastReport>,
    /// When it last reported that it had not run for a while.
    pub stalled: Option<Duration>,
    /// The faults of its own interfaces, by link.
    pub link_faults: SortedMap<u8, LinkFault>,
    /// The node's findings about the peers from which it receives no heartbeats.
    pub silent_nodes: SortedMap<NodeId, SilenceFinding>,
    /// The node's machine answered pings during the latest loss of its heartbeats.
    pub answered_ping: bool,
    /// The resource of each group that has failed there and was not restarted.
    pub failed_resources: SortedMap<GroupId, ResourceId>,
    /// The other nodes' fencing devices that it cannot use.
    pub unusable_devices: Vec<UnusableDevice>,
    /// When this instance started, unless it has announced its end.
    pub started: Option<Duration>,
    /// Set if the instance before this one ended without announcing it.
    pub restart: Option<Restart>,
    /// The last fencing from which the node has come back.
    pub past_fencing: Option<(Option<FenceCause>, Fenced)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    pub at: Duration,
    /// When the instance before it had started.
    pub previous_start: Duration,
    /// The last report of the previous daemon instance.
    pub report: Option<String>,
    /// The new instance found groups running, so the machine has not rebooted.
    #[serde(default)]
    pub kept_groups: bool,
}

impl NodeHistory {
    /// The node's last report that could explain why its heartbeats stopped.
    #[must_use]
    pub fn last_words(&self) -> Option<String> {
        let faults: Vec<_> = self.link_faults.values().collect();
        Some(match &self.last_report {
            Some(LastReport::StopFailed { group, reason }) => {
                format!("it could not stop {group}: {}", reason.trim_end_matches('.'))
            }
            Some(LastReport::Exited { by }) => {
                format!("its `crmd` exited, as asked by {by}, and left its groups running")
            }
            Some(LastReport::DiskStalled) => {
                "the disk of its state directory did not answer".to_owned()
            }
            Some(LastReport::Panic { error }) => {
                format!("its `crmd` had an internal error: {error}")
            }
            None if faults.is_empty() => return None,
            None => crate::formatting::names(&faults, faults.len()),
        })
    }

    /// The events of a fenced node may arrive after those about its fencing, and do not end it.
    fn is_back(&mut self, at: Duration) {
        if self.fenced.is_none_or(|fenced| fenced.at < at) {
            let cause = self.fence_cause.take();
            let fencing = self.fenced.take().map(|fenced| (cause, fenced));
            self.past_fencing = fencing.or(self.past_fencing);
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusableDevice {
    pub node: NodeId,
    pub device: String,
    pub agent: String,
    pub error: String,
    /// When its failure was first reported.
    #[serde(default)]
    pub since: Option<Duration>,
}

/// A fencing device's confirmation that the node is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fenced {
    pub at: Duration,
    /// The device found it without power.
    pub was_off: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LastReport {
    StopFailed {
        group: GroupId,
        reason: String,
    },
    /// Its daemon exited and left everything running, as for an upgrade.
    Exited {
        by: String,
    },
    DiskStalled,
    Panic {
        error: String,
    },
}

/// Takes the next event, which node `on` recorded.
pub(crate) fn update(
    all: &mut SortedMap<NodeId, NodeHistory>,
    on: &NodeId,
    data: &EventData,
    at: Duration,
) {
    note_silence(all, on, data);
    let node = match data {
        EventData::Fencing { node, .. }
        | EventData::Fenced { node, .. }
        | EventData::PoweringOn { node }
        | EventData::PeerJoined { node } => node,
        _ => on,
    };
    let mut it = all.remove(node).unwrap_or_default();
    match data {
        EventData::DaemonStarted { .. } => {
            it.is_back(at);
            let report = it.last_words();
            it = NodeHistory {
                fence_cause: it.fence_cause,
                fenced: it.fenced,
                past_fencing: it.past_fencing,
                started: Some(at),
                restart: it.started.map(|previous_start| Restart {
                    at,
                    previous_start,
                    report,
                    kept_groups: false,
                }),
                ..NodeHistory::default()
            };
        }
        EventData::PeerJoined { .. } => it.is_back(at),
        EventData::DaemonEnding { leaves: true, .. }
        | EventData::DaemonEnded { .. }
        | EventData::Renamed { .. } => it.started = None,
        EventData::Fencing { cause, .. } => (it.fence_cause, it.powered_on) = (Some(*cause), false),
        EventData::PoweringOn { .. } => it.powered_on = true,
        // Several nodes may ask the device. The later ones find the power off.
        EventData::Fenced { was_off, .. } if it.fenced.is_none() => {
            it.fenced = Some(Fenced { at, was_off: *was_off });
        }
        EventData::StopFailed { group, reason, .. } => {
            let (group, reason) = (group.clone(), reason.clone());
            it.last_report = Some(LastReport::StopFailed { group, reason });
        }
        EventData::GroupStopped { group, .. } | EventData::GroupRunning { group, .. } => {
            it.failed_resources.remove(group);
            it.last_report.take_if(
                |last| matches!(last, LastReport::StopFailed { group: of, .. } if of == group),
            );
        }
        EventData::GroupAdopted { .. } => {
            it.restart.iter_mut().for_each(|restart| restart.kept_groups = true);
        }
        EventData::ResourceFailed { group, resource, .. }
        | EventData::StoppedInMaintenance { group, resource, .. } => {
            it.failed_resources.insert(group.clone(), resource.clone());
        }
        // Another resource of the group may still be down.
        EventData::ResourceRecovered { group, resource, .. } => {
            it.failed_resources.retain(|of, failed| (of, &*failed) != (group, resource));
        }
        EventData::ResourceRestarting { group, .. }
        | EventData::GroupBlocked { group, .. }
        | EventData::GroupFailed { group, .. } => {
            it.failed_resources.remove(group);
        }
        EventData::DeviceUnreachable { node, device, agent, error } => {
            let is_same =
                |known: &mut UnusableDevice| (&known.node, &known.device) == (node, device);
            let earlier = it.unusable_devices.extract_if(.., is_same).next();
            let since = earlier.map_or(Some(at), |earlier| earlier.since);
            let (node, device) = (node.clone(), device.clone());
            let (agent, error) = (agent.clone(), error.clone());
            it.unusable_devices.push(UnusableDevice { node, device, agent, error, since });
        }
        EventData::DeviceAnswers { node, device, .. }
        | EventData::DeviceReplaced { node, device } => {
            it.unusable_devices.retain(|known| (&known.node, &known.device) != (node, device));
        }
        EventData::DaemonEnding { by, leaves: false } => {
            it.started = None;
            it.last_report = Some(LastReport::Exited { by: by.clone() });
        }
        EventData::Stalled { .. } => it.stalled = Some(at),
        EventData::StoreSlow { .. } => it.last_report = Some(LastReport::DiskStalled),
        EventData::StoreAnswers { .. } => {
            it.last_report.take_if(|last| *last == LastReport::DiskStalled);
        }
        EventData::Panic { error, .. } => {
            it.last_report = Some(LastReport::Panic { error: error.clone() });
        }
        EventData::OwnLinkFault { link, fault } => {
            it.link_faults.insert(*link, fault.clone());
        }
        EventData::OwnLinkRepaired { link } => {
            it.link_faults.remove(link);
        }
        _ => {}
    }
    if it != NodeHistory::default() {
        all.insert(node.clone(), it);
    }
}

fn note_silence(all: &mut SortedMap<NodeId, NodeHistory>, on: &NodeId, data: &EventData) {
    match data {
        EventData::SilenceProbed { node, finding } => {
            all.entry(on.clone()).or_default().silent_nodes.insert(node.clone(), *finding);
            // An answer after the fencing comes from its next boot, or from its replacement.
            let silent = all.entry(node.clone()).or_default();
            silent.answered_ping |=
                silent.fenced.is_none() && *finding == SilenceFinding::AnswersPing;
        }
        EventData::PeerLate { node, .. }
        | EventData::PeerJoined { node }
        | EventData::PeerBack { node }
        | EventData::NearMiss { node, .. } => {
            all.entry(on.clone()).and_modify(|it| it.silent_nodes.retain(|id, _| id != node));
            all.entry(node.clone()).and_modify(|it| it.answered_ping = false);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_events::started;

    fn alpha_after(events: &[(u64, &str, EventData)]) -> Option<NodeHistory> {
        let mut all = SortedMap::new();
        for (secs, on, data) in events {
            update(&mut all, &NodeId::new(on), data, Duration::from_secs(*secs));
        }
        all.remove(&NodeId::new("alpha"))
    }

    #[test]
    fn a_fencing_is_forgotten_when_the_node_is_back_and_not_by_its_late_events() {
        let (node, cause) = (|| NodeId::new("alpha"), FenceCause::StopFailed);
        let asked = (10, "beta", EventData::Fencing { node: node(), agents: Vec::new(), cause });
        let fenced = |at, was_off| (at, "beta", EventData::Fenced { node: node(), was_off });
        let late = [asked.clone(), fenced(11, false), (5, "alpha", started()), fenced(12, true)];
        let known = alpha_after(&late).expect("kept");
        assert_eq!(known.fence_cause, Some(cause));
        assert_eq!(known.fenced, Some(Fenced { at: Duration::from_secs(11), was_off: false }));
        let back =
            alpha_after(&[asked, fenced(11, false), (60, "alpha", started())]).expect("kept");
        assert_eq!(
            (back.fenced, back.past_fencing),
            (None, known.fenced.map(|it| (Some(cause), it)))
        );
    }

    #[test]
    fn only_a_ping_before_the_fencing_explains_the_silence() {
        let (node, finding) = (|| NodeId::new("alpha"), SilenceFinding::AnswersPing);
        let answers = |at| (at, "beta", EventData::SilenceProbed { node: node(), finding });
        let fenced = || (10, "beta", EventData::Fenced { node: node(), was_off: false });
        let answered = |events: &[_]| alpha_after(events).is_some_and(|it| it.answered_ping);
        assert!(answered(&[answers(9), fenced()]));
        assert!(!answered(&[fenced(), answers(90)]));
    }

    #[test]
    fn only_a_start_after_an_unannounced_end_is_a_restart() {
        let (first, second) = ((1, "alpha", started()), (9, "alpha", started()));
        let is_restart = |events: &[_]| alpha_after(events).is_some_and(|it| it.restart.is_some());
        assert!(is_restart(&[first.clone(), second.clone()]));
        for leaves in [true, false] {
            let end = (5, "alpha", EventData::DaemonEnding { by: String::new(), leaves });
            assert!(!is_restart(&[first.clone(), end, second.clone()]));
        }
    }
}
