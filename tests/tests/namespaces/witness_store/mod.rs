//! Two nodes with watchdogs, whose third vote is in a real etcd or MinIO of three members with TLS.

mod faults;
mod operation;

use super::support::{TWO, WEB, bring_back, pids, wait_whole, web_group};
use crm_core::data::status::NodeState;
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::witness_store::{MEMBERS, Server, Store, layout_protection};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);

/// A cluster with the times of the layout, and a group with data.
struct Site {
    lab: Laboratory,
    store: Store,
}

impl Site {
    /// Follows the manual: a pair first, then the witness key, and then the store.
    fn new(server: Server) -> Site {
        let site = Site::without_witness(server);
        let alpha = site.lab.node("alpha");
        alpha.crm(&["keygen", "--witness"]);
        site.write_configuration(&site.store.yaml(&site.lab));
        let (code, store) = site.check();
        assert!(code == 0 && store["verified"] == true, "{store}");
        alpha.crm(&["apply", "--yes"]);
        site.wait_protected();
        site
    }

    fn without_witness(server: Server) -> Site {
        let beside = MEMBERS.map(str::to_owned).to_vec();
        let mut lab = Laboratory::new(Options { beside, watchdogs: true, ..Options::new(TWO, 1) });
        let store = Store::start(&lab, server);
        lab.found(&format!("cluster: lab\n{}{}", lab.nodes_yaml(), layout_protection()));
        Site { lab, store }
    }

    fn write_configuration(&self, witness: &str) {
        let (nodes, group) = (self.lab.nodes_yaml(), web_group("web", "alpha, beta", WEB, 80));
        let text = format!("cluster: lab\n{nodes}{witness}{}groups:\n{group}", layout_protection());
        std::fs::write(self.lab.node("alpha").etc("cluster.yaml"), text).expect("cluster.yaml");
    }

    /// The exit code of `crm check`, and what it reports of the store.
    fn check(&self) -> (i32, serde_json::Value) {
        let done = self.lab.node("alpha").run("crm", &["check", "--json"]);
        let report: serde_json::Value = serde_json::from_str(&done.stdout).expect("a report");
        assert!(report["witness_store"].is_object(), "{report}");
        (done.code, report["witness_store"].clone())
    }

    /// Waits until the group runs, and either node could take it over with the store's vote.
    fn wait_protected(&self) {
        wait_whole(&self.lab);
        self.lab.wait("the store votes and the watchdogs are armed", LIMIT, |lab| {
            std::thread::sleep(Duration::from_millis(200));
            let is_protected = |node: &&str| {
                lab.node(node).try_status().is_some_and(|status| {
                    status.protection.starts_with("armed watchdogs")
                        && status
                            .witness
                            .is_some_and(|it| it.voter && it.state == NodeState::Online)
                }) && self.store_problems(node).is_empty()
            };
            TWO.iter().all(is_protected) && lab.place("web").is_some_and(|(_, running)| running)
        });
    }

    /// The problems with the witness that a node reports.
    fn store_problems(&self, node: &str) -> Vec<serde_json::Value> {
        let mut problems = self.lab.node(node).problem_list().unwrap_or_default();
        problems.retain(|it| it["code"].as_str().is_some_and(|code| code.starts_with("witness")));
        problems
    }

    fn wait_problem(&self, node: &str, code: &str) -> serde_json::Value {
        let mut found = None;
        self.lab.wait(&format!("{node} reports {code}"), LIMIT, |_| {
            std::thread::sleep(Duration::from_millis(200));
            found = self.store_problems(node).into_iter().find(|it| it["code"] == code);
            found.is_some()
        });
        found.expect("a problem")
    }

    /// The node that runs the group, and the other one.
    fn sides(&self) -> (&'static str, &'static str) {
        if self.lab.node("alpha").has_address(WEB) { ("alpha", "beta") } else { ("beta", "alpha") }
    }

    /// The group's server process. It stays the same as long as the group is not interrupted.
    fn server(&self, node: &str) -> Vec<String> {
        let server = pids(&self.lab, node, "lab-web");
        assert!(!server.is_empty(), "the group does not run on {node}\n{}", self.lab.logs());
        server
    }

    /// Ends all faults, and waits until the cluster is protected again.
    fn repair(&mut self) {
        self.lab.set_rules(&[]);
        self.repair_store();
        for node in TWO {
            if !self.lab.node(node).is_up() {
                bring_back(&mut self.lab, node);
            }
        }
        self.wait_protected();
    }

    fn repair_store(&self) {
        for member in MEMBERS.into_iter().filter(|member| !self.lab.node(member).is_up()) {
            self.lab.power_on(member);
            self.store.start_member(&self.lab, member);
        }
        self.store.wait_serving(&self.lab);
    }
}
