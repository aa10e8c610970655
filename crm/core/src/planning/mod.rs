//! Planning: turns placement's choices into safe changes of the record (R11, R14, R18, R19).

pub(crate) mod copies;
pub(crate) mod databases;
pub(crate) mod edits;
pub(crate) mod failures;
pub(crate) mod moves;
mod needs;
mod requests;
pub(crate) mod runs;
#[cfg(test)]
mod tests;
pub(crate) mod voters;
mod wake_ups;

use crate::consensus::View;
use crate::data::data_report::{CheckRequest, Successor};
use crate::data::packet::Leading;
use crate::data::record::Record;
use crate::data::replication::Position;
use crate::data::status::Decision;
use crate::env::Env;
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::{Choice, Placement, removed_resources};
use crate::rules::invariant;
use crate::types::hashing::hash_by;
use crate::types::id::{Epoch, GroupId, NodeId, ResourceId, Stamp};
use crate::types::time::Time;
use crate::witness_store::client::StoreClient;
use copies::complete_copies;
use copies::guards;
use copies::hung_disks;
use copies::last_good_copy;
use copies::rolled_back_copies::mark_rolled_back_copies;
use copies::second_copies;
use copies::shutdown_wait;
use copies::stale_copies::mark_stale_copies;
use crm_collections::SortedMap;
use databases::managed_services;
use databases::replica_lag;
use edits::config_change;
use edits::handovers;
use edits::last_ran;
use edits::probation::RevisionWatch;
use failures::counting::{answer_cleared, count_failures};
use failures::external_fault_wait::ExternalFaultTimers;
use failures::retry_backoff::Retry;
use moves::grants::reconcile_taken;
use moves::placement_input::Inputs;
use moves::planned_moves;
use needs::NeedTimers;
use requests::DataChecks;
use runs::reboot;
use runs::rollout;
use runs::rollout::RolloutWait;
use std::collections::VecDeque;
use std::sync::Arc;
use voters::tie_wait::measure_tie_wait;

/// Decisions remembered per group, for `crm why`.
const DECISIONS_MAX: usize = 8;

/// What a coordinator remembers from one plan to the next. Each term begins with a new one.
#[derive(Clone, Debug)]
pub(crate) struct Planner {
    /// An input of the placement has changed.
    dirty: bool,
    placement: Placement,
    inputs: Option<Arc<Inputs>>,
    /// Why the last move of a group was given up, and until when its status says so.
    given_up: SortedMap<GroupId, (String, Time)>,
    /// When each failure was first seen by this coordinator, for its expiry.
    failing_since: SortedMap<(GroupId, NodeId), Time>,
    /// Groups that wait on their owner for an external fault to end.
    waiting: SortedMap<GroupId, ExternalFaultTimers>,
    needs: NeedTimers,
    data_checks: DataChecks,
    move_checks: DataChecks,
    /// The position that a successor must receive before a primary leaves an emptied node.
    switchovers: SortedMap<GroupId, Position>,
    last_good_copies: last_good_copy::LastGoodCopies,
    shutdown_waits: shutdown_wait::ShutdownWaits,
    replica_lag: replica_lag::ReplicaLag,
    hung_disks: hung_disks::HungDisks,
    revision: RevisionWatch,
    reboot: reboot::StepWatch,
    move_log: planned_moves::MoveLog,
    is_dry_run: bool,
    /// Groups that have failed, now or recently, on every node where they could run.
    retries: SortedMap<GroupId, Retry>,
    /// Groups that have failed on some node and are left running with this resource's check
    /// failing.
    tolerated: SortedMap<GroupId, ResourceId>,
    rollouts: SortedMap<GroupId, RolloutWait>,
    /// The crashes on each node at the time when a rollout chose the next healthy copy.
    passed_trials: SortedMap<GroupId, SortedMap<NodeId, u32>>,
    /// When the restarts of services stop waiting for the groups that are under way.
    awaits_groups_until: Option<Time>,
    /// The record in which each group last got other resources.
    redefined: SortedMap<GroupId, Stamp>,
    /// The last record that changed what the nodes have to check or to run besides their groups.
    instructed: Stamp,
    decisions: SortedMap<GroupId, VecDeque<Decision>>,
    /// Next moment at which time alone may change the plan.
    plan_at: Option<Time>,
}

// The placement is derived from the other fields, and the decisions are only displayed.
hash_by!(Planner: dirty plan_at failing_since waiting needs data_checks retries tolerated rollouts
    passed_trials awaits_groups_until redefined instructed move_checks
    revision reboot switchovers last_good_copies shutdown_waits replica_lag hung_disks;
    without placement inputs given_up decisions move_log is_dry_run);

/// The effects of planning on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    /// All nodes are to probe these named checks now.
    Reprobe(SortedMap<String, Time>),
    /// This node is to check these groups' replicated data.
    CheckData(SortedMap<GroupId, CheckRequest>),
    /// This node is to check whether these groups can move.
    CheckMoves(SortedMap<GroupId, CheckRequest>),
    /// These frozen groups of this node could move.
    Successors(SortedMap<GroupId, Successor>),
    /// That node has a new request, which does not wait for the next heartbeat.
    SendHeartbeat(NodeId),
}

impl Planner {
    pub(crate) fn new(epoch: Epoch) -> Planner {
        Planner {
            dirty: true,
            placement: Placement::default(),
            inputs: None,
            given_up: SortedMap::new(),
            failing_since: SortedMap::new(),
            waiting: SortedMap::new(),
            needs: NeedTimers::default(),
            data_checks: DataChecks::new(epoch),
            move_checks: DataChecks::new(epoch),
            switchovers: SortedMap::new(),
            last_good_copies: Default::default(),
            shutdown_waits: Default::default(),
            replica_lag: Default::default(),
            hung_disks: Default::default(),
            revision: RevisionWatch::default(),
            reboot: Default::default(),
            move_log: Default::default(),
            is_dry_run: false,
            retries: SortedMap::new(),
            tolerated: SortedMap::new(),
            rollouts: SortedMap::new(),
            passed_trials: SortedMap::new(),
            awaits_groups_until: None,
            redefined: SortedMap::new(),
            instructed: Stamp::default(),
            decisions: SortedMap::new(),
            plan_at: None,
        }
    }

    /// Where the last plan wanted the group, and why.
    pub(crate) fn choice(&self, group: &GroupId) -> Option<&Choice> {
        self.placement.groups.get(group)
    }

    pub(crate) fn placement(&self) -> &Placement {
        &self.placement
    }

    pub(crate) fn decisions(&self, group: &GroupId) -> Vec<Decision> {
        self.decisions.get(group).into_iter().flatten().cloned().collect()
    }

    /// Adds the open requests for that node to a heartbeat.
    pub(crate) fn add_requests(&self, to: &NodeId, leading: &mut Leading) {
        leading.reprobe.clone_from(&self.needs.reprobe);
        leading.check_data = self.data_checks.addressed_to(to);
        leading.check_moves = self.move_checks.addressed_to(to);
        leading.successors = self.hung_disks.successors_of(to);
    }

    fn decided(&mut self, group: &GroupId, decision: Decision) {
        let decisions = self.decisions.entry(group.clone()).or_default();
        if decisions.len() == DECISIONS_MAX {
            decisions.pop_front();
        }
        decisions.push_back(decision);
    }

    /// An input of the plan has changed.
    pub(crate) fn replan(&mut self) {
        self.dirty = true;
    }

    pub(crate) fn plan_again_at(&mut self, at: Option<Time>) {
        self.plan_at = self.plan_at.into_iter().chain(at).min();
    }

    /// Whether a plan is to be made now. Only one record is in flight at a time (R8).
    pub(crate) fn take_due_plan(&mut self, view: View<'_>, has_commands: bool) -> bool {
        self.dirty |= self.plan_at.take_if(|at| *at <= view.env.now).is_some();
        view.may_propose() && (std::mem::take(&mut self.dirty) || has_commands)
    }

    /// When the coordinator has to plan, or its lease ends.
    pub(crate) fn deadline(&self, view: View<'_>, has_commands: bool) -> Option<Time> {
        let lease = view.coordinator_lease_until().filter(|until| *until > view.env.now)?;
        let has_work = view.may_propose() && (self.dirty || has_commands);
        let work = has_work.then(|| view.awaits_follower_until().unwrap_or(view.env.now));
        [Some(lease), self.plan_at, work].into_iter().flatten().min()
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
        match &planned {
            Some(planned) => {
                self.redefined.retain(|id, _| planned.group(id).is_some());
                for group in config_change::carry_over(view, next, in_force, planned) {
                    self.retries.remove(&group);
                    self.redefined.insert(group, next.stamp);
                }
            }
            None => forget_what_ended(view, local, current, next, in_force),
        }
        let cluster = planned.as_ref().unwrap_or(in_force);
        if planned.is_some() || !current.intents.allows_the_same(&next.intents) {
            self.instructed = next.stamp;
        }

        // Update the stale marks and the failures, because placement reads them.
        answer_cleared(view, next);
        mark_rolled_back_copies(view, local, next, cluster, out);
        mark_stale_copies(view, local, next, out);
        count_failures(view, local, next, cluster, &self.redefined, out);
        self.forget_what_expired(view, local, next, cluster);
        second_copies::note_second_copies(view, local, next, cluster);
        self.forget_shared_faults(view, local, next);
        self.try_again(view, local, next, cluster, out);

        // Record which nodes have watchdogs and votes.
        self.note_armed(view, local, next, cluster);
        self.change_voters(view, witness_store, local, next, cluster, out);

        reconcile_taken(view, local, next, cluster);
        measure_tie_wait(view, local, next, cluster);
        planned.is_none().then(|| in_force.clone())
    }
}

/// The configuration that `next` carries, when a command just changed it.
fn planned_cluster(env: &Env, current: &Record, next: &Record) -> Option<Arc<Cluster>> {
    if current.config.digest == next.config.digest {
        return None;
    }
    env.parser.parse(&next.config.text).ok()
}

/// Completes `next`. Returns whether it has to be proposed even if no command waits for it.
pub(crate) fn finish_plan(view: View<'_>, next: &mut Record) -> bool {
    last_ran::reserve_resources(view, next);
    guards::note_displaced_owners(next);
    complete_copies::forget_written_copies(view, next);
    let Record { retired, grants, .. } = next;
    retired.retain(|group, _| grants.contains_key(group));
    rollout::end_rollouts(next);
    handovers::end_handovers(next);

    invariant!(!next.voters.is_empty(), "the next record has no voter");
    invariant!(
        next.grants.values().all(|grant| grant.since <= next.stamp),
        "a grant is newer than its record"
    );
    view.record()
        .is_some_and(|current| differs(current, next) || current.old_voters != current.voters)
}

/// Forgets a group's old definition once its owner has applied the current record and runs
/// nothing of it. A dropped group's definition is removed with its grant.
fn forget_what_ended(
    view: View<'_>,
    local: &LocalGroups,
    current: &Record,
    next: &mut Record,
    cluster: &Cluster,
) {
    if view.coordinating().is_none_or(|own| own.committed != Some(current.stamp)) {
        return;
    }
    let reports = local.reports(view);
    for (id, grant) in &current.grants {
        let report = reports.get(&grant.owner).filter(|report| report.applied == current.stamp);
        let Some(state) = report.and_then(|report| report.groups.get(id)) else { continue };
        if !state.redefining && !next.retired.contains_key(id) {
            continue;
        }
        let Some(group) = cluster.group(id) else { continue };

        last_ran::note_report(view, next, cluster, group, state);
        if !state.redefining && !next.last_ran.contains_key(id) {
            next.retired.remove(id);
        } else if state.held_edit().is_some() && !state.withheld.is_empty() {
            // An edit that only adds resources retires nothing. If it has to wait, the next daemon
            // instance must still know which definition runs.
            let mut running = next.retired.get(id).map_or(group, Arc::as_ref).clone();
            running.resources.retain(|resource| !state.withheld.contains(&resource.id));
            next.retired.insert(id.clone(), removed_resources::as_recorded(running));
        }
    }
    handovers::skip_deferred_stops(view, local, current, next);
}

/// Whether two records differ in more than their stamps and history.
fn differs(current: &Record, next: &Record) -> bool {
    let Record {
        voters,
        config,
        intents,
        failures,
        failures_counted,
        stale_marks,
        grants,
        roles,
        armed,
        retired,
        tie_wait,
        rollouts,
        handovers,
        revisions,
        probation,
        moves,
        reboot,
        second_copies,
        last_ran,
        guards,
        complete_copies,
        // Compared below, without the parts that need no new record.
        ledgers: _,
        // These follow from the other fields and from the previous record.
        stamp: _,
        old_voters: _,
        history: _,
        needs: _,
        seal: _,
    } = next;

    current.config.digest != config.digest
        || current.voters != *voters
        || current.intents != *intents
        || current.failures != *failures
        || current.failures_counted != *failures_counted
        || current.stale_marks != *stale_marks
        || current.grants != *grants
        || current.roles != *roles
        || current.armed != *armed
        || current.retired != *retired
        || current.tie_wait != *tie_wait
        || current.rollouts != *rollouts
        || current.handovers != *handovers
        || current.revisions != *revisions
        || current.probation != *probation
        || current.moves != *moves
        || current.reboot != *reboot
        || current.second_copies != *second_copies
        || current.last_ran != *last_ran
        || current.guards != *guards
        || current.complete_copies != *complete_copies
        || managed_services::ledgers_differ(current, next)
}
