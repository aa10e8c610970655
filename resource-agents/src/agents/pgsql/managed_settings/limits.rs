//! A standby does not start with a limit such as `max_connections` below its primary's. So it keeps the primary's value
//! until the primary has restarted with the lower one.

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::standby_limits::{self, NAMES};
use crate::agents::pgsql::server::launch::Launch;
use crate::contract::deadline::Deadline;

/// In the order of [`NAMES`].
const DEFAULTS: [u64; 5] = [100, 8, 10, 0, 64];

/// Each limit with the value that the configuration gives it.
pub(super) fn configured(launch: &Launch<'_>, deadline: Deadline) -> [(&'static str, u64); 5] {
    let mut defaults = DEFAULTS.into_iter();
    NAMES.map(|name| {
        let default = defaults.next().unwrap_or(0);
        // The server also reads octal and hexadecimal numbers.
        let read = |text: &str| {
            let plain = text.parse::<u64>().ok().filter(|number| number.to_string() == text);
            plain.or_else(|| launch.value(name, deadline)?.parse().ok())
        };
        (name, launch.config.get(name).and_then(read).unwrap_or(default))
    })
}

/// The limits that this standby has to keep above their configured values, each with the primary's value.
pub(super) fn held(instance: &Instance, deadline: Deadline) -> Vec<(&'static str, u64)> {
    let Some(launch) = Launch::of(instance).ok().filter(|_| is_standby(instance)) else {
        return Vec::new();
    };
    let Ok(control) = ControlFile::read(instance, deadline) else { return Vec::new() };
    let both = configured(&launch, deadline).into_iter().zip(control.limits);
    both.filter(|((_, own), (_, primary))| own < primary)
        .map(|((name, _), (_, primary))| (name, primary))
        .collect()
}

/// True for a standby that has stopped replaying because its primary has started with higher limits.
pub(crate) fn is_cured_by_restart(session: &Session<'_>) -> bool {
    session.call.context.roles.primary.is_some()
        && is_standby(session.instance)
        && matches!(standby_limits::too_low_on_standby(session), Ok(Some(_)))
}

fn is_standby(instance: &Instance) -> bool {
    instance.datadir.join("standby.signal").exists()
}
