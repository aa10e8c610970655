//! The rows of MEMORY tables, which no backup has. A replica without them would stop at the first
//! change to one of them.

use std::fs::File;
use std::io::{self, Seek};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::agents::mysql::client;
use crate::agents::mysql::managed::Server;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::replicated::Database;
use crate::replicated::markers::Marker;
use crate::shared::child;

/// The process of the server that got the rows.
const LOADED: Marker = Marker("memory-loaded");
const READ_TIME: Duration = Duration::from_secs(15);
const OPTIONS: [&str; 4] =
    ["--default-character-set=utf8mb4", "--binary-mode", "--skip-column-names", "--raw"];
const SESSION: &str = "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', \
    time_zone = '+00:00', check_constraint_checks = 0, max_statement_time = 0, \
    sql_select_limit = 18446744073709551615, group_concat_max_len = 16777216";
/// Prints an INSERT for each row, after a TRUNCATE for what a replica's `init_file` has put there.
/// A trigger would change the rows or other tables, and cannot be switched off.
const PRINT_ROWS: &str = r#"DELIMITER $$
BEGIN NOT ATOMIC FOR t IN (SELECT table_schema AS db, table_name AS name, table_type AS kind
    FROM information_schema.tables
    WHERE engine = 'MEMORY' AND table_type NOT IN ('TEMPORARY', 'SYSTEM VIEW')) DO
  SELECT GROUP_CONCAT(quoted ORDER BY place), GROUP_CONCAT(
      "IFNULL(CONCAT('x''', HEX(CAST(", quoted, widen, " AS BINARY)), ''''), 'NULL')"
      ORDER BY place) INTO @names, @row
    FROM (SELECT CONCAT('`', REPLACE(column_name, '`', '``'), '`') AS quoted,
        IF(data_type = 'float', ' * 1e0', '') AS widen, ordinal_position AS place
      FROM information_schema.columns
      WHERE table_schema = t.db AND table_name = t.name AND is_generated = 'NEVER') AS found;
  SET @name = CONCAT('`', REPLACE(t.db, '`', '``'), '`.`', REPLACE(t.name, '`', '``'), '`');
  IF EXISTS (SELECT 1 FROM information_schema.triggers WHERE event_object_schema = t.db
      AND event_object_table = t.name AND event_manipulation = 'INSERT') THEN
    EXECUTE IMMEDIATE CONCAT('SELECT EXISTS (SELECT 1 FROM ', @name, ') INTO @has_rows');
    IF @has_rows THEN
      SET @fault = CONCAT(@name, ' has rows and an INSERT trigger, so give it another engine, ',
        'or drop the trigger');
      SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = @fault;
    END IF;
  END IF;
  IF t.kind <> 'SYSTEM VERSIONED' THEN SELECT CONCAT('TRUNCATE ', @name, ';'); END IF;
  EXECUTE IMMEDIATE CONCAT('SELECT CONCAT(',
    QUOTE(CONCAT('INSERT INTO ', @name, ' (', @names, ') VALUES (')),
    ", CONCAT_WS(',', ", @row, "), ');') FROM ", @name);
END FOR; END$$"#;

/// For a primary on which the backup's locks keep these tables from changing.
pub(super) fn read(server: &Server<'_>) -> Result<File, Failure> {
    let deadline = Deadline::after(READ_TIME);
    let mut command = client::local_command(&server.instance, deadline)?;
    let mut ran = || {
        let mut rows = child::unnamed_file()?;
        command.stdin(child::input_file(&format!("{SESSION};\n{PRINT_ROWS}"))?);
        run(command.stdout(rows.try_clone()?), deadline)?;
        rows.rewind().map(|()| rows)
    };
    ran().map_err(|error| Failure::system("cannot copy the MEMORY tables", &error))
}

/// For the server that has just started on the copy.
pub(crate) fn load(server: &Server<'_>, mut rows: File) -> Outcome {
    let deadline = server.call.context.deadline;
    let mut command = client::local_command(&server.instance, deadline)?;
    command.arg(format!("--init-command={SESSION}, sql_log_bin = 0")).stdout(Stdio::null());
    rows.rewind().and_then(|()| run(command.stdin(rows), deadline)).map_err(|error| {
        Failure::generic(format!(
            "cannot load the MEMORY tables: {error}; if one is full, raise `max_heap_table_size`"
        ))
    })?;
    LOADED.set(server.call, &process(server))
}

fn run(client: &mut Command, deadline: Deadline) -> io::Result<()> {
    let errors = child::unnamed_file()?;
    let client = client.args(OPTIONS).process_group(0).stderr(errors.try_clone()?).spawn()?;
    if child::wait(client, deadline, || {})?.ok_or(io::ErrorKind::TimedOut)?.success() {
        return Ok(());
    }
    // The client also prints the statement that has failed, with its data.
    let printed = child::tail(&errors)?;
    let error = printed.lines().rfind(|line| client::error_number(line).is_some());
    Err(io::Error::other(child::one_line(error.unwrap_or(&printed))))
}

/// Whether a replica has such tables, and has restarted since its copy.
pub(crate) fn were_emptied(server: &Server<'_>, deadline: Deadline) -> bool {
    let query = "SELECT COUNT(*) AS found FROM information_schema.tables \
        WHERE engine = 'MEMORY' AND table_type NOT IN ('TEMPORARY', 'SYSTEM VIEW')";
    LOADED.get(server.call) != Some(process(server))
        && server.query(query, deadline).is_ok_and(|it| it.number("found") > Some(0))
}

fn process(server: &Server<'_>) -> String {
    server.process().ok().flatten().unwrap_or_default().to_string()
}
