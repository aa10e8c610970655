//! Nodes, their links, the witness, and who may operate them.

use crate::rules::{ARMED, errors, messages};
use crm_config::{NoCatalog, Severity, check, parse};

/// A daemon could never bind it, or send to it. A text that is in force with one stays so: a node that refused it after an
/// upgrade would run nothing.
#[test]
fn addresses_that_no_link_can_have_are_refused_in_a_new_text_only() {
    let with = |address: &str| {
        format!(
            "cluster: x\nnodes:\n  a: {{links: [10.0.0.1, \"{address}\"]}}\n  b: {{links: [10.0.0.2, 10.1.0.2]}}\nfencing: none\n"
        )
    };
    for (address, why) in [
        ("fe80::1", "needs an interface name"),
        ("febf::1", "needs an interface name"),
        ("::ffff:10.1.0.1", "IPv4"),
        ("255.255.255.255", "not the address of a machine"),
        ("0.0.0.7", "not the address of a machine"),
    ] {
        let text = with(address);
        let checked = check("x", &text, &NoCatalog);
        assert!(checked.cluster.is_none(), "{address}");
        let found = checked.diagnostics.iter().find(|found| found.severity == Severity::Error);
        let line = found.expect("an error").one_line();
        assert!(line.contains(why) && line.contains(address), "{line}");
        assert!(parse(&text).is_ok(), "{address} is in force");
    }
    for address in ["fe80::1%eth0", "10.1.0.1/24"] {
        let errors = messages(&with(address), Severity::Error);
        assert_eq!(errors, ["this link is not an IP address"], "{address}");
        assert!(parse(&with(address)).is_err());
    }
    assert!(check("x", &with("fd00::1"), &NoCatalog).cluster.is_some());
}

#[test]
fn sizes_of_clusters_are_bounded() {
    let nodes = |count: usize| {
        let lines: String =
            (1..=count).map(|n| format!("  n{n}: {{links: [10.0.0.{n}, 10.1.0.{n}]}}\n")).collect();
        format!("fencing: none\nnodes:\n{lines}")
    };
    assert_eq!(errors(&nodes(32)), [""; 0]);
    assert_eq!(errors(&nodes(33)), ["33 nodes are too many"]);
    assert_eq!(errors("fencing: none\nnodes: {}\n"), ["there are no nodes"]);
    let cluster = parse(&format!("cluster: x\n{}", nodes(9))).unwrap();
    assert_eq!(cluster.nodes.iter().filter(|node| node.voter).count(), 7);
}

#[test]
fn unreachable_witness_address_is_refused() {
    let found = errors(&format!("{ARMED}witness: 2001:db8::9\nfencing: none\n"));
    assert_eq!(found, ["no link can reach the witness"]);
    let other = ARMED.replace("10.1.0.", "2001:db8::");
    assert_eq!(errors(&format!("{other}witness: 2001:db8::9\nfencing: none\n")), [""; 0]);
}

#[test]
fn operators_are_reported_as_equivalent_to_root() {
    let told = |users: &str| {
        let text = format!("cluster: x\n{ARMED}{users}\nfencing: none\n");
        let found = check("x", &text, &NoCatalog).diagnostics;
        found.iter().filter(|found| found.message.contains("anything as root")).count()
    };
    assert_eq!((told("operators: [kim]"), told("operators: [root]")), (1, 0));
    assert_eq!(told("operate_only: [kim]"), 0);
}
