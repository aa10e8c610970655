//! Init scripts and OCF agents whose results are wrong.

use super::*;
use crm_test_support::TempDir;

fn outcome(dir: &Path, operation: &Operation) -> OpOutcome {
    run(dir, operation, None).0.outcome
}

/// As in Debian's old skeleton, the last line is `:`, so it always succeeds.
const SKELETON: &str = "d=$(dirname $0); case $1 in
    start) [ -e $d/broken ] || touch $d/runs ;;
    stop) [ -e $d/broken ] || rm -f $d/runs ;;
    status) [ -e $d/runs ]; exit $(($? * 3)) ;;
esac
:";

#[test]
fn i1_an_init_script_that_always_exits_with_0_is_verified_by_its_status() {
    let dir = TempDir::new();
    let dir = dir.path();
    script(dir, "shop", SKELETON);
    let call = |action, millis| run(dir, &with_timeout("lsb:shop", action, millis), None).0;
    assert_eq!(call(Action::Start, 5000).outcome, OpOutcome::Done);
    fs::write(dir.join("broken"), "").expect("file");
    let stop = call(Action::Stop, 3000);
    assert_eq!(stop.outcome, OpOutcome::Failed { code: 0 });
    assert!(stop.reason.is_some_and(|reason| reason.contains("by its own status it runs")));
    fs::remove_file(dir.join("broken")).expect("file");
    assert_eq!(call(Action::Stop, 5000).outcome, OpOutcome::Done);
    fs::write(dir.join("broken"), "").expect("file");
    assert_eq!(call(Action::Start, 3000).outcome, OpOutcome::Failed { code: 0 });
}

/// A script without `status` exits with 0 for it too. That does not contradict its stop.
#[test]
fn an_init_script_without_a_status_is_believed() {
    let dir = TempDir::new();
    script(dir.path(), "mute", "case $1 in\nstart) ;;\nstop) ;;\nesac\nexit 0");
    let stop = with_timeout("lsb:mute", Action::Stop, 3000);
    assert_eq!(outcome(dir.path(), &stop), OpOutcome::Done);
}

/// If its package is removed or its volume is not mounted, it exits with 0 for every action.
#[test]
fn i1_an_init_script_without_its_program_is_not_believed() {
    let dir = TempDir::new();
    script(
        dir.path(),
        "shop",
        "DAEMON=/no/such/shopd\n[ -x $DAEMON ] || exit 0\ncase $1 in\nstatus) ;; esac",
    );
    for agent in ["lsb:shop", "heartbeat:shop"] {
        for (action, expected) in [
            (Action::Status, OpOutcome::Failed { code: 5 }),
            (Action::Start, OpOutcome::Failed { code: 5 }),
            (Action::Stop, OpOutcome::Done),
        ] {
            let (result, _) = run(dir.path(), &operation(agent, action), None);
            assert_eq!(result.outcome, expected, "{agent} {action:?}");
            assert!(result.reason.is_some_and(|reason| reason.contains("/no/such/shopd")));
        }
    }
}

/// If the service exits later than its stop script, the whole stop timeout is available for that.
#[test]
fn a_stop_that_ends_before_the_service_is_waited_for() {
    let dir = TempDir::new();
    let body = "d=$(dirname $0); case $1 in stop) ;; status) echo >>$d/asked; \
        [ $(wc -l <$d/asked) -le 4 ] || exit 3 ;; esac";
    script(dir.path(), "slow", body);
    let stop = with_timeout("lsb:slow", Action::Stop, 20_000);
    assert_eq!(outcome(dir.path(), &stop), OpOutcome::Done);
    let asked = fs::read_to_string(dir.path().join("asked")).expect("asked");
    assert_eq!(asked.lines().count(), 5);
}

/// A failed stop gets the node fenced, so a status that begins late must not time out for that.
#[test]
fn the_last_status_after_a_stop_has_time_to_answer() {
    let dir = TempDir::new();
    let body = "d=$(dirname $0); case $1 in stop) ;; status) \
        [ -e $d/asked ] || { touch $d/asked; exit 0; }; sleep 3; exit 3 ;; esac";
    script(dir.path(), "slow", body);
    let stop = with_timeout("lsb:slow", Action::Stop, 3000);
    assert_eq!(outcome(dir.path(), &stop), OpOutcome::Done);
}

/// For a resource never seen running here, the stop is the only evidence. An unknown status is
/// therefore polled until the timeout.
#[test]
fn a_stop_after_an_unknown_probe_waits_for_a_clear_status() {
    let dir = TempDir::new();
    script(dir.path(), "db", "case $1 in status) exit 4 ;; esac");
    let mut stop = with_timeout("lsb:db", Action::Stop, 3000);
    let begun = Instant::now();
    assert_eq!(outcome(dir.path(), &stop), OpOutcome::Done);
    let counts_at_once = begun.elapsed();
    stop.probe = true;
    let begun = Instant::now();
    assert_eq!(outcome(dir.path(), &stop), OpOutcome::Done);
    // The checks run after 0.2, 0.5 and 0.95 s, and later.
    assert!(begun.elapsed() > Duration::from_millis(900), "{counts_at_once:?}");
}

/// The shell cannot fork for `$(...)`, so it does not find what it searched for.
#[test]
fn i1_a_call_that_ran_out_of_resources_is_retried() {
    let dir = TempDir::new();
    let body = "d=$(dirname $0); echo >>$d/asked; [ $(wc -l <$d/asked) -gt 2 ] && exit 0
        echo 'Cannot fork' >&2; exit $1";
    for (agent, code) in [("lsb:shop", "3"), ("ocf:x:shop", "7")] {
        let _ = fs::remove_file(dir.path().join("asked"));
        let place = dir.path().join("resource.d/x");
        fs::create_dir_all(&place).expect("directory");
        let place = if agent.starts_with("ocf") { place } else { dir.path().to_owned() };
        let _ = fs::remove_file(place.join("asked"));
        script(&place, "shop", &format!("set {code}; {body}"));
        assert_eq!(outcome(dir.path(), &operation(agent, Action::Status)), OpOutcome::Done);
    }
    script(dir.path(), "shop", "echo 'Cannot fork'; exit 3");
    let (result, _) = run(dir.path(), &with_timeout("lsb:shop", Action::Status, 600), None);
    assert_eq!(result.outcome, OpOutcome::Failed { code: 126 });
    assert_eq!(
        result.reason.as_deref(),
        Some("it ran out of processes, memory or file descriptors")
    );
}

/// An agent finds during its start that a program is missing, and reports the same for a stop.
#[test]
fn a_stop_after_a_start_that_lacked_something_may_lack_it_too() {
    let dir = TempDir::new();
    let place = dir.path().join("resource.d/x");
    fs::create_dir_all(&place).expect("directory");
    let of = |action| outcome(dir.path(), &operation("ocf:x:web", action));
    let lacks = OpOutcome::Failed { code: 5 };
    script(&place, "web", "exit 5");
    assert_eq!(of(Action::Start), lacks);
    assert_eq!(of(Action::Status), lacks, "it was never started: that holds no later daemon up");
    assert_eq!(of(Action::Stop), OpOutcome::Done, "there is nothing to stop");
    // After a successful start, "not installed" does not prove that it is stopped.
    script(&place, "web", "exit 0");
    assert_eq!(of(Action::Start), OpOutcome::Done);
    script(&place, "web", "exit 5");
    assert_eq!(of(Action::Stop), lacks);
    // Nor does it if the status still sees it running.
    assert_eq!(of(Action::Start), lacks);
    script(&place, "web", "[ $1 = monitor ] || exit 5");
    assert_eq!(of(Action::Stop), lacks);
}

#[test]
fn an_ocf_agent_that_is_degraded_runs_and_says_why() {
    let dir = TempDir::new();
    let place = dir.path().join("resource.d/x");
    fs::create_dir_all(&place).expect("directory");
    script(&place, "disk", "echo 'one of two paths is left'; exit 190");
    let (result, _) = run(dir.path(), &operation("ocf:x:disk", Action::Status), None);
    assert_eq!(result.outcome, OpOutcome::Done);
    assert_eq!(result.attributes["degraded"], "one of two paths is left");
}
