//! R32: commits that wait for one of several standbys. docs/rules.md has the argument.
//!
//! The ledger lists the holders: the standbys that may be the only one to have an acknowledged
//! commit. A failover promotes a standby only if it has all the log of every holder.

use super::ledger::{Ledger, SyncState};
use super::progress::LogPoint;
use super::replica_report::{CopyReport, Server, Stream};
use crate::model::WaitFor;
use crate::rules::Rule;
use crate::types::id::{NodeId, Stamp};
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};

/// The holders, each with the record in which it joined.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncQuorum {
    /// The primary is to wait for one of these. Empty while it returns to waiting for all.
    pub members: SortedMap<NodeId, Stamp>,
    /// Members of earlier orders, whose commits may not have reached another standby yet.
    pub former: SortedMap<NodeId, Stamp>,
    /// The record in which `members` last changed.
    pub since: Stamp,
}

/// For which standbys the primary is to wait.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SyncOrder {
    /// Each with the record in which it joined.
    pub(crate) awaited: SortedMap<NodeId, Stamp>,
    /// One of them is enough.
    pub(crate) any: bool,
    /// See [`SyncQuorum::since`].
    pub(crate) since: Option<Stamp>,
}

impl Ledger {
    /// Whether the primary is to acknowledge a commit that only one of several standbys has.
    #[must_use]
    pub fn waits_for_one(&self) -> bool {
        let members = self.quorum.as_ref().map(|quorum| &quorum.members);
        members.is_some_and(|all| !all.is_empty() && all.keys().eq(self.awaited().keys()))
    }

    pub(crate) fn sync_order(&self) -> SyncOrder {
        let since = self.quorum.as_ref().map(|quorum| quorum.since);
        SyncOrder { awaited: self.awaited(), any: self.waits_for_one(), since }
    }

    fn holder_entries(&self) -> impl Iterator<Item = (&NodeId, &Stamp)> {
        self.quorum.iter().flat_map(|quorum| quorum.members.iter().chain(&quorum.former))
    }

    /// The standbys that may be the only one to have an acknowledged commit.
    #[must_use]
    pub fn holders(&self) -> SortedSet<&NodeId> {
        self.holder_entries().map(|(node, _)| node).collect()
    }

    /// Whether this holder's data may have been replaced since it acknowledged commits.
    #[must_use]
    pub fn has_rejoined(&self, holder: &NodeId) -> bool {
        let joined = self.standbys.get(holder).map(|standby| standby.since);
        let mut entries = self.holder_entries().filter(|(node, _)| *node == holder);
        self.renew.contains_key(holder) || entries.any(|(_, at)| joined.is_some_and(|it| it != *at))
    }

    /// Updates the holders in the record `next`, after its standbys are settled. `streams` is the
    /// primary's report.
    pub(crate) fn update_quorum(
        &mut self,
        wait_for: WaitFor,
        streams: &SortedMap<NodeId, Stream>,
        next: Stamp,
    ) {
        let awaited = self.awaited();
        let is_quorum = wait_for == WaitFor::One && awaited.len() > 1;
        let members = if is_quorum { awaited.clone() } else { SortedMap::new() };
        let mut quorum = self.quorum.take().unwrap_or_default();
        if quorum.members != members {
            for (node, joined) in std::mem::replace(&mut quorum.members, members) {
                if quorum.members.get(&node) != Some(&joined) {
                    quorum.former.entry(node).or_insert(joined);
                }
            }
            quorum.since = next;
        }
        let has_passed =
            |node: &NodeId| streams.get(node).is_some_and(|it| it.passed == Some(quorum.since));
        let is_handed_over = match is_quorum {
            true => self.all(SyncState::InSync).any(has_passed),
            false => awaited.keys().all(has_passed),
        };
        if is_handed_over || !Rule::FormerHolderStays.holds() {
            quorum.former.clear();
        }
        self.quorum = Some(quorum).filter(|it| is_quorum || !it.former.is_empty());
    }

    /// Whether `node` has every acknowledged commit. `report` gives a node's status check from
    /// after the old primary's end.
    pub(crate) fn consult_holders<'a>(
        &self,
        node: &NodeId,
        report: impl Fn(&NodeId) -> Option<&'a CopyReport>,
    ) -> Result<(), String> {
        let mut consulted = self.holders();
        consulted.extend(self.all(SyncState::InSync));
        if !consulted.contains(node) || self.all(SyncState::InSync).next().is_none() {
            return Err("it is not in sync, so it may lack acknowledged commits".to_owned());
        }
        let final_log = |holder: &NodeId| {
            self.final_log(holder, report(holder)).map_err(|why| {
                format!("node {holder} may be the only standby with some commits, and {why}")
            })
        };
        let own = final_log(node)?;
        for holder in consulted {
            let log = final_log(holder)?;
            if !own.contains(&log) {
                return Err(format!("its log ends at {own}, and that of node {holder} at {log}"));
            }
        }
        Ok(())
    }

    /// A position that covers all that this holder has acknowledged.
    fn final_log(
        &self,
        holder: &NodeId,
        copy: Option<&CopyReport>,
    ) -> Result<LogPoint, &'static str> {
        let copy = copy.ok_or("it has not reported")?;
        self.defect(copy).map_or(Ok(()), Err)?;
        // Without `end`, a standby that has restarted may have more on its disk than it reports.
        let is_read =
            matches!(copy.server, Server::Standby | Server::Stopped) && copy.end.is_some();
        let log = copy.log().filter(|_| is_read).ok_or("the end of its log is not known")?;
        let missing = self.progress.as_ref().and_then(|known| known.missing_on(holder, log));
        match self.has_rejoined(holder) || missing.is_some() {
            true => Err("its data may have been replaced since"),
            false => Ok(log),
        }
    }
}
