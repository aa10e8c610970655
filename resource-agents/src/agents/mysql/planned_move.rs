//! The actions before a planned move: flush the buffer pool, and end idle sessions.

use super::Instance;
use super::client::execute;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::idle_sessions::{self, Round};
use crate::shared::preparation::Preparation;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// A shutdown writes this many pages, or 16 MiB, in no time.
const FEW_PAGES: u64 = 1000;
/// Clients may dirty pages as fast as they are flushed.
const STALLED: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(200);

/// A status check must not wait long for the privileges.
const GRANTS_TIMEOUT: Duration = Duration::from_secs(1);

/// The privileges that the two actions need, each with its names in MariaDB and MySQL.
const PRIVILEGES: [&[&str]; 3] = [
    &["PROCESS"],
    &["SUPER", "CONNECTION ADMIN", "CONNECTION_ADMIN"],
    &["SUPER", "SYSTEM_VARIABLES_ADMIN"],
];
/// The sessions that hold a lock on MySQL. InnoDB does not know of a transaction that has touched
/// no table yet.
const MYSQL_HOLDERS: &str = "SELECT processlist_id FROM performance_schema.threads \
    WHERE processlist_id IS NOT NULL AND thread_id IN ( \
    SELECT owner_thread_id FROM performance_schema.metadata_locks UNION \
    SELECT thread_id FROM performance_schema.events_transactions_current \
    WHERE state = 'ACTIVE')";
/// Only a plugin, which comes with MariaDB, shows who holds a lock outside a transaction.
const MARIADB_HOLDERS: &str = "SELECT thread_id FROM information_schema.metadata_lock_info";

const RESTORED: [&str; 4] = [
    "innodb_max_dirty_pages_pct",
    "innodb_max_dirty_pages_pct_lwm",
    "innodb_io_capacity",
    "innodb_io_capacity_max",
];

/// The settings are restored at the end, so they do not depend on the move.
pub(super) fn prepare(call: &Call, instance: &Instance) -> Outcome {
    let deadline = call.context.deadline;
    restore_settings(call, instance)?;
    if dirty_pages(instance, deadline)? < FEW_PAGES {
        return Ok(());
    }

    let values = execute(instance, &format!("SELECT @@{}", RESTORED.join(", @@")), deadline)?;
    Preparation::begin(call, &values)?;
    let flushed = flush(instance, &values, deadline.at_most(deadline.remaining().mul_f64(0.9)));
    restore_settings(call, instance).and(flushed)
}

/// `values` are those of [`RESTORED`].
fn flush(instance: &Instance, values: &str, deadline: Deadline) -> Outcome {
    let at_least = |position: usize, least: u64| {
        let present = values.split_whitespace().nth(position).and_then(|it| it.parse().ok());
        least.max(present.unwrap_or(0))
    };
    // In an order in which each value is within the limits that the others set.
    let statements = format!(
        "SET GLOBAL innodb_io_capacity_max = {}$$SET GLOBAL innodb_io_capacity = {}$$\
         SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0$$SET GLOBAL innodb_max_dirty_pages_pct = 0",
        at_least(3, 40_000),
        at_least(2, 20_000),
    );
    execute(instance, &statements, deadline)?;

    let (mut fewest, mut since) = (u64::MAX, Instant::now());
    while fewest >= FEW_PAGES && since.elapsed() < STALLED && deadline.remaining() > POLL * 2 {
        std::thread::sleep(POLL);
        let pages = dirty_pages(instance, deadline)?;
        if pages < fewest {
            (fewest, since) = (pages, Instant::now());
        }
    }
    Ok(())
}

fn dirty_pages(instance: &Instance, deadline: Deadline) -> Result<u64, Failure> {
    let row =
        execute(instance, "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_pages_dirty'", deadline)?;
    Ok(row.split_whitespace().nth(1).and_then(|it| it.parse().ok()).unwrap_or(0))
}

pub(super) fn restore_settings(call: &Call, instance: &Instance) -> Outcome {
    let Some(Preparation { undo, .. }) = Preparation::find(call) else { return Ok(()) };
    let values = RESTORED.iter().zip(undo.split_whitespace().flat_map(str::parse::<f64>));
    let statements =
        Vec::from_iter(values.map(|(name, value)| format!("SET GLOBAL {name} = {value}")));
    execute(instance, &statements.join("$$"), call.context.deadline)?;
    Preparation::end(call);
    Ok(())
}

/// A daemon that dies during `prepare` calls no `unprepare`.
pub(super) fn restore_if_abandoned(call: &Call, instance: &Instance) {
    if Preparation::find(call).is_some_and(|it| !it.process.is_alive()) {
        let _ = restore_settings(call, instance);
    }
}

/// Why `prepare` or `drain` would fail for this account. `None` also if the server does not tell.
pub(super) fn missing_privilege(instance: &Instance, deadline: Deadline) -> Option<String> {
    let deadline = deadline.at_most(GRANTS_TIMEOUT);
    let rows = execute(instance, "SELECT VERSION()$$SHOW GRANTS", deadline).ok()?;
    let (version, grants) = rows.split_once('\n')?;
    let is_mariadb = version.contains("MariaDB");

    // The plugin may be installed for good, which makes the privileges unnecessary.
    let holders = if is_mariadb { MARIADB_HOLDERS } else { MYSQL_HOLDERS };
    let sees_locks = || execute(instance, &format!("{holders} LIMIT 0"), deadline).is_ok();
    let missing = first_missing(grants)
        .map(|names| names.join(" or "))
        .or_else(|| missing_for_locks(grants, is_mariadb).filter(|_| !sees_locks()))?;
    Some(format!("the account in `client_options` lacks the privilege {missing}"))
}

fn first_missing(grants: &str) -> Option<&'static [&'static str]> {
    let granted = granted_on(grants, &["*.*"]);
    if granted.is_empty() || granted.contains(&"ALL PRIVILEGES") {
        return None;
    }
    PRIVILEGES.into_iter().find(|names| !names.iter().any(|name| granted.contains(name)))
}

/// Without it, a drain also ends idle sessions that hold a lock.
fn missing_for_locks(grants: &str, is_mariadb: bool) -> Option<String> {
    let (needed, database, table): (&[&str], _, _) = match is_mariadb {
        true => (&["INSERT", "DELETE"], "mysql", "plugin"),
        false => (&["SELECT"], "performance_schema", "metadata_locks"),
    };
    let objects = ["*.*", &format!("{database}.*"), &format!("{database}.{table}")];
    let granted = granted_on(grants, &objects);
    if granted.is_empty() || granted.contains(&"ALL PRIVILEGES") {
        return None;
    }

    let missing = needed.iter().find(|name| !granted.contains(name))?;
    Some(format!("{missing} on {database}.{table}, so a drain cannot see who holds a lock"))
}

/// The privileges that `SHOW GRANTS` lists for any of these objects.
fn granted_on<'a>(grants: &'a str, objects: &[&str]) -> Vec<&'a str> {
    let lists = grants.lines().filter_map(|line| {
        let (list, rest) = line.strip_prefix("GRANT ")?.split_once(" ON ")?;
        let object = rest.split(' ').next()?.replace(['`', '"'], "");
        objects.contains(&object.as_str()).then_some(list)
    });
    lists.flat_map(|list| list.split(',').map(str::trim)).collect()
}

pub(super) fn drain(call: &Call, instance: &Instance) -> Outcome {
    let run = |text: &str| execute(instance, text, call.context.deadline);
    if !run("SELECT VERSION()")?.contains("MariaDB") {
        let holders = run(MYSQL_HOLDERS).is_ok().then_some(MYSQL_HOLDERS);
        return idle_sessions::drain(call, |round| {
            let ids = run(&format!("{} LIMIT 200", idle_sessions(round, holders)))?;
            let kills = ids.lines().flat_map(str::parse::<u64>).map(|id| format!("KILL {id}$$"));
            // If a session has ended meanwhile, the next round gets the rest.
            let _ = run(&format!("{}DO 0", String::from_iter(kills)));
            run(&open_sessions(round))
        });
    }

    let is_installed_here = run(MARIADB_HOLDERS).is_err()
        && run("SET lock_wait_timeout = 1$$INSTALL SONAME 'metadata_lock_info'").is_ok();
    let holders = run(MARIADB_HOLDERS).is_ok().then_some(MARIADB_HOLDERS);
    let drained = idle_sessions::drain(call, |round| {
        // One statement leaves a session hardly any time to become busy. 1094: it has ended.
        run(&format!(
            "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; \
             FOR found IN ({} AND time_ms > {}) DO KILL found.id; END FOR; END$${}",
            idle_sessions(round, holders),
            round.idle.as_millis(),
            open_sessions(round),
        ))
    });
    if is_installed_here {
        let _ = run("SET lock_wait_timeout = 1$$UNINSTALL SONAME 'metadata_lock_info'");
    }
    drained
}

/// The query for the ids of the sessions that may be ended. `holders` lists those with a lock.
fn idle_sessions(round: &Round, holders: Option<&str>) -> String {
    format!(
        "SELECT id {} AND command = 'Sleep' AND id NOT IN ({}) \
         AND id NOT IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx)",
        sessions_of(&round.quiet),
        holders.unwrap_or("0"),
    )
}

fn open_sessions(round: &Round) -> String {
    let sessions = sessions_of(&round.clients);
    format!("SELECT SUBSTRING_INDEX(host, ':', -1) {sessions} AND command <> 'Killed'")
}

/// Goes by the port alone unless the server shows an IPv4 address. It may show a host's name.
fn sessions_of(clients: &[SocketAddr]) -> String {
    let ports = String::from_iter(clients.iter().map(|client| format!(",'{}'", client.port())));
    let ipv4 = clients.iter().filter(|client| client.is_ipv4());
    let hosts = String::from_iter(ipv4.map(|client| format!(",'{client}'")));
    format!(
        "FROM information_schema.processlist WHERE SUBSTRING_INDEX(host, ':', -1) IN ('0'{ports}) \
         AND (host IN ('0'{hosts}) OR NOT IS_IPV4(SUBSTRING_INDEX(host, ':', 1)))"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_global_privileges_count_under_the_names_of_either_server() {
        for (grants, missing) in [
            ("GRANT ALL PRIVILEGES ON *.* TO `root`@`localhost`", None),
            ("GRANT PROCESS, SUPER ON *.* TO `crm`@`localhost`", None),
            (
                "GRANT PROCESS ON *.* TO a\n\
                 GRANT CONNECTION_ADMIN,SYSTEM_VARIABLES_ADMIN ON *.* TO a",
                None,
            ),
            ("GRANT USAGE ON *.* TO a\nGRANT ALL PRIVILEGES ON `shop`.* TO a", Some(PRIVILEGES[0])),
            ("GRANT PROCESS, CONNECTION ADMIN ON *.* TO a", Some(PRIVILEGES[2])),
        ] {
            assert_eq!(first_missing(grants), missing, "{grants}");
        }
    }

    #[test]
    fn the_privileges_to_see_locks_count_on_the_table_its_database_or_everything() {
        for (more, is_mariadb, missing) in [
            ("", true, Some("INSERT")),
            ("GRANT INSERT ON `mysql`.* TO a", true, Some("DELETE")),
            ("GRANT INSERT, DELETE ON `shop`.* TO a", true, Some("INSERT")),
            ("GRANT INSERT, DELETE ON `mysql`.`plugin` TO a", true, None),
            ("GRANT ALL PRIVILEGES ON `mysql`.* TO a", true, None),
            ("GRANT INSERT, DELETE ON *.* TO a", false, Some("SELECT")),
            ("GRANT SELECT ON `performance_schema`.* TO a", false, None),
        ] {
            let grants = format!("GRANT PROCESS, SUPER ON *.* TO a\n{more}");
            let found = missing_for_locks(&grants, is_mariadb);
            assert_eq!(found.as_deref().and_then(|it| it.split(' ').next()), missing, "{more}");
        }
    }
}
