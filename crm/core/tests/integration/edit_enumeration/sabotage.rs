//! The oracle notices each kind of fault, when a rule is broken on purpose.

use super::cases::{Obstacle, Situation};
use super::config::Fate::{Changed, Kept, MovedAndChanged};
use super::config::{Config, Edit, Layout};
use super::oracle::{Fault, Finding};
use super::play;
use super::things::SERVERS;
use super::world::World;
use crm_core::rules::{Rule, without};

const LAYOUT: Layout = Layout { things: &SERVERS, nodes: ["a", "b"], has_fencing: true };

#[track_caller]
fn assert_finds(fault: Fault, rules: &'static [Rule], obstacle: Obstacle, edit: Edit) {
    let situation = Situation { layout: LAYOUT, obstacle, group: 0, earlier: None };
    let run = || play(World::settled(LAYOUT), &situation, &[(edit, 0)]);
    let sound = run();
    assert!(sound.refused == 0 && sound.faults().is_empty(), "with every rule: {sound}");

    let broken = without(rules, run);
    assert!(broken.faults().contains(&fault), "no {fault:?} in {broken}");
}

#[test]
fn a_start_that_does_not_await_the_other_groups_stop() {
    let edit = [Kept, MovedAndChanged, Kept];
    assert_finds(Fault::RunsTwice, &[Rule::HandoverIsAwaited], Obstacle::None, edit);
    assert_finds(Fault::RunsTwice, &[Rule::HandoverIsAwaited], Obstacle::Maintenance, edit);
}

#[test]
fn a_preview_that_ends_too_early() {
    let rules = &[Rule::PreviewSettles];
    assert_finds(
        Fault::StopsThoughDeferred,
        rules,
        Obstacle::None,
        [Kept, MovedAndChanged, Changed],
    );
}

/// No breakable rule makes a wait endless, so here the maintenance never ends.
#[test]
fn a_wait_that_never_ends() {
    let mut world = World::settled(LAYOUT);
    let config = Config::first().edited([Kept, MovedAndChanged, Kept]);
    assert!(world.maintain(0, true) && world.apply(config));
    world.finish();
    assert_eq!(world.findings, [Finding::Fault(Fault::WaitNeverEnds)].into(), "{}", world.trace());
}
