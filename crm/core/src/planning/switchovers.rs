//! Keeps the primary of a managed service on a node in standby until a standby can take over.
//! Once it has stopped there, it cannot start again in place.

use super::Planner;
use super::move_checks::{Delay, serving_node};
use crate::consensus::View;
use crate::data::record::Record;
use crate::data::replication::Server;
use crate::data::status::{Obstacle, Reason, Reasons};
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Service, SyncMode};
use crate::placement::{Choice, Placement};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl Planner {
    /// With `sync: off`, a standby whose link has just broken still counts. So it first has to
    /// receive what the primary had written at a status check after the operator's command.
    pub(super) fn unconfirmed_switchovers(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        cluster: &Cluster,
        placement: &Placement,
    ) -> Vec<Delay> {
        let (mut delays, mut awaited) = (Vec::new(), SortedMap::new());
        for service in cluster.managed() {
            if service.sync != SyncMode::Off || self.is_dry_run {
                continue;
            }
            let group = service.group_id();
            let Some(owner) = serving_node(view, local, next, &group) else { continue };
            if !next.intents.standby.contains(owner) || next.intents.leaving.contains(owner) {
                continue;
            }
            let to = placement.groups.get(&group).and_then(|choice| choice.node.as_ref());
            let Some(to) = to.filter(|to| *to != owner) else { continue };

            let Some(primary) = local.copy_on(view, service, owner) else { continue };
            let received = local.copy_on(view, service, to).and_then(|standby| standby.position);
            if primary.server != Server::Primary || primary.position.is_none() || received.is_none()
            {
                continue;
            }

            // The first such position stays the target, although the primary goes on writing.
            let written = if primary.under >= self.instructed { primary.position } else { None };
            let target = self.switchovers.get(&group).copied().or(written);
            if target.is_none() || received < target {
                delays.push((group.clone(), stays_for_standby(owner, &group, to)));
            }
            if let Some(target) = target {
                awaited.insert(group, target);
            }
        }
        self.switchovers = awaited;
        delays
    }
}

/// A node that could take the role over once its standby has caught up.
pub(super) fn future_successor<'a>(service: &Service, choice: &'a Choice) -> Option<&'a NodeId> {
    use Obstacle::{Banned, EligibilityNotReported, Failed, NotEligible};
    for exclusion in choice.verdicts.iter().filter_map(|verdict| verdict.exclusion.as_ref()) {
        let node = &exclusion.node;
        // A failure is forgotten when the standby counts again.
        let may_pass = matches!(
            exclusion.obstacle,
            Banned { .. } | Failed { .. } | NotEligible { .. } | EligibilityNotReported
        );
        if may_pass
            && service.nodes.contains(node)
            && !service.policy.never_promote.contains(node)
            && !service.policy.asynchronous.contains(node)
        {
            return Some(node);
        }
    }
    None
}

pub(super) fn stays_for_standby(owner: &NodeId, service: &GroupId, to: &NodeId) -> Reasons {
    let text = format!("it stays on {owner} until the standby of {service} on {to} has caught up");
    Reasons(vec![Reason::Other { text }])
}
