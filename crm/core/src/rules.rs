//! The safety rules that a simulator can break on purpose, one at a time.
//!
//! A rule can be broken only with the cargo feature `breakable-rules`. The product is built without
//! it, so there every rule holds as a constant. The simulator breaks a rule to show that the check
//! of the promise which the rule protects can fail.

/// A rule that can be broken. docs/rules.md says what each hole is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// H1: records are ordered by (epoch, version). Otherwise a deposed coordinator's record can
    /// pass for the newest, and committed changes are lost.
    StampHasEpoch,
    /// H2/R7: a new coordinator commits the newest record under its own epoch before it acts.
    /// Otherwise it acts on a record that another coordinator can overwrite.
    Restamp,
    /// H3/R5: a vote carries the voter's record and the candidate adopts the newest. Otherwise
    /// committed changes are lost, or no node can be elected when only the witness has the newest
    /// record.
    VoteCarriesRecord,
    /// R2: a vote is on disk before it is sent. Otherwise a restarted voter can vote twice, and one
    /// epoch gets two coordinators.
    VoteIsPersisted,
    /// R3, H21: a node writes a higher epoch to disk before it answers in that epoch. Otherwise it
    /// can follow a deposed coordinator after a restart.
    EpochIsPersisted,
    /// R4: a restarted node resumes no candidacy of an earlier daemon instance. Otherwise it can
    /// win the same epoch twice and give two records the same stamp.
    CandidacyIsNew,
    /// R9: an accepted record is on disk before it is acknowledged. Otherwise a lost write counts
    /// towards a commit.
    RecordIsPersisted,
    /// H5: a fencing proof is valid only in its epoch. Otherwise an old proof gives away the groups
    /// of a node that is running again.
    ProofDiesWithEpoch,
    /// H4: silence never decides a tie, however long it lasts. Otherwise both halves of a partition
    /// can lead.
    SilenceDecidesNoTie,
    /// H11: a dead node loses its vote only in a tie. Otherwise the voter set shrinks until a
    /// healthy majority cannot continue.
    VotesStay,
    /// H6: only a node that has joined in this incarnation may fence in a tie. Otherwise a booting
    /// node can fence the node that has newer data.
    TieNeedsAuthority,
    /// R16, H23: when the only voter of a record boots, it first hears from or fences each peer
    /// that may have continued after a `crm confirm-dead`. Otherwise it starts groups that such a
    /// peer already runs.
    AloneLooksFirst,
    /// R16, H35: an only voter that boots leads only with the votes of its reachable peers. A peer
    /// that also votes alone refuses while anything may run on it. Otherwise a group can start
    /// again while it still runs on a peer whose daemon has just restarted.
    CompanyIsAsked,
    /// I6, H35: a node that votes alone, or is about to after a `crm confirm-dead`, leads in epochs
    /// that no other configured node can use in that way. Otherwise two nodes that do not know of
    /// each other's epochs can lead in the same one.
    AloneHasItsEpochs,
    /// R6: a tie is decided only after the fence succeeded. Otherwise the winner starts groups that
    /// the other side still runs.
    FenceIsAwaited,
    /// R6: in a tie each side orders a power-off in its own turns only. Otherwise both sides can
    /// fence at once, and no node stays on.
    OrderHasItsTurn,
    /// R25: a level of devices proves nothing while another device of that node reports "on".
    /// Otherwise the outlet of one of two power supplies proves a running machine dead.
    OnOutweighsOff,
    /// R26: a device that reported "off" while its node was sending heartbeats proves nothing.
    /// Otherwise an unused outlet proves a running machine dead.
    MiswiredProvesNothing,
    /// H30: a coordinator fences a lost node only while it can reach a quorum. Otherwise an
    /// isolated coordinator fences the healthy majority.
    FenceNeedsCompany,
    /// H7/R7: the first record of a tie's winner removes the grants of the nodes that it fenced.
    /// Otherwise a fenced node that boots quickly can restart groups that are being given away.
    TieEmptiesGrants,
    /// H7/R12: a proof of death expires when a newer incarnation of the node gets authority.
    /// Otherwise the coordinator gives away groups that the new incarnation runs.
    ProofIsSpent,
    /// R12: the coordinator announces no commit to a node that was proved dead while a record that
    /// acts on the proof is pending. Otherwise the rebooted node starts a group that the pending
    /// record gives away.
    AuthorityAwaitsMove,
    /// R12: a daemon instance that started after the coordinator's election gets authority only
    /// once a quorum has answered since. Otherwise a deposed coordinator can let it start groups
    /// that the new coordinator has moved.
    AuthorityIsConfirmed,
    /// H10: while the voters change, a decision needs both the old and the new set. Otherwise the
    /// two sets can commit different histories.
    JointVoters,
    /// H12: the owner stays in the grant until its stop is proved. Otherwise a second node can be
    /// granted a group that still runs.
    OwnerStays,
    /// H13: a stop report counts only if its node has applied the record that ended the grant, or a
    /// later one. Otherwise an old report frees a group that has started since.
    ReportIsBound,
    /// H14: authority is addressed to one incarnation. Otherwise an old packet gives authority to a
    /// node that was fenced.
    CommitNamesIncarnation,
    /// H15: a group does not count as stopped while an operation on it is open. Otherwise a start
    /// can finish after the group was given away.
    OpenOperationRuns,
    /// I9: a packet counts once. Otherwise a replayed packet can change a node's state.
    ReplayIsRefused,
    /// R10: a node applies only committed records. Otherwise it can start a group under a grant
    /// that the next coordinator discards.
    ObeyCommittedOnly,
    /// I2: a group stops on the old node before it starts on the new one. Otherwise it runs on both
    /// during a move.
    StopBeforeStart,
    /// R22: an owner starts a group only when every reachable node has reported it stopped.
    /// Otherwise a grant from before a boot starts it beside a copy that is known to run.
    StartAwaitsReports,
    /// I2: resources start in order. Otherwise a resource can start before one that it depends on.
    StartInOrder,
    /// R13: a node loses its lease when the lease runs out. Otherwise an isolated node keeps
    /// running its groups beside its successor.
    LeaseLapses,
    /// H8/R13: a lease is renewed only for a node that persisted the newest record. Otherwise a
    /// node can keep running a group under a grant that has been withdrawn.
    LeaseNeedsRecord,
    /// R13: a node that notices its own stall starts nothing until its lease is renewed. Otherwise,
    /// if its clock missed a part of the stall, it starts a group that another node has taken over.
    StallSuspendsStarts,
    /// H9: a coordinator's wait for a lease to lapse starts no earlier than its own election.
    /// Otherwise it can move a group whose owner still has a lease from the previous coordinator.
    WaitFromElection,
    /// H9: a follower's lease is no longer than the rest of the coordinator's own. Otherwise it can
    /// outlast the next coordinator's wait, and two nodes run a group.
    LeaseIsNested,
    /// R13: a lease counts from the holder's own send time. Otherwise a delayed renewal extends the
    /// lease beyond the time that the other nodes wait.
    LeaseFromSendTime,
    /// H16: a daemon without a lease does not feed the watchdog. Otherwise a daemon that restarts
    /// on an isolated node delays the reset that the other nodes rely on.
    FeedNeedsLease,
    /// H17: a node feeds its watchdog for at most the stop margin S after its lease ends, even if
    /// groups are still stopping. Otherwise a hanging stop prevents the reset while the group
    /// starts elsewhere.
    FeedEnds,
    /// I7: a group that follows a role starts only on a node that knows that it holds the role.
    /// Otherwise an outdated grant can start an address on a node that has lost the role.
    RoleIsFollowed,
    /// H24: a node with a stale mark is not granted the group. Otherwise the group can serve a stale copy of
    /// its data.
    StaleMarkIsHeeded,
    /// H24: a request to lift a stale mark names the mark that its sender saw, and lifts no later one.
    /// Otherwise a delayed request lets a stale copy be served.
    LiftNamesItsMark,
    /// AS1: a node treats a disk that does not answer as failed. Otherwise its heartbeats continue
    /// while it can write nothing, and no peer takes over.
    StuckDiskFails,
    /// H35: a node refuses a record that does not descend from its own committed record. Otherwise
    /// diverged histories are mixed, and one side's committed changes are lost.
    HistoriesStayApart,
    /// I10/limits: the record's history is bounded. Otherwise the record and the nodes' memory grow
    /// without limit.
    HistoryIsBounded,
    /// A standby is promoted only after a proof that the old primary writes no more. Otherwise two
    /// primaries can accept writes.
    PromotionAwaitsProof,
    /// The coordinator promotes an eligible standby with the latest log position. Otherwise a
    /// failover loses writes that another standby has.
    LatestIsPromoted,
    /// I7: the primary's address starts only after the promotion has succeeded. Otherwise clients
    /// reach a server that is not the primary yet.
    AddressAwaitsRole,
    /// A standby is in sync only if the committed record says so. Otherwise a standby that lacks
    /// acknowledged writes can be promoted.
    InSyncIsRecorded,
    /// The record calls a standby in sync only after it has all that was written before the primary
    /// began to wait. Otherwise a failover can lose those earlier writes.
    SyncAwaitsCatchUp,
    /// An old primary that returns has to become a standby before it can have the role again.
    /// Otherwise the writes that its successor acknowledged are lost.
    OldPrimaryRejoins,
    /// A primary stops waiting for a standby only after the committed record says so. Otherwise a
    /// standby that the record calls in sync misses acknowledged writes, and can still be promoted.
    WaitEndsByRecord,
    /// R27: a second daemon instance is not admitted while the first is sending. Otherwise a
    /// clone gets the grants of its original, and runs its groups beside it.
    OneInstanceAtATime,
    /// R28: a node that sees that its peer receives nothing uses its own turn to fence. Otherwise
    /// the peer fences the node that serves.
    OneWayIsLost,
    /// R29: a standby connects under a name that no backup contains, confirms the connection, and
    /// is promoted only with all that was acknowledged in its name. Otherwise another replica
    /// can acknowledge commits that the promoted standby lacks.
    StandbyIsIdentified,
    /// R30: a primary whose log is shorter than it was stays closed until an operator chooses.
    /// Otherwise a restored backup silently replaces acknowledged commits.
    RolledBackStaysClosed,
    /// R32: if commits wait for one of several standbys, a failover consults all of them. Otherwise
    /// it loses the commits that only an unreachable standby has.
    HoldersAreConsulted,
    /// R32: a standby that leaves is consulted until another one has all that it acknowledged.
    /// Otherwise a failover right after its departure loses those commits.
    FormerHolderStays,
    /// Placement counts the needs that fail on a node. Otherwise a group stays on a node where it
    /// cannot serve, although another node could run it.
    NeedsAreHeeded,
    /// R38: a group that restarts in place waits until the groups that require it have stopped.
    /// Otherwise a database goes on writing while its volume is unmounted.
    DependentsStopFirst,
    /// I12: a preview lets the cluster settle. Otherwise it misses what follows from a change.
    PreviewSettles,
    /// R34: whatever an edit removes stops before whatever it adds starts.
    /// Otherwise a resource that is moved and changed in one edit runs twice.
    HandoverIsAwaited,
    /// R35: a changed service restarts on one node at a time. Otherwise a bad edit stops all copies.
    ChangeIsRolledOut,
    /// R36: the retries of a broken group move no other group. Otherwise each one is an outage.
    RetryMovesNothing,
    /// I12: failures end with the definition that had them. Otherwise a group stays down after a
    /// rollback.
    FailuresEndWithDefinition,
    /// R37: nodes that return after an override are not elected without the survivor's record.
    /// Otherwise their majority replaces all that it has decided.
    SurvivorIsNotOutvoted,
    /// R31: a witness's store is used only after it has refused a conflicting write. Without this
    /// rule the simulated store ignores the conditions of writes, and one node overwrites the
    /// other's vote.
    StoreComparesAndSwaps,
    /// R31: a node uses the answer of a witness in a store only when the store has confirmed the
    /// write. Otherwise two nodes can each count its vote in one epoch.
    StoreWriteIsConfirmed,
    /// R31: the store renews a coordinator's lease only while the value is of its epoch. Otherwise
    /// a replaced coordinator keeps running its groups.
    StoreConfirmsEpoch,
    /// R46: only a new check by the owner confirms a guard. Otherwise a copy can guard an owner
    /// that believes it outdated, and writes without it.
    OwnerConfirmsGuard,
    /// R46: a copy whose generation has changed guards nothing. Otherwise a resync that was cut at
    /// its end hides the writes that the owner has completed alone.
    GuardNamesGeneration,
    /// R46: the entry outlives the stop of an owner that has not found the copy current. Otherwise
    /// the standby starts without what that owner wrote alone before its reboot.
    GuardOutlivesStop,
    /// R46: under an owner that may have written, the entry begins without a generation. Otherwise
    /// the standby is believed, although its copy may have been resynchronised before.
    GuardPrecedesReport,
    /// R46: an early takeover needs a confirmed guard. Otherwise an owner whose settings let it
    /// write alone does so beside its successor.
    EarlyTakeoverNeedsGuard,
    /// H24, R46: only the owner may mark another copy. Otherwise a former owner's handler succeeds,
    /// and that node writes on.
    OnlyOwnerMarks,
    /// R46: the new owner disconnects all volumes before it promotes one. Otherwise both nodes
    /// complete writes. The simulator's model of the agent follows this rule, and the next three.
    AllVolumesAreCutOff,
    /// R46: the new owner begins a generation before it marks the other copy. Otherwise, if it
    /// reboots before the promotion, the former owner meets it and completes a write alone.
    GenerationPrecedesMark,
    /// R46: the agent calls the handler if DRBD believes the peer outdated at a promotion.
    /// Otherwise the owner writes alone before its first report has marked that copy.
    PromotionMarksOutdatedPeer,
    /// R46: DRBD must suspend an owner that has lost both its disk and its peer. Otherwise it
    /// reports the writes in flight as successful.
    OwnerWithoutDataIsSuspended,
}

impl Rule {
    #[must_use]
    #[inline]
    pub fn holds(self) -> bool {
        !broken().contains(&self)
    }
}

#[cfg(not(any(test, feature = "breakable-rules")))]
#[inline]
pub(crate) const fn broken() -> &'static [Rule] {
    &[]
}

#[cfg(any(test, feature = "breakable-rules"))]
pub use breakable::{broken, without};

/// The broken rules are chosen per thread, so that one copy of the core serves all of them. Each
/// simulated cluster stays on one thread.
#[cfg(any(test, feature = "breakable-rules"))]
mod breakable {
    use super::Rule;
    use std::cell::Cell;

    thread_local! {
        static BROKEN: Cell<&'static [Rule]> = const { Cell::new(&[]) };
    }

    #[must_use]
    #[inline]
    pub fn broken() -> &'static [Rule] {
        BROKEN.get()
    }

    /// Calls `act`, during which `rules` do not hold.
    pub fn without<T>(rules: &'static [Rule], act: impl FnOnce() -> T) -> T {
        struct Restore(&'static [Rule]);
        impl Drop for Restore {
            fn drop(&mut self) {
                BROKEN.set(self.0);
            }
        }

        let _restore = Restore(BROKEN.replace(rules));
        act()
    }
}

/// A debug assertion that is off where the simulator breaks a rule on purpose, because the
/// simulator's own checks must find that fault.
macro_rules! invariant {
    ($condition:expr, $message:literal) => {
        debug_assert!(!$crate::rules::broken().is_empty() || $condition, $message)
    };
}
pub(crate) use invariant;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_broken_only_inside_its_scope() {
        assert!(Rule::Restamp.holds());
        without(&[Rule::Restamp], || assert!(!Rule::Restamp.holds() && Rule::JointVoters.holds()));
        assert!(Rule::Restamp.holds());
    }
}
