//! R23: an owner without a coordinator keeps repairing its groups, unless another node may have
//! been given them.
//!
//! By R11 a grant passes on only after the owner has reported its stop, after the owner was powered
//! off, after its watchdog has reset it, or on silence. A live owner knows about the first two.
//! This file rules out the other two. docs/rules.md has the whole argument.

use crate::consensus::record::{GrantState, Record};
use crate::fencing::unfenced_takeover::is_pair;
use crate::model::{Cluster, Fencing, Group};
use crate::node::Node;
use crate::protocol::packet::GroupPhase;
use crate::rules::{Rule, Rules};
use crate::types::id::{GroupId, Stamp};

impl<R: Rules> Node<R> {
    /// The record and configuration that this node goes by without a coordinator: the ones that it
    /// has applied, or else the ones on its disk.
    pub(crate) fn last_known_state(&self) -> Option<(&Record, &Cluster)> {
        match &self.authority.obeyed {
            Some(obeyed) => Some((&obeyed.record, &obeyed.cluster)),
            None => Some((self.record()?, self.config.as_deref()?)),
        }
    }

    /// Whether this node knows that its configuration or its history is not the cluster's, or that
    /// another machine has its name.
    pub(crate) fn has_diverged(&self) -> bool {
        self.authority.fork().is_some()
            || self.authority.misread.is_some()
            || self.is_removed()
            || self.is_refused()
            || self.newer_unknown_node().is_some()
    }

    /// Since which record this node holds the group's grant.
    pub(crate) fn held_since(&self, group: &GroupId, record: &Record) -> Option<Stamp> {
        let grant = record.grants.get(group)?;
        (grant.owner == self.id && grant.state == GrantState::Held).then_some(grant.since)
    }

    pub(crate) fn is_banned(&self, group: &GroupId, record: &Record) -> bool {
        R::holds(Rule::BanIsHeeded) && record.is_stale(group, &self.id)
    }

    /// Whether an operator has asked that this node does not start the group.
    pub(crate) fn operator_forbids(&self, group: &GroupId, record: &Record) -> bool {
        let intents = &record.intents;
        intents.stopped.contains(group)
            || intents.cluster_stopped
            || intents.maintenance.is_some()
            || intents.standby.contains(&self.id)
    }

    /// Forgets grants that have ended, and adds those whose group an earlier daemon left running. A
    /// group that runs here has no other owner (I1). After a boot no daemon can have started it.
    pub(super) fn update_established(&mut self) {
        let mut established = std::mem::take(&mut self.local.established);
        let Some((record, _)) = self.last_known_state() else { return };
        established.retain(|group, since| self.held_since(group, record) == Some(*since));
        let kept = established.len();
        for group in record.grants.keys().filter(|_| !self.local.first_since_boot) {
            if let Some(since) = self.held_since(group, record)
                && self.local.executor.phase(group) == GroupPhase::Running
            {
                established.entry(group.clone()).or_insert(since);
            }
        }
        if established.len() > kept {
            self.local.reconsider();
        }
        self.local.established = established;
    }

    /// Notes whether this node is on its own. Much of that depends on time alone.
    pub(super) fn update_repairs_alone(&mut self) {
        let has_coordinator = match self.coordinating() {
            Some(_) => self.lease_holds(),
            None => self.live_leader().is_some(),
        };
        let repairs = !has_coordinator
            && self.startup_wait_is_over()
            && !self.silence.is_in_doubt(self.now)
            && !self.has_diverged()
            && !self.knows_of_newer_record()
            && !self.watchdog_may_count();
        if std::mem::replace(&mut self.local.repairs_alone, repairs) != repairs {
            self.local.reconsider();
        }
    }

    /// An operator may have stopped the group in that record, or confirmed this node dead.
    fn knows_of_newer_record(&self) -> bool {
        self.peers.values().any(|peer| {
            let Some(beat) = &peer.heartbeat else { return false };
            beat.obeyed > self.stamp() || (peer.alive && beat.stamp > self.stamp())
        })
    }

    /// Whether the other nodes may take this node's silence for a reset by its watchdog (R13).
    fn watchdog_may_count(&self) -> bool {
        let spec = self.config.as_ref().and_then(|cluster| cluster.node(&self.id));
        let has_one = self.watchdog.armed
            || self.watchdog.inherited
            || spec.is_some_and(|node| node.watchdog.is_some());
        let applied = self.authority.obeyed.as_ref().map(|obeyed| &*obeyed.record);
        applied.into_iter().chain(self.record()).any(|record| {
            record.armed.contains_key(&self.id)
                || (has_one && record.voters.len().max(record.old_voters.len()) >= 3)
        })
    }

    /// Whether this node restarts the group's resources although it has no coordinator.
    pub(crate) fn repairs_alone(&self, group: &Group) -> bool {
        let (Some((record, cluster)), Some(newest)) = (self.last_known_state(), self.record())
        else {
            return false;
        };
        let id = &group.id;
        let allows = |record: &Record| {
            record.owner(id) == Some(&self.id)
                && !self.is_banned(id, record)
                && !self.operator_forbids(id, record)
        };
        // The other node of a pair may run such a group too, as the configuration allows. In a
        // larger cluster a quorum has decided, and this node must not compete with it.
        let given_away = cluster.fencing == Fencing::None
            && record.moves_on_silence(group)
            && !is_pair(record, cluster);
        // The role of a managed service changes only by a record that is known to be committed.
        let lacks_ledger = self.authority.obeyed.is_none() && cluster.managed_by(id).is_some();
        self.local.repairs_alone
            && self.local.established.contains_key(id)
            && allows(record)
            && allows(newest)
            && !given_away
            && !lacks_ledger
            && !self.waits_for_other_copy(id)
            && self.holds_followed_role(group)
    }
}
