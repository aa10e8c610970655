//! Logs refused logins at a bounded rate. A user's name is left out, because it may be a password.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct RefusedLogins(Mutex<Count>);

#[derive(Debug, Default)]
struct Count {
    logged: Option<Instant>,
    unlogged: u64,
}

impl RefusedLogins {
    /// Returns a line for the log, if one is due.
    pub(crate) fn add(&self, from: IpAddr, now: Instant) -> Option<String> {
        let mut count = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if count.logged.is_some_and(|then| now.duration_since(then) < PAUSE) {
            count.unlogged += 1;
            return None;
        }

        count.logged = Some(now);
        let line = format!("warning: refused a login from {}", from.to_canonical());
        Some(match std::mem::take(&mut count.unlogged) {
            0 => line,
            more => format!("{line}, and {more} others since the last such line"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_gets_one_line_in_ten_seconds() {
        let (refused, began) = (RefusedLogins::default(), Instant::now());
        let at = |millis| refused.add([192, 0, 2, 7].into(), began + Duration::from_millis(millis));
        let lines = Vec::from_iter((0..15_000).step_by(10).filter_map(at));
        assert!(
            matches!(&lines[..], [_, last] if last.contains("192.0.2.7, and 999")),
            "{lines:?}"
        );
    }
}
