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
        for service in cluster.managed().filter(|it| it.sync == SyncMode::Off && !self.is_dry_run) {
            let group = service.group_id();
            let owner = serving_node(view, local, next, &group).filter(|it| {
                next.intents.standby.contains(*it) && !next.intents.leaving.contains(*it)
            });
            let to = placement.groups.get(&group).and_then(|choice| choice.node.as_ref());
            let Some((owner, to)) = owner.zip(to).filter(|(owner, to)| owner != to) else {
                continue;
            };

            let copy_on = |node| local.copy_on(view, service, node);
            let primary = copy_on(owner).filter(|it| it.server == Server::Primary);
            let received = copy_on(to).and_then(|it| it.position);
            let Some(primary) = primary.filter(|it| it.position.and(received).is_some()) else {
                continue;
            };

            let written = primary.position.filter(|_| primary.under >= self.instructed);
            let target = self.switchovers.get(&group).copied().or(written);
            if target.is_none() || received < target {
                delays.push((group.clone(), stays_for_standby(owner, &group, to)));
            }
            awaited.extend(target.map(|target| (group, target)));
        }
        self.switchovers = awaited;
        delays
    }
}

/// A node that could take the role over once its standby has caught up.
pub(super) fn future_successor<'a>(service: &Service, choice: &'a Choice) -> Option<&'a NodeId> {
    use Obstacle::{Banned, EligibilityNotReported, Failed, NotEligible};
    let mut excluded = choice.verdicts.iter().filter_map(|verdict| verdict.exclusion.as_ref());
    let found = excluded.find(|it| {
        // A failure is forgotten when the standby counts again.
        let may_pass = matches!(
            it.obstacle,
            Banned { .. } | Failed { .. } | NotEligible { .. } | EligibilityNotReported
        );
        may_pass
            && service.nodes.contains(&it.node)
            && !service.policy.never_promote.contains(&it.node)
            && !service.policy.asynchronous.contains(&it.node)
    });
    found.map(|it| &it.node)
}

pub(super) fn stays_for_standby(owner: &NodeId, service: &GroupId, to: &NodeId) -> Reasons {
    let text = format!("it stays on {owner} until the standby of {service} on {to} has caught up");
    Reasons(vec![Reason::Other { text }])
}
