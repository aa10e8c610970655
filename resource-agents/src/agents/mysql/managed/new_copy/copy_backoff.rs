//! Spaces out copies that keep failing, because each one loads the primary.

use std::time::{Duration, Instant};

use crate::agents::mysql::managed::Server;
use crate::contract::{Failure, Outcome};
use crate::replicated::markers::Marker;

/// The operator's request, the number of failures, the pause in seconds and the last reason.
const FAILED: Marker = Marker("copy-failed");
const PAUSE_MAX: Duration = Duration::from_secs(3600);

struct Failures {
    count: u32,
    pause_left: Duration,
    reason: String,
}

/// `crm service rejoin` ends the pause.
fn failures(server: &Server<'_>) -> Option<Failures> {
    let text = FAILED.get(server.call)?;
    let [asked, count, pause, reason] = Vec::from_iter(text.splitn(4, '\n')).try_into().ok()?;
    let passed = FAILED.unchanged_for(server.call, &text);
    (asked == request(server)).then_some(Failures {
        count: count.parse().ok()?,
        pause_left: Duration::from_secs(pause.parse().ok()?).saturating_sub(passed),
        reason: reason.to_owned(),
    })
}

fn request<'a>(server: &'a Server<'_>) -> &'a str {
    server.call.context.roles.renew.as_deref().unwrap_or_default()
}

/// Repeats the last failure until its pause is over.
pub(super) fn check(server: &Server<'_>) -> Outcome {
    match failures(server).filter(|it| !it.pause_left.is_zero()) {
        Some(Failures { count, reason, .. }) => Err(Failure::generic(format!(
            "{reason}; after {count} failed copies it pauses, unless you {}",
            server.advice()
        ))),
        None => Ok(()),
    }
}

/// The first failure is repeated at once. The pause then doubles, from the time that a try takes.
pub(super) fn count<T>(
    server: &Server<'_>,
    copy: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (began, earlier) = (Instant::now(), failures(server).map_or(0, |it| it.count));
    copy().inspect(|_| FAILED.clear(server.call)).inspect_err(|failure| {
        let factor = 2_u32.saturating_pow(earlier) - 1;
        let pause = began.elapsed().saturating_mul(factor).min(PAUSE_MAX).as_secs();
        let text = format!("{}\n{}\n{pause}\n{failure}", request(server), earlier + 1);
        let _ = FAILED.set(server.call, &text);
    })
}
