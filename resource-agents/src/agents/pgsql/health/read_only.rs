//! Finds a primary that refuses its clients' writes because of `default_transaction_read_only`.
//!
//! That is a setting, which neither a restart nor a failover would change. A read-only role, or one
//! read-only database beside writable ones, is taken to be deliberate.

use crate::agents::pgsql::queries::session::Session;

/// Returns the default of the agent's session; whether that comes from a setting of its role or its
/// database; and whether all databases of the applications are read-only by their own setting.
const QUERY: &str = "\
WITH own AS (SELECT setdatabase, setrole, split_part(entry, '=', 2) AS setting \
    FROM pg_db_role_setting, unnest(setconfig) entry \
    WHERE split_part(entry, '=', 1) = 'default_transaction_read_only') \
SELECT (SELECT reset_val::bool FROM pg_settings WHERE name = 'default_transaction_read_only'), \
  EXISTS (SELECT FROM own WHERE (setdatabase, setrole) <> (0, 0) \
    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) \
    AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = session_user))), \
  (SELECT coalesce(bool_and(coalesce(setting::bool, false)) FILTER (WHERE datname <> 'postgres'), \
      bool_and(setting::bool), false) \
    FROM pg_database LEFT JOIN own ON setdatabase = pg_database.oid AND setrole = 0 \
    WHERE datallowconn AND NOT datistemplate)";
/// Only a superuser may ask this.
const IN_FILES: &str = "SELECT setting::bool FROM pg_file_settings \
    WHERE lower(name) = 'default_transaction_read_only' ORDER BY seqno DESC LIMIT 1";

pub(crate) fn warning(session: &Session<'_>) -> Option<String> {
    let row = session.ask(&[QUERY]).ok()?;
    let flags = Vec::from_iter(row.split('|').map(|flag| flag == "t"));
    let [is_session_read_only, is_overridden, are_databases_read_only] = flags[..] else {
        return None;
    };
    let is_server_read_only = match is_overridden {
        true => session.ask(&[IN_FILES]).is_ok_and(|setting| setting == "t"),
        false => is_session_read_only,
    };

    let remedy = if is_server_read_only {
        "remove that setting, for example with `ALTER SYSTEM RESET`, and reload the server"
    } else if are_databases_read_only {
        "remove that setting from each database with `ALTER DATABASE NAME RESET`"
    } else {
        return None;
    };
    Some(format!(
        "`default_transaction_read_only` is on, so the primary is read-only and refuses writes \
         until you {remedy}"
    ))
}
