//! Orders the update and the reboot command when it is this node's turn (R44).

use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::output::Output;
use crate::data::reboot::{RebootOrder, RebootReport, RebootStep};
use crate::outbox::Outbox;
use crate::types::id::{Epoch, Stamp};
use crate::types::time::{Span, Time};

/// A step of an earlier term may have been decided just before a node failed. The new coordinator
/// gets this long to end the run.
const REVIEW: Span = Span::secs(3);

#[derive(Clone, Debug, Default)]
pub(super) struct LocalReboot {
    report: RebootReport,
    ordered: Option<Stamp>,
    is_updating: bool,
    /// The term in which such a step was last seen, and the end of the wait.
    review: Option<(Epoch, Time)>,
}

impl LocalReboot {
    fn is_reviewed(&mut self, now: Time, step: Stamp, term: Epoch) -> bool {
        self.review.take_if(|(epoch, _)| *epoch != term);
        step.epoch == term || self.review.get_or_insert((term, now + REVIEW)).1 <= now
    }

    pub(super) fn is_updating(&self) -> bool {
        self.is_updating
    }

    pub(super) fn report(&self, view: View<'_>) -> Option<Box<RebootReport>> {
        view.applied()?.record.reboot.as_ref().filter(|run| !run.is_dismissed)?;
        (!self.report.boot_id.is_empty()).then(|| Box::new(self.report.clone()))
    }
}

impl LocalGroups {
    pub(crate) fn set_boot_id(&mut self, id: String) {
        self.reboot.report.boot_id = id;
    }

    pub(crate) fn set_updating(&mut self, is_updating: bool) {
        self.reboot.is_updating = is_updating;
        self.report_again();
    }

    /// Whether this node is updating, or has been ordered to reboot. Such a node takes no group
    /// over.
    pub(crate) fn is_out_of_service(&self, view: View<'_>) -> bool {
        let run = view.record().and_then(|record| record.reboot.as_ref());
        let goes_down = run.is_some_and(|run| {
            run.step == RebootStep::Rebooting && self.reboot.ordered == Some(run.since)
        });
        self.reboot.is_updating || goes_down
    }

    /// Whether this node ignores its standby state. It does so if no operator has asked for the
    /// standby, and the peer cannot end it.
    pub(super) fn ignores_standby(&self, view: View<'_>) -> bool {
        let run = view.record().and_then(|record| record.reboot.as_ref());
        run.is_some_and(|run| run.owns_standby_of(&view.env.id))
            && !view.lease_holds()
            && !view.peers().values().any(|peer| peer.alive)
            && !self.is_out_of_service(view)
    }

    pub(crate) fn run_reboot_command(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        let Some((applied, run)) =
            view.applied().and_then(|it| Some((it, it.record.reboot.as_ref()?)))
        else {
            return;
        };
        let settings = &applied.cluster.planned.reboot;
        let command = match run.step {
            RebootStep::Updating => settings.update.as_deref().unwrap_or_default(),
            RebootStep::Rebooting => &settings.command,
            _ => return,
        };

        let is_due = run.node() == Some(&view.env.id) && run.boot_id == self.reboot.report.boot_id;
        // A newer record may have ended the run.
        let is_informed = view.lease_holds() && applied.record.stamp == view.stamp();
        let is_idle = self.nothing_runs(view.env) && self.services_are_at_rest();
        if is_due
            && is_informed
            && is_idle
            && self.reboot.is_reviewed(view.env.now, run.since, applied.record.stamp.epoch)
            && self.reboot.ordered.replace(run.since) != Some(run.since)
        {
            let order =
                RebootOrder { since: run.since, step: run.step, command: command.to_owned() };
            out.output(Output::Reboot(Box::new(order)));
            if run.step == RebootStep::Updating {
                self.set_updating(true);
            }
        }
    }

    pub(crate) fn on_reboot_command_ended(&mut self, since: Stamp, error: Option<String>) {
        if self.reboot.ordered == Some(since) {
            (self.reboot.report.ended, self.reboot.report.error) = (Some(since), error);
            self.set_updating(false);
        }
    }
}
