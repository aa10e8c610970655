//! The order in which a coordinator commits, fences, carries out commands and plans.

use super::Node;
use crate::Output;
use crate::commands::maintenance_wait::still_interrupted;
use crate::commands::revisions;
use crate::data::packet::GroupPhase;
use crate::data::reboot::RebootStep;
use crate::data::record::Record;
use crate::model::Cluster;
use crate::planning::{Scene, finish_plan};
use crate::types::id::NodeId;
use crate::types::time::Span;
use crate::under_way::Progress;

impl Node {
    /// One pass of the coordinator's control loop.
    pub(super) fn coordinate(&mut self) {
        if self.base.view().coordinating().is_none() {
            return;
        }

        if self.base.view().coordinator_lease_left() == Span::ZERO {
            if self.fences.awaits_proof(self.base.view(), |it| self.commands.has_confirmation(it))
                && !self.watchdog.lease_protects(self.base.view())
            {
                // Nothing is started, committed or counted meanwhile.
                return self.local.reconsider();
            }
            return self.give_way("its lease has expired because it reaches no quorum", Span::ZERO);
        }
        if self.run(|node, out| {
            node.base.consensus.outbid_higher_epoch(&node.base.env, &node.base.members, out)
        }) {
            return;
        }

        self.run(|node, out| {
            node.base.consensus.commit_if_decided(&node.base.env, &node.base.members, out)
        });
        if !self.planner.take_due_plan(self.base.view(), self.commands.has_queued()) {
            // In a tie, the record in flight cannot be committed until the peer is fenced.
            if self.base.view().may_fence_before_commit() {
                self.fence_as_needed();
            }
            return;
        }

        if self.fences.must_give_way(self.base.view(), self.local.report()) {
            let timing = self.base.env.timing;
            let why = "a group cannot stop here, and another node must lead to fence this one";
            return self.give_way(why, timing.deadtime * 3 + timing.election * 4);
        }
        self.fence_as_needed();

        match self.base.view().awaits_follower_until() {
            Some(_) => self.planner.replan(),
            None => self.plan(),
        }
    }

    fn fence_as_needed(&mut self) {
        self.run(|node, out| {
            node.fences.fence_nodes_that_need_it(node.base.view(), &node.witness_store, out)
        });
    }

    /// Makes the next record from commands, reports and placement, and proposes it if it differs.
    fn plan(&mut self) {
        let view = self.base.view();
        let (Some(current), Some(term), Some(cluster)) =
            (view.record(), view.coordinating(), view.env.config.clone())
        else {
            return;
        };
        let mut next = current.successor(term.epoch);

        let mut replies = Vec::new();
        self.commands.queue_held_commands();
        while let Some((origin, command)) = self.commands.next_queued() {
            let reply = self.run(|node, out| {
                node.commands.execute(
                    node.base.view(),
                    &node.local,
                    &node.planner,
                    &node.maintenance,
                    &mut next,
                    origin,
                    command,
                    out,
                )
            });
            replies.extend(reply);
        }
        self.planner.plan_again_at(self.commands.held_commands_due(self.base.env.now));

        let scene = Scene { view: self.base.view(), local: &self.local, cluster: &cluster };
        if let Some(failure) = self.planner.watch_revision(scene, &mut next) {
            let event = revisions::revert(self.base.view(), &mut next, failure);
            self.outputs.extend(event.map(|it| Output::Event(it.into())));
        }
        self.advance_restart_runs(&mut next);
        self.plan_into(&mut next);
        if next.reboot.as_ref().is_some_and(|it| it.step != RebootStep::Failed && !it.is_dismissed)
        {
            let status = self.snapshot().status(self.base.env.now);
            let scene = Scene { view: self.base.view(), local: &self.local, cluster: &cluster };
            let event = self.planner.advance_reboot(scene, &status, &mut next);
            self.outputs.extend(event.map(|it| Output::Event(it.into())));
        }
        if finish_plan(self.base.view(), &mut next) || !replies.is_empty() {
            self.run(|node, out| {
                node.base.consensus.propose(&node.base.env, &node.base.members, next, replies, out)
            });
        } else {
            self.run(|node, out| {
                let view = node.base.view();
                let runs = |owner: &NodeId, group: &_| {
                    let state =
                        node.local.report_of(view, owner).and_then(|it| it.groups.get(group));
                    state.is_some_and(|it| it.phase == GroupPhase::Running)
                };
                node.fences.power_on_after_takeover(view, runs, out)
            });
        }
    }

    fn advance_restart_runs(&mut self, next: &mut Record) {
        if next.ledgers.values().all(|ledger| ledger.restart_run.is_none()) {
            return;
        }
        for service in self.snapshot().status(self.base.env.now).services {
            let Some(servers) = &service.managed else { continue };
            let due = self.run(|node, out| {
                node.commands.advance_restart_run(
                    node.base.view(),
                    &node.local,
                    &node.planner,
                    &node.maintenance,
                    next,
                    (&service.id, servers),
                    out,
                )
            });
            self.planner.plan_again_at(due);
        }
    }

    /// Adds to `next` all that follows from its commands, the reports and the time.
    pub(super) fn plan_into(&mut self, next: &mut Record) {
        let maintenance_ends = self.maintenance.end_maintenance(self.base.view(), next);
        self.planner.plan_again_at(maintenance_ends);
        next.intents.interrupted = self.progress(next).map(still_interrupted).unwrap_or_default();
        self.planner.plan_again_at(self.fences.next_retry(self.base.env.now));

        let in_force = self.run(|node, out| {
            node.planner.update_record(
                node.base.view(),
                &node.witness_store,
                &node.local,
                next,
                out,
            )
        });
        if let Some(cluster) = in_force {
            self.plan_grants(next, &cluster);
        }
    }

    pub(super) fn progress<'a>(&'a self, record: &'a Record) -> Option<Progress<'a>> {
        let (view, placement) = (self.base.view(), self.planner.last().placement());
        let cluster = view.env.config.as_deref()?;
        Some(Progress { view, local: &self.local, record, cluster, placement })
    }

    /// The first two steps may send heartbeats, which can spend a proof (R12). The last one must
    /// not use that proof any more, so each is a call of its own.
    fn plan_grants(&mut self, next: &mut Record, cluster: &Cluster) {
        let survey = self.run(|node, out| {
            let scene = Scene { view: node.base.view(), local: &node.local, cluster };
            node.planner.survey(scene, next, out)
        });
        let placed = self.run(|node, out| {
            let scene = Scene { view: node.base.view(), local: &node.local, cluster };
            node.planner.place_groups(scene, &node.readiness, next, &survey, out)
        });
        self.run(|node, out| {
            let scene = Scene { view: node.base.view(), local: &node.local, cluster };
            node.planner.change_grants(scene, next, &survey, placed, out)
        });
    }

    pub(super) fn give_way(&mut self, why: &str, pause: Span) {
        self.run(|node, out| {
            node.base.consensus.step_aside(&node.base.env, &node.base.members, why, pause, out)
        });
    }

    /// R12: gives authority to a node's live instance, which spends the proofs about earlier ones.
    pub(super) fn send_committed(&mut self, to: &NodeId) {
        if let Some(notice) = self.base.view().commit_notice(to) {
            self.base.members.spend_proof(to);
            self.send(to, notice);
        }
    }
}
