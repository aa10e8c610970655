//! The options on which replication depends. The agent sets them, whatever the option files say.

use super::server_options::ServerOptions;
use crate::agents::mysql::managed::Server;
use crate::agents::mysql::managed::launch::RUNS_EVENTS;
use crate::agents::mysql::managed::server_state::ServerState;
use crate::contract::deadline::Deadline;
use crate::replicated::Database;
use crate::replicated::markers::Marker;

/// These can also be set while the server runs. With a statement in the log, the replica would
/// compute its own values. With a relaxed flush, a crash would separate the tables from the log.
pub(crate) const DYNAMIC: [(&str, &str); 3] =
    [("binlog_format", "ROW"), ("sync_binlog", "1"), ("innodb_flush_log_at_trx_commit", "1")];
/// The server does not start with both of the first two.
const AT_START: [&str; 3] = [
    "--log-slave-updates",
    "--loose-replicate-same-server-id=0",
    "--loose-rpl-semi-sync-master-enabled=0",
];
/// As in Debian's option files.
const EXPIRY: &str = "expire_logs_days=10";
/// Unless this is 0, MariaDB 11 lets no log expire on a server without replicas.
const PURGE_GUARD: &str = "slave_connections_needed_for_purge";
/// The process whose expiry of logs was checked.
const EXPIRY_CHECKED: Marker = Marker("expiry-checked");

pub(crate) fn at_start(options: &ServerOptions) -> Vec<String> {
    let mut all = Vec::from(AT_START.map(String::from));
    all.extend(DYNAMIC.map(|(name, value)| format!("--{name}={value}")));
    all.extend((!has_expiry(options)).then(|| format!("--{EXPIRY}")));
    all.extend(options.value(PURGE_GUARD).is_none().then(|| format!("--loose-{PURGE_GUARD}=0")));
    all
}

fn has_expiry(options: &ServerOptions) -> bool {
    options.value("expire_logs_days").or(options.value("binlog_expire_logs_seconds")).is_some()
}

/// For a server that something else has started or changed. The next check repeats what fails.
pub(crate) fn enforce(server: &Server<'_>, state: &ServerState, deadline: Deadline) {
    let call = server.call;
    let wrong = DYNAMIC.into_iter().filter(|(name, value)| state.0.text(name) != *value);
    let mut settings = Vec::from_iter(wrong.map(|(name, value)| format!("{name}={value}")));

    let pid = server.process().ok().flatten().unwrap_or_default().to_string();
    if state.log_expiry().is_none() && EXPIRY_CHECKED.get(call).as_ref() != Some(&pid) {
        match has_expiry(&ServerOptions::read(server)) {
            true => drop(EXPIRY_CHECKED.set(call, &pid)),
            false => settings.push(EXPIRY.to_owned()),
        }
    }

    if call.context.other_primary().is_some() && !state.is_writable() {
        if state.0.is_on("event_scheduler") && RUNS_EVENTS.set(call, "").is_ok() {
            settings.push("event_scheduler=OFF".to_owned());
        }
        // A primary does not need it, and is restarted before it becomes a replica.
        if !state.0.is_on("log_slave_updates") {
            call.channel.report(|it| it.pending_restart = vec!["log_slave_updates".to_owned()]);
        }
    }
    if !settings.is_empty() {
        let _ = server.query(&format!("SET GLOBAL {}", settings.join(", GLOBAL ")), deadline);
    }
}
