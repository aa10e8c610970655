//! What one query tells about a running server.

use std::time::Duration;

use super::Server;
use super::binlog::gtids::Gtids;
use super::binlog::{Log, position};
use super::write_guard::EXEMPT_ACCOUNTS;
use crate::contract::deadline::Deadline;
use crate::replicated::QueryError;
use crate::replicated::fields::Fields;
use crm_metadata::replica::Position;

/// None of these waits for a commit that waits for the replica, as `SHOW MASTER STATUS` can.
const QUERY: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'server_id', \
    'read_only', 'innodb_read_only', 'log_bin_index', 'gtid_binlog_state', 'gtid_slave_pos', \
    'rpl_semi_sync_master_timeout', 'rpl_semi_sync_master_wait_no_slave', \
    'rpl_semi_sync_slave_enabled', 'ssl_cert', 'ssl_ca', 'binlog_format', 'sync_binlog', \
    'innodb_flush_log_at_trx_commit', 'expire_logs_days', 'log_slave_updates', 'event_scheduler', \
    'gtid_strict_mode', 'bind_address', 'skip_networking', 'slave_skip_errors', 'slave_exec_mode', \
    'slave_type_conversions', 'slave_run_triggers_for_rbr', 'encrypt_binlog', \
    'log_bin_compress', 'relay_log_index') OR Variable_name LIKE 'replicate%'; \
    SHOW GLOBAL STATUS WHERE Variable_name RLIKE '^(Binlog_snapshot|Rpl_semi_sync_master)'; \
    SELECT COUNT(*) AS blocked /*M! , (SELECT FLOOR(MAX(TIME_MS)) \
    FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%') AS unconfirmed_ms */ \
    FROM information_schema.PROCESSLIST \
    WHERE TIME > 5 AND STATE RLIKE 'free space|(backup|commit|global read) lock'; \
    /*M! SHOW ALL SLAVES STATUS */";
/// The primary cannot send its log from the replica's position.
pub(super) const LOG_UNAVAILABLE: &str = "1236";
pub(super) const ACCESS_DENIED: &str = "1045";

pub(crate) struct ServerState(pub(super) Fields);

impl ServerState {
    pub(super) fn read(server: &Server<'_>, deadline: Deadline) -> Result<ServerState, QueryError> {
        ServerState::read_after(server, "DO 0", deadline)
    }

    pub(super) fn read_after(
        server: &Server<'_>,
        statements: &str,
        deadline: Deadline,
    ) -> Result<ServerState, QueryError> {
        let exempt = format!("SELECT COUNT(*) AS exempt FROM {EXEMPT_ACCOUNTS}");
        server.query(&format!("{statements}; {exempt}; {QUERY}"), deadline).map(ServerState)
    }

    pub(super) fn is_mariadb(&self) -> bool {
        self.0.text("version").contains("MariaDB")
    }

    pub(super) fn is_writable(&self) -> bool {
        self.0.text("read_only") == "OFF"
    }

    pub(super) fn server_id(&self) -> u64 {
        self.0.number("server_id").unwrap_or(0)
    }

    pub(super) fn log(&self) -> Option<Log> {
        let index = self.0.text("log_bin_index");
        (!index.is_empty()).then(|| Log { index: index.into(), server_id: self.server_id() })
    }

    /// After how long the server deletes a file of its log.
    pub(super) fn log_expiry(&self) -> Option<Duration> {
        let days: f64 = self.0.text("expire_logs_days").parse().ok()?;
        Duration::try_from_secs_f64(days * 86_400.0).ok().filter(|it| !it.is_zero())
    }

    /// The file and the offset at which the last commit ends.
    pub(super) fn log_end(&self) -> (&str, &str) {
        (self.0.text("Binlog_snapshot_file"), self.0.text("Binlog_snapshot_position"))
    }

    pub(super) fn written(&self) -> Option<Position> {
        let (file, offset) = self.log_end();
        position(file, offset.parse().ok()?)
    }

    /// The host from which it is set up to replicate.
    pub(super) fn source(&self) -> Option<&str> {
        Some(self.0.text("Master_Host")).filter(|host| !host.is_empty())
    }

    /// Whether it is set up to replicate without verified TLS.
    pub(super) fn is_unverified(&self) -> bool {
        let is_off = |column: &&str| self.0.text(column) != "Yes";
        self.source().is_some()
            && ["Master_SSL_Allowed", "Master_SSL_Verify_Server_Cert"].iter().any(is_off)
    }

    pub(super) fn uses_gtids(&self) -> bool {
        !matches!(self.0.text("Using_Gtid"), "" | "No")
    }

    /// `thread` is `IO` or `SQL`. The first one also runs while it tries to connect.
    pub(super) fn runs(&self, thread: &str) -> bool {
        !matches!(self.0.text(&format!("Slave_{thread}_Running")), "" | "No")
    }

    /// The number of the thread's last error. Its text can quote the application's data.
    pub(super) fn error(&self, thread: &str) -> Option<&str> {
        Some(self.0.text(&format!("Last_{thread}_Errno"))).filter(|it| !matches!(*it, "" | "0"))
    }

    pub(super) fn received(&self) -> Option<Position> {
        position(self.0.text("Master_Log_File"), self.0.number("Read_Master_Log_Pos")?)
    }

    pub(super) fn applied(&self) -> Option<Position> {
        position(self.0.text("Relay_Master_Log_File"), self.0.number("Exec_Master_Log_Pos")?)
    }

    pub(super) fn applied_gtids(&self) -> Gtids {
        Gtids::parse(self.0.text("gtid_slave_pos"))
    }

    /// The complete transactions that it has applied, or has in its relay log.
    pub(super) fn received_gtids(&self) -> Gtids {
        let relayed = if self.uses_gtids() { self.0.text("Gtid_IO_Pos") } else { "" };
        self.applied_gtids().merged(&Gtids::parse(relayed))
    }

    /// Whether its relay log holds work.
    pub(super) fn has_backlog(&self) -> bool {
        match self.uses_gtids() {
            true => self.received_gtids().is_ahead_of(&self.applied_gtids()),
            false => self.received() > self.applied(),
        }
    }

    pub(super) fn heartbeat_period(&self) -> Option<Duration> {
        let seconds = self.0.text("Slave_heartbeat_period").parse().ok()?;
        Duration::try_from_secs_f64(seconds).ok().filter(|it| !it.is_zero())
    }
}
