//! Which node may be granted the role of the primary? Placement chooses among those.
//!
//! The role never passes from one node to another in one record. First the old primary's grant ends
//! with a proof. Then every node reads its position anew, and the coordinator compares them.
//!
//! The rule does not depend on why the role moves. A standby needs a working server that is not
//! known to lack writes (`promotable`). It also needs its entry in the ledger (`recorded`), or the
//! last record of the stopped primary (`has_all_writes`). If no standby qualifies, only the
//! previous primary is eligible.

use crate::data::packet::Eligibility;
use crate::data::replication::{CopyReport, Data, LogPoint, Server};
use crate::data::replication::{Ledger, SyncState, Term, Vacancy};
use crate::model::{Service, SyncMode};
use crate::rules::Rule;
use crate::types::id::NodeId;
use crm_collections::{SortedMap, SortedSet};
use crm_metadata::replica::LogEnd;

/// The coordinator's view of a service.
#[derive(Clone, Debug)]
pub(crate) struct Candidates<'a> {
    pub(crate) service: &'a Service,
    pub(crate) ledger: &'a Ledger,
    /// The primary holds its grant, and is not told to stop.
    pub(crate) held: bool,
    /// The nodes that are online, each with the result of its last status check.
    pub(crate) copies: SortedMap<&'a NodeId, Option<&'a CopyReport>>,
    /// The online nodes that neither an operator nor a failure keeps from the role.
    pub(crate) usable: SortedSet<&'a NodeId>,
    /// The primary's node is about to come online.
    pub(crate) primary_expected: bool,
    /// An operator moves the role to another node.
    pub(crate) migrates: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Election {
    pub(crate) eligible: SortedMap<NodeId, Eligibility>,
    /// The role may be granted now.
    pub(crate) is_final: bool,
}

impl Election {
    /// The election for a service that has no ledger yet.
    pub(crate) fn before_init(service: &Service) -> Election {
        let why = format!("`crm service init {}` has not named the first primary yet", service.id);
        let mut election = Election::default();
        service.nodes.iter().for_each(|node| election.note(node, Err(why.clone())));
        election
    }

    fn note(&mut self, node: &NodeId, verdict: Result<(), String>) {
        let (eligible, reason) = (Some(verdict.is_ok()), verdict.err().unwrap_or_default());
        self.eligible.insert(node.clone(), Eligibility { eligible, reason });
    }
}

impl Candidates<'_> {
    pub(crate) fn elect(&self) -> Election {
        let (primary, term) = (&self.ledger.primary, self.ledger.term());
        let mut election = Election::default();
        if let Term::RolledBack(_) = term {
            // R30: the restore may be deliberate, so a failover would be a guess too.
            for node in &self.service.nodes {
                let why = format!(
                    "the data on {primary} went back in time; `crm service promote {} {node}` \
                     chooses the data of {node}",
                    self.service.id
                );
                election.note(node, Err(why));
            }
            return Election { is_final: true, ..election };
        }
        election.note(primary, self.primary_defect().map_or(Ok(()), |why| Err(why.to_owned())));
        if matches!(term, Term::Vacant(_)) && self.has_scored_successor() {
            election.note(primary, Err("its server has stopped, and a standby runs".to_owned()));
        }
        match term {
            Term::Opening | Term::Serving if self.held => {
                self.others().for_each(|(node, copy)| election.note(node, self.ready(node, copy)));
            }
            Term::Vacant(vacancy) if self.primary_can_open() && !self.is_moved(vacancy) => {
                let why = format!("node {primary} has the newest data and can open them");
                self.others().for_each(|(node, _)| election.note(node, Err(why.clone())));
                election.is_final = true;
            }
            Term::Vacant(vacancy) if self.all_have_reported() => {
                self.compare(vacancy, &mut election);
                election.is_final = true;
            }
            // The standbys cannot stream while the primary stops, so that does not count against
            // them.
            _ => self.others().for_each(|(node, _)| election.note(node, self.recorded(node))),
        }
        election
    }

    fn is_moved(&self, vacancy: Vacancy) -> bool {
        self.migrates || vacancy.failing_back
    }

    fn others(&self) -> impl Iterator<Item = (&NodeId, &CopyReport)> {
        let others = self.copies.iter().filter(|(node, _)| ***node != self.ledger.primary);
        others.filter_map(|(node, copy)| Some((*node, (*copy)?)))
    }

    fn primary_copy(&self) -> Option<&CopyReport> {
        self.copies.get(&self.ledger.primary).copied().flatten()
    }

    fn primary_defect(&self) -> Option<&'static str> {
        self.ledger.defect(self.primary_copy()?)
    }

    fn primary_can_open(&self) -> bool {
        self.usable.contains(&self.ledger.primary)
            && self.primary_defect().is_none()
            && !self.has_scored_successor()
    }

    /// A standby that has kept running comes before a stopped primary that may have lost data.
    fn has_scored_successor(&self) -> bool {
        self.others().any(|(node, copy)| {
            copy.may_lose_data_unnoticed()
                && self.usable.contains(node)
                && self.promotable(node, copy).and(self.recorded(node)).is_ok()
        })
    }

    /// Whether every node that matters has answered since the old primary was proved to have
    /// stopped writing. Each status check has a timeout, and a failed check counts as an answer.
    fn all_have_reported(&self) -> bool {
        let has_successor = self.ledger.all(SyncState::InSync).next().is_some();
        // A data directory that was empty may have been filled by a restore since.
        let can_skip_primary = has_successor && self.primary_defect().is_none();
        self.copies.iter().all(|(node, copy)| {
            (**node == self.ledger.primary && can_skip_primary)
                || copy.is_some_and(|it| self.ledger.is_final(it) || it.server == Server::Starting)
        })
    }

    /// Whether a switchover to this standby may begin.
    fn ready(&self, node: &NodeId, copy: &CopyReport) -> Result<(), String> {
        self.promotable(node, copy)?;
        copy.staleness(self.service).map_or(Ok(()), Err)?;
        self.recorded(node)
    }

    /// Whether the record allows the promotion of this standby.
    fn recorded(&self, node: &NodeId) -> Result<(), String> {
        self.allowed(node)?;
        match (self.ledger.standing(node), self.service.sync) {
            (Some(SyncState::InSync), _) | (Some(SyncState::Near), SyncMode::Off) => Ok(()),
            (_, SyncMode::Off) => {
                Err("it is disconnected, or not within `max_lag` and `max_lag_age`".to_owned())
            }
            _ if self.service.policy.asynchronous.contains(node) => {
                Err("it is listed in `asynchronous`, so it may lack acknowledged commits"
                    .to_owned())
            }
            _ => Err("it is not in sync, so it may lack acknowledged commits".to_owned()),
        }
    }

    fn allowed(&self, node: &NodeId) -> Result<(), String> {
        match self.service.policy.never_promote.contains(node) {
            true => Err("it is listed in `never_promote`".to_owned()),
            false => Ok(()),
        }
    }

    /// The position of a standby whose server could be promoted. A score stands in for it.
    fn promotable(&self, node: &NodeId, copy: &CopyReport) -> Result<LogEnd, String> {
        self.allowed(node)?;
        if let Some(why) = self.ledger.defect(copy).or(copy.unfit.as_deref()) {
            return Err(why.to_owned());
        }
        if copy.server == Server::Standby && self.lacks_final_writes(copy) {
            let primary = &self.ledger.primary;
            return Err(format!("it may lack the last writes of node {primary}"));
        }
        match (copy.server, copy.rank()) {
            (Server::Standby, _) if copy.is_barred() => Err("its score is 0".to_owned()),
            (Server::Standby, Some(rank)) => Ok(rank.into()),
            (Server::Starting, _) => Err("its standby is starting".to_owned()),
            _ if copy.data == Data::Primary => Err("its data are those of an old primary".into()),
            (Server::Stopped, _) => Err("its standby does not run".to_owned()),
            _ => Err("its standby does not tell its position".to_owned()),
        }
    }

    /// During a rolling upgrade the ledger cannot hold the final position, so the primary's own
    /// report counts too.
    fn lacks_final_writes(&self, copy: &CopyReport) -> bool {
        let applies = self.service.checks_final_position()
            && self.ledger.is_final(copy)
            && self.primary_defect().is_none();
        let old = self.primary_copy().filter(|old| applies && self.ledger.is_final(old));
        self.ledger.lacks_final_writes(copy)
            || old.and_then(CopyReport::shutdown_point).is_some_and(|end| copy.ends_before(&end))
    }

    /// Of the nodes that may follow the old primary, those with the latest position are eligible.
    fn compare(&self, vacancy: Vacancy, election: &mut Election) {
        let old = self.primary_copy().filter(|old| self.ledger.is_final(old));
        let judge = |(node, copy)| (node, self.may_succeed(node, copy, old, vacancy));
        let judged: Vec<_> = self.others().map(judge).collect();
        let usable = judged.iter().filter(|(node, _)| self.usable.contains(node));
        let latest = usable.filter_map(|(node, at)| Some((*at.as_ref().ok()?, *node))).max();
        let is_scored = self.others().any(|(_, copy)| copy.has_optional_rank());
        for (node, position) in judged {
            let verdict = position.and_then(|position| match latest {
                _ if is_scored && self.is_moved(vacancy) => Ok(()),
                Some((best, other)) if is_scored && best > position => {
                    Err(format!("node {other} has a higher score"))
                }
                Some((latest, other)) if latest > position && Rule::LatestIsPromoted.holds() => {
                    Err(format!("its log ends at {position}, and that of node {other} at {latest}"))
                }
                _ => Ok(()),
            });
            election.note(node, verdict);
        }
    }

    fn may_succeed(
        &self,
        node: &NodeId,
        copy: &CopyReport,
        old: Option<&CopyReport>,
        vacancy: Vacancy,
    ) -> Result<LogEnd, String> {
        // A promotion that never took effect has acknowledged nothing, so the primary before it
        // still has everything, wherever its log ends.
        let in_vain = old.map_or(vacancy.left_unpromoted, CopyReport::is_unpromoted);
        let goes_back = in_vain && self.ledger.former() == Some(node);
        let believed = copy.data == Data::Primary && !Rule::OldPrimaryRejoins.holds();
        if (goes_back || believed) && self.ledger.defect(copy).is_none() {
            return Ok(LogEnd::Unknown);
        }
        let position = self.promotable(node, copy)?;
        let known = self.ledger.progress.as_ref().filter(|_| Rule::StandbyIsIdentified.holds());
        if let Some((known, log)) = known.zip(copy.log())
            && let Some(missing) = known.missing_on(node, log)
        {
            return Err(format!(
                "its log ends at {log}, but {missing} was acknowledged in its name"
            ));
        }
        let shutdown_point = match old {
            Some(old) => old.shutdown_point().filter(|_| self.primary_defect().is_none()),
            None => vacancy.shutdown_point,
        };
        if self.has_all_writes(node, copy, shutdown_point) || !Rule::InSyncIsRecorded.holds() {
            return Ok(position);
        }
        if self.ledger.quorum.is_some() && Rule::HoldersAreConsulted.holds() {
            let is_final = |copy: &&CopyReport| self.ledger.is_final(copy);
            let report = |holder: &NodeId| self.copies.get(holder).copied()?.filter(is_final);
            return self.ledger.consult_holders(node, report).map(|()| position);
        }
        self.recorded(node)?;
        let may_lack =
            self.ledger.standing(node) == Some(SyncState::Near) && !copy.may_lose_data_unnoticed();
        if may_lack && (self.primary_can_open() || self.primary_expected) {
            return Err(format!("it may lack commits that node {} has", self.ledger.primary));
        }
        Ok(position)
    }

    /// Whether the standby has the last record of a primary that has stopped cleanly. It then needs
    /// no entry in the ledger.
    fn has_all_writes(&self, node: &NodeId, copy: &CopyReport, end: Option<LogPoint>) -> bool {
        let has_reached = |end: LogPoint| {
            let log = copy.position.map(|position| copy.point(position));
            log.is_some_and(|log| log.timeline == end.timeline && log.contains(&end))
        };

        // The positions of a copy that has to be replaced belong to another history.
        let has_diverged =
            self.ledger.renew.contains_key(node) || self.ledger.has_fallen_back(node, copy);
        let is_excluded =
            self.service.sync != SyncMode::Off && self.service.policy.asynchronous.contains(node);
        end.is_some_and(has_reached) && !has_diverged && !is_excluded
    }
}
