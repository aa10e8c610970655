//! Services with `kind: everywhere`. Each is read as a group of one resource, which every node runs.

use super::Reader;
use super::groups::service_group;
use super::resource::Names;
use super::section::Section;
use crate::keys::{group, resource, service, top};
use crate::yaml_tree::{Entry, Tree, Value};
use crm_core::model::{Group, OnFail, Resource, RestartPolicy};
use crm_core::types::id::GroupId;
use crm_metadata::ClaimKind;

/// The keys of such a service besides those of a resource.
const KEYS: &[&str] = &[
    service::AGENT,
    service::KIND.name,
    service::NODES.name,
    group::RESTARTS.name,
    group::RESTART_WINDOW.name,
];
/// Keys of other services and of resources that mean nothing here.
const REFUSED: &[&str] = &[
    service::OBSERVE,
    service::ROLES,
    service::RISE.name,
    service::FALL.name,
    service::ON_STALE,
    service::MAX_LAG.name,
    service::MAX_LAG_AGE.name,
    service::SYNC.name,
    resource::NAME,
    resource::STATELESS,
];

/// Whether an entry of `services` has this kind.
pub(super) fn is_everywhere(entry: &Entry) -> bool {
    let Value::Map(keys) = &entry.value.value else { return false };
    let says = |it: &Entry| matches!(&it.value.value, Value::Scalar(kind) if kind == "everywhere");
    keys.iter().any(|it| it.key == service::KIND.name && says(it))
}

impl Reader<'_> {
    pub(super) fn everywhere_services(&mut self, top: &Section<'_>) -> Vec<Group> {
        let services = top.entry(top::SERVICES).map(|entry| &entry.value.value);
        let Some(Value::Map(services)) = services else { return Vec::new() };
        let services = services.iter().filter(|entry| is_everywhere(entry));
        services.filter_map(|entry| self.everywhere_service(entry)).collect()
    }

    fn everywhere_service(&mut self, entry: &Entry) -> Option<Group> {
        let path = format!("services/{}", entry.key);
        self.places.note(path.as_str(), &entry.key_at);
        self.valid_name(&entry.key, &entry.key_at, "a service");
        let section = Section::open(&entry.value, format!("service `{}`", entry.key), self)?;

        let nodes = self.list(&section, &path, service::NODES);
        let count = section
            .entry(group::RESTARTS.name)
            .and_then(|it| self.number(it, "a number of restarts"));
        let restart = RestartPolicy {
            count: count.unwrap_or(group::RESTARTS.default_value()),
            window: self.value(&section, group::RESTART_WINDOW),
        };
        let resource = Resource {
            id: entry.key.as_str().into(),
            ..self.resource_of_service(&section, &path)?
        };

        let group = service_group(GroupId::new(&entry.key), resource);
        Some(Group { only_preferred: !nodes.is_empty(), prefer: nodes, restart, ..group })
    }

    /// Reads `{agent: AGENT, KEYS}` like the resource `{AGENT: {KEYS}}`.
    fn resource_of_service(&mut self, section: &Section<'_>, path: &str) -> Option<Resource> {
        let agent = &section.required(service::AGENT, "agent: systemd:haproxy", self)?.value;
        let name = self.text(agent, "`agent`", "the name of an agent")?.to_owned();
        self.places.note(format!("{path}/agent"), &agent.at);

        let mut keys = Vec::new();
        for entry in section.entries.iter().filter(|it| !KEYS.contains(&it.key.as_str())) {
            if REFUSED.contains(&entry.key.as_str()) {
                let message = format!("`{}` does not apply to `kind: everywhere`", entry.key);
                self.findings.error(entry.key_at.clone(), message).help(
                    "remove it; `rise` and `fall` belong into `check`, and an external agent's parameter of this name into `params`",
                );
            } else {
                keys.push(entry.clone());
            }
        }

        let map = |entries| Tree { at: section.at.clone(), value: Value::Map(entries) };
        let tree = map(vec![Entry { key: name, key_at: agent.at.clone(), value: map(keys) }]);
        let mut resource = self.resource(&tree, path, &mut Names::default())?;
        self.agents.inspect(|agents| agents.attach_claims(&mut resource));
        if let Some(entry) =
            section.entry(resource::ON_FAIL.name).filter(|_| resource.on_fail == OnFail::Move)
        {
            self.wrong(
                &entry.value,
                "`on_fail`",
                "`restart`, `ignore` or `block`, as it cannot move",
            );
        }

        let meta = self.description(&resource.agent);
        let harm = if meta.is_some_and(|it| it.meta.never_stateless) {
            "it holds data, and two copies of it destroy them"
        } else if resource.claims().iter().any(|claim| claim.kind == Some(ClaimKind::Address)) {
            "an address must be on one node at a time"
        } else {
            return Some(resource);
        };
        self.findings
            .error(agent.at.clone(), format!("`{}` cannot run on every node", resource.agent))
            .label(harm)
            .help("make it a resource of a group");
        None
    }
}
