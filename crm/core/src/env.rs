//! The facts that every component may read: which node this is, the time and the configuration.

use crate::data::record::Armed;
use crate::model::{Cluster, ParseConfig, Timing, WITNESS};
use crate::types::id::{Incarnation, NodeId};
use crate::types::time::{Span, Time};
use std::sync::Arc;

/// Components get it by shared reference, so only the node changes it.
#[derive(Clone, Debug)]
pub(crate) struct Env {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) parse: ParseConfig,
    pub(crate) started: Time,
    pub(crate) now: Time,
    /// The configuration in the newest record.
    pub(crate) config: Option<Arc<Cluster>>,
    pub(crate) timing: Timing,
}

impl Env {
    pub(crate) fn new(now: Time, id: NodeId, incarnation: Incarnation, parse: ParseConfig) -> Env {
        Env { id, incarnation, parse, started: now, now, config: None, timing: Timing::default() }
    }

    pub(crate) fn configure(&mut self, cluster: Arc<Cluster>) {
        self.timing = cluster.timing;
        self.config = Some(cluster);
    }

    /// R4: whether this is the witness, which runs no groups, checks none, and never stands for
    /// election.
    pub(crate) fn is_witness(&self) -> bool {
        self.id.as_str() == WITNESS
    }

    /// Whether this name stands for a store, to which no packet is sent.
    pub(crate) fn is_witness_store(&self, name: &NodeId) -> bool {
        let has_store = self.config.as_ref().is_some_and(|it| it.witness_store.is_some());
        has_store && name.as_str() == WITNESS && !self.is_witness()
    }

    pub(crate) fn startup_wait_is_over(&self) -> bool {
        self.now.since(self.started) >= self.timing.deadtime
    }

    /// T_out of an armed node, by the longer of its own times and those of the present
    /// configuration, which it may have applied since.
    pub(crate) fn reset_bound(&self, armed: &Armed) -> Span {
        let times = self.timing.lease_times().longest(armed.times);
        self.timing.reset_bound_of(times)
    }
}
