//! Rolling upgrades of a pair, and the way back. `CRM_RELEASED` names the program of 0.6.0, which
//! kept no log for Redis.

use super::replica_steps::{
    Campaign, after_a_known_break, crash, just_after_a_break, stop_and_start,
};
use super::replicas::Replicas;
use super::servers::{Break, Kind};
use super::site::DatabaseSite;
use crate::support::{TWO, wait_whole};
use crm_core::model::SyncMode;
use crm_tests::campaign::Side::Owner;
use crm_tests::campaign::{self, NAMES, Verdict, steps};
use crm_tests::namespaces::{Options, crm_program};
use std::path::{Path, PathBuf};
use std::time::Duration;

fn change_program(campaign: &mut Campaign, node: usize, program: &Path) -> Verdict {
    // The oldest one that lives, because the agent also runs that program to read the options.
    let servers = |it: &Replicas| {
        let oldest = ["-o", "-r", "D,R,S", "-x", it.kind.program()];
        NAMES.map(|name| it.lab.node(name).run("pgrep", &oldest).stdout)
    };
    let (before, lab) = (servers(&campaign.site.database), &campaign.site.database.lab);
    lab.node(NAMES[node]).install(program);
    lab.node(NAMES[node]).crm(&["keep"]);
    wait_whole(lab);
    campaign.wait_write(Duration::ZERO)?;

    let after = &campaign.site.database;
    assert_eq!(servers(after), before, "a server was restarted\n{}", after.lab.logs());
    campaign.rest()
}

fn released() -> PathBuf {
    std::env::var_os("CRM_RELEASED").expect("use `tests/run replicas`").into()
}

/// The earlier release cannot keep all of the awkward data, nor give all of today's account.
fn released_site(kind: Kind, sync: SyncMode, settings: &str) -> DatabaseSite<Replicas> {
    let options = Options { program: Some(released()), ..Options::new(TWO, 1) };
    let replicas = Replicas::installed(kind, sync, options, settings);
    replicas.lab.node("alpha").crm(&["service", "init", "db", "--no-wait"]);
    replicas.lab.wait_running("writers", "alpha");
    if kind == Kind::Mariadb {
        let grant = "GRANT BINLOG MONITOR, RELOAD, SELECT, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES \
            ON *.* TO repl";
        kind.ask(&replicas.lab, "alpha", grant).expect("what a copy of 0.6.0 needs");
    }
    DatabaseSite::plain(replicas)
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn mariadb_servers_that_0_6_0_has_started_get_their_options_and_lose_no_row() {
    campaign::play("upgrade", released_site(Kind::Mariadb, SyncMode::On, ""), |it| {
        [1, 0].into_iter().try_for_each(|node| change_program(it, node, &crm_program()))?;
        it.wait("the primary has its options", |it| {
            let query = "SELECT @@global.binlog_format, @@rpl_semi_sync_master_wait_point";
            let answer = Kind::Mariadb.ask(&it.site.database.lab, "alpha", query);
            answer.as_deref() == Some("ROW\tAFTER_SYNC\n")
        })?;
        it.wait("the replica asks for a restart", |it| {
            it.status(0)["problems"].to_string().contains("log_slave_updates")
        })?;
        it.take(&just_after_a_break(&[Break::Silent], steps::power_cut(Owner)))?;
        it.take(&steps::migrate())
    });
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn redis_keeps_every_row_through_an_upgrade_from_0_6_0_with_and_without_a_log() {
    for (settings, order) in [("", [1, 0]), ("appendonly yes\n", [0, 1])] {
        campaign::play("upgrade", released_site(Kind::Redis, SyncMode::Off, settings), |it| {
            // The second upgrade finds the log that the first one has left, and a newer snapshot.
            for program in [crm_program(), released(), crm_program()] {
                for node in order {
                    change_program(it, node, &program)?;
                    it.take(&steps::migrate())?;
                }
                it.take(&stop_and_start())?;
            }
            // Only the primary's log has its last rows.
            it.take(&after_a_known_break(&[Break::Misconfigured], crash(Owner)))
        });
    }
}
