//! Turns the nodes' reports on named checks and everywhere services into the input of placement.
//!
//! Nodes notice a common cause, such as a dead router, and its end a moment apart. So while a need
//! fails on a group's owner, another node's "healthy" counts only once it cannot be such a moment
//! any more. The coordinator asks the nodes for a probe at once, and one that passes ends the wait
//! after a failure.

use super::effect::Effect;
use super::instructions::Instructions;
use super::runs::Runs;
use super::scene::Scene;
use super::wake_up::WakeUp;
use crate::data::packet::GroupPhase;
use crate::data::record::{GrantState, Record, RestartStep};
use crate::data::status::{NeedReport, NeedState, UnmetNeed};
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::placement::NodeSituation;
use crate::rules::Rule;
use crate::types::id::{CheckId, GroupId, NodeId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// Covers the way of a report, and the jitter of the nodes' self.
const MARGIN: Span = Span::millis(100);

/// The reports of the online nodes on one need.
type Reports<'a> = SortedMap<&'a NodeId, NeedReport>;

/// How much later than the owner another node may notice a common failure, and how much earlier its
/// end.
#[derive(Clone, Copy)]
struct Skew {
    failure: Span,
    recovery: Span,
}

/// A node `has_reprobed` if its report includes a probe that began after the failure.
fn skew(cluster: &Cluster, need: &str, has_reprobed: bool) -> Skew {
    let Some(check) = cluster.check(&CheckId::new(need)).map(|named| &named.check) else {
        // A service fails on one node at a time. Its copies start together after `crm start`.
        return Skew { failure: Span::ZERO, recovery: cluster.timing.deadtime };
    };
    let round = check.interval.max(check.timeout);
    let failure = match (has_reprobed, check.fall) {
        (true, _) => Span::ZERO,
        // When the owner has seen two failures in a row, every other node has seen one, and reports
        // that it wavers.
        (false, 2..) => MARGIN,
        (false, _) => round + MARGIN,
    };
    Skew { failure, recovery: round + check.timeout + MARGIN }
}

/// For how long an uplink check may still fail after an outage that the group tolerates (R40).
fn uplink_grace(cluster: &Cluster, group: &Group, need: &str) -> Span {
    let Some(uplink) = cluster.uplinks_of(group).find(|check| check.id.as_str() == need) else {
        return Span::ZERO;
    };
    match cluster.tolerated_outage(group) {
        Span::ZERO => Span::ZERO,
        outage => outage + uplink.check.interval * u64::from(uplink.check.rise),
    }
}

/// What the coordinator remembers about needs from one plan to the next.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct NeedTimers {
    /// The state of each need on each online node, and since when.
    since: SortedMap<(String, NodeId), (NeedState, Time)>,
    /// The present requests for probes: see [`crate::data::packet::Leading::reprobe`].
    reprobe: SortedMap<String, Time>,
}

impl NeedTimers {
    /// The open requests for probes, which go into each heartbeat.
    pub(crate) fn requested_probes(&self) -> &SortedMap<String, Time> {
        &self.reprobe
    }

    /// The needs that each node does not meet, for each group.
    pub(crate) fn unmet_needs(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
        runs: &Runs,
        instructions: &Instructions,
        wake_up: &mut WakeUp,
        out: &mut Outbox<Effect>,
    ) -> SortedMap<GroupId, SortedMap<NodeId, Vec<UnmetNeed>>> {
        let cluster = scene.cluster;
        let (now, instructed) = (scene.now(), instructions.last());
        let mut reports: SortedMap<&str, Reports<'_>> = SortedMap::new();
        for need in cluster.groups.iter().flat_map(|group| &group.needs) {
            reports.entry(need).or_insert_with(|| reports_on(scene, need, next, nodes, instructed));
        }
        let node_reports = scene.reports().into_iter();
        let reprobed: SortedMap<NodeId, SortedMap<String, Time>> =
            node_reports.map(|(node, report)| (node.clone(), report.reprobed.clone())).collect();

        let mut of_groups = SortedMap::new();
        self.note_states(&reports, now);
        let (mut due_times, mut requests) = (Vec::new(), SortedMap::new());

        for group in cluster.groups.iter().filter(|group| !group.needs.is_empty()) {
            let grant = next.grants.get(&group.id);
            let held = grant.filter(|grant| grant.state == GrantState::Held);
            let mut unmet: SortedMap<NodeId, Vec<UnmetNeed>> = SortedMap::new();
            for need in &group.needs {
                let Some(reports) = reports.get(need.as_str()) else { continue };
                let fails = reports.values().any(|report| report.state == NeedState::Failed);
                let is_planned = next.intents.rolling.contains_key(&GroupId::new(need));
                let request = self.last_failure(need, reports);
                let on_owner =
                    held.and_then(|grant| self.since.get(&(need.clone(), grant.owner.clone())));
                let stays_until = match on_owner {
                    Some((_, since)) => *since + uplink_grace(cluster, group, need),
                    None => now,
                };

                for (node, report) in reports {
                    let answered = reprobed.get(*node).and_then(|all| all.get(need)).copied();
                    let has_reprobed = request.is_some() && answered == request;
                    let skew = skew(cluster, need, has_reprobed);
                    let counts_at = match held {
                        Some(grant) if !is_planned => {
                            self.counts_at(need, node, &grant.owner, skew)
                        }
                        _ => None,
                    };
                    let waits_until =
                        counts_at.map(|at| at.max(stays_until)).filter(|at| *at > now);
                    if let Some(until) = waits_until {
                        due_times.push(until);
                        if skew.failure > Span::ZERO
                            && let Some(request) = request
                        {
                            requests.insert(need.clone(), request);
                        }
                    }
                    let is_owner = grant.is_some_and(|grant| grant.owner == **node);
                    let doubt = if report.wavering && fails && !is_owner {
                        Some("its last probe failed")
                    } else if waits_until.is_some() {
                        Some("its next result has to confirm it")
                    } else {
                        None
                    };
                    let doubt = doubt.map(|reason| UnmetNeed {
                        need: need.clone(),
                        state: NeedState::Unknown,
                        reason: reason.to_owned(),
                    });
                    unmet.entry((*node).clone()).or_default().extend(report.unmet(need).or(doubt));
                }
            }
            // A failed service that is coming back on the owner counts as pending there.
            if !group.stops_on_need_failure
                && let Some(owner) = held.map(|grant| &grant.owner)
                && let Some(on_owner) = unmet.get_mut(owner)
            {
                for unmet in on_owner.iter_mut().filter(|unmet| unmet.state == NeedState::Failed) {
                    let id = GroupId::new(&unmet.need);
                    let rollout_waits = runs.is_rollout_held_up(scene, next, &id, instructions);
                    if is_coming_back(scene, next, (&id, owner), rollout_waits) {
                        unmet.state = NeedState::Pending;
                        due_times.push(now + scene.view.env.timing.keepalive);
                    }
                }
            }
            if Rule::NeedsAreHeeded.holds() {
                of_groups.insert(group.id.clone(), unmet);
            }
        }

        self.request_probes(requests, out);
        wake_up.at(due_times.into_iter().min());
        of_groups
    }

    /// A new request does not wait for the next heartbeat.
    fn request_probes(&mut self, requests: SortedMap<String, Time>, out: &mut Outbox<Effect>) {
        let before = std::mem::replace(&mut self.reprobe, requests.clone());
        if requests.iter().any(|(need, request)| before.get(need) != Some(request)) {
            out.push(Effect::Reprobe(requests));
        }
    }

    fn note_states(&mut self, reports: &SortedMap<&str, Reports<'_>>, now: Time) {
        let before = std::mem::take(&mut self.since);
        for (need, reports) in reports {
            for (node, report) in reports {
                let key = ((*need).to_owned(), (*node).clone());
                let same = before.get(&key).filter(|(state, _)| *state == report.state);
                self.since.insert(key, same.copied().unwrap_or((report.state, now)));
            }
        }
    }

    /// When a need last began to fail, among the nodes on which it fails now.
    fn last_failure(&self, need: &str, reports: &Reports<'_>) -> Option<Time> {
        let failed = reports.iter().filter(|(_, report)| report.state == NeedState::Failed);
        let since =
            failed.filter_map(|(node, _)| self.since.get(&(need.to_owned(), (*node).clone())));
        since.map(|(_, at)| *at).max()
    }

    /// From when it counts that a need is healthy on `node` while it fails on `owner`. `None` in
    /// every other state.
    fn counts_at(&self, need: &str, node: &NodeId, owner: &NodeId, skew: Skew) -> Option<Time> {
        let state_on = |node: &NodeId| self.since.get(&(need.to_owned(), node.clone())).copied();
        match (state_on(owner)?, state_on(node)?) {
            ((NeedState::Failed, failed), (NeedState::Healthy, healthy)) if healthy > failed => {
                Some(healthy + skew.recovery)
            }
            ((NeedState::Failed, failed), (NeedState::Healthy, _)) => Some(failed + skew.failure),
            _ => None,
        }
    }
}

/// Groups leave a node before its service restarts. If that is down already, a move gains nothing.
fn is_coming_back(
    scene: Scene<'_>,
    next: &Record,
    (id, node): (&GroupId, &NodeId),
    rollout_waits: bool,
) -> bool {
    if next.intents.in_maintenance(id) || next.intents.stops(id) {
        return false;
    }
    let phase = scene.report_of(node).and_then(|report| report.needs.get(id.as_str())?.phase);
    let is_down = phase.is_some_and(|phase| {
        phase.is_stopped() || matches!(phase, GroupPhase::Starting | GroupPhase::Stopping)
    });
    match next.intents.rolling.get(id) {
        Some(restart) => {
            restart.nodes.first() == Some(node)
                && (is_down || restart.step != RestartStep::MoveGroups)
        }
        // A new rollout begins with the copies that are down.
        None => is_down && !rollout_waits && next.earlier_definition(id, node).is_some(),
    }
}

/// What an operator has ordered counts before the nodes report it, because they carry it out a
/// moment apart.
fn reports_on<'a>(
    scene: Scene<'_>,
    need: &str,
    next: &Record,
    nodes: &'a SortedMap<NodeId, NodeSituation>,
    instructed: Stamp,
) -> Reports<'a> {
    let (reports, id) = (scene.reports(), GroupId::new(need));
    let failed = |reason: &str| NeedReport {
        state: NeedState::Failed,
        reason: reason.to_owned(),
        ..NeedReport::default()
    };

    let restarted = next.intents.rolling.get(&id).and_then(|restart| restart.nodes.first());
    let online = nodes.iter().filter(|(_, situation)| **situation == NodeSituation::Online);
    let report_of = |node: &NodeId| {
        if next.intents.stopped.contains(&id) {
            failed("an operator stopped it")
        } else if restarted == Some(node) {
            failed("an operator restarts it")
        } else {
            let report = reports.get(node).and_then(|report| report.needs.get(need));
            let mut report = report.cloned().unwrap_or_else(NeedReport::missing);
            // The last edit or command may start the service, but this node does not know it yet.
            let is_behind = reports.get(node).is_some_and(|report| report.applied < instructed);
            let may_start = is_behind && !next.intents.in_maintenance(&id);
            if may_start && report.phase == Some(GroupPhase::Stopped) {
                report.state = NeedState::Pending;
            }
            report
        }
    };
    online.map(|(node, _)| (node, report_of(node))).collect()
}
