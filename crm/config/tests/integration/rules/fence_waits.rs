//! The waits inside fence agents, and devices that lose power with their machine.

use super::{ARMED, NODES, errors, warnings};
use crm_config::{budget, parse, uncovered_power_loss};
use crm_core::model::{Cluster, FenceDevice, Fencing};
use crm_core::types::time::Span;

const GROUP: &str =
    "groups: {g: {resources: [filesystem: {device: /dev/sdb, at: /data, type: ext4}]}}\n";
const WITNESS: &str = "witness: {address: 10.0.0.9}\n";

/// Both nodes get these levels; `@` becomes 1 and 2.
fn fencing(levels: &str) -> String {
    format!(
        "fencing:\n  a: [{}]\n  b: [{}]\n{GROUP}",
        levels.replace('@', "1"),
        levels.replace('@', "2")
    )
}

fn pair(device: &str) -> String {
    format!("{NODES}{}", fencing(&format!("{{agent: {device}, ip: 10.2.0.@}}")))
}

fn read(rest: &str) -> Cluster {
    parse(&format!("cluster: x\n{rest}")).unwrap()
}

fn first(cluster: &Cluster) -> &FenceDevice {
    cluster.fencing.all_devices().next().unwrap()
}

fn usual_fencing(cluster: &Cluster) -> Span {
    budget(cluster)[0].usual.unwrap().device
}

#[test]
fn r6_agent_delay_is_dropped_with_a_warning_where_nodes_take_turns() {
    let text = pair("fence_ipmilan, delay: 15");
    assert_eq!(read(&text).fencing, read(&pair("fence_ipmilan")).fencing);
    assert_eq!(warnings(&text)[0], "the `delay` of node `a` is not passed to `fence_ipmilan`");
    let command = read(&pair("command, command: x, delay: 15"));
    assert!(first(&command).params.contains_key("delay"), "it may mean anything there");
}

#[test]
fn a_delay_that_is_passed_on_counts_in_the_timeout_and_the_budget() {
    for other in [WITNESS, "fencing_delay: 40s\n"] {
        let text = format!("{other}{}", pair("fence_ipmilan, delay: 15"));
        let cluster = read(&text);
        assert_eq!(
            (first(&cluster).timeout, usual_fencing(&cluster)),
            (Span::secs(35), Span::secs(17))
        );
        assert_eq!(warnings(&text), [""; 0]);
    }
}

#[test]
fn a_default_timeout_grows_with_the_agents_waits_and_the_turns_stay_those_of_earlier_releases() {
    for (device, timeout, usual) in [
        ("fence_ipmilan", 20, 2),
        ("fence_ipmilan, power-timeout: 60, login_timeout: 10", 75, 2),
        ("fence_bladecenter", 20, 12),
        ("fence_aws", 65, 60),
        ("fence_azure_arm", 155, 150),
        ("fence_sbd, devices: /dev/sdc", 35, 35),
    ] {
        let cluster = read(&pair(device));
        let times = (first(&cluster).timeout, usual_fencing(&cluster));
        assert_eq!(times, (Span::secs(timeout), Span::secs(usual)), "{device}");
        assert!(cluster.risks.is_empty(), "{device}: {:?}", cluster.risks);
        let Fencing::Devices { delay, longest_turn, .. } = cluster.fencing else { panic!() };
        assert_eq!((delay, longest_turn), (Span::secs(25), Span::secs(25)), "{device}");
        let budget = &budget(&cluster)[0];
        assert!(budget.usual.unwrap().sum() < budget.at_worst.unwrap(), "{budget}");
    }
}

#[test]
fn a_written_timeout_that_is_too_short_is_reported_and_still_loads() {
    let sleeps = pair("fence_ipmilan, power_wait: 10, timeout: 10s");
    assert!(errors(&sleeps)[0].contains("sleeps for longer than its `timeout`: `power_wait` 10s"));
    assert!(read(&sleeps).risks[0].help.contains("`timeout: 15s`"));
    for device in ["fence_aws", "fence_redfish, power_timeout: 60", "fence_sbd, power_timeout: 60"]
    {
        let text = pair(&format!("{device}, timeout: 30s"));
        assert_eq!(errors(&text), [""; 0]);
        assert!(read(&text).risks[0].help.contains("`timeout: 65s`"), "{device}");
    }
    assert!(read(&pair("fence_sbd, timeout: 15s")).risks.is_empty(), "the disk decides");
}

#[test]
fn a_pulled_plug_is_not_covered_unless_something_else_than_the_bmc_proves_it() {
    const BMC: &str = "{agent: fence_ipmilan, ip: 10.2.0.@}";
    const PDU: &str = "{agent: fence_apc, ip: 10.2.0.9, plug: @}";
    let said = |nodes: &str, levels: &str| {
        uncovered_power_loss(&read(&format!("{nodes}{}", fencing(levels)))).concat()
    };
    for levels in [
        BMC.to_owned(),
        format!("{BMC}, {{agent: fence_redfish, ip: 10.2.0.@}}"),
        format!("{BMC}, {{agent: fence_scsi}}"),
        format!("{{all: [{BMC}, {PDU}]}}"),
    ] {
        assert!(said(NODES, &levels).contains("if the plug of a or b is pulled"), "{levels}");
    }
    assert!(said(ARMED, BMC).contains("a third vote"), "watchdogs alone prove nothing");
    assert!(said(NODES, "{agent: fence_virsh, plug: vm@}").contains("the host of a or b"));
    assert_eq!(said(NODES, &format!("{BMC}, {PDU}")), "");
    assert_eq!(said(NODES, &format!("{BMC}, {{agent: fence_sbd}}")), "");
    assert_eq!(said(&format!("{ARMED}{WITNESS}"), BMC), "");
}
