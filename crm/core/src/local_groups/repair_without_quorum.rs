//! R23: an owner without a coordinator keeps repairing its groups, unless another node may have
//! been given them.
//!
//! By R11 a grant passes on only after the owner has reported its stop, after the owner was powered
//! off, after its watchdog has reset it, or on silence. A live owner knows about the first two.
//! This file rules out the other two. docs/rules.md has the whole argument.

use super::LocalGroups;
use super::data_facts::history;
use super::unfenced_takeover::is_pair;
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{GrantState, Record};
use crate::data::rollback::DataHistory;
use crate::env::Env;
use crate::model::{Fencing, Group};
use crate::rules::Rule;
use crate::types::id::{GroupId, Stamp};
use crate::watchdog::Watchdog;

impl LocalGroups {
    /// Forgets grants that have ended, and adds those whose group an earlier daemon left running. A
    /// group that runs here has no other owner (I1). After a boot no daemon can have started it.
    pub(super) fn update_established(&mut self, view: View<'_>) {
        let mut established = std::mem::take(&mut self.established);
        let Some((record, _)) = view.last_known_state() else { return };
        established.retain(|group, since| held_since(view.env, group, record) == Some(*since));
        let kept = established.len();
        for group in record.grants.keys().filter(|_| !self.first_since_boot) {
            if let Some(since) = held_since(view.env, group, record)
                && self.executor.phase(group) == GroupPhase::Running
            {
                established.entry(group.clone()).or_insert(since);
            }
        }
        if established.len() > kept {
            self.reconsider();
        }
        self.established = established;
    }

    /// Notes whether this node must repair its groups without a coordinator. The answer can change
    /// by time alone.
    pub(super) fn update_repairs_alone(&mut self, view: View<'_>, watchdog: &Watchdog) {
        let has_coordinator = match view.coordinating() {
            Some(_) => view.lease_holds(),
            None => view.live_leader().is_some(),
        };
        let repairs = !has_coordinator
            && view.env.startup_wait_is_over()
            && !self.silence.is_in_doubt(view.env.now)
            && !view.has_diverged()
            && !knows_of_newer_record(view)
            && !watchdog.watchdog_may_count(view);
        if std::mem::replace(&mut self.repairs_alone, repairs) != repairs {
            self.reconsider();
        }
    }

    /// Whether this node restarts the group's resources although it has no coordinator.
    pub(crate) fn repairs_alone(&self, view: View<'_>, group: &Group) -> bool {
        let (Some((record, cluster)), Some(newest)) = (view.last_known_state(), view.record())
        else {
            return false;
        };

        let id = &group.id;
        let allows = |record: &Record| {
            record.owner(id) == Some(&view.env.id)
                && !is_stale(view, group, record)
                && !operator_forbids(view.env, id, record)
        };

        // The other node of a pair may run such a group too, as the configuration allows. In a
        // larger cluster a quorum has decided, and this node must not compete with it.
        let given_away = cluster.fencing == Fencing::None
            && record.moves_on_silence(group)
            && !is_pair(record, cluster);

        // The role of a managed service changes only by a record that is known to be committed.
        let lacks_ledger = view.applied().is_none() && cluster.managed_by(id).is_some();
        self.repairs_alone
            && self.established.contains_key(id)
            && allows(record)
            && allows(newest)
            && !given_away
            && !lacks_ledger
            && !self.waits_for_other_copy(id)
            && self.may_follow(view, group)
    }
}

/// Since which record this node holds the group's grant.
fn held_since(env: &Env, group: &GroupId, record: &Record) -> Option<Stamp> {
    let grant = record.grants.get(group)?;
    (grant.owner == env.id && grant.state == GrantState::Held).then_some(grant.since)
}

pub(super) fn is_stale(view: View<'_>, group: &Group, record: &Record) -> bool {
    Rule::StaleMarkIsHeeded.holds()
        && (record.is_stale(&group.id, &view.env.id)
            || history(view, group) == DataHistory::RolledBack)
}

/// Whether an operator has asked that this node does not start the group.
pub(super) fn operator_forbids(env: &Env, group: &GroupId, record: &Record) -> bool {
    let intents = &record.intents;
    let is_rebooted = record.reboot.as_ref().is_some_and(|run| run.owns_standby_of(&env.id));
    // R47: a standby ends the grants, except those of groups that no other node can serve.
    let is_kept = held_since(env, group, record).is_some();
    intents.stopped.contains(group)
        || intents.cluster_stopped
        || intents.in_maintenance(group)
        || record.awaited_handover(group).is_some()
        || (intents.standby.contains(&env.id) && !is_rebooted && !is_kept)
}

/// An operator may have stopped the group in that record, or confirmed this node dead.
fn knows_of_newer_record(view: View<'_>) -> bool {
    view.peers().values().any(|peer| {
        let Some(beat) = &peer.heartbeat else { return false };
        beat.applied > view.stamp() || (peer.alive && beat.stamp > view.stamp())
    })
}
