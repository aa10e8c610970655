//! Recognises the processes of a resource group, which stop before its storage does.

use crate::agents::systemd::NOTED_UNIT;
use crate::contract::Call;
use crate::shared::procfs;
use crate::shared::start_record::StartRecord;
use crate::supervised::environment_marker::VARIABLE as MARK;
use std::path::Path;

pub(super) struct GroupProcesses {
    /// Prefixes of environment entries that mark processes started by the group's agents.
    entries: Vec<Vec<u8>>,
    /// The systemd units among its resources.
    units: Vec<String>,
}

impl GroupProcesses {
    pub(super) fn of(call: &Call) -> GroupProcesses {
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
        GroupProcesses {
            entries: entries.into_iter().map(String::into_bytes).collect(),
            units: named.chain(recorded).collect(),
        }
    }

    pub(super) fn holds(&self, pid: i32) -> bool {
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
