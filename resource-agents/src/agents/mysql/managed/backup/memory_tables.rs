//! The rows of MEMORY tables, which no backup has. A replica without them would stop at the first
//! change to one of them.

use std::fs::File;
use std::io::Seek;
use std::os::unix::process::CommandExt;
use std::process::Stdio;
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
const SESSION: &str = "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00', \
    max_statement_time = 0, sql_select_limit = 18446744073709551615, \
    group_concat_max_len = 16777216";
/// Prints an INSERT for each row. A trigger would change other tables, so its table stays empty.
const PRINT_ROWS: &str = r#"DELIMITER $$
BEGIN NOT ATOMIC FOR t IN (SELECT table_schema AS db, table_name AS name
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
  IF NOT EXISTS (SELECT 1 FROM information_schema.triggers WHERE event_object_schema = t.db
      AND event_object_table = t.name AND event_manipulation = 'INSERT') THEN
    EXECUTE IMMEDIATE CONCAT('SELECT CONCAT(',
      QUOTE(CONCAT('INSERT INTO ', @name, ' (', @names, ') VALUES (')),
      ", CONCAT_WS(',', ", @row, "), ');') FROM ", @name);
  END IF;
END FOR; END$$"#;

/// For a primary on which the backup's locks keep these tables from changing.
pub(super) fn read(server: &Server<'_>) -> Result<File, Failure> {
    let deadline = Deadline::after(READ_TIME);
    let mut command = client::local_command(&server.instance, deadline)?;
    command.process_group(0);
    let mut ran = || {
        let (mut rows, errors) = (child::unnamed_file()?, child::unnamed_file()?);
        command.args(OPTIONS).stdin(child::input_file(&format!("{SESSION};\n{PRINT_ROWS}"))?);
        let client = command.stdout(rows.try_clone()?).stderr(errors.try_clone()?).spawn()?;
        match child::wait(client, deadline, || {})? {
            Some(status) if status.success() => rows.rewind().map(|()| rows),
            Some(_) => Err(std::io::Error::other(child::one_line(&child::tail(&errors)?))),
            None => Err(std::io::ErrorKind::TimedOut.into()),
        }
    };
    ran().map_err(|error| Failure::system("cannot read the MEMORY tables", &error))
}

/// For the server that has just started on the copy. A row that does not fit is left out, like
/// those that a restart loses.
pub(crate) fn load(server: &Server<'_>, mut rows: File) -> Outcome {
    LOADED.set(server.call, &process(server))?;
    let deadline = server.call.context.deadline;
    let mut command = client::local_command(&server.instance, deadline)?;
    command
        .process_group(0)
        .args(OPTIONS)
        .arg("--force")
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.arg(format!("--init-command={SESSION}, sql_log_bin = 0"));
    let ran =
        rows.rewind().and_then(|()| child::wait(command.stdin(rows).spawn()?, deadline, || {}));
    ran.map(drop).map_err(|error| Failure::system("cannot load the MEMORY tables", &error))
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
