//! Work that goes from node to node: the rollout or restart of a service, and `crm reboot`.
//!
//! Each step is in the record, so a run outlives its command and a change of the coordinator. This
//! folder writes `rollouts`, `reboot` and the intents `rolling` and `standby`. When a primary gets
//! its new definition, the old one goes into `retired`.

mod copy_states;
mod groups_under_way;
mod reboot;
mod rolling_restart;
mod rollout;
mod trial;

pub(crate) use reboot::{begin_step, dismiss, why_indispensable};
pub(crate) use rolling_restart::restart_order;
pub(crate) use rollout::{end_rollouts, needs_no_restart, update_node};
pub(crate) use trial::{SHORT_TRIAL, TRIAL, trial};

use crate::data::record::Record;
use crate::outbox::Outbox;
use crate::placement::{NodeSituation, Placement};
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedMap;
use reboot::StepWatch;
use rollout::RolloutWait;

/// The timers of the runs. A new coordinator begins them anew.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Runs {
    rollouts: SortedMap<GroupId, RolloutWait>,
    /// The crashes on each node at the time when a rollout chose the next healthy copy.
    passed_trials: SortedMap<GroupId, SortedMap<NodeId, u32>>,
    /// When the restarts of services stop waiting for the groups that are under way.
    awaits_groups_until: Option<Time>,
    reboot: StepWatch,
}

impl Runs {
    /// Takes the restarts of services one step further. A rollout comes last, because it begins
    /// the next node's restart when the previous one has ended.
    pub(crate) fn advance_services(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
        placement: &Placement,
        wake_up: &mut WakeUp,
        out: &mut Outbox<Effect>,
    ) {
        let awaits_groups = self.awaits_groups(scene.now(), next, placement, wake_up);
        self.recheck_trials(scene, next, nodes);
        rolling_restart::advance_restarts(scene, next, nodes, placement, awaits_groups, out);
        self.advance_rollouts(scene, next, nodes, awaits_groups, wake_up);
    }
}
