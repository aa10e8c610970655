//! A configuration as the random operator sees it, and its text.

use super::{Instance, NODES, Setup};
use std::fmt::Write;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Draft {
    pub(super) setup: Setup,
    pub(super) lacks_last_node: bool,
    pub(super) groups: Vec<Unit>,
    pub(super) services: Vec<Unit>,
    /// The primary of a managed service, which is placed like a group.
    pub(super) database: Option<Unit>,
    /// Counts the edits that restart its servers.
    pub(super) database_version: u64,
}

/// A group or a service. Constraints refer to `id`, which survives a rename.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Unit {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) resources: Vec<Resource>,
    pub(super) prefer: Vec<&'static str>,
    pub(super) only_preferred: bool,
    pub(super) fails_back: bool,
    pub(super) ties: Vec<(Tie, u64)>,
    pub(super) follows: Option<Role>,
    pub(super) needs_uplink: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Primary,
    /// The primary stands in while there is no standby.
    Standby,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tie {
    RunsWith,
    StartsAfter,
    Requires,
    Avoids,
    Needs,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Resource {
    /// The same through every edit. To the cluster it is a parameter like any other.
    pub(super) id: u64,
    pub(super) version: u64,
    /// The node on which its start fails, or `all`.
    pub(super) fails_on: Option<&'static str>,
    pub(super) agent: Agent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Agent {
    /// An OCF agent. It is the only one with parameters.
    Step,
    /// An init script does not depend on its group's name.
    Script,
    /// A replicated disk.
    Disk,
}

impl Unit {
    pub(super) fn is_broken(&self) -> bool {
        self.resources.iter().any(|resource| resource.fails_on.is_some())
    }

    pub(super) fn has(&self, instance: &Instance) -> bool {
        self.resources.iter().any(|resource| resource.id == instance.resource)
    }

    pub(super) fn shares_a_resource(&self, other: &Unit) -> bool {
        self.resources.iter().any(|own| other.resources.iter().any(|it| it.id == own.id))
    }

    pub(super) fn fails_on(&self, node: &str) -> bool {
        self.resources.iter().any(|it| it.fails_on.is_some_and(|on| on == "all" || on == node))
    }

    pub(super) fn may_run_on(&self, node: &str) -> bool {
        !self.only_preferred || self.prefer.contains(&node)
    }
}

impl Resource {
    pub(super) fn new(id: u64, agent: Agent) -> Resource {
        Resource { id, version: 0, fails_on: None, agent }
    }

    /// Its agent, and its settings.
    fn text(&self) -> (String, String) {
        let Resource { id, version, .. } = self;
        let fails = self.fails_on.unwrap_or("nowhere");
        match self.agent {
            Agent::Script => (format!("lsb:r{id}"), "interval: 20s".to_owned()),
            Agent::Disk => ("drbd".to_owned(), format!("interval: 20s, drbd_resource: r{id}")),
            Agent::Step => (
                "ocf:rehearsal:step".to_owned(),
                format!("interval: 20s, params: {{id: {id}, version: {version}, fails: {fails}}}"),
            ),
        }
    }
}

impl Draft {
    pub(super) fn nodes(&self) -> &'static [&'static str] {
        &NODES[..NODES.len() - usize::from(self.lacks_last_node)]
    }

    pub(super) fn units(&self) -> impl Iterator<Item = &Unit> {
        self.placed().chain(&self.services)
    }

    /// Makes every start succeed.
    pub(super) fn repair(&mut self) {
        let units = self.groups.iter_mut().chain(&mut self.services);
        units.flat_map(|unit| &mut unit.resources).for_each(|it| it.fails_on = None);
    }

    /// All that runs on one node.
    pub(super) fn placed(&self) -> impl Iterator<Item = &Unit> {
        self.groups.iter().chain(&self.database)
    }

    pub(super) fn unit(&self, id: u64) -> Option<&Unit> {
        self.units().find(|unit| unit.id == id)
    }

    /// Each group with each base that it requires.
    pub(super) fn requirements(&self) -> impl Iterator<Item = (&Unit, &Unit)> {
        self.groups.iter().flat_map(|group| {
            let bases =
                self.groups.iter().filter(|it| group.ties.contains(&(Tie::Requires, it.id)));
            bases.map(move |base| (group, base))
        })
    }

    /// The sections `services` and `groups`.
    pub(super) fn text(&self) -> String {
        let has_services = !self.services.is_empty() || self.database.is_some();
        let mut text = String::from(if has_services { "services:\n" } else { "" });
        if let Some(database) = &self.database {
            self.write_database(database, &mut text);
        }
        for service in &self.services {
            let (agent, mut settings) = service.resources[0].text();
            if self.setup == Setup::Proxy {
                settings += ", check: {tcp: \"127.0.0.1:80\", interval: 500ms, timeout: 200ms}";
            }
            if service.only_preferred {
                let _ = write!(settings, ", nodes: [{}]", service.prefer.join(", "));
            }
            let _ = writeln!(
                text,
                "  {}: {{kind: everywhere, agent: \"{agent}\", {settings}}}",
                service.name
            );
        }

        text += if self.groups.is_empty() { "groups: {}\n" } else { "groups:\n" };
        for group in &self.groups {
            self.write_group(group, &mut text);
        }
        text
    }

    fn write_database(&self, database: &Unit, text: &mut String) {
        let version = self.database_version;
        let _ = write!(text, "  pg: {{agent: pgsql, datadir: /srv/pg, bindir: /opt/pg{version}");
        if !database.prefer.is_empty() {
            let _ = write!(text, ", prefer: [{}]", database.prefer.join(", "));
        }
        *text +=
            if database.fails_back { ", failback: auto, failback_delay: 0s}\n" } else { "}\n" };
    }

    fn write_group(&self, group: &Unit, text: &mut String) {
        let _ = writeln!(text, "  {}:", group.name);
        *text += match group.follows {
            Some(Role::Primary) => "    follow: pg primary\n",
            Some(Role::Standby) => "    follow: pg standby\n    otherwise: primary\n",
            None => "",
        };
        if !group.prefer.is_empty() {
            let _ = writeln!(text, "    prefer: [{}]", group.prefer.join(", "));
        }
        *text += if group.only_preferred { "    only_preferred: true\n" } else { "" };
        *text += if group.fails_back { "    failback: auto\n    failback_delay: 0s\n" } else { "" };

        let keys = [
            (Tie::RunsWith, "runs_with"),
            (Tie::StartsAfter, "starts_after"),
            (Tie::Requires, "requires"),
            (Tie::Avoids, "avoids"),
            (Tie::Needs, "needs"),
        ];
        for (tie, key) in keys {
            let others = self.units().filter(|other| group.ties.contains(&(tie, other.id)));
            let mut names: Vec<&str> = others.map(|other| other.name.as_str()).collect();
            names.extend((tie == Tie::Needs && group.needs_uplink).then_some("uplink"));
            if !names.is_empty() {
                let _ = writeln!(text, "    {key}: [{}]", names.join(", "));
            }
        }

        *text += "    resources:\n";
        for resource in &group.resources {
            let (agent, mut settings) = resource.text();
            settings += if self.setup == Setup::Proxy { ", stateless: true" } else { "" };
            let _ = writeln!(text, "      - {agent}: {{name: r{}, {settings}}}", resource.id);
        }
    }
}
