//! Rare cases that a sample can miss. In each, an earlier edit still waits.

use super::cases::{Obstacle, Situation};
use super::config::Fate::{Changed, Kept, MovedChangedAndRenamed, Removed};
use super::config::{Edit, Layout};
use super::play;
use super::things::{SERVERS, Things};
use super::world::World;

#[track_caller]
fn assert_passes(
    (things, nodes): (&'static Things, [&'static str; 2]),
    (obstacle, group): (Obstacle, usize),
    [earlier, edit]: [Edit; 2],
) {
    let layout = Layout { things, nodes, has_fencing: true };
    let situation = Situation { layout, obstacle, group, earlier: Some(earlier) };
    let tally = play(World::settled(layout), &situation, &[(edit, group)]);
    assert!(tally.cases == 1 && tally.faults().is_empty(), "{tally}");
}

/// The second edit takes the change of `shop` back, and moves `wiki` in the place of `blog`.
const UNDO_AND_MOVE: [Edit; 2] =
    [[Changed, Kept, Kept], [Changed, MovedChangedAndRenamed, Removed]];

#[test]
fn a_move_out_of_a_maintenance_is_awaited_although_the_edit_undoes_a_waiting_change() {
    assert_passes((&SERVERS, ["a", "b"]), (Obstacle::Maintenance, 0), UNDO_AND_MOVE);
}

#[test]
fn a_move_out_of_a_failing_edit_is_awaited_although_the_edit_undoes_a_waiting_change() {
    assert_passes((&SERVERS, ["a", "b"]), (Obstacle::FailedChecks, 0), UNDO_AND_MOVE);
}
