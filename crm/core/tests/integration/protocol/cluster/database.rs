//! The agent of a managed service, and a database to which no client writes.

use super::Lab;
use crm_collections::SortedSet;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation, RoleOrder};
use crm_core::types::id::{NodeId, Stamp};

/// Where every log ends, unless a test changes it.
const POSITION: &str = "0/100";

/// One machine's copy of the database.
#[derive(Clone, Default)]
pub(crate) struct Database {
    /// `None`: the data are those of a primary.
    follows: Option<NodeId>,
    /// The standbys for which commits wait.
    pub(crate) awaits: SortedSet<NodeId>,
    /// The last request for a new copy that was carried out.
    pub(crate) renewed: Option<Stamp>,
    /// How often the server was started.
    pub(crate) starts: u32,
    pub(crate) end: Option<&'static str>,
    /// What the primary knows this standby to have.
    pub(crate) flushed: Option<&'static str>,
    /// The last record of a primary that has stopped cleanly.
    pub(crate) last_record: Option<&'static str>,
    /// The system identifier, if a test has changed it.
    pub(crate) system: Option<&'static str>,
    /// The timeline, and where it began, if a test has changed it.
    pub(crate) timeline: Option<(&'static str, &'static str)>,
    /// A promotion has no effect.
    pub(crate) stays_standby: bool,
}

impl Lab {
    /// The machines on which the server takes writes.
    pub(crate) fn primaries(&self, service: &str) -> Vec<String> {
        let writes = |name: &String| self.machines[&NodeId::new(name)].database.follows.is_none();
        self.holders(service).into_iter().filter(writes).collect()
    }

    pub(super) fn call_database(
        &mut self,
        name: &NodeId,
        op: &Operation,
        roles: &RoleOrder,
    ) -> OpResult {
        let service = op.group.as_str();
        let source_end = roles.primary.as_ref().and_then(|node| self.machines[node].database.end);
        let source_system =
            roles.primary.as_ref().and_then(|node| self.machines[node].database.system);
        let machine = self.machines.get_mut(name).expect("a machine");
        let database = &mut machine.database;
        match op.action {
            Action::Start if self.refuses.contains(name) => {
                return OpResult::of(OpOutcome::Failed { code: 1 });
            }
            Action::Start => {
                database.starts += u32::from(machine.running.insert(service.to_owned()));
                if roles.primary.as_ref() != Some(name) {
                    database.follows.clone_from(&roles.primary);
                    database.end = roles.renew.map_or(database.end, |_| source_end);
                    database.system = roles.renew.map_or(database.system, |_| source_system);
                    database.renewed = roles.renew.or(database.renewed);
                }
            }
            Action::Promote if database.stays_standby => {}
            Action::Promote => (database.follows, database.awaits) = (None, roles.sync.clone()),
            Action::Sync => database.awaits.clone_from(&roles.sync),
            Action::Stop | Action::Demote => drop(machine.running.remove(service)),
            Action::Status => {}
        }
        let primaries = self.primaries(service);
        if primaries.len() > 1 {
            self.twice.push(format!("{} {service} on {primaries:?}", self.now));
        }
        self.look_at_database(name, service)
    }

    fn look_at_database(&self, name: &NodeId, service: &str) -> OpResult {
        let database = &self.machines[name].database;
        let runs = |node: &NodeId| self.machines[node].running.contains(service);
        let source = |node: &NodeId| {
            self.machines[node].database.follows.as_ref().filter(|from| runs(node) && runs(from))
        };
        let standbys = self.machines.keys().filter(|node| source(node) == Some(name));
        let flushed = |node: &NodeId| self.machines[node].database.flushed.unwrap_or(POSITION);
        let standbys: Vec<_> = standbys.map(|node| format!("{node}={}", flushed(node))).collect();
        let awaits: Vec<_> = database.awaits.iter().map(NodeId::as_str).collect();
        let (timeline, fork) = database.timeline.unwrap_or(("1", ""));
        let attributes = [
            ("data", if database.follows.is_some() { "standby" } else { "primary" }),
            ("system", database.system.unwrap_or("1")),
            ("timeline", timeline),
            ("fork", fork),
            ("settings", "checked"),
            ("position", database.end.unwrap_or(POSITION)),
            ("end", database.end.unwrap_or(POSITION)),
            ("stopped_at", database.last_record.filter(|_| !runs(name)).unwrap_or_default()),
            ("streams", if source(name).is_some() { "yes" } else { "no" }),
            ("standbys", &standbys.join(" ")),
            ("awaits", &awaits.join(" ")),
            ("renewed", &database.renewed.unwrap_or_default().to_string()),
        ];
        OpResult {
            attributes: attributes.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            ..OpResult::of(if runs(name) { OpOutcome::Done } else { OpOutcome::NotRunning })
        }
    }
}
