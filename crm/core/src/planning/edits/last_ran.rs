//! R42: keeps the last definition that ran of each group whose edit waits, so that any node can
//! start the group by it. While it has an owner, `retired` reserves those resources for it (I1).

use crate::consensus::View;
use crate::data::config_change::running_definition;
use crate::data::packet::{GroupPhase, GroupReport};
use crate::data::record::Record;
use crate::model::{Cluster, Group, Resource, ResourceIndex};
use crate::placement::removed_resources::{as_recorded, left};
use crate::planning::scene::Scene;
use crate::types::id::GroupId;

/// Follows the owner's report, which it has made under the current record. `is_held_up`: the group
/// waits for a stop that needs an operator (R34).
pub(super) fn note_report(
    Scene { view, cluster, .. }: Scene<'_>,
    next: &mut Record,
    group: &Group,
    state: &GroupReport,
    is_held_up: bool,
) {
    // It cannot start by either definition while a service that it needs waits for it.
    let is_awaited_by_need = || {
        let mut handovers = next.handovers.values().filter(|it| it.from.contains(&group.id));
        handovers.any(|it| group.needs.iter().any(|need| it.to.contains(&GroupId::new(need))))
    };
    let has_begun = matches!(state.phase, GroupPhase::Starting | GroupPhase::Running);
    let waits = is_held_up && state.redefining && view.all_upgraded();

    if (!state.redefining && has_begun) || (state.phase.is_stopped() && is_awaited_by_need()) {
        next.last_ran.remove(&group.id);
    } else if (waits || state.held_edit().is_some()) && state.deferred.is_some() {
        let running = running_definition(group, state, next);
        if may_start(&running, cluster) {
            next.last_ran.insert(group.id.clone(), as_recorded(running));
        }
    }
}

/// Only configured disks get stale marks, so no other disk may be started (R33).
pub(super) fn may_start(earlier: &Group, cluster: &Cluster) -> bool {
    let configured = cluster.group(&earlier.id);
    configured.is_some()
        && cluster.managed_by(&earlier.id).is_none()
        && !left(earlier, configured).any(Resource::has_copies)
}

/// Call it after the grants have changed. A group without an owner holds no other group up, so it
/// loses its last definition if another one waits for those resources.
pub(crate) fn reserve_resources(view: View<'_>, next: &mut Record) {
    let Some((current, cluster)) = view.record().zip(view.env.config.as_ref()) else { return };
    let Record { last_ran, retired, grants, handovers, .. } = next;
    last_ran.retain(|id, earlier| {
        if grants.contains_key(id) {
            retired.entry(id.clone()).or_insert_with(|| earlier.clone());
        } else if current.grants.contains_key(id) {
            let configured = ResourceIndex::among(&cluster.groups);
            let mut users = left(earlier, cluster.group(id)).flat_map(|old| configured.of(old));
            return users.all(|user| user == id)
                && handovers.values().all(|handover| !handover.from.contains(id));
        }
        true
    });
}
