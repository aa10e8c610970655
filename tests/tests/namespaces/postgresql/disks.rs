//! The primary's disk fills up, and then hangs. Its server still answers for a while.

use super::traffic::Traffic;
use crate::support::{TWO, wait_possible};
use crm_tests::namespaces::{Disk, Options};
use crm_tests::postgresql::{LIMIT, Pair};
use std::process::{Command, Stdio};

#[test]
fn a_full_disk_and_a_hanging_disk_move_the_primary() {
    let mut pair = Pair::without_database(Options::new(TWO, 1));
    let (disk, home) = (Disk::ext4(&pair.lab.directory, 400), pair.servers.home.clone());
    pair.servers
        .as_root(pair.lab.node("alpha"), &format!("mount {} {home}", disk.device.display()));
    pair.install("--data-checksums");
    pair.found(&pair.protection_yaml(), &["timeouts: {status: 4s, stop: 8s}"]);
    pair.init();
    let mut traffic = Traffic::start(&pair);

    pair.shell("alpha", "fallocate -l $(($(df --output=avail . | tail -1) - 20000))K filler");
    pair.wait_for_output("beta", &["service", "status", "pg"], "is full");
    pair.shell(
        "alpha",
        "psql -c \"SELECT pg_logical_emit_message(true, 'fill', repeat('x', 60000000))\" || true",
    );
    pair.lab.wait_running("pg", "beta");
    traffic.goes_on(&pair, "the primary's disk is full");
    pair.shell("alpha", "rm filler");
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    wait_possible(&pair.lab, "pg", "alpha");
    pair.lab.node("alpha").crm(&["migrate", "pg"]);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    traffic.goes_on(&pair, "switchover");

    // The laboratory cannot end a process that waits for a disk, so the disk answers again when the power is cut. It also does
    // when this test ends in any other way.
    pair.servers.free_memory(&pair.lab, pair.lab.node("alpha"));
    let script = "PATH=$PATH:/usr/sbin:/sbin; trap '' INT TERM; exec 3<\"$0\"; \
        fsfreeze -f /proc/self/fd/3; read _; fsfreeze -u /proc/self/fd/3";
    let mounted = format!("/proc/{}/root{home}", pair.lab.process_of("alpha"));
    let mut hang = Command::new("sh")
        .args(["-c", script, &mounted])
        .stdin(Stdio::piped())
        .spawn()
        .expect("sh");
    let gave_up = |lab: &crm_tests::namespaces::Laboratory| {
        let log = lab.node("beta").log();
        log.contains("to fence node alpha") || log.matches("service pg is primary here").count() > 1
    };
    pair.lab.wait("the cluster gives alpha up", LIMIT, gave_up);
    assert!(hang.wait().expect("the thaw").success());
    pair.lab.wait_running("pg", "beta");
    traffic.goes_on(&pair, "the primary's disk hangs");
    traffic.judge(&pair);
}
