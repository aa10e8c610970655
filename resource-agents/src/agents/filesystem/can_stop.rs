//! Predicts whether a stop would succeed, for a mount whose users must not be killed.

use std::path::Path;

use super::identity::FoundMount;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::RecordedMount;
use super::{MountSpec, users};
use crate::agents::systemd::NOTED_UNIT;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;
use crate::shared::start_record::StartRecord;
use crate::supervised::environment_marker::VARIABLE as MARK;

/// Changes nothing. Ignores processes of the same group, which are stopped before the mount.
pub(super) fn can_stop(call: &Call, spec: &MountSpec) -> Outcome {
    let table = Table::read()?;
    let FoundMount::Ours(ours) = spec.find(&table, RecordedMount::read(call, spec).as_ref()) else {
        return Ok(());
    };
    match blocking_users(call, spec, &table, ours)? {
        None => Ok(()),
        Some(users) => Err(Failure::generic(format!(
            "{} is in use and could not be unmounted: {users}",
            spec.at.display()
        ))),
    }
}

/// Describes the users of this mount that are not stopped before it and must not be killed.
pub(super) fn blocking_users(
    call: &Call,
    spec: &MountSpec,
    table: &Table,
    mount: &Mount,
) -> Result<Option<String>, Failure> {
    let tree = table.tree(mount);
    let group = Group::of(call);
    let mut pids = users::find(&tree)?;
    pids.retain(|pid| !group.holds(*pid));
    let mut blocking_users = users::kernel_users(&tree);
    if !pids.is_empty() {
        let names = procfs::describe_all(&pids);
        match spec.steps.is_empty() {
            true => blocking_users.insert(0, format!("processes {names}")),
            false => call.channel.progress(format!(
                "a stop would terminate the users of {}: {names}",
                spec.at.display()
            )),
        }
    }
    Ok((!blocking_users.is_empty()).then(|| blocking_users.join("; ")))
}

/// Recognises the processes of a resource group.
struct Group {
    /// Prefixes of environment entries that mark processes started by the group's agents.
    entries: Vec<Vec<u8>>,
    /// The systemd units among its resources.
    units: Vec<String>,
}

impl Group {
    fn of(call: &Call) -> Group {
        let (group, instance) = (&call.context.group, &call.context.instance);
        let files = instance.split('.').next().unwrap_or_default();
        let entries = match group.is_empty() {
            true => Vec::new(),
            false => vec![format!("CRM_GROUP={group}\0"), format!("{MARK}={files}.")],
        };
        let named = std::env::var(UNITS).unwrap_or_default();
        let named = named.split(',').filter(|unit| !unit.is_empty()).map(str::to_owned);
        let of_group = format!("{group}.");
        let started = StartRecord::of_others(&call.context).into_iter();
        let started = started.filter(|(name, _)| !group.is_empty() && name.starts_with(&of_group));
        let recorded = started.filter_map(|(_, note)| note.first(NOTED_UNIT).map(str::to_owned));
        Group {
            entries: entries.into_iter().map(String::into_bytes).collect(),
            units: named.chain(recorded).collect(),
        }
    }

    fn holds(&self, pid: i32) -> bool {
        let process = Path::new("/proc").join(pid.to_string());
        let environment = procfs::read_bytes(process.join("environ")).unwrap_or_default();
        let marked = environment
            .split_inclusive(|byte| *byte == 0)
            .any(|word| self.entries.iter().any(|entry| word.starts_with(entry)));
        marked
            || procfs::read(process.join("cgroup")).is_ok_and(|text| {
                text.split(['/', '\n']).any(|part| self.units.iter().any(|unit| unit == part))
            })
    }
}

/// Optional environment variable: the group's systemd units, separated by commas.
const UNITS: &str = "CRM_UNITS";
