//! R49: keeps the [`PrimaryHistory`] of each observed service up to date.

use super::Situations;
use crate::data::packet::{GroupPhase, RoleReport};
use crate::data::primary_history::{
    PrimaryHistory, STALE_PRIMARY, Standing, WAS_PRIMARY_ATTRIBUTE,
};
use crate::data::record::{GrantState, Record};
use crate::model::{Cluster, Service, ServiceKind};
use crate::placement::{NodeSituation, is_exclusive, is_standby, primary_followers};
use crate::planning::node_situations::situations;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Time;
use crm_collections::SortedMap;

/// The nodes that claim the role beside the known primary, and were never seen as standbys.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Rivals {
    /// When each has claimed it for longer than the two reports of a switchover can overlap.
    stale_at: SortedMap<(ServiceId, NodeId), Time>,
}

impl Rivals {
    pub(crate) fn update_primaries(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        wake_up: &mut WakeUp,
    ) {
        let timers = std::mem::take(&mut self.stale_at);
        let mut before = std::mem::take(&mut next.primaries);
        if before.is_empty() && !scene.view.all_upgraded() {
            return;
        }

        for service in observed(scene.cluster) {
            let mut history = before.remove(&service.id).unwrap_or_default();
            let nodes = &situations(scene.view, next, scene.cluster);
            let seen = Seen { scene, record: next, nodes, service };
            seen.update(&mut history);

            let overlap = service.interval * (u64::from(service.fall) + 1);
            for node in seen.rivals(&history) {
                let key = (service.id.clone(), node.clone());
                let first_due = scene.now() + overlap + scene.cluster.timing.deadtime;
                let due = timers.get(&key).copied().unwrap_or(first_due);
                if due <= scene.now() {
                    history.nodes.insert(node.clone(), Standing::Stale);
                } else {
                    wake_up.at(Some(due));
                    self.stale_at.insert(key, due);
                }
            }
            if !history.nodes.is_empty() {
                next.primaries.insert(service.id.clone(), history);
            }
        }
    }
}

fn observed(cluster: &Cluster) -> impl Iterator<Item = &Service> {
    cluster.services.iter().filter(|service| service.kind == ServiceKind::Observed)
}

/// Hides the claims of stale primaries from placement.
pub(crate) fn discount_stale_primaries(
    next: &Record,
    roles: &mut SortedMap<ServiceId, SortedMap<NodeId, String>>,
) {
    for (service, history) in &next.primaries {
        for node in history.with(Standing::Stale) {
            let role = roles.get_mut(service).and_then(|roles| roles.get_mut(node));
            if let Some(role) = role.filter(|role| is_exclusive(role)) {
                STALE_PRIMARY.clone_into(role);
            }
        }
    }
}

/// A renamed service keeps its history. It is recognised by its settings, or by a group.
pub(crate) fn carry_primaries(next: &mut Record, before: &Cluster, after: &Cluster) {
    for old in observed(before).filter(|old| after.service(&old.id).is_none()) {
        let follows_old =
            |id: &GroupId| before.followers(old.id.as_str()).any(|group| group.id == *id);
        let renamed = observed(after).filter(|new| before.service(&new.id).is_none()).find(|new| {
            (&new.agent, &new.params) == (&old.agent, &old.params)
                || after.followers(new.id.as_str()).any(|group| follows_old(&group.id))
        });
        if let Some((history, new)) = next.primaries.remove(&old.id).zip(renamed) {
            next.primaries.insert(new.id.clone(), history);
        }
    }
}

/// What the nodes report about one service.
struct Seen<'a, 'r> {
    scene: Scene<'a>,
    record: &'r Record,
    nodes: &'a Situations,
    service: &'a Service,
}

impl<'a> Seen<'a, '_> {
    fn update(&self, history: &mut PrimaryHistory) {
        for node in self.nodes.keys().filter(|node| self.is_standby(node)) {
            history.nodes.insert(node.clone(), Standing::Standby);
            history.shows_standbys = true;
        }

        let is_promoted = |node: &&NodeId| self.claims(node) || self.was_primary(node);
        let mut newest =
            Vec::from_iter(history.with(Standing::Standby).filter(is_promoted).cloned());
        // The cluster has missed a failover, so the former primary's clients came after it.
        let is_late = newest.iter().any(|node| self.was_primary(node));
        if newest.is_empty() {
            newest.extend(self.undisputed(history).cloned());
        }

        // A former primary that could never be seen as a standby could never count again. So if it
        // has given up the role on a running machine, that is taken for a switchover.
        let shows_standbys = history.shows_standbys;
        history.nodes.retain(|node, standing| {
            if *standing == Standing::Primary && !newest.is_empty() && !newest.contains(node) {
                *standing = Standing::Outgoing;
            }
            if *standing != Standing::Outgoing || (!is_late && self.may_serve(node)) {
                return true;
            }
            *standing = Standing::Stale;
            shows_standbys || self.answer(node).is_none() || self.claims(node)
        });
        history.nodes.extend(newest.into_iter().map(|node| (node, Standing::Primary)));
    }

    /// The primary if no promotion was seen: the claimant with the groups, or else the only one.
    fn undisputed(&self, history: &PrimaryHistory) -> Option<&'a NodeId> {
        let has_primary = history.with(Standing::Primary).next().is_some();
        let counts = |node: &&NodeId| match history.of(node) {
            Some(Standing::Stale) => false,
            Some(Standing::Outgoing) => !has_primary,
            _ => true,
        };
        let mut claimants = self.nodes.keys().filter(|node| self.claims(node)).filter(counts);
        if self.followers().any(|group| self.record.grants.contains_key(group)) {
            return claimants.find(|node| self.granted_to(node).next().is_some());
        }

        let is_absent = |node: &NodeId| {
            matches!(self.nodes.get(node), None | Some(NodeSituation::Lost | NodeSituation::Gone))
        };
        let mut known = history.with(Standing::Primary);
        let is_complete = known.all(|node| self.answer(node).is_some() || is_absent(node));
        claimants.next().filter(|_| is_complete && claimants.next().is_none())
    }

    fn rivals(&self, history: &PrimaryHistory) -> Vec<&'a NodeId> {
        let is_confirmed = |node: &NodeId| {
            self.claims(node)
                && self.answer(node).is_some_and(|it| !it.attributes.contains_key("problem"))
        };
        let has_primary = history.with(Standing::Primary).any(is_confirmed);
        let unknown = self.nodes.keys().filter(|node| has_primary && history.of(node).is_none());
        unknown.filter(|node| self.claims(node)).collect()
    }

    /// Whether a group that follows the primary may have run on the node without a break.
    fn may_serve(&self, node: &NodeId) -> bool {
        let may_run = |group: &GroupId| {
            let phase = self.scene.group_on(node, group).map(|state| state.phase);
            matches!(phase, None | Some(GroupPhase::Running | GroupPhase::Unknown))
        };
        self.nodes.get(node) != Some(&NodeSituation::Gone)
            && (self.answer(node).is_none() || self.claims(node))
            && self.granted_to(node).any(may_run)
    }

    fn followers(&self) -> impl Iterator<Item = &'a GroupId> {
        primary_followers(self.scene.cluster, &self.service.id).map(|group| &group.id)
    }

    fn granted_to(&self, node: &NodeId) -> impl Iterator<Item = &'a GroupId> {
        self.followers().filter(move |group| {
            let grant = self.record.grants.get(*group);
            grant.is_some_and(|it| it.owner == *node && it.state == GrantState::Held)
        })
    }

    /// `None` if the node is not online, or has not checked its role yet.
    fn answer(&self, node: &NodeId) -> Option<&'a RoleReport> {
        let is_online = self.nodes.get(node) == Some(&NodeSituation::Online);
        self.scene.report_of(node).filter(|_| is_online)?.services.get(&self.service.id)
    }

    fn role(&self, node: &NodeId) -> Option<&'a str> {
        self.answer(node)?.role.as_deref()
    }

    fn claims(&self, node: &NodeId) -> bool {
        self.role(node).is_some_and(is_exclusive)
    }

    fn is_standby(&self, node: &NodeId) -> bool {
        self.role(node).is_some_and(|role| is_standby(self.scene.cluster, &self.service.id, role))
    }

    fn was_primary(&self, node: &NodeId) -> bool {
        self.answer(node).is_some_and(|it| it.attributes.contains_key(WAS_PRIMARY_ATTRIBUTE))
    }
}
