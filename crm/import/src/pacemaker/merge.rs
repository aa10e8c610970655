//! Merges a unit and its base into one group, if a group has the same meaning as their constraints.

use super::pairs::sum;
use super::units::Unit;
use crate::finding::{Finding, Origin};
use crm_collections::SortedSet;

/// Returns for each unit the one that holds its resources now.
pub(super) fn merge(units: &mut [Unit]) -> Vec<usize> {
    // For each unit, the units that are colocated with it or start after it.
    let mut users = vec![SortedSet::new(); units.len()];
    for (index, unit) in units.iter().enumerate() {
        unit.together
            .keys()
            .chain(unit.after.keys())
            .for_each(|base| _ = users[*base].insert(index));
    }
    let mut homes: Vec<usize> = (0..units.len()).collect();
    let mut open: SortedSet<usize> = homes.iter().copied().collect();
    while let Some(dependent) = open.pop_first() {
        // The last DRBD comes first, because each base is put in front.
        let mut bases = units[dependent].together.keys().rev().copied();
        let Some(base) = bases.find(|base| fits(units, &users, dependent, *base)) else { continue };
        if let Some((false, at)) = units[dependent].after.get(&base) {
            let finding = at.changed(
                "DRBD is the first resource of this group now, so the group also restarts with it",
            );
            units[dependent].notes.push(finding);
        }

        for user in std::mem::take(&mut users[base]) {
            let at = units[user].together.remove(&base);
            let stops = units[user].after.remove(&base).is_some_and(|(stops, _)| stops);
            let order = units[user].after.get_mut(&dependent).filter(|order| stops && !order.0);
            if let Some(order) = order {
                order.0 = true;
                let finding = restarts_with_more(&order.1.clone(), &units[user], &units[dependent]);
                units[user].notes.push(finding);
            }
            if let Some(at) = at.filter(|_| user != dependent) {
                units[user].together.entry(dependent).or_insert(at);
            }
            open.insert(user);
        }
        let Ok([unit, first]) = units.get_disjoint_mut([dependent, base]) else { continue };
        for other in first.together.keys().chain(first.after.keys()) {
            users[*other].remove(&base);
            users[*other].insert(dependent);
        }
        join(unit, first);
        homes[base] = dependent;
    }
    super::stacks::merge(units, &mut homes);
    let last = |mut unit: usize| {
        while homes[unit] != unit {
            unit = homes[unit];
        }
        unit
    };
    (0..units.len()).map(last).collect()
}

fn fits(units: &[Unit], users: &[SortedSet<usize>], dependent: usize, base: usize) -> bool {
    let (unit, first) = (&units[dependent], &units[base]);
    let Some((stops, _)) = unit.after.get(&base) else { return false };
    let is_circular =
        first.after.contains_key(&dependent) || first.together.contains_key(&dependent);
    let comes_later =
        |user: &usize| *user == dependent || units[*user].after.contains_key(&dependent);
    if is_circular || !first.is_intact() || !users[base].iter().all(comes_later) {
        return false;
    }
    // A Primary that nothing uses is no loss. Any other base must not inherit a condition.
    first.is_drbd
        || *stops
            && unit.is_intact()
            && unit.together.keys().all(|it| *it == base || first.together.contains_key(it))
            && unit.after.keys().all(|it| *it == base || first.after.contains_key(it))
            && unit.needs.keys().all(|name| first.needs.contains_key(name))
            && unit.follow.is_none()
            && unit.scores.dislike.is_none()
            && unit
                .scores
                .allowed
                .iter()
                .zip(&first.scores.allowed)
                .all(|(own, base)| *own || !*base)
}

/// The finding for a unit whose base has become an earlier part of a group that ends with `last`.
pub(super) fn restarts_with_more(at: &Origin, unit: &Unit, last: &Unit) -> Finding {
    at.changed(format!(
        "`{}` now also restarts with `{}`, which is in one group with its base",
        unit.name, last.name
    ))
}

/// Moves `first` to the front of `unit`.
pub(super) fn join(unit: &mut Unit, first: &mut Unit) {
    let shared = unit.scores.allowed.iter().zip(&first.scores.allowed);
    let shared: Vec<bool> = shared.map(|(one, other)| *one && *other).collect();
    let has_conditions = !unit.needs.is_empty() || !unit.after.is_empty();
    if first.is_drbd && (shared != first.scores.allowed || has_conditions) {
        unit.notes.push(first.at.changed("DRBD is promoted only where and while its group runs"));
    }
    if !shared.contains(&true) {
        unit.lose(unit.at.left(format!("no node may run both it and `{}`", first.name)));
    }
    unit.scores.allowed = shared;
    if first.is_group && !unit.is_group {
        (unit.name, unit.at) = (first.name.clone(), first.at.clone());
    } else if first.is_group {
        unit.notes.push(first.at.note(format!("its resources are the first of `{}`", unit.name)));
    }
    first.resources.append(&mut unit.resources);
    unit.resources = std::mem::take(&mut first.resources);
    unit.notes.append(&mut first.notes);
    unit.thresholds.append(&mut first.thresholds);
    unit.expiries.append(&mut first.expiries);
    unit.is_group |= first.is_group;
    unit.is_drbd &= first.is_drbd;
    unit.stickiness = sum(unit.stickiness, first.stickiness);
    unit.priority =
        unit.priority.take().into_iter().chain(first.priority.take()).max_by_key(|it| it.0);
    unit.scores
        .nodes
        .iter_mut()
        .zip(&first.scores.nodes)
        .for_each(|(it, other)| *it = sum(*it, *other));
    unit.scores.at = first.scores.at.take().or(unit.scores.at.take());
    unit.scores.dislike = first.scores.dislike.take().or(unit.scores.dislike.take());
    unit.scores.through_group |= first.scores.through_group;
    for (name, (is_binding, at)) in std::mem::take(&mut first.needs) {
        unit.need(&name, is_binding, &at);
    }
    if let Some(follow) = first.follow.take() {
        unit.follow(follow);
    }
    unit.together.extend(std::mem::take(&mut first.together));
    for (other, (stops, at)) in std::mem::take(&mut first.after) {
        unit.after.entry(other).or_insert((stops, at)).0 |= stops;
    }
}
