//! Makes scheduled events run on whichever node is the primary.
//!
//! A replica disables each event that it receives, and does not keep whether it was enabled. So the
//! primary lists its events in the table `mysql.crm_events`, which is replicated like any other.

use std::time::Duration;

use super::launch::RUNS_EVENTS;
use super::options::server_options::ServerOptions;
use super::{Server, write_guard};
use crate::contract::deadline::Deadline;

/// The commit may wait for a replica that is gone. The server then finishes it without its client.
const WRITE_TIME: Duration = Duration::from_secs(1);

const CREATE: &str = "CREATE TABLE IF NOT EXISTS mysql.crm_events (db VARBINARY(256), \
    name VARBINARY(256), modified BIGINT, status VARBINARY(20), is_scheduled BOOL, \
    PRIMARY KEY (db, name)) ENGINE = InnoDB COMMENT 'The events that run after a failover'";
const CURRENT: &str = "SELECT BINARY db AS db, BINARY name AS name, \
    UNIX_TIMESTAMP(modified) AS modified, BINARY status AS status, \
    @@event_scheduler = 'ON' AS is_scheduled FROM mysql.event";
const LISTED: &str = "SELECT * FROM mysql.crm_events";

/// An event that was changed after it was listed stays as it is. `ALTER EVENT` would make the agent
/// the definer, and its change of `modified` is not replicated.
const RESTORE: &str = "SET sql_log_bin = 0, sql_mode = '', lock_wait_timeout = 1;\n\
    DELIMITER $$\nBEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; \
    FOR found IN (SELECT e.db, e.name, e.definer, l.modified, l.status, \
    SUBSTRING_INDEX(e.definer, '@', -1) AS host FROM mysql.event e JOIN mysql.crm_events l \
    ON l.db = BINARY e.db AND l.name = BINARY e.name AND l.modified = UNIX_TIMESTAMP(e.modified) \
    WHERE (l.status = 'ENABLED' AND e.status = 'SLAVESIDE_DISABLED') \
    OR (l.status = 'DISABLED' AND e.status <> 'DISABLED')) DO \
    EXECUTE IMMEDIATE CONCAT('ALTER DEFINER = ', \
    QUOTE(LEFT(found.definer, CHAR_LENGTH(found.definer) - CHAR_LENGTH(found.host) - 1)), \
    IF(found.host = '', '', CONCAT('@', QUOTE(found.host))), \
    ' EVENT `', REPLACE(found.db, '`', '``'), '`.`', REPLACE(found.name, '`', '``'), '` ', \
    IF(found.status = 'ENABLED', 'ENABLE', 'DISABLE')); \
    SET STATEMENT time_zone = '+00:00' FOR UPDATE mysql.event \
    SET modified = FROM_UNIXTIME(found.modified), created = created \
    WHERE db = found.db AND name = found.name; END FOR; END$$\nDELIMITER ;\n\
    SELECT MAX(is_scheduled) AS is_scheduled FROM mysql.crm_events";

fn has_list(server: &Server<'_>) -> bool {
    server.instance.datadir.join("mysql/crm_events.frm").exists()
}

/// For a primary. It writes only if an event has changed, and creates no table without events.
pub(super) fn list(server: &Server<'_>, is_scheduled: bool, deadline: Deadline) {
    let has_list = has_list(server);
    if server.has_ocf_name || !(has_list || is_scheduled) {
        return;
    }

    let (needed, create) = match has_list {
        true => ("TRUE", "DO 0"),
        false => ("EXISTS (SELECT * FROM mysql.event)", CREATE),
    };
    let statements = format!(
        "SET sql_mode = '', lock_wait_timeout = 1;\nDELIMITER $$\nBEGIN NOT ATOMIC \
         IF {needed} AND GET_LOCK('mysql.crm_events', 0) THEN {create}; \
         IF EXISTS (SELECT 1 FROM ({CURRENT} EXCEPT {LISTED}) AS added) \
         OR EXISTS (SELECT 1 FROM ({LISTED} EXCEPT {CURRENT}) AS gone) THEN \
         START TRANSACTION; DELETE FROM mysql.crm_events; FOR found IN ({CURRENT}) DO \
         INSERT INTO mysql.crm_events \
         VALUES (found.db, found.name, found.modified, found.status, found.is_scheduled); \
         END FOR; COMMIT; END IF; END IF; END$$"
    );
    let _ = server.query(&statements, deadline.at_most(WRITE_TIME));
}

/// Before a promotion, which does not fail for it: the status names an event that is left over.
pub(super) fn restore(server: &Server<'_>) {
    let call = server.call;
    if server.has_ocf_name || !has_list(server) {
        return;
    }

    let listed = server.query(&write_guard::lifted(server, RESTORE), call.context.deadline);
    let takes_over = call.context.roles.published.is_none()
        && listed.is_ok_and(|it| it.is_on("is_scheduled"))
        && !RUNS_EVENTS.exists(call);
    if takes_over && ServerOptions::read(server).value("event_scheduler").is_none() {
        let _ = RUNS_EVENTS.set(call, "");
    }
}

/// Names an event that a primary has received as a replica, and that is still disabled for that.
pub(super) fn fault(server: &Server<'_>, deadline: Deadline) -> Option<String> {
    let query = "SELECT CONCAT(event_schema, '.', event_name) AS name \
        FROM information_schema.events WHERE status = 'SLAVESIDE_DISABLED' LIMIT 1";
    let found = RUNS_EVENTS.get(server.call).and_then(|_| server.query(query, deadline).ok())?;
    let name = Some(found.text("name")).filter(|it| !it.is_empty())?;
    Some(format!(
        "the event {name} does not run since the promotion, so enable or disable it with \
         `ALTER EVENT`"
    ))
}
