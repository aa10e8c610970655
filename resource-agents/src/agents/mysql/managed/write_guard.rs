//! Makes `read_only` apply to root, and to the other accounts that have `READ_ONLY ADMIN`.
//!
//! They lose that privilege in the replica's memory only. The grant tables stay equal to the
//! primary's, so a backup is not affected, and a restart or `FLUSH PRIVILEGES` returns it.
//!
//! `tx_read_only` is no alternative: it also stops parallel appliers, readers' temporary tables
//! and the server's own clean-up of `mysql.gtid_slave_pos`.

use super::Server;
use super::server_state::ServerState;
use crate::contract::deadline::Deadline;

/// The system user `mysql` keeps the privilege, for deliberate repairs.
pub(super) const EXEMPT_ACCOUNTS: &str = "information_schema.user_privileges \
    WHERE privilege_type = 'READ_ONLY ADMIN' AND grantee <> '''mysql''@''localhost'''";
const RELOAD: &str = "SET lock_wait_timeout = 2; FLUSH LOCAL PRIVILEGES";

/// The next check repeats it if it fails, or if the primary has sent `FLUSH PRIVILEGES`.
pub(super) fn apply(server: &Server<'_>, state: &ServerState, deadline: Deadline) {
    if state.0.number("exempt") <= Some(0) {
        return;
    }

    // The lock keeps the applier and backups out. The server finishes the block without its client.
    let statements = format!(
        "{RELOAD};\nconnect\nSET sql_log_bin = 0, sql_mode = '', lock_wait_timeout = 1; \
         LOCK TABLES mysql.global_priv WRITE, mysql.db WRITE;\nDELIMITER $$\nBEGIN NOT ATOMIC \
         FOR found IN (SELECT * FROM mysql.global_priv \
         WHERE CONCAT('''', User, '''@''', Host, '''') \
         IN (SELECT BINARY grantee FROM {EXEMPT_ACCOUNTS})) DO \
         EXECUTE IMMEDIATE CONCAT('REVOKE READ_ONLY ADMIN ON *.* FROM ', \
         QUOTE(found.User), '@', QUOTE(found.Host)); \
         UPDATE mysql.global_priv SET Priv = found.Priv \
         WHERE User = found.User AND Host = found.Host; END FOR; END$$"
    );
    let _ = server.query(&statements, deadline);
}

/// Returns the privilege to the statements that follow, which attach or promote the server. An
/// account that may not do this could not apply the guard either.
pub(super) fn lifted(server: &Server<'_>, statements: &str) -> String {
    if server.has_ocf_name {
        return statements.to_owned();
    }
    format!(
        "DELIMITER $$\nBEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; \
         {RELOAD}; END$$\nDELIMITER ;\nconnect\n{statements}"
    )
}
