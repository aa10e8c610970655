//! Forgets what the record keeps of an edit, once the owners report that they have carried it out.

use super::{handovers, last_ran};
use crate::data::record::Record;
use crate::placement::removed_resources;
use crate::planning::runs::end_rollouts;
use crate::planning::scene::Scene;
use std::sync::Arc;

/// Forgets a group's old definition once its owner has applied the current record and runs
/// nothing of it. A dropped group's definition is removed with its grant.
pub(crate) fn forget_what_ended(scene: Scene<'_>, current: &Record, next: &mut Record) {
    if scene.view.coordinating().is_none_or(|own| own.committed != Some(current.stamp)) {
        return;
    }
    let reports = scene.reports();
    let held_up = handovers::held_up(current, scene.cluster);
    for (id, grant) in &current.grants {
        let report = reports.get(&grant.owner).filter(|report| report.applied == current.stamp);
        let Some(state) = report.and_then(|report| report.groups.get(id)) else { continue };
        if !state.redefining && !next.retired.contains_key(id) {
            continue;
        }
        let Some(group) = scene.cluster.group(id) else { continue };

        last_ran::note_report(scene, next, group, state, held_up.contains_key(id));
        if !state.redefining && !next.last_ran.contains_key(id) {
            next.retired.remove(id);
        } else if state.held_edit().is_some() && !state.withheld.is_empty() {
            // An edit that only adds resources retires nothing. If it has to wait, the next daemon
            // instance must still know which definition runs.
            let mut running = next.retired.get(id).map_or(group, Arc::as_ref).clone();
            running.resources.retain(|resource| !state.withheld.contains(&resource.id));
            next.retired.insert(id.clone(), removed_resources::as_recorded(running));
        }
    }
    handovers::follow_reports(scene, current, next);
}

/// Drops the entries that have ended with a grant or a rollout. Call it after the grants have
/// changed.
pub(crate) fn drop_finished_edits(next: &mut Record) {
    let Record { retired, grants, .. } = next;
    retired.retain(|group, _| grants.contains_key(group));
    end_rollouts(next);
    handovers::end_handovers(next);
}
