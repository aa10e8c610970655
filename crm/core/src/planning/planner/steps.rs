//! The steps of one plan, in their order.
//!
//! The node calls `watch_revision`, `update_record`, `survey` (in `placement_input.rs`),
//! `place_groups`, `change_grants` and `advance_reboot`, and then `finish_plan`. They are separate
//! calls because a step may send a heartbeat, which can spend a proof of death (R12). The next step
//! must not use that proof any more.

use super::Planner;
use super::next_record::differs;
use super::placement_input::{Survey, unchecked_copies};
use crate::consensus::View;
use crate::data::packet::Eligibility;
use crate::data::record::Record;
use crate::data::status::Status;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::{Hold, Holds, Placement, apply_holds, place};
use crate::planning::copies::{Kept, note_reported_copies, update_complete_copies};
use crate::planning::databases::{
    carry_primaries, discount_stale_primaries, note_chosen_positions, note_grants,
};
use crate::planning::edits::{Delays, EditFailure, carry_over, forget_what_ended};
use crate::planning::effect::Effect;
use crate::planning::last_placement::{Inputs, LastPlacement};
use crate::planning::moves::{Nodes, check_own_moves, reconcile_taken};
use crate::planning::node_situations::wake_up_for_absent_nodes;
use crate::planning::scene::Scene;
use crate::planning::served::serving_node;
use crate::planning::voters::{change_voters, measure_tie_wait, note_armed, wake_up_when_reset};
use crate::readiness::schedule::ReadinessChecks;
use crate::witness_store::client::StoreClient;
use std::sync::Arc;

/// Placement's answer with all holds, and the input that led to it.
pub(crate) struct Placed {
    placement: Placement,
    inputs: Inputs,
}

impl Planner {
    /// Returns the cause if an edit on probation is to be reverted. This comes first, because the
    /// revert is an edit itself.
    pub(crate) fn watch_revision(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
    ) -> Option<EditFailure> {
        let delays = Delays { last: &self.last, failures: &self.failures, runs: &self.runs };
        self.revision.watch_revision(scene, delays, next, &mut self.wake_up)
    }

    /// Brings everything in `next` up to date, except the grants. Returns the configuration by
    /// which the grants are changed then.
    ///
    /// A node that cannot read a new configuration reports that once it has it, and must be given
    /// nothing. So the result is `None` if the configuration changes, and grants follow one round
    /// later.
    pub(crate) fn update_record(
        &mut self,
        view: View<'_>,
        witness_store: &StoreClient,
        local: &LocalGroups,
        next: &mut Record,
        out: &mut Outbox<Effect>,
    ) -> Option<Arc<Cluster>> {
        let (current, in_force) = (view.record()?, view.env.config.as_ref()?);
        let planned = planned_cluster(view.env, current, next);
        let scene = Scene { view, local, cluster: planned.as_ref().unwrap_or(in_force) };

        // A node that was elected while it leaves would otherwise plan one record as if it stayed.
        if view.members.is_leaving() && scene.cluster.node(&view.env.id).is_some() {
            next.intents.leaving.insert(view.env.id.clone());
        }

        // An edit comes first, because the other steps know a renamed group only by its new name.
        if planned.is_some() {
            let changed = carry_over(view, next, in_force, scene.cluster);
            self.instructions.note_edit(next.stamp, scene.cluster, &changed);
            self.failures.forget_retries(&changed);
            carry_primaries(next, in_force, scene.cluster);
        } else {
            forget_what_ended(scene, current, next);
            if !current.intents.allows_the_same(&next.intents) {
                self.instructions.note(next.stamp);
            }
        }

        // Placement reads the stale marks, the stale primaries and the failures.
        let wake_up = &mut self.wake_up;
        note_reported_copies(scene, next, out);
        self.databases.observe_primaries(scene, next, wake_up);
        self.failures.update(scene, next, &self.instructions, &self.last, wake_up, out);
        let present = Scene { cluster: in_force, ..scene };
        if let Some(event) = self.runs.end_interrupted_reboot(present, next) {
            self.instructions.note(next.stamp);
            out.event(event);
        }

        note_armed(scene, next, wake_up);
        change_voters(scene, witness_store, next, wake_up, out);
        reconcile_taken(scene, next);
        measure_tie_wait(scene, next);
        planned.is_none().then(|| in_force.clone())
    }

    /// Asks placement where each group should be, and holds back what is not safe yet.
    pub(crate) fn place_groups(
        &mut self,
        scene: Scene<'_>,
        readiness: &ReadinessChecks,
        next: &Record,
        survey: &Survey,
        out: &mut Outbox<Effect>,
    ) -> Placed {
        let Survey { nodes, to_reboot, .. } = survey;
        let mut inputs = self.inputs(scene, readiness, next, survey);
        discount_stale_primaries(next, &mut inputs.roles);

        // The order of the nodes' first answers must not decide where a group starts. So placement
        // assumes that each will be a yes, and no grant is given before it has come (R22).
        let unchecked =
            unchecked_copies(&scene.reports(), next, scene.cluster, nodes, &self.instructions);
        for (group, node) in &unchecked {
            let assumed = Eligibility { eligible: Some(true), reason: String::new() };
            inputs.eligible.entry((*group).clone()).or_default().insert((*node).clone(), assumed);
        }

        // If a group would be down only because its node is to be emptied, the groups are placed
        // again, and that one may stay.
        let (steps, wake_up) = (self.last.placement().steps(), &mut self.wake_up);
        let mut placement = place(&inputs.situation(next, scene.cluster, steps));
        let kept = self.copies.kept_groups(scene, next, nodes, to_reboot, &placement, wake_up, out);
        if !kept.is_empty() {
            inputs.kept = kept.iter().map(|(id, kept)| (id.clone(), kept.node.clone())).collect();
            placement = place(&inputs.situation(next, scene.cluster, steps));
        }
        self.moves.time_failbacks(
            scene.view.env,
            scene.cluster,
            &survey.needs,
            &placement,
            wake_up,
        );

        let mut holds = Holds::new();
        for (group, Kept { node, cause }) in kept {
            holds.push((group, Hold::Kept { node, cause }));
        }
        for (group, _) in survey.elections.iter().filter(|(_, election)| !election.is_final) {
            holds.push((group.clone(), Hold::AwaitsElection));
        }
        for (group, node) in unchecked {
            holds.push((group.clone(), Hold::AwaitsDataCheck { node: node.clone() }));
        }
        holds.extend(self.moves.note_given_up_moves(scene, next, &placement, wake_up));
        holds.extend(self.check_moves(scene, next, survey, &placement, out));
        Placed { placement: hold(scene, next, placement, holds), inputs }
    }

    /// Requests the checks that must precede the wanted moves. Returns the moves that wait.
    fn check_moves(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        survey: &Survey,
        placement: &Placement,
        out: &mut Outbox<Effect>,
    ) -> Holds {
        let mut data_checks = survey.questions.clone();
        let (of_moves, mut holds) =
            self.copies.unconfirmed_moves(scene, next, &survey.nodes, placement);

        // A dry run calls no agent, so it reads no disk, and waits for no position of a log.
        if !self.is_dry_run {
            data_checks.extend(self.copies.find_successors(
                scene,
                next,
                placement,
                &mut self.wake_up,
                out,
            ));
            let (shutdowns, instructions) = (self.copies.shutdown_waits(), &self.instructions);
            holds.extend(self.databases.unconfirmed_switchovers(
                scene,
                next,
                placement,
                shutdowns,
                instructions,
            ));
        }
        data_checks.extend(of_moves);

        let (mut prechecks, unchecked) = check_own_moves(scene, next, placement, &self.prechecks);
        prechecks.extend(self.failures.disk_prechecks().map(|(question, _)| question));
        holds.extend(unchecked);

        self.prechecks.ask(scene, prechecks, out);
        self.copies.request_data_checks(scene.view.env, data_checks, out);
        holds
    }

    /// Changes the grants by one step, and then everything that follows from them.
    pub(crate) fn change_grants(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        survey: &Survey,
        Placed { mut placement, inputs }: Placed,
        out: &mut Outbox<Effect>,
    ) {
        let (view, wake_up) = (scene.view, &mut self.wake_up);
        let nodes = Nodes { situations: &survey.nodes, may_run: &survey.may_run };

        // `prepare` runs only for a move that nothing else holds back, and never in a dry run.
        let unprepared = self.moves.note_planned_moves(scene, next, &placement);
        if !self.is_dry_run {
            placement = hold(scene, next, placement, unprepared);
        }
        let decided = self.moves.change_grants(scene, next, &placement, nodes, wake_up);

        // The ledgers and the restarts of services follow the new grants in the same record. So do
        // the complete copies, because the record that ends a grant may be a site's last one.
        update_complete_copies(scene, next, &survey.nodes, out);
        note_chosen_positions(scene, next);
        note_grants(next, scene.cluster);
        self.runs.advance_services(scene, next, &survey.nodes, &placement, wake_up, out);
        self.moves.log_decisions(scene, next, &placement, decided, out);

        wake_up_for_absent_nodes(view, next, &survey.nodes, wake_up);
        wake_up_when_reset(view, wake_up);
        // Retries and placement itself read the previous placement, so a change needs another plan.
        // If the record changes too, its commit causes that plan.
        let is_same_record = || view.record().is_some_and(|current| !differs(current, next));
        if self.last.differs_from(&placement) && is_same_record() {
            wake_up.at(Some(scene.now() + view.env.timing.keepalive));
        }
        self.last = LastPlacement::new(placement, inputs);
    }

    /// Takes `crm reboot` one step further. This comes last, because it judges the new grants.
    pub(crate) fn advance_reboot(
        &mut self,
        scene: Scene<'_>,
        status: &Status,
        next: &mut Record,
    ) -> Option<EventData> {
        let event = self.runs.advance_reboot(scene, status, next, &self.last, &mut self.wake_up)?;
        self.instructions.note(next.stamp);
        Some(event)
    }
}

fn hold(scene: Scene<'_>, next: &Record, placement: Placement, holds: Holds) -> Placement {
    apply_holds(placement, holds, scene.cluster, &next.intents, &next.grants, |group| {
        serving_node(scene, next, group)
    })
}

/// The configuration that `next` carries, when a command just changed it.
fn planned_cluster(env: &Env, current: &Record, next: &Record) -> Option<Arc<Cluster>> {
    if current.config.digest == next.config.digest {
        return None;
    }
    env.parser.parse(&next.config.text).ok()
}
