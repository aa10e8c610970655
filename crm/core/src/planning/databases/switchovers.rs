//! Keeps an asynchronous primary on an emptied node until its successor has received its writes.

use crate::data::record::Record;
use crate::data::replication::Server;
use crate::model::SyncMode;
use crate::placement::Placement;
use crate::planning::Planner;
use crate::planning::copies::last_good_copy::stays_for_copy;
use crate::planning::moves::move_checks::{Delay, serving_node};
use crate::planning::moves::planned_moves::Scene;
use crm_collections::SortedMap;

impl Planner {
    /// With `sync: off`, a standby whose link has just broken still counts. So it first has to
    /// receive what the primary had written at a status check after the node was to be emptied.
    pub(crate) fn unconfirmed_switchovers(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        placement: &Placement,
    ) -> Vec<Delay> {
        let Scene { view, local, cluster } = scene;
        let (mut delays, mut awaited) = (Vec::new(), SortedMap::new());
        for service in cluster.managed() {
            if service.sync != SyncMode::Off || self.is_dry_run {
                continue;
            }
            let group = service.group_id();
            let Some(owner) = serving_node(view, local, next, &group) else { continue };
            let to = placement.groups.get(&group).and_then(|choice| choice.node.as_ref());
            let Some(to) = to.filter(|to| *to != owner) else { continue };

            let since = if next.intents.leaving.contains(owner) {
                self.shutdown_waits.awaited_since(&group, to)
            } else {
                next.intents.standby.contains(owner).then_some(self.instructed)
            };
            let Some(since) = since else { continue };

            let Some(primary) = local.copy_on(view, service, owner) else { continue };
            let received = local.copy_on(view, service, to).and_then(|standby| standby.position);
            if primary.server != Server::Primary || primary.position.is_none() || received.is_none()
            {
                continue;
            }

            // The first such position stays the target, although the primary goes on writing.
            let written = if primary.under >= since { primary.position } else { None };
            let target = self.switchovers.get(&group).copied().or(written);
            if target.is_none() || received < target {
                delays.push((group.clone(), stays_for_copy(scene, owner, &group, to)));
            }
            if let Some(target) = target {
                awaited.insert(group, target);
            }
        }
        self.switchovers = awaited;
        delays
    }
}
