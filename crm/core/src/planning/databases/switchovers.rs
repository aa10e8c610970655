//! Keeps a primary serving until its successor has received and applied its writes.

use super::Databases;
use crate::data::record::Record;
use crate::data::replication::{CopyReport, Server};
use crate::model::SyncMode;
use crate::placement::{Hold, Holds, Placement};
use crate::planning::copies::{ShutdownWaits, stays_for_copy};
use crate::planning::instructions::Instructions;
use crate::planning::scene::Scene;
use crate::planning::served::serving_node;
use crate::types::time::Span;
use crm_collections::SortedMap;

/// Clients wait while the successor applies its backlog.
const BACKLOG_MAX: Span = Span::secs(2);

impl Databases {
    /// With `sync: off`, a standby whose link has just broken still counts. So it first has to
    /// receive what the primary had written at a status check after the node was to be emptied.
    pub(crate) fn unconfirmed_switchovers(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        placement: &Placement,
        shutdown_waits: &ShutdownWaits,
        instructions: &Instructions,
    ) -> Holds {
        let (mut holds, mut awaited) = (Vec::new(), SortedMap::new());
        for service in scene.cluster.managed() {
            let group = service.group_id();
            let Some(owner) = serving_node(scene, next, &group) else { continue };
            let to = placement.groups().get(&group).and_then(|choice| choice.node.as_ref());
            let Some(to) = to.filter(|to| *to != owner) else { continue };

            let backlog = scene.copy_on(service, to).and_then(CopyReport::backlog);
            if backlog > Some(BACKLOG_MAX) {
                holds.push((group.clone(), Hold::Move(stays_for_copy(scene, owner, &group, to))));
            }
            if service.sync != SyncMode::Off {
                continue;
            }

            let since = if next.intents.leaving.contains(owner) {
                shutdown_waits.awaited_since(&group, to)
            } else {
                next.intents.standby.contains(owner).then_some(instructions.last())
            };
            let Some(since) = since else { continue };

            let Some(primary) = scene.copy_on(service, owner) else { continue };
            let received = scene.copy_on(service, to).and_then(|standby| standby.position);
            if primary.server != Server::Primary || primary.position.is_none() || received.is_none()
            {
                continue;
            }

            // The first such position stays the target, although the primary goes on writing.
            let written = if primary.under >= since { primary.position } else { None };
            let target = self.switchovers.get(&group).copied().or(written);
            if target.is_none() || received < target {
                let cause = stays_for_copy(scene, owner, &group, to);
                holds.push((group.clone(), Hold::Move(cause)));
            }
            if let Some(target) = target {
                awaited.insert(group, target);
            }
        }
        self.switchovers = awaited;
        holds
    }
}
