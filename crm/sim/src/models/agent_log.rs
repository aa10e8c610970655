//! The calls of the simulated agents, as the random operator's judge needs them.

use crate::models::agents::{Key, State};
use crate::queue::Seat;
use crate::world::World;
use crm_collections::SortedMap;
use crm_core::data::operation::{Action, Operation};
use crm_core::data::replication;
use crm_core::types::id::ResourceId;

/// The nodes of a cluster whose calls are logged, by seat. The random operator sometimes removes
/// the last node and adds it again. A pair has only the first two.
pub const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

/// The resource numbers under which the log shows the two roles of the database's server.
pub const PRIMARY: u64 = 9000;
pub const STANDBY: u64 = 9001;

/// A resource on a node, as its agent knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub node: String,
    pub resource: u64,
    pub version: u64,
}

/// A start, or the stop of something that ran.
#[derive(Clone, Debug)]
pub struct Call {
    pub starts: bool,
    /// The call is a start that the configuration makes fail.
    pub fails: bool,
    /// The call is a start that has not completed. The stop after it is not listed.
    pub is_incomplete: bool,
    pub instance: Instance,
    /// The nodes with other instances of the resource at that moment.
    pub others: Vec<String>,
}

/// What the agents would write into their logs.
#[derive(Clone, Debug, Default)]
pub struct AgentLog {
    instances: SortedMap<(Seat, Key), Instance>,
    calls: Vec<Call>,
    /// The number of each init script, under every name that it has had.
    scripts: SortedMap<ResourceId, u64>,
}

impl World {
    /// Notes a call that is about to begin. Returns whether it is to fail.
    pub(crate) fn log_call(&mut self, seat: Seat, operation: &Operation) -> bool {
        let is_server = operation.word.roles.is_some();
        let Some(log) = self.agent_log.as_mut().filter(|_| !is_server) else { return false };
        let (spec, key) = (&operation.spec, (operation.group.clone(), operation.resource.clone()));
        let number = |name: &str| spec.params.get(name).and_then(|it| it.parse::<u64>().ok());
        let script = spec.agent.to_string().strip_prefix("lsb:r").and_then(|id| id.parse().ok());
        let instance = Instance {
            node: NODES[seat].to_owned(),
            resource: script.or(number("id")).or(number_of(&key.1)).unwrap_or_default(),
            version: number("version").unwrap_or_default(),
        };

        // An init script finds its process under whatever name it is called.
        log.scripts.extend(script.map(|number| (key.1.clone(), number)));
        let agents = &mut self.machines[seat].agents;
        let aliases = log.instances.extract_if(.., |_, it| script.is_some() && *it == instance);
        if let Some(((_, alias), _)) = aliases.last() {
            agents.rename(&alias, &key);
            log.instances.insert((seat, key.clone()), instance.clone());
        }

        let (starts, at) = (operation.action == Action::Start, (seat, key));
        let fails =
            starts && spec.params.get("fails").is_some_and(|on| on == "all" || on == NODES[seat]);
        let state = |(seat, key): &(Seat, Key)| self.machines[*seat].agents.state(key);
        log.instances.retain(|at, _| state(at).holds());
        if starts || (operation.action == Action::Stop && state(&at) == State::Running) {
            let instance = log.instances.entry(at.clone()).or_insert(instance).clone();
            let others = log.instances.iter().filter(|(other, it)| {
                **other != at
                    && it.resource == instance.resource
                    && (starts || state(other) == State::Running)
            });
            let others = others.map(|(_, it)| it.node.clone()).collect();
            log.calls.push(Call { starts, fails, is_incomplete: fails, instance, others });
        } else if operation.action == Action::Stop
            && let Some(last) = log.calls.iter_mut().rfind(|it| it.instance == instance)
        {
            last.is_incomplete = last.starts;
        }
        fails
    }

    /// Notes the effect of a call on the database's server. A promotion stops nothing.
    pub(crate) fn log_role(&mut self, seat: Seat, before: Option<&str>, after: Option<&str>) {
        let Some(log) = self.agent_log.as_mut().filter(|_| before != after) else { return };
        let call = |role| Call {
            starts: after.is_some(),
            fails: false,
            is_incomplete: false,
            instance: server(seat, role),
            others: Vec::new(),
        };
        log.calls.extend(after.or(before).map(call));
    }

    pub(crate) fn is_script(&self, resource: &ResourceId) -> bool {
        self.agent_log.as_ref().is_some_and(|log| log.scripts.contains_key(resource))
    }

    /// The name under which an init script was last called. Its check reaches it under any name.
    pub(crate) fn present_name(&self, seat: Seat, key: Key) -> Key {
        let Some(log) = &self.agent_log else { return key };
        let number = log.scripts.get(&key.1);
        let mut here = log.instances.iter().filter(|((at, _), _)| *at == seat);
        here.find(|(_, it)| Some(&it.resource) == number).map_or(key, |((_, name), _)| name.clone())
    }

    pub fn running_instances(&self) -> Vec<Instance> {
        let logged = self.agent_log.iter().flat_map(|log| &log.instances);
        let working = logged.filter(|((seat, key), _)| self.works(*seat, key));
        let servers = (0..self.machines.len())
            .filter_map(|seat| Some(server(seat, self.databases.first()?.role(seat)?)));
        working.map(|(_, it)| it.clone()).chain(servers).collect()
    }

    pub fn stale_instances(&self) -> Vec<Instance> {
        let disks = self.mirrors.stale_copies().filter_map(|(id, seat)| {
            Some(Instance { node: NODES[seat].to_owned(), resource: number_of(id)?, version: 0 })
        });
        let is_stale = |seat: &Seat| self.databases.iter().any(|it| !it.is_current(*seat));
        let servers = (0..self.machines.len())
            .filter(is_stale)
            .map(|seat| server(seat, replication::PRIMARY));
        disks.chain(servers).collect()
    }
}

impl AgentLog {
    pub fn take_calls(&mut self) -> Vec<Call> {
        std::mem::take(&mut self.calls)
    }

    pub fn count(&self) -> usize {
        self.calls.len()
    }
}

fn number_of(resource: &ResourceId) -> Option<u64> {
    resource.as_str().strip_prefix('r')?.parse().ok()
}

fn server(seat: Seat, role: &str) -> Instance {
    let resource = if role == replication::PRIMARY { PRIMARY } else { STANDBY };
    Instance { node: NODES[seat].to_owned(), resource, version: 0 }
}
