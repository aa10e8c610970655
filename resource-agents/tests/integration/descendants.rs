//! A stop kills all descendants of a start and nothing else. Tested with real processes, with and
//! without cgroups.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::common::{Answer, Resource, isolated, sleepers, tool, wait_for};
use crm_test_support::may_run;

/// Simulates a container that cannot write to cgroups, in this test's mount namespace only.
fn without_cgroups() {
    tool("mount -t tmpfs -o ro tmpfs /sys/fs/cgroup");
}

fn has_cgroups() -> bool {
    may_run(
        "a writable cgroup v2",
        fs::read_to_string("/proc/self/mountinfo").is_ok_and(|text| {
            text.lines().any(|line| line.contains(" - cgroup2 ") && line.contains(" rw,"))
        }),
    )
}

/// The live processes that have this word among their arguments.
fn living(word: &str) -> Vec<i32> {
    let pids = fs::read_dir("/proc").expect("/proc").flatten();
    pids.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid| {
            let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            line.split(|byte| *byte == 0).any(|found| found.starts_with(word.as_bytes()))
        })
        .collect()
}

fn pid(answer: &Answer) -> i32 {
    let line = answer.lines.iter().find_map(|line| line.strip_prefix("watch process "));
    line.and_then(|pid| pid.parse().ok()).unwrap_or_else(|| panic!("no pid in {answer:#?}"))
}

/// Writes a script that all users can execute.
fn script(directory: &Path, name: &str, text: &str) -> String {
    use std::os::unix::fs::PermissionsExt;
    let path = directory.join(name);
    fs::write(&path, text).expect("script");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("mode");
    path.display().to_string()
}

/// A server that is hard to trace: it changes user, environment and session, and loses its parent.
const WAYS_OUT: [&str; 5] = [
    "su - nobody -s /bin/sh -c 'sleep 6401; true'",
    "runuser -l nobody -s /bin/sh -c 'sleep 6401; true'",
    "env -i setsid /bin/sleep 6401 & exec sleep 6402",
    "su nobody -s /bin/sh -c 'setsid env -i /bin/sleep 6401 & exit' & exec sleep 6402",
    "(env -i setsid /bin/sh -c '(/bin/sleep 6401 &) ; exit' &) ; exec sleep 6402",
];

fn stops_an_untraceable_server(directory: &Path) {
    for way in WAYS_OUT {
        let service = Resource::new("process", directory, &[("command", way), ("shell", "true")])
            .with("ready", "pgrep -fx '(/bin/)?sleep 6401'");
        service.run("start").ok();
        wait_for("the server", || !living("6401").is_empty());
        service.run("status").ok();
        let answer = service.run("stop").ok();
        assert_eq!(living("6401"), Vec::<i32>::new(), "{way}: {answer:#?}");
        service.run("status").code(7);
        // The same after a start that fails.
        let never = Resource::new("process", directory, &[("command", way), ("shell", "true")])
            .with("ready", "false")
            .timeout(Duration::from_secs(1));
        never.run("start").code(1).because("not ready in time");
        assert_eq!(living("6401"), Vec::<i32>::new(), "{way}");
    }
}

#[test]
fn i1_a_process_that_changes_user_session_and_environment_is_stopped() {
    isolated(|directory| {
        stops_an_untraceable_server(directory);
        without_cgroups();
        stops_an_untraceable_server(directory);
    });
}

/// A server like nginx: it daemonises, and overwrites its environment with a title.
const WITH_TITLES: &str = r#"use POSIX; exit if fork; setsid;
if (!fork) { $0 = "worker 6411 " . " " x 4000; sleep 99; exit }
$0 = "master 6412 " . " " x 4000;
$SIG{USR1} = sub { if (!fork) { $0 = "worker 6413 " . " " x 4000; sleep 99; exit } };
open F, ">$ARGV[0]"; print F "$$\n"; close F; sleep 1 while 1;
"#;

fn ends_workers_of_a_killed_master(directory: &Path) {
    let server = script(directory, "server.pl", WITH_TITLES);
    let file = directory.join("pid").display().to_string();
    let command = format!("perl {server} {file}");
    let service =
        Resource::new("process", directory, &[("command", &command), ("pid_file", &file)]);
    let master = pid(&service.run("start").ok());
    // One more worker, which no status check has seen.
    tool(&format!("kill -USR1 {master}"));
    wait_for("a new worker", || !living("worker 6413").is_empty());
    tool(&format!("kill -9 {master}"));
    // A dying process loses its command line before it has ended.
    wait_for("its end", || {
        let stat = fs::read_to_string(format!("/proc/{master}/stat")).unwrap_or_default();
        stat.is_empty() || stat.contains(") Z ")
    });
    service.run("status").code(1).because("left");
    service.run("start").code(1).because("stop it first");
    service.run("stop").ok();
    assert_eq!(living("worker"), Vec::<i32>::new());
    service.run("status").code(7);
}

#[test]
fn i1_workers_with_titles_end_although_their_master_was_killed() {
    isolated(|directory| {
        ends_workers_of_a_killed_master(directory);
        without_cgroups();
        ends_workers_of_a_killed_master(directory);
    });
}

/// Only the cgroup can trace a job that a service leaves long after its start, as a CGI program
/// may.
#[test]
fn i1_a_late_job_without_parent_session_and_environment_ends_with_the_stop() {
    isolated(|directory| {
        if !has_cgroups() {
            return;
        }
        let command = "trap '(env -i setsid /bin/sleep 6421 &)' USR1; while :; do sleep 0.05; done";
        let service =
            Resource::new("process", directory, &[("command", command), ("shell", "true")]);
        let main = pid(&service.run("start").ok());
        wait_for("the loop after the trap", || sleepers("0.05") > 0);
        tool(&format!("kill -USR1 {main}"));
        let leads = |pid: &i32| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            stat.split(' ').nth(5) == Some(&pid.to_string())
        };
        wait_for("the job in a session of its own", || living("6421").iter().any(leads));
        service.run("stop").ok();
        assert_eq!(living("6421"), Vec::<i32>::new());
    });
}

fn finds_the_service_without_its_record(directory: &Path, command: &str) {
    let state = directory.join("state");
    let service = Resource::new("process", directory, &[("command", command), ("shell", "true")]);
    let main = pid(&service.run("start").ok());
    wait_for("the server", || sleepers("6431") > 0);
    fs::remove_dir_all(&state).expect("lost");
    assert_eq!(pid(&service.run("status").ok()), main, "{command}");
    fs::remove_dir_all(&state).expect("lost");
    assert_eq!(pid(&service.run("start").ok()), main, "a second start starts nothing");
    assert_eq!(living("6431").len(), 1, "{command}");
    fs::remove_dir_all(&state).expect("lost");
    service.run("stop").ok();
    assert_eq!(living("6431"), Vec::<i32>::new(), "{command}");
    service.run("status").code(7);
}

#[test]
fn i1_a_service_is_found_after_its_state_directory_is_lost() {
    isolated(|directory| {
        let plain = "exec sleep 6431";
        let other_user = "su - nobody -s /bin/sh -c 'exec sleep 6431'";
        finds_the_service_without_its_record(directory, plain);
        if has_cgroups() {
            finds_the_service_without_its_record(directory, other_user);
            finds_the_service_without_its_record(directory, "exec env -i /bin/sleep 6431");
        }
        without_cgroups();
        finds_the_service_without_its_record(directory, plain);
        finds_the_service_without_its_record(directory, other_user);
    });
}

/// Several daemons may run on one machine, with groups of the same name.
#[test]
fn i1_the_service_of_another_daemon_is_neither_reported_nor_ended() {
    isolated(|directory| {
        for covered in [false, true] {
            if covered {
                without_cgroups();
            }
            let [here, there] = ["here", "there"].map(|name| {
                Resource::new("process", &directory.join(name), &[("command", "sleep 6441")])
            });
            there.run("start").ok();
            here.run("status").code(7);
            here.run("stop").ok();
            there.run("status").ok();
            here.run("start").ok();
            there.run("stop").ok();
            wait_for("the server", || sleepers("6441") > 0);
            assert_eq!(living("6441").len(), 1);
            here.run("stop").ok();
        }
    });
}

/// The agent itself is killed, as the daemon does at the timeout.
#[test]
fn i1_a_start_that_was_killed_is_ended_by_the_stop() {
    isolated(|directory| {
        for covered in [false, true] {
            if covered {
                without_cgroups();
            }
            let command = "(su - nobody -s /bin/sh -c 'setsid sleep 6451 & exit' &) ; sleep 6452";
            let slow =
                Resource::new("process", directory, &[("command", command), ("shell", "true")])
                    .with("ready", "false");
            let mut start = slow.begin("start");
            wait_for("its server", || !living("6451").is_empty());
            wait_for("a note of it", || {
                let note = fs::read_to_string(directory.join("state/group.process.process"));
                let server = living("6451").first().map(|pid| format!("child {pid} "));
                note.is_ok_and(|note| {
                    note.contains("cgroup ") || server.is_some_and(|line| note.contains(&line))
                })
            });
            start.kill().expect("kill");
            start.wait().expect("its end");
            slow.run("status");
            slow.run("stop").ok();
            assert_eq!((living("6451"), living("6452")), (vec![], vec![]));
        }
    });
}

/// This test is pid 1 of its namespace, so it must reap orphans.
fn is_reaped(pid: i32) -> bool {
    use nix::sys::wait::{WaitPidFlag, waitpid};
    let _ = waitpid(nix::unistd::Pid::from_raw(pid), Some(WaitPidFlag::WNOHANG));
    !Path::new(&format!("/proc/{pid}")).exists()
}

/// All pids of a service are reused by unrelated processes that create and leave sessions, as
/// daemons do.
#[test]
fn i1_processes_that_reuse_its_pids_are_not_killed() {
    isolated(|directory| {
        without_cgroups();
        let service = Resource::new("process", directory, &[("command", "sleep 6461")]);
        let main = pid(&service.run("start").ok());
        tool(&format!("kill -9 {main}"));
        wait_for("its end", || is_reaped(main));
        fs::write("/proc/sys/kernel/ns_last_pid", (main - 1).to_string()).expect("the next number");
        let mut command = Command::new("setsid");
        command.args(["sh", "-c", "sleep 6462 & wait"]).stdin(Stdio::null()).stdout(Stdio::null());
        let mut unrelated = command.spawn().expect("an unrelated process");
        assert_eq!(unrelated.id().cast_signed(), main, "the number is used again");
        wait_for("the unrelated process's child", || !living("6462").is_empty());
        service.run("status").code(7);
        // It leaves a session without a leader behind, as daemons do.
        unrelated.kill().expect("kill");
        unrelated.wait().expect("its end");
        service.run("status").code(7);
        service.run("stop").ok();
        assert_eq!(living("6462").len(), 1, "an unrelated process was hit");
    });
}
