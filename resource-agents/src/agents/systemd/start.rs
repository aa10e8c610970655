//! Start: run a systemd job, then check that the unit really runs.

use super::manager::{Manager, Unit};
use super::state::State;
use super::status::{report_start_time, settled, unknown};
use super::unit_checks::{self, Objection};
use super::unit_name::{self, RecordedUnit};
use super::{journal, processes, related_units, shutdown_order, timeouts};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::start_record::StartRecord;

pub(super) fn start(call: &Call, manager: &mut Manager, name: &str) -> Outcome {
    let unit = startable_unit(manager, name)?;
    timeouts::report(call, manager, &unit);
    shutdown_order::keep_unit(call, manager, &unit);
    let before = RecordedUnit::read(&call.context, name);
    // Wait for pending jobs, because ours would cancel a restart by another program.
    let until = Deadline::after(call.context.deadline.remaining().mul_f64(SHARE_OF_WAITING));
    manager.settle(std::slice::from_ref(&unit), until)?;
    for trigger in &before.triggers {
        let trigger = manager.unit(trigger)?;
        manager.reset_start_limit(&trigger);
        if let Err(failure) = manager.job("StartUnit", &trigger) {
            call.channel.progress(failure);
        }
    }
    let recorded = RecordedUnit { triggers: Vec::new(), ..before };
    let began = std::time::SystemTime::now();
    let explain =
        |failure| journal::explain_start(failure, &unit.name, began, call.context.deadline);
    let runs = settled(call, manager, &unit, &recorded)? == State::Runs;
    if !runs || recorded.unit.is_none() && is_older_than_mounts(call, manager, &unit) {
        // Starting an active unit does nothing, even if its processes have exited.
        let is_active = manager.text(&unit, "ActiveState")? == "active";
        // The cluster has its own limit for restarts.
        for part in related_units::parts(manager, &unit)?.iter().chain([&unit]) {
            manager.reset_start_limit(part);
        }
        let started = manager.job(if is_active { "RestartUnit" } else { "StartUnit" }, &unit);
        if started.is_err() && call.context.deadline.passed() {
            call.channel.attribute("busy", "its start job is still running");
        }
        started.map_err(explain)?;
    }
    let recorded = note(call, manager, &unit, name)?;
    match settled(call, manager, &unit, &recorded)? {
        State::Runs => {
            report_start_time(call, manager, &unit);
            Ok(())
        }
        State::Indeterminate(why) | State::Stopped(why) => {
            let result = manager.result(&unit);
            Err(explain(Failure::generic(format!(
                "{0} does not run after its start: {why} ({result}); see `systemctl status {0}`",
                unit.name
            ))))
        }
    }
}

/// A unit that was started by hand before the group's mounts works on the data below them.
fn is_older_than_mounts(call: &Call, manager: &mut Manager, unit: &Unit) -> bool {
    let started = manager.time(unit, "InactiveExitTimestampMonotonic");
    let is_older = started.is_some() && started < StartRecord::last_mount_of_group(&call.context);
    if is_older {
        call.channel
            .progress(format!("{} ran before the group's mounts; restarting it", unit.name));
    }
    is_older
}

/// Returns the unit if it can be started and monitored.
pub(super) fn startable_unit(manager: &mut Manager, name: &str) -> Result<Unit, Failure> {
    let unit = unit_name::find(manager, name, &RecordedUnit::default())?;
    let state = manager.text(&unit, "LoadState")?;
    let refused =
        unit_checks::objections(manager, &unit)?.into_iter().find(|objection| objection.refuses);
    match (state.as_str(), refused) {
        ("not-found", _) => Err(unknown(name)),
        (_, Some(Objection { what, instead, .. })) => {
            Err(Failure::configured(format!("{what}; {instead}")))
        }
        ("loaded", None) => Ok(unit),
        (other, None) => Err(Failure::installed(format!(
            "expected the unit {0} to be loaded, found it {other}; see `systemctl status {0}`",
            unit.name
        ))),
    }
}

/// Records the unit's canonical name, its cgroup, and whether the start left processes running.
fn note(
    call: &Call,
    manager: &mut Manager,
    unit: &Unit,
    name: &str,
) -> Result<RecordedUnit, Failure> {
    let groups: Vec<String> = processes::group(manager, unit).into_iter().collect();
    let mut left = manager.text(unit, "SubState")? != "exited";
    if !left && !processes::inside(&groups)?.is_empty() {
        // Do not count processes that are just about to exit.
        std::thread::sleep(ENDS_WITHIN);
        left = !processes::inside(&groups)?.is_empty();
    }
    let recorded = RecordedUnit {
        unit: Some(unit.name.clone()),
        groups,
        left_processes: Some(left && !related_units::is_umbrella(manager, unit)),
        triggers: Vec::new(),
    };
    recorded.to_note(name).write(call);
    Ok(recorded)
}

/// The share of the remaining time for waiting on pending jobs. The rest is for the start.
const SHARE_OF_WAITING: f64 = 0.5;
const ENDS_WITHIN: std::time::Duration = std::time::Duration::from_millis(300);
