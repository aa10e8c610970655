//! The shipped rules and dashboard, in a real Prometheus that scrapes `crm web` through faults.
//!
//! The rules wait a quarter of their time. `dist/monitoring/alerts.test.yml` has the real times.

use super::support::{
    TWO, WEB, bring_back, bring_home, patient, stateless_group, with_device, without_device,
};
use crm_tests::namespaces::{FenceMode, Laboratory, Options};
use crm_tests::postgresql::Pair;
use crm_tests::prometheus::{Prometheus, Series, Settings, start_web};
use crm_tests::witness_store::Certificates;
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(180);
const SPEED_UP: Option<u32> = Some(4);
const CRITICAL: &str = "severity=\"critical\"";
const NONE: [&str; 0] = [];
/// From `htpasswd -nBC 4`, for the password `se:cret`.
const HASH: &str = "$2y$04$ol8sNtjqaZpg10cRCKFYaeDF9TWojyXtbE0EBSmDESOSkDHt/HF0S";

/// Replicated data that report a resync while a file exists. DRBD needs virtual machines.
const MIRROR: &str = r#"#!/bin/sh
case "$1" in
meta-data) echo '{"name": "mirror", "observe": "everywhere", "actions": [{"name": "start"},
    {"name": "stop"}, {"name": "status", "interval_ms": 2000}, {"name": "meta-data"}]}' ;;
start) : >/run/lock/runs ;;
stop) rm -f /run/lock/runs ;;
status)
    echo "attribute eligible yes" >&3
    [ ! -e /run/lock/resync ] || echo "attribute resync_progress $(cat /run/lock/resync)" >&3
    [ -e /run/lock/runs ] || exit 7 ;;
*) exit 3 ;;
esac
"#;

/// A PostgreSQL pair and a mirror, which Prometheus scrapes with TLS and a login.
struct Site {
    pair: Pair,
    prometheus: Prometheus,
    web_config: String,
}

impl Site {
    fn new() -> Site {
        let mut pair = Pair::without_database(Options::new(TWO, 1));
        for node in pair.lab.nodes.values() {
            let path = node.disk.join("agents/mirror");
            std::fs::write(&path, MIRROR).expect("the agent");
            std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("its mode");
        }
        pair.install("--data-checksums");
        let protection = pair.protection_yaml().replace("timeout:", "check: /bin/true, timeout:");
        let config = pair.configuration(&protection, &["sync: on"]);
        let config = config.replace("groups:\n", "groups:\n  files: {resources: [mirror: {}]}\n");
        pair.lab.found(&(config + "reboot: {command: pkill -x crmd}\n"));
        pair.init();

        let certificates =
            Certificates::new(&pair.lab.directory.join("tls"), "IP:10.77.0.1,IP:10.77.0.2");
        let web_config = certificates.file("web.yml");
        let text = format!(
            "tls_server_config: {{cert_file: server.pem, key_file: server.key}}\n\
             basic_auth_users: {{prometheus: {HASH}}}\n"
        );
        std::fs::write(&web_config, text).expect("web.yml");
        for node in pair.lab.nodes.values() {
            start_web(node, &["--web.config.file", &web_config]);
        }

        let job = json!({
            "scheme": "https",
            "tls_config": {"ca_file": certificates.file("ca.pem")},
            "basic_auth": {"username": "prometheus", "password": "se:cret"},
        });
        let job = job.as_object().cloned().expect("a map");
        let prometheus = Prometheus::start(&pair.lab, TWO, Settings { job, speed_up: SPEED_UP });
        Site { pair, prometheus, web_config }
    }

    /// Waits until a series of the panel has these labels, and a value that is wanted.
    fn wait_shown(&self, title: &str, labels: &[(&str, &str)], wanted: impl Fn(f64) -> bool) {
        let matches = |series: &Series| {
            labels.iter().all(|(name, value)| series.label(name) == *value) && wanted(series.value)
        };
        self.pair.lab.wait(&format!("the panel {title:?} shows {labels:?}"), LIMIT, |_| {
            self.prometheus.panel(title).iter().any(matches)
        });
    }

    fn wait_roles(&self, primary: &str, standby: &str) {
        self.wait_shown("Roles", &[("node", primary), ("role", "primary")], is_yes);
        self.wait_shown("Roles", &[("node", standby), ("role", "standby")], is_yes);
        self.pair
            .lab
            .wait("no old role is shown", LIMIT, |_| self.prometheus.panel("Roles").len() == 2);
    }

    fn shows_lag_and_resync(&self) {
        let beta = [("node", "beta")];
        self.pair.sql("beta", "SELECT pg_wal_replay_pause()");
        self.pair.sql("alpha", "CREATE TABLE lag AS SELECT generate_series(1, 20000)");
        self.wait_shown("Replication lag in bytes", &beta, |bytes| bytes > 100_000.0);
        self.wait_shown("Replication lag in time", &beta, |seconds| seconds > 0.0);
        self.pair.sql("beta", "SELECT pg_wal_replay_resume()");
        self.wait_shown("Replication lag in time", &beta, |seconds| seconds <= 0.0);

        let (lab, files) = (&self.pair.lab, [("group", "files")]);
        assert!(self.prometheus.panel("Resync progress").is_empty());
        lab.node("beta").script("echo done_per_mille=250 left_seconds=90 >/run/lock/resync");
        self.wait_shown("Resync progress", &files, |done| (0.24..0.26).contains(&done));
        self.wait_shown("Resync time left", &files, |left| (89.0..91.0).contains(&left));
        lab.node("beta").script("rm /run/lock/resync");
    }

    /// The first node stays off for longer than `CrmNodeSilent` waits.
    fn reboot_all(&mut self) {
        self.pair.lab.node("alpha").crm(&["reboot", "--all", "--yes", "--no-wait"]);
        let mut waiting = TWO.to_vec();
        for seconds_off in [40, 4] {
            let lab = &self.pair.lab;
            let has_left = |name: &&str| lab.node(name).log().contains("left in order");
            lab.wait("a node leaves", LIMIT, |_| waiting.iter().any(has_left));
            let name = waiting.remove(waiting.iter().position(has_left).expect("a node"));
            lab.power_off(name);
            let silent = format!("max_over_time(up[{seconds_off}s]) == 0");
            lab.wait("Prometheus misses it", LIMIT, |_| !self.prometheus.query(&silent).is_empty());

            self.pair.power_on(name);
            // The nodes share one kernel, so a file stands in for the boot id.
            let node = self.pair.lab.node_mut(name);
            node.script(
                "cd /proc/sys/kernel/random; cat uuid >/run/lock/id; \
                 mount --bind /run/lock/id boot_id",
            );
            node.start_daemon(&[]);
            start_web(node, &["--web.config.file", &self.web_config]);
        }
        self.pair.lab.node("alpha").crm(&["reboot", "--wait"]);
    }
}

fn is_yes(value: f64) -> bool {
    value > 0.5
}

fn wait_fired(lab: &Laboratory, prometheus: &Prometheus, alert: &str) {
    lab.wait(&format!("{alert} fires"), LIMIT, |_| {
        prometheus.fired("").iter().any(|name| name == alert)
    });
}

fn scraped_proxy_pair(config: fn(&Laboratory, &str) -> String) -> (Laboratory, Prometheus) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    lab.found(&patient(&config(&lab, &stateless_group("web", "alpha, beta", WEB))));
    bring_home(&lab, "web", "alpha");
    lab.nodes.values().for_each(|node| start_web(node, &[]));
    let settings = Settings { speed_up: SPEED_UP, ..Settings::default() };
    let prometheus = Prometheus::start(&lab, TWO, settings);
    (lab, prometheus)
}

#[test]
#[ignore = "takes minutes, and needs Prometheus: tests/run page"]
fn the_rules_and_the_dashboard_follow_a_reboot_an_outage_and_the_death_of_the_cluster() {
    let mut site = Site::new();
    site.wait_roles("alpha", "beta");
    site.wait_shown("Current outage", &[], |seconds| seconds <= 0.0);
    site.shows_lag_and_resync();

    site.reboot_all();
    let (primary, standby) = site.pair.wait_for_standby();
    site.wait_roles(primary, standby);
    site.wait_shown("Moves, last hour", &[("group", "readers")], |moves| moves >= 2.0);
    let (lab, prometheus) = (&site.pair.lab, &site.prometheus);
    assert_eq!(prometheus.fired(""), NONE);
    let takeovers = prometheus.query("crm_group_takeovers_total > 0");
    assert!(takeovers.is_empty(), "{takeovers:?}");

    // The primary's plug is pulled, so it cannot be fenced.
    let writers = [("group", "writers")];
    let lost = || {
        let shown = prometheus.panel("Time without service, last hour").into_iter();
        shown.filter(|series| series.label("group") == "writers").map(|series| series.value).sum()
    };
    let lost_before: f64 = lost();
    lab.set_fencing(FenceMode::Fails);
    lab.power_off(primary);
    site.wait_shown("Service", &writers, |served| !is_yes(served));
    site.wait_shown("Current outage", &[], |seconds| seconds >= 20.0);
    assert!(lost() >= lost_before + 15.0, "{lost_before} s before, and {} s now", lost());
    wait_fired(lab, prometheus, "CrmServiceDown");
    assert_eq!(prometheus.fired(CRITICAL), ["CrmServiceDown"]);

    // The device's `check` always reports that the power is on.
    lab.node(standby).crm(&["confirm-dead", primary, "--i-am-certain", primary, "--ignore-device"]);
    site.wait_shown("Service", &writers, is_yes);
    site.wait_shown("Roles", &[("node", standby), ("role", "primary")], is_yes);
    lab.wait("no critical alert is left, and the outage stays on the dashboard", LIMIT, |_| {
        prometheus.query(&format!("ALERTS{{{CRITICAL}}}")).is_empty()
            && lost() >= lost_before + 15.0
            && !prometheus.query("crm_group_takeovers_total > 0").is_empty()
    });

    lab.power_off(standby);
    wait_fired(lab, prometheus, "CrmClusterSilent");
    site.wait_shown("Nodes that answer", &[], |nodes| !is_yes(nodes));
    assert_eq!(prometheus.fired(CRITICAL), ["CrmClusterSilent", "CrmServiceDown"]);
    assert_eq!(prometheus.failures(&[]), NONE);
}

#[test]
#[ignore = "takes a minute, and needs Prometheus: tests/run page"]
fn a_pair_that_has_lost_a_node_and_still_serves_only_warns() {
    let (lab, prometheus) = scraped_proxy_pair(without_device);
    lab.power_off("beta");
    // The second of these waits twice as long as the critical rules.
    wait_fired(&lab, &prometheus, "CrmNoQuorum");
    wait_fired(&lab, &prometheus, "CrmNodeSilent");
    assert_eq!(prometheus.fired(CRITICAL), NONE);
    assert!(prometheus.panel("Groups served").iter().any(|series| is_yes(series.value)));
}

#[test]
#[ignore = "takes minutes, and needs Prometheus: tests/run page"]
fn the_fourth_takeover_within_an_hour_warns() {
    let (mut lab, prometheus) = scraped_proxy_pair(with_device);
    let rounds = [("alpha", "beta"), ("beta", "alpha")].repeat(2);
    for (before, (owner, standby)) in rounds.into_iter().enumerate() {
        let counted = format!("crm_group_takeovers_total == {before}");
        lab.wait(&counted, LIMIT, |_| prometheus.query(&counted).len() == 2);
        let alerts = prometheus.query("last_over_time(ALERTS{alertname=\"CrmGroupFlaps\"}[1h])");
        assert!(alerts.is_empty(), "after {before} takeovers: {alerts:?}");

        bring_home(&lab, "web", owner);
        lab.power_off(owner);
        lab.wait_running("web", standby);
        bring_back(&mut lab, owner);
        start_web(lab.node(owner), &[]);
    }
    wait_fired(&lab, &prometheus, "CrmGroupFlaps");

    // This cluster has no database, no replicated data, and no check of its fencing devices.
    let absent = ["crm_service_", "crm_standby_lag_", "crm_resync_", "crm_fence_"];
    assert_eq!(prometheus.failures(&absent), NONE);
    let failures = prometheus.failures(&absent[1..]);
    assert!(failures.len() == 2 && failures[0].starts_with("Roles: never had"), "{failures:?}");
}
