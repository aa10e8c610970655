//! Status: checks whether the unit runs.

use super::manager::{Manager, Unit, wait_deadline};
use super::state::{self, KnownFacts, State};
use super::unit_name::{self, RecordedUnit};
use super::{journal, processes, related_units, shutdown_order, timeouts, upkeep};
use crate::contract::{Call, Failure, Outcome, Watch};

pub(super) fn status(call: &Call, manager: &mut Manager, name: &str) -> Outcome {
    let recorded = RecordedUnit::read(&call.context, name);
    let unit = unit_name::find(manager, name, &recorded)?;
    timeouts::report(call, manager, &unit);
    let had_job = has_job(manager, &unit)?;
    let mut state = settled(call, manager, &unit, &recorded)?;
    if state != State::Runs && state::is_plainly_active(manager, &unit)? {
        // A restart has begun and ended between two of the queries.
        state = State::Runs;
    }
    let is_busy = if state == State::Runs { had_job } else { has_job(manager, &unit)? };
    if is_busy {
        call.channel.attribute("busy", "systemd has a job for it");
    }

    let was_stopped_cleanly =
        recorded.unit.is_some() && manager.text(&unit, "ActiveState")? == "inactive";
    if state != State::Runs
        && was_stopped_cleanly
        && let Some(program) = upkeep::program_at_work()
    {
        call.channel.attribute("busy", format!("{program} is at work"));
        let reason = format!("{name} was stopped while {program} is at work");
        call.channel.attribute("frozen", &reason);
        return Err(Failure::generic(reason));
    }
    match state {
        State::Runs => {
            report_start_time(call, manager, &unit);
            shutdown_order::keep_unit(call, manager, &unit);
            Ok(())
        }
        State::Indeterminate(why) => Err(Failure::generic(why)),
        // The absence of a unit with this name does not prove that the processes started under the
        // name have stopped.
        State::Stopped(_) if !unit_name::is_known(manager, &unit)? => Err(unknown(name)),
        State::Stopped(why) if manager.text(&unit, "ActiveState")? == "failed" => {
            let result = manager.result(&unit);
            let name = &unit.name;
            let reason = format!("{why} ({result}); see `systemctl status {name}`");
            Err(journal::explain_exit(Failure::not_running(reason), name, call.context.deadline))
        }
        State::Stopped(why) => Err(Failure::not_running(why)),
    }
}

/// Lets the cluster notice a restart that has begun and ended between two status checks.
pub(super) fn report_start_time(call: &Call, manager: &mut Manager, unit: &Unit) {
    if let Some(time) = manager.time(unit, "InactiveExitTimestamp") {
        call.channel.attribute("unit_started_at", time.as_micros());
    }
}

/// Whether the unit has a job, or a part for which it stands.
fn has_job(manager: &mut Manager, unit: &Unit) -> Result<bool, Failure> {
    let mut found = manager.has_job(unit)?;
    if related_units::is_umbrella(manager, unit) {
        for part in related_units::parts(manager, unit)? {
            found |= manager.has_job(&part)?;
        }
    }
    Ok(found)
}

/// The state after pending jobs have finished. Another program may be restarting the unit, for
/// example after a package upgrade.
pub(super) fn settled(
    call: &Call,
    manager: &mut Manager,
    unit: &Unit,
    recorded: &RecordedUnit,
) -> Result<State, Failure> {
    let until = wait_deadline(call.context.deadline);
    call.channel.watch(Watch::Unit(unit.name.clone()));
    manager.settle(std::slice::from_ref(unit), until)?;
    if state::is_plainly_active(manager, unit)? {
        return Ok(State::Runs);
    }
    let parts = related_units::parts(manager, unit)?;
    for part in &parts {
        call.channel.watch(Watch::Unit(part.name.clone()));
    }
    manager.settle(&parts, until)?;
    let mut own = recorded.groups.clone();
    own.extend(processes::group(manager, unit));
    let of_parts: Vec<String> =
        parts.iter().filter_map(|part| processes::group(manager, part)).collect();
    let left_processes = recorded.left_processes;
    let known = KnownFacts { parts: &parts, own: &own, of_parts: &of_parts, left_processes };
    Ok(state::facts(manager, unit, known)?.state())
}

pub(super) fn unknown(name: &str) -> Failure {
    Failure::installed(format!(
        "expected a unit {name}, found none (not-found); install it, or run `systemctl daemon-reload` if it is new"
    ))
}
