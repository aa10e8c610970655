//! `follow: SERVICE ROLE`: a group goes where a role is held. Unknown is never a role.

use super::facts::Facts;
use super::index::{GroupIndex, NodeIndex, Places};
use super::obstacle::beside_role;
use super::situation::NodeSituation;
use crate::data::packet::GroupPhase;
use crate::data::replication::{PRIMARY, STANDBY};
use crate::data::status::Obstacle;
use crate::model::{Cluster, Group};
use crate::types::id::ServiceId;

/// A role that at most one node may hold at a time.
#[must_use]
pub fn is_exclusive(role: &str) -> bool {
    ["primary", "master"].iter().any(|name| role.eq_ignore_ascii_case(name))
}

/// Whether a server in this role of an observed service copies from a primary. That is shown by a
/// usual name, such as `mounted-standby`, or by a group that follows the role.
pub(crate) fn is_standby(cluster: &Cluster, service: &ServiceId, role: &str) -> bool {
    let name = role.to_ascii_lowercase();
    let has_any = |words: &[&str]| words.iter().any(|word| name.contains(word));
    let mut follows = cluster.followers(service.as_str()).filter_map(|it| it.follow.as_ref());
    !has_any(&["primary", "master"])
        && (has_any(&["standby", "secondary", "replica", "slave", "follower", "backup"])
            || follows.any(|it| it.role == role))
}

/// The groups that follow the primary of a service.
pub fn primary_followers<'a>(
    cluster: &'a Cluster,
    service: &'a ServiceId,
) -> impl Iterator<Item = &'a Group> {
    let followers = cluster.followers(service.as_str());
    followers.filter(|group| group.follow.as_ref().is_some_and(|it| is_exclusive(&it.role)))
}

/// The group of the managed service whose primary this group must be beside.
pub(super) fn followed_primary(facts: &Facts<'_>, group: GroupIndex) -> Option<GroupIndex> {
    let state = &facts.groups[group];
    let follow = state.spec.follow.as_ref()?;
    if is_exclusive(&follow.role) { state.primary } else { None }
}

/// The roles that the nodes report, or those that they will have after some promotions.
#[derive(Clone, Default)]
pub(super) struct Roles {
    promotions: Places,
}

impl Roles {
    /// The roles once the primaries are in these places. `None` if the nodes report those already.
    pub(super) fn expected(facts: &Facts<'_>, places: &Places) -> Option<Roles> {
        let mut promotions = places.clone();
        promotions.retain(|group, node| {
            let service = || ServiceId::new(facts.group_id(*group).as_str());
            !facts.groups[*group].followers.is_empty()
                && facts.fixed_on(*group).is_none()
                && reported(facts, &service(), *node) != Some(PRIMARY)
        });
        (!promotions.is_empty()).then_some(Roles { promotions })
    }

    /// The node's role in the service that the group follows.
    fn on<'a>(&self, facts: &Facts<'a>, group: GroupIndex, node: NodeIndex) -> Option<&'a str> {
        let state = &facts.groups[group];
        let service = &state.spec.follow.as_ref()?.service;
        match state.primary.and_then(|primary| self.promotions.get(&primary)) {
            Some(promoted) if *promoted == node => Some(PRIMARY),
            Some(_) => {
                let nodes = &facts.situation.cluster.service(service)?.nodes;
                nodes.contains(facts.nodes[node].id).then_some(STANDBY)
            }
            None => reported(facts, service, node),
        }
    }

    /// Whether a promotion changes the node's role, which stops a follower there.
    pub(super) fn changes_on(&self, facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> bool {
        !self.promotions.is_empty()
            && self.on(facts, group, node) != Roles::default().on(facts, group, node)
    }

    /// Whether the node has the group's `otherwise` role.
    pub(super) fn is_substitute(
        &self,
        facts: &Facts<'_>,
        group: GroupIndex,
        node: NodeIndex,
    ) -> bool {
        let follow = facts.groups[group].spec.follow.as_ref();
        let otherwise = follow.and_then(|follow| follow.otherwise.as_deref());
        otherwise.is_some() && self.on(facts, group, node) == otherwise
    }

    /// The role that the group follows, or the `otherwise` role while no node that could run the
    /// group holds that.
    pub(super) fn wanted<'a>(&self, facts: &Facts<'a>, group: GroupIndex) -> Option<&'a str> {
        let follow = facts.groups[group].spec.follow.as_ref()?;
        let Some(otherwise) = &follow.otherwise else { return Some(&follow.role) };
        let is_available = |node: NodeIndex| {
            self.on(facts, group, node) == Some(&follow.role)
                && beside_role(facts, group, node).is_none()
        };
        let is_held =
            facts.nodes.indices().any(is_available) || self.is_disputed(facts, group, &follow.role);
        Some(if is_held { &follow.role } else { otherwise })
    }

    /// Two nodes claim an exclusive role, so neither gets a new grant of the group.
    fn is_disputed(&self, facts: &Facts<'_>, group: GroupIndex, role: &str) -> bool {
        let claims = |node: &NodeIndex| self.on(facts, group, *node) == Some(role);
        is_exclusive(role) && facts.nodes.indices().filter(claims).count() > 1
    }

    /// The most serious obstacle. `None` if this group may be on this node.
    pub(super) fn obstacle(
        &self,
        facts: &Facts<'_>,
        group: GroupIndex,
        node: NodeIndex,
    ) -> Option<Obstacle> {
        beside_role(facts, group, node).or_else(|| self.wrong_role(facts, group, node))
    }

    /// Why the node's role does not suit the group.
    pub(super) fn wrong_role(
        &self,
        facts: &Facts<'_>,
        group: GroupIndex,
        node: NodeIndex,
    ) -> Option<Obstacle> {
        let state = &facts.groups[group];
        let (service, wanted) = (&state.spec.follow.as_ref()?.service, self.wanted(facts, group)?);
        let stays = state.held_on() == Some(node) && !self.changes_on(facts, group, node);
        let (service, role) = (service.clone(), wanted.to_owned());

        match self.on(facts, group, node) {
            Some(held) if held == wanted => {
                let is_refused =
                    state.owned_by() != Some(node) && self.is_disputed(facts, group, wanted);
                is_refused.then_some(Obstacle::RoleDisputed { service, role })
            }
            // The return from the `otherwise` role is an optional move.
            Some(_) if stays && self.is_substitute(facts, group, node) => None,
            Some(held) => Some(Obstacle::OtherRole { service, wanted: role, held: held.into() }),
            // R17: a daemon that just started has not checked yet; its groups are not touched.
            None if stays && state.phase == GroupPhase::Unknown => None,
            None => Some(Obstacle::NoRole { service, wanted: role }),
        }
    }
}

/// A silent node's last report does not count. A reachable node's does, even if it is not ready.
fn reported<'a>(facts: &Facts<'a>, service: &ServiceId, node: NodeIndex) -> Option<&'a str> {
    let node = &facts.nodes[node];
    let is_reachable = matches!(node.situation, NodeSituation::Online | NodeSituation::Joining);
    let role = facts.situation.roles.get(service)?.get(node.id)?;
    is_reachable.then_some(role)
}
