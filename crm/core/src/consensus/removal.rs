//! A node learns from a member that it was removed from the cluster (R19).

use super::stored_state::After;
use super::{Consensus, Effect, View};
use crate::data::record::{Record, has_no_place};
use crate::data::status::Warning;
use crate::env::Env;
use crate::membership::Membership;
use crate::outbox::Outbox;
use crate::types::id::NodeId;

impl Consensus {
    /// A member reports that this node was removed. Only a record newer than this node's counts. So
    /// neither a late packet nor a lagging member removes a node that was added again since.
    pub(crate) fn on_removed(
        &mut self,
        env: &Env,
        members: &Membership,
        from: &NodeId,
        record: Record,
        out: &mut Outbox<Effect>,
    ) {
        let Ok(cluster) = env.parser.parse(&record.config.text) else { return };
        if record.stamp <= self.stamp()
            || !has_no_place(&record, &cluster, &env.id)
            || self.refuses_history(env, members, from, &record, out)
        {
            return;
        }

        self.step_down(env, members, "it was removed from the cluster", out);
        // A promise made for a higher epoch still holds: this node learns the record and does not
        // accept it as a voter.
        if record.stamp.epoch > self.store.newest.epoch {
            self.adopt_epoch(env, members, record.stamp.epoch, out);
        }

        let stamp = record.stamp;
        self.replace_record(env, record, out);
        self.use_newest_config(env, out);
        self.authority.committed_hint = Some((self.store.newest.epoch, stamp));
        self.persist(env, members, After::Learnt, out);
    }

    /// The applied record, if it omits that node.
    pub(crate) fn record_without(&self, name: &NodeId) -> Option<&Record> {
        let applied = self.authority.applied.as_ref()?;
        has_no_place(&applied.record, &applied.cluster, name).then_some(&applied.record)
    }
}

impl View<'_> {
    /// Whether this node's own newest record omits it.
    pub(super) fn is_removed(self) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), &self.env.config) else { return false };
        has_no_place(record, cluster, &self.env.id)
    }

    /// The warning on a node that was removed.
    pub(crate) fn removal(self) -> Option<Warning> {
        let cluster = self.env.config.as_ref().filter(|_| self.is_removed())?;
        let members = cluster.nodes.iter().map(|node| node.id.clone()).collect();
        Some(Warning::Removed { node: self.env.id.clone(), cluster: cluster.name.clone(), members })
    }
}
