//! A daemon instance needs three things to act: a committed record, a lease, and a history that has
//! not diverged. It starts without authority (R16).

use crate::data::record::{Fork, Record};
use crate::model::Cluster;
use crate::types::id::{Epoch, Stamp};
use crate::types::time::Time;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) struct Authority {
    /// The committed record that this instance has applied (R10).
    pub(super) applied: Option<Applied>,
    /// This instance may decide a tie (R6, H6).
    pub(super) joined: bool,
    /// The record that a coordinator announced as committed, in case the write is still under way.
    pub(super) committed_hint: Option<(Epoch, Stamp)>,
    /// Why the node cannot read the newest record's configuration. It stores that record and votes
    /// with it, but does not apply it: with an older configuration its grants would mean something
    /// else (I1).
    pub(super) unreadable_config: Option<String>,
    lease_until: Option<Time>,
    /// The node has stalled since the last renewal. Its clock may have missed a part of the stall,
    /// so the lease may be over for the other nodes (H25).
    lease_in_doubt: bool,
    fork: Option<Fork>,
}

impl Authority {
    /// The end of the node's lease as a follower, or of the lease that it had before a stall (R13).
    pub(super) fn lease_until(&self) -> Option<Time> {
        self.lease_until
    }

    /// Like [`Self::lease_until`], but `None` if the node has stalled since the last renewal.
    pub(super) fn trusted_lease_until(&self) -> Option<Time> {
        self.lease_until.filter(|_| !self.lease_in_doubt)
    }

    /// The end of the lease that a stall has put in doubt.
    pub(super) fn doubted_lease_until(&self) -> Option<Time> {
        self.lease_until.filter(|_| self.lease_in_doubt)
    }

    /// A renewal that arrives late never shortens the lease.
    pub(super) fn extend_lease(&mut self, until: Time) {
        self.lease_until = self.lease_until.max(Some(until));
        self.lease_in_doubt = false;
    }

    /// `as_coordinator` is the end of the lease that the node has from a quorum.
    pub(super) fn doubt_lease(&mut self, as_coordinator: Option<Time>) {
        self.lease_until = self.lease_until.max(as_coordinator);
        self.lease_in_doubt = true;
    }

    pub(super) fn shorten_lease(&mut self, latest: Time) {
        self.lease_until = self.lease_until.map(|until| until.min(latest));
    }

    /// A coordinator that steps down keeps the rest of its own lease, including a lease from before
    /// a stall.
    pub(super) fn keep_own_lease(&mut self, until: Option<Time>) {
        self.lease_until = self.doubted_lease_until().max(until);
        self.lease_in_doubt &= until.is_none();
    }

    /// Returns when the lease ended.
    pub(super) fn drop_lease(&mut self) -> Option<Time> {
        self.lease_until.take()
    }

    /// Set while this node gives way to another side (H35).
    pub(super) fn fork(&self) -> Option<&Fork> {
        self.fork.as_ref()
    }

    pub(super) fn part(&mut self, fork: Fork) {
        self.fork = Some(fork);
    }

    /// Returns whether this node has been giving way.
    pub(super) fn reunite(&mut self) -> bool {
        self.fork.take().is_some()
    }
}

/// A committed record and its configuration.
#[derive(Clone, Debug)]
pub(crate) struct Applied {
    pub(crate) record: Arc<Record>,
    pub(crate) cluster: Arc<Cluster>,
    /// The record no longer includes this node (R19).
    pub(crate) removed: bool,
}
