//! The wait in a tie follows what the nodes measured of their devices (R6).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::settled;
use crm_core::Input;
use crm_core::types::time::Span;

/// Each of these nodes measures a time. Returns the waits that are recorded for it, as (before, now). All are milliseconds.
fn measure(lab: &mut Lab, times: &[(&str, u64)]) -> Vec<(u64, u64)> {
    let mut waits = vec![lab.record().tie_wait];
    for (node, millis) in times {
        lab.handle(&(*node).into(), Input::DevicesAct { within: Span::millis(*millis) });
    }
    for _ in 0..2000 {
        lab.run(Span::millis(1));
        waits.push(lab.record().tie_wait);
    }
    waits.dedup();
    waits[1..].iter().map(|wait| (wait.before.as_millis(), wait.now.as_millis())).collect()
}

#[test]
fn r6_the_wait_is_at_most_halved_or_doubled_in_two_records() {
    let mut lab = settled("measured a b");
    assert_eq!(
        measure(&mut lab, &[("a", 1000), ("b", 1500)]),
        [(20_000, 10_000), (10_000, 10_000), (10_000, 6000), (6000, 6000)]
    );
    assert_eq!(
        measure(&mut lab, &[("a", 9000)]),
        [(6000, 12_000), (12_000, 12_000), (12_000, 20_000), (20_000, 20_000)]
    );
}

#[test]
fn r6_the_wait_stays_until_every_voter_has_measured() {
    assert_eq!(measure(&mut settled("measured a b"), &[("a", 1000)]), []);
}

/// The halving from the longest wait must not end a little above the measured one.
#[test]
fn r6_the_wait_ends_at_what_was_measured() {
    let mut lab = settled("measured a b");
    assert_eq!(measure(&mut lab, &[("a", 1000), ("b", 1000)]).last(), Some(&(4000, 4000)));
    assert_eq!(measure(&mut lab, &[("b", 1001)]), [(4000, 4010), (4010, 4010)]);
    assert_eq!(measure(&mut lab, &[("b", 1002)]), []);
}

#[test]
fn r6_the_status_names_the_slowest_device_and_the_wait() {
    let times = |lab: &mut Lab| {
        let coordinator = lab.coordinators().pop_first().expect("a coordinator");
        lab.status(&coordinator).fencing_times.expect("devices")
    };
    let mut lab = settled("measured a b");
    let before = times(&mut lab);
    assert_eq!((before.devices_act, before.tie_wait), (None, Some(Span::secs(20))));
    measure(&mut lab, &[("a", 1000), ("b", 1500)]);
    let after = times(&mut lab);
    assert_eq!(after.devices_act, Some(Span::millis(1500)));
    assert_eq!(after.tie_wait, Some(Span::secs(6)));
    assert!(after.shortest_wait < after.tie_wait && after.shortest_wait.is_some());
    let trio = times(&mut settled("measured a b c"));
    assert_eq!((trio.tie_wait, trio.shortest_wait), (None, None));
}

#[test]
fn r6_a_wait_is_recorded_only_where_a_tie_is_possible() {
    for (config, may_tie) in [
        ("measured a b c", false),
        ("measured a b witness", false),
        ("measured a b c witness", true),
    ] {
        let waits = measure(&mut settled(config), &[("a", 1000), ("b", 1000), ("c", 1000)]);
        assert_eq!(!waits.is_empty(), may_tie, "{config}");
    }
}
