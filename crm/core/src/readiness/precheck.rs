//! Turns the question of a precheck into this node's readiness checks.

use super::schedule::{ReadinessChecks, differs};
use crate::consensus::View;
use crate::data::readiness::{
    Precheck, PrecheckTask, ReadinessOrder, ResourceOrder, Subject, resource_orders,
};
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group, HttpProbe, Probe, Resource};
use crate::types::id::{GroupId, ResourceId};
use crm_collections::SortedSet;
use crm_metadata::ClaimKind;
use std::cell::OnceCell;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// A group gets no task if this node cannot read its definition.
pub(crate) fn tasks(view: View<'_>, precheck: &Precheck) -> Vec<PrecheckTask> {
    let parsed = precheck.text.as_ref().map(|text| view.env.parser.parse(text)).transpose();
    let (Ok(edited), Some(old)) = (parsed, &view.env.config) else { return Vec::new() };

    let groups = edited.as_ref().unwrap_or(old).all_groups().map(|it| &it.id);
    let starts = groups.filter(|id| precheck.starts.contains(*id)).cloned().map(Subject::Start);
    let stops = precheck.stops.iter().cloned().map(Subject::Stop);
    let task = |subject: Subject| PrecheckTask {
        stays: subject.group().is_some_and(|id| precheck.starts.contains(id)),
        subject,
        edited: edited.clone(),
    };
    starts.chain(stops).map(task).collect()
}

/// `None` if the group has left the configuration since.
pub(crate) fn order(
    routine: &ReadinessChecks,
    view: View<'_>,
    local: &LocalGroups,
    task: &PrecheckTask,
) -> Option<ReadinessOrder> {
    let (old, id) = view.env.config.as_ref().zip(task.subject.group())?;
    let active = Vec::from_iter(local.executor().active_resources());
    let new = task.edited.as_ref().unwrap_or(old);
    let edit = Edit { view, old, new, active, addresses: OnceCell::new() };
    if matches!(task.subject, Subject::Stop(_)) {
        return Some(edit.stop_order(id, task.stays));
    }

    let group = new.all_groups().find(|it| it.id == *id)?;
    let mut order = edit.start_order(group);
    let is_standby = new.group(id).is_some() && !view.owns(id) && edit.running(id).is_empty();
    if is_standby && !differs(&task.subject, old, new) {
        routine.share_knowledge(view, local, group, &mut order);
        for it in &mut order.resources {
            it.probe |= it.spec.disk_mount().is_some();
        }
    }
    Some(order)
}

/// The two configurations are the same for a move.
struct Edit<'a> {
    view: View<'a>,
    old: &'a Arc<Cluster>,
    new: &'a Arc<Cluster>,
    active: Vec<(&'a GroupId, &'a Resource)>,
    /// Those of the old configuration. Few orders need them.
    addresses: OnceCell<SortedSet<String>>,
}

impl Edit<'_> {
    fn running(&self, id: &GroupId) -> Vec<&Resource> {
        self.active.iter().filter(|it| it.0 == id).map(|it| it.1).collect()
    }

    fn has_address(&self, address: &str) -> bool {
        let resources = self.old.all_groups().flat_map(|it| &it.resources);
        let all = || resources.flat_map(|it| it.claimed(ClaimKind::Address)).collect();
        self.addresses.get_or_init(all).contains(address)
    }

    fn start_order(&self, group: &Group) -> ReadinessOrder {
        let env = self.view.env;
        let mut order = ReadinessOrder::of_group(env.now, self.new, group, &env.id, false);
        order.subject = Subject::Start(group.id.clone());
        if !Arc::ptr_eq(self.old, self.new) {
            // `crm apply` warns about the set-up itself, and an edit does not wait for its repair.
            order.setup_of = SortedSet::new();
        }
        let running = self.running(&group.id);
        let kept = group.keeps(running.iter().copied());

        let mut own = resource_orders(self.new, group, &running).split_off(kept);
        for it in &mut own {
            let mut known = self.old.all_groups().flat_map(|group| &group.resources);
            let is_unknown = !known.any(|old| old.acts_alike(&it.spec));
            it.may_run = group.may_run_on(&env.id);
            it.is_edited |= is_unknown;
            it.is_new =
                is_unknown && it.spec.claimed(ClaimKind::Address).all(|it| !self.has_address(&it));
            it.probe = it.is_new && order.word.roles.is_none() && self.can_be_probed(&it.spec);
        }
        // The `validate` commands of the services that the group needs are kept.
        order.resources.splice(..group.resources.len(), own);

        let changed = group
            .resources
            .iter()
            .zip(&running)
            .take(kept)
            .filter(|(new, old)| new.check != old.check);
        order
            .health_checks
            .extend(changed.filter_map(|(new, _)| Some((new.id.clone(), new.check.clone()?))));
        let named = self.new.checks.iter().filter(|it| {
            group.needs.iter().any(|need| need == it.id.as_str())
                && !self.old.checks.contains(it)
                && !self.may_start_target_of(&it.check.probe)
        });
        order
            .health_checks
            .extend(named.map(|it| (ResourceId::new(it.id.as_str()), it.check.clone())));
        order
    }

    /// Whether the edit starts something that this probe may query. A failure before the edit would
    /// then prove nothing.
    fn may_start_target_of(&self, probe: &Probe) -> bool {
        let target = match probe {
            Probe::Tcp { address } | Probe::Http(HttpProbe { address, .. }) => vec![address.ip()],
            Probe::Ping { addresses } => addresses.clone(),
            Probe::Command { .. } => Vec::new(),
        };
        let is_at = |address: &str| target.iter().any(|ip| is_same_host(address, *ip));
        let addresses = |group: &Group| {
            let claims = group.resources.iter().flat_map(|it| it.claimed(ClaimKind::Address));
            Vec::from_iter(claims)
        };

        let mut links = self.new.nodes.iter().flat_map(|node| &node.links);
        let mut floating = self.new.groups.iter().flat_map(addresses);
        let is_of_cluster = target.iter().all(IpAddr::is_loopback)
            || links.any(|link| is_at(link))
            || floating.any(|address| is_at(&address));

        let is_known = |new: &Resource| {
            let mut known = self.old.all_groups().flat_map(|group| &group.resources);
            known.any(|old| old.acts_alike(new))
        };
        let mut changed = self.new.all_groups().filter(|it| !it.resources.iter().all(is_known));
        is_of_cluster
            && changed.any(|group| {
                self.new.service_group(&group.id).is_some()
                    || addresses(group).iter().any(|it| {
                        it.parse().is_ok_and(|ip| target.contains(&ip) || probe.connects_to(ip))
                    })
            })
    }

    /// Whether a new resource can be probed for a foreign copy: if it is found running, it cannot
    /// be one of the cluster's resources. Replicated data are not probed, because their status
    /// check would bring them up.
    fn can_be_probed(&self, new: &Resource) -> bool {
        let is_replaced = |id: &GroupId, old: &Resource| {
            let now = self.new.all_groups().filter(|it| it.id == *id);
            !now.flat_map(|it| &it.resources).any(|it| it.acts_alike(old))
        };
        let may_be_it =
            |(id, old): &(&GroupId, &Resource)| old.agent == new.agent && is_replaced(id, old);
        new.claims_a(ClaimKind::Address)
            || !(new.observe_everywhere
                || new.is_hook()
                || super::stray::has_own_status(new)
                || self.active.iter().any(may_be_it)
                || self
                    .active
                    .iter()
                    .any(|(id, old)| is_replaced(id, old) && old.clashes_with(new)))
    }

    /// A group that `stays` stops only from its first changed resource on.
    fn stop_order(&self, id: &GroupId, stays: bool) -> ReadinessOrder {
        let running = self.running(id);
        let new = self.new.group(id).filter(|_| stays);
        let kept = new.map_or(0, |new| new.keeps(running.iter().copied()));

        let mut order = ReadinessOrder::new(Subject::Stop(id.clone()), self.view.env.now, self.old);
        order.resources.extend(running[kept..].iter().map(|it| ResourceOrder::new(it)));
        order
    }
}

/// A link may have a port.
fn is_same_host(address: &str, ip: IpAddr) -> bool {
    address.parse() == Ok(ip) || address.parse().is_ok_and(|it: SocketAddr| it.ip() == ip)
}
