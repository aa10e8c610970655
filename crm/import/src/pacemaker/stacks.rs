//! Joins the units that run on one node and must stop for each other, although their constraints are no simple chain.
//!
//! The group adds dependencies that Pacemaker did not have, and a finding says so. The units that cannot be joined are tied by `requires`.

use super::merge::{join, restarts_with_more};
use super::units::Unit;
use crm_collections::{SortedMap, SortedSet};

/// Sets `homes` for each unit that gives its resources to another.
pub(super) fn merge(units: &mut [Unit], homes: &mut [usize]) {
    for stack in stacks(units) {
        let is_possible = can_share_nodes(units, &stack) && !encloses_another(units, &stack);
        let Some(order) = start_order(units, &stack).filter(|_| is_possible) else { continue };
        let Some(&home) = order.last() else { continue };
        let names: Vec<&str> = order.iter().map(|unit| units[*unit].name.as_str()).collect();
        let finding = units[home].at.changed(format!(
            "these are one group now, so that none runs without its base. Each also restarts with all earlier ones, \
             and the constraints of each apply to all: {}",
            names.join(", ")
        ));
        units[home].notes.push(finding);

        redirect_ties(units, &stack, home);
        for (first, then) in order.iter().zip(&order[1..]) {
            homes[*first] = *then;
            if let Ok([then, first]) = units.get_disjoint_mut([*then, *first]) {
                join(then, first);
            }
        }
    }
}

/// The sets of colocated units that mandatory orders connect.
fn stacks(units: &[Unit]) -> Vec<SortedSet<usize>> {
    let intact: Vec<bool> = units.iter().map(Unit::is_intact).collect();
    let all = || units.iter().enumerate().filter(|(index, _)| intact[*index]);

    let (mut teams, mut primaries) = (Vec::from_iter(0..units.len()), SortedMap::new());
    for (index, unit) in all() {
        let follow = unit.follow.as_ref().filter(|follow| follow.role == "primary");
        let fellow = follow.map(|follow| *primaries.entry(&follow.service).or_insert(index));
        unit.together.keys().chain(&fellow).for_each(|other| unite(&mut teams, index, *other));
    }

    let mut labels = Vec::from_iter(0..units.len());
    for (index, unit) in all() {
        for (&base, (stops, _)) in &unit.after {
            if *stops
                && intact[base]
                && teams[index] == teams[base]
                && can_share_nodes(units, &[index, base].into())
            {
                unite(&mut labels, index, base);
            }
        }
    }
    let mut stacks: SortedMap<usize, SortedSet<usize>> = SortedMap::new();
    all().for_each(|(index, _)| _ = stacks.entry(labels[index]).or_default().insert(index));
    stacks.into_values().filter(|stack| stack.len() > 1).collect()
}

/// Gives the sets of two units the same label.
fn unite(labels: &mut [usize], one: usize, other: usize) {
    let (old, new) = (labels[one], labels[other]);
    if old != new {
        labels.iter_mut().filter(|label| **label == old).for_each(|label| *label = new);
    }
}

/// A unit that could fail over must still be able to, and a group follows only one role.
fn can_share_nodes(units: &[Unit], stack: &SortedSet<usize>) -> bool {
    let all = || stack.iter().map(|unit| &units[*unit]);
    let nodes = |unit: &Unit| {
        (0..unit.scores.allowed.len()).filter(|it| unit.scores.allowed[*it]).collect()
    };
    let shared =
        all().map(nodes).reduce(|one: SortedSet<usize>, other| &one & &other).unwrap_or_default();
    let is_confined = |unit: &&Unit| unit.together.keys().any(|base| stack.contains(base));
    let roles: SortedSet<_> =
        all().flat_map(|unit| &unit.follow).map(|it| (&it.service, it.role)).collect();
    roles.len() <= 1
        && (shared.len() > 1
            || all().filter(|it| !is_confined(it)).all(|unit| nodes(unit) == shared))
}

/// Whether a unit outside of the stack would both depend on the group and be its base.
fn encloses_another(units: &[Unit], stack: &SortedSet<usize>) -> bool {
    let bases = |unit: &usize| units[*unit].together.keys().chain(units[*unit].after.keys());
    let mut open: Vec<&usize> =
        stack.iter().flat_map(bases).filter(|it| !stack.contains(it)).collect();
    let mut seen = SortedSet::new();
    while let Some(unit) = open.pop() {
        if seen.insert(*unit) {
            open.extend(bases(unit));
        }
    }
    !seen.is_disjoint(stack)
}

/// `None` if the orders contradict each other. Addresses come as late as possible, so that their failure unmounts nothing.
fn start_order(units: &[Unit], stack: &SortedSet<usize>) -> Option<Vec<usize>> {
    let mut waiting = Vec::from_iter(stack.iter().copied());
    waiting.sort_by_cached_key(|unit| (units[*unit].has_only_addresses(), !units[*unit].is_drbd));
    let (mut left, mut order) = (stack.clone(), Vec::new());
    while !waiting.is_empty() {
        let is_ready = |unit: &usize| units[*unit].after.keys().all(|base| !left.contains(base));
        let next = waiting.remove(waiting.iter().position(is_ready)?);
        left.remove(&next);
        order.push(next);
    }
    Some(order)
}

/// Drops the ties within the stack, and points those from outside at `home`.
fn redirect_ties(units: &mut [Unit], stack: &SortedSet<usize>, home: usize) {
    for index in 0..units.len() {
        let unit = &mut units[index];
        let stops_with_all = unit.after.get(&home).is_some_and(|(stops, _)| *stops);
        let together =
            stack.iter().filter_map(|base| unit.together.remove(base)).min_by_key(|at| at.line);
        let after =
            stack.iter().filter_map(|base| unit.after.remove(base)).max_by_key(|(stops, _)| *stops);
        if stack.contains(&index) {
            continue;
        }

        let widened = after.as_ref().filter(|(stops, _)| *stops && !stops_with_all);
        let finding = widened.map(|(_, at)| restarts_with_more(at, &units[index], &units[home]));
        let unit = &mut units[index];
        unit.notes.extend(finding);
        unit.together.extend(together.map(|at| (home, at)));
        unit.after.extend(after.map(|order| (home, order)));
    }
}
