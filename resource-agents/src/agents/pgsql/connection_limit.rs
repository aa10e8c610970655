//! Notices that ordinary clients find no free connection. The agent itself still gets a reserved one.

use super::session::Session;

pub(super) fn warning(session: &Session<'_>) -> Option<String> {
    let limit: u32 = session.ask(&[REACHED_LIMIT]).ok()?.parse().ok()?;
    Some(format!(
        "all {limit} connections for ordinary roles are in use, so they cannot log in; close idle \
         sessions, or raise `max_connections`"
    ))
}

/// Returns no row while a connection is free. The agent's own sessions do not count.
const REACHED_LIMIT: &str = "SELECT ordinary FROM (SELECT current_setting('max_connections')::int \
      - current_setting('superuser_reserved_connections')::int \
      - coalesce(current_setting('reserved_connections', true)::int, 0) AS ordinary) limits \
    WHERE ordinary <= (SELECT count(*) FROM pg_stat_activity \
      WHERE backend_type = 'client backend' AND application_name <> 'crm-agent')";
