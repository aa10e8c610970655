//! A configuration held against what the installed agents say of themselves.

use super::check_replacement;
use crate::rules::NODES;
use crm_collections::SortedMap;
use crm_config::{
    AgentCatalog, FenceAgent, FenceParameter, Lookup, Objection, Severity, check, parse,
};
use crm_core::model::AgentRef;
use crm_metadata::MetaData;

/// A machine that has `vip`, one own agent, and one OCF agent.
struct Machine;

impl AgentCatalog for Machine {
    fn lookup(&self, agent: &AgentRef) -> Lookup {
        let parameters = match agent.name.as_str() {
            "vip" => return Lookup::Described(crm_agents::meta_data("vip").unwrap()),
            "queue" => r#"{"name": "spool", "required": true}, {"name": "user"}"#,
            "docker" => r#"{"name": "image", "required": true}"#,
            _ => return Lookup::Absent,
        };
        let json = format!(r#"{{"name": "{}", "parameters": [{parameters}]}}"#, agent.name);
        Lookup::Described(MetaData::parse(&json).unwrap())
    }
    fn objections(&self, agent: &AgentRef, _: &SortedMap<String, String>) -> Vec<Objection> {
        let refuses = match agent.name.as_str() {
            "umbrella" => true,
            "second" => false,
            _ => return Vec::new(),
        };
        let what = format!("{} is not what runs", agent.name);
        vec![Objection { refuses, what, instead: "write `systemd:first`".to_owned() }]
    }
    fn parameter_fault(&self, _: &AgentRef, params: &SortedMap<String, String>) -> Option<String> {
        params.values().any(|value| value == "/dev/untyped").then(|| "no type".to_owned())
    }
    fn fence_agent(&self, name: &str) -> FenceAgent {
        let parameter =
            |name: &str, replaces: Option<&str>, required, values: &[&str]| FenceParameter {
                name: name.to_owned(),
                replaces: replaces.map(str::to_owned),
                required,
                values: values.iter().map(|value| (*value).to_owned()).collect(),
            };
        let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        match name {
            "fence_apc" => FenceAgent::Told {
                parameters: vec![
                    parameter("action", None, true, &[]),
                    parameter("ip", Some("ipaddr"), true, &[]),
                    parameter("ipaddr", None, false, &[]),
                    parameter("password", Some("passwd"), true, &[]),
                    parameter("plug", Some("port"), true, &[]),
                    parameter("port", None, false, &[]),
                    parameter("auth", None, false, &["md5", "none"]),
                ],
                actions: list(&["on", "off", "reboot", "status"]),
            },
            "fence_serial" => FenceAgent::Told {
                parameters: Vec::new(),
                actions: list(&["off", "reboot", "monitor"]),
            },
            "fence_door" => {
                FenceAgent::Told { parameters: Vec::new(), actions: list(&["on", "off", "status"]) }
            }
            _ => FenceAgent::Absent { remedy: "install fence-agents".to_owned() },
        }
    }
}

#[test]
fn as3_fence_agent_is_checked_against_its_metadata() {
    let said = |device: &str| -> Vec<(usize, String)> {
        let text = format!(
            "cluster: x\n{NODES}fencing:\n  a: {{agent: command, command: x}}\n  b: {{agent: {device}}}\n"
        );
        let checked = check("x", &text, &Machine);
        let line = text.lines().position(|line| line.starts_with("  b: {agent")).unwrap() + 1;
        assert!(checked.cluster.is_some(), "{device}: {:?}", checked.diagnostics);
        let found = checked.diagnostics.iter().filter(|found| found.message.contains("fence_"));
        found.map(|found| (found.line.abs_diff(line), found.message.clone())).collect()
    };
    let one = |text: &str| vec![(0, text.to_owned())];
    let good = "fence_apc, ip: 192.0.2.1, plug: 7, password_file: /etc/crm/apc";
    assert_eq!(said(good), []);
    // By its older names as well.
    assert_eq!(said("fence_apc, ipaddr: 192.0.2.1, port: 7, password_file: /x"), []);
    assert_eq!(said(&good.replace("plug: 7, ", "")), one("`fence_apc` needs `plug`"));
    assert_eq!(
        said(&good.replace(", password_file: /etc/crm/apc", "")),
        one("`fence_apc` needs `password`")
    );
    assert_eq!(said(&format!("{good}, plgu: 7")), one("`fence_apc` has no parameter `plgu`"));
    assert_eq!(said(&format!("{good}, auth: md5")), []);
    assert_eq!(said(&format!("{good}, auth: md6")), one("`auth` of `fence_apc` cannot be `md6`"));
    assert_eq!(said("fence_serial"), one("`fence_serial` has no `status` action"));
    assert_eq!(said("fence_none_here"), one("`fence_none_here` is not installed on this machine"));
    // The finding points at the right one of several levels, and at the wrong key in it.
    let levels = format!(
        "cluster: x\n{NODES}fencing:\n  a: {{agent: command, command: x}}\n  b:\n    - {{agent: command, command: x}}\n    - agent: fence_apc\n      ip: x\n      plgu: 7\n"
    );
    let checked = check("x", &levels, &Machine);
    let found = checked.diagnostics.iter().filter(|found| found.message.contains("fence_"));
    let found: Vec<String> =
        found.map(|found| format!("{} {}", found.line, found.message)).collect();
    let line = levels.lines().position(|line| line.contains("fence_apc")).unwrap() + 1;
    assert_eq!(
        found,
        [
            format!("{line} `fence_apc` needs `password`"),
            format!("{line} `fence_apc` needs `plug`"),
            format!("{} `fence_apc` has no parameter `plgu`", line + 2),
        ]
    );
}

/// `fence_scsi` and its like answer "off" for a machine that runs on without its disk.
#[test]
fn as3_an_agent_that_does_not_cut_the_power_is_refused() {
    for (agent, why) in [
        ("fence_scsi, devices: /dev/sdb", "the right to write to a disk"),
        ("fence_ifmib, ip: 192.0.2.1", "a port of a network switch"),
        ("fence_azure_arm, network-fencing: 1", "when the network is cut"),
        // Nobody knows its name; it says itself that it cannot switch off and on again.
        ("fence_door", "has no `reboot`"),
    ] {
        let text = format!(
            "cluster: x\n{NODES}fencing:\n  a: {{agent: command, command: x}}\n  b: {{agent: {agent}}}\n"
        );
        let checked = check("x", &text, &Machine);
        let found: Vec<_> =
            checked.diagnostics.iter().filter(|found| found.message.contains("fence_")).collect();
        let line = text.lines().position(|line| line.starts_with("  b: {agent")).unwrap() + 1;
        assert!(
            matches!(&found[..], [only] if only.line == line && only.severity == Severity::Error && only.message.contains(why)),
            "{agent}: {found:?}"
        );
        assert!(checked.cluster.is_none());
        // An earlier version has accepted it, and a cluster may run with it.
        assert!(parse(&text).is_ok(), "{agent}");
    }
}

#[test]
fn as3_misspelt_check_parameter_is_reported() {
    let said = |more: &str| -> Vec<String> {
        let text = format!(
            "cluster: x\n{NODES}fencing:\n  a: {{agent: command, command: x, port: 7{more}}}\n  b: {{agent: command, command: x}}\n"
        );
        let checked = check("x", &text, &Machine);
        let found = checked.diagnostics.iter().filter(|found| found.message.contains("passed on"));
        found.map(|found| found.message.clone()).collect()
    };
    assert_eq!(said(", chekc: y"), ["`chekc` is only passed on to the command"]);
    assert_eq!(said(", chekc: y, check: z"), [""; 0]);
    assert_eq!(said(", check: z"), [""; 0]);
    assert_eq!(said(""), [""; 0]);
}

#[test]
fn installed_agents_add_diagnostics_but_never_change_the_model() {
    let text = |resource: &str| {
        format!("cluster: x\n{NODES}fencing: none\ngroups: {{g: {{resources: [{resource}]}}}}\n")
    };
    for (resource, severity, message, help) in [
        (
            "vip: {address: 10.0.0.7, interfcae: eth0}",
            Severity::Error,
            "`vip` has no parameter `interfcae`",
            "`interface`",
        ),
        ("vpi", Severity::Error, "there is no agent `vpi`", "`vip`"),
        ("queue: {user: mail}", Severity::Error, "`queue` needs `spool`", ""),
        (
            "ocf:heartbeat:docker: {image: x, nmae: y}",
            Severity::Warning,
            "`ocf:heartbeat:docker` has no parameter `nmae`",
            "image",
        ),
        ("ocf:heartbeat:docker", Severity::Error, "`ocf:heartbeat:docker` needs `image`", ""),
        (
            "systemd:nginx",
            Severity::Warning,
            "`systemd:nginx` is not installed on this machine",
            "cannot run",
        ),
        ("systemd:umbrella", Severity::Error, "umbrella is not what runs", "`systemd:first`"),
        ("systemd:second", Severity::Warning, "second is not what runs", "`systemd:first`"),
        ("process: /bin/x", Severity::Warning, "`process` is not installed on this machine", ""),
    ] {
        let text = text(resource);
        let checked = check("x", &text, &Machine);
        let found = checked
            .diagnostics
            .iter()
            .find(|found| found.message == message)
            .unwrap_or_else(|| panic!("{resource}: {:?}", checked.diagnostics));
        assert_eq!(found.severity, severity, "{resource}");
        assert!(
            found.help.clone().unwrap_or_default().contains(help),
            "{resource}: {:?}",
            found.help
        );
        assert!(parse(&text).is_ok(), "{resource}");
        if let Some(cluster) = checked.cluster {
            assert_eq!(cluster, parse(&checked.committed).unwrap(), "{resource}");
        }
    }
    assert!(check("x", &text("queue: {spool: /var/q}"), &Machine).cluster.is_some());
}

#[test]
fn parameters_that_an_agent_refuses_stop_a_new_text_but_not_the_one_in_force() {
    let group = |name: &str| format!("  {name}: {{resources: [queue: {{spool: /dev/untyped}}]}}\n");
    let old = format!("cluster: x\n{NODES}fencing: none\ngroups:\n{}", group("g"));
    assert!(check("x", &old, &Machine).cluster.is_none());
    assert!(parse(&old).is_ok());
    let replaces = |text: &str| check_replacement(text, &old, &Machine).cluster;
    assert!(replaces(&format!("{old}operators: ann\n")).is_some());
    assert!(replaces(&format!("{old}{}", group("h"))).is_none());
}
