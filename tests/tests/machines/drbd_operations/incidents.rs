//! Incidents that must not restart the group, which runs on beta.

use std::time::{Duration, Instant};

use super::how_to::GROWN;
use super::{ALPHA, BETA, wait_healthy, wait_status_line};
use crate::minimal_nodes::{ALL_GOOD, LONG};
use crate::recorded_pair::{RecordedPair, boot, create_backing, shut_down, status};

/// The first `drbdadm up` fails halfway. The cluster completes it when the device has appeared.
pub(super) fn late_backing_device(pair: &mut RecordedPair) {
    let alpha = &mut pair.nodes[ALPHA];
    assert!(shut_down(alpha, LONG));
    boot(alpha, None).unwrap();
    wait_status_line(pair, &["RISK", "cannot bring up r0"]);

    let alpha = &mut pair.nodes[ALPHA];
    alpha.ok(&create_backing(GROWN)).unwrap();
    let appeared = Instant::now();
    alpha.until(ALL_GOOD, LONG).unwrap();
    println!("the late device was up to date after {:.1?}", appeared.elapsed());
}

/// With very different values of `ping-timeout`, the connection stays up, but the next handshake fails.
pub(super) fn different_ping_timeouts(pair: &mut RecordedPair) {
    let set = |tenths: u32| {
        let edit = format!("s/ping-timeout [0-9]*;/ping-timeout {tenths};/");
        format!("sed -i '{edit}' /etc/drbd.d/r0.res && drbdadm adjust r0")
    };
    pair.nodes[BETA].ok(&set(300)).unwrap();
    wait_status_line(pair, &["RISK", "ping-timeout"]);

    // The risk is real.
    let alpha = &mut pair.nodes[ALPHA];
    alpha.ok("dmesg --clear && drbdadm disconnect r0 && drbdadm connect r0").unwrap();
    alpha.until("[ $(dmesg | grep -c 'sock_recvmsg returned -11') -ge 2 ]", LONG).unwrap();

    pair.nodes[BETA].ok(&set(10)).unwrap();
}

/// Suspended writes are critical for monitoring, and count as one outage.
pub(super) fn suspended_writes(pair: &mut RecordedPair) {
    const REPORTED_WITHIN: Duration = Duration::from_secs(30);
    /// Longer than the interval of a status check and its timeout together, after which a restart would begin.
    const SUSPENSION: Duration = Duration::from_secs(45);

    let (outages, down) = outages_today(pair);
    let beta = &mut pair.nodes[BETA];
    beta.ok("drbdadm suspend-io r0").unwrap();
    let suspended = Instant::now();
    let is_critical = "crm status --check; [ $? = 2 ]";
    let report = beta.until(is_critical, REPORTED_WITHIN).unwrap();
    println!("after {:.1?}: {report}", suspended.elapsed());

    let write = pair.client.wait_write(suspended, SUSPENSION.saturating_sub(suspended.elapsed()));
    assert!(write.is_err(), "writes were not suspended: {write:?}");
    pair.on_both(is_critical);
    pair.nodes[BETA].ok("drbdadm resume-io r0").unwrap();
    wait_healthy(pair);

    let (outages_after, down_after) = outages_today(pair);
    let counted = down_after - down;
    println!("{counted:.1?} of {:.1?} count as an outage", pair.client.longest_gap(suspended));
    assert_eq!(outages_after, outages + 1);
    assert!(counted >= SUSPENSION - REPORTED_WITHIN);
}

/// The number of the group's outages, and their total length.
fn outages_today(pair: &mut RecordedPair) -> (u64, Duration) {
    let status = status(&mut pair.nodes[BETA]).unwrap();
    let day = &status["availability"]["web"]["day"];
    let number =
        |field: &str| day[field].as_u64().unwrap_or_else(|| panic!("no {field} in {status}"));
    (number("outages"), Duration::from_millis(number("down_ms")))
}
