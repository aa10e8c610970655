//! Each rule of the core that is broken on purpose must be caught by the promise that it protects,
//! and the same plan must pass with the sound rules. One test for each, so that they run side by
//! side and a failure names its rule.

use crm_core::rules::Rule;
use crm_simulation::broken_rules::{self, Broken, Hunt};
use crm_simulation::campaign::Runner;
use crm_simulation::directed::Course;
use crm_simulation::random_operator::Setup;
use crm_simulation::run::Keep;

fn must_be_caught(name: &str) {
    let broken = Broken::find(name).unwrap_or_else(|| panic!("no rule is called {name}"));
    let Some(caught) = broken.hunt().unwrap() else {
        panic!("{name}: none of {:?} noticed within {} seeds", broken.caught_by, broken.seeds);
    };
    println!("{name}: {} seeds, {}", caught.tried, caught.violation.invariant);
    // With a directed plan, every seed that was tried must pass under the sound rules.
    let first = if matches!(broken.place, Hunt::Directed(_)) { broken.from } else { caught.seed };
    for seed in first..=caught.seed {
        assert_eq!(
            broken.at(&Runner::sound(), seed).unwrap(),
            None,
            "{name} is caught by {} at seed {}, but the sound rules fail at seed {seed}",
            caught.violation.invariant,
            caught.seed
        );
    }
}

/// Redundant rules are caught only when all of them are broken. Any one of them keeps the promise
/// on the same plan.
#[test]
fn h7_tie_keeps_grants_is_a_redundant_safeguard() {
    let broken = Broken::find("tie-keeps-grants").unwrap();
    let Some(caught) = broken.hunt().unwrap() else { panic!("all together are not caught") };
    println!("tie-keeps-grants: {} seeds, {}", caught.tried, caught.violation.invariant);
    for rules in TIE_KEEPS_GRANTS_BUT_ONE {
        let runner = Runner { broken: Some(("but one", rules)) };
        let violation = broken.at(&runner, caught.seed).unwrap();
        let invariant = violation.map(|violation| violation.invariant);
        assert!(!broken.caught_by.contains(&invariant.unwrap_or_default()), "{rules:?}");
    }
    assert_eq!(broken.at(&Runner::sound(), caught.seed).unwrap(), None);
    let alone = Runner { broken: Some(("alone", &[Rule::TieEmptiesGrants])) };
    assert_eq!(broken.at(&alone, caught.seed).unwrap(), None);
}

/// R22 is a second safeguard for these rules, so their plans break R22 too. Breaking only R22 does
/// no harm there.
#[test]
fn r22_is_a_redundant_safeguard_behind_other_rules() {
    let only_r22 = Runner { broken: Some(("only R22", &[Rule::StartAwaitsReports])) };
    for name in ["proof-outlives-epoch", "company-not-asked"] {
        let broken = Broken::find(name).unwrap();
        let Some(caught) = broken.hunt().unwrap() else { panic!("{name} is not caught") };
        assert_eq!(broken.at(&only_r22, caught.seed).unwrap(), None, "{name}");
    }
}

/// The random operator begins without groups, so this fails unless the invariants follow its edits.
#[test]
fn i2_i3_are_checked_under_the_random_operator() {
    for name in ["starts-out-of-order", "obeys-uncommitted"] {
        let broken = Broken::find(name).unwrap();
        let is_caught = (0..20).any(|seed| {
            let run = broken.runner().direct(Course::Operator(Setup::Plain), seed, Keep::Nothing);
            run.unwrap().1.violation.is_some_and(|it| broken.caught_by.contains(&it.invariant))
        });
        assert!(is_caught, "{name}");
    }
}

const TIE_KEEPS_GRANTS_BUT_ONE: [&[Rule]; 3] = [
    &[Rule::ProofIsSpent, Rule::LeaseNeedsRecord],
    &[Rule::TieEmptiesGrants, Rule::LeaseNeedsRecord],
    &[Rule::TieEmptiesGrants, Rule::ProofIsSpent],
];

macro_rules! caught {
    ($($test:ident $name:literal)*) => {
        $(#[test]
        fn $test() {
            must_be_caught($name);
        })*

        #[test]
        fn every_broken_rule_has_its_test() {
            let tested = [$($name),*];
            for broken in broken_rules::all().iter().filter(|broken| broken.rules.len() == 1) {
                assert!(tested.contains(&broken.name), "{}", broken.name);
            }
        }
    };
}

caught! {
    h1_stamp_without_epoch "stamp-without-epoch"
    h2_no_restamp "no-restamp"
    h3_vote_without_record "vote-without-record"
    r2_vote_not_persisted "vote-not-persisted"
    r9_record_not_persisted "record-not-persisted"
    h6_tie_without_authority "tie-without-authority"
    r6_fence_not_awaited "fence-not-awaited"
    h7_proof_never_spent "proof-never-spent"
    h10_single_voter_set "single-voter-set"
    h12_owner_forgotten "owner-forgotten"
    h14_commit_names_nobody "commit-names-nobody"
    h15_open_call_counts_as_stopped "open-call-counts-as-stopped"
    i9_replay_accepted "replay-accepted"
    r10_obeys_uncommitted "obeys-uncommitted"
    i2_start_before_stop "start-before-stop"
    r22_start_beside_a_copy "start-beside-a-copy"
    i2_starts_out_of_order "starts-out-of-order"
    h24_ban_ignored "ban-ignored"
    h24_lift_overtaken "lift-overtaken"
    i10_history_unbounded "history-unbounded"
    r13_lease_never_lapses "lease-never-lapses"
    r13_lease_from_receipt "lease-from-receipt"
    h8_lease_without_record "lease-without-record"
    h9_wait_from_silence "wait-from-silence"
    needs_ignored "needs-ignored"
    i7_role_not_followed "role-not-followed"
    r12_deposed_gives_authority "deposed-gives-authority"
    r12_told_too_soon "told-too-soon"
    h4_silence_decides_tie "silence-decides-tie"
    h11_votes_shrink "votes-shrink"
    as1_waits_for_the_disk "waits-for-the-disk"
    h16_fed_on_opening "fed-on-opening"
    h17_fed_while_stopping "fed-while-stopping"
    h21_epoch_not_persisted "epoch-not-persisted"
    r4_candidacy_resumed "candidacy-resumed"
    r13_start_after_stall "start-after-stall"
    h5_proof_outlives_epoch "proof-outlives-epoch"
    r16_alone_looks_nowhere "alone-looks-nowhere"
    r16_company_not_asked "company-not-asked"
    i6_epochs_shared "epochs-shared"
    h35_histories_merged "histories-merged"
    h9_lease_not_nested "lease-not-nested"
    h13_report_not_bound "report-not-bound"
    h30_fences_alone "fences-alone"
    r27_clone_admitted "clone-admitted"
    r28_one_way_link_ignored "one-way-link-ignored"
    r6_order_out_of_turn "order-out-of-turn"
    r25_off_outweighs_on "off-outweighs-on"
    r26_miswired_believed "miswired-believed"
    i8_promoted_before_proof "promoted-before-proof"
    i8_position_not_compared "position-not-compared"
    i7_address_before_role "address-before-role"
    i8_in_sync_believed "in-sync-believed"
    i8_in_sync_too_soon "in-sync-too-soon"
    i8_old_primary_believed "old-primary-believed"
    i8_standby_dropped_early "standby-dropped-early"
    r29_standby_known_by_name "standby-known-by-name"
    r30_restored_primary_opened "restored-primary-opened"
    r31_store_without_compare_and_swap "store-without-compare-and-swap"
    r31_store_write_not_awaited "store-write-not-awaited"
    r31_store_lease_in_any_epoch "store-lease-in-any-epoch"
    r46_guard_not_confirmed "guard-not-confirmed"
    r46_guard_ignores_generation "guard-ignores-generation"
    r46_guard_ignores_marks "guard-ignores-marks"
    r46_guard_ends_with_stop "guard-ends-with-stop"
    r46_guard_begins_late "guard-begins-late"
    r46_early_without_guard "early-without-guard"
    r46_former_owner_marks "former-owner-marks"
    r46_one_volume_cut_off "one-volume-cut-off"
    r46_mark_before_generation "mark-before-generation"
    r46_promotion_without_mark "promotion-without-mark"
    r46_diskless_owner_thaws "diskless-owner-thaws"
    r32_holders_not_consulted "holders-not-consulted"
    r32_holder_forgotten_early "holder-forgotten-early"
    i12_preview_ends_early "preview-ends-early"
    r34_handover_not_awaited "handover-not-awaited"
    r35_change_not_rolled_out "change-not-rolled-out"
    r36_retry_moves_groups "retry-moves-groups"
    r38_dependents_not_awaited "dependents-not-awaited"
    r37_survivor_outvoted "survivor-outvoted"
    i12_failures_outlive_rollback "failures-outlive-rollback"
}
