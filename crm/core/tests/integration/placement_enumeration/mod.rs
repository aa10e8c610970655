//! Placement in every state of a small cluster, after every event, and in every order in which
//! stops and starts can end. An oracle that is written from the manual judges each run.
//!
//! `PLACEMENT_SHARE=3/20` limits a test to the third of 20 equal shares of its layouts, and `1/1`
//! runs them all. With `--nocapture`, each test prints what it has covered.

#![allow(clippy::disallowed_methods, reason = "the test reads its share from the environment")]

mod assignments;
mod causes;
mod cluster;
mod events;
mod layout;
mod oracle;
mod planner;
mod sabotage;
mod search;
mod set;
mod state;
mod tally;
mod trace;

use layout::{Layout, pairs, pairs_with_a_need, primaries, triples};
use search::{Scope, search};
use std::sync::atomic::{AtomicUsize, Ordering};
use tally::Tally;

const ONE_EVENT: Scope = Scope {
    abnormal: 2,
    events: 1,
    interrupts: false,
    lags: false,
    disturbs_while_away: false,
    sabotage: |_, _| {},
};

#[test]
fn two_groups_on_two_nodes() {
    check(pairs(), ONE_EVENT, 1);
}

#[test]
#[ignore = "takes minutes in an optimised build"]
fn two_groups_with_a_second_event_during_a_move() {
    check(
        pairs(),
        Scope { interrupts: true, lags: true, disturbs_while_away: true, ..ONE_EVENT },
        1,
    );
}

#[test]
#[ignore = "takes minutes in an optimised build"]
fn two_groups_that_need_a_service() {
    check(pairs_with_a_need(), Scope { abnormal: 1, events: 2, lags: true, ..ONE_EVENT }, 1);
}

#[test]
#[ignore = "takes minutes in an optimised build"]
fn three_groups_on_two_nodes() {
    check(triples(), Scope { abnormal: 1, ..ONE_EVENT }, 10);
}

#[test]
#[ignore = "takes minutes in an optimised build"]
fn a_primary_with_two_followers_and_a_needed_service() {
    check(
        primaries(2),
        Scope { abnormal: 1, events: 2, disturbs_while_away: true, ..ONE_EVENT },
        2,
    );
}

/// Searches the first of so many `shares` of the layouts, unless the environment names a share.
fn check(mut layouts: Vec<Layout>, scope: Scope, shares: usize) {
    let share = std::env::var("PLACEMENT_SHARE").unwrap_or_else(|_| format!("1/{shares}"));
    let numbers = share.split_once('/').and_then(|(a, b)| a.parse().ok().zip(b.parse().ok()));
    let (number, shares): (usize, usize) = numbers.expect("PLACEMENT_SHARE is like 3/20");
    assert!((1..=shares).contains(&number), "there is no share {share}");

    // In their own order, every fifth layout would have the same preference.
    fastrand::Rng::with_seed(0).shuffle(&mut layouts);
    let chosen: Vec<&Layout> = layouts.iter().skip(number - 1).step_by(shares).collect();
    let tally = search_in_parallel(&chosen, scope);

    println!("share {share}: {} of {} layouts\n{tally}", chosen.len(), layouts.len());
    assert!(tally.stops.contains_key(&1), "no group was ever stopped");
    assert!(tally.faults.is_empty(), "the oracle found {:?}", tally.faults.keys());
}

fn search_in_parallel(layouts: &[&Layout], scope: Scope) -> Tally {
    let next = AtomicUsize::new(0);
    let work = || {
        let taken = std::iter::from_fn(|| layouts.get(next.fetch_add(1, Ordering::Relaxed)));
        taken.map(|layout| search(layout, scope)).fold(Tally::default(), Tally::merge)
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let tallies = workers.into_iter().map(|it| it.join().expect("a search has panicked"));
        tallies.fold(Tally::default(), Tally::merge)
    })
}
