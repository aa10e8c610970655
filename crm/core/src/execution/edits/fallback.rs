//! Starts a group by the last definition that ran, while its edit waits (R42).
//!
//! The group is then in the same state as on its previous owner: it works, and the edit goes ahead
//! as soon as its checks pass on this node.

use super::progress::Clearance;
use crate::data::status::ResourcePhase;
use crate::execution::Want;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::ResourceState;
use crate::model::{Group, Resource};
use crate::types::time::Time;
use std::sync::Arc;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Fallback {
    /// The last definition that ran, if the record has one.
    pub(crate) definition: Option<Arc<Group>>,
    stage: Stage,
}

/// A group that has started by the new definition does not fall back under the same grant, because
/// the coordinator may then give its old resources to other groups (I1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Stage {
    /// The group has not started under its present grant.
    #[default]
    Possible,
    /// The group is starting by the earlier definition.
    Starting,
    /// The group has started by one of the definitions, or the earlier one has failed.
    Over,
}

impl Fallback {
    /// Whether the group is starting by the earlier definition. The checks of the edit wait
    /// meanwhile, because they may need the group's storage.
    pub(crate) fn is_starting(&self) -> bool {
        self.stage == Stage::Starting
    }
}

impl GroupState {
    /// Whether the choice between the new and the earlier definition has yet to be made.
    pub(crate) fn awaits_fallback(&self) -> bool {
        self.fallback.definition.is_some()
            && self.fallback.stage == Stage::Possible
            && self.want != Want::Stop
    }

    pub(crate) fn review_fallback(&mut self, now: Time, outputs: &mut Outputs) {
        let has_edit = self.edit.incoming().is_some();
        if self.want == Want::Stop || (self.goal() == Want::Stop && has_edit) {
            self.fallback.stage = Stage::Possible;
        } else if self.resources.iter().all(ResourceState::is_up)
            || (self.fallback.is_starting() && !has_edit)
        {
            self.fallback.stage = Stage::Over;
        }

        if self.awaits_fallback() && self.goal() == Want::Run && !self.maintenance && !has_edit {
            self.fall_back(now, outputs);
        }
    }

    /// Replaces the new resources with the earlier ones, once it is known that none of them runs.
    fn fall_back(&mut self, now: Time, outputs: &mut Outputs) {
        let Some(earlier) = self.fallback.definition.clone() else { return };
        let from = earlier.keeps(self.definition());
        let is_unknown = self.resources[from..].iter().any(|it| it.phase == ResourcePhase::Unknown);
        if is_unknown || !self.all_idle_from(from) {
            return;
        }
        if !self.all_stopped_from(from) {
            self.fallback.stage = Stage::Over;
            return;
        }

        // The record has no health checks, so unchanged resources come from the configuration.
        let new = Vec::from_iter(self.definition().cloned());
        let complete =
            |old: &Resource| new.iter().find(|it| it.is_same_thing(old)).unwrap_or(old).clone();
        let resources = Vec::from_iter(earlier.resources.iter().map(complete));
        self.edit.begin(from, self.resources.len(), &resources);
        self.finish_restart(now, outputs);

        self.replace_from(from, &new);
        self.edit.decide(Clearance::Awaited);
        self.edit.allow_withdrawal(true);
        self.fallback.stage = Stage::Starting;
    }

    /// Lets the edit go ahead if it replaces the resource that has failed to start. That failure
    /// says nothing about the new definition.
    pub(crate) fn yield_to_edit(&mut self, failed: usize) -> bool {
        let spec = &self.resources[failed].spec;
        let is_replaced = self.definition().all(|new| !new.is_same_thing(spec));
        let is_due = self.fallback.is_starting() || self.edit.clearance() == Some(Clearance::Given);
        if !is_due || !is_replaced {
            return false;
        }
        self.fallback.stage = Stage::Over;
        self.edit.decide(Clearance::Given);
        true
    }
}
