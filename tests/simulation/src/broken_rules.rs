//! Rules of the core broken on purpose, each with the promise that must catch it. This shows that
//! the checks can fail.

use crate::campaign::Runner;
use crate::catalogue;
use crate::directed::{Course, EarlyCase};
use crate::random_operator::Setup;
use crate::random_plan;
use crate::run::Keep;
use crm_core::rules::Rule;
use crm_sim::faults::plan::Profile;
use crm_sim::promises::ground_truth::Violation;

/// A rule that is broken on purpose, or several rules if they back each other up.
#[derive(Clone, Copy)]
pub struct Broken {
    pub name: &'static str,
    /// Any of these promises may catch it first.
    pub caught_by: &'static [&'static str],
    pub place: Hunt,
    /// The first seed to try. The broken rule was caught at this seed when the entry was written.
    pub from: u64,
    /// The broken rule is caught within this many seeds.
    pub seeds: u64,
    pub rules: &'static [Rule],
}

/// The plans in which a broken rule must be caught.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hunt {
    /// Random plans on this layout.
    Drawn(&'static str, Option<Profile>),
    /// The directed plan that reproduces the rule's hole.
    Directed(Course),
}

/// A seed at which a promise caught the broken rule.
#[derive(Clone, Debug)]
pub struct Caught {
    pub seed: u64,
    /// How many seeds it took.
    pub tried: u64,
    pub violation: Violation,
}

impl Broken {
    #[must_use]
    pub fn runner(&self) -> Runner {
        Runner { broken: Some((self.name, self.rules)) }
    }

    #[must_use]
    pub fn find(name: &str) -> Option<Broken> {
        all().into_iter().find(|broken| broken.name == name)
    }

    /// Runs one seed under the runner's rules, and returns the violation, if any.
    ///
    /// # Errors
    /// No layout of that name, or one that cannot be parsed.
    pub fn at(&self, runner: &Runner, seed: u64) -> Result<Option<Violation>, String> {
        let verdict = match self.place {
            Hunt::Drawn(name, profile) => {
                let layout = catalogue::find(name).ok_or_else(|| format!("no layout {name}"))?;
                runner.run(&random_plan::draw(seed, layout, profile), Keep::Nothing)?
            }
            Hunt::Directed(course) => runner.direct(course, seed, Keep::Nothing)?.1,
        };
        Ok(verdict.violation)
    }

    /// Finds the first seed at which an expected promise is violated.
    ///
    /// # Errors
    /// As [`Broken::at`].
    pub fn hunt(&self) -> Result<Option<Caught>, String> {
        for seed in self.from..self.from + self.seeds {
            if let Some(violation) = self.at(&self.runner(), seed)?
                && self.caught_by.contains(&violation.invariant)
            {
                return Ok(Some(Caught { seed, tried: seed + 1 - self.from, violation }));
            }
        }
        Ok(None)
    }

    /// Describes the plans in which the broken rule must be caught.
    #[must_use]
    pub fn told(&self) -> String {
        match self.place {
            Hunt::Drawn(layout, _) => layout.to_owned(),
            Hunt::Directed(course) => format!("directed {}", course.name()),
        }
    }
}

/// Every rule that can be broken.
#[must_use]
pub fn all() -> Vec<Broken> {
    use Profile::{Agents, Elections, Fencing, Operators, Replays};
    use Rule::*;
    let row = |name, rules, layout, profile, from, seeds, caught_by| Broken {
        name,
        caught_by,
        place: Hunt::Drawn(layout, profile),
        from,
        seeds,
        rules,
    };
    let early = |name, rules, case| Broken {
        name,
        caught_by: &[
            crm_sim::models::drbd::NO_LOSS,
            crm_sim::models::drbd::ONE_WRITER,
            "a_banned_replica_is_never_started",
        ],
        place: Hunt::Directed(Course::Early(case)),
        from: 0,
        seeds: 20,
        rules,
    };
    let directed = |name, rules, course, seeds, caught_by| Broken {
        name,
        caught_by,
        place: Hunt::Directed(course),
        from: 0,
        seeds,
        rules,
    };
    vec![
        row(
            "no-restamp",
            &[Restamp],
            "trio",
            Some(Elections),
            0,
            100,
            &[
                "nothing_starts_without_a_committed_grant_of_this_incarnation",
                "a_committed_change_is_in_every_later_committed_record",
                "a_commit_is_decisive",
            ],
        ),
        row(
            "vote-not-persisted",
            &[VoteIsPersisted],
            "trio",
            Some(Elections),
            0,
            20,
            &["what_is_said_is_on_the_disk"],
        ),
        row(
            "record-not-persisted",
            &[RecordIsPersisted],
            "trio",
            Some(Elections),
            0,
            20,
            &["what_is_said_is_on_the_disk"],
        ),
        row(
            "tie-without-authority",
            &[TieNeedsAuthority],
            "pair",
            Some(Fencing),
            50,
            500,
            &[
                "one_coordinator_per_epoch",
                "a_committed_change_is_in_every_later_committed_record",
                "a_stamp_names_one_record",
            ],
        ),
        row(
            "fence-not-awaited",
            &[FenceIsAwaited],
            "pair",
            Some(Fencing),
            0,
            100,
            &["a_commit_is_decisive", "a_group_runs_on_at_most_one_node"],
        ),
        row(
            "single-voter-set",
            &[JointVoters],
            "pair",
            Some(Fencing),
            0,
            300,
            &["a_commit_is_decisive", "a_committed_change_is_in_every_later_committed_record"],
        ),
        row(
            "owner-forgotten",
            &[OwnerStays],
            "trio",
            Some(Operators),
            130,
            400,
            &["a_group_runs_on_at_most_one_node", "resources_start_in_order_and_stop_in_reverse"],
        ),
        row(
            "commit-names-nobody",
            &[CommitNamesIncarnation],
            "trio",
            Some(Replays),
            0,
            100,
            &[
                "nothing_starts_without_a_committed_grant_of_this_incarnation",
                "no_replayed_packet_changes_state",
            ],
        ),
        row(
            "open-call-counts-as-stopped",
            &[OpenOperationRuns],
            "trio",
            Some(Agents),
            80,
            300,
            &["a_group_runs_on_at_most_one_node"],
        ),
        row(
            "replay-accepted",
            &[ReplayIsRefused],
            "trio",
            Some(Replays),
            0,
            50,
            &["no_replayed_packet_changes_state"],
        ),
        row(
            "obeys-uncommitted",
            &[ObeyCommittedOnly],
            "trio",
            Some(Elections),
            0,
            50,
            &[
                "nothing_starts_without_a_committed_grant_of_this_incarnation",
                "a_commit_is_decisive",
            ],
        ),
        row(
            "start-before-stop",
            &[StopBeforeStart],
            "trio",
            Some(Operators),
            0,
            50,
            &["a_group_runs_on_at_most_one_node"],
        ),
        row(
            "starts-out-of-order",
            &[StartInOrder],
            "trio",
            None,
            0,
            10,
            &["resources_start_in_order_and_stop_in_reverse"],
        ),
        row(
            "lease-never-lapses",
            &[LeaseLapses],
            "trio-watchdog",
            None,
            40,
            600,
            &["a_group_runs_on_at_most_one_node"],
        ),
        row(
            "lease-without-record",
            &[LeaseNeedsRecord],
            "trio-watchdog",
            None,
            40,
            600,
            &["a_group_runs_on_at_most_one_node"],
        ),
        row(
            "ban-ignored",
            &[StaleMarkIsHeeded],
            "pair",
            None,
            0,
            50,
            &["a_banned_replica_is_never_started"],
        ),
        row(
            "history-unbounded",
            &[HistoryIsBounded],
            "trio",
            Some(Operators),
            0,
            100,
            &["memory_is_bounded"],
        ),
        row(
            "lease-from-receipt",
            &[LeaseFromSendTime],
            "trio-watchdog",
            None,
            100,
            1500,
            &["a_group_runs_on_at_most_one_node"],
        ),
        row(
            "fences-alone",
            &[FenceNeedsCompany],
            "trio",
            None,
            0,
            2000,
            &["a_minority_fences_nobody"],
        ),
        row(
            "role-not-followed",
            &[RoleIsFollowed],
            "pair-roles",
            None,
            700,
            3000,
            &["an_address_starts_only_where_its_role_is"],
        ),
        row(
            "needs-ignored",
            &[NeedsAreHeeded],
            "pair-proxy",
            None,
            0,
            20,
            &["a_group_runs_where_its_needs_are_healthy_within_bounds"],
        ),
        directed("stamp-without-epoch", &[StampHasEpoch], Course::SameVersion, 20, HISTORY),
        directed(
            "proof-outlives-epoch",
            &[ProofDiesWithEpoch, StartAwaitsReports],
            Course::OldProof,
            20,
            ONE_NODE,
        ),
        directed("report-not-bound", &[ReportIsBound], Course::LostReports, 20, ONE_NODE),
        // The lease rule alone holds only where the returning node's heartbeat arrives after the
        // next record is planned. At seed 0 it arrives before.
        Broken {
            from: 1,
            ..directed(
                "tie-keeps-grants",
                &[TieEmptiesGrants, ProofIsSpent, LeaseNeedsRecord],
                Course::TieWinner,
                20,
                ONE_NODE,
            )
        },
        directed("start-after-stall", &[StallSuspendsStarts], Course::SlowWake, 20, ONE_NODE),
        directed(
            "silence-decides-tie",
            &[SilenceDecidesNoTie],
            Course::Halves,
            20,
            &["a_commit_is_decisive"],
        ),
        directed(
            "votes-shrink",
            &[VotesStay],
            Course::TwoOfThree,
            20,
            &["a_majority_goes_on_within_bounds"],
        ),
        directed(
            "waits-for-the-disk",
            &[StuckDiskFails],
            Course::HangingDisk,
            20,
            &["a_majority_goes_on_within_bounds"],
        ),
        row(
            "epoch-not-persisted",
            &[EpochIsPersisted],
            "trio",
            Some(Elections),
            0,
            20,
            &["what_is_said_is_on_the_disk"],
        ),
        row(
            "candidacy-resumed",
            &[CandidacyIsNew],
            "trio",
            Some(Elections),
            0,
            100,
            &["one_coordinator_per_epoch", "a_stamp_names_one_record"],
        ),
        directed("fed-on-opening", &[FeedNeedsLease], Course::RestartCutOff, 20, ONE_NODE),
        directed("fed-while-stopping", &[FeedEnds], Course::StopsThatHang, 20, ONE_NODE),
        directed("vote-without-record", &[VoteCarriesRecord], Course::SameVersion, 20, HISTORY),
        directed("proof-never-spent", &[ProofIsSpent], Course::BackTooSoon, 20, ONE_NODE),
        directed(
            "deposed-gives-authority",
            &[AuthorityIsConfirmed],
            Course::BackBesideTheDeposed,
            20,
            ONE_NODE,
        ),
        directed("wait-from-silence", &[WaitFromElection], Course::LongSilence, 20, ONE_NODE),
        directed("told-too-soon", &[AuthorityAwaitsMove], Course::BackTooSoon, 20, ONE_NODE),
        directed("alone-looks-nowhere", &[AloneLooksFirst], Course::BackAlone, 20, ONE_NODE),
        directed("start-beside-a-copy", &[StartAwaitsReports], Course::CopyAtBoot, 20, ONE_NODE),
        directed("lift-overtaken", &[LiftNamesItsMark], Course::LateLift, 20, FRESH),
        directed(
            "company-not-asked",
            &[CompanyIsAsked, StartAwaitsReports],
            Course::BesideARestart,
            20,
            ONE_NODE,
        ),
        directed(
            "epochs-shared",
            &[AloneHasItsEpochs],
            Course::OneEpochEach,
            20,
            &["one_coordinator_per_epoch", "a_stamp_names_one_record"],
        ),
        directed("histories-merged", &[HistoriesStayApart], Course::Parted, 20, APART),
        directed(
            "order-out-of-turn",
            &[OrderHasItsTurn],
            Course::Cut,
            20,
            &["a_cut_leaves_one_machine_on"],
        ),
        row(
            "off-outweighs-on",
            &[OnOutweighsOff],
            "pair-supplies",
            Some(Fencing),
            0,
            300,
            UNPROVED,
        ),
        row(
            "miswired-believed",
            &[MiswiredProvesNothing],
            "pair",
            Some(Fencing),
            0,
            1000,
            UNPROVED,
        ),
        directed(
            "clone-admitted",
            &[OneInstanceAtATime],
            Course::CloneBoots,
            20,
            &["a_clone_stays_passive_beside_its_original"],
        ),
        directed(
            "one-way-link-ignored",
            &[OneWayIsLost],
            Course::DeafStandby,
            20,
            &["the_serving_node_wins_a_one_way_link"],
        ),
        Broken {
            from: 0,
            ..directed(
                "dependents-not-awaited",
                &[DependentsStopFirst],
                Course::Operator(Setup::Requires),
                20,
                &["a_dependent_stops_before_its_base"],
            )
        },
        Broken {
            from: 3,
            ..directed(
                "preview-ends-early",
                &[PreviewSettles],
                Course::Operator(Setup::Plain),
                20,
                &["the_preview_names_what_is_interrupted"],
            )
        },
        Broken {
            from: 3,
            ..directed(
                "handover-not-awaited",
                &[HandoverIsAwaited],
                Course::Operator(Setup::Plain),
                20,
                &["a_resource_runs_only_once"],
            )
        },
        directed(
            "retry-moves-groups",
            &[RetryMovesNothing],
            Course::Operator(Setup::Plain),
            20,
            &["a_retry_displaces_nothing"],
        ),
        directed(
            "change-not-rolled-out",
            &[ChangeIsRolledOut],
            Course::Operator(Setup::Plain),
            20,
            &["a_service_changes_one_node_at_a_time"],
        ),
        directed(
            "failures-outlive-rollback",
            &[FailuresEndWithDefinition],
            Course::Operator(Setup::Plain),
            20,
            &["what_can_run_runs_at_once"],
        ),
        directed(
            "survivor-outvoted",
            &[SurvivorIsNotOutvoted],
            Course::Advice("trio"),
            300,
            &[
                "a_committed_change_is_in_every_later_committed_record",
                "a_group_runs_on_at_most_one_node",
            ],
        ),
        directed("lease-not-nested", &[LeaseIsNested], Course::Chain, 20, ONE_NODE),
        row("promoted-before-proof", &[PromotionAwaitsProof], "pg-trio", None, 0, 1000, ONE_NODE),
        row(
            "position-not-compared",
            &[LatestIsPromoted],
            "pg-async",
            None,
            0,
            1000,
            &["the_latest_standby_is_promoted"],
        ),
        row(
            "address-before-role",
            &[AddressAwaitsRole],
            "pg-pair",
            None,
            0,
            1000,
            &["an_address_answers_in_its_role"],
        ),
        row("in-sync-believed", &[InSyncIsRecorded], "pg-pair", None, 0, 1000, WRITES),
        row("in-sync-too-soon", &[SyncAwaitsCatchUp], "pg-pair", None, 0, 1000, WRITES),
        row("old-primary-believed", &[OldPrimaryRejoins], "pg-pair", None, 0, 1000, WRITES),
        row("standby-dropped-early", &[WaitEndsByRecord], "pg-required", None, 0, 1000, WRITES),
        row(
            "standby-known-by-name",
            &[StandbyIsIdentified],
            "pg-pair",
            Some(Replays),
            1,
            1000,
            WRITES,
        ),
        row("restored-primary-opened", &[RolledBackStaysClosed], "pg-pair", None, 1, 1000, WRITES),
        directed(
            "holders-not-consulted",
            &[HoldersAreConsulted],
            Course::OnlyHolderDies,
            20,
            WRITES,
        ),
        row("holder-forgotten-early", &[FormerHolderStays], "pg-quorum", None, 2, 1000, WRITES),
        directed(
            "store-without-compare-and-swap",
            &[StoreComparesAndSwaps],
            Course::StoreRace,
            20,
            SPLIT,
        ),
        row(
            "store-write-not-awaited",
            &[StoreWriteIsConfirmed],
            "pair-store-watchdog",
            None,
            0,
            100,
            SPLIT,
        ),
        directed(
            "store-lease-in-any-epoch",
            &[StoreConfirmsEpoch],
            Course::StoreDeposed,
            20,
            ONE_NODE,
        ),
        early("guard-not-confirmed", &[OwnerConfirmsGuard], EarlyCase::CutAtResyncEnd),
        early("guard-ignores-generation", &[GuardNamesGeneration], EarlyCase::CutAtResyncEnd),
        early("guard-ends-with-stop", &[GuardOutlivesStop], EarlyCase::OwnerRebootsUnseen),
        early("guard-begins-late", &[GuardPrecedesReport], EarlyCase::StandbyReportsLate),
        early("early-without-guard", &[EarlyTakeoverNeedsGuard], EarlyCase::UnsafePolicy),
        early("former-owner-marks", &[OnlyOwnerMarks], EarlyCase::SilentOwner),
        early("one-volume-cut-off", &[AllVolumesAreCutOff], EarlyCase::SilentOwner),
        early("mark-before-generation", &[GenerationPrecedesMark], EarlyCase::StandbyReboots),
        early("promotion-without-mark", &[PromotionMarksOutdatedPeer], EarlyCase::CutBeforeStart),
        early("diskless-owner-thaws", &[OwnerWithoutDataIsSuspended], EarlyCase::OwnerLosesDisk),
        early("guard-ignores-marks", &[StaleMarkIsHeeded], EarlyCase::MarkedFirst),
    ]
}

const SPLIT: &[&str] = &[
    "one_coordinator_per_epoch",
    "a_stamp_names_one_record",
    "a_commit_is_decisive",
    "a_committed_change_is_in_every_later_committed_record",
    "a_group_runs_on_at_most_one_node",
];
const HISTORY: &[&str] = &["a_committed_change_is_in_every_later_committed_record"];
const FRESH: &[&str] = &["a_copy_that_lacks_writes_is_never_started"];
const APART: &[&str] = &["parted_histories_are_never_merged"];
const UNPROVED: &[&str] = &["a_commit_is_decisive", "a_group_runs_on_at_most_one_node"];
const ONE_NODE: &[&str] = &["a_group_runs_on_at_most_one_node"];
const WRITES: &[&str] = &["no_acknowledged_write_is_lost", "a_standby_in_sync_has_every_write"];
