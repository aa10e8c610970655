//! Passes the groups that the applied record wants here to the executor, and reports their state.

mod all_reports;
mod alternatives;
mod data_facts;
pub(crate) mod known_groups;
mod move_losses;
mod needs;
pub(crate) mod node_checks;
pub(crate) mod orders;
pub(crate) mod other_copies;
mod own_state;
pub(crate) mod planned_moves;
mod reannounce;
mod reboot;
mod repair_without_quorum;
pub(crate) mod replicas;
mod report;
mod report_rate;
mod second_copy;
mod served_groups;
mod service_validation;
pub(crate) mod shutdown;
mod standby_hooks;
mod ties;
mod unfenced_takeover;
mod wanted_states;

pub(crate) use unfenced_takeover::{is_pair, other_node};

use crate::consensus::View;
use crate::data::data_report::{CheckRequest, Successor};
use crate::data::operation::{NEEDS_REBOOT, OpResult};
use crate::data::output::Output;
use crate::data::packet::{Report, RoleReport};
use crate::data::readiness::ReadinessReport;
use crate::data::replication::Progress;
use crate::env::Env;
use crate::execution::{ExecuteInput, ExecuteOutput, Executor};
use crate::outbox::Outbox;
use crate::types::id::{GroupId, OpId, ResourceId, ServiceId, Stamp};
use crate::types::time::{Span, Time};
use crate::watchdog::Watchdog;
use crm_collections::{SortedMap, SortedSet};
use needs::LocalNeeds;
use node_checks::NodeChecks;
use other_copies::OtherCopies;
use reannounce::Reannounce;
use replicas::ReplicaControllers;
use report_rate::ReportPace;
use shutdown::shutdown_wants_stop;
use standby_hooks::StandbyHookCalls;
use std::hash::{Hash, Hasher};
use unfenced_takeover::Silence;

/// The most services whose roles are remembered.
const ROLES_MAX: usize = 256;
/// The most rounds between the executor and the replica controllers after one input.
const ROUNDS_MAX: usize = 8;

#[derive(Clone)]
pub(crate) struct LocalGroups {
    executor: Executor,
    controllers: ReplicaControllers,
    checks: NodeChecks,
    hooks: StandbyHookCalls,
    reboot: reboot::LocalReboot,
    report: Report,
    report_pace: ReportPace,
    /// The roles that services hold here.
    roles: SortedMap<ServiceId, RoleReport>,
    /// The time that the shell has measured: see [`Report::devices_act`].
    devices_act: Span,
    /// This is the first daemon since the machine booted.
    first_since_boot: bool,
    /// This node leaves, and still has time to wait for other copies (R47).
    waits_for_copies: bool,
    /// The coordinator's last list of other nodes' copies of the groups that are granted to this
    /// node (R22). `None` until there is one.
    other_copies: Option<OtherCopies>,
    /// The grants under which this daemon was cleared to start the group or found it running, each
    /// by the version that began it. A later start under the same grant is a repair.
    established: SortedMap<GroupId, Stamp>,
    /// The record that ended the last maintenance, and when it was applied (R22).
    maintenance_ended: Option<(Stamp, Time)>,
    /// This node has no coordinator, and no reason to think that it has lost its grants (R23).
    repairs_alone: bool,
    reannounce: Reannounce,
    silence: Silence,
    needs: LocalNeeds,
    /// Groups whose failure on this node is in the applied record.
    failures_known: Vec<GroupId>,
    /// Groups whose restarts were forgotten here when the record last asked for it.
    forgotten: SortedSet<GroupId>,
    /// The coordinator's last list of the frozen groups that could leave this node (R45).
    successors: SortedMap<GroupId, Successor>,
    /// Why an agent has asked for a reboot. A later result does not withdraw the request.
    needs_reboot: Option<String>,
    wants_stale: bool,
    report_stale: bool,
}

/// The effects of the local groups on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    /// There is a new report, with these roles.
    RolesReported(SortedMap<ServiceId, RoleReport>),
}

impl LocalGroups {
    pub(crate) fn new(first_since_boot: bool) -> LocalGroups {
        LocalGroups {
            executor: Executor::new(first_since_boot),
            controllers: ReplicaControllers::default(),
            checks: NodeChecks::default(),
            hooks: StandbyHookCalls::default(),
            reboot: Default::default(),
            report: Report { number: 1, ..Report::default() },
            report_pace: ReportPace::default(),
            roles: SortedMap::new(),
            devices_act: Span::ZERO,
            first_since_boot,
            waits_for_copies: false,
            other_copies: None,
            established: SortedMap::new(),
            maintenance_ended: None,
            repairs_alone: false,
            reannounce: Reannounce::default(),
            silence: Silence::default(),
            needs: LocalNeeds::default(),
            failures_known: Vec::new(),
            forgotten: SortedSet::new(),
            successors: SortedMap::new(),
            needs_reboot: None,
            wants_stale: true,
            report_stale: false,
        }
    }

    /// Notes a change that affects which groups should run here. The next pass updates the
    /// executor.
    pub(crate) fn reconsider(&mut self) {
        self.wants_stale = true;
    }

    /// Notes a change that affects the report. The next pass rebuilds it.
    pub(crate) fn report_again(&mut self) {
        self.report_stale = true;
    }

    fn handle(&mut self, now: Time, input: ExecuteInput) {
        self.executor.handle(now, input);
        self.report_again();
    }

    /// Whether the executor needs new wanted states. While groups stop in order, each step
    /// of one may unblock the next.
    fn take_stale_wants(&mut self, stops_in_turn: bool) -> bool {
        std::mem::take(&mut self.wants_stale) || (self.report_stale && stops_in_turn)
    }

    fn take_stale_report(&mut self) -> bool {
        std::mem::take(&mut self.report_stale)
    }

    pub(crate) fn enable_readiness_checks(&mut self) {
        self.executor.enable_readiness_checks();
    }

    pub(crate) fn executor(&self) -> &Executor {
        &self.executor
    }

    /// This node's newest report.
    pub(crate) fn report(&self) -> &Report {
        &self.report
    }

    #[cfg(test)]
    pub(crate) fn report_mut(&mut self) -> &mut Report {
        &mut self.report
    }

    #[cfg(test)]
    pub(crate) fn executor_mut(&mut self) -> &mut Executor {
        &mut self.executor
    }

    pub(crate) fn progress(&self) -> SortedMap<ServiceId, Progress> {
        self.controllers.progress()
    }

    pub(crate) fn taken_groups(&self) -> Vec<GroupId> {
        self.silence.taken_groups()
    }

    /// Brings the executor up to date and carries out its requests.
    pub(crate) fn execute(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        findings: Option<&ReadinessReport>,
        out: &mut Outbox<Effect>,
    ) {
        self.update_repairs_alone(view, watchdog);
        self.announce_after_split(view);
        self.refresh_announcements(view);
        self.update_needs(view);
        self.work_on_groups(view, watchdog, out);
        // A controller answers some operations at once, and the executor then takes its next step.
        for _ in 0..ROUNDS_MAX {
            let needs_changed = self.update_needs(view);
            if !self.update_controllers(view, out) && !needs_changed {
                break;
            }
            self.work_on_groups(view, watchdog, out);
        }
        if self.take_stale_report() {
            self.refresh_report(view, watchdog, findings, out);
            self.run_standby_hooks(view, findings, out);
        }
    }

    fn work_on_groups(&mut self, view: View<'_>, watchdog: &Watchdog, out: &mut Outbox<Effect>) {
        let now = view.env.now;
        if self.take_stale_wants(shutdown_wants_stop(view)) {
            self.update_executor(view, watchdog, out);
        }
        if self.executor.deadline().is_some_and(|at| at <= now) {
            self.executor.wake(now);
            self.report_again();
        }

        while let Some(output) = self.executor.poll_output() {
            self.report_again();
            if self.controllers.takes(&output) {
                continue;
            }
            let output = match output {
                ExecuteOutput::Run(mut operation) => {
                    // A group's first check is queued before the executor has any facts about it.
                    operation.word.history = self.executor.data_history(&operation.group);
                    let successor = self.successors.get(&operation.group).copied();
                    operation.word.successor = successor.filter(|_| view.lease_holds());
                    Output::Run(operation)
                }
                ExecuteOutput::MoveStep(order) => Output::MoveStep(order),
                ExecuteOutput::Cancel { op } => Output::Cancel { op },
                ExecuteOutput::Unwatch { group, resource } => Output::Unwatch { group, resource },
                ExecuteOutput::StartCheck(order) => Output::StartCheck(order),
                ExecuteOutput::StopCheck { run } => Output::StopCheck { run },
                ExecuteOutput::Event(event) => Output::Event(event.node(&view.env.id)),
            };
            out.output(output);
        }
    }

    /// A service reports its role here, perhaps before the configuration that names it has arrived.
    pub(crate) fn on_role(&mut self, service: ServiceId, report: RoleReport) {
        if self.roles.len() >= ROLES_MAX && !self.roles.contains_key(&service) {
            return;
        }
        let report = self.checks.checked_role(&service, report);
        self.roles.insert(service, report);
        self.reconsider();
        self.report_again();
    }

    /// Whether everything is proved stopped here. Always false without a configuration.
    pub(crate) fn nothing_runs(&self, env: &Env) -> bool {
        env.config.is_some() && self.executor.everything_stopped()
    }

    pub(crate) fn is_first_since_boot(&self) -> bool {
        self.first_since_boot
    }

    pub(crate) fn on_finished(&mut self, env: &Env, op: OpId, result: OpResult) {
        if let Some(reason) = result.attributes.get(NEEDS_REBOOT) {
            self.needs_reboot.get_or_insert_with(|| reason.clone());
        }
        if !self.controllers.finished(op, &result) && !self.standby_hook_finished(op) {
            self.handle(env.now, ExecuteInput::Finished { op, result });
        }
    }

    pub(crate) fn on_changed(
        &mut self,
        env: &Env,
        group: GroupId,
        resource: ResourceId,
        what: String,
    ) {
        self.controllers.hint(&group, &resource);
        self.handle(env.now, ExecuteInput::Changed { group, resource, what });
    }

    /// The coordinator wants new checks of these groups' replicated data (R33).
    pub(crate) fn check_data(&mut self, env: &Env, requests: &SortedMap<GroupId, CheckRequest>) {
        self.executor.check_data(env.now, requests);
    }

    pub(crate) fn set_successors(&mut self, successors: &SortedMap<GroupId, Successor>) {
        self.successors.clone_from(successors);
    }

    pub(crate) fn needs_reboot(&self) -> Option<&String> {
        self.needs_reboot.as_ref()
    }

    pub(crate) fn deadline(&self, env: &Env) -> Option<Time> {
        [
            self.executor.deadline(),
            self.report_pace.deadline(),
            self.controllers.deadline(env.now),
            self.silence.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }
}

impl Hash for LocalGroups {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.executor, &self.controllers, &self.checks, &self.hooks, &self.silence).hash(state);
        (self.report_stale, self.wants_stale, &self.report, &self.roles, &self.needs).hash(state);
        (&self.failures_known, &self.forgotten, &self.successors, &self.needs_reboot).hash(state);
        (&self.other_copies, &self.established, self.repairs_alone).hash(state);
    }
}
