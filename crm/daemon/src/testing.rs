//! Helpers shared by the unit tests.

use std::time::{Duration, Instant};

/// Yields to the other tasks of this thread until `holds` returns true.
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let begun = Instant::now();
    loop {
        tokio::time::sleep(Duration::from_millis(1)).await;
        if holds() {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "{what}");
    }
}
