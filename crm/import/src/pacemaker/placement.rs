//! Converts scores and stickiness to `prefer` and `failback`.
//!
//! Pacemaker adds the scores and the stickiness of a dependent to those of its base. So the units that are colocated with each other get one ranking of
//! the nodes.

use super::cib::Cib;
use super::pairs::sum;
use super::units::Unit;
use crate::draft::Setting;
use crate::finding::{Finding, Origin};
use std::cmp::Reverse;

/// The value of one node for a set of colocated units.
#[derive(Clone, Copy, Default)]
struct Worth {
    /// How many of the units can run there.
    units: usize,
    score: i64,
    stickiness: i64,
}

impl Worth {
    fn rank(self) -> Reverse<(usize, i64)> {
        Reverse((self.units, self.score))
    }
}

/// The settings for each unit.
pub(super) fn settings(
    cib: &Cib<'_>,
    units: &mut [Unit],
    notes: &mut Vec<Finding>,
) -> Vec<Vec<Setting>> {
    let is_live = |unit: &Unit| {
        let first = unit.resources.iter().find(|it| !it.dispensable);
        unit.gone.is_none() && first.is_some_and(|it| it.gone.is_none())
    };
    let mut dependents = vec![Vec::new(); units.len()];
    for (index, unit) in units.iter().enumerate().filter(|(_, unit)| is_live(unit)) {
        unit.together.keys().for_each(|base| dependents[*base].push(index));
    }
    let possible = possible(units, &dependents, cib.nodes.len());
    let mut settings = vec![Vec::new(); units.len()];
    let (mut seen, mut tied) = (vec![false; units.len()], Vec::new());
    for start in 0..units.len() {
        if std::mem::replace(&mut seen[start], true) || units[start].resources.is_empty() {
            continue;
        }
        let (mut team, mut next) = (vec![start], 0);
        while let Some(&unit) = team.get(next).filter(|_| is_live(&units[start])) {
            for other in units[unit].together.keys().chain(&dependents[unit]) {
                if is_live(&units[*other]) && !std::mem::replace(&mut seen[*other], true) {
                    team.push(*other);
                }
            }
            next += 1;
        }
        // The bases come first.
        team.sort_by_key(|unit| (!units[*unit].together.is_empty(), *unit));
        let leader = team[0];
        if place(cib, units, &team, &possible, &mut settings) && is_live(&units[leader]) {
            tied.push(leader);
        }
    }
    if let Some(first) = tied.first() {
        let names: Vec<&str> = tied.iter().map(|unit| units[*unit].name.as_str()).collect();
        notes.push(units[*first].at.note(format!(
            "between nodes with equal scores, Pacemaker balances the load; crm may choose another of them, and does not move a running group for that: {}",
            names.join(", ")
        )));
    }
    settings
}

/// For each unit, the nodes that the unit and all of its bases allow.
fn possible(units: &[Unit], dependents: &[Vec<usize>], nodes: usize) -> Vec<Vec<bool>> {
    let mut possible: Vec<Vec<bool>> =
        units.iter().map(|unit| unit.scores.allowed.clone()).collect();
    let all = (0..units.len()).flat_map(|unit| (0..nodes).map(move |node| (unit, node)));
    let mut banned: Vec<(usize, usize)> =
        all.filter(|(unit, node)| !possible[*unit][*node]).collect();
    while let Some((unit, node)) = banned.pop() {
        let newly = dependents[unit].iter().filter(|it| std::mem::take(&mut possible[**it][node]));
        banned.extend(newly.map(|dependent| (*dependent, node)));
    }
    possible
}

/// Writes the settings of colocated units. Returns whether the scores leave a choice open.
fn place(
    cib: &Cib<'_>,
    units: &mut [Unit],
    team: &[usize],
    possible: &[Vec<bool>],
    settings: &mut [Vec<Setting>],
) -> bool {
    let worth = |node: usize| {
        let there = team.iter().filter(|unit| possible[**unit][node]).map(|unit| &units[*unit]);
        there.fold(Worth::default(), |worth, unit| Worth {
            units: worth.units + 1,
            score: sum(worth.score, unit.scores.nodes[node]),
            stickiness: sum(worth.stickiness, unit.stickiness),
        })
    };
    let mut ranking: Vec<(usize, Worth)> =
        (0..cib.nodes.len()).map(|node| (node, worth(node))).collect();
    ranking.sort_by_key(|(_, worth)| worth.rank());
    let is_tied =
        ranking.windows(2).any(|two| two[0].1.units > 0 && two[0].1.rank() == two[1].1.rank());
    let is_tied = is_tied && team.iter().all(|unit| units[*unit].follow.is_none());
    let Some(at) = team.iter().find_map(|unit| units[*unit].scores.at.clone()) else {
        return is_tied;
    };
    let last = ranking.last().map(|(_, worth)| worth.rank());
    let mut notes = Vec::from_iter(doubt(units, team, possible, &at));
    let fails_back = failback(&ranking, &at, &mut notes);
    let has_priorities = team.iter().any(|unit| units[*unit].priority.is_some());
    for index in team.iter().copied() {
        let unit = &units[index];
        let is_restricted = unit.scores.allowed.contains(&false);
        // The group with the highest priority leads the others, and among equals a base.
        let may_lead = index == team[0] || unit.together.is_empty() || has_priorities;
        let listed = ranking.iter().filter(|(node, worth)| match is_restricted {
            true => unit.scores.allowed[*node],
            false => may_lead && Some(worth.rank()) != last,
        });
        let listed: Vec<String> =
            listed.map(|(node, _)| cib.nodes[*node].name.to_owned()).collect();
        if !listed.is_empty() {
            settings[index].push(Setting::new("prefer", listed, &at));
            settings[index]
                .extend(is_restricted.then(|| Setting::new("only_preferred", "true", &at)));
            settings[index]
                .extend((fails_back && may_lead).then(|| Setting::new("failback", "auto", &at)));
        }
    }
    units[team[0]].notes.append(&mut notes);
    is_tied
}

/// Whether the units return to a better node. `failback` applies to all nodes, and Pacemaker decides for each pair of them.
fn failback(ranking: &[(usize, Worth)], at: &Origin, notes: &mut Vec<Finding>) -> bool {
    let last = ranking.last().map(|(_, worth)| worth.rank());
    let (mut first, mut moves, mut stays) = (None, false, false);
    for (position, (_, better)) in ranking.iter().enumerate().filter(|(_, (_, it))| it.units > 0) {
        // A node on which fewer of the units can run is left in any case.
        for (_, present) in
            ranking[position + 1..].iter().filter(|(_, it)| it.units == better.units)
        {
            let held = sum(present.score, present.stickiness);
            if better.score == present.score {
                // `prefer` has to put one of two equal nodes first, unless both are unlisted.
                stays |= Some(better.rank()) != last;
                continue;
            }
            first.get_or_insert(better.score > held);
            moves |= better.score >= held;
            stays |= better.score <= held;
        }
    }
    let fails_back = first.unwrap_or(false);
    if moves && stays {
        notes.push(at.changed(match fails_back {
            true => "the group returns to any node that is earlier in `prefer`; in Pacemaker, stickiness kept it on some of them",
            false => "the group stays where it is; in Pacemaker, the scores could move it back from some nodes",
        }));
    }
    fails_back
}

/// A guess, if Pacemaker's result depends on the order in which it places the resources.
fn doubt(units: &[Unit], team: &[usize], possible: &[Vec<bool>], at: &Origin) -> Option<Finding> {
    let all = || team.iter().map(|unit| &units[*unit]);
    let mut choices: Vec<&Vec<bool>> = team.iter().map(|unit| &possible[*unit]).collect();
    choices.sort();
    choices.dedup();
    let is_compound =
        all().any(|unit| unit.is_drbd) || all().map(|unit| unit.resources.len()).sum::<usize>() > 1;
    let why = if all().filter(|unit| unit.together.is_empty()).count() > 1 {
        "the scores of several bases of one resource were added up"
    } else if choices.len() > 2 {
        "colocated resources are banned from different nodes; assumed that as many as possible should run"
    } else if is_compound && all().any(|unit| unit.scores.dislike.is_some()) {
        "a negative score was added to the scores of the colocated resources, and a negative sum counts as a ban"
    } else if all().any(|unit| unit.stickiness < 0) {
        "a negative stickiness does not make a group move"
    } else if all().any(|unit| unit.scores.through_group) {
        "the scores along a chain of colocations were added up; Pacemaker may not pass them on through a group"
    } else {
        return None;
    };
    Some(at.guess(why))
}
