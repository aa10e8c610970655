//! The situations in which an edit is applied, and what the operator does before and after it.

use super::config::{Config, Edit, FATES, Fate, Layout};
use super::oracle::{Fault, Finding};
use super::things;
use super::world::World;

/// What keeps one group from taking an edit, until the operator removes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    None,
    Maintenance,
    /// The cluster has no fencing, so the operator repairs the stop and clears the failure.
    FailedStop,
    /// The operator does that only if the cluster does not fence the node.
    FailedStopWithFencing,
    /// The earlier edit also gives the group a resource with a typo. A last edit removes the typo.
    FailedChecks,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub(super) layout: Layout,
    pub(super) obstacle: Obstacle,
    /// The group that has the obstacle.
    pub(super) group: usize,
    /// An edit of one thing of that group, which the obstacle postpones.
    pub(super) earlier: Option<Edit>,
}

/// An edit, and the group whose stops are slow.
pub(super) type Case = (Edit, usize);

fn layouts(has_fencing: bool) -> impl Iterator<Item = Layout> {
    let both =
        move |things| [["a", "b"], ["a", "a"]].map(|nodes| Layout { things, nodes, has_fencing });
    things::ALL.into_iter().flat_map(both)
}

pub(super) fn without_earlier_edit() -> Vec<Situation> {
    let mut obstacles = vec![(Obstacle::None, 0)];
    for obstacle in [Obstacle::Maintenance, Obstacle::FailedStop, Obstacle::FailedStopWithFencing] {
        obstacles.extend([(obstacle, 0), (obstacle, 1)]);
    }

    let situations = obstacles.into_iter().flat_map(|(obstacle, group)| {
        let layouts = layouts(obstacle != Obstacle::FailedStop);
        layouts.map(move |layout| Situation { layout, obstacle, group, earlier: None })
    });
    situations.collect()
}

pub(super) fn with_earlier_edit() -> Vec<Situation> {
    let mut situations = Vec::new();
    for entry in Config::first().entries() {
        for fate in FATES.into_iter().filter(|it| *it != Fate::Kept) {
            let mut edit = [Fate::Kept; 3];
            edit[entry.thing] = fate;
            for obstacle in [Obstacle::Maintenance, Obstacle::FailedChecks] {
                let (group, earlier) = (entry.group, Some(edit));
                let situation = |layout| Situation { layout, obstacle, group, earlier };
                situations.extend(layouts(true).map(situation));
            }
        }
    }
    situations
}

impl Situation {
    /// Every edit. Each group that gives a thing to the other one takes its turn as the slow group.
    pub(super) fn cases(&self) -> Vec<Case> {
        let first = Config::first();
        let before = self.earlier.map_or(first, |it| first.edited(it));
        let edits = FATES.map(|x| FATES.map(|y| FATES.map(|z| [x, y, z])));

        let mut cases = Vec::new();
        for edit in edits.into_iter().flatten().flatten() {
            let after = before.edited(edit);
            let removes_again = |thing: usize| {
                edit[thing] == Fate::Removed && before.entries().all(|it| it.thing != thing)
            };
            if (0..3).any(removes_again) {
                continue;
            }

            let gives = |group: usize| {
                let mut had = first.entries_of(group).chain(before.entries_of(group));
                had.any(|old| after.entries_of(1 - group).any(|new| new.thing == old.thing))
            };
            let slow = (0..2).filter(|it| gives(*it) || (*it == self.group && !gives(1 - it)));
            cases.extend(slow.map(|group| (edit, group)));
        }
        cases
    }

    /// The cluster just before the edit, or `None` if it refuses the earlier edit.
    pub(super) fn prepare(&self, mut world: World) -> Option<World> {
        match self.obstacle {
            Obstacle::Maintenance => assert!(world.maintain(self.group, true), "{}", world.trace()),
            Obstacle::FailedStop | Obstacle::FailedStopWithFencing => {
                world.agents.failing_group = Some(self.group);
            }
            Obstacle::None | Obstacle::FailedChecks => {}
        }

        let Some(edit) = self.earlier else { return Some(world) };
        let typo_in = (self.obstacle == Obstacle::FailedChecks).then_some(self.group);
        world.agents.slow_group = Some(self.group);
        world.apply(Config::first().edited(edit).with_typo_in(typo_in)).then_some(world)
    }

    /// Applies the edit, removes the obstacle, and judges the end. Returns whether the cluster has
    /// accepted the edit.
    pub(super) fn play(&self, world: &mut World, (edit, slow_group): Case) -> bool {
        world.agents.slow_group = Some(slow_group);
        if !world.apply(world.oracle.config().edited(edit)) {
            // What would follow is the case in which everything is kept.
            return false;
        }

        match self.remove_obstacle(world) {
            true => world.finish(),
            false => world.note(Some(Finding::Fault(Fault::RemedyIsRefused))),
        }
        true
    }

    fn remove_obstacle(&self, world: &mut World) -> bool {
        match self.obstacle {
            Obstacle::None => true,
            Obstacle::Maintenance => world.maintain(self.group, false),
            Obstacle::FailedStop | Obstacle::FailedStopWithFencing => {
                world.agents.failing_group = None;
                let is_blocked = world.oracle.has_failed_stop(self.group) && !world.has_fenced();
                !is_blocked || world.clear(self.group)
            }
            Obstacle::FailedChecks => world.apply(world.oracle.config().with_typo_in(None)),
        }
    }
}
