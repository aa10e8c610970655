//! Starts, stops and moves groups: turns placement's answer into safe changes of the grants.
//!
//! This folder writes `grants` and `moves` in the record. It also ends the `pins` of migrations,
//! counts failbacks in `ledgers`, and lists the finished moves in `reboot`.

mod adoption;
mod decisions;
mod evidence;
mod failback;
mod given_up_moves;
mod grants;
mod move_checks;
mod planned_moves;
mod stop_proof;

pub(crate) use grants::{Nodes, reconcile_taken};
pub(crate) use move_checks::check_own_moves;
pub(crate) use stop_proof::{MayRun, may_run, owner_is_proved_off};

use crate::data::record::Record;
use crate::data::status::Decision;
use crate::data::status::event::GrantChange;
use crate::placement::Placement;
use crate::planning::copies::guard_new_owners;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedMap;
use planned_moves::MoveLog;
use std::collections::VecDeque;

/// What the coordinator remembers about the moves from one plan to the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Moves {
    /// Since when a node has been fit for a group with a `failback_delay`.
    fit_since: SortedMap<(GroupId, NodeId), Time>,
    /// Why the last move of a group was given up, and until when its status says so.
    given_up: SortedMap<GroupId, (String, Time)>,
    move_log: MoveLog,
    decisions: SortedMap<GroupId, VecDeque<Decision>>,
}

// The other fields are only displayed.
hash_by!(Moves: fit_since; without given_up move_log decisions);

impl Moves {
    /// Takes the next safe step for each group (R11). Returns the grants that have changed.
    pub(crate) fn change_grants(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        placement: &Placement,
        nodes: Nodes<'_>,
        wake_up: &mut WakeUp,
    ) -> Vec<(GroupId, GrantChange)> {
        let (decided, awaits_report) = grants::grant_as_placed(scene, next, placement, nodes);
        // The wait for a node's first report can end by time alone.
        wake_up.at(awaits_report.then_some(scene.now() + scene.view.env.timing.keepalive));
        guard_new_owners(scene, next);
        self.advance_planned_moves(scene, next, placement);

        // A removed group stops after its dependents, whose grants may have ended just now.
        grants::end_dropped_groups(scene, next, nodes);
        self.count_failbacks(scene.view, next, scene.cluster, placement, &decided, wake_up);
        decided
    }
}
