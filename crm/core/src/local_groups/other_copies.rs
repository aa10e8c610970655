//! R22: an owner starts nothing while another reachable node may have a copy of the group.
//!
//! A grant outlives a boot and a daemon restart, so it says nothing about what has been started
//! elsewhere since it was given. The coordinator has all reports. It checks them for its own
//! groups, and sends the result for a follower's groups in the heartbeat that renews the lease.

use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::packet::{GroupPhase, OtherCopy};
use crate::data::record::SecondCopy;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::peer::Peer;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::types::time::Time;
use crm_collections::SortedMap;

pub(crate) type OtherCopies = SortedMap<GroupId, OtherCopy>;

impl LocalGroups {
    /// On the coordinator: a node other than `owner` that has not reported the group stopped, and
    /// is reachable or has a copy in the record. A known copy is named before an unknown one.
    pub(crate) fn other_copy(
        &self,
        view: View<'_>,
        group: &GroupId,
        owner: &NodeId,
    ) -> Option<OtherCopy> {
        let cluster = view.env.config.as_ref().filter(|_| Rule::StartAwaitsReports.holds())?;
        let others = cluster.nodes.iter().map(|node| &node.id).filter(|node| *node != owner);
        // A former owner that is cut off can do no harm, and its stop hangs until its reset (R46).
        let is_cut_off = |node| view.record().is_some_and(|record| record.is_cut_off(group, node));
        let copies = others.filter(|node| !is_cut_off(node)).filter_map(|node| {
            let phase = if *node == view.env.id {
                let unchecked =
                    self.executor.is_in_maintenance(group).then_some(GroupPhase::Unknown);
                Some(self.executor.phase(group)).filter(|phase| !phase.is_stopped()).or(unchecked)
            } else {
                let recorded = view.record().and_then(|it| it.second_copy(group, node));
                let recorded = recorded.filter(|it| *it != SecondCopy::Reported);
                let reported = self.phase_unless_stopped(view, view.peers().get(node)?, group);
                let known = reported.filter(|phase| *phase != GroupPhase::Unknown);
                known.or(recorded.map(SecondCopy::phase)).or(reported)
            };
            phase.map(|phase| OtherCopy { node: node.clone(), phase })
        });
        copies.min_by_key(|copy| !copy.is_known())
    }

    fn phase_unless_stopped(
        &self,
        view: View<'_>,
        peer: &Peer,
        group: &GroupId,
    ) -> Option<GroupPhase> {
        let coordinator = view.coordinating().filter(|_| peer.alive && !peer.is_proved_dead())?;
        let beat = peer.heartbeat.as_ref();
        // A node that does not receive this node's heartbeats sends it no reports.
        let will_report = beat.is_some_and(|beat| beat.hears.contains(&view.env.id))
            || view.env.now.since(peer.alive_since) < view.env.timing.deadtime;

        // The last report may date from an earlier time at which this node coordinated.
        let is_current = peer.report.as_ref().is_some_and(|report| {
            report.applied.epoch == coordinator.epoch
                || beat.is_some_and(|beat| beat.report <= report.number)
        });

        let reported = peer.report.as_ref().and_then(|report| report.groups.get(group));
        match reported.map(|state| state.phase) {
            Some(phase)
                if phase.is_stopped()
                    && will_report
                    && self.predates_recheck(view.env, peer, group) =>
            {
                Some(GroupPhase::Unknown)
            }
            Some(phase) if is_current => (!phase.is_stopped()).then_some(phase),
            _ if !will_report => None,
            Some(phase) if !phase.is_stopped() => Some(phase),
            // A node that cannot read the configuration never reports a new group.
            _ => {
                let waited = view.env.now.since(peer.alive_since.max(coordinator.elected));
                (waited < view.env.timing.initdead).then_some(GroupPhase::Unknown)
            }
        }
    }

    /// Whether the peer has yet to check for copies that were started during a maintenance.
    fn predates_recheck(&self, env: &Env, peer: &Peer, group: &GroupId) -> bool {
        let awaited = |(stamp, at): (Stamp, Time)| {
            let is_older = peer.report.as_ref().is_some_and(|report| report.applied < stamp);
            is_older && env.now.since(at) < env.timing.initdead
        };
        self.executor.is_in_maintenance(group) || self.maintenance_ended.is_some_and(awaited)
    }

    /// On the coordinator: the other copies of the groups that are granted to `owner`.
    pub(crate) fn other_copies(&self, view: View<'_>, owner: &NodeId) -> OtherCopies {
        let report = view.peers().get(owner).and_then(|peer| peer.report.as_ref());
        let runs = |group: &GroupId| {
            let state = report.and_then(|report| report.groups.get(group));
            state.is_some_and(|state| state.phase == GroupPhase::Running)
        };
        let grants = view.record().into_iter().flat_map(|record| &record.grants);
        grants
            .filter(|(_, grant)| grant.owner == *owner)
            .filter_map(|(group, _)| Some((group.clone(), self.other_copy(view, group, owner)?)))
            // Keeps heartbeats short while a third node restarts.
            .filter(|(group, copy)| copy.is_known() || !runs(group))
            .collect()
    }

    /// A coordinator checks the reports for its own groups. If it loses its quorum it keeps the
    /// last result, because it could not give a new grant either.
    pub(super) fn check_reports(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        if view.coordinating().is_some() && view.record().is_some_and(|r| view.reaches_a_quorum(r))
        {
            self.note_copies(self.other_copies(view, &view.env.id), out);
        }
    }

    /// A follower takes the list from its coordinator's newest heartbeat.
    pub(crate) fn on_copies_listed(&mut self, copies: &OtherCopies, out: &mut Outbox<Effect>) {
        if self.note_copies(copies.clone(), out) {
            self.reconsider();
        }
    }

    /// Runs with every heartbeat, because the wait for a report can end by time alone.
    pub(super) fn recheck_copies(&mut self, view: View<'_>) {
        let has_none = self.other_copies.as_ref().is_some_and(SortedMap::is_empty);
        if !has_none && view.coordinating().is_some() {
            self.reconsider();
        }
    }

    /// Returns whether the list has changed.
    fn note_copies(&mut self, copies: OtherCopies, out: &mut Outbox<Effect>) -> bool {
        if self.other_copies.as_ref() == Some(&copies) {
            return false;
        }
        let before = self.other_copies.take().unwrap_or_default();
        for (group, copy) in copies.iter().filter(|(_, copy)| copy.is_known()) {
            let is_new = !before.get(group).is_some_and(OtherCopy::is_known);
            if is_new && self.executor.phase(group) != GroupPhase::Running {
                let (node, reason) = (copy.node.clone(), copy.reason());
                out.event(EventData::StartWaits { node, group: group.clone(), reason });
            }
        }
        self.other_copies = Some(copies);
        true
    }

    /// Whether another node's copy keeps this node from starting any resource of the group. A known
    /// copy always does. A missing report only delays the first start, so that the restart of
    /// another daemon does not hold up repairs.
    pub(super) fn waits_for_other_copy(&self, group: &GroupId) -> bool {
        let is_first = !self.established.contains_key(group);
        let waits = match &self.other_copies {
            Some(copies) => copies.get(group).is_some_and(|copy| is_first || copy.is_known()),
            None => is_first,
        };
        waits && Rule::StartAwaitsReports.holds()
    }
}
