//! An agent's meta-data decide how its resources are read, and which resources conflict.

use super::check_replacement;
use crate::rules::NODES;
use crm_config::{AgentCatalog, Checked, Lookup, NoCatalog, Severity, check};
use crm_config::{Effect, describe_change, parse};
use crm_core::model::AgentRef;
use crm_core::types::time::Span;
use crm_metadata::MetaData;

const WEBCACHE: &str = r#"{"name": "webcache", "short_description": "HELP", "primary": "port",
  "parameters": [
    {"name": "port", "type": "integer", "required": true, "unique": true, "description": "HELP"},
    {"name": "mode", "values": ["fast", "safe"], "default": "safe"},
    {"name": "admin_port", "claim": "port"}, {"name": "spool", "claim": "directory"}],
  "stateless": true, "observe": "everywhere",
  "actions": [{"name": "start", "timeout_ms": 7000}, {"name": "status", "interval_ms": 3000}]}"#;
const LISTENER: &str = r#"<resource-agent name="oralsnr"><parameters>
  <parameter name="sid" unique="1" required="1"/><parameter name="listener" unique="1"/><parameter name="user"/>
  </parameters><actions><action name="start" timeout="120s"/><action name="stop" timeout="5s"/></actions></resource-agent>"#;

/// Has the built-in agents, `webcache` and `ocf:heartbeat:oralsnr`.
struct Machine;

impl AgentCatalog for Machine {
    fn lookup(&self, agent: &AgentRef) -> Lookup {
        let meta = match agent.to_string().as_str() {
            "webcache" => MetaData::parse(WEBCACHE).ok(),
            "ocf:heartbeat:oralsnr" => MetaData::parse(LISTENER).ok(),
            name => crm_agents::meta_data(name),
        };
        meta.map_or(Lookup::CannotTell, Lookup::Described)
    }
}

/// One group for each resource.
fn text(resources: &[&str]) -> String {
    let group = |(index, resource)| format!("  g{index}:\n    resources:\n      - {resource}\n");
    let groups: String = resources.iter().enumerate().map(group).collect();
    format!("cluster: x\n{NODES}fencing: none\ngroups:\n{groups}")
}

fn checked(resources: &[&str]) -> Checked {
    check("x", &text(resources), &Machine)
}

#[test]
fn a_node_without_the_agent_reads_the_committed_text_alike() {
    let checked = checked(&["webcache: 80", "ocf:heartbeat:oralsnr: {sid: A}"]);
    let cluster = parse(&checked.committed).unwrap();
    assert_eq!(Some(&cluster), checked.cluster.as_ref());
    let (cache, listener) = (&cluster.groups[0].resources[0], &cluster.groups[1].resources[0]);
    assert_eq!(cache.params["port"], "80");
    assert!(cache.stateless && cache.observe_everywhere);
    assert_eq!((cache.timeouts.start, cache.interval), (Span::secs(7), Span::secs(3)));
    // An OCF agent's timeouts are minimums.
    let times = listener.timeouts;
    assert_eq!((times.start, times.stop), (Span::secs(120), Span::secs(60)));
    assert!(!checked.committed.contains("HELP"));
    // That node can apply a change, too, and still checks it.
    let replace = |new| check_replacement(&text(&[new]), &checked.committed, &NoCatalog);
    assert!(parse(&replace("webcache: 81").committed).is_ok());
    assert!(replace("webcache: many").cluster.is_none());
}

#[test]
fn nothing_is_committed_for_the_agents_that_earlier_releases_knew() {
    let resources = ["vip: 10.0.0.9/24", "mysql: /srv/db", "systemd:nginx", "process: sleep 9"];
    let checked = checked(&resources);
    assert_eq!(checked.committed, text(&resources));
    assert_eq!(checked.cluster.unwrap(), parse(&text(&resources)).unwrap());
}

#[test]
fn conflicts_are_refused_in_a_new_text_and_a_risk_in_force() {
    let filesystem = "filesystem: {device: LABEL=data, at: /srv/a}";
    for pair in [
        ["vip: 10.0.0.9/24", "ocf:heartbeat:IPaddr2: {ip: 10.0.0.9, nic: eth0}"],
        ["ocf:heartbeat:IPaddr: {ip: 10.0.0.9}", "heartbeat:IPaddr: {args: [10.0.0.9/24/eth0]}"],
        ["vip: 2001:db8::7/64", "ocf:heartbeat:IPv6addr: {ipv6addr: '2001:DB8:0::7'}"],
        [filesystem, "ocf:heartbeat:Filesystem: {device: /dev/sdb, directory: /srv//a/}"],
        [filesystem, "ocf:heartbeat:Filesystem: {device: -L data, directory: /srv/b}"],
        [filesystem, "filesystem: {device: /dev/disk/by-label/data, at: /srv/b}"],
        ["mysql: /srv/db", "webcache: {port: 80, spool: /srv/db/}"],
        ["mysql: /srv/db", "webcache: {port: 80, admin_port: 3306}"],
        ["webcache: {port: 80}", "webcache: {port: 080, mode: fast}"],
        ["ocf:heartbeat:oralsnr: {sid: A}", "ocf:heartbeat:oralsnr: {sid: A, user: x}"],
    ] {
        assert!(checked(&pair).cluster.is_none(), "{pair:?}");
        let (text, in_force) = (text(&pair), parse(&text(&pair)).expect("it stays in force"));
        let applied = check_replacement(&text, &text, &Machine);
        let described = parse(&applied.committed).unwrap();
        assert!(applied.cluster.is_some(), "{pair:?}: {:?}", applied.diagnostics);
        assert_eq!(described.risks.len(), 1, "{pair:?}: {:?}", described.risks);
        let changes = describe_change(&in_force, &described);
        assert!(changes.iter().all(|change| change.effect != Effect::Interrupts), "{changes:?}");
        assert!(
            described.groups[0].resources[0].clashes_with(&described.groups[1].resources[0])
                || pair[1].contains("admin_port")
        );
    }
}

#[test]
fn resources_that_only_share_a_setting_do_not_conflict() {
    for pair in [
        [
            "ocf:heartbeat:IPaddr2: {ip: 10.0.0.8, nic: eth0}",
            "ocf:heartbeat:IPaddr2: {ip: 10.0.0.9, nic: eth0}",
        ],
        [
            "ocf:heartbeat:oralsnr: {sid: A, listener: ONE}",
            "ocf:heartbeat:oralsnr: {sid: A, listener: TWO}",
        ],
        [
            "filesystem: {device: 'nas:/a', at: /a}",
            "ocf:heartbeat:Filesystem: {device: 'nas:/a', directory: /b}",
        ],
        ["filesystem: {device: /dev/sdb, at: /srv/db}", "mysql: /srv/db"],
    ] {
        let checked = checked(&pair);
        assert!(checked.cluster.is_some(), "{pair:?}: {:?}", checked.diagnostics);
    }
}

#[test]
fn a_wrong_parameter_is_reported_for_every_class() {
    for (resource, name, severity) in [
        ("webcache: {port: many}", "`port`", Severity::Error),
        ("webcache: {port: 80, mode: slow}", "`mode`", Severity::Error),
        ("webcache: {port: 80, nonsense: 1}", "`nonsense`", Severity::Error),
        ("systemd:nginx: {nonsense: 1}", "`nonsense`", Severity::Error),
        ("lsb:nginx: {check: x, nonsense: 1}", "`nonsense`", Severity::Warning),
        ("heartbeat:nginx: {nonsense: 1}", "`nonsense`", Severity::Warning),
        ("ocf:heartbeat:oralsnr: {sid: A, nonsense: 1}", "`nonsense`", Severity::Warning),
    ] {
        let all = checked(&[resource]).diagnostics;
        let found: Vec<_> = all.iter().filter(|it| it.message.contains(name)).collect();
        assert!(matches!(found[..], [only] if only.severity == severity), "{resource}: {all:?}");
        assert!(parse(&text(&[resource])).is_ok(), "{resource} may be in force");
    }
}

#[test]
fn a_fault_that_only_changed_meta_data_cause_is_refused() {
    struct OtherPrimary;
    impl AgentCatalog for OtherPrimary {
        fn lookup(&self, _: &AgentRef) -> Lookup {
            let changed = WEBCACHE.replace(r#""primary": "port""#, r#""primary": "admin_port""#);
            Lookup::Described(MetaData::parse(&changed).unwrap())
        }
    }
    let in_force = checked(&["webcache: 80"]).committed;
    let applied = check_replacement(&text(&["webcache: 80"]), &in_force, &OtherPrimary);
    assert!(applied.cluster.is_none(), "{:?}", applied.diagnostics);
}
