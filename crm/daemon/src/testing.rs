//! Helpers shared by the unit tests.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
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

/// Writes an executable shell script.
pub(crate) fn script(dir: &Path, name: &str, body: &str) {
    let file = dir.join(name);
    // Write the file from a separate process. If this one had it open while another thread forked,
    // executing it would fail with ETXTBSY.
    let status = std::process::Command::new("/bin/sh")
        .args(["-c", r#"printf '%s' "$2" > "$1" && chmod 755 "$1""#, "sh"])
        .arg(&file)
        .arg(format!("#!/bin/sh\n{body}\n"))
        .status();
    assert!(status.is_ok_and(|status| status.success()));
    assert!(file.metadata().is_ok_and(|meta| meta.permissions().mode() & 0o111 != 0));
}
