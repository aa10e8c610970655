//! R42: after an edit on probation, whatever was served is served again.

use super::{Judged, NO_HARM, REVERT, Step};
use crate::random_operator::draft::{Draft, Unit};
use crm_core::data::preview::{Impact, Preview};

impl Step<'_> {
    /// `is_harmless`: it needs no stop to find the edit wrong. `is_stuck`: an operator could not
    /// apply the previous configuration either.
    pub(crate) fn judge_probation(
        &self,
        edit: &Draft,
        preview: &Preview,
        is_harmless: bool,
        is_stuck: bool,
    ) -> Judged {
        let is_reverted = self.after.draft != *edit;
        let fault = self.has_fault.then_some("a machine failed during the step");
        if is_reverted {
            let takes_down = preview.groups.iter().any(|it| {
                matches!(it.effect, Impact::Stops | Impact::StaysDown) || it.risk.is_some()
            });
            let is_deferred = preview.services.iter().any(|it| it.effect == Impact::Deferred);
            let has_cause = edit.units().any(Unit::is_broken) || takes_down || is_deferred;
            self.ensure(REVERT, has_cause, fault, format_args!("{preview:?}"))?;
            self.judge_result()?;
        }

        for old in self.healthy_groups() {
            if is_harmless {
                self.ensure(
                    NO_HARM,
                    !self.was_stopped(old),
                    fault,
                    format_args!("{} was stopped for a slip", old.name),
                )?;
            }
            let Some(new) = self.after.draft.unit(old.id).filter(|_| !is_reverted) else {
                continue;
            };
            let lacked_uplink = old.needs_uplink && self.before.place(old) == self.before.bad_link;
            let excuse = (is_stuck && self.forbids_revert())
                .then_some("a revert would remove a node that is in use, or lose a stale mark")
                .or(lacked_uplink.then_some("it had no uplink before the edit"))
                .or(fault.filter(|_| !self.is_affected(new) && !self.after.can_run(new)));
            self.ensure(
                REVERT,
                self.after.place(new).is_some(),
                excuse,
                format_args!("{} is down", new.name),
            )?;
        }
        Ok(())
    }

    /// Whether the edit has changed the nodes, the group, or something that it depends on.
    fn is_affected(&self, group: &Unit) -> bool {
        let (before, after) = (&self.before.draft, &self.after.draft);
        before.nodes() != after.nodes()
            || self.influences(group).iter().any(|it| before.unit(it.id) != after.unit(it.id))
    }

    /// Whether the edit has added a node, or has changed a group that now has a stale copy.
    fn forbids_revert(&self) -> bool {
        let (before, after) = (&self.before.draft, self.after);
        let has_new_node = after.draft.nodes().len() > before.nodes().len();
        let mut marked = after.status.groups.iter().filter(|group| !group.stale_marks.is_empty());
        has_new_node
            || marked.any(|group| {
                let find = |draft: &Draft| {
                    let unit = draft.placed().find(|unit| unit.name == group.id.as_str());
                    unit.cloned()
                };
                find(before) != find(&after.draft)
            })
    }
}
