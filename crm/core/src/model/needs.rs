//! What a group can name in `needs`: a named check, or a service that runs on every node.
//!
//! Such a service is a [`Group`] of one resource in [`Cluster::everywhere`]. It has no grant and no
//! placement: each of its nodes runs a copy of its own.

use super::{Cluster, Group};
use crate::types::id::{GroupId, NodeId};
use crm_metadata::ClaimKind;

impl Cluster {
    /// The service of this name, if it has `kind: everywhere`.
    #[must_use]
    pub fn everywhere_service(&self, name: &str) -> Option<&Group> {
        self.everywhere.iter().find(|service| service.id.as_str() == name)
    }

    /// The groups, and the services that run on every node.
    pub fn all_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().chain(&self.everywhere)
    }

    /// The everywhere services, and the groups of the managed services.
    pub(crate) fn service_groups(&self) -> impl Iterator<Item = &Group> {
        self.everywhere.iter().chain(self.managed().filter_map(|it| self.group(&it.group_id())))
    }

    /// The groups that name this one in `requires`.
    pub(crate) fn requiring<'a>(&'a self, base: &'a GroupId) -> impl Iterator<Item = &'a Group> {
        self.groups.iter().filter(move |group| group.requires.contains(base))
    }

    #[must_use]
    pub fn service_group(&self, id: &GroupId) -> Option<&Group> {
        self.service_groups().find(|service| service.id == *id)
    }

    /// Whether this node is to have a copy of that everywhere or managed service.
    pub(crate) fn has_service_on(&self, id: &GroupId, node: &NodeId) -> bool {
        self.managed_by(id).is_some_and(|service| service.nodes.contains(node))
            || (self.node(node).is_some()
                && self.everywhere_service(id.as_str()).is_some_and(|it| it.may_run_on(node)))
    }

    /// The groups that follow a role of the service of this name.
    pub fn followers<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Group> {
        let groups = self.groups.iter();
        groups.filter(move |it| it.follow.as_ref().is_some_and(|it| it.service.as_str() == name))
    }

    /// The addresses that follow this role of the service. Left out are those behind which another
    /// program may answer, and those with a check of their own.
    pub(crate) fn addresses_of(&self, service: &str, role: &str) -> Vec<String> {
        let groups = self.followers(service).filter(|group| {
            group.follow.as_ref().is_some_and(|it| it.role == role)
                && group.needs.is_empty()
                && group.resources.iter().all(|it| it.is_like_an_address() || it.is_hook())
        });
        let resources = groups.flat_map(|group| &group.resources).filter(|it| it.check.is_none());
        let claims = resources.flat_map(|resource| resource.claims());
        claims.filter(|it| it.kind == Some(ClaimKind::Address)).map(|it| it.value).collect()
    }

    /// The groups that need the check or service of this name.
    pub fn dependents<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Group> {
        self.groups.iter().filter(move |group| group.needs.iter().any(|need| need == name))
    }

    /// A service that the group needs and whose `nodes` leave this node out.
    #[must_use]
    pub fn service_missing_on(&self, group: &Group, node: &NodeId) -> Option<&GroupId> {
        let mut services = group.needs.iter().filter_map(|need| self.everywhere_service(need));
        services.find(|service| !service.may_run_on(node)).map(|service| &service.id)
    }
}
