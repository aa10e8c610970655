//! The directed plans by name.

use super::consensus::{authority, clones, forks, lease_chain, sole_voter, witness_store};
use super::driver::Driver;
use super::fencing::{cuts, proofs, watchdog_feeding};
use super::groups::{optional_moves, other_copies, reports};
use super::interruptions::{platform, restarts, stall};
use super::lost_nodes::{last_survivors, survivor, two_sides};
use super::ordinary_days;
use super::replication::early_takeover::Case;
use super::replication::{early_takeover, holders, promotions, stale_marks};
use crate::random_operator::{Setup, simulated};

/// A directed plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    /// H1: two records of one version, one of them written by a coordinator that was cut off.
    SameVersion,
    /// H5: a node that proved another dead is coordinator again, after the other nodes have given
    /// the returned node a group.
    OldProof,
    /// H7: the loser of a tie is back before the winner's first record is written.
    TieWinner,
    /// H11: one of three nodes is lost for good, and another node was down.
    TwoOfThree,
    /// H4: four machines are split into two pairs.
    Halves,
    /// R13: a machine stands still while it is given a group, and so does its clock (AS2).
    SlowWake,
    /// AS1: the coordinator's disk hangs, and a group is to leave it.
    HangingDisk,
    /// H16: an owner is cut off, and its daemon restarts.
    RestartCutOff,
    /// H17: an owner is cut off, and its stops hang.
    StopsThatHang,
    /// H13: a group is handed on while the reports of its owner are lost.
    LostReports,
    /// H9: a node is elected that has not received an owner's heartbeats for a long time.
    LongSilence,
    /// H9: a coordinator renews a lease, unaware that it was replaced.
    Chain,
    /// H7, R12: a node that was proved dead is back while its group is being given away.
    BackTooSoon,
    /// R12: a node that was proved dead returns, and reaches a coordinator that has not seen the
    /// proof.
    BackBesideTheDeposed,
    /// R16: the only voter returns behind a cut link, after an operator let the other node
    /// continue.
    BackAlone,
    /// H35: a node that was given up is back with changes that the others do not have.
    Parted,
    /// R22: after a blackout the group runs on the node of a pair that does not own it.
    CopyAtBoot,
    /// R23: the standby is dead and cannot be fenced, and resources fail on the owner.
    OwnerAlone,
    /// R24: one node of a pair without fencing is dead, and the other one reboots.
    SurvivorReboots,
    /// H24: a new stale mark overtakes the report that a copy is up to date again.
    LateLift,
    /// R16, H35: both nodes have continued alone. The daemon of the node that runs everything
    /// restarts just as the other node returns.
    BesideARestart,
    /// I6: both nodes have continued alone, and both are elected above the same epoch.
    OneEpochEach,
    /// R6: two nodes lose contact, and each has a fencing device for the other.
    Cut,
    /// R40: a day of pauses and short outages, on the layout that the seed chooses.
    Noise,
    /// R40: a planned power-down of the site, likewise.
    PowerDown,
    /// R13: the longest pauses that nodes with watchdogs survive. The seed chooses the layout.
    LongestPauses,
    /// R27: a clone of the node that runs a group boots.
    CloneBoots,
    /// R28: the standby of a pair receives nothing.
    DeafStandby,
    /// R32: the only standby that has some commits dies, and then the primary's server.
    OnlyHolderDies,
    /// R31: two nodes ask a slow store for its vote at the same time.
    StoreRace,
    /// R31: a coordinator reaches the store again after the other node was elected there.
    StoreDeposed,
    /// R36: a failback comes long after the last fault.
    DelayedFailback,
    /// R36: a node returns, and one of two groups that avoid each other gives way.
    AvoidedGroupsPart,
    /// R46: the standby is the owner's fence.
    Early(Case),
    /// R37: machines of this layout are lost for good, and the operator follows the status's
    /// advice.
    Advice(&'static str),
    /// R37, H35: both sides of this layout continue after an override, and the network heals.
    TwoSides(&'static str),
    /// R16: a coordinator leaves with a record that it never sent, and the only voter restarts.
    UnsentRecord,
    /// R17: a crash leaves an address partly started on a node that then loses its role.
    HalfStartedAddress,
    /// R29: a standby is restored from a backup between its choice and its promotion.
    ChosenThenRestored,
    /// R29: a standby restarts with intact data between its choice and its promotion.
    ChosenThenRestarted,
    /// R14, R16: in this layout, a daemon restarts after each step of an orderly leave.
    SweepLeave(&'static str),
    /// R17: in this layout, a daemon crashes after each step of a start and of a stop.
    SweepCalls(&'static str),
    /// I12: a hundred random edits and commands.
    Operator(Setup),
    /// I4: overlapping planned work and power cuts. The seed chooses the layout.
    OrdinaryDays,
}

/// Every directed plan: name, plan, layout.
pub const COURSES: &[(&str, Course, &str)] = &[
    ("same-version", Course::SameVersion, "trio"),
    ("old-proof", Course::OldProof, "trio"),
    ("tie-winner", Course::TieWinner, "pair"),
    ("two-of-three", Course::TwoOfThree, "trio"),
    ("halves", Course::Halves, "four-watchdog"),
    ("slow-wake", Course::SlowWake, "trio-watchdog"),
    ("hanging-disk", Course::HangingDisk, "trio"),
    ("restart-cut-off", Course::RestartCutOff, "trio-watchdog"),
    ("stops-that-hang", Course::StopsThatHang, "trio-watchdog"),
    ("lost-reports", Course::LostReports, "trio"),
    ("long-silence", Course::LongSilence, "trio-watchdog"),
    ("chain", Course::Chain, "five-long-leases"),
    ("back-too-soon", Course::BackTooSoon, "five"),
    ("back-beside-the-deposed", Course::BackBesideTheDeposed, "five-devices"),
    ("back-alone", Course::BackAlone, "pair"),
    ("parted", Course::Parted, "pair"),
    ("copy-at-boot", Course::CopyAtBoot, "pair"),
    ("owner-alone", Course::OwnerAlone, "pair"),
    ("survivor-reboots", Course::SurvivorReboots, "pair-stateless"),
    ("late-lift", Course::LateLift, "pair"),
    ("beside-a-restart", Course::BesideARestart, "pair"),
    ("one-epoch-each", Course::OneEpochEach, "pair"),
    ("cut", Course::Cut, "pair-measured"),
    ("noise", Course::Noise, "pair"),
    ("power-down", Course::PowerDown, "pair"),
    ("longest-pauses", Course::LongestPauses, "trio-watchdog"),
    ("clone-boots", Course::CloneBoots, "pair"),
    ("deaf-standby", Course::DeafStandby, "pair-measured"),
    ("only-holder-dies", Course::OnlyHolderDies, "pg-quorum"),
    ("store-race", Course::StoreRace, "pair-store-watchdog"),
    ("store-deposed", Course::StoreDeposed, "pair-store-watchdog"),
    ("delayed-failback", Course::DelayedFailback, "pg-quorum"),
    ("avoided-groups-part", Course::AvoidedGroupsPart, "example"),
    ("early-silent-owner", Course::Early(Case::SilentOwner), "pair-early"),
    ("early-no-takeover", Course::Early(Case::NoTakeover), "pair-early"),
    ("early-marked-first", Course::Early(Case::MarkedFirst), "pair-early"),
    ("early-cut-at-resync-end", Course::Early(Case::CutAtResyncEnd), "pair-early"),
    ("early-owner-reboots-unseen", Course::Early(Case::OwnerRebootsUnseen), "pair-early"),
    ("early-cut-before-start", Course::Early(Case::CutBeforeStart), "pair-early"),
    ("early-standby-reports-late", Course::Early(Case::StandbyReportsLate), "pair-early"),
    ("early-standby-gives-up", Course::Early(Case::StandbyGivesUp), "pair-early"),
    ("early-standby-reboots", Course::Early(Case::StandbyReboots), "pair-early"),
    ("early-unsafe-policy", Course::Early(Case::UnsafePolicy), "pair-early"),
    ("early-owner-loses-disk", Course::Early(Case::OwnerLosesDisk), "pair-early"),
    ("advice-pair", Course::Advice("pair"), "pair"),
    ("advice-trio", Course::Advice("trio"), "trio"),
    ("advice-five", Course::Advice("five"), "five"),
    ("advice-trio-watchdog", Course::Advice("trio-watchdog"), "trio-watchdog"),
    ("advice-pair-witness", Course::Advice("pair-witness"), "pair-witness"),
    ("advice-pg-trio", Course::Advice("pg-trio"), "pg-trio"),
    ("two-sides-pair", Course::TwoSides("pair"), "pair"),
    ("two-sides-pair-stateless", Course::TwoSides("pair-stateless"), "pair-stateless"),
    ("two-sides-trio", Course::TwoSides("trio"), "trio"),
    ("two-sides-five", Course::TwoSides("five"), "five"),
    ("two-sides-trio-watchdog", Course::TwoSides("trio-watchdog"), "trio-watchdog"),
    ("two-sides-pair-witness", Course::TwoSides("pair-witness"), "pair-witness"),
    ("two-sides-pg-trio", Course::TwoSides("pg-trio"), "pg-trio"),
    ("unsent-record", Course::UnsentRecord, "pair"),
    ("half-started-address", Course::HalfStartedAddress, "pg-quorum"),
    ("chosen-then-restored", Course::ChosenThenRestored, "pg-pair"),
    ("chosen-then-restarted", Course::ChosenThenRestarted, "pg-pair"),
    ("sweep-leave-pair", Course::SweepLeave("pair"), "pair"),
    ("sweep-leave-pair-witness", Course::SweepLeave("pair-witness"), "pair-witness"),
    ("sweep-leave-trio", Course::SweepLeave("trio"), "trio"),
    ("sweep-leave-pg-pair", Course::SweepLeave("pg-pair"), "pg-pair"),
    ("sweep-leave-pg-trio", Course::SweepLeave("pg-trio"), "pg-trio"),
    ("sweep-calls-example", Course::SweepCalls("example"), "example"),
    ("sweep-calls-pair-roles", Course::SweepCalls("pair-roles"), "pair-roles"),
    ("sweep-calls-pair-proxy", Course::SweepCalls("pair-proxy"), "pair-proxy"),
    ("sweep-calls-pg-pair", Course::SweepCalls("pg-pair"), "pg-pair"),
    ("sweep-calls-trio-tied", Course::SweepCalls("trio-tied"), "trio-tied"),
    ("sweep-calls-trio-needs", Course::SweepCalls("trio-needs"), "trio-needs"),
    ("sweep-calls-pg-trio", Course::SweepCalls("pg-trio"), "pg-trio"),
    ("random-operator", Course::Operator(Setup::Plain), "trio-empty"),
    ("random-requires", Course::Operator(Setup::Requires), "trio-empty"),
    ("random-replicated", Course::Operator(Setup::Replicated), "pair-empty"),
    ("random-postgresql", Course::Operator(Setup::Postgresql), "pg-empty"),
    ("random-proxy", Course::Operator(Setup::Proxy), "unfenced-empty"),
    ("ordinary-days", Course::OrdinaryDays, "pair"),
];

impl Course {
    #[must_use]
    pub fn find(name: &str) -> Option<Course> {
        COURSES.iter().find(|(known, _, _)| *known == name).map(|(_, course, _)| *course)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        COURSES.iter().find(|(_, known, _)| *known == self).map_or("", |(name, _, _)| name)
    }

    pub(super) fn layout_name(self) -> &'static str {
        COURSES.iter().find(|(_, known, _)| *known == self).map_or("", |(_, _, layout)| layout)
    }

    /// Carries the plan out. Returns `None` if a condition that the plan waits for never holds.
    pub(super) fn drive(self, driver: &mut Driver) -> Option<()> {
        match self {
            Course::SameVersion => forks::same_version(driver),
            Course::OldProof => proofs::old_proof(driver),
            Course::TieWinner => proofs::tie_winner(driver),
            Course::TwoOfThree => proofs::two_of_three(driver),
            Course::Halves => forks::halves(driver),
            Course::SlowWake => stall::slow_wake(driver),
            Course::HangingDisk => stall::hanging_disk(driver),
            Course::RestartCutOff => watchdog_feeding::restart_cut_off(driver),
            Course::StopsThatHang => watchdog_feeding::stops_that_hang(driver),
            Course::LostReports => reports::lost_reports(driver),
            Course::LongSilence => lease_chain::long_silence(driver),
            Course::Chain => lease_chain::chain(driver),
            Course::BackBesideTheDeposed => authority::back_beside_the_deposed(driver),
            Course::BackAlone => sole_voter::back_alone(driver),
            Course::Parted => sole_voter::parted(driver),
            Course::CopyAtBoot => other_copies::copy_at_boot(driver),
            Course::OwnerAlone => survivor::owner_alone(driver),
            Course::SurvivorReboots => survivor::survivor_reboots(driver),
            Course::LateLift => stale_marks::late_lift(driver),
            Course::BesideARestart => sole_voter::beside_a_restart(driver),
            Course::OneEpochEach => sole_voter::one_epoch_each(driver),
            Course::CloneBoots => clones::clone_boots(driver),
            Course::OnlyHolderDies => holders::only_holder_dies(driver),
            Course::DeafStandby => clones::standby_receives_nothing(driver),
            Course::StoreRace => witness_store::race(driver),
            Course::StoreDeposed => witness_store::deposed(driver),
            Course::DelayedFailback => optional_moves::delayed_failback(driver),
            Course::AvoidedGroupsPart => optional_moves::avoided_groups_part(driver),
            Course::Early(case) => early_takeover::run(driver, case),
            Course::Advice(_) => last_survivors::follow_advice(driver),
            Course::Operator(setup) => simulated::run(&mut driver.world, setup),
            Course::OrdinaryDays => ordinary_days::run(driver),
            Course::TwoSides(_) => two_sides::meet_again(driver),
            Course::UnsentRecord => restarts::unsent_record(driver),
            Course::HalfStartedAddress => promotions::half_started_address(driver),
            Course::ChosenThenRestored => promotions::chosen_then_restored(driver),
            Course::ChosenThenRestarted => promotions::chosen_then_restarted(driver),
            Course::SweepLeave(_) => restarts::sweep_leave(driver),
            Course::SweepCalls(_) => restarts::sweep_calls(driver),
            Course::Cut => cuts::cut(driver),
            Course::Noise => platform::noise(driver),
            Course::PowerDown => platform::power_down(driver),
            Course::LongestPauses => platform::longest_pauses(driver),
            Course::BackTooSoon => authority::back_too_soon(driver),
        }
    }
}
