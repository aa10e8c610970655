//! How long systemd lets a unit start and stop. By default the cluster waits at least as long.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::dbus_message::Value;
use super::manager::{Manager, Unit};
use super::unit_checks::{Objection, TIMEOUT};
use super::{full_name, related_units};
use crate::contract::Call;
use crate::contract::deadline::Deadline;

/// Stands in for `infinity`, because a hung unit must not hold its group for ever.
const UNLIMITED: Duration = Duration::from_secs(15 * 60);
const LONGEST: Duration = Duration::from_secs(86_400);
/// The time allowed for killing the remaining processes and checking the result.
const MARGIN: Duration = Duration::from_secs(20);

/// systemd has acted on a timeout by this long after it.
const REACTION: Duration = Duration::from_secs(2);

/// Each action, its name in systemd's properties, and the further commands that belong to it.
const ACTIONS: [(&str, &str, [&str; 2]); 2] = [
    ("start", "Start", ["ExecStartPre", "ExecStartPost"]),
    ("stop", "Stop", ["ExecStop", "ExecStopPost"]),
];

pub(super) fn report(call: &Call, manager: &mut Manager, unit: &Unit) {
    let units = working_units(manager, unit);
    for (action, word, commands) in ACTIONS {
        let totals = units.iter().filter_map(|unit| {
            // systemd's timer begins anew for each step.
            let steps = commands.iter().filter(|it| !manager.rows(unit, it).is_empty());
            let steps = steps.fold(1, |count, _| count + 1);
            Some(limit(manager, unit, word)? * steps + MARGIN)
        });
        call.channel.attribute(
            &format!("{action}_timeout_ms"),
            totals.max().unwrap_or_default().as_millis(),
        );
    }
}

/// Whether the unit is stopping, and has asked systemd for more time (`EXTEND_TIMEOUT_USEC`), as a
/// database does while it writes its data out. No property says so, but systemd would have gone on to
/// the next step otherwise.
pub(super) fn has_extended_stop(manager: &mut Manager, unit: &Unit) -> bool {
    let since = manager.time(unit, "StateChangeTimestamp");
    let lasts = since.and_then(|since| SystemTime::now().duration_since(UNIX_EPOCH + since).ok());
    let Some((lasts, limit)) = lasts.zip(limit(manager, unit, "Stop")) else { return false };
    manager.text(unit, "ActiveState").is_ok_and(|state| state == "deactivating")
        && (limit + REACTION..limit + UNLIMITED).contains(&lasts)
}

/// Warns of a configured start or stop timeout that is shorter than the unit's own.
pub fn review_timeouts(name: &str, configured: [Option<Duration>; 2]) -> Vec<Objection> {
    let Ok(mut manager) = Manager::connect(Deadline::after(TIMEOUT)) else { return Vec::new() };
    let Ok(unit) = manager.unit(&full_name(name)) else { return Vec::new() };
    let units = working_units(&mut manager, &unit);
    let found = ACTIONS.into_iter().zip(configured).filter_map(|((action, word, _), ours)| {
        let ours = ours?;
        let theirs = units.iter().filter_map(|unit| limit(&mut manager, unit, word)).max()?;
        (ours < theirs).then(|| Objection {
            refuses: false,
            what: format!("the {action} timeout of {ours:?} cuts {} off before its Timeout{word}Sec is over", unit.name),
            instead: format!("remove `{action}` from `timeouts`, so that the unit gets {theirs:?}, or shorten the unit's own"),
        })
    });
    found.collect()
}

fn working_units(manager: &mut Manager, unit: &Unit) -> Vec<Unit> {
    match related_units::is_umbrella(manager, unit) {
        true => related_units::parts(manager, unit).unwrap_or_default(),
        false => vec![unit.clone()],
    }
}

fn limit(manager: &mut Manager, unit: &Unit, word: &str) -> Option<Duration> {
    manager.text(unit, "LoadState").ok().filter(|state| state == "loaded")?;
    match manager
        .own(unit, &format!("Timeout{word}USec"))
        .or_else(|| manager.own(unit, "TimeoutUSec"))?
    {
        // An infinite start timeout is merely the default of a oneshot unit.
        Value::Long(u64::MAX) if word == "Start" && related_units::is_oneshot(manager, unit) => {
            None
        }
        Value::Long(0 | u64::MAX) => Some(UNLIMITED),
        Value::Long(micros) => Some(Duration::from_micros(micros).min(LONGEST)),
        _ => None,
    }
}
