//! A replica's regular check that it could take a new copy. It runs beside the status checks.

use std::time::Duration;

use super::receive::Source;
use crate::agents::mysql::managed::Server;
use crate::contract::deadline::Deadline;
use crate::copy_channel::OpenError;
use crate::shared::background_check::BackgroundCheck;

const INTERVAL: Duration = Duration::from_secs(30);
/// A fault counts when it is found twice, because a primary that stops also fails the check.
const INTERVAL_AFTER_FAULT: Duration = Duration::from_secs(3);
const SUSPECTED: &str = "suspected";

/// Why a copy from this primary would fail, as far as the last check knows.
pub(crate) fn fault(server: &Server<'_>, primary: &str) -> Option<String> {
    let check = BackgroundCheck::named(server.call, "copy-check").ok()?;
    let result = check.result().unwrap_or_default();
    let last = result.split_once('\n').filter(|(node, _)| *node == primary).map(|(_, it)| it);

    let interval = if last == Some("") { INTERVAL } else { INTERVAL_AFTER_FAULT };
    if !server.call.context.roles.urgent && (last.is_none() || !check.has_ended_within(interval)) {
        let _ = check.run(Deadline::after(Duration::ZERO), || {
            let found = match Source::examine(server, primary) {
                Ok(_) | Err(OpenError::Unanswered(_)) => String::new(),
                Err(OpenError::Failed(_)) if last.is_none_or(str::is_empty) => SUSPECTED.into(),
                Err(OpenError::Failed(why)) => why,
            };
            format!("{primary}\n{found}")
        });
    }
    let why = last.filter(|it| !it.is_empty() && *it != SUSPECTED)?;
    Some(format!("a new copy would fail: {why}"))
}
