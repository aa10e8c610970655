//! The checks that run on this node whatever it owns: the named checks, and those of observed
//! services.

use super::{Effect, LocalGroups};
use crate::data::checks::{CheckOrder, CheckRun, CheckSubject, Health, LastProbe};
use crate::data::output::Output;
use crate::data::packet::RoleReport;
use crate::data::status::event::{Event, EventData};
use crate::env::Env;
use crate::execution::ExecuteInput;
use crate::model::{Check, Cluster};
use crate::outbox::Outbox;
use crate::types::hashing::hash_by;
use crate::types::id::{CheckId, ServiceId};
use crate::types::time::Time;
use crm_collections::SortedMap;
use std::sync::Arc;

/// The numbers of these checks begin here, far above those of the executor.
const FIRST_RUN: u64 = 1 << 61;
/// The attribute of a role report that says why the check withholds the role.
pub(crate) const CHECK_ATTRIBUTE: &str = "health_check";

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeChecks {
    running: SortedMap<CheckSubject, Running>,
    runs: u64,
    /// The roles of checked services as their agents report them.
    roles: SortedMap<ServiceId, RoleReport>,
}

hash_by!(NodeChecks: running roles; without runs);

#[derive(Clone, Debug)]
struct Running {
    run: CheckRun,
    check: Arc<Check>,
    health: Health,
    /// The last probe failed, but fewer than `fall` in a row have.
    wavering: bool,
    /// Of `Passing` and `Failing`, the check was `Failing` most recently.
    failed: bool,
    /// The coordinator's last request for a probe that was passed to the shell, and the last
    /// request that the shell has answered.
    requested: Option<Time>,
    reprobed: Option<Time>,
}

hash_by!(Running: health wavering failed requested reprobed; without run check);

impl NodeChecks {
    /// The verdicts of the named checks on this node, and whether each is wavering.
    pub(crate) fn named(&self) -> impl Iterator<Item = (&CheckId, &Health, bool)> {
        self.running.iter().filter_map(|(subject, running)| match subject {
            CheckSubject::Named(id) => Some((id, &running.health, running.wavering)),
            _ => None,
        })
    }

    /// Whether the check passes, and has answered the last request for a probe. A check that was
    /// failing is not asked, and passes only by later probes.
    pub(super) fn passes_anew(&self, id: &CheckId) -> bool {
        let running = self.running.get(&CheckSubject::Named(id.clone()));
        running
            .is_some_and(|it| it.health.is_passing() && !it.wavering && it.reprobed == it.requested)
    }

    /// See [`crate::data::packet::Report::reprobed`].
    pub(crate) fn reprobed(&self) -> SortedMap<String, Time> {
        let answered = self.running.iter().filter_map(|(subject, running)| match subject {
            CheckSubject::Named(id) => Some((id.to_string(), running.reprobed?)),
            _ => None,
        });
        answered.collect()
    }

    /// The role that counts: a service whose check fails holds none. While the check cannot be run,
    /// its last verdict stands.
    pub(crate) fn checked_role(&mut self, service: &ServiceId, mut role: RoleReport) -> RoleReport {
        let Some(running) = self.running.get(&CheckSubject::Service(service.clone())) else {
            return role;
        };
        self.roles.insert(service.clone(), role.clone());
        if running.failed {
            role.role = None;
        }
        if !matches!(running.health, Health::Passing | Health::Pending) {
            role.attributes.insert(CHECK_ATTRIBUTE.to_owned(), running.health.to_string());
        }
        role
    }
}

impl LocalGroups {
    /// Starts and stops checks to match a configuration. One that has not changed keeps running.
    pub(crate) fn configure_checks(
        &mut self,
        env: &Env,
        cluster: &Cluster,
        out: &mut Outbox<Effect>,
    ) {
        let mut wanted = SortedMap::new();
        if cluster.node(&env.id).is_some() {
            for named in &cluster.checks {
                wanted.insert(CheckSubject::Named(named.id.clone()), &named.check);
            }
            for service in cluster.services.iter().filter(|it| it.is_observed_on(&env.id)) {
                let subject = CheckSubject::Service(service.id.clone());
                wanted.extend(service.check.as_ref().map(|check| (subject, check)));
            }
        }

        let checks = &mut self.checks;
        let mut before = std::mem::take(&mut checks.running);
        let mut changed = false;
        for (subject, check) in wanted {
            if let Some(old) = before.get(&subject).filter(|old| old.check == *check).cloned() {
                before.remove(&subject);
                checks.running.insert(subject, old);
                continue;
            }
            checks.runs += 1;
            let (run, check) = (CheckRun(FIRST_RUN + checks.runs), check.clone());
            let failed = before.get(&subject).is_some_and(|old| old.failed);
            let running = Running {
                run,
                check: check.clone(),
                health: Health::Pending,
                wavering: false,
                failed,
                requested: None,
                reprobed: None,
            };
            checks.running.insert(subject.clone(), running);
            let order = CheckOrder { run, subject, check, starting: false };
            out.output(Output::StartCheck(Box::new(order)));
            changed = true;
        }

        for (subject, old) in before {
            out.output(Output::StopCheck { run: old.run });
            self.review_role(&subject);
            changed = true;
        }
        if changed {
            self.reconsider();
            self.report_again();
        }
    }

    pub(crate) fn on_checked(
        &mut self,
        env: &Env,
        run: CheckRun,
        health: Health,
        last: LastProbe,
        out: &mut Outbox<Effect>,
    ) {
        let mut all = self.checks.running.iter_mut();
        let Some((subject, running)) = all.find(|(_, running)| running.run == run) else {
            self.executor.note_probe(env.now, run, last);
            let input = ExecuteInput::Checked { run, health };
            return self.handle(env.now, input);
        };

        let subject = subject.clone();
        running.wavering = last != LastProbe::Settled;
        let before = std::mem::replace(&mut running.health, health.clone());
        let check = match &subject {
            CheckSubject::Named(id) => format!("check {id}"),
            CheckSubject::Service(id) => format!("the check of service {id}"),
            CheckSubject::Resource { resource, .. } => format!("the check of {resource}"),
        };

        let check = format!("{check} ({})", running.check.probe);
        let event = match &health {
            Health::Passing if before.is_passing() => None,
            Health::Passing if before == Health::Pending && !running.failed => None,
            Health::Passing => Some(EventData::CheckPassed { check }),
            Health::Failing(_) if before.is_failing() => None,
            Health::Failing(why) => Some(EventData::CheckFailed { check, reason: why.to_string() }),
            Health::Unknown { reason } => {
                Some(EventData::CheckUnknown { check, reason: reason.clone() })
            }
            Health::Pending => None,
        };

        running.failed = health.is_failing() || (running.failed && !health.is_passing());
        if let Some(event) = event {
            out.event(Event::from(event).node(&env.id));
        }

        self.review_role(&subject);
        self.reconsider();
        self.report_again();
    }

    /// Orders the probes that the coordinator requests, each once. A check that does not pass has
    /// nothing to confirm.
    pub(crate) fn reprobe(&mut self, requests: &SortedMap<String, Time>, out: &mut Outbox<Effect>) {
        for (name, &request) in requests {
            let subject = CheckSubject::Named(CheckId::new(name));
            if let Some(running) = self.checks.running.get_mut(&subject)
                && running.health.is_passing()
                && running.requested.replace(request) != Some(request)
            {
                out.output(Output::Reprobe { run: running.run, request });
            }
        }
    }

    pub(crate) fn on_reprobed(&mut self, run: CheckRun, request: Time) {
        if let Some(running) = self.checks.running.values_mut().find(|it| it.run == run) {
            running.reprobed = Some(request);
            self.report_again();
        }
    }

    /// Applies the present verdict to the role that the service's agent reported last.
    fn review_role(&mut self, subject: &CheckSubject) {
        let CheckSubject::Service(service) = subject else { return };
        let reported = self.checks.roles.remove(service);
        if let Some(report) = reported.or_else(|| self.roles.get(service).cloned()) {
            self.on_role(service.clone(), report);
        }
    }
}
