//! Health checks. The messages for wrong ones are in `errors/checks.snap`.

use super::NODES;
use crm_core::model::{Cluster, Probe};

fn cluster(rest: &str) -> Cluster {
    crm_config::parse(&format!("cluster: x\n{NODES}fencing: none\n{rest}")).expect("it is valid")
}

#[test]
fn every_probe_has_an_address_without_dns() {
    for (text, probe) in [
        ("tcp: 5432", "tcp 127.0.0.1:5432"),
        ("tcp: '[::1]:80'", "tcp [::1]:80"),
        ("ping: [10.0.0.9, 'fd00::1']", "ping 10.0.0.9 fd00::1"),
        ("http: 'http://localhost'", "http 127.0.0.1:80"),
        ("http: 'https://[::1]/a@b:1'", "http [::1]:443"),
        ("http: 'https://me:pw@shop.test:8443?x', address: 10.0.0.7", "http 10.0.0.7:8443"),
    ] {
        let cluster = cluster(&format!("checks: {{it: {{{text}}}}}"));
        assert_eq!(cluster.checks[0].check.probe.to_string(), probe);
    }
}

#[test]
fn only_a_map_is_a_health_check() {
    let with = |check: &str| {
        let resource = format!("process: {{command: x, stateless: true, check: {check}}}");
        let cluster = cluster(&format!("groups: {{g: {{resources: [{resource}]}}}}"));
        let resource = &cluster.groups[0].resources[0];
        let probe = resource.check.as_ref().map(|check| check.probe.clone());
        (resource.params.contains_key("check"), probe)
    };
    assert_eq!(with("y"), (true, None));
    let probe = Probe::Command { command: "y".into(), user: None };
    assert_eq!(with("{command: y}"), (false, Some(probe)));
}
