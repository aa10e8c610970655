//! Has the update and the reboot command run when it is this node's turn (R44).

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
    /// The term in which such a step was last seen, and the end of the wait.
    review: Option<(Epoch, Time)>,
}

impl LocalReboot {
    fn is_reviewed(&mut self, now: Time, step: Stamp, term: Epoch) -> bool {
        self.review.take_if(|(epoch, _)| *epoch != term);
        step.epoch == term || self.review.get_or_insert((term, now + REVIEW)).1 <= now
    }

    pub(super) fn report(&self, view: View<'_>) -> Option<Box<RebootReport>> {
        view.applied()?.record.reboot.as_ref()?;
        (!self.report.boot_id.is_empty()).then(|| Box::new(self.report.clone()))
    }
}

impl LocalGroups {
    pub(crate) fn set_boot_id(&mut self, id: String) {
        self.reboot.report.boot_id = id;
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
        }
    }

    pub(crate) fn on_reboot_command_ended(&mut self, since: Stamp, error: Option<String>) {
        if self.reboot.ordered == Some(since) {
            (self.reboot.report.ended, self.reboot.report.error) = (Some(since), error);
            self.report_again();
        }
    }
}
