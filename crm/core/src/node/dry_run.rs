//! Previews: a copy of the coordinator carries a command out against ideal nodes, until nothing
//! changes any more (I12).

use super::Node;
use crate::commands::execute::carry_out;
use crate::commands::maintenance_wait::awaited_by;
use crate::data::command::{Command, Outcome, refused};
use crate::data::output::Output;
use crate::data::packet::Message;
use crate::data::preview::{Preview, Scenario};
use crate::data::record::Record;
use crate::data::status::event::{EventData, GrantChange};
use crate::local_groups::{LocalGroups, is_pair};
use crate::model::Fencing;
use crate::planning::finish_plan;
use crate::planning::runs::{SHORT_TRIAL, TRIAL};
use crate::preview::IdealCluster;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId, RequestId};
use crm_collections::SortedMap;

/// The most records of one dry run.
const ROUNDS_MAX: usize = 2000;

impl Node {
    /// What would happen. Call it on a clone of the coordinator.
    #[must_use]
    pub fn dry_run(mut self, scenario: Scenario) -> Preview {
        let survivor = self.lone_survivor(&scenario);
        let mut preview = self.settle(scenario).unwrap_or_else(Preview::refused);
        preview.groups.retain(|it| survivor.is_none() || it.from != survivor);
        preview
    }

    /// The node of a pair that would take over without fencing. It has no coordinator then, so its
    /// own groups stay as they are.
    fn lone_survivor(&self, scenario: &Scenario) -> Option<NodeId> {
        let Scenario::Without(lost) = scenario else { return None };
        let (record, cluster) = self.base.view().last_known_state()?;
        let mut groups = cluster.groups.iter().filter(|it| record.owner(&it.id) == Some(lost));
        let is_unfenced = cluster.fencing == Fencing::None
            && is_pair(record, cluster)
            && groups.all(|it| record.moves_on_silence(it));
        cluster.nodes.iter().map(|it| it.id.clone()).find(|it| is_unfenced && it != lost)
    }

    fn settle(&mut self, scenario: Scenario) -> Result<Preview, Outcome> {
        let view = self.base.view();
        let (Some(mut record), Some(mut cluster), true) =
            (view.record().cloned(), view.env.config.clone(), view.leads())
        else {
            return Err(self.no_coordinator());
        };
        let mut reports = self.local.reports(view);
        reports.retain(|node, _| {
            cluster.node(node).is_some() && view.members.is_reachable(view.env, node)
        });
        let mut ideal = IdealCluster::new(&record, &cluster, &self.planner, reports);

        self.outputs.clear();
        self.planner.begin_dry_run();
        self.assume_committed(&record);
        let mut held = None;
        match scenario {
            Scenario::Command(command) if self.waits_for_a_step(&record, &command) => {
                held = Some((self.record_after(&record, command.clone())?.intents, command));
                self.become_an_observer();
            }
            Scenario::Command(command) => {
                record = self.carry_out_alone(&record, command)?;
                self.become_an_observer();
            }
            Scenario::Without(node) if cluster.node(&node).is_none() => {
                return Err(refused(format!("there is no node {node}"), "see `crm status`"));
            }
            Scenario::Without(node) => {
                self.become_an_observer();
                self.base.members.assume_dead(&node);
                ideal.lose(&node);
            }
        }

        let (mut stop_reasons, mut has_waited) = (SortedMap::new(), false);
        for _ in 0..ROUNDS_MAX {
            self.assume_committed(&record);
            cluster = self.base.env.config.clone().unwrap_or(cluster);
            let phases = ideal.phases();
            for (node, report) in ideal.follow(&record, &cluster) {
                self.base.members.assume_report(&self.base.env, &node, report);
            }

            let mut next = record.successor(record.stamp.epoch);
            next.history.clear();
            if let Some((intents, _)) =
                held.take_if(|(_, it)| has_waited || !self.waits_for_a_step(&record, it))
            {
                next.intents.maintenance = intents.maintenance;
                next.intents.maintained = intents.maintained;
            }
            let checks_asked = self.planner.checks_asked();
            self.plan_into(&mut next);
            // Votes move no group, and an observer would judge them wrongly.
            next.voters.clone_from(&record.voters);
            let has_changed = finish_plan(self.base.view(), &mut next)
                || self.planner.checks_asked() != checks_asked
                || ideal.phases() != phases;
            self.note_stop_reasons(&mut stop_reasons);
            let has_changed = has_changed || ideal.add_new_nodes(&record, &cluster);
            if (!has_changed && has_waited) || !Rule::PreviewSettles.holds() {
                return Ok(ideal.summary(&record, &cluster, &self.planner, &stop_reasons));
            }

            // The coordinator's short waits are part of the change. Longer ones are not.
            has_waited = !has_changed;
            if has_waited {
                let restarts = !record.rollouts.is_empty() || !record.intents.rolling.is_empty();
                let wait = if restarts { TRIAL } else { SHORT_TRIAL };
                self.base.env.now += self.base.env.timing.deadtime.max(wait);
                ideal.pass_time(&record);
            }
            record = next;
        }
        Err(Outcome::Unknown {
            reason: format!("the cluster has not settled after {ROUNDS_MAX} steps"),
        })
    }

    /// Whether this is a maintenance that the coordinator would hold back.
    fn waits_for_a_step(&self, record: &Record, command: &Command) -> bool {
        command.begins_maintenance()
            && self.progress(record).is_some_and(|it| !awaited_by(it, command).is_empty())
    }

    /// The next record with this command, before any plan.
    fn record_after(&mut self, record: &Record, command: Command) -> Result<Record, Outcome> {
        let mut next = record.successor(record.stamp.epoch);
        self.run(|node, out| {
            let Node { base, local, planner, maintenance, .. } = node;
            carry_out(base.view(), local, planner, maintenance, &mut next, command, out)
        })?;
        Ok(next)
    }

    /// The record that this command leads to.
    fn carry_out_alone(&mut self, record: &Record, command: Command) -> Result<Record, Outcome> {
        let mut next = self.record_after(record, command)?;
        self.plan_into(&mut next);
        finish_plan(self.base.view(), &mut next);

        // The first placement after an edit comes before any node's report, and chooses the nodes
        // of new groups.
        if next.config.digest != record.config.digest {
            self.assume_committed(&next);
            next = next.successor(next.stamp.epoch);
            self.plan_into(&mut next);
            finish_plan(self.base.view(), &mut next);
        }
        Ok(next)
    }

    /// From now on this copy coordinates from outside, and its own node is a peer like the others.
    fn become_an_observer(&mut self) {
        self.base.members.add_self_as_peer(&self.base.env);
        self.base.env.id = NodeId::default();
        self.local = LocalGroups::new(false);
    }

    fn assume_committed(&mut self, record: &Record) {
        self.planner.postpone_retries();
        let is_new =
            self.base.view().record().is_some_and(|it| it.config.digest != record.config.digest);
        if is_new && let Ok(cluster) = self.base.env.parser.parse(&record.config.text) {
            self.base.env.configure(cluster);
        }
        self.base.consensus.assume_committed(&self.base.env, record.clone());
    }

    /// Discards the outputs, and keeps the first reason for taking each group from its node.
    fn note_stop_reasons(&mut self, reasons: &mut SortedMap<GroupId, String>) {
        for output in self.outputs.drain(..) {
            if let Output::Event(event) = output
                && let EventData::Decided {
                    group,
                    change: GrantChange::StopOrdered { .. },
                    reason,
                    ..
                } = event.data
            {
                reasons.entry(group).or_insert(reason);
            }
        }
    }

    /// Passes a request of this node or of a follower on to whoever can answer it.
    pub(super) fn on_preview_wanted(
        &mut self,
        from: NodeId,
        request: RequestId,
        scenario: Scenario,
    ) {
        let view = self.base.view();
        let leader = view.live_leader().filter(|_| from == view.env.id).map(|it| it.node.clone());
        let refusal = match leader {
            _ if view.leads() => {
                let scenario = Box::new(scenario);
                return self.outputs.push_back(Output::DryRun { from, request, scenario });
            }
            Some(leader) => {
                return self.send(&leader, Message::PreviewWanted(Box::new((request.0, scenario))));
            }
            None => self.no_coordinator(),
        };
        self.answer_preview(&from, request, Box::new(Preview::refused(refusal)));
    }

    pub(super) fn answer_preview(
        &mut self,
        to: &NodeId,
        request: RequestId,
        preview: Box<Preview>,
    ) {
        if *to == self.base.env.id {
            self.outputs.push_back(Output::Preview { request, preview });
        } else {
            self.send(to, Message::PreviewReply(Box::new((request.0, *preview))));
        }
    }

    fn no_coordinator(&self) -> Outcome {
        Outcome::NoQuorum { reason: self.base.view().why_no_coordinator().to_string() }
    }
}
