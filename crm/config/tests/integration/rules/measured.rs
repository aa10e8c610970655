//! A configuration held against what was found and measured on this machine.

use crate::rules::ARMED;
use crm_config::{
    BootEntry, Here, MeasuredGap, NoCatalog, Severity, StartedAtBoot, UnfitWatchdog, check_here,
};
use crm_core::types::time::Span;

#[test]
fn unarmed_watchdog_is_reported_at_its_line() {
    let text = format!("cluster: x\n{ARMED}fencing: none\n");
    let said = |unarmed: &[&str]| -> Vec<(usize, String)> {
        let unarmed = unarmed.iter().map(|node| (*node).into()).collect();
        let here = Here { unarmed, ..Here::default() };
        let found = check_here("x", &text, &NoCatalog, &here).diagnostics;
        let found = found.into_iter().filter(|found| found.message.contains("not armed"));
        found.map(|found| (found.line, found.message)).collect()
    };
    assert_eq!(said(&[]), []);
    let line = text.lines().position(|line| line.trim_start().starts_with("b:")).unwrap() + 1;
    assert_eq!(said(&["b"]), [(line, "the watchdog of node `b` is not armed".to_owned())]);
    // Not one of this file.
    assert_eq!(said(&["z"]), []);
}

#[test]
fn witness_with_the_nodes_keys_is_reported_at_its_line() {
    let text = format!("cluster: x\n{ARMED}witness: 10.1.0.9\nfencing: none\n");
    let told = |witness_has_our_keys| {
        let here = Here { witness_has_our_keys, ..Here::default() };
        let found = check_here("x", &text, &NoCatalog, &here).diagnostics;
        found.iter().any(|found| found.message.contains("has the keys of the nodes"))
    };
    assert!(told(true) && !told(false));
}

#[test]
fn as6_resource_started_by_init_is_reported_at_its_line() {
    let text = format!(
        "cluster: x\n{ARMED}fencing: none\ngroups:\n  g:\n    resources:\n      - vip: 10.1.0.99/24\n      - systemd:nginx\n"
    );
    let by = |resource: usize, by: BootEntry| StartedAtBoot { group: "g".into(), resource, by };
    for (by, help) in [
        (by(1, BootEntry::Unit("nginx.service".into())), "systemctl disable --now nginx.service"),
        (by(1, BootEntry::RunlevelLink("/etc/rc3.d/S20nginx".into())), "update-rc.d"),
        (by(1, BootEntry::Fstab("/dev/x".into())), "noauto"),
    ] {
        let here = Here { started_at_boot: vec![by.clone()], ..Here::default() };
        let checked = check_here("x", &text, &NoCatalog, &here);
        let found = checked
            .diagnostics
            .iter()
            .find(|found| found.message.contains(&by.by.to_string()))
            .unwrap();
        let line = text.lines().position(|line| line.contains("systemd:nginx")).unwrap() + 1;
        assert_eq!((found.line, found.severity), (line, Severity::Warning));
        assert!(found.help.as_deref().unwrap_or_default().contains(help), "{:?}", found.help);
    }
}

#[test]
fn as4_unsuitable_watchdog_is_reported() {
    let text = format!("cluster: x\n{ARMED}fencing: none\n");
    let unfit = UnfitWatchdog {
        device: "/dev/watchdog".to_owned(),
        reason: "its driver (mei_wdt) raises an alarm only".to_owned(),
        instead: "load softdog",
    };
    let here = Here { node: Some("a".into()), unfit_watchdogs: vec![unfit], ..Here::default() };
    let checked = check_here("x", &text, &NoCatalog, &here);
    let told = checked.diagnostics.iter().find(|found| found.message.contains("/dev/watchdog"));
    let told = told.expect("it is told");
    assert_eq!((told.line, told.severity), (3, Severity::Warning));
    assert!(told.render(false).contains("mei_wdt"), "{}", told.render(false));
}

#[test]
fn deadtime_is_checked_against_measured_gaps() {
    let text = format!("cluster: x\n{ARMED}heartbeat:\n  deadtime: 1s\nfencing: none\n");
    let gap = |link: u8, gap: u64| MeasuredGap {
        peer: "b".into(),
        link,
        longest_gap: Span::millis(gap),
        supports: Span::millis(2 * gap + 200),
    };
    let said = |gaps: Vec<MeasuredGap>, missing: &[&str]| {
        let missing_watchdogs = missing.iter().map(|device| (*device).to_owned()).collect();
        let here = Here { node: Some("a".into()), gaps, missing_watchdogs, ..Here::default() };
        let checked = check_here("x", &text, &NoCatalog, &here);
        let lines = checked.diagnostics.iter().map(|found| (found.line, found.one_line()));
        lines.filter(|(_, line)| line.contains("measured") || line.contains("no /dev")).collect()
    };
    let none: Vec<(usize, String)> = Vec::new();
    assert_eq!(said(vec![gap(0, 300)], &[]), none);
    // The other link was never silent for long: the peer was heard all the time.
    assert_eq!(said(vec![gap(0, 900), gap(1, 300)], &[]), none);
    let short: Vec<(usize, String)> = said(vec![gap(0, 900), gap(1, 700)], &[]);
    assert!(matches!(&short[..], [(6, line)] if line.contains("paused for 700ms on link 1")));
    let missing: Vec<(usize, String)> = said(Vec::new(), &["/dev/watchdog"]);
    assert!(
        matches!(&missing[..], [(3, line)] if line.contains("no /dev/watchdog")),
        "{missing:?}"
    );
}
