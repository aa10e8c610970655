//! `needs`, and services that run on every node.

use crate::rules::{NODES, errors, warnings};

fn text(service: &str, group: &str) -> String {
    format!(
        "{NODES}fencing: none\nchecks: {{uplink: {{ping: 192.0.2.1}}}}\n\
         services: {{proxy: {{kind: everywhere, {service}}}}}\n\
         groups: {{front: {{{group}, resources: [vip: 192.0.2.10/24]}}}}\n"
    )
}

const HAPROXY: &str = "agent: systemd:haproxy";

#[test]
fn a_proxy_pair_is_read() {
    let service = format!("{HAPROXY}, check: {{http: \"http://127.0.0.1:8404/health\"}}");
    let group = "needs: [proxy, uplink], prefer: a, failback: auto, failback_delay: 30s";
    let cluster = crm_config::parse(&format!("cluster: x\n{}", text(&service, group))).unwrap();
    assert!(cluster.services.is_empty() && cluster.everywhere[0].resources[0].check.is_some());
    assert_eq!(cluster.groups[0].needs, ["proxy", "uplink"]);
    assert_eq!(cluster.groups[0].failback_delay.as_millis(), 30_000);
}

#[test]
fn what_must_not_exist_twice_cannot_run_everywhere() {
    for (agent, parameters) in [
        ("mysql", "datadir: /data"),
        ("drbd", "drbd_resource: r0"),
        ("filesystem", "device: /dev/sdb, at: /data"),
        ("vip", "address: 192.0.2.7/24"),
        ("ocf:heartbeat:IPaddr2", "ip: 192.0.2.7"),
    ] {
        let found = errors(&text(&format!("agent: {agent}, {parameters}"), "needs: proxy"));
        assert_eq!(found, [format!("`{agent}` cannot run on every node")]);
    }
    for service in ["agent: process, command: /bin/x", "agent: apache", "agent: lsb:nginx"] {
        assert_eq!(errors(&text(service, "needs: proxy")), [""; 0]);
    }
}

#[test]
fn mistakes_around_needs_are_refused() {
    for (service, group, error) in [
        ("", "needs: prxy", "a group cannot need `prxy`"),
        ("", "needs: front", "a group cannot need `front`"),
        ("", "follow: proxy primary", "service `proxy` has no roles"),
        (", fall: 2", "needs: proxy", "`fall` does not apply to `kind: everywhere`"),
        (", on_fail: move", "needs: proxy", "invalid value for `on_fail`"),
        (", nodes: [c]", "prefer: a", "there is no node `c`"),
        (
            ", nodes: [b]",
            "needs: proxy, prefer: a, only_preferred: true",
            "group `front` may run nowhere",
        ),
    ] {
        assert_eq!(errors(&text(&format!("{HAPROXY}{service}"), group)), [error]);
    }
    let twice = text(HAPROXY, "needs: proxy").replace("vip: 192.0.2.10/24", "systemd:haproxy");
    assert_eq!(errors(&twice), ["group `front` and service `proxy` both use systemd:haproxy"]);
    let namesakes = text(HAPROXY, "needs: proxy").replace("uplink", "proxy");
    assert_eq!(errors(&namesakes), ["a check and a service are both called `proxy`"]);
    let idle = warnings(&text(HAPROXY, "failback_delay: 5s"));
    assert!(idle.contains(&"`failback_delay` changes nothing".to_owned()), "{idle:?}");
}
