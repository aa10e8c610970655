//! Moments at which DRBD 8.4 calls a copy up to date, although the owner completes writes
//! without it and without the handler.

use std::time::Instant;

use crate::minimal_nodes::{ALL_GOOD, LONG, spawn_daemon};
use crate::recorded_pair::{GOOD_DISK, RecordedPair, boot_without_daemon, status};
use crate::resource_files::ResourceFile;

const ALPHA: usize = 0;
const BETA: usize = 1;
const REPLICATION_LINK: usize = 1;
const CUTS: u32 = 20;

/// The packet with which the target of a resync reports its end: the magic number, volume 0,
/// `P_STATE`, the length, padding, and "Secondary/Primary Connected UpToDate/UpToDate".
pub(crate) const RESYNC_HAS_ENDED: [u8; 20] =
    [0x86, 0x20, 0xec, 0x20, 0, 0, 0, 0x0e, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0x01, 0x10, 0xa6];
/// Its last byte between two Secondaries.
pub(crate) const BOTH_SECONDARY: u8 = 0xaa;
/// The old magic number and `P_CONNECTION_FEATURES`, which each side sends once per handshake.
const HANDSHAKE_BEGINS: [u8; 6] = [0x83, 0x74, 0x02, 0x67, 0xff, 0xfe];
/// Counts in the device's last block, which the nearly empty filesystem does not use. Unlike a
/// record, each number needs only one request.
const COUNTER: &str = "
import os, time
device = os.open('/dev/drbd0', os.O_RDWR | os.O_DIRECT)
last, memory = os.lseek(device, -4096, os.SEEK_END), memoryview(bytearray(8192))
for start in range(0, 4096, 8):
    block = memory[start:start + 4096]
    try:
        os.pwrite(device, block, last)
        break
    except OSError:
        pass  # Direct I/O needs an aligned buffer.
for number in range(1, 100000):
    block[:13] = b'%12d\\n' % number
    os.pwrite(device, block, last)
    with open('/run/written', 'a') as written:
        print(number, file=written)
    time.sleep(0.05)
";
const IS_ALONE: &str = "grep -q 'cs:WFConnection' /proc/drbd";
const ONE_IS_DEAD: &str = r#"crm status --json | grep -q '"state": *"dead"'"#;
const IS_UP_TO_DATE: &str = "grep -q 'ds:UpToDate/' /proc/drbd";

#[test]
#[ignore = "long: eight minutes; tests/run machines-long"]
fn i8_a_cut_as_the_resync_ends_leaves_the_stale_mark() {
    let pair = &mut serving_on_alpha();
    for round in 1..=CUTS {
        if round % 10 == 1 {
            pair.lab.link(REPLICATION_LINK).cut_both("alpha", "beta");
            wait_write_alone(pair);
        }
        let mark = mark_of_beta(pair).expect("alpha writes alone");

        let link = pair.lab.link(REPLICATION_LINK);
        link.heal();
        link.cut_at("beta", "alpha", &RESYNC_HAS_ENDED, 1);
        let healed = Instant::now();
        while !pair.lab.link(REPLICATION_LINK).is_cut("beta", "alpha") {
            assert!(healed.elapsed() < LONG, "round {round}: the resync did not end");
            pair.wait_write();
        }
        wait_write_alone(pair);
        pair.nodes[BETA].ok(IS_UP_TO_DATE).expect("beta has not learnt that it lacks a write");
        // Each mark names the record that placed it.
        assert_eq!(mark_of_beta(pair), Some(mark), "round {round}: the mark was lifted");

        if round % 10 == 0 {
            pair.nodes[ALPHA].power_cut().unwrap();
            assert_beta_waits_for_alpha(pair);
        }
        println!("cut {round} of {CUTS} took {:.1?}", healed.elapsed());
    }
}

#[test]
#[ignore = "long: two minutes; tests/run machines-long"]
fn i8_a_resync_that_is_cut_while_the_group_is_stopped_gets_a_mark_before_the_start() {
    let pair = &mut serving_on_alpha();
    pair.nodes[ALPHA].ok("crm stop --yes web").unwrap();
    let mut last_packet = RESYNC_HAS_ENDED;
    last_packet[19] = BOTH_SECONDARY;
    pair.lab.link(REPLICATION_LINK).cut_at("beta", "alpha", &last_packet, 1);
    pair.nodes[BETA].ok("drbdadm invalidate r0").unwrap();
    pair.nodes[BETA].until(&format!("{IS_ALONE} && {IS_UP_TO_DATE}"), LONG).unwrap();
    pair.nodes[ALPHA].until("grep -q 'cs:WFConnection .*/Inconsistent' /proc/drbd", LONG).unwrap();

    pair.nodes[ALPHA].ok("dmesg -c >/dev/null && crm start web").unwrap();
    pair.wait_write();
    let log = pair.nodes[ALPHA].ok("dmesg").unwrap();
    let (before, _) = log.split_once("role( Secondary -> Primary )").expect(&log);
    assert!(before.contains("the copy on beta is recorded as stale"), "{log}");

    pair.nodes[ALPHA].power_cut().unwrap();
    assert_beta_waits_for_alpha(pair);
}

/// Both daemons hang during the resync, so no check sees it, and the copy gets no mark.
#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn i8_a_copy_whose_unmarked_resync_was_cut_at_its_end_is_not_promoted() {
    let pair = &mut serving_on_alpha();
    pair.on_both(&signal_daemon("STOP"));
    cut_a_resync_at_its_end(pair);

    pair.nodes[ALPHA].power_cut().unwrap();
    pair.nodes[BETA].ok(&signal_daemon("CONT")).unwrap();
    assert_beta_waits_for_alpha(pair);
}

/// The init system brings the standby's copy up, and the resync is over before its daemon starts.
#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn i8_a_copy_whose_resync_was_cut_before_its_first_check_is_not_promoted() {
    let pair = &mut serving_on_alpha();
    pair.nodes[BETA].power_cut().unwrap();
    wait_write_alone(pair);
    pair.nodes[ALPHA].until(ONE_IS_DEAD, LONG).unwrap();
    boot_without_daemon(&mut pair.nodes[BETA], Some(GOOD_DISK)).unwrap();
    pair.nodes[BETA].ok("drbdadm up r0").unwrap();
    pair.nodes[ALPHA].until(ALL_GOOD, LONG).unwrap();

    pair.nodes[ALPHA].ok(&signal_daemon("STOP")).unwrap();
    cut_a_resync_at_its_end(pair);
    pair.nodes[ALPHA].power_cut().unwrap();
    spawn_daemon(&mut pair.nodes[BETA]).unwrap();
    pair.nodes[BETA].until("crm confirm-dead alpha --i-am-certain alpha", LONG).unwrap();
    let refusal = "crm why web | grep 'resync was not confirmed' || grep ro:Primary /proc/drbd";
    pair.nodes[BETA].until(refusal, LONG).unwrap();
    let write = pair.client.wait_write(Instant::now(), LONG / 20);
    assert!(write.is_err(), "beta serves a stale copy: {write:?}");
}

/// The owner's daemon hangs, so its handler marks nothing while the standby reboots. The init
/// system brings the standby's copy up, and the owner dies just after their first handshake.
#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn i8_a_standby_that_rebooted_beside_a_suspended_owner_is_not_promoted() {
    let pair = &mut serving_on_alpha();
    let alpha = &mut pair.nodes[ALPHA];
    alpha.write_file("/root/counter.py", COUNTER).unwrap();
    alpha.spawn("exec python3 -IS /root/counter.py").unwrap();
    alpha.until("test -s /run/written", LONG / 4).unwrap();
    alpha.ok(&signal_daemon("STOP")).unwrap();
    pair.nodes[BETA].power_cut().unwrap();
    pair.nodes[ALPHA].until(IS_ALONE, LONG).unwrap();
    let before = pair.nodes[ALPHA].ok("tail -n 1 /run/written").unwrap();
    let in_flight = number(&before) + 1;

    boot_without_daemon(&mut pair.nodes[BETA], Some(GOOD_DISK)).unwrap();
    // The second handshake would begin a resync.
    let link = pair.lab.link(REPLICATION_LINK);
    link.cut_at("alpha", "beta", &HANDSHAKE_BEGINS, 2);
    pair.nodes[BETA].ok("drbdadm up r0").unwrap();
    pair.nodes[ALPHA].until(&format!("grep -qx {in_flight} /run/written"), LONG / 4).unwrap();
    pair.nodes[ALPHA].power_cut().unwrap();
    println!("{}", pair.nodes[BETA].ok("cat /proc/drbd").unwrap());
    pair.nodes[BETA].ok(IS_UP_TO_DATE).expect("DRBD does not know that a write is missing");

    spawn_daemon(&mut pair.nodes[BETA]).unwrap();
    pair.nodes[BETA].until("crm confirm-dead alpha --i-am-certain alpha", LONG).unwrap();
    assert_beta_waits_for_alpha(pair);
    let owner = pair.owner();
    let last_block = "tail -c 4096 /dev/drbd0 | head -n 1";
    assert!(number(&pair.nodes[owner].ok(last_block).unwrap()) >= in_flight);
}

fn cut_a_resync_at_its_end(pair: &mut RecordedPair) {
    pair.lab.link(REPLICATION_LINK).cut_at("beta", "alpha", &RESYNC_HAS_ENDED, 1);
    pair.nodes[BETA].ok("drbdadm invalidate r0").unwrap();
    wait_write_alone(pair);
    pair.nodes[BETA].ok(IS_UP_TO_DATE).expect("DRBD does not know that a write is missing");
}

fn signal_daemon(signal: &str) -> String {
    format!("read loop </run/lab-crmd.pid; pkill -{signal} -x -P $loop crmd")
}

fn number(text: &str) -> u64 {
    text.trim().parse().unwrap()
}

fn serving_on_alpha() -> RecordedPair {
    let mut pair = RecordedPair::serving(ResourceFile::Ours);
    pair.nodes[BETA].until("crm status --check", LONG).unwrap();
    assert_eq!(pair.owner(), ALPHA);
    pair
}

fn wait_write_alone(pair: &mut RecordedPair) {
    pair.nodes[ALPHA].until(IS_ALONE, LONG).unwrap();
    pair.wait_write();
}

fn mark_of_beta(pair: &mut RecordedPair) -> Option<String> {
    let status = status(&mut pair.nodes[ALPHA]).unwrap();
    status["groups"][0]["bans"]["beta"].as_str().map(str::to_owned)
}

/// Alpha is off, and its copy has writes that beta's lacks. Then it returns.
fn assert_beta_waits_for_alpha(pair: &mut RecordedPair) {
    let waits = "crm status | grep '^DOWN.*proved dead and' || grep ro:Primary /proc/drbd";
    pair.nodes[BETA].until(ONE_IS_DEAD, LONG).unwrap();
    println!("{}", pair.nodes[BETA].until(waits, LONG).unwrap());
    let write = pair.client.wait_write(Instant::now(), LONG / 20);
    assert!(write.is_err(), "beta serves a stale copy: {write:?}");

    pair.lab.link(REPLICATION_LINK).heal();
    crate::recorded_pair::boot(&mut pair.nodes[ALPHA], Some(GOOD_DISK)).unwrap();
    pair.nodes[BETA].until(ALL_GOOD, LONG).unwrap();
    pair.nodes[BETA].until("crm status --check", LONG).unwrap();
    pair.wait_write();
    let missing = pair.missing().unwrap();
    assert!(missing.is_empty(), "lost {missing:?}");
}
