//! Rolling upgrades of a pair, and the way back. `CRM_RELEASED` names the program of 0.6.0, which
//! kept no log for Redis.

use super::servers::{Break, Kind};
use super::{LIMIT, Link, Step, Trial};
use crate::support::{Agent, TWO, pids, wait_whole};
use crm_core::model::SyncMode;
use crm_tests::namespaces::{Options, crm_program};
use std::path::{Path, PathBuf};

impl Trial {
    fn change_program(&mut self, node: &str, program: &Path) {
        let servers = |trial: &Trial| {
            TWO.iter().map(|it| pids(&trial.lab, it, trial.kind.program())).collect()
        };
        let (before, (_, replica)): (Vec<_>, _) = (servers(self), self.wait_writes());
        self.lab.node_mut(node).upgrade(program);
        wait_whole(&self.lab);
        self.wait_writes();
        self.wait_replica(replica, LIMIT);
        assert_eq!(servers(self), before, "a server was restarted\n{}", self.lab.logs());
    }
}

fn released_pair(kind: Kind, agent: Agent, settings: &str) -> (Trial, PathBuf) {
    let released =
        PathBuf::from(std::env::var_os("CRM_RELEASED").expect("use `tests/run replicas`"));
    let mut options = Options::new(TWO, 1);
    options.program = Some(released.clone());
    (Trial::on(kind.install_with(options, agent, settings), kind, agent), released)
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn mariadb_servers_that_0_6_0_has_started_get_their_options_and_lose_no_row() {
    let (kind, agent) = (Kind::Mariadb, Agent::BuiltIn(SyncMode::On));
    let (mut trial, _) = released_pair(kind, agent, "");
    trial.wait_replica("beta", LIMIT);

    let query = "SELECT @@global.binlog_format, @@rpl_semi_sync_master_wait_point";
    for node in ["beta", "alpha"] {
        trial.change_program(node, &crm_program());
    }
    trial.wait("the primary has its options", LIMIT, |lab| {
        kind.ask(lab, "alpha", query).as_deref() == Some("ROW\tAFTER_SYNC\n")
    });
    trial.wait("the replica asks for a restart", LIMIT, |lab| {
        lab.node("alpha").run("crm", &["status"]).stdout.contains("log_slave_updates")
    });
    trial.take(Step::PowerCut, Link::JustBroken(Break::Silent));
    trial.take(Step::Migrate, Link::Connected);
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn redis_keeps_every_row_through_an_upgrade_from_0_6_0_with_and_without_a_log() {
    for (settings, order) in [("", ["beta", "alpha"]), ("appendonly yes\n", ["alpha", "beta"])] {
        let (kind, agent) = (Kind::Redis, Agent::BuiltIn(SyncMode::Off));
        let (mut trial, released) = released_pair(kind, agent, settings);
        trial.wait_replica("beta", LIMIT);

        // The second upgrade finds the log that the first one has left, and a newer snapshot.
        for program in [crm_program(), released, crm_program()] {
            for node in order {
                trial.change_program(node, &program);
                trial.take(Step::Migrate, Link::Connected);
            }
            trial.take(Step::StopAndStart, Link::Connected);
        }
        // Only the primary's log has its last rows.
        trial.take(Step::Crash, Link::KnownBroken(Break::Misconfigured));
    }
}
