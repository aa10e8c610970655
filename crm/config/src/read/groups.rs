//! `groups`: the resources that run together, their order, and their preferred nodes.

use super::Reader;
use super::resource::Names;
use super::section::Section;
use crate::keys::{group, top};
use crate::yaml_tree::{Entry, Value, shorten};
use crm_core::model::{Follow, Group, OnDiskError, Resource, RestartPolicy};
use crm_core::types::id::{GroupId, ServiceId, is_valid_name};

/// The group that runs the one resource of a service. It stays on a node whose disk has failed.
pub(super) fn service_group(id: GroupId, resource: Resource) -> Group {
    Group {
        id,
        resources: vec![resource],
        on_disk_error: OnDiskError::Stay,
        only_preferred: group::ONLY_PREFERRED.default_value(),
        failback: group::FAILBACK.default_value(),
        failback_delay: group::FAILBACK_DELAY.default_value(),
        priority: group::PRIORITY.default_value(),
        failure_expiry: group::FAILURE_EXPIRY.default_value(),
        unsafe_failover: group::UNSAFE_FAILOVER.default_value(),
        stops_on_need_failure: group::ON_NEED_FAILURE.default_value(),
        restart: RestartPolicy {
            count: group::RESTARTS.default_value(),
            window: group::RESTART_WINDOW.default_value(),
        },
        prefer: Vec::new(),
        runs_with: Vec::new(),
        avoids: Vec::new(),
        starts_after: Vec::new(),
        needs: Vec::new(),
        follow: None,
        requires: Vec::new(),
        standby_hooks: None,
        early_takeover: group::EARLY_TAKEOVER.default_value(),
    }
}

/// `requires` implies `starts_after`. Call it after the rules, whose messages name the written keys.
pub(crate) fn start_after_required(group: &mut Group) {
    for base in &group.requires {
        if !group.starts_after.contains(base) {
            group.starts_after.push(base.clone());
        }
    }
}

impl Reader<'_> {
    pub(super) fn groups(&mut self, top: &Section<'_>) -> Vec<Group> {
        let Some(entry) = top.entry(top::GROUPS) else { return Vec::new() };
        let Some(section) = Section::open(&entry.value, "`groups`".to_owned(), self) else {
            return Vec::new();
        };
        section.entries.iter().filter_map(|entry| self.group(entry)).collect()
    }

    fn group(&mut self, entry: &Entry) -> Option<Group> {
        let path = format!("groups/{}", entry.key);
        self.places.note(path.as_str(), &entry.key_at);
        self.valid_name(&entry.key, &entry.key_at, "a group");
        let section = Section::open(&entry.value, format!("group `{}`", entry.key), self)?
            .allow(group::ALL, self);
        for key in section.entries {
            self.places.note(format!("{path}/{}", key.key), &key.key_at);
        }

        if let Some(mode) = self.given(&section, group::RESET_CONNECTIONS) {
            self.reset_connections.insert(GroupId::new(&entry.key), mode);
        }
        self.planned_move(&section, &path, GroupId::new(&entry.key));
        // Only validated here. `crm verify` reads it again with `crate::outage_limits`.
        self.given(&section, group::MAX_OUTAGE);

        Some(Group {
            id: GroupId::new(&entry.key),
            prefer: self.list(&section, &path, group::PREFER),
            only_preferred: self.value(&section, group::ONLY_PREFERRED),
            failback: self.value(&section, group::FAILBACK),
            on_disk_error: self.value(&section, group::ON_DISK_ERROR),
            resources: self.resources(&section, &path),
            runs_with: self.list(&section, &path, group::RUNS_WITH),
            avoids: self.list(&section, &path, group::AVOIDS),
            starts_after: self.list(&section, &path, group::STARTS_AFTER),
            requires: self.list(&section, &path, group::REQUIRES),
            follow: self.follow(&section),
            priority: self.value(&section, group::PRIORITY),
            restart: RestartPolicy {
                count: self.value(&section, group::RESTARTS),
                window: self.value(&section, group::RESTART_WINDOW),
            },
            failure_expiry: self.value(&section, group::FAILURE_EXPIRY),
            unsafe_failover: self.value(&section, group::UNSAFE_FAILOVER),
            early_takeover: self.value(&section, group::EARLY_TAKEOVER),
            needs: self.list(&section, &path, group::NEEDS),
            standby_hooks: self.standby_hooks(&section, &path),
            stops_on_need_failure: self.value(&section, group::ON_NEED_FAILURE),
            failback_delay: self.value(&section, group::FAILBACK_DELAY),
        })
    }

    fn resources(&mut self, section: &Section<'_>, path: &str) -> Vec<Resource> {
        let example = "resources: [{vip: 192.0.2.7/24}]";
        let Some(entry) = section.required(group::RESOURCES, example, self) else {
            return Vec::new();
        };
        let Value::List(items) = &entry.value.value else {
            self.findings
                .error(entry.value.at.clone(), "`resources` must be a list")
                .label(format!("expected a list, found {}", entry.value.found()))
                .help(
                    "put `- ` before each resource: they start in this order and stop in reverse",
                );
            return Vec::new();
        };
        let mut taken = Names::default();
        let mut resources = Vec::new();
        for item in items {
            let path = format!("{path}/resources/{}", resources.len());
            resources.extend(self.resource(item, &path, &mut taken));
        }
        resources.extend(self.hooks(section, path, &mut taken));
        if items.is_empty() {
            self.wrong(&entry.value, "`resources`", "at least one resource");
        }
        resources
    }

    fn follow(&mut self, section: &Section<'_>) -> Option<Follow> {
        let otherwise = section.entry(group::OTHERWISE);
        let Some(entry) = section.entry(group::FOLLOW) else {
            if let Some(entry) = otherwise {
                self.findings
                    .error(entry.key_at.clone(), "`otherwise` without `follow`")
                    .label("no role is followed")
                    .help("add `follow: SERVICE ROLE`, or remove `otherwise`");
            }
            return None;
        };
        const EXPECTED: &str = "a service and a role, such as `pg primary`";
        let text = self.text(&entry.value, "`follow`", EXPECTED)?;
        let words: Vec<&str> = text.split_whitespace().collect();
        let [service, role] = words.as_slice() else {
            self.wrong(&entry.value, "`follow`", EXPECTED);
            return None;
        };
        let otherwise = otherwise.and_then(|entry| {
            let role = self.text(&entry.value, "`otherwise`", "a role, such as `primary`")?;
            self.role(role, entry)
        });
        Some(Follow { service: ServiceId::new(service), role: self.role(role, entry)?, otherwise })
    }

    fn role(&mut self, role: &str, entry: &Entry) -> Option<String> {
        if is_valid_name(role) {
            return Some(role.to_owned());
        }
        self.findings
            .error(entry.value.at.clone(), format!("`{}` cannot be a role", shorten(role)))
            .label("expected a word such as `primary` or `standby`");
        None
    }
}
