//! What a managed service has to know about the OCF agent `mysql`, and the queries to its server.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use super::clone::meta;
use super::database::{
    CATCH_UP, Database, Fields, FinalPosition, Replication, SILENCE, parameter, run_client,
};
use super::tools;
use crate::agents::mysql::client::error_number;
use crate::contract::deadline::{Deadline, Pause};
use crate::shared::{child, state_files};

/// The server's default for the seconds between two attempts to reach the primary.
const DEFAULT_CONNECT_RETRY: &str = "60";
/// How long a replica that has read its whole relay log may apply nothing before we conclude that
/// the log ends with an incomplete transaction.
const IDLE_APPLIER: Duration = Duration::from_secs(3);
/// The size of the event that ends a binary log at a shutdown. Replicas do not receive it.
const STOP_EVENT_BYTES: u64 = 23;
const TOO_MANY_CONNECTIONS: u32 = 1040;
/// The fields that [`expect_writable`] needs.
const SERVER_FACTS: &str = "SELECT @@version AS version, @@innodb_read_only AS innodb_read_only";

pub(super) const REPAIR: &str = "make a new copy as in docs/layouts/mariadb.md";
/// At level 0, `monitor` ignores the replication, and takes a server that refuses its login for a
/// primary.
pub(super) const CHECK_LEVEL: &str = "10";
/// The node attribute `ID_mysql_master_IP` is the address that a primary publishes.
pub(super) const ADDRESS: &str = "mysql_master_IP";

/// The `ID_REPL_INFO` of a primary that already ran when the cluster took it over. A replica that
/// follows this host keeps its position. Any other fails to find the log file, instead of skipping
/// or repeating writes.
pub(super) fn unknown_position() -> String {
    format!("{}|position-unknown|4", tools::host())
}

/// With these variables, the agent starts a read-only server and leaves its replication alone.
pub(super) fn start_detached() -> Vec<(String, String)> {
    let arguments = parameter("additional_parameters", "") + " --skip-slave-start --read-only";
    vec![
        ("OCF_RESKEY_additional_parameters".to_owned(), arguments),
        (meta("promotable"), "false".to_owned()),
        (meta("master_max"), "0".to_owned()),
    ]
}

pub(super) struct Mysql;

impl Database for Mysql {
    fn overload(&self, deadline: Deadline) -> Option<&'static str> {
        let error = query("SELECT 1", deadline).err()?;
        (error_number(&error) == Some(TOO_MANY_CONNECTIONS))
            .then_some("it has no connection left; see `max_connections`")
    }

    fn check_primary(&self, deadline: Deadline) -> Result<u64, String> {
        let statements = format!(
            "{SERVER_FACTS}; SELECT COUNT(*) AS blocked FROM information_schema.PROCESSLIST WHERE TIME > 5 \
             AND STATE RLIKE 'free space|(backup|commit|global read) lock'; SHOW MASTER STATUS"
        );
        let fields = query(&statements, deadline)?;
        expect_writable(&fields)?;
        if fields.number("blocked") > Some(0) {
            return Err(
                "writes wait for a global lock or for disk space; see `SHOW PROCESSLIST`".into()
            );
        }
        written(&fields)
    }

    fn check_replica(&self, directory: &Path, deadline: Deadline) -> Result<Replication, String> {
        let statements = format!(
            "{SERVER_FACTS}; SHOW SLAVE STATUS; SHOW GLOBAL STATUS LIKE 'Slave%heartbeat%'"
        );
        let fields = query(&statements, deadline)?;
        expect_writable(&fields)?;
        let position =
            received(&fields).ok_or("it has no replication position; make a new copy")?;
        // After the primary's death the I/O thread is `Connecting`.
        expect_thread(&fields, "IO")?;
        expect_thread(&fields, "SQL")?;

        let is_silent = is_silent(&fields, position, &directory.join("last-received"));
        Ok(Replication {
            source: Some(fields.text("Master_Host").to_owned()),
            connected: fields.text("Slave_IO_Running") == "Yes" && !is_silent,
            position,
            history: None,
        })
    }

    fn drain(&self, deadline: Deadline) -> Result<FinalPosition, String> {
        // MariaDB returns 0 for a variable that is selected together with a count of no rows.
        let statements = "SELECT @@read_only AS read_only, @@log_bin_index AS log_index; \
            SHOW MASTER STATUS; SELECT COUNT(*) AS sending FROM information_schema.PROCESSLIST \
            WHERE COMMAND LIKE 'Binlog Dump%' AND STATE NOT LIKE '%has sent all binlog%'";
        let (until, mut pause) =
            (deadline.at_most(CATCH_UP.min(deadline.remaining() / 2)), Pause::new());
        loop {
            let fields = query(statements, deadline)?;
            if matches!(fields.text("read_only"), "0" | "OFF") {
                return Err("the server still accepts writes".to_owned());
            }
            if fields.number("sending") == Some(0) || !pause.sleep(until) {
                let log_index = Some(fields.text("log_index").into());
                return Ok(FinalPosition { end: written(&fields)?, log_index, history: None });
            }
        }
    }
}

/// Where the binary log of a stopped server ends. This includes the last writes of accounts that
/// `read_only` does not stop.
pub(super) fn end_on_disk(index: &Path) -> Option<u64> {
    let files = std::fs::read_to_string(index).ok()?;
    let last = files.lines().next_back()?;
    let size = Path::new(&datadir()).join(last).metadata().ok()?.len();
    position(last, size.checked_sub(STOP_EVENT_BYTES))
}

pub(super) fn datadir() -> String {
    parameter("datadir", "/var/lib/mysql")
}

/// Makes a replica with default settings reconnect within a second instead of a minute, and makes an
/// idle primary send it a heartbeat every second. The change discards the relay log, so a replica
/// that may count already is changed only while it has applied everything.
pub(super) fn shorten_reconnection(is_new: bool, deadline: Deadline) -> Result<(), String> {
    let fields = query("SHOW SLAVE STATUS", deadline)?;
    let is_idle = fields.text("Slave_IO_Running") == "Yes" && applied(&fields) == received(&fields);
    if fields.text("Connect_Retry") != DEFAULT_CONNECT_RETRY || !(is_new || is_idle) {
        return Ok(());
    }
    let change = "STOP SLAVE; CHANGE MASTER TO MASTER_CONNECT_RETRY=1, MASTER_HEARTBEAT_PERIOD=1; START SLAVE";
    query(change, deadline).or_else(|_| query("START SLAVE", deadline)).map(drop)
}

/// Waits until a replica has applied all that it has received, and ends its replication. The agent
/// would discard the rest after an error, and waits for ever if only the I/O thread has stopped.
pub(super) fn apply_relay_log(deadline: Deadline) -> Result<(), String> {
    let (mut pause, mut last) = (Pause::new(), (None, Instant::now()));
    loop {
        let statements = "SHOW SLAVE STATUS; SELECT COUNT(*) AS busy FROM information_schema.PROCESSLIST \
            WHERE COMMAND = 'Slave_worker' AND STATE NOT LIKE 'Waiting for work%'";
        // A server that the agent cannot manage must still start again as the primary.
        let fields = match query(statements, deadline) {
            Err(_) if unsupported_program(deadline).is_some() => return Ok(()),
            fields => fields?,
        };
        let Some(received) = received(&fields) else { return Ok(()) };
        let is_idle = fields.text("Slave_SQL_Running_State").contains("has read all relay log")
            && fields.number("busy") == Some(0);
        if !is_idle || last.0 != applied(&fields) {
            last = (applied(&fields), Instant::now());
        }
        if last.0 >= Some(received) || last.1.elapsed() >= IDLE_APPLIER {
            return query("STOP SLAVE", deadline).map(drop);
        }

        expect_thread(&fields, "SQL")?;
        if !pause.sleep(deadline) {
            return Err(
                "the replica has not applied its relay log in time; raise `timeouts.start`".into(),
            );
        }
    }
}

/// Why the agent cannot manage the installed server, which need not run.
pub(super) fn unsupported_program(deadline: Deadline) -> Option<String> {
    let binary = child::find_tool(parameter("binary", "mysqld_safe"))?;
    // A wrapper such as `mysqld_safe` would start the server instead of printing its version.
    let server = match binary.file_name()?.to_str()? {
        "mysqld" => binary,
        "mysqld_safe" => ["mysqld", "../sbin/mysqld", "../libexec/mysqld"]
            .into_iter()
            .map(|path| binary.with_file_name(path))
            .find(|path| child::is_executable(path))?,
        _ => return None,
    };
    let printed = run_client(Command::new(server).arg("--version"), deadline.for_probe()).ok()?;
    unsupported_version(printed.split_once(" Ver ")?.1)
}

fn unsupported_version(version: &str) -> Option<String> {
    let major: u32 = version.split('.').next()?.parse().ok()?;
    (major >= 8 && !version.contains("MariaDB")).then(|| {
        format!("the OCF agent cannot promote MySQL {major}; run one server on DRBD instead (docs/layouts/database.md)")
    })
}

/// Fails if the server could not take writes as the primary.
fn expect_writable(fields: &Fields) -> Result<(), String> {
    unsupported_version(fields.text("version")).map_or(Ok(()), Err)?;
    if matches!(fields.text("innodb_read_only"), "1" | "ON") {
        return Err("it cannot write, because `innodb_read_only` is set".to_owned());
    }
    let datadir = datadir();
    match nix::sys::statvfs::statvfs(datadir.as_str()) {
        Ok(disk) if disk.blocks() > 0 && disk.blocks_available() == 0 => {
            Err(format!("it cannot write, because the disk of {datadir} is full"))
        }
        _ => Ok(()),
    }
}

/// The text of a replication error is left out, because it can quote the application's data.
fn expect_thread(fields: &Fields, thread: &str) -> Result<(), String> {
    if fields.text(&format!("Slave_{thread}_Running")) != "No" {
        return Ok(());
    }
    Err(match fields.text(&format!("Last_{thread}_Errno")) {
        "0" => format!("its {thread} thread is stopped; run `START SLAVE`"),
        // The primary cannot send the log at that position, or the replica cannot store it.
        number @ ("1236" | "1595") => format!(
            "replication has failed with error {number}, and if the primary's log was purged or \
             reset, {REPAIR}; see `SHOW SLAVE STATUS`"
        ),
        number => format!("replication has failed with error {number}; see `SHOW SLAVE STATUS`"),
    })
}

/// Whether neither log nor heartbeats arrive. The server notices that only after a minute. `file`
/// holds the counters, and is as old as their last change.
fn is_silent(fields: &Fields, position: u64, file: &Path) -> bool {
    let counters = format!("{position} {}", fields.text("Slave_received_heartbeats"));
    if state_files::load(file).ok().flatten().as_ref() != Some(&counters) {
        let _ = state_files::store(file, &counters);
        return false;
    }
    let period = fields.text("Slave_heartbeat_period").parse::<f64>().unwrap_or(0.0);
    let age = file.metadata().and_then(|it| it.modified()).ok().and_then(|it| it.elapsed().ok());
    period > 0.0 && age.is_some_and(|age| age.saturating_sub(SILENCE).as_secs_f64() > period)
}

fn written(fields: &Fields) -> Result<u64, String> {
    position(fields.text("File"), fields.number("Position"))
        .ok_or_else(|| "it writes no binary log; set `log_bin`".into())
}

fn received(fields: &Fields) -> Option<u64> {
    position(fields.text("Master_Log_File"), fields.number("Read_Master_Log_Pos"))
}

fn applied(fields: &Fields) -> Option<u64> {
    position(fields.text("Relay_Master_Log_File"), fields.number("Exec_Master_Log_Pos"))
}

/// The number of the binary log file in the upper half, and the offset in the lower one.
fn position(file: &str, offset: Option<u64>) -> Option<u64> {
    let number: u32 = file.rsplit_once('.')?.1.parse().ok()?;
    Some(u64::from(number) << 32 | offset?.min(u32::MAX.into()))
}

/// Runs statements as the agent's replication user, and returns the columns of all results.
pub(super) fn query(statements: &str, deadline: Deadline) -> Result<Fields, String> {
    let mut client = Command::new(parameter("client_binary", "mysql"));
    client
        .args(["--no-defaults", "--protocol=socket", "--vertical", "--local-infile=0"])
        .arg(format!("--socket={}", parameter("socket", default_socket())))
        .arg(format!("--user={}", parameter("replication_user", "root")))
        .args(["--execute", statements])
        .env("MYSQL_PWD", parameter("replication_passwd", ""));
    if matches!(parameter("replication_require_ssl", "").as_str(), "true" | "yes" | "on" | "1") {
        client.arg("--ssl-mode=REQUIRED");
    }
    let printed = run_client(&mut client, deadline)?;
    // `SHOW STATUS` prints each name and its value as two columns.
    Ok(Fields::parse(&printed.replace("Variable_name:", "").replace("\n        Value:", ":")))
}

/// Debian changes the agent's default.
fn default_socket() -> &'static str {
    let debian = "/var/run/mysqld/mysqld.sock";
    if Path::new(debian).exists() { debian } else { "/var/lib/mysql/mysql.sock" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mysql_8_and_later_are_refused() {
        for version in ["8.0.33 for Linux on x86_64", "8.4.0", "9.1.0-commercial"] {
            assert!(unsupported_version(version).is_some_and(|why| why.contains("DRBD")));
        }
        for version in ["5.7.44-log", "10.11.6-MariaDB-0+deb12u1-log", ""] {
            assert_eq!(unsupported_version(version), None);
        }
    }

    #[test]
    fn a_later_log_file_is_ahead_of_any_offset_in_an_earlier_one() {
        let at = |file, offset| {
            written(&Fields::parse(&format!("File: a.b.{file}\nPosition: {offset}"))).unwrap()
        };
        assert!(at("000010", 4) > at("000009", 5_000_000_000_u64));
    }
}
