//! Every edit of two groups and three resources, applied to real cores on two nodes. An oracle that
//! is written from the manual checks that nothing runs twice, that every wait ends, and that the
//! preview names each group that stops.
//!
//! `EDIT_SHARE=3/20` limits a test to the third of 20 equal shares of its cases, and `1/1` runs
//! them all. With `--nocapture`, each test prints what it has covered and excused.

#![allow(clippy::disallowed_methods, reason = "the test reads its share from the environment")]

mod agents;
mod cases;
mod config;
mod examples;
mod oracle;
#[cfg(feature = "breakable-rules")]
mod sabotage;
mod tally;
mod things;
mod world;

use cases::{Case, Situation, with_earlier_edit, without_earlier_edit};
use std::sync::atomic::{AtomicUsize, Ordering};
use tally::Tally;
use world::{Settled, World};

#[test]
fn a_sample_of_edits() {
    check(&without_earlier_edit(), 25);
}

#[test]
fn a_sample_of_edits_while_an_earlier_one_waits() {
    check(&with_earlier_edit(), 150);
}

#[test]
#[ignore = "takes minutes in an optimised build"]
fn every_edit() {
    check(&without_earlier_edit(), 1);
}

#[test]
#[ignore = "takes minutes in an optimised build"]
fn every_edit_while_an_earlier_one_waits() {
    check(&with_earlier_edit(), 1);
}

/// Plays the first of so many `shares` of the cases, unless the environment names a share.
fn check(situations: &[Situation], shares: usize) {
    let share = std::env::var("EDIT_SHARE").unwrap_or_else(|_| format!("1/{shares}"));
    let numbers = share.split_once('/').and_then(|(a, b)| a.parse().ok().zip(b.parse().ok()));
    let (number, shares): (usize, usize) = numbers.expect("EDIT_SHARE is like 3/20");
    assert!((1..=shares).contains(&number), "there is no share {share}");

    // In their own order, every eighth case would do the same to the last thing.
    let (mut random, mut total) = (fastrand::Rng::with_seed(0), 0);
    let mut chosen = Vec::new();
    for situation in situations {
        let mut cases = situation.cases();
        random.shuffle(&mut cases);
        let numbered = (total..).zip(&cases);
        let own = numbered.filter(|(index, _)| index % shares == number - 1).map(|it| *it.1);
        chosen.push((*situation, Vec::from_iter(own)));
        total += cases.len();
    }
    chosen.retain(|(_, cases)| !cases.is_empty());
    let tally = play_in_parallel(&chosen);

    println!("share {share} of {total} cases in {} situations\n{tally}", situations.len());
    assert!(tally.refused < tally.cases, "no edit was ever accepted");
    assert!(tally.faults().is_empty(), "the oracle found {:?}", tally.faults());
}

fn play_in_parallel(chosen: &[(Situation, Vec<Case>)]) -> Tally {
    let next = AtomicUsize::new(0);
    let work = || {
        let taken = std::iter::from_fn(|| chosen.get(next.fetch_add(1, Ordering::Relaxed)));
        let mut settled = Settled::default();
        let tallies = taken.map(|(it, cases)| play(settled.world(it.layout), it, cases));
        tallies.fold(Tally::default(), Tally::merge)
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let tallies = workers.into_iter().map(|it| it.join().expect("a case has panicked"));
        tallies.fold(Tally::default(), Tally::merge)
    })
}

/// Prepares the situation once, and plays each case on a copy.
fn play(settled: World, situation: &Situation, cases: &[Case]) -> Tally {
    let mut tally = Tally::default();
    let Some(prepared) = situation.prepare(settled) else {
        tally.refused_earlier += 1;
        return tally;
    };
    for case in cases {
        let mut world = prepared.clone();
        let is_accepted = situation.play(&mut world, *case);
        tally.count(situation.obstacle, &world, is_accepted);
    }
    tally
}
