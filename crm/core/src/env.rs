//! The facts that every component may read: which node this is, the time and the configuration.

use crate::data::record::Armed;
use crate::model::{Cluster, ParseConfig, Timing, WITNESS};
use crate::types::digest::digest;
use crate::types::id::{Digest, GroupId, Incarnation, NodeId};
use crate::types::time::{Span, Time};
use std::cell::RefCell;
use std::sync::Arc;

/// Components get it by shared reference, so only the node changes it.
#[derive(Clone, Debug)]
pub(crate) struct Env {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) parser: ConfigParser,
    pub(crate) started: Time,
    pub(crate) now: Time,
    /// See [`crate::Node::set_date`].
    pub(crate) date: u64,
    /// The configuration in the newest record.
    pub(crate) config: Option<Arc<Cluster>>,
    pub(crate) timing: Timing,
    /// Whether that configuration has any. Each heartbeat asks for this.
    pub(crate) has_replicated_groups: bool,
    /// The groups that would not wait for a stale mark here, as of the last heartbeat (R33).
    pub(crate) writes_alone: Vec<GroupId>,
}

/// Remembers its last result. One edit is checked, planned and stored, and parsing a large text for
/// each of those steps would delay the heartbeats.
#[derive(Clone, Debug)]
pub(crate) struct ConfigParser {
    parse: ParseConfig,
    last: RefCell<Option<(Digest, Arc<Cluster>)>>,
}

impl ConfigParser {
    pub(crate) fn parse(&self, text: &str) -> Result<Arc<Cluster>, String> {
        let wanted = digest(text.as_bytes());
        let mut last = self.last.borrow_mut();
        if let Some((_, cluster)) = last.as_ref().filter(|(known, _)| *known == wanted) {
            return Ok(cluster.clone());
        }
        let cluster = Arc::new((self.parse)(text)?);
        *last = Some((wanted, cluster.clone()));
        Ok(cluster)
    }
}

impl Env {
    pub(crate) fn new(now: Time, id: NodeId, incarnation: Incarnation, parse: ParseConfig) -> Env {
        let parser = ConfigParser { parse, last: RefCell::new(None) };
        Env {
            id,
            incarnation,
            parser,
            started: now,
            now,
            date: 0,
            config: None,
            timing: Timing::default(),
            has_replicated_groups: false,
            writes_alone: Vec::new(),
        }
    }

    pub(crate) fn configure(&mut self, cluster: Arc<Cluster>) {
        self.timing = cluster.timing;
        self.has_replicated_groups = cluster.replicated_groups().next().is_some();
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
