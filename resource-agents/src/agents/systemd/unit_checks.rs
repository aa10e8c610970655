//! Checks, before any start, whether a unit is suitable as a resource.

use std::time::Duration;

use super::manager::{Manager, Unit};
use super::{full_name, related_units, shutdown_order, unit_name};
use crate::contract::deadline::Deadline;
use crate::contract::{Exit, Failure};

/// A problem with using a unit as a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objection {
    /// True for an error, false for a warning.
    pub refuses: bool,
    /// What was found.
    pub what: String,
    /// The recommended alternative.
    pub instead: String,
}

/// Checks a unit with the local systemd. Returns `None` if systemd does not answer.
pub fn review(name: &str) -> Option<Vec<Objection>> {
    let name = full_name(name);
    let mut manager = Manager::connect(Deadline::after(TIMEOUT)).ok()?;
    match find_objections(&mut manager, &name) {
        Ok(objections) => Some(objections),
        Err(Failure { exit: Exit::Configured, reason, .. }) => {
            let instead = "a template needs an instance, as in `name@instance`".to_owned();
            Some(vec![Objection { refuses: true, what: reason, instead }])
        }
        Err(_) => None,
    }
}

fn find_objections(manager: &mut Manager, name: &str) -> Result<Vec<Objection>, Failure> {
    let unit = unit_name::find(manager, name, &unit_name::RecordedUnit::default())?;
    if !unit_name::is_known(manager, &unit)? {
        return Ok(vec![Objection {
            refuses: false,
            what: format!("systemd knows no unit {name} on this machine"),
            instead: "a node without it cannot run this group".to_owned(),
        }]);
    }
    let mut found = objections(manager, &unit)?;
    if let Some(other) = shutdown_order::obstacle(manager, &unit)? {
        found.push(Objection {
            refuses: false,
            what: format!(
                "at a shutdown systemd stops {name} before the cluster can stop its group in order"
            ),
            instead: format!("take `After={other}` out of the unit"),
        });
    }
    if unit.name != name {
        found.push(Objection {
            refuses: false,
            what: format!("{name} is an alias of {}", unit.name),
            instead: format!("write `systemd:{}`", short(&unit.name)),
        });
    }
    Ok(found)
}

/// The problems with a unit that exists.
pub(super) fn objections(manager: &mut Manager, unit: &Unit) -> Result<Vec<Objection>, Failure> {
    let name = &unit.name;
    let mut found = Vec::new();
    let mut refuse = |what: String, instead: String| {
        found.push(Objection { refuses: true, what, instead });
    };
    if manager.text(unit, "LoadState")? == "masked" {
        refuse(
            format!("{name} is masked and cannot be started"),
            format!("`systemctl unmask {name}`, and disable it instead: then only crm starts it"),
        );
        return Ok(found);
    }
    for upholder in related_units::upholders(manager, unit)? {
        refuse(
            format!("systemd starts {name} again whenever it ends, for {upholder}"),
            format!("take `Upholds={name}` out of {upholder}"),
        );
    }
    if related_units::is_umbrella(manager, unit) && related_units::parts(manager, unit)?.is_empty()
    {
        let what = format!("{name} runs nothing itself");
        let shared = related_units::shared(manager, unit)?;
        let parts = manager.related(unit, &["ConsistsOf"])?;
        if let Some((part, other)) = shared.first() {
            refuse(
                format!("{what}, and {part}, which it starts, is started by {other} as well"),
                format!("write `systemd:{}`, and disable it", short(part)),
            );
        } else if let Some(part) = parts.first() {
            refuse(
                format!("{what}, and does not start {part}"),
                format!("write `systemd:{}`", short(part)),
            );
        } else {
            refuse(
                format!("{what}, and starts nothing on this machine"),
                "name the unit that runs".to_owned(),
            );
        }
    }
    Ok(found)
}

fn short(unit: &str) -> &str {
    unit.strip_suffix(".service").unwrap_or(unit)
}

pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
