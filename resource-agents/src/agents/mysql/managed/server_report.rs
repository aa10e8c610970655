//! Reports what an operator should know about a server that works: the options by which the cluster
//! compares the nodes, and an upgrade that is not complete.

use std::time::Duration;

use super::Server;
use super::launch::RUNS_EVENTS;
use super::options::required_options;
use super::server_state::ServerState;
use super::side_directory::SideDirectory;
use crate::contract::deadline::Deadline;
use crate::replicated::markers::Marker;
use crate::replicated::{Database, unix_time};
use crm_metadata::replica::words;

/// The session's offsets in winter and in summer. A zone's name depends on the season.
pub(super) const UTC_OFFSETS: &str = "CONCAT(\
    TIMESTAMPDIFF(MINUTE, '2025-01-01', FROM_UNIXTIME(1735689600)) / 60e0, 'h/', \
    TIMESTAMPDIFF(MINUTE, '2025-07-01', FROM_UNIXTIME(1751328000)) / 60e0, 'h')";
/// Variables that rightly differ between the nodes, or that the agent sets for a role or a move.
const NOT_COMPARED: &str = "^(server_id|server_uid|hostname|port|socket|bind_address|read_only\
    |auto_increment_offset|event_scheduler|log_error|log_slave_updates|relay_log|slave_net_timeout\
    |skip_slave_start|init_rpl_role|sql_slave_skip_counter|ssl_cert|ssl_key|version.*\
    |(report|gtid|rpl_semi_sync|wsrep|log_bin_(base|index)|innodb_io_capacity)_?.*\
    |innodb_max_dirty_pages_pct.*|innodb_buffer_pool_(dump|load)_(now|abort)\
    |expire_logs_days|slave_connections_needed_for_purge|.*(dir|dirs|_file|_index|_basename))$";
/// When the options were read, and their values.
const VALUES: Marker = Marker("values");
const REUSE_FOR: Duration = Duration::from_secs(10);
/// The version that last set up the system tables, under its names since and before MariaDB 11.
const UPGRADE_FILES: [&str; 2] = ["mariadb_upgrade_info", "mysql_upgrade_info"];

/// Reads the options anew, if that is due.
pub(super) fn read_options(server: &Server<'_>, state: &ServerState, deadline: Deadline) {
    let (call, pid) = (server.call, server.process().ok().flatten().unwrap_or_default());
    let period = unix_time().as_secs() / REUSE_FOR.as_secs();
    let key = format!("{pid} {} {period}\n", state.is_writable());
    if VALUES.get(call).is_some_and(|it| it.starts_with(&key)) {
        return;
    }

    // A text may hold a password, so only a checksum of it is reported.
    let owned = required_options::DYNAMIC.map(|(name, _)| name).join("', '");
    let query = format!(
        "SET sql_mode = '', group_concat_max_len = 65536; \
         SELECT GROUP_CONCAT(LOWER(variable_name), '=', \
         IF(variable_type = 'VARCHAR' OR LENGTH(global_value) > 24, \
         CONCAT('#', LOWER(HEX(CRC32(global_value) & 65535))), REPLACE(global_value, ' ', '_')) \
         ORDER BY variable_name SEPARATOR ' ') AS options, {UTC_OFFSETS} AS offsets \
         FROM information_schema.system_variables \
         WHERE global_value_origin IN ('CONFIG', 'COMMAND-LINE', 'SQL') \
         AND NOT global_value <=> default_value AND variable_name NOT IN ('{owned}') \
         AND LOWER(variable_name) NOT RLIKE '{NOT_COMPARED}'"
    );
    let Ok(row) = server.query(&query, deadline) else { return };
    let mut values = Vec::from_iter(row.text("options").split(' ').filter(|it| it.contains('=')));

    let runs_events = match state.is_writable() {
        true => state.0.is_on("event_scheduler"),
        false => RUNS_EVENTS.exists(call),
    };
    values.extend(runs_events.then_some("event_scheduler=ON"));
    let zone = format!("system_time_zone={}", row.text("offsets"));
    values.extend((row.text("offsets") != "0h/0h").then_some(zone.as_str()));
    let _ = VALUES.set(call, &(key + &values.join(" ")));
}

/// Also for a server that does not answer, or all its options would seem to differ.
pub(super) fn report_options(server: &Server<'_>) {
    let known = VALUES.get(server.call).unwrap_or_default();
    server.call.channel.report(|it| it.values = known.lines().skip(1).flat_map(words).collect());
}

pub(super) fn report_upgrade(server: &Server<'_>, side: &SideDirectory, state: &ServerState) {
    let (channel, service) = (&server.call.channel, &server.call.context.group);
    let pid = server.process().ok().flatten().unwrap_or_default();
    let program = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    if program.to_string_lossy().ends_with(" (deleted)") {
        let why = format!("its package was replaced, so run `crm service restart {service}`");
        return channel.report(|it| it.warning = Some(why));
    }

    if needs_upgrade(side, state) {
        let why = "its tables are of an older MariaDB, so run `mariadb-upgrade` there";
        channel.report(|it| it.warning = Some(why.to_owned()));
    }
}

pub(super) fn needs_upgrade(side: &SideDirectory, state: &ServerState) -> bool {
    let of_tables = UPGRADE_FILES.iter().filter_map(|it| series(&side.load(it)?)).max();
    of_tables.is_some() && of_tables < series(state.0.text("version"))
}

/// The first two numbers of a version. The tables do not change within a series.
fn series(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}
