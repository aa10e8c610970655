//! Cleaning up the calls of a previous daemon.

use super::*;
use crate::executor::testing::{call_context, operation};
use crate::executor::{CallKind, JournalEntry};
use crate::testing::script;
use crm_core::data::operation::Action;
use crm_test_support::TempDir;
use std::io::{BufRead, BufReader};
use std::process::Command;
use std::process::Stdio;

/// Both the daemon and the agent have exited, and the agent's child has cleared its environment.
#[test]
fn h15_the_session_of_a_call_is_ended_also_when_its_first_process_is_gone() {
    use std::io::{BufRead, BufReader};
    use std::process::Stdio;
    let dir = TempDir::new();
    script(dir.path(), "agent", "exit 0");
    let mut first = Command::new("setsid");
    first.args(["sh", "-c", "env -i sleep 300 & echo $!; read -r _"]);
    first.env(TOKEN, "gone.1").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut first = first.spawn().expect("child");
    let mut line = String::new();
    let said = first.stdout.take().expect("a pipe");
    BufReader::new(said).read_line(&mut line).expect("a number");
    let left = procfs::stat(line.trim().parse().expect("a number")).expect("seen");
    let left = left.expect("it sleeps");
    let begun = std::time::Instant::now();
    while procfs::read(format!("/proc/{}/comm", left.pid)).expect("its name") != "sleep\n" {
        assert!(begun.elapsed() < Duration::from_secs(20), "it clears its environment");
        std::thread::sleep(Duration::from_millis(2));
    }
    let leader = procfs::stat(first.id().cast_signed()).expect("seen").expect("it reads");
    drop(first.stdin.take());
    let _ = first.wait();
    let entry = JournalEntry {
        token: "gone.1".to_owned(),
        cgroup: None,
        leader: Some((leader.pid, leader.started)),
        what: CallKind::of(&operation("agent", Action::Start)),
    };
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    let settled = tokio::task::LocalSet::new().block_on(&runtime, async {
        let (present, _inbox) = call_context(dir.path());
        present.journal.begin(&entry).expect("begun");
        clean_up_orphaned_calls(&present).await
    });
    let lives = Process::from(left).is_alive();
    Process::from(left).kill();
    assert_eq!(settled.expect("settled").len(), 1);
    assert_eq!(left.session, leader.pid, "setsid(1) made the session");
    assert!(!lives, "it was overlooked");
}

fn begun(token: &str, action: Action) -> JournalEntry {
    JournalEntry {
        token: token.to_owned(),
        cgroup: None,
        leader: None,
        what: CallKind::of(&operation("agent", action)),
    }
}

fn run<T>(future: impl Future<Output = T>) -> T {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    runtime.block_on(future)
}

/// A process in the middle of exec has no environment that could identify it.
#[test]
fn h15_an_empty_scan_is_not_trusted_at_once() {
    // No process can be newer than this leader, so only the grace period takes time.
    let entry =
        JournalEntry { leader: Some((i32::MAX, u64::MAX)), ..begun("nobody.1", Action::Start) };
    let since = std::time::Instant::now();
    assert_eq!(run(end(&[entry])), Ok(Vec::new()));
    assert!(since.elapsed() >= EXEC_GRACE, "{:?}", since.elapsed());
}

#[test]
fn i1_what_cannot_be_seen_is_not_settled() {
    for action in [Action::Start, Action::Status] {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("runtime");
        let entry = begun("unseen.1", action);
        let ended = crm_linux::testing::without_descriptors(move || {
            let ended = runtime.block_on(end(std::slice::from_ref(&entry)));
            ended.map(|unkillable| unkillable.into_iter().map(|(_, why)| why).collect::<Vec<_>>())
        });
        let text = match (action, ended) {
            (Action::Start, Err(text)) => {
                assert!(text.contains("tries again") && !text.contains("reboot"), "{text}");
                text
            }
            (Action::Status, Ok(unkillable)) => unkillable.join("; "),
            (_, other) => panic!("{action:?}: {other:?}"),
        };
        assert!(text.contains("/proc cannot be read"), "{text}");
    }
}

/// No heartbeat is sent until all calls are cleaned up.
#[test]
fn h16_many_calls_take_no_longer_than_one() {
    let entry = |number: u64| JournalEntry {
        leader: Some((i32::MAX, u64::MAX)),
        ..begun(&format!("many.{number}"), Action::Start)
    };
    let entries: Vec<JournalEntry> = (0..400).map(entry).collect();
    let clock = nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID;
    let cpu_time = || Duration::from(clock.now().expect("the CPU time"));
    let (before, mut wakeups) = (cpu_time(), 0);
    let mut ending = std::pin::pin!(end(&entries));
    let ended = run(std::future::poll_fn(|context| {
        wakeups += 1;
        ending.as_mut().poll(context)
    }));
    assert_eq!(ended, Ok(Vec::new()));

    // All calls share the pauses of one grace period, and each scan of `/proc`. A busy machine adds
    // neither pauses nor CPU time.
    assert!(wakeups <= 10, "{wakeups} wakeups");
    let used = cpu_time() - before;
    assert!(used < EXEC_GRACE * 40, "{used:?}");
}

#[test]
fn h16_a_status_check_that_cannot_be_seen_does_not_block_start_up() {
    let entries = [begun("unseen.2", Action::Status), begun("unseen.3", Action::Status)];
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("runtime");
    let since = std::time::Instant::now();
    let unkillable = crm_linux::testing::without_descriptors(move || {
        runtime.block_on(end(&entries)).map(|unkillable| unkillable.len())
    });
    assert_eq!(unkillable, Ok(2));
    assert!(since.elapsed() < KILL_TIMEOUT, "{:?}", since.elapsed());
}

/// A status check on dead storage must not cost the node its other groups. A start is different.
#[test]
fn r17_a_status_that_hangs_keeps_no_daemon_from_starting() {
    use crate::executor::tests::DeadStorage;
    for (action, starts) in [(Action::Status, true), (Action::Start, false)] {
        let Some(storage) = DeadStorage::new() else { return };
        assert!(storage.sh("fsfreeze -f $D/at"));
        let mut hung = Command::new("sh");
        hung.args(["-c", "echo; echo x >$AT/file"]).env("AT", storage.at()).env(TOKEN, "hung.1");
        let mut hung = hung.stdout(Stdio::piped()).spawn().expect("child");
        // A shell that is still being loaded from a slow disk is in state D too.
        let said = hung.stdout.take().expect("a pipe");
        BufReader::new(said).read_line(&mut String::new()).expect("it is loaded");
        let state = format!("/proc/{}/status", hung.id());
        let begun = std::time::Instant::now();
        while !procfs::read(&state).is_ok_and(|text| text.contains("State:\tD")) {
            assert!(begun.elapsed() < Duration::from_secs(20), "it hangs");
            std::thread::sleep(Duration::from_millis(2));
        }
        let entry = JournalEntry {
            token: "hung.1".to_owned(),
            cgroup: None,
            leader: None,
            what: CallKind::of(&operation("agent", action)),
        };
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        let dir = TempDir::new();
        let (settled, open) = tokio::task::LocalSet::new().block_on(&runtime, async {
            let (present, _inbox) = call_context(dir.path());
            present.journal.begin(&entry).expect("begun");
            let settled = clean_up_orphaned_calls(&present).await;
            (settled, present.journal.open_calls().expect("journal").0.len())
        });
        assert!(storage.sh("fsfreeze -u $D/at"));
        let _ = hung.kill();
        let _ = hung.wait();
        assert_eq!((settled.is_ok(), open == 0), (starts, starts), "{action:?}: {settled:?}");
        if let Err(text) = settled {
            assert!(text.contains("reboot"), "{text}");
        }
    }
}

/// The journal holds several starts and a stop of one resource. All must be gone before the
/// resource is stopped again.
#[test]
fn h15_what_was_cut_off_is_ended_before_anything_is_called() {
    let dir = TempDir::new();
    let beside = dir.path().join("beside");
    let stops = dir.path().join("stops");
    let mut old = Command::new("sleep").arg("300").env(TOKEN, "former.4").spawn().expect("child");
    let body = format!(
        "grep -q '^State:.[^Z]' /proc/{}/status 2>/dev/null && echo yes >> {}; echo >> {}",
        old.id(),
        beside.display(),
        stops.display()
    );
    script(dir.path(), "agent", &body);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    let local = tokio::task::LocalSet::new();
    let settled = local.block_on(&runtime, async {
        let (present, _inbox) = call_context(dir.path());
        // Put the stop in the middle: the directory may be listed in any order.
        for number in 0..9 {
            let action = if number == 4 { Action::Stop } else { Action::Start };
            let entry = JournalEntry {
                token: format!("former.{number}"),
                cgroup: None,
                leader: None,
                what: CallKind::of(&operation("agent", action)),
            };
            present.journal.begin(&entry).expect("begun");
        }
        let settled = clean_up_orphaned_calls(&present).await;
        (settled, present.journal.open_calls().expect("journal").0)
    });
    let _ = old.kill();
    let _ = old.wait();
    let (events, open) = settled;
    assert_eq!(events.expect("settled").len(), 9);
    assert!(open.is_empty(), "{open:?}");
    assert_eq!(std::fs::read_to_string(&stops).expect("stopped").lines().count(), 8);
    assert!(!beside.exists(), "a stop ran beside the one that was cut off");
}

/// An exiting process loses its memory, and so its token, before its files are closed.
#[test]
fn i1_a_process_stays_part_of_its_call_until_it_has_exited() {
    let mut child = Command::new("sleep").arg("300").spawn().expect("child");
    let stat = procfs::stat(child.id().cast_signed()).expect("seen").expect("it sleeps");
    let entry =
        JournalEntry { leader: Some((i32::MAX, stat.started)), ..begun("known.1", Action::Start) };
    let mut calls = [OrphanedCall::of(&entry)];
    let found = |calls: &mut [OrphanedCall<'_>]| {
        run(scan(calls));
        calls.iter().any(|call| call.left.ours.iter().any(|found| found.pid == stat.pid))
    };
    let before = found(&mut calls);
    calls[0].known.insert((stat.pid, stat.started));
    let after = found(&mut calls);
    let _ = child.kill();
    let _ = child.wait();
    assert!(!before && after);
    assert!(!found(&mut calls), "it has ended");
}

#[test]
fn i1_without_a_cgroup_two_scans_in_a_row_must_be_empty() {
    let entry = begun("twice.1", Action::Start);
    let mut call = OrphanedCall::of(&entry);
    let mut scan = |is_populated: bool, millis: u64| {
        call.left = Leftovers { is_populated, ..Leftovers::default() };
        call.is_over(Duration::from_millis(millis))
    };
    assert!(!scan(false, 0) && !scan(false, 20), "it may be starting");
    assert!(scan(false, 60));
    assert!(!scan(true, 80) && !scan(false, 100), "the first look that finds nobody");
    assert!(scan(false, 120));
    let mut call =
        OrphanedCall { cgroup: Some(Cgroup::at("/nowhere")), ..OrphanedCall::of(&entry) };
    assert!(call.is_over(Duration::ZERO), "a cgroup knows its own");
}
