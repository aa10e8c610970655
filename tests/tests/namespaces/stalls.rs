//! Servers and shared disks that stop answering for a while. All times are the defaults.

use super::support::{TWO, WEB, bring_home, patient, pids, say, with_device};
use crm_tests::namespaces::{Disk, Laboratory, Options};
use crm_tests::postgresql::Pair;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(200);
const SERVER: &str = env!("CARGO_BIN_EXE_lab-web");
/// The events with which a disruption begins.
const DISRUPTIONS: [&str; 3] = ["resource-failed", "cannot-run-now", "standby-stopping"];

fn shell(lab: &Laboratory, node: &str, script: &str) {
    let done = lab.node(node).run("sh", &["-ec", &format!("PATH=$PATH:/usr/sbin:/sbin; {script}")]);
    assert_eq!(done.code, 0, "{script}: {}", done.stderr);
}

fn wait_frozen(lab: &Laboratory, group: &str, is_frozen: bool) {
    lab.wait(&format!("frozen: {is_frozen}"), LIMIT, |lab| {
        let groups = lab.node("beta").status().groups;
        groups.iter().any(|it| it.id.as_str() == group && it.frozen.is_some() == is_frozen)
    });
}

fn disruptions(lab: &Laboratory) -> usize {
    let logs = TWO.iter().map(|node| lab.node(node).log()).collect::<String>();
    DISRUPTIONS.iter().map(|kind| logs.matches(kind).count()).sum()
}

/// The stall is reported, and nothing else comes of it. `begin` returns what ends it.
fn outlasts<End: FnOnce()>(lab: &Laboratory, group: &str, secs: u64, begin: impl FnOnce() -> End) {
    let before = disruptions(lab);
    let end = begin();
    let began = Instant::now();
    wait_frozen(lab, group, true);
    say(format!("{group}: reported after {:.1?}", began.elapsed()));
    assert!(began.elapsed() < Duration::from_secs(20), "the report is late\n{}", lab.logs());
    lab.wait("the stall ends", LIMIT, |_| began.elapsed() >= Duration::from_secs(secs));
    end();
    wait_frozen(lab, group, false);
    assert_eq!(disruptions(lab), before, "{}", lab.logs());
    assert_eq!(lab.place(group), Some(("alpha".to_owned(), true)));
}

/// Checks how many seconds it takes until the condition holds.
fn takes(lab: &Laboratory, what: &str, seconds: [u64; 2], met: impl FnMut(&Laboratory) -> bool) {
    let began = Instant::now();
    lab.wait(what, LIMIT, met);
    let took = began.elapsed();
    say(format!("{what} after {took:.1?}"));
    assert!((seconds[0]..seconds[1]).contains(&took.as_secs()), "{what}\n{}", lab.logs());
}

fn web_pair() -> Laboratory {
    let check = "check: {http: 'http://127.0.0.1/'}";
    let resource = format!("process: {{command: '{SERVER} 0.0.0.0:80', {check}}}");
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let group = format!("  web: {{prefer: alpha, resources: [{resource}, vip: {WEB}/24]}}\n");
    lab.found(&patient(&with_device(&lab, &group)));
    bring_home(&lab, "web", "alpha");
    lab
}

/// Stops the processes, and returns what continues them.
fn suspend<'a>(lab: &'a Laboratory, node: &'a str, program: &'a str) -> impl FnOnce() + use<'a> {
    shell(lab, node, &format!("pkill -STOP -x {program}"));
    move || shell(lab, node, &format!("pkill -CONT -x {program}"))
}

fn is_replaced(lab: &Laboratory, program: &str) -> impl Fn(&Laboratory) -> bool + use<> {
    let (old, program) = (pids(lab, "alpha", program), program.to_owned());
    move |lab| {
        let new = pids(lab, "alpha", &program);
        !new.is_empty() && new.iter().all(|pid| !old.contains(pid))
    }
}

fn mariadb_pair() -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let install = "mount -t tmpfs data /mnt; \
        printf '[mysqld]\\ninnodb_log_file_size=8M\\n' >/mnt/cnf; \
        TMPDIR=/mnt mariadb-install-db --defaults-file=/mnt/cnf --user=mysql --datadir=/mnt/db";
    shell(&lab, "alpha", install);
    let server = "mysql: {datadir: /mnt/db, config: /mnt/cnf, interval: 1s}";
    let group = format!("  db: {{prefer: alpha, resources: [{server}]}}\n");
    lab.found(&patient(&with_device(&lab, &group)));
    lab.wait_running("db", "alpha");
    lab
}

#[test]
#[ignore = "needs mariadb-server: tests/run stalls"]
fn a_silent_server_is_reported_and_restarted_at_once_if_it_exits() {
    let lab = mariadb_pair();
    outlasts(&lab, "db", 12, || suspend(&lab, "alpha", "mariadbd"));

    let is_new = is_replaced(&lab, "mariadbd");
    drop(suspend(&lab, "alpha", "mariadbd"));
    wait_frozen(&lab, "db", true);
    shell(&lab, "alpha", "pkill -KILL -x mariadbd");
    takes(&lab, "a server that has exited is restarted", [0, 10], is_new);
}

#[test]
#[ignore = "long: needs mariadb-server; tests/run stalls"]
fn mariadb_is_restarted_when_it_hangs_but_not_when_it_stalls() {
    let lab = mariadb_pair();
    outlasts(&lab, "db", 28, || suspend(&lab, "alpha", "mariadbd"));

    let is_new = is_replaced(&lab, "mariadbd");
    drop(suspend(&lab, "alpha", "mariadbd"));
    takes(&lab, "a hung server is restarted", [30, 45], is_new);
}

#[test]
#[ignore = "long: tests/run stalls"]
fn a_health_check_restarts_a_server_that_hangs_but_not_one_that_stalls() {
    let lab = web_pair();
    outlasts(&lab, "web", 28, || suspend(&lab, "alpha", "lab-web"));

    let is_new = is_replaced(&lab, "lab-web");
    drop(suspend(&lab, "alpha", "lab-web"));
    takes(&lab, "a hung server is restarted", [29, 45], is_new);
}

#[test]
#[ignore = "long: needs postgresql; tests/run stalls"]
fn a_primary_fails_over_when_it_hangs_but_not_when_it_stalls() {
    let pair = Pair::new(&["sync: on"]);
    let lab = &pair.lab;
    let standby = || pair.sql("beta", "SELECT pg_postmaster_start_time()");
    let started = standby();
    outlasts(lab, "pg", 28, || suspend(lab, "alpha", "postgres"));
    assert_eq!((pair.wait_for_standby(), standby()), (("alpha", "beta"), started.clone()));

    let (end, began) = (suspend(lab, "beta", "postgres"), Instant::now());
    lab.wait("the standby is reported", LIMIT, |_| lab.node("beta").log().contains("is silent"));
    lab.wait("the stall ends", LIMIT, |_| began.elapsed() >= Duration::from_secs(28));
    end();
    assert_eq!((pair.wait_for_standby(), standby()), (("alpha", "beta"), started));

    drop(suspend(lab, "alpha", "postgres"));
    let has_moved = |lab: &Laboratory| lab.place("pg") == Some(("beta".to_owned(), true));
    takes(lab, "the standby takes over", [30, 75], has_moved);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
}

/// The nodes share a kernel, so each has its own device under the common name. Alpha's is a file
/// on a filesystem that can be frozen.
fn disk_pair() -> (Laboratory, [Disk; 2]) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let disks = ["alpha", "beta"].map(|name| Disk::ext4(&lab.node(name).disk, 64));
    let [below, plain] = [0, 1].map(|i| disks[i].device.display());
    let prepare = "mount -t tmpfs own /dev/pts; mkdir /run/lock/data /run/lock/below";
    shell(&lab, "beta", &format!("{prepare}; ln -s {plain} /dev/pts/san"));
    // The device lasts as long as `sleep` has it open.
    let stack = "cd /run/lock/below; truncate -s 16M lun; mkfs.ext4 -q lun; \
        san=$(losetup --find --show lun); ln -s $san /dev/pts/san; \
        exec 3<$san; sleep 1d >/dev/null 2>&1 & losetup --detach $san";
    shell(&lab, "alpha", &format!("{prepare}; mount {below} /run/lock/below; {stack}"));

    let mount = "filesystem: {device: /dev/pts/san, at: /run/lock/data, type: ext4, interval: 1s}";
    let group =
        format!("  files: {{prefer: [alpha, beta], resources: [{mount}, vip: {WEB}/24]}}\n");
    lab.found(&patient(&with_device(&lab, &group)));
    bring_home(&lab, "files", "alpha");
    (lab, disks)
}

/// Alpha's disk completes no request until this is dropped, or the test ends in any other way.
struct HungDisk(Child);

impl HungDisk {
    fn new(lab: &Laboratory) -> HungDisk {
        // The loop device serves no read while a write waits for the frozen filesystem.
        let script = "PATH=$PATH:/usr/sbin:/sbin; trap '' INT TERM; exec 3<\"$0/below\"; \
            fsfreeze -f /proc/self/fd/3; dd if=/dev/zero of=\"$0/data/x\" count=1 conv=fsync \
            status=none & echo; read _; fsfreeze -u /proc/self/fd/3; wait";
        let mounts = format!("/proc/{}/root/run/lock", lab.process_of("alpha"));
        let mut command = Command::new("sh");
        command.args(["-c", script, &mounts]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("sh");
        BufReader::new(child.stdout.take().expect("a pipe")).lines().next();
        HungDisk(child)
    }
}

impl Drop for HungDisk {
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

fn disk_outlasts(lab: &Laboratory, seconds: u64) {
    outlasts(lab, "files", seconds, || {
        let hang = HungDisk::new(lab);
        move || drop(hang)
    });
    assert!(lab.node("alpha").has_address(WEB));
}

#[test]
fn a_shared_disk_that_hangs_is_reported_and_not_yet_given_up() {
    let (lab, _disks) = disk_pair();
    disk_outlasts(&lab, 0);
}

#[test]
#[ignore = "long: tests/run stalls"]
fn a_group_leaves_a_disk_that_hangs_for_good_but_outlasts_a_path_failover() {
    let (lab, _disks) = disk_pair();
    disk_outlasts(&lab, 65);

    let hang = HungDisk::new(&lab);
    takes(&lab, "the group is stopped", [134, 150], |lab| !lab.node("alpha").has_address(WEB));
    // The laboratory cannot fence a node that waits for a disk.
    drop(hang);
    lab.wait_running("files", "beta");
}
