//! R49: `crm migrate` to a primary of an observed service says that its data are the right ones.

use crate::consensus::View;
use crate::data::primary_history::{STALE_PRIMARY, Standing};
use crate::data::record::Record;
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::placement::is_exclusive;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crm_collections::SortedMap;

type Roles = SortedMap<ServiceId, SortedMap<NodeId, String>>;

pub(super) struct ChosenPrimary {
    service: ServiceId,
    node: NodeId,
    role: String,
    /// The other nodes that claim the role.
    rivals: Vec<NodeId>,
}

impl ChosenPrimary {
    /// `None` unless the group follows a role that the target claims, and that claim is in doubt.
    pub(super) fn of(
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        cluster: &Cluster,
        (group, to): (&GroupId, &NodeId),
    ) -> Option<ChosenPrimary> {
        let follow = cluster.group(group)?.follow.as_ref().filter(|it| is_exclusive(&it.role))?;
        let service = cluster.service(&follow.service).filter(|it| it.is_observed_on(to))?;
        let claims = |node: &NodeId| {
            let report = local.report_of(view, node).and_then(|it| it.services.get(&service.id));
            view.members.is_reachable(view.env, node)
                && report.is_some_and(|it| it.role.as_ref() == Some(&follow.role))
        };
        let others = cluster.nodes.iter().map(|node| &node.id).filter(|node| *node != to);
        let rivals = Vec::from_iter(others.filter(|node| claims(node)).cloned());

        let counts = |node: &NodeId| next.standing(&service.id, node) != Some(Standing::Stale);
        let is_in_doubt = next.is_replaced(&service.id, to) || rivals.iter().any(counts);
        let is_known = !next.primaries.is_empty() || view.all_upgraded();
        (is_known && is_in_doubt && claims(to)).then(|| ChosenPrimary {
            service: service.id.clone(),
            node: to.clone(),
            role: follow.role.clone(),
            rivals,
        })
    }

    /// The roles that placement will see after this choice.
    pub(super) fn roles_after(&self, before: &Roles) -> Roles {
        let mut all = before.clone();
        let roles = all.entry(self.service.clone()).or_default();
        roles.extend(self.rivals.iter().map(|node| (node.clone(), STALE_PRIMARY.to_owned())));
        roles.insert(self.node.clone(), self.role.clone());
        all
    }

    /// Returns the clause for the command's answer.
    pub(super) fn record(self, next: &mut Record) -> String {
        let ChosenPrimary { service, node, role, rivals } = self;
        let history = next.primaries.entry(service.clone()).or_default();
        history.choose(&node);
        history.nodes.extend(rivals.into_iter().map(|rival| (rival, Standing::Stale)));
        format!("; {node} now counts as the {role} of service {service}, and any other as stale")
    }
}
