//! Times: those that follow from others, and those that cannot work.

use crate::rules::{ARMED, NODES, errors, warnings};
use crm_config::parse;
use crm_core::model::Fencing;
use crm_core::types::time::Span;

#[test]
fn heartbeat_style_timing_keys_are_enough() {
    let text =
        format!("cluster: x\n{NODES}fencing: none\nheartbeat: {{keepalive: 2, deadtime: 5}}\n");
    let timing = parse(&text).unwrap().timing;
    assert_eq!(timing.keepalive, Span::secs(2));
    assert_eq!(timing.warntime, Span::millis(3500));
    assert_eq!(timing.deadtime, Span::secs(5));
    assert!(timing.deadtime + timing.election + timing.keepalive < timing.lease);
}

#[test]
fn omitted_times_are_derived_from_the_given_one() {
    let two = format!("cluster: x\n{NODES}fencing: none\n");
    for (written, keepalive, warntime, deadtime) in [
        ("deadtime: 100ms", 20, 60, 100),
        ("deadtime: 300ms", 60, 180, 300),
        ("deadtime: 40ms", 10, 25, 40),
        ("deadtime: 600ms", 200, 500, 600),
        ("deadtime: 10s", 200, 500, 10_000),
        ("warntime: 100ms", 40, 100, 1000),
        ("warntime: 5s", 200, 5000, 10_000),
        ("deadtime: 200ms, warntime: 50ms", 20, 50, 200),
        ("keepalive: 1s", 1000, 2500, 4000),
    ] {
        let text = format!("{two}heartbeat: {{{written}}}\n");
        let cluster = parse(&text).unwrap_or_else(|error| panic!("{written}: {error}"));
        let timing = cluster.timing;
        let found = [timing.keepalive, timing.warntime, timing.deadtime];
        assert_eq!(found, [keepalive, warntime, deadtime].map(Span::millis), "{written}");
    }
}

#[test]
fn impossible_times_are_refused_each_with_its_reason() {
    for (times, reason) in [
        ("keepalive: 500ms, warntime: 500ms", "`keepalive` must be shorter than `warntime`"),
        ("warntime: 1s, deadtime: 1s", "`warntime` must be shorter than `deadtime`"),
        ("initdead: 999ms", "`deadtime` must be shorter than `initdead`"),
        ("lease: 1700ms", "`lease` is too short for this `deadtime`"),
        ("lease: 2s, election: 1s", "`lease` is too short for this `deadtime`"),
        ("watchdog: 3500ms", "`watchdog` is too short"),
        ("rejoin_after: 9s, watchdog: 10s", "`watchdog` is too short"),
        ("keepalive: 1ms", "`keepalive` is too short"),
        ("deadtime: 0", "`deadtime` is 0s"),
        ("lease: 25h", "`lease` is 25h"),
    ] {
        let found =
            errors(&format!("{ARMED}witness: 10.0.0.9\nfencing: none\nheartbeat: {{{times}}}\n"));
        assert_eq!(found, [reason], "{times}");
    }
    let fine = format!(
        "{ARMED}witness: 10.0.0.9\nfencing: none\nheartbeat: {{lease: 1701ms, watchdog: 3501ms}}\n"
    );
    assert_eq!(errors(&fine), [""; 0]);
}

#[test]
fn the_delay_in_a_tie_is_longer_than_the_slowest_node_takes() {
    let devices = "fencing: {a: [{agent: fence_x, timeout: 8s}, {agent: fence_y, timeout: 12s}], b: {agent: fence_x}}\n";
    let cluster = parse(&format!("cluster: x\n{NODES}{devices}")).unwrap();
    let Fencing::Devices { delay, .. } = cluster.fencing else { panic!("no devices") };
    assert_eq!(delay, Span::secs(25));
    let short = "`fencing_delay` is shorter than a device may take";
    assert_eq!(warnings(&format!("{NODES}{devices}fencing_delay: 20s\n")), [short]);
    assert_eq!(warnings(&format!("{NODES}{devices}fencing_delay: 20001ms\n")), [""; 0]);
    assert_eq!(
        warnings(&format!("{NODES}{devices}fencing_delay: 5s\nwitness: 10.0.0.9\n")),
        [""; 0],
        "three vote: there is no tie"
    );
}
