//! What protects a group, and how long its takeover may take.

use crate::rules::{ARMED, NODES, messages};
use crm_config::{Protection, Severity, budget, budget_by, parse};
use crm_core::types::time::Span;

#[test]
fn h4_h36_unprotected_groups_get_a_warning() {
    let groups = "groups:\n  data: {resources: [drbd: r0]}\n  brave: {resources: [drbd: r1], unsafe_failover: true}\n  \
                  ip: {resources: [vip: 10.0.0.7/24]}\n";
    let unarmed = format!("cluster: x\n{NODES}fencing: none\n{groups}");
    let pair = format!("cluster: x\n{ARMED}fencing: none\n{groups}");
    for text in [&unarmed, &pair] {
        let kinds: Vec<Protection> =
            budget(&parse(text).unwrap()).iter().map(|line| line.protection).collect();
        assert_eq!(kinds, [Protection::Operator, Protection::Silence, Protection::Silence]);
        assert_eq!(
            messages(text, Severity::Warning),
            [
                "group `data` waits for the operator when its node becomes unreachable",
                "two nodes may run group `brave` at once",
            ]
        );
    }
}

#[test]
fn a_warning_about_many_groups_is_shown_once() {
    let text = |count: usize| {
        let group = |number| format!("  g{number}: {{resources: [drbd: r{number}]}}\n");
        let groups = String::from_iter((0..count).map(group));
        format!("cluster: x\n{NODES}fencing: none\ngroups:\n{groups}")
    };
    assert_eq!(messages(&text(2), Severity::Warning).len(), 2);

    let checked = crm_config::check("x", &text(140), &crm_config::NoCatalog);
    let [warning] = &checked.diagnostics[..] else { panic!("{:?}", checked.diagnostics) };
    for shown in [warning.render(false), warning.one_line()] {
        assert!(shown.contains("group `g0` "), "{shown}");
        assert!(shown.contains("the same holds for `g1`, `g2`, "), "{shown}");
        assert!(shown.contains("`g6` and 133 more"), "{shown}");
    }
}

#[test]
fn budgets_follow_the_protection() {
    let group = "groups: {data: {resources: [drbd: r0]}}\n";
    for (protection, kind, failover) in [
        (
            "fencing: {a: {agent: fence_x}, b: {agent: fence_x, timeout: 9s}}\n",
            Protection::Device,
            Some(31_000),
        ),
        ("fencing: {a: {agent: fence_x}}\n", Protection::Operator, None),
        ("fencing: none\nwitness: 10.0.0.9\n", Protection::Watchdog, Some(26_450)),
        ("fencing: none\n", Protection::Operator, None),
    ] {
        let cluster = parse(&format!("cluster: x\n{ARMED}{protection}{group}")).unwrap();
        let line = &budget(&cluster)[0];
        assert_eq!(line.protection, kind, "{protection}");
        assert_eq!(line.failover, failover.map(Span::millis), "{protection}");
        assert!(line.at_worst >= line.failover);
    }
    // A tie: the side that hosts less waits before it shoots.
    let devices = "fencing: {a: {agent: fence_ilo, ip: a}, b: {agent: fence_ilo, ip: b}}\n";
    let cluster = parse(&format!("cluster: x\n{NODES}{devices}{group}")).unwrap();
    assert_eq!(budget(&cluster)[0].at_worst, Some(Span::millis(49_700)));
    let said = budget(&cluster)[0].to_string();
    assert_eq!(
        said,
        "data: down for about 11s when its node hangs (dead time 1s, tolerated pause 3s, \
         wait in a tie 5s, fencing 2s), \
         about 2s when its device reports that the power is off, \
         50s at worst (fencing 20s, wait in a tie 25s)"
    );
    let unknown = format!("cluster: x\n{NODES}{}{group}", devices.replace("fence_ilo", "fence_x"));
    let said = budget(&parse(&unknown).unwrap())[0].to_string();
    assert!(!said.contains("power is off"), "its status is not believed: {said}");
    // Measured devices shorten the wait; what the administrator wrote stands.
    let quick = budget_by(&cluster, Some(Span::millis(500)));
    assert_eq!(quick[0].usual.map(|usual| usual.wait), Some(Span::millis(2_500)));
    assert!(quick[0].to_string().contains("about 8s"), "{}", quick[0]);
    // A device that cannot be asked counts with its timeout, here as in the cluster.
    let blind = "fencing: {a: {agent: fence_x}, b: {agent: command, command: off, timeout: 4s}}\n";
    let blind = budget(&parse(&format!("cluster: x\n{NODES}{blind}{group}")).unwrap());
    assert_eq!(blind[0].usual.map(|usual| usual.wait), Some(Span::secs(16)));
    let fixed = format!("cluster: x\n{NODES}{devices}fencing_delay: 30s\n{group}");
    let fixed = budget_by(&parse(&fixed).unwrap(), Some(Span::millis(500)));
    assert_eq!(fixed[0].usual.map(|usual| usual.wait), Some(Span::secs(30)));
    // A third vote decides without a wait.
    let witness = format!("cluster: x\n{NODES}{devices}witness: 10.0.0.9\n{group}");
    assert!(!budget(&parse(&witness).unwrap())[0].to_string().contains("tie"));
    let lone = "groups: {data: {resources: [drbd: r0], prefer: a, only_preferred: true}}\n";
    let cluster = parse(&format!("cluster: x\n{NODES}{devices}{lone}")).unwrap();
    assert_eq!(budget(&cluster)[0].protection, Protection::NoOtherNode);
}
