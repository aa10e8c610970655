//! The separate `crmd` with the built-in agents, and the kernel events that watch their resources.

use crate::support::{Machine, lives, wait_until};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::Status;
use crm_test_support::may_run_as_root;
use nix::sys::signal::Signal;
use std::fs;
use std::process::Command;

fn running(status: &Status) -> bool {
    status.groups.first().is_some_and(|group| group.phase == GroupPhase::Running)
}

fn with_groups(machine: Machine, groups: &str) -> Machine {
    let config = machine.config(groups);
    fs::write(machine.dir("etc/cluster.yaml"), config).expect("configuration");
    machine.create_cluster();
    machine
}

#[test]
fn a_process_is_kept_running_and_survives_the_daemon() {
    let machine = Machine::bare("alpha");
    let dir = machine.dir("");
    let groups = format!(
        "  g:\n    resources:\n      - process: {{command: 'echo $$ > {}/pids/p; exec sleep 1000', \
         shell: true, directory: {}, settle: 100ms, interval: 1h}}",
        dir.display(),
        dir.display()
    );
    let mut machine = with_groups(machine, &groups);
    machine.start();
    machine.wait_for("the process", running);
    wait_until("its pid", || machine.agent_pid("p").is_some());
    let first = machine.agent_pid("p").expect("a pid");
    machine.kill();
    assert!(lives(first));
    machine.start();
    machine.wait_for("the process", running);
    assert_eq!(machine.agent_pid("p"), Some(first), "adopted");
    machine.wait_for("a coordinator", |status| status.quorum);
    // The next poll is an hour away, so only the watch can notice this.
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(first), Signal::SIGKILL).expect("kill");
    wait_until("another process", || machine.agent_pid("p").is_some_and(|pid| pid != first));
    machine.wait_for("the process", running);
    let second = machine.agent_pid("p").expect("a pid");
    machine.signal(Signal::SIGTERM);
    assert_eq!(machine.ended().code(), Some(0), "{}", machine.log());
    assert!(!lives(second));
}

#[test]
fn a_mount_that_is_taken_away_is_mounted_again_at_once() {
    if !may_run_as_root() {
        return;
    }
    let mut machine = Machine::bare("alpha");
    machine.private_mounts = true;
    let at = machine.dir("mnt");
    fs::create_dir(&at).expect("directory");
    let groups = format!(
        "  g: {{resources: [filesystem: {{device: tmpfs, at: {}, type: tmpfs, interval: 1h}}]}}",
        at.display()
    );
    let mut machine = with_groups(machine, &groups);
    machine.start();
    machine.wait_for("the mount", running);
    let table = format!("/proc/{}/mountinfo", machine.pid());
    let line = || {
        let text = fs::read_to_string(&table).ok()?;
        text.lines().find(|line| line.contains("/mnt ")).map(str::to_owned)
    };
    assert!(line().is_some(), "mounted");
    // The next poll is an hour away, so only the watch can notice this.
    let status = Command::new("nsenter")
        .args(["--mount", "--target", &machine.pid().to_string(), "umount"])
        .arg(&at)
        .status();
    assert!(status.is_ok_and(|status| status.success()));
    // The kernel reuses mount ids, so only the log shows that this is a new mount.
    wait_until("the event", || machine.log().contains("resource-failed"));
    wait_until("another mount", || line().is_some());
    machine.signal(Signal::SIGTERM);
    assert_eq!(machine.ended().code(), Some(0), "{}", machine.log());
}

/// So many probes share one call, which must not overlook a process whose state file is lost.
#[test]
fn i1_among_many_processes_those_that_run_without_a_note_are_found() {
    const GROUPS: usize = 24;
    let machine = Machine::bare("alpha");
    let dir = machine.dir("");
    let group = |number: usize| {
        format!(
            "  g{number}: {{resources: [process: {{command: 'echo $$ > {}/pids/p{number}; exec sleep 1000', shell: true}}]}}\n",
            dir.display()
        )
    };
    let all_run = |status: &Status| {
        status.groups.iter().filter(|group| group.phase == GroupPhase::Running).count() == GROUPS
    };
    let mut machine = with_groups(machine, &(0..GROUPS).map(group).collect::<String>());
    machine.start();
    machine.wait_for("all processes", all_run);
    wait_until("a pid", || machine.agent_pid("p9").is_some());
    let ended = machine.agent_pid("p9").expect("a pid");
    machine.kill();
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(ended), Signal::SIGKILL).expect("kill");
    wait_until("its end", || !lives(ended));
    fs::rename(machine.dir("run/agents"), machine.dir("lost")).expect("the notes");
    machine.start();
    machine.wait_for("all processes", all_run);
    machine.signal(Signal::SIGTERM);
    assert_eq!(machine.ended().code(), Some(0), "{}", machine.log());
    assert_eq!(
        machine.log().matches("was found running here").count(),
        GROUPS - 1,
        "{}",
        machine.log()
    );
}

#[test]
fn a_daemon_needs_its_agents_to_start_and_keeps_them_when_their_file_is_removed() {
    let mut machine = Machine::bare("alpha");
    let (built, dir) = (machine.program.clone(), machine.dir(""));
    machine.program = dir.join("crmd");
    // By another process: a file that a child of this one still has open for writing cannot be executed.
    let install =
        |file| assert!(Command::new("cp").arg(file).arg(&dir).status().expect("cp").success());
    install(built.clone());
    let groups = format!(
        "  g: {{resources: [process: {{command: 'echo $$ > {}/pids/p; exec sleep 1000', shell: true, settle: 100ms, interval: 1h}}]}}",
        dir.display()
    );
    let mut machine = with_groups(machine, &groups);
    // An installed package would provide the agents.
    if !std::path::Path::new("/usr/bin/crm-agent").exists() {
        let check = machine.command().arg("--check").output().expect("crmd");
        let check = (check.status.code(), String::from_utf8_lossy(&check.stderr).into_owned());
        for (code, text) in [check, machine.refused()] {
            assert!(code == Some(1) && text.contains("built-in agents is missing"), "{text}");
        }
    }
    install(built.with_file_name("crm-agent"));
    machine.start();
    machine.wait_for("the process", running);
    wait_until("its pid", || machine.agent_pid("p").is_some());
    fs::remove_file(dir.join("crm-agent")).expect("removed");
    machine.signal(Signal::SIGTERM);
    assert_eq!(machine.ended().code(), Some(0), "{}", machine.log());
    assert!(!lives(machine.agent_pid("p").expect("a pid")), "{}", machine.log());
}
