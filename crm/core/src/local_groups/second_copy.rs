//! A second copy of a group that a readiness check has found (AS6).

use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::packet::{GroupPhase, Message, OtherCopy, Report};
use crate::data::readiness::{ReadinessFault, ReadinessReport};
use crate::env::Env;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::types::id::{GroupId, NodeId, ResourceId};

impl LocalGroups {
    /// Whether a readiness check has found a copy that the node does not stop.
    pub(crate) fn has_found_a_copy(&self, view: View<'_>, node: &NodeId, id: &GroupId) -> bool {
        let report = self.last_report(view, node);
        let found = report.and_then(|report| report.readiness.as_ref()?.groups.get(id));
        found.is_some_and(|found| found.faults.iter().any(ReadinessFault::is_copy_left_running))
    }

    /// Checks these resources again, and stops those that run.
    pub(crate) fn stop_copy(&mut self, env: &Env, group: &GroupId, resources: &[ResourceId]) {
        self.executor.recheck(env.now, group, resources);
        self.report_again();
    }

    /// On the coordinator: a node whose reported copy forbids a grant to `successor`.
    ///
    /// The owner's restarts do not wait for such a copy, because a `check` may only be seeing the
    /// owner's own resource. A report of that kind ends once the group runs nowhere.
    pub(crate) fn reported_copy(
        &self,
        view: View<'_>,
        group: &GroupId,
        successor: &NodeId,
    ) -> Option<OtherCopy> {
        view.env.config.as_ref()?.group(group).filter(|group| !group.is_stateless())?;
        let mut recorded = view.record()?.second_copies.get(group).into_iter().flatten();
        if let Some((node, copy)) = recorded.find(|(node, _)| *node != successor) {
            return Some(OtherCopy { node: node.clone(), phase: copy.phase() });
        }

        let peers = view.peers().iter().filter(|(_, peer)| peer.alive && !peer.is_proved_dead());
        let reports = peers.filter_map(|(node, peer)| Some((node, peer.report.as_ref()?)));
        let (node, _) = reports.chain([(&view.env.id, &self.report)]).find(|(node, report)| {
            let found = report.readiness.as_ref().and_then(|checks| checks.groups.get(group));
            let mut faults = found.into_iter().flat_map(|found| &found.faults);
            *node != successor && faults.any(ReadinessFault::is_copy_left_running)
        })?;
        Some(OtherCopy { node: node.clone(), phase: GroupPhase::Running })
    }

    /// Clients may have learnt a second copy's address, and keep it for many minutes. So the owner
    /// has to announce its own again. `next` is the report that replaces the present one.
    pub(super) fn report_stopped_copies(
        &self,
        view: View<'_>,
        findings: Option<&ReadinessReport>,
        next: &Report,
        out: &mut Outbox<Effect>,
    ) {
        let applied = view.applied().filter(|_| findings.is_some());
        let stopped = self.report.groups.iter().filter(|(id, before)| {
            before.phase == GroupPhase::Stopping
                && next.groups.get(*id).is_some_and(|now| now.phase.is_stopped())
        });
        for (group, _) in stopped {
            // A diverged node does not know the other side's owner.
            let may_own = |node: &NodeId| match view.fork() {
                Some(_) => node.as_str() != WITNESS,
                None => applied.is_some_and(|it| it.record.owner(group) == Some(node)),
            };
            for node in view.peers().keys().filter(|node| may_own(node)) {
                out.send(node, Message::CopyStopped(group.clone()));
            }
        }
    }

    pub(crate) fn on_copy_stopped(&mut self, view: View<'_>, group: &GroupId) {
        if view.owns(group) {
            self.executor.announce(view.env.now, [group]);
        }
    }
}
