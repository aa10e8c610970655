//! The executor takes the wanted states and the agents' results, advances every group, and emits
//! the operations to run.

use super::everywhere::service_event;
use super::frozen::freeze_followers;
use super::group::GroupState;
use super::health_check::Alternative;
use super::next_step::{self, Step};
use super::order::{Ties, review_order};
use super::outputs::Outputs;
use super::resource::{Open, ResourceState};
use super::validation::{Planned, Restart};
use super::{ExecuteInput, ExecuteOutput, Want};
use crate::data::data_report::{CheckRequest, DataReport};
use crate::data::operation::{Action, DataWord, OpResult, Operation};
use crate::data::packet::{Eligibility, FailureReport, GroupPhase, GroupReport};
use crate::data::rollback::DataHistory;
use crate::data::status::event::EventData;
use crate::data::status::{NeedReport, ResourcePhase, ResourceStatus};
use crate::model::{Cluster, Group, Resource};
use crate::types::id::{GroupId, NodeId, OpId, ResourceId};
use crate::types::time::Time;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Works on every group of this node. Drain [`Executor::poll_output`] after each call that takes
/// the time; nothing else hands out work.
#[derive(Clone, Debug)]
pub struct Executor {
    groups: BTreeMap<GroupId, GroupState>,
    /// Those of them that stand for a service with `kind: everywhere`. They are left out of all
    /// that is about grants.
    services: BTreeSet<GroupId>,
    duties: Outputs,
    /// The whole cluster is in maintenance. A new group begins with this setting.
    maintenance: bool,
    /// This is the first daemon instance since the machine booted.
    since_boot: bool,
    /// The record's restart counters. `None` until the first record is applied.
    counters: Option<BTreeMap<GroupId, u64>>,
    /// Cached by `settle`, because the node asks for it several times after each input.
    deadline: Option<Time>,
}

impl std::hash::Hash for Executor {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (&self.groups, &self.duties, self.maintenance, self.since_boot, &self.counters).hash(state);
    }
}

impl Default for Executor {
    fn default() -> Executor {
        Executor::new()
    }
}

impl Executor {
    /// An executor without groups.
    #[must_use]
    pub fn new() -> Executor {
        Executor {
            groups: BTreeMap::new(),
            services: BTreeSet::new(),
            duties: Outputs::default(),
            maintenance: false,
            since_boot: false,
            counters: None,
            deadline: None,
        }
    }

    /// Marks this daemon instance as the first since the boot. Only crm starts the resources that
    /// it manages (AS6), so one that this instance has not started is not running, even if its
    /// agent can neither check nor stop it.
    pub fn is_first_since_boot(&mut self) {
        self.since_boot = true;
    }

    /// Applies a configuration. New groups are probed first (R17). Removed groups are stopped by
    /// their old definition, then forgotten. A changed group is restarted from its first changed
    /// resource on.
    pub fn configure(&mut self, now: Time, cluster: &Arc<Cluster>) {
        self.rename_groups(now, cluster);
        for group in self.groups.values_mut() {
            group.retiring = true;
        }
        self.services.retain(|id| self.groups.contains_key(id) && cluster.group(id).is_none());
        self.services.extend(cluster.everywhere.iter().map(|service| service.id.clone()));
        for group in cluster.all_groups() {
            match self.groups.get_mut(&group.id) {
                Some(state) => state.define(now, group, &mut self.duties),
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

    /// A removed group keeps running if an added one has the same resources and finds them.
    fn rename_groups(&mut self, now: Time, cluster: &Cluster) {
        let configured: BTreeSet<&GroupId> = cluster.all_groups().map(|group| &group.id).collect();
        let mut removed =
            Vec::from_iter(self.groups.keys().filter(|id| !configured.contains(id)).cloned());
        for new in cluster.all_groups().filter(|new| new.survives_rename()) {
            let is_it = |old: &GroupState| {
                !self.groups.contains_key(&new.id)
                    && old.incoming.is_none()
                    && new.consists_of(old.resources.iter().map(|it| it.spec.as_ref()))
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
            state.rename(now, new, &mut self.duties);
            self.groups.insert(new.id.clone(), state);
        }
    }

    /// Sets the facts about each group's data that operations receive from now on. Call it before
    /// `want`.
    pub fn words(&mut self, now: Time, mut words: BTreeMap<GroupId, DataWord>) {
        for (id, group) in &mut self.groups {
            group.set_word(now, words.remove(id).unwrap_or_default());
        }
    }

    pub(crate) fn data_history(&self, group: &GroupId) -> DataHistory {
        self.groups.get(group).map(|it| it.word.history).unwrap_or_default()
    }

    /// Sets the groups that each one is ordered against. Call it before `want`.
    pub(crate) fn ties(&mut self, mut ties: BTreeMap<GroupId, Ties>) {
        for (id, group) in &mut self.groups {
            group.order.ties = ties.remove(id).unwrap_or_default();
        }
    }

    /// Checks the replicated resources of these groups, once for each request (R33).
    pub(crate) fn check_data(&mut self, now: Time, requests: &BTreeMap<GroupId, CheckRequest>) {
        for (id, request) in requests {
            if let Some(group) = self.groups.get_mut(id)
                && group.data_request.replace(*request) != Some(*request)
            {
                group.check_data(now);
                self.deadline = self.next_due();
            }
        }
    }

    /// The same as [`Executor::reports`], with what node `own` knows about the groups' data.
    pub(crate) fn reports_with_data(
        &self,
        cluster: &Cluster,
        own: &NodeId,
    ) -> BTreeMap<GroupId, GroupReport> {
        let mut reports = self.reports();
        for spec in cluster.groups.iter().filter(|it| it.resources.iter().any(Resource::has_copies))
        {
            let (Some(group), Some(report)) =
                (self.groups.get(&spec.id), reports.get_mut(&spec.id))
            else {
                continue;
            };
            let nodes: Vec<NodeId> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
            let candidates = nodes.iter().filter(|node| *node != own && spec.may_run_on(node));
            let data = group.data_report(&nodes, candidates.cloned());
            report.data = (data != DataReport::default()).then(|| Box::new(data));
        }
        reports
    }

    /// Sets the wanted state of each group on this node from now on. A group that is not named is
    /// wanted stopped.
    pub fn want(&mut self, now: Time, wants: &BTreeMap<GroupId, Want>) {
        for (id, group) in &mut self.groups {
            group.set_want(wants.get(id).copied().unwrap_or(Want::Stop));
        }
        self.settle(now);
    }

    /// Starts nothing of these groups until the next call of [`Executor::want`].
    pub(crate) fn hold<'a>(&mut self, groups: impl Iterator<Item = &'a GroupId>) {
        for id in groups {
            if let Some(group) = self.groups.get_mut(id).filter(|it| it.want == Want::Run) {
                group.set_want(Want::Hold);
            }
        }
    }

    /// Sets the record's restart counters. A counter above the count carried out here restarts the
    /// group in place, if it is wanted here. The first call only sets the starting values.
    pub fn restarts(&mut self, now: Time, counters: &BTreeMap<GroupId, u64>) {
        if self.counters.is_none() {
            for (id, group) in &mut self.groups {
                group.restarts_done = counters.get(id).copied().unwrap_or(0);
            }
        }
        self.counters = Some(counters.clone());
        self.settle(now);
    }

    /// Returns whether that is a change. It takes effect with the next [`Executor::want`].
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
        let group = self.groups.get_mut(service).filter(|it| it.service_restart != planned);
        let Some(group) = group else { return false };
        group.service_restart = planned;
        self.settle(now);
        true
    }

    /// Whether no `validate` command stands in the way of this restart.
    pub(crate) fn has_passed(&self, group: &GroupId, restart: Restart) -> bool {
        self.groups.get(group).is_none_or(|it| it.validation.has_passed(restart))
    }

    /// Names a definition that an earlier daemon instance may have left running.
    pub(crate) fn recall_definition(&mut self, earlier: &Arc<Group>) {
        if let Some(group) = self.groups.get_mut(&earlier.id) {
            group.earlier = Some(earlier.clone());
        }
    }

    /// Forgets failures and restarts of one group or all: tries again, a failed stop included.
    pub fn clear(&mut self, now: Time, group: Option<&GroupId>) {
        for (id, state) in &mut self.groups {
            if group.is_none_or(|wanted| wanted == id) {
                state.clear(now);
                state.retry = Default::default();
            }
        }
        self.settle(now);
    }

    /// Has the running addresses of these groups announced again, as soon as this node may start
    /// them.
    pub fn announce<'a>(&mut self, now: Time, groups: impl IntoIterator<Item = &'a GroupId>) {
        for id in groups {
            if let Some(group) = self.groups.get_mut(id) {
                group.announce_addresses();
            }
        }
        self.settle(now);
    }

    /// Whether the group has an address and is not known to be stopped here.
    pub(crate) fn may_hold_address(&self, group: &GroupId) -> bool {
        self.groups.get(group).is_some_and(|it| it.has_address() && !it.all_stopped_from(0))
    }

    /// Sets the maintenance of the whole cluster, and of these groups. During maintenance nothing is
    /// started, stopped or restarted. Status checks continue.
    pub fn maintenance(&mut self, now: Time, all: bool, groups: &BTreeSet<GroupId>) {
        self.maintenance = all;
        let mut has_changed = false;
        for (id, group) in &mut self.groups {
            let on = all || groups.contains(id);
            if std::mem::replace(&mut group.maintenance, on) != on {
                has_changed = true;
                if !on {
                    group.recheck_if_unwanted(now, |_| true);
                }
            }
        }
        if has_changed {
            self.settle(now);
        }
    }

    /// Checks these resources of a group that is not wanted here, and stops those that run.
    pub(crate) fn recheck(&mut self, now: Time, group: &GroupId, resources: &[ResourceId]) {
        if let Some(group) = self.groups.get_mut(group) {
            group.recheck_if_unwanted(now, |resource| resources.contains(resource));
            self.settle(now);
        }
    }

    pub(crate) fn is_in_maintenance(&self, group: &GroupId) -> bool {
        self.groups.get(group).map_or(self.maintenance, |group| group.maintenance)
    }

    pub(crate) fn groups_in_maintenance(&self) -> BTreeSet<GroupId> {
        self.groups.values().filter(|it| it.maintenance).map(|it| it.id.clone()).collect()
    }

    /// Handles the end of an operation, or a hint that a resource changed. An input about an
    /// unknown operation or resource is ignored.
    pub fn handle(&mut self, now: Time, input: ExecuteInput) {
        match input {
            ExecuteInput::Finished { op, result } => self.finished(now, op, &result),
            ExecuteInput::Checked { run, health } => {
                for group in self.groups.values_mut() {
                    group.checked(now, run, &health, &mut self.duties);
                }
            }
            ExecuteInput::Changed { group, resource, what: _ } => {
                if let Some(changed) = self.resource_mut(&group, &resource) {
                    changed.hint(now);
                }
            }
            ExecuteInput::Observed { group, resource, began, works } => {
                match self.resource_mut(&group, &resource) {
                    Some(observed) if works => observed.failure_time.worked(began),
                    Some(observed) => {
                        observed.failure_time.check_failed(began);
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

    /// The deadline has come, or may have.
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
            .flat_map(|it| [it.retry.at, it.validation.repeat_at, it.order.waits_until()]);
        times.chain(repeats.flatten()).min()
    }

    /// The next output, in order.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<ExecuteOutput> {
        loop {
            let output = self.duties.outputs.pop_front()?;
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

    /// The groups without the everywhere services.
    fn placed_groups(&self) -> impl Iterator<Item = (&GroupId, &GroupState)> {
        self.groups.iter().filter(|(id, _)| !self.services.contains(id))
    }

    /// The health of each everywhere service, given the reports before.
    pub(crate) fn service_reports(
        &self,
        before: &BTreeMap<String, NeedReport>,
    ) -> BTreeMap<String, NeedReport> {
        let health = |id: &GroupId| {
            let group = self.groups.get(id)?;
            let health = group.health(before.get(id.as_str()), group.maintenance);
            Some((id.to_string(), health))
        };
        self.services.iter().filter_map(health).collect()
    }

    /// Notes whether the last probe of a service's check failed, although the check still passes.
    pub(crate) fn note_wavering(&mut self, run: crate::data::checks::CheckRun, wavering: bool) {
        let services = self.groups.iter_mut().filter(|(id, _)| self.services.contains(id));
        for resource in services.flat_map(|(_, service)| &mut service.resources) {
            resource.check.note_wavering(run, wavering);
        }
    }

    pub(crate) fn knows(&self, group: &GroupId) -> bool {
        self.groups.contains_key(group)
    }

    /// Phase of one group here; `Unknown` for one that is not configured, or no longer.
    #[must_use]
    pub fn phase(&self, group: &GroupId) -> GroupPhase {
        self.groups.get(group).map_or(GroupPhase::Unknown, GroupState::phase)
    }

    /// Every group, those that are still to be stopped and forgotten included.
    #[must_use]
    pub fn reports(&self) -> BTreeMap<GroupId, GroupReport> {
        self.placed_groups().map(|(id, group)| (id.clone(), group.report())).collect()
    }

    /// Whether each group could run here, for the groups whose agents report that.
    #[must_use]
    pub fn eligibility(&self) -> BTreeMap<GroupId, Eligibility> {
        let groups = self.placed_groups();
        groups.filter_map(|(id, group)| Some((id.clone(), group.eligibility()?))).collect()
    }

    /// Whether a group that was wanted here has failed, or cannot run because of an external fault.
    #[must_use]
    pub(crate) fn cannot_run(&self, group: &GroupId) -> bool {
        let group = self.groups.get(group);
        group.is_some_and(|group| group.gave_up.is_some() || group.hindered().is_some())
    }

    /// In the group's order.
    #[must_use]
    pub fn resources(&self, group: &GroupId) -> Vec<ResourceStatus> {
        self.groups.get(group).map(GroupState::statuses).unwrap_or_default()
    }

    /// Failures that the coordinator has not counted yet, numbered from 1 in this incarnation.
    #[must_use]
    pub fn failures(&self) -> &[FailureReport] {
        &self.duties.failures
    }

    /// The coordinator has counted all failures up to this number.
    pub fn failures_counted(&mut self, upto: u64) {
        self.duties.failures_counted(upto);
    }

    /// Whether every group is proved stopped and no operation could change that (H15).
    #[must_use]
    pub fn everything_stopped(&self) -> bool {
        self.placed_groups().all(|(_, group)| group.phase().is_stopped())
    }

    fn finished(&mut self, now: Time, op: OpId, result: &OpResult) {
        for group in self.groups.values_mut() {
            for i in 0..group.resources.len() {
                if let Some(open) = group.resources[i].open.take_if(|open| open.op == op) {
                    group.ended(now, i, open, result, &mut self.duties);
                    return;
                }
            }
        }
    }

    /// Carries out step after step until no group needs one.
    fn settle(&mut self, now: Time) {
        if review_order(&mut self.groups) {
            // The log says that a base runs before it says that its dependents start.
            let running = self.groups.values_mut().filter(|it| it.phase() == GroupPhase::Running);
            running.filter_map(|it| it.announce(now)).for_each(|it| self.duties.event(it));
        }

        // Each round passes a change on to the next group of a chain.
        for _ in 0..=2 * self.groups.len() {
            for group in self.groups.values_mut() {
                group.advance(now, self.counters.as_ref(), &mut self.duties);
            }
            if !review_order(&mut self.groups) {
                break;
            }
        }
        freeze_followers(&mut self.groups, now, &mut self.duties);

        let duties = &mut self.duties;
        self.groups.retain(|id, group| {
            let gone = group.retiring && group.all_stopped_from(0) && group.all_idle_from(0);
            if gone {
                for resource in &group.resources {
                    duties.unwatch(id, &resource.spec.id);
                }
            }
            !gone
        });
        self.deadline = self.next_due();
    }
}

impl GroupState {
    /// Takes all steps that are possible now.
    fn advance(
        &mut self,
        now: Time,
        counters: Option<&BTreeMap<GroupId, u64>>,
        duties: &mut Outputs,
    ) {
        self.review_validation(now, counters);
        self.count_restarts(counters, duties);
        self.try_again(now, self.maintenance, duties);
        self.update_checks(now, self.maintenance, duties);

        // Each step starts, cancels or decides one thing, so the bound is never reached.
        for _ in 0..16 + 8 * self.resources.len() {
            let allowed = self.allowed(now, next_step::act(self));
            let Some(step) = allowed.or_else(|| next_step::check(self, now)) else { break };
            self.take_step(now, step, duties);
        }
        self.update_checks(now, self.maintenance, duties);

        // Only now, so that a start or a stop of the resource goes first.
        self.review_validation(now, counters);
        self.call_validate_command(now, duties);
        self.looked |= self.resources.iter().all(|it| it.phase != ResourcePhase::Unknown);
        for event in self.overdue(now) {
            duties.event(event);
        }
        if let Some(event) = self.announce(now) {
            duties.event(event);
        }
    }

    /// Takes up a restart that the record asks for. Where the group is not wanted there is
    /// nothing to restart.
    fn count_restarts(&mut self, counters: Option<&BTreeMap<GroupId, u64>>, duties: &mut Outputs) {
        let Some(counters) = counters else { return };
        let asked = counters.get(&self.id).copied().unwrap_or(0);
        let known = self.restart_to.unwrap_or(self.restarts_done);
        if asked == known || self.want == Want::Hold {
            return;
        }
        if asked < known || self.want == Want::Stop || self.retiring {
            self.restart_to = None;
            self.restarts_done = asked;
            return;
        }
        if self.restart_to.is_none() && !self.validation.has_passed(Restart::Counter(asked)) {
            if self.validation.refusal.is_some() {
                self.restarts_done = asked;
            }
            return;
        }
        self.clear_edit();
        self.restart_to = Some(asked);
        self.gave_up = None;
        self.restarted.clear();
        duties.event(EventData::GroupRestarting { group: self.id.clone(), by_operator: true });
    }

    fn take_step(&mut self, now: Time, step: Step, duties: &mut Outputs) {
        match step {
            Step::Start(i) => {
                self.resources[i].set(ResourcePhase::Starting, None);
                self.open(now, i, Action::Start, duties);
            }
            Step::Repeat(i) => {
                self.resources[i].repeat_due = false;
                self.open(now, i, Action::Start, duties);
            }
            Step::Stop(i) => {
                self.resources[i].phase = ResourcePhase::Stopping;
                self.open(now, i, Action::Stop, duties);
            }
            Step::Check(i) => self.open(now, i, Action::Status, duties),
            Step::Cancel(i) => {
                if let Some(open) = &mut self.resources[i].open {
                    open.cancelled = true;
                    duties.outputs.push_back(ExecuteOutput::Cancel { op: open.op });
                }
            }
            Step::Judge(i) => self.judge(now, i, duties),
            Step::Landed => self.land(now, duties),
        }
    }

    fn open(&mut self, now: Time, i: usize, action: Action, duties: &mut Outputs) {
        self.call(now, i, action, self.resources[i].spec.clone(), duties);
    }

    /// Opens an operation on a resource, for the agent and the parameters in `spec`.
    pub(super) fn call(
        &mut self,
        now: Time,
        i: usize,
        action: Action,
        spec: Arc<Resource>,
        duties: &mut Outputs,
    ) {
        let op = duties.next_op();
        let resource = &mut self.resources[i];
        let timeout = resource.timeout(action);
        let probe = resource.is_probed_by(action);
        resource.touched |= action == Action::Start || action == Action::Promote;
        resource.open = Some(Open {
            op,
            action,
            since: now,
            timeout,
            repeats: action == Action::Start && resource.phase == ResourcePhase::Running,
            cancelled: false,
            validates: spec.is_validator(),
            hinted: false,
            overdue: false,
            answers: self.data_request,
        });
        let group = self.id.clone();
        let resource = spec.id.clone();
        let word = self.word.clone();
        let operation = Operation { op, group, resource, action, timeout, spec, word, probe };
        duties.outputs.push_back(ExecuteOutput::Run(Box::new(operation)));
    }
}
