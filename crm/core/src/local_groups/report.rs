//! Makes this node's report, and sends it to the coordinator.

use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::packet::{Message, Report, RoleReport};
use crate::data::readiness::ReadinessReport;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::types::id::ServiceId;
use crate::types::time::Span;
use crate::watchdog::Watchdog;
use crm_collections::SortedMap;

impl LocalGroups {
    /// Makes a new report when anything in it changed.
    pub(super) fn refresh_report(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        findings: Option<&ReadinessReport>,
        out: &mut Outbox<Effect>,
    ) {
        // A node that cannot read the newest record reports that it has applied none, like a daemon
        // that has just started. It is given nothing new, and its reports prove no stop.
        let applied = view.applied().filter(|_| view.unreadable_config().is_none());
        let report = Report {
            applied: applied.map(|o| o.record.stamp).unwrap_or_default(),
            number: self.report.number,
            groups: match &view.env.config {
                Some(cluster) => self.executor.reports_with_data(cluster, &view.env.id),
                None => self.executor.reports(),
            },
            services: self.configured_roles(view.env),
            needs: self.needs.reports.clone(),
            reprobed: self.checks.reprobed(),
            armed: watchdog.armed_times(view),
            leaving: view.members.is_leaving(),
            eligible: self.executor.eligibility(),
            failures: self.executor.failures().to_vec(),
            devices_act: self.devices_act,
            copies: self.controllers.copies().clone(),
            readiness: findings.cloned(),
            refuses: view.refused_epoch(),
            reboot: self.reboot.report(view),
            is_updating: self.reboot.is_updating(),
            is_first_since_boot: self.first_since_boot,
            waits_for_copies: self.waits_for_copies,
        };
        if report == self.report {
            return;
        }
        self.report_stopped_copies(view, findings, &report, out);
        out.push(Effect::RolesReported(report.services.clone()));
        self.report = Report { number: report.number + 1, ..report };

        self.update_established(view);
        self.report_pace.owe();
    }

    fn configured_roles(&self, env: &Env) -> SortedMap<ServiceId, RoleReport> {
        let Some(cluster) = &env.config else { return SortedMap::new() };
        let roles = self.roles.iter().filter(|(service, _)| cluster.service(service).is_some());
        roles.map(|(service, report)| (service.clone(), report.clone())).collect()
    }

    fn send_report(&self, view: View<'_>, out: &mut Outbox<Effect>) {
        if let Some(leader) = view.live_leader().map(|leader| leader.node.clone()) {
            let report = Box::new(self.report.clone());
            out.send(&leader, Message::Report(report));
        }
    }

    pub(crate) fn resend_report(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        self.recheck_copies(view);
        let lacks =
            view.live_leader().is_some_and(|leader| leader.report_seen < self.report.number);
        if lacks {
            self.send_report(view, out);
        }
    }

    /// Sends the new report if the pause after the last one is over. Returns whether the report was
    /// sent.
    pub(crate) fn publish_report(&mut self, view: View<'_>, out: &mut Outbox<Effect>) -> bool {
        let is_due = self.report_pace.take(view.env.now, self.report.groups.len());
        if is_due {
            self.send_report(view, out);
        }
        is_due
    }

    pub(crate) fn on_devices_measured(&mut self, within: Span) {
        self.devices_act = within;
        self.report_again();
    }
}
