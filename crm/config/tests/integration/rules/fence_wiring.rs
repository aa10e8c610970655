//! Levels with `all`, and devices that cannot be connected as written.

use super::{NODES, check_replacement, errors, warnings};
use crm_config::{NoCatalog, parse};
use crm_core::types::time::Span;

fn fencing(a: &str, b: &str) -> String {
    format!("{NODES}fencing:\n  a: {a}\n  b: {b}\n")
}

fn pdu(ip: u8, plug: u8) -> String {
    format!("{{agent: fence_apc, ip: 10.9.0.{ip}, plug: {plug}}}")
}

#[test]
fn the_devices_under_all_share_a_level_and_its_time() {
    let both = |plug| format!("{{all: [{}, {}]}}", pdu(1, plug), pdu(2, plug));
    let text = fencing(&format!("[{{agent: fence_redfish, ip: 10.9.1.1}}, {}]", both(1)), &both(2));
    assert_eq!((errors(&text), warnings(&text)), (vec![], vec![]));
    let cluster = parse(&format!("cluster: x\n{text}")).unwrap();
    let sizes =
        |node: &str| cluster.fencing.levels(&node.into()).map(<[_]>::len).collect::<Vec<_>>();
    assert_eq!((sizes("a"), sizes("b")), (vec![1, 2], vec![2]));
    assert_eq!(cluster.fencing.longest(&"a".into()), Span::secs(40));
}

#[test]
fn a_parameter_that_is_called_all_stays_a_parameter() {
    let text = fencing("{agent: command, command: x, all: yes}", &pdu(1, 2));
    let cluster = parse(&format!("cluster: x\n{text}")).unwrap();
    assert_eq!(Vec::from_iter(cluster.fencing.levels(&"a".into()).map(<[_]>::len)), [1]);
}

#[test]
fn a_malformed_all_is_refused() {
    let one = pdu(1, 1);
    for (level, words) in [
        ("{all: []}".to_owned(), "needs a list"),
        (format!("{{all: {one}}}"), "needs a list"),
        (format!("{{all: [{one}], timeout: 5s}}"), "no key `timeout`"),
        (format!("{{all: [{{all: [{one}]}}]}}"), "has no `agent`"),
        (format!("{{all: [{one}, {one}]}}"), "same device twice"),
    ] {
        let found = errors(&fencing(&level, &pdu(1, 2)));
        assert!(found.iter().any(|error| error.contains(words)), "{level}: {found:?}");
    }
}

#[test]
fn a_copied_command_that_names_the_other_node_is_refused() {
    for (a, b, is_refused) in [
        ("/off a", "/off b", false),
        ("/off", "/off", false),
        ("/off --via a $CRM_FENCE_TARGET", "/off --via a $CRM_FENCE_TARGET", false),
        ("/off --via a, plug: 1", "/off --via a, plug: 2", false),
        ("/off --among a b", "/off --among a b", false),
        ("/off a", "/off a", true),
        ("/sbin/off-b", "/sbin/off-b", true),
    ] {
        let [a, b] = [a, b].map(|it| format!("{{agent: command, command: {it}}}"));
        let found = errors(&fencing(&a, &b));
        assert_eq!(found.len(), usize::from(is_refused), "{a} {b}: {found:?}");
    }
}

#[test]
fn one_bmc_or_plug_for_two_nodes_is_refused() {
    let ipmi = "agent: fence_ipmilan, ip: bmc.example";
    for (a, b, is_refused) in [
        (ipmi, ipmi, true),
        (ipmi, "agent: fence_redfish, ipaddr: BMC.example, username: b, ipport: 443", true),
        (ipmi, "agent: fence_ipmilan, ip: bmc.example, delay: 5, plug: b", true),
        (ipmi, "agent: fence_ipmilan, ip: other.example", false),
        (ipmi, "agent: fence_ipmilan, ip: bmc.example, ipport: 6231", false),
        (
            "agent: fence_redfish, ip: x, systems_uri: /1",
            "agent: fence_redfish, ip: x, systems_uri: /2",
            false,
        ),
        ("agent: fence_apc, ip: x, plug: 1", "agent: fence_apc_snmp, ip: x, port: 1", true),
        ("agent: fence_apc, ip: x, plug: '1,2'", "agent: fence_apc, ip: x, plug: '2,3'", true),
        ("agent: fence_apc, ip: x, plug: 1", "agent: fence_apc, ip: x, plug: 2", false),
        ("agent: fence_apc, ip: x, plug: 1", "agent: fence_apc, ip: y, plug: 1", false),
        ("agent: fence_virsh, ip: x, plug: vm", "agent: fence_virsh, ip: x, plug: vm", true),
        ("agent: fence_aws, plug: i-1", "agent: fence_aws, plug: i-1", true),
        // These find the machine by the node's name.
        ("agent: fence_homemade, plug: bmc", "agent: fence_homemade, plug: bmc", false),
        ("agent: fence_virsh, ip: x", "agent: fence_virsh, ip: x", false),
        ("agent: command, command: x", "agent: command, command: x", false),
    ] {
        let found = errors(&fencing(&format!("{{{a}}}"), &format!("{{{b}}}")));
        assert_eq!(found.iter().any(|it| it.contains("by the same")), is_refused, "{b}: {found:?}");
    }
}

#[test]
fn two_outlets_as_alternatives_are_a_warning_and_a_risk() {
    let risks = |a: &str| {
        let text = fencing(a, &pdu(1, 2));
        let warned = warnings(&text).iter().filter(|it| it.contains("alternatives")).count();
        let risks = parse(&format!("cluster: x\n{text}")).unwrap().risks;
        (warned, risks.iter().filter(|risk| risk.help.contains("all:")).count())
    };
    assert_eq!(risks(&format!("[{}, {}]", pdu(1, 1), pdu(2, 1))), (1, 1));
    assert_eq!(risks(&format!("[{}, {}]", pdu(1, 1), pdu(1, 5))), (1, 1));
    let by_snmp = pdu(1, 1).replace("apc", "apc_snmp");
    assert_eq!(risks(&format!("[{}, {by_snmp}]", pdu(1, 1))), (0, 0), "the same outlet");
}

#[test]
fn existing_fault_is_a_risk_and_does_not_block_other_changes() {
    let bmc = |ip: u8| format!("{{agent: fence_ipmilan, ip: 10.9.1.{ip}}}");
    let text = |b| format!("cluster: x\n{}", fencing(&bmc(1), &bmc(b)));
    let (sound, faulty) = (text(2), text(1));
    let risks = parse(&faulty).unwrap().risks;
    assert!(risks.iter().any(|risk| risk.line == 5 && risk.what.contains("same BMC")), "{risks:?}");
    let changed = format!("# A comment moves every line.\n{faulty}");
    let accepts = |in_force| check_replacement(&changed, in_force, &NoCatalog).cluster.is_some();
    assert_eq!((accepts(&faulty), accepts(&sound)), (true, false));
}
