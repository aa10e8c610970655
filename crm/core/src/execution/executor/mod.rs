//! The executor takes the wanted states and the agents' results, advances every group, and emits
//! the operations to run.

mod orders;
mod queries;

pub(crate) use orders::{OperatorOrders, Orders};

use super::checks::frozen::freeze_followers;
use super::checks::health_check::Alternative;
use super::edits::validation::{EditRules, Planned, Restart};
use super::everywhere::service_event;
use super::group::GroupState;
use super::outputs::Outputs;
use super::resource::ResourceState;
use super::steps::group_order::review_order;
use super::{ExecuteInput, ExecuteOutput};
use crate::data::checks::{CheckRun, LastProbe};
use crate::data::data_report::CheckRequest;
use crate::data::operation::OpResult;
use crate::data::packet::GroupPhase;
use crate::model::{Cluster, Group};
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, OpId, ResourceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// Runs the groups of this node. Call [`Executor::poll_output`] until it returns `None`, after each
/// method that takes the time.
#[derive(Clone, Debug)]
pub struct Executor {
    groups: SortedMap<GroupId, GroupState>,
    /// The groups that stand for a service with `kind: everywhere`. These need no grant, and are
    /// left out of the reports about groups.
    services: SortedSet<GroupId>,
    outputs: Outputs,
    /// The whole cluster is in maintenance. A new group begins with this setting.
    maintenance: bool,
    /// This is the first daemon instance since the machine booted.
    since_boot: bool,
    /// The record's restart counters. `None` until the first record is applied.
    counters: Option<SortedMap<GroupId, u64>>,
    edit_rules: EditRules,
    /// Cached by `settle`, because the node asks for it several times after each input.
    deadline: Option<Time>,
}

hash_by!(Executor: groups outputs maintenance since_boot counters;
    without services edit_rules deadline);

impl Executor {
    /// An executor without groups. `since_boot` marks the first daemon instance since the boot.
    ///
    /// Only crm starts the resources that it manages (AS6). So after a boot, a resource that this
    /// instance has not started counts as stopped if its agent can neither check nor stop it.
    #[must_use]
    pub fn new(since_boot: bool) -> Executor {
        Executor {
            groups: SortedMap::new(),
            services: SortedSet::new(),
            outputs: Outputs::default(),
            maintenance: false,
            since_boot,
            counters: None,
            edit_rules: EditRules::default(),
            deadline: None,
        }
    }

    /// Applies a configuration. New groups are probed first (R17). Removed groups are stopped by
    /// their old definition, then forgotten. A changed group is restarted from its first changed
    /// resource on.
    pub fn configure(&mut self, now: Time, cluster: &Arc<Cluster>) {
        self.edit_rules.cluster = Some(cluster.clone());
        self.rename_groups(now, cluster);
        for group in self.groups.values_mut() {
            group.retiring = true;
        }
        self.services.retain(|id| self.groups.contains_key(id) && cluster.group(id).is_none());
        self.services.extend(cluster.everywhere.iter().map(|service| service.id.clone()));
        for group in cluster.all_groups() {
            match self.groups.get_mut(&group.id) {
                Some(state) => state.define(now, group, &mut self.outputs),
                None => {
                    let counters = self.counters.as_ref();
                    let done = counters.and_then(|c| c.get(&group.id)).copied().unwrap_or(0);
                    let mut state = GroupState::new(now, group, done, self.since_boot);
                    state.maintenance = self.maintenance;
                    self.groups.insert(group.id.clone(), state);
                }
            }
        }
        self.settle(now);
    }

    /// From now on, a working group takes an edit only after its agents' readiness checks.
    pub(crate) fn enable_readiness_checks(&mut self) {
        self.edit_rules.asks_agents = true;
    }

    /// Takes effect with the next [`Executor::configure`] or [`Executor::apply`].
    pub(crate) fn force_edits(&mut self, is_forced: bool) {
        self.edit_rules.is_forced = is_forced;
    }

    /// Treats a removed group as renamed if an added group has the same resources, and their agents
    /// will find them under the new name. The resources then keep running.
    fn rename_groups(&mut self, now: Time, cluster: &Cluster) {
        let configured: SortedSet<&GroupId> = cluster.all_groups().map(|group| &group.id).collect();
        let mut removed =
            Vec::from_iter(self.groups.keys().filter(|id| !configured.contains(id)).cloned());
        for new in cluster.all_groups().filter(|new| new.survives_rename()) {
            let is_it = |old: &GroupState| {
                !self.groups.contains_key(&new.id)
                    && new.consists_of(Vec::from_iter(old.definition()).into_iter())
            };
            let found = removed.iter().position(|id| self.groups.get(id).is_some_and(is_it));
            let Some(mut state) = found.and_then(|at| self.groups.remove(&removed.remove(at)))
            else {
                continue;
            };
            if let Some(counters) = &mut self.counters {
                let counter = counters.remove(&state.id);
                counters.extend(counter.map(|counter| (new.id.clone(), counter)));
            }
            state.rename(now, new, &mut self.outputs);
            self.groups.insert(new.id.clone(), state);
        }
    }

    /// Checks the replicated resources of these groups, once for each request (R33).
    pub(crate) fn check_data(&mut self, now: Time, requests: &SortedMap<GroupId, CheckRequest>) {
        for (id, request) in requests {
            if let Some(group) = self.groups.get_mut(id)
                && group.data_request.replace(*request) != Some(*request)
            {
                group.check_data(now);
                self.deadline = self.next_due();
            }
        }
    }

    /// Sets whether another node could run the group, and returns whether the value has changed.
    /// The value takes effect with the next [`Executor::apply`].
    pub(crate) fn set_alternative(&mut self, group: &GroupId, new: Alternative) -> bool {
        self.groups
            .get_mut(group)
            .is_some_and(|it| std::mem::replace(&mut it.alternative, new) != new)
    }

    /// Sets the restart for which a service is validated. Returns whether that is a change.
    pub(crate) fn plan_service_restart(
        &mut self,
        now: Time,
        service: &GroupId,
        planned: Option<Planned>,
    ) -> bool {
        let is_new =
            self.groups.get_mut(service).is_some_and(|it| it.restarts.plan_for_service(planned));
        if is_new {
            self.settle(now);
        }
        is_new
    }

    /// Whether no `validate` command stands in the way of this restart.
    pub(crate) fn has_passed(&self, group: &GroupId, restart: Restart) -> bool {
        self.groups.get(group).is_none_or(|it| it.validation.has_passed(restart))
    }

    /// Names a definition that an earlier daemon instance may have left running.
    pub(crate) fn recall_definition(&mut self, earlier: &Arc<Group>) {
        if let Some(group) = self.groups.get_mut(&earlier.id) {
            group.edit.recall(earlier.clone());
        }
    }

    /// An earlier daemon instance failed to stop the group. A missing agent then does not show that
    /// nothing runs.
    pub(crate) fn recall_failed_stop(&mut self, id: &GroupId) {
        if let Some(group) = self.groups.get_mut(id) {
            group.resources.iter_mut().for_each(|resource| resource.may_have_run = true);
        }
    }

    /// Forgets the failures and restarts of one group, or of all, and tries again. A failed stop is
    /// repeated too.
    pub fn clear(&mut self, now: Time, group: Option<&GroupId>) {
        for (id, state) in &mut self.groups {
            if group.is_none_or(|wanted| wanted == id) {
                state.clear(now);
                state.retry = Default::default();
            }
        }
        self.settle(now);
    }

    /// Announces the running addresses of these groups again, as soon as this node may start them.
    pub fn announce<'a>(&mut self, now: Time, groups: impl IntoIterator<Item = &'a GroupId>) {
        for id in groups {
            if let Some(group) = self.groups.get_mut(id) {
                group.announce_addresses();
            }
        }
        self.settle(now);
    }

    /// Checks these resources of a group that is not wanted here, and stops those that run.
    pub(crate) fn recheck(&mut self, now: Time, group: &GroupId, resources: &[ResourceId]) {
        if let Some(group) = self.groups.get_mut(group) {
            group.recheck_if_unwanted(now, |resource| resources.contains(resource));
            self.settle(now);
        }
    }

    /// Handles the end of an operation, or a hint that a resource changed. An input about an
    /// unknown operation or resource is ignored.
    pub fn handle(&mut self, now: Time, input: ExecuteInput) {
        match input {
            ExecuteInput::Finished { op, result } => self.finished(now, op, &result),
            ExecuteInput::Checked { run, health } => {
                for group in self.groups.values_mut() {
                    group.checked(now, run, &health, &mut self.outputs);
                }
            }
            ExecuteInput::Changed { group, resource, what: _ } => {
                if let Some(changed) = self.resource_mut(&group, &resource) {
                    changed.note_event(now);
                }
            }
            ExecuteInput::Observed { group, resource, began, works } => {
                match self.resource_mut(&group, &resource) {
                    Some(observed) if works => observed.failure_time.check_passed(began, now),
                    Some(observed) => {
                        observed.failure_time.check_failed(began);
                        observed.unclear.note_failed_controller_check(began);
                        observed.check_soon(now);
                    }
                    None => {}
                }
            }
        }
        self.settle(now);
    }

    fn resource_mut(&mut self, group: &GroupId, id: &ResourceId) -> Option<&mut ResourceState> {
        self.groups.get_mut(group)?.resources.iter_mut().find(|resource| resource.spec.id == *id)
    }

    /// Takes the steps that have become due. A call before the deadline is harmless.
    pub fn wake(&mut self, now: Time) {
        self.settle(now);
    }

    /// When to call [`Executor::wake`] if nothing else happens before.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        debug_assert_eq!(self.deadline, self.next_due());
        self.deadline
    }

    fn next_due(&self) -> Option<Time> {
        let times = self.groups.values().flat_map(|group| {
            (0..group.resources.len()).filter_map(|i| match &group.resources[i].open {
                Some(open) => open.overdue_at(),
                None => group.next_check_at(i, group.maintenance),
            })
        });
        let resources = self.groups.values().flat_map(|group| &group.resources);
        let times = times.chain(resources.filter_map(|resource| resource.check.deadline()));
        let repeats = self
            .groups
            .values()
            .flat_map(|it| [it.retry.at, it.validation.repeat_at(), it.order.waits_until()]);
        times.chain(repeats.flatten()).min()
    }

    /// The next output, in order.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<ExecuteOutput> {
        loop {
            let output = self.outputs.queue.pop_front()?;
            let ExecuteOutput::Event(event) = output else { return Some(output) };
            let event = match event.group.as_ref().and_then(|id| self.services.get(id)) {
                Some(service) => service_event(service, event),
                None => Some(event),
            };
            if let Some(event) = event {
                return Some(ExecuteOutput::Event(event));
            }
        }
    }

    /// Notes how the last probe of a check has ended. The check's verdict must follow.
    pub(crate) fn note_probe(&mut self, now: Time, run: CheckRun, last: LastProbe) {
        for group in self.groups.values_mut() {
            group.probed(now, run, last, &mut self.outputs);
        }
    }

    /// The coordinator has counted all failures up to this number.
    pub fn failures_counted(&mut self, upto: u64) {
        self.outputs.failures_counted(upto);
    }

    fn finished(&mut self, now: Time, op: OpId, result: &OpResult) {
        for group in self.groups.values_mut() {
            group.move_step_ended(now, op, result, &mut self.outputs);
            for i in 0..group.resources.len() {
                if let Some(open) = group.resources[i].open.take_if(|open| open.op == op) {
                    group.call_ended(now, i, open, result, &mut self.outputs);
                    return;
                }
            }
        }
    }

    /// Carries out step after step until no group needs one.
    fn settle(&mut self, now: Time) {
        let is_changing = |phase| matches!(phase, GroupPhase::Starting | GroupPhase::Stopping);
        let changing = self.groups.values().filter(|it| is_changing(it.announced));
        let changing = Vec::from_iter(changing.map(|it| it.id.clone()));

        if review_order(&mut self.groups) {
            // Log that a base runs before logging that its dependents start.
            let running = self.groups.values_mut().filter(|it| it.phase() == GroupPhase::Running);
            running.filter_map(|it| it.announce(now)).for_each(|it| self.outputs.event(it));
        }

        // Each round passes a change on to the next group of a chain.
        for _ in 0..=2 * self.groups.len() {
            for group in self.groups.values_mut() {
                group.advance(now, self.counters.as_ref(), &self.edit_rules, &mut self.outputs);
            }
            if !review_order(&mut self.groups) {
                break;
            }
        }
        let changed = changing.iter().filter_map(|id| self.groups.get(id));
        for group in changed.filter(|it| it.announced == GroupPhase::Running) {
            group.report_ignored_failures(&mut self.outputs);
        }
        freeze_followers(&mut self.groups, now, &mut self.outputs);

        let outputs = &mut self.outputs;
        self.groups.retain(|id, group| {
            let gone = group.retiring && group.all_stopped_from(0) && group.all_idle_from(0);
            if gone {
                for resource in &group.resources {
                    outputs.unwatch(id, &resource.spec.id);
                }
            }
            !gone
        });
        self.deadline = self.next_due();
    }
}
