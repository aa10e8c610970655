//! Writes the units as groups.

use super::cib::Cib;
use super::constraints::Apart;
use super::placement;
use super::units::Unit;
use crate::draft::{Group, Setting};
use crate::finding::{Finding, Origin};
use crm_collections::SortedMap;

/// `homes` has for each unit the one that it was merged into.
pub(super) fn of(
    cib: &Cib<'_>,
    mut units: Vec<Unit>,
    homes: &[usize],
    apart: &[Apart],
    notes: &mut Vec<Finding>,
) -> Vec<Group> {
    let placed = placement::settings(cib, &mut units, notes);
    let names: Vec<String> = units.iter().map(|unit| unit.name.clone()).collect();
    let is_drbd: Vec<bool> = units.iter().map(|unit| unit.is_drbd).collect();
    let has_drbd = |unit: &Unit| unit.resources.iter().any(|it| it.agent == "drbd");
    let has_drbd: Vec<bool> = units.iter().map(has_drbd).collect();
    let mut avoided = vec![SortedMap::new(); units.len()];
    for Apart { one, other, at } in apart {
        avoided[homes[*one]].entry(homes[*other]).or_insert_with(|| at.clone());
    }
    let mut groups = Vec::new();
    for (index, (mut unit, mut settings)) in units.into_iter().zip(placed).enumerate() {
        if homes[index] != index {
            continue;
        }
        for (base, (stops, at)) in &unit.after {
            if *stops && is_drbd[*base] && !unit.together.contains_key(base) {
                unit.notes.push(at.changed(
                    "the group now restarts with DRBD's Primary even while it runs on another node",
                ));
            }
        }
        for base in unit.together.keys().filter(|base| has_drbd[**base]) {
            if !unit.after.get(base).is_some_and(|(stops, _)| *stops) {
                unit.notes.push(unit.at.changed(format!(
                    "it keeps running while the DRBD of `{0}` restarts, and Pacemaker could stop it; if it uses that volume, add `requires: {0}`",
                    names[*base]
                )));
            }
        }

        let orders = |stops: bool| {
            let chosen = unit.after.iter().filter(|(_, order)| order.0 == stops);
            chosen.map(|(other, (_, at))| (*other, at.clone())).collect()
        };
        for (key, ties) in [
            ("runs_with", &unit.together),
            ("requires", &orders(true)),
            ("starts_after", &orders(false)),
            ("avoids", &avoided[index]),
        ] {
            let others: Vec<String> = ties.keys().map(|other| names[*other].clone()).collect();
            settings.extend(ties.values().next().map(|at| Setting::new(key, others, at)));
        }
        conditions(&mut unit, &mut settings);
        recovery(&mut unit, &mut settings);
        if let ([only], false) = (unit.resources.as_mut_slice(), unit.is_group) {
            only.params.retain(|(name, _)| name != "name");
        }
        let Unit { name, at, resources, notes, gone, .. } = unit;
        groups.push(Group { settings, resources, notes, gone, ..Group::new(name, &at) });
    }
    groups
}

fn conditions(unit: &mut Unit, settings: &mut Vec<Setting>) {
    if let Some((_, at)) = unit.needs.values().next() {
        settings.push(Setting::new("needs", Vec::from_iter(unit.needs.keys().cloned()), at));
    }
    if let Some((_, at)) = unit.needs.values().find(|(is_binding, _)| *is_binding) {
        settings.push(Setting::new("on_need_failure", "stop", at));
        for (_, at) in unit.needs.values().filter(|(is_binding, _)| !is_binding) {
            unit.notes.push(at.changed(
                "the group stops if this fails on all nodes, as it does for its other needs",
            ));
        }
    }
    if let Some(follow) = &unit.follow {
        settings.push(Setting::new(
            "follow",
            format!("{} {}", follow.service, follow.role),
            &follow.at,
        ));
        settings.extend(follow.otherwise.then(|| Setting::new("otherwise", "primary", &follow.at)));
    }
    if let Some((priority, at)) = &unit.priority {
        settings.push(Setting::new("priority", priority.to_string(), at));
    }
}

fn recovery(unit: &mut Unit, settings: &mut Vec<Setting>) {
    let threshold = smallest(&unit.thresholds, &mut unit.notes);
    let expiry = smallest(&unit.expiries, &mut unit.notes);
    if let Some((threshold, at)) = threshold {
        settings.push(Setting::new("restarts", (threshold - 1).to_string(), at));
    }
    if let Some((expiry, at)) = expiry {
        // Pacemaker counts failures until they expire.
        if threshold.is_some_and(|(threshold, _)| *threshold > 1) {
            settings.push(Setting::new("restart_window", expiry.text.as_str(), at));
        }
        settings.push(Setting::new("failure_expiry", expiry.text.as_str(), at));
    }
}

/// The smallest of the resources' values, because a group has only one.
fn smallest<'v, T: Ord>(
    values: &'v [Option<(T, Origin)>],
    notes: &mut Vec<Finding>,
) -> Option<&'v (T, Origin)> {
    let smallest = values.iter().flatten().min_by_key(|(value, _)| value)?;
    if !values.iter().all(|it| it.as_ref().is_some_and(|(value, _)| *value == smallest.0)) {
        notes.push(smallest.1.changed("it now applies to all resources of the group"));
    }
    Some(smallest)
}
