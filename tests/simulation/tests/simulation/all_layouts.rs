//! The product's rules keep every promise on every layout, and the same seed gives the same run.

use crm_simulation::campaign::report;
use crm_simulation::campaign::{Campaign, Runner, campaign, directed_campaign};
use crm_simulation::catalogue::{self, LAYOUTS};
use crm_simulation::directed::{COURSES, Course};
use crm_simulation::random_plan;
use crm_simulation::run::{Keep, run};
use std::time::{Duration, Instant};

#[test]
fn every_promise_is_kept_on_every_layout() {
    let runner = Runner::sound();
    let order = Campaign {
        layouts: LAYOUTS.to_vec(),
        profile: None,
        from: 0,
        seeds: SEEDS,
        workers: 2,
        keep_going: false,
        breaks: None,
        until: None,
    };
    let totals = campaign(&order, &runner).unwrap();
    if let Some(failure) = totals.failures.first() {
        panic!("{}", report::failure(failure, &runner, true).unwrap());
    }
    // A campaign in which nothing happens proves nothing.
    assert!(totals.is_clean(), "{}", totals.figures.coverage);
    assert!(totals.figures.moves > 10 && totals.figures.fences > 10, "{:?}", totals.figures);
    assert!(totals.figures.acknowledged > 100, "{:?}", totals.figures);
    // Every run recovered, and its recovery time was recorded (I4).
    assert_eq!(totals.figures.healed.values().sum::<u64>(), totals.runs);
    assert!(totals.figures.survived.values().sum::<u64>() > 0, "{:?}", totals.figures);
}

/// Eight seeds give each of the four events of the trial, with each check.
#[test]
fn groups_follow_their_needs_after_failing_checks_dead_services_and_unready_nodes() {
    let mut faults = crm_collections::SortedMap::new();
    for layout in ["pair-proxy", "trio-needs"] {
        for seed in SEEDS..SEEDS + 8 {
            let plan = random_plan::draw(seed, catalogue::find(layout).unwrap(), None);
            let verdict = Runner::sound().run(&plan, Keep::Nothing).unwrap();
            assert_eq!(verdict.violation, None, "{layout}, seed {seed}");
            assert_eq!(verdict.figures.faults.get("need-trial"), Some(&1));
            faults.extend(verdict.figures.faults);
        }
    }
    for kind in ["check-fails", "resource-hangs", "dead-service", "unready"] {
        assert!(faults.contains_key(kind), "{kind} is not among {faults:?}");
    }
}

/// Seven is the largest number of voters.
#[test]
fn every_promise_is_kept_with_seven_voters() {
    let plan = random_plan::draw(0, catalogue::find("seven").unwrap(), None);
    let verdict = Runner::sound().run(&plan, Keep::Nothing).unwrap();
    assert_eq!(verdict.violation, None);
    assert!(verdict.figures.commits > 0, "{:?}", verdict.figures);
}

/// In these runs the reason for the stop is gone before the stop has ended.
#[test]
fn a_primary_that_is_wanted_back_while_it_stops_runs_again() {
    for (seed, layout) in [(104, "pg-pair"), (116, "pg-pair"), (177, "pg-required")] {
        let plan = random_plan::draw(seed, catalogue::find(layout).unwrap(), None);
        assert_eq!(Runner::sound().run(&plan, Keep::Nothing).unwrap().violation, None);
    }
}

/// The operator chooses a standby that has never seen the timeline which two other standbys follow.
#[test]
fn standbys_take_a_new_copy_when_a_promotion_reuses_the_number_of_their_timeline() {
    let plan = random_plan::draw(57, catalogue::find("pg-mixed").unwrap(), None);
    assert_eq!(Runner::sound().run(&plan, Keep::Nothing).unwrap().violation, None);
}

/// The simulator drops the packets of a clone that was switched off, so they have never arrived.
#[test]
fn a_dropped_packet_of_a_clone_does_not_count_as_delivered() {
    for (seed, layout) in [(20_270_105_090, "pair"), (20_270_105_174, "pair-roles")] {
        let plan = random_plan::draw(seed, catalogue::find(layout).unwrap(), None);
        assert_eq!(Runner::sound().run(&plan, Keep::Nothing).unwrap().violation, None);
    }
}

/// R22 to R24. Each plan demands that the group runs, and must reach its end.
#[test]
fn a_node_of_a_pair_serves_after_a_boot_and_while_it_is_alone() {
    for course in [Course::CopyAtBoot, Course::OwnerAlone, Course::SurvivorReboots] {
        follow(course, 0..6);
    }
}

#[test]
fn a_campaign_begins_no_run_after_its_time() {
    let order = Campaign {
        layouts: LAYOUTS.to_vec(),
        profile: None,
        from: 0,
        seeds: u64::MAX,
        workers: 2,
        keep_going: false,
        breaks: None,
        until: Some(Instant::now() + Duration::from_millis(500)),
    };
    let totals = campaign(&order, &Runner::sound()).unwrap();
    assert!(totals.runs > 0, "not even one run");
    assert_eq!(totals.failures.len(), 0);
}

#[test]
fn the_same_seed_is_the_same_run() {
    for (seed, layout) in [(1, "pair"), (2, "trio"), (3, "five"), (4, "pair-stateless")] {
        let plan = random_plan::draw(seed, catalogue::find(layout).unwrap(), None);
        let first = run(&plan, Keep::Whole).unwrap();
        let second = run(&plan, Keep::Whole).unwrap();
        assert_eq!(first.lines, second.lines);
        assert_eq!((first.digest, first.figures.events), (second.digest, second.figures.events));
        let other = random_plan::draw(seed + 100, catalogue::find(layout).unwrap(), None);
        assert_ne!(run(&other, Keep::Nothing).unwrap().digest, first.digest);
    }
}

/// Seeds on each layout; the nightly run takes thousands.
const SEEDS: u64 = 8;

fn follow(course: Course, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let (_, verdict) = Runner::sound().direct(course, seed, Keep::Nothing).unwrap();
        assert_eq!(verdict.violation, None, "{}, seed {seed}", course.name());
        assert!(verdict.led, "{}, seed {seed} has ended early", course.name());
    }
}

#[test]
fn r46_no_completed_write_is_lost_whatever_clocks_and_watchdogs_do() {
    for (_, course, _) in COURSES.iter().filter(|(_, it, _)| matches!(it, Course::Early(_))) {
        follow(*course, 0..12);
    }
    for seed in 0..40 {
        let plan = random_plan::draw(seed, catalogue::find("pair-early").unwrap(), None);
        assert_eq!(Runner::sound().run(&plan, Keep::Nothing).unwrap().violation, None, "{seed}");
    }
}

#[test]
fn i4_clients_are_served_on_ordinary_days() {
    follow(Course::OrdinaryDays, 0..260);
}

#[test]
fn r36_a_delayed_failback_is_no_ping_pong() {
    follow(Course::DelayedFailback, 0..5);
}

#[test]
fn r36_only_one_of_two_groups_that_avoid_each_other_gives_way() {
    follow(Course::AvoidedGroupsPart, 0..40);
}

#[test]
fn h35_one_owner_remains_when_two_sides_meet_after_an_override() {
    for (_, course, _) in COURSES.iter().filter(|(_, it, _)| matches!(it, Course::TwoSides(_))) {
        follow(*course, 0..8);
    }
}

#[test]
fn r37_the_advice_of_the_status_brings_every_group_back() {
    for (_, course, _) in COURSES.iter().filter(|(_, it, _)| matches!(it, Course::Advice(_))) {
        follow(*course, 0..30);
    }
}

#[test]
fn r16_the_only_voter_is_elected_beside_a_peer_with_an_unsent_record() {
    follow(Course::UnsentRecord, 0..8);
}

#[test]
fn r17_a_partly_started_address_leaves_a_node_that_has_lost_its_role() {
    follow(Course::HalfStartedAddress, 0..8);
}

#[test]
fn r29_a_chosen_standby_is_promoted_after_a_restart_but_not_after_a_restore() {
    follow(Course::ChosenThenRestored, 0..8);
    follow(Course::ChosenThenRestarted, 0..8);
}

#[test]
fn a_daemon_may_restart_after_any_step_of_a_leave_a_start_or_a_stop() {
    for (_, course, _) in COURSES {
        if matches!(course, Course::SweepLeave(_) | Course::SweepCalls(_)) {
            follow(*course, [0]);
        }
    }
}

#[test]
fn i12_every_check_judges_the_random_operator_on_every_kind_of_cluster() {
    for (name, course, _) in COURSES.iter().filter(|(_, it, _)| matches!(it, Course::Operator(_))) {
        let totals = directed_campaign(*course, 0..20, 2, &Runner::sound()).unwrap();
        let failures =
            Vec::from_iter(totals.failures.iter().map(|it| (it.plan.seed, &it.violation)));
        assert!(totals.is_clean(), "{name}: {failures:?}\n{}", totals.figures.coverage);
    }
}

#[test]
fn r40_no_layout_loses_a_machine_to_pauses_or_to_a_planned_power_down() {
    let layouts = LAYOUTS.len() as u64;
    follow(Course::Noise, 0..layouts);
    follow(Course::PowerDown, 0..2 * layouts);
}

/// Half of the 40 combinations of layout, fencing and times.
#[test]
fn r13_a_pause_up_to_the_printed_limit_touches_nothing() {
    follow(Course::LongestPauses, (0..60).step_by(3));
}
