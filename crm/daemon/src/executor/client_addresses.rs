//! Decides which servers must listen at their group's addresses. A server that something else on
//! its node may use need not, such as the database behind a web server.

use crm_agents::metadata::ClaimKind;
use crm_collections::SortedMap;
use crm_core::data::operation::Operation;
use crm_core::model::{Cluster, Group, Resource};
use crm_core::types::id::{GroupId, ResourceId};

#[derive(Debug, Default)]
pub(crate) struct ClientAddresses(SortedMap<GroupId, (ResourceId, Vec<String>)>);

impl ClientAddresses {
    pub(crate) fn of(cluster: &Cluster) -> ClientAddresses {
        let servers = cluster.groups.iter().filter_map(|group| {
            // An address with a check is judged by that check.
            let unchecked = group.resources.iter().filter(|it| it.check.is_none());
            let claims = unchecked.flat_map(Resource::claims);
            let addresses = claims.filter(|it| it.kind == Some(ClaimKind::Address));
            let server = front_server(cluster, group)?.id.clone();
            Some((group.id.clone(), (server, addresses.map(|it| it.value).collect())))
        });
        ClientAddresses(servers.collect())
    }

    pub(crate) fn add_to(&self, operation: &mut Operation) {
        let found = self.0.get(&operation.group).filter(|(id, _)| *id == operation.resource);
        if let Some((_, addresses)) = found {
            operation.word.client_addresses.clone_from(addresses);
        }
    }
}

/// The last server of the group, if nothing else can be what the clients connect to.
fn front_server<'a>(cluster: &Cluster, group: &'a Group) -> Option<&'a Resource> {
    let claims = |resource: &Resource, kind| resource.claims().iter().any(|it| it.kind == kind);
    let mut servers = group.resources.iter().filter(|it| {
        let is_storage = it.has_copies() || claims(it, Some(ClaimKind::MountPoint));
        !(is_storage || it.is_hook() || claims(it, Some(ClaimKind::Address)))
    });
    let last = servers.next_back()?;

    // Any server may use a database. One with a directory of its own forwards to nothing else.
    let is_database = last.params.contains_key("datadir");
    let may_have_proxy = servers.any(|it| is_database || !claims(it, Some(ClaimKind::Directory)))
        || !cluster.everywhere.is_empty()
        || !group.runs_with.is_empty()
        || cluster.groups.iter().any(|other| other.runs_with.contains(&group.id));
    (!may_have_proxy).then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_nothing_else_can_use_gets_the_addresses() {
        let volume = "drbd: r0, filesystem: {device: /dev/drbd0, at: /d, type: ext4}";
        for (servers, other, expected) in [
            ("mysql: {datadir: /d/m}", "", Some("mysql")),
            ("mysql: {datadir: /d/m}, process: {command: /bin/app}", "", Some("process")),
            ("tomcat: /d/t, mysql: {datadir: /d/m}", "", None),
            ("systemd:nginx, mysql: {datadir: /d/m}", "", None),
            ("mysql: {datadir: /d/m}", ", web: {runs_with: db, resources: [systemd:nginx]}", None),
        ] {
            let text = format!(
                "cluster: x\nfencing: none\nnodes: {{a: {{links: [10.0.0.1]}}}}\n\
                 groups: {{db: {{resources: [{volume}, {servers}, vip: 10.0.0.9/24]}}{other}}}"
            );
            let found = ClientAddresses::of(&crm_config::parse(&text).expect("valid"));
            let expected = expected.map(|id| (ResourceId::new(id), vec!["10.0.0.9".to_owned()]));
            assert_eq!(found.0.get(&GroupId::new("db")), expected.as_ref(), "{servers}");
        }
    }
}
