//! Resolves the configured name to a unit, taking into account which unit was started under it.

use std::path::Path;

use super::alias;
use super::manager::{Manager, Unit};
use crate::contract::{Context, Failure};
use crate::shared::start_record::StartRecord;

/// The facts that a start recorded about its unit.
#[derive(Debug, Clone, Default)]
pub(super) struct RecordedUnit {
    /// The canonical name of the started unit.
    pub(super) unit: Option<String>,
    /// The cgroups of its processes.
    pub(super) groups: Vec<String>,
    /// Whether the start left processes running.
    pub(super) left_processes: Option<bool>,
    /// Socket, timer and path units that a stop has stopped along with it.
    pub(super) triggers: Vec<String>,
}

impl RecordedUnit {
    pub(super) fn read(context: &Context, name: &str) -> RecordedUnit {
        // A record for another name is from an earlier definition of this resource.
        let note = StartRecord::read(context).filter(|note| note.first(ASKED) == Some(name));
        let Some(note) = note else { return RecordedUnit::default() };
        let all = |fact| note.all(fact).map(str::to_owned).collect();
        RecordedUnit {
            unit: note.first(UNIT).map(str::to_owned),
            groups: all(GROUP),
            left_processes: note.first(LEFT).map(|left| left == "yes"),
            triggers: all(TRIGGER),
        }
    }

    pub(super) fn to_note(&self, name: &str) -> StartRecord {
        let mut note = StartRecord::new().with(ASKED, name);
        for (fact, values) in [(GROUP, &self.groups), (TRIGGER, &self.triggers)] {
            for value in values {
                note = note.with(fact, value);
            }
        }
        if let Some(unit) = &self.unit {
            note = note.with(UNIT, unit);
        }
        match self.left_processes {
            Some(left) => note.with(LEFT, if left { "yes" } else { "no" }),
            None => note,
        }
    }
}

/// The unit that was started under this name, else the unit of this name, else the unit that
/// declares it as an alias.
pub(super) fn find(
    manager: &mut Manager,
    name: &str,
    recorded: &RecordedUnit,
) -> Result<Unit, Failure> {
    if let Some(started) = &recorded.unit {
        let unit = manager.unit(started)?;
        if is_known(manager, &unit)? {
            return Ok(unit);
        }
    }
    let unit = manager.unit(name)?;
    if is_known(manager, &unit)? {
        return Ok(unit);
    }
    match alias::owner(Path::new("/"), name) {
        Some(owner) => manager.unit(&owner),
        None => Ok(unit),
    }
}

/// Whether the unit exists. A unit can still run after its file was removed.
pub(super) fn is_known(manager: &mut Manager, unit: &Unit) -> Result<bool, Failure> {
    let found = manager.text(unit, "LoadState")? != "not-found";
    Ok(found || super::related_units::is_up(manager, unit)?)
}

const ASKED: &str = "asked";
pub(crate) const UNIT: &str = "unit";
const GROUP: &str = "cgroup";
const LEFT: &str = "processes";
const TRIGGER: &str = "trigger";
