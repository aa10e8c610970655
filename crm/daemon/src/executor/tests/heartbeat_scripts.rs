//! Heartbeat's `resource.d` scripts exit with 0 whatever happened, so a status check decides.

use super::*;
use crm_test_support::TempDir;

/// Like Heartbeat's `drbddisk`, this exits with 0 whatever `drbdadm` returns.
const DRBDDISK: &str = r#"res=$1; dir=$(dirname "$0")
case $2 in
    start) "$dir/drbdadm" primary "$res" ;;
    stop) "$dir/drbdadm" secondary "$res" ;;
    status)
        state=$("$dir/drbdadm" role "$res")
        case ${state%%/*} in Primary) echo running ;; Secondary) echo stopped ;; *) echo "$state" ;; esac ;;
esac
exit 0"#;

/// A stand-in for `drbdadm` that keeps one role, and fails while the file `refuses` exists.
const DRBDADM: &str = r#"dir=$(dirname "$0"); echo "$*" >>"$dir/calls"
[ "$1" = role ] && { cat "$dir/role"; exit 0; }
[ -e "$dir/refuses" ] && { cat "$dir/refuses" >&2; exit 11; }
[ "$1" = primary ] && echo Primary/Unknown >"$dir/role" || echo Secondary/Unknown >"$dir/role""#;

fn drbddisk(dir: &Path, action: Action, millis: u64) -> OpResult {
    let mut operation = with_timeout("heartbeat:drbddisk", action, millis);
    std::sync::Arc::make_mut(&mut operation.spec).args = vec!["r0".into()];
    run(dir, &operation, None).0
}

#[test]
fn a_script_that_always_exits_with_0_is_verified_by_its_status() {
    let dir = TempDir::new();
    let dir = dir.path();
    script(dir, "drbddisk", DRBDDISK);
    script(dir, "drbdadm", DRBDADM);
    fs::write(dir.join("role"), "Secondary/Unknown\n").expect("role");
    let status = || drbddisk(dir, Action::Status, 5000).outcome;
    // It runs if and only if the local role is Primary.
    assert_eq!(status(), OpOutcome::NotRunning);
    assert_eq!(drbddisk(dir, Action::Start, 5000).outcome, OpOutcome::Done);
    assert_eq!(status(), OpOutcome::Done);
    // A refusal by `drbdadm` is a failure, although the script ignores it.
    fs::write(dir.join("refuses"), "State change failed: Device is held open\n").expect("refuses");
    let stop = drbddisk(dir, Action::Stop, 3000);
    assert_eq!(stop.outcome, OpOutcome::Failed { code: 0 });
    let reason = stop.reason.unwrap_or_default();
    assert!(reason.contains("by its own status it runs"), "{reason}");
    fs::remove_file(dir.join("refuses")).expect("refuses");
    assert_eq!(drbddisk(dir, Action::Stop, 5000).outcome, OpOutcome::Done);
    fs::write(dir.join("refuses"), "Local replica is inconsistent\n").expect("refuses");
    let start = drbddisk(dir, Action::Start, 3000);
    assert_eq!(start.outcome, OpOutcome::Failed { code: 0 });
    assert!(start.reason.is_some_and(|reason| reason.contains("it does not run")));
    // A status that is neither running nor stopped proves neither a start nor a stop.
    fs::write(dir.join("role"), "Unconfigured\n").expect("role");
    assert_eq!(status(), OpOutcome::Failed { code: 0 });
    let calls = fs::read_to_string(dir.join("calls")).expect("calls");
    assert!(!calls.contains("force"), "nothing is ever forced: {calls}");
}

/// A start does not fail just because the status needs a moment to reflect it.
#[test]
fn a_status_that_lags_behind_is_waited_for() {
    let dir = TempDir::new();
    let body = "d=$(dirname $0); case $1 in start) ;; status) echo >>$d/asked; \
        [ $(wc -l <$d/asked) -gt 3 ] && echo running || echo stopped ;; esac";
    script(dir.path(), "slow", body);
    let (result, _) = run(dir.path(), &operation("heartbeat:slow", Action::Start), None);
    assert_eq!(result.outcome, OpOutcome::Done);
    // A script without a status is trusted by its exit code.
    script(dir.path(), "mute", "case $1 in start | stop) exit 0 ;; *) echo usage; exit 1 ;; esac");
    for action in [Action::Start, Action::Stop] {
        let (result, _) = run(dir.path(), &operation("heartbeat:mute", action), None);
        assert_eq!(result.outcome, OpOutcome::Done, "{action:?}");
    }
}

/// Unknown is not stopped: a status that hangs after the stop does not confirm it.
#[test]
fn a_stop_whose_status_hangs_is_not_believed() {
    let dir = TempDir::new();
    script(dir.path(), "hangs", "case $1 in stop) exit 0 ;; *) exec sleep 600 ;; esac");
    let operation = with_timeout("heartbeat:hangs", Action::Stop, 3000);
    let (result, _) = run(dir.path(), &operation, None);
    assert_eq!(result.outcome, OpOutcome::Failed { code: 0 });
    assert!(result.reason.is_some_and(|reason| reason.contains("the status timed out")));
}

/// Nor does one that could not be executed or was killed for lack of memory.
#[test]
fn a_stop_whose_status_cannot_run_is_not_believed() {
    for answer in ["exit 126", "kill -9 $$"] {
        let dir = TempDir::new();
        script(dir.path(), "mute", &format!("case $1 in stop) exit 0 ;; *) {answer} ;; esac"));
        let (result, _) =
            run(dir.path(), &with_timeout("heartbeat:mute", Action::Stop, 3000), None);
        assert_eq!(result.outcome, OpOutcome::Failed { code: 0 }, "{answer}");
        assert!(result.reason.is_some_and(|reason| reason.contains("could not be run")));
    }
}

/// Once it was seen running, a later unclear status does not make it stopped.
#[test]
fn an_unclear_status_does_not_override_running() {
    let dir = TempDir::new();
    let body = "d=$(dirname $0); case $1 in status) echo >>$d/asked; \
        [ $(wc -l <$d/asked) = 1 ] && echo running || echo what; esac";
    script(dir.path(), "odd", body);
    let (result, _) = run(dir.path(), &with_timeout("heartbeat:odd", Action::Stop, 3000), None);
    assert_eq!(result.outcome, OpOutcome::Failed { code: 0 });
    assert!(result.reason.is_some_and(|reason| reason.contains("by its own status it runs")));
    // Some scripts print nothing for a stopped service.
    let silent = body.replace("echo what", "exit 3");
    script(dir.path(), "silent", &silent.replace("asked", "again"));
    let (result, _) =
        run(dir.path(), &with_timeout("heartbeat:silent", Action::Stop, 20_000), None);
    assert_eq!(result.outcome, OpOutcome::Done, "{:?}", result.reason);
}

/// A stop that used nearly all of its timeout is verified like any other, and does not fail.
#[test]
fn a_slow_stop_is_verified_too() {
    let dir = TempDir::new();
    let body = "case $1 in stop) sleep 4.5 ;; *) sleep 2; echo stopped ;; esac";
    script(dir.path(), "slow", body);
    let (result, _) = run(dir.path(), &with_timeout("heartbeat:slow", Action::Stop, 6000), None);
    assert_eq!(result.outcome, OpOutcome::Done, "{:?}", result.reason);
}
