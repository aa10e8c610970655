//! A new definition of a group that may be running.
//!
//! A change that needs no restart applies at once. Otherwise the resources from the first
//! difference on are stopped by their old definition and started by the new one.

use super::progress::Clearance;
use super::validation::EditRules;
use crate::data::operation::Action;
use crate::data::packet::GroupPhase;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::ExecuteOutput;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, ResourceState};
use crate::model::{Group, Resource};
use crate::types::backoff::Backoff;
use crate::types::time::Time;
use std::sync::Arc;

impl GroupState {
    /// Takes a new definition. Changes that need no restart apply at once, and the others wait for
    /// [`Self::finish_restart`].
    pub(crate) fn define(&mut self, now: Time, group: &Group, outputs: &mut Outputs) {
        let is_changed = !self.definition().eq(&group.resources);
        if is_changed {
            // Failures of the old definition do not count against the new one.
            outputs.failures.retain(|it| it.group != self.id || !it.kind.ends_with_definition());
            (self.gave_up, self.retry) = (None, Backoff::default());
            self.restarted.clear();
            self.crashes = 0;
        }

        self.retiring = false;
        self.restart = group.restart;
        self.on_disk_error = group.on_disk_error;
        self.follow.clone_from(&group.follow);
        for resource in &mut self.resources {
            let same = group.resources.iter().find(|new| resource.spec.is_same_thing(new));
            if let Some(new) = same.filter(|new| **new != *resource.spec) {
                resource.check.is_unproven |= new.check != resource.spec.check && resource.is_up();
                resource.spec = Arc::new(new.clone());
                resource.next_check = resource.next_check.min(now + resource.interval());
            }
        }

        if !is_changed && self.edit.withdrawal().is_some() {
            return;
        }
        let same = group.keeps(self.resources.iter().map(|resource| resource.spec.as_ref()));
        let only_appends = same == self.resources.len() && same < group.resources.len();
        if self.announced == GroupPhase::Running && only_appends {
            self.edit.begin_extension(same);
        }

        // While hundreds of groups restart, each record brings the same definitions again.
        let waiting = self.edit.incoming().filter(|incoming| incoming.from == same);
        if waiting
            .is_some_and(|it| it.resources.iter().map(Arc::as_ref).eq(&group.resources[same..]))
        {
            return;
        }
        self.replace_from(same, &group.resources);
    }

    pub(crate) fn replace_from(&mut self, from: usize, new: &[Resource]) {
        let had_edit = self.edit.incoming().is_some();
        self.edit.begin(from, self.resources.len(), new);
        if had_edit || self.edit.incoming().is_some() {
            self.validation = Default::default();
        }
    }

    /// A new daemon instance checks the resources of both definitions. If the earlier one runs
    /// completely, the edit may have been waiting for a readiness check, and must do so again.
    pub(crate) fn resume_edit(&mut self, rules: &EditRules) {
        let Some(earlier) = self.edit.take_recalled() else { return };
        let is_earlier =
            |it: &ResourceState| earlier.resources.iter().any(|old| old.is_same_thing(&it.spec));
        let new = Vec::from_iter(self.definition().cloned());
        if (rules.protects(&self.id) || new.iter().any(|it| it.options.validate.is_some()))
            && self.resources.iter().all(|it| it.is_up() || !is_earlier(it))
        {
            self.resources.retain(|it| is_earlier(it) || !it.is_stopped() || it.is_changing());
            let both = self.resources.iter().zip(&new);
            let same = both.take_while(|(old, new)| old.spec.is_same_thing(new)).count();
            self.replace_from(same, &new);
        }
    }

    /// The resources of the newest definition.
    pub(crate) fn definition(&self) -> impl Iterator<Item = &Resource> {
        let kept = self.edit.incoming().map_or(usize::MAX, |incoming| incoming.from);
        let kept = self.resources.iter().take(kept).map(|resource| &resource.spec);
        kept.chain(self.edit.incoming().into_iter().flat_map(|it| &it.resources)).map(Arc::as_ref)
    }

    /// Continues under the name of `new`, which has the resources of the newest definition.
    pub(crate) fn rename(&mut self, now: Time, new: &Group, outputs: &mut Outputs) {
        let old = std::mem::replace(&mut self.id, new.id.clone());
        for resource in &mut self.resources {
            // The next status check sets the watches up again.
            outputs.unwatch(&old, &resource.spec.id);
            resource.next_check = now;
        }
        let kept = self.edit.incoming().map_or(usize::MAX, |it| it.from);
        for (resource, spec) in self.resources.iter_mut().zip(&new.resources).take(kept) {
            resource.spec = Arc::new(spec.clone());
        }

        for failure in outputs.failures.iter_mut().filter(|failure| failure.group == old) {
            failure.group = new.id.clone();
        }
        if self.announced == GroupPhase::Running {
            outputs.event(EventData::GroupAdopted { group: new.id.clone() });
        }
    }

    /// Installs the new definition, once everything that had to stop has stopped.
    pub(crate) fn finish_restart(&mut self, now: Time, outputs: &mut Outputs) {
        self.restarts.finish();
        if self.edit.clearance() == Some(Clearance::Withdrawing) {
            return self.end_withdrawal(outputs);
        }

        let Some(incoming) = self.edit.install() else { return };
        let mut old = self.resources.split_off(incoming.from);
        let new_until =
            incoming.withdrawable_until(now, &old).filter(|_| self.edit.may_be_withdrawn());
        for spec in incoming.resources {
            let known = old.iter().position(|resource| resource.spec.is_same_thing(&spec));
            let state = match known {
                Some(i) => ResourceState { spec, ..old.remove(i) },
                // This one has not been checked, and unknown never counts as stopped.
                None => ResourceState { new_until, ..ResourceState::unknown(now, spec) },
            };
            self.resources.push(state);
        }
        if old.is_empty() {
            return;
        }
        for gone in &old {
            outputs.unwatch(&self.id, &gone.spec.id);
        }
        self.recheck_kept(now, incoming.from, &old, outputs);
    }

    /// Checks the kept resources again after an edit has stopped others, so that nothing starts on
    /// top of a stopped resource (I2).
    ///
    /// A stopped resource may be the same object as a kept one, under another definition or name.
    /// For example, a mount with other options is the same mount. If the definitions show such a
    /// match, it is no failure to find the kept resource stopped. An open `status` is cancelled,
    /// because it may have begun before the stop.
    fn recheck_kept(
        &mut self,
        now: Time,
        kept: usize,
        gone: &[ResourceState],
        outputs: &mut Outputs,
    ) {
        for resource in self.resources.iter_mut().take(kept) {
            if let Some(open) = resource.open.as_mut().filter(|open| open.action == Action::Status)
                && !std::mem::replace(&mut open.cancelled, true)
            {
                outputs.queue.push_back(ExecuteOutput::Cancel { op: open.op });
            }
            let own = &resource.spec;
            let stopped_with_it =
                gone.iter().any(|gone| gone.spec.id == own.id || gone.spec.clashes_with(own));
            let undecided = resource.response == FailureResponse::Undecided;
            match resource.phase {
                ResourcePhase::Running if !stopped_with_it => resource.unclear.suspect_stop(),
                ResourcePhase::Running | ResourcePhase::Unknown => {
                    resource.set(ResourcePhase::Unknown, None);
                }
                ResourcePhase::Failed if undecided && stopped_with_it => {
                    resource.set(ResourcePhase::Unknown, None);
                }
                _ => continue,
            }
            resource.next_check = now;
        }
    }
}
