//! Skips, re-executes or measures the calling test.

use nix::time::{ClockId, clock_gettime};
use std::io::Write;
use std::process::Command;
use std::time::Duration;

const SKIPPED: &str = "SKIPPED ";

/// Says that the test leaves something out because `need` is missing. With `CRM_TEST_REQUIRE_ALL`
/// set, the test fails instead.
#[track_caller]
pub fn skip(need: &str) {
    let is_required = std::env::var_os("CRM_TEST_REQUIRE_ALL").is_some();
    assert!(!is_required, "this test needs {need}, and CRM_TEST_REQUIRE_ALL is set");
    show(&format!("{SKIPPED}{}: needs {need}", test_name()));
}

/// Returns `is_there`, and calls [`skip`] if it is false.
#[track_caller]
pub fn may_run(need: &str, is_there: bool) -> bool {
    if !is_there {
        skip(need);
    }
    is_there
}

/// [`may_run`] for a test that needs root.
#[track_caller]
pub fn may_run_as_root() -> bool {
    may_run("root", nix::unistd::geteuid().is_root())
}

/// [`may_run`] for a test that needs root, or a user namespace in which it can become root.
#[track_caller]
pub fn may_use_user_namespaces() -> bool {
    let mut probe = Command::new("unshare");
    probe.args(["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"]);
    let is_allowed = nix::unistd::geteuid().is_root()
        || probe.output().is_ok_and(|output| output.status.success());
    may_run("root or user namespaces", is_allowed)
}

/// Runs the calling test alone in another process, and asserts that it ran and passed there.
/// The last word of `command` must be the test program.
#[track_caller]
pub fn run_again(command: &mut Command) {
    let test = test_name();
    command.args(["--exact", &test, "--include-ignored", "--nocapture", "--test-threads=1"]);
    let output = command.output().expect("the inner run starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    let text = format!("{}{errors}", String::from_utf8_lossy(&output.stdout));
    assert!(output.status.success(), "the inner run failed:\n{text}");
    assert!(text.contains(" 1 passed"), "the inner run found no test {test}:\n{text}");
    errors.lines().filter(|line| line.starts_with(SKIPPED)).for_each(show);
}

/// The processor time that `work` takes on this thread. Waiting for a busy machine does not count.
pub fn cpu_time(work: impl FnOnce()) -> Duration {
    let now = || Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).expect("a clock"));
    let before = now();
    work();
    now() - before
}

/// The harness names each test's thread after the test.
fn test_name() -> String {
    std::thread::current().name().expect("the thread of a test").to_owned()
}

/// The harness hides what a passing test prints with `eprintln!`, but not a direct write.
fn show(line: &str) {
    let _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
}
