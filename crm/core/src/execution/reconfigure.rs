//! A new definition of a group that may be running.
//!
//! A change that needs no restart applies at once. Otherwise the resources from the first
//! difference on are stopped by their old definition and started by the new one.

use super::ExecuteOutput;
use super::group::{GroupState, Incoming};
use super::outputs::Outputs;
use super::resource::{FailureResponse, ResourceState};
use crate::data::operation::Action;
use crate::data::status::ResourcePhase;
use crate::model::{Group, Resource};
use crate::types::time::Time;
use std::sync::Arc;

impl GroupState {
    /// Takes a new definition, now as far as possible, the rest when it may (see [`Self::land`]).
    pub(super) fn define(&mut self, now: Time, group: &Group) {
        self.retiring = false;
        self.restart = group.restart;
        self.on_disk_error = group.on_disk_error;
        for resource in &mut self.resources {
            let same = group.resources.iter().find(|new| resource.spec.is_same_thing(new));
            if let Some(new) = same.filter(|new| **new != *resource.spec) {
                resource.spec = Arc::new(new.clone());
                resource.look_at = resource.look_at.min(now + resource.interval());
            }
        }
        let pairs = self.resources.iter().zip(&group.resources);
        let kept = |(old, new): &(&ResourceState, &Resource)| old.spec.is_same_thing(new);
        let same = pairs.take_while(kept).count();
        // While hundreds of groups restart, each record brings the same definitions again.
        let waiting = self.incoming.as_ref().filter(|incoming| incoming.from == same);
        if waiting
            .is_some_and(|it| it.resources.iter().map(Arc::as_ref).eq(&group.resources[same..]))
        {
            return;
        }
        self.incoming = (same < self.resources.len().max(group.resources.len())).then(|| {
            let resources = group.resources[same..].iter().cloned().map(Arc::new).collect();
            Incoming { from: same, resources }
        });
    }

    /// Installs the new definition, once everything that had to stop has stopped.
    pub(super) fn land(&mut self, now: Time, duties: &mut Outputs) {
        if let Some(counter) = self.restart_to.take() {
            self.restarts_done = counter;
        }
        let Some(incoming) = self.incoming.take() else { return };
        let mut old = self.resources.split_off(incoming.from);
        for spec in incoming.resources {
            let known = old.iter().position(|resource| resource.spec.is_same_thing(&spec));
            let state = match known {
                Some(i) => ResourceState { spec, ..old.remove(i) },
                // This one has not been checked, and unknown never counts as stopped.
                None => ResourceState::unknown(now, spec),
            };
            self.resources.push(state);
        }
        if old.is_empty() {
            return;
        }
        for gone in &old {
            duties.unwatch(&self.id, &gone.spec.id);
        }
        self.doubt(now, incoming.from, &old, duties);
    }

    /// I2: a stopped resource may be the same thing as a kept one, under another definition or
    /// name. For example, a mount with other options is the same mount. So the executor checks each
    /// kept resource before it starts anything on it. Finding it stopped is no failure if the
    /// definitions show that it was stopped this way. A `status` call that is already open does not
    /// count.
    fn doubt(&mut self, now: Time, kept: usize, gone: &[ResourceState], duties: &mut Outputs) {
        for resource in self.resources.iter_mut().take(kept) {
            if let Some(open) = resource.open.as_mut().filter(|open| open.action == Action::Status)
                && !std::mem::replace(&mut open.cancelled, true)
            {
                duties.outputs.push_back(ExecuteOutput::Cancel { op: open.op });
            }
            let own = &resource.spec;
            let stopped_with_it =
                gone.iter().any(|gone| gone.spec.id == own.id || gone.spec.clashes_with(own));
            let undecided = resource.verdict == FailureResponse::Open;
            match resource.phase {
                ResourcePhase::Running if !stopped_with_it => resource.unsure = true,
                ResourcePhase::Running | ResourcePhase::Unknown => {
                    resource.set(ResourcePhase::Unknown, None);
                }
                ResourcePhase::Failed if undecided && stopped_with_it => {
                    resource.set(ResourcePhase::Unknown, None);
                }
                _ => continue,
            }
            resource.look_at = now;
        }
    }
}
