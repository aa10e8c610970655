//! A service with the name and the parameters of the OCF agent, which takes no copy by itself.

use super::{AT, LIMIT, Pair, shell};
use crate::support::{Agent, TWO};
use crm_core::data::replication::Server;
use crm_core::data::status::NodeState;
use crm_tests::namespaces::Options;

impl Pair {
    /// The status must name the repair, no move may promote the standby, and the repair must work.
    fn needs_new_copy(&self, primary: &str, standby: &str, cause: &str) {
        let node = self.lab.node(primary);
        self.lab.wait("the status names the repair", LIMIT, |_| {
            node.problem_list().into_iter().flatten().any(|problem| {
                let text = problem.to_string();
                problem["gravity"] == "risk" && text.contains(cause) && text.contains("a new copy")
            })
        });
        assert_ne!(node.run("crm", &["migrate", "db", standby]).code, 0);
        self.fails_over("refused move", primary, || ());

        self.rejoin(primary, standby);
        self.wait_standby(standby);
    }

    fn rejoin(&self, primary: &str, standby: &str) {
        self.lab.node(primary).crm(&["service", "rejoin", "db", standby, "--yes"]);
    }
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn the_orders_survive_a_switchover_a_crash_a_power_cut_and_a_cut_link() {
    let mut pair = Pair::serving(Agent::OcfName, "");
    pair.fails_over("switchover", "beta", || {
        pair.lab.node("alpha").crm(&["migrate", "db", "beta", "--no-wait"]);
    });
    pair.wait_standby("alpha");

    pair.fails_over("crash", "alpha", || pair.crash("beta"));
    pair.wait_standby("beta");
    pair.lab.node("alpha").crm(&["clear", "db"]);

    pair.fails_over("power cut", "beta", || pair.lab.power_off("alpha"));
    pair.boot("alpha");
    pair.wait_standby("alpha");

    // The group `weight` makes the standby win the tie, against a primary that keeps running.
    pair.lab.node("alpha").crm(&["migrate", "weight", "alpha"]);
    pair.fails_over("cut link", "alpha", || pair.lab.isolate("beta", 0, true));
    assert_eq!(pair.lab.fenced().last().map(String::as_str), Some("beta"));
    pair.boot("beta");
    pair.wait_standby("beta");
    assert_eq!(pair.orders_on("alpha"), pair.orders_on("beta"));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_standby_applies_its_relay_log_before_it_is_promoted() {
    let pair = Pair::serving(Agent::OcfName, "");
    pair.ask_node("beta", "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY=12; START SLAVE")
        .expect("a delay");
    assert_eq!(pair.order().as_deref(), Some("alpha"));
    let written = pair.ask_node("alpha", "SHOW MASTER STATUS").expect("a position");
    let written = written.split('\t').take(2).collect::<Vec<_>>().join("\t");
    pair.lab.wait("beta has received the order", LIMIT, |_| {
        pair.ask_node("beta", "SHOW SLAVE STATUS").is_some_and(|row| row.contains(&written))
    });
    assert_eq!(pair.missing_on("beta").len(), 1);
    pair.fails_over("crash with a relay log", "beta", || pair.crash("alpha"));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_former_primary_gets_what_was_written_before_its_successor_restarted() {
    let mut pair = Pair::serving(Agent::OcfName, "");
    pair.fails_over("power cut", "beta", || pair.lab.power_off("alpha"));
    pair.fails_over("restart", "beta", || _ = pair.lab.node("beta").crm(&["restart", "db"]));
    pair.boot("alpha");
    pair.wait_standby("alpha");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn r29_after_a_failed_promotion_the_role_returns_to_the_former_primary() {
    let pair = Pair::serving(Agent::OcfName, "");
    let revoke = "SET sql_log_bin=0; REVOKE SUPER, READ_ONLY ADMIN ON *.* FROM repl@localhost";
    pair.ask_node("beta", revoke).expect("revoked");
    pair.fails_over("failed switchover", "alpha", || {
        let output = pair.lab.node("alpha").run("crm", &["migrate", "db", "beta", "--yes"]);
        assert!(output.stderr.contains("READ_ONLY ADMIN"), "{}{}", output.stdout, output.stderr);
    });
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_diverged_former_primary_is_reported_and_counts_again_after_a_new_copy() {
    let pair = Pair::serving(Agent::OcfName, "");
    // This order stands for one that had not reached the standby.
    let order = "INSERT INTO orders VALUES (1000000)";
    pair.ask_node("alpha", &format!("SET sql_log_bin=0; {order}")).expect("an order");
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
    pair.wait_standby("alpha");

    pair.ask_address(order).expect("the same order");
    pair.lab.wait("the conflict is reported", LIMIT, |_| pair.copy("alpha").unfit.is_some());
    let status = pair.lab.node("beta").run("crm", &["status"]).stdout;
    assert!(status.contains("replication has failed"), "{status}");
    assert_ne!(pair.lab.node("beta").run("crm", &["migrate", "db", "alpha"]).code, 0);
    assert_eq!(pair.order().as_deref(), Some("beta"));

    pair.rejoin("beta", "alpha");
    pair.wait_standby("alpha");
    pair.fails_over("switchover", "alpha", || {
        pair.lab.node("alpha").crm(&["migrate", "db", "alpha", "--no-wait"]);
    });
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_a_standby_that_was_away_during_a_reset_of_the_log_needs_a_new_copy() {
    let mut pair = Pair::serving(Agent::OcfName, "");
    pair.purge_logs("alpha");
    pair.fails_over("restart", "alpha", || _ = pair.lab.node("alpha").crm(&["restart", "db"]));
    pair.wait_standby("beta");
    pair.switch_over("beta", "alpha");

    // The standby stops at the start of a file, which the new log then has too.
    let file = pair.rotate_log("beta");
    pair.lab.wait("alpha has reached that file", LIMIT, |_| {
        pair.ask_node("alpha", "SHOW SLAVE STATUS").is_some_and(|row| row.contains(&file))
    });
    pair.lab.power_off("alpha");
    pair.lab.wait("alpha is proved dead", LIMIT, |lab| {
        lab.view().is_some_and(|status| status.nodes[0].state == NodeState::Dead)
    });
    pair.fails_over("the standby's absence", "beta", || ());
    pair.ask_node("beta", "RESET MASTER").expect("a reset");
    while pair.rotate_log("beta") < file {}
    assert_eq!(pair.order().as_deref(), Some("beta"));

    pair.boot("alpha");
    pair.needs_new_copy("beta", "alpha", "binary log was reset");
    pair.switch_over("alpha", "beta");
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_a_move_right_after_a_reset_of_the_log_loses_nothing_and_a_purge_is_reported() {
    let pair = Pair::serving(Agent::OcfName, "");
    pair.fails_over("move after a reset", "alpha", || {
        pair.ask_node("alpha", "RESET MASTER").expect("a reset");
        assert_eq!(pair.order().as_deref(), Some("alpha"));
        assert_ne!(pair.lab.node("alpha").run("crm", &["migrate", "db", "beta"]).code, 0);
    });
    pair.needs_new_copy("alpha", "beta", "binary log was reset");

    pair.ask_node("beta", "STOP SLAVE IO_THREAD").expect("a pause");
    assert_eq!(pair.order().as_deref(), Some("alpha"));
    pair.purge_logs("alpha");
    pair.ask_node("beta", "START SLAVE").expect("a start");
    pair.needs_new_copy("alpha", "beta", "error 1236");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_running_pair_is_taken_over_without_a_restart_of_its_primary() {
    let pair = Pair::installed(Options::new(TWO, 1), Agent::OcfName, "");
    let hosts = format!("{} alpha", pair.lab.address("alpha", 0));
    for node in TWO {
        let start = format!(
            "echo '{hosts}' >{AT}/hosts; mount --bind {AT}/hosts /etc/hosts; \
             install -d -o mysql /run/lock/mysqld; \
             sh -c 'mariadbd --defaults-file={AT}/my.cnf --read-only --user=mysql --datadir={AT}/data \
             --pid-file=/run/lock/mysqld/pid --socket=/run/lock/mysqld/socket; true' >/dev/null 2>&1 &"
        );
        shell(&pair.lab, node, &start);
        pair.lab.wait("the server answers", LIMIT, |_| pair.ask_node(node, "SELECT 1").is_some());
    }
    let follow = "CHANGE MASTER TO MASTER_HOST='alpha', MASTER_USER='repl', MASTER_PASSWORD='secret', \
                  MASTER_USE_GTID=no; START SLAVE";
    pair.ask_node("beta", follow).expect("a replica");
    pair.ask_node("alpha", "SET GLOBAL read_only=0; INSERT INTO orders VALUES (1000000)")
        .expect("a primary");
    pair.lab.wait("both have the order", LIMIT, |_| !pair.orders_on("beta").is_empty());
    pair.lab.wait("the primary is seen", LIMIT, |_| pair.copy("alpha").server == Server::Primary);

    let server = pair.server_pid("alpha");
    pair.lab.node("alpha").crm(&["service", "init", "db"]);
    pair.wait_standby("beta");
    assert_eq!(pair.server_pid("alpha"), server);
    assert_eq!(pair.orders_on("alpha"), pair.orders_on("beta"));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_new_copy_names_the_privileges_that_it_lacks_and_leaves_the_data_alone() {
    let pair = Pair::serving(Agent::OcfName, "");
    pair.ask_node("alpha", "REVOKE PROCESS ON *.* FROM repl@localhost").expect("revoked");
    pair.lab.node("alpha").crm(&["service", "rejoin", "db", "beta", "--yes", "--no-wait"]);
    pair.lab.wait("the status names the privilege", LIMIT, |_| {
        pair.copy("beta").problem.is_some_and(|it| it.contains("PROCESS"))
    });
    shell(&pair.lab, "beta", &format!("test -e {AT}/data/shop/orders.ibd"));

    pair.ask_node("alpha", "GRANT PROCESS ON *.* TO repl@localhost").expect("granted");
    pair.wait_standby("beta");
    shell(&pair.lab, "beta", &format!("test -e {AT}/data/.crm/old-*/shop/orders.ibd"));
}
