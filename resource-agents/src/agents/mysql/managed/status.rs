//! Checks a running server: its role, its data position and its replication.

use std::path::Path;
use std::time::Duration;

use super::binlog::gtids::Gtids;
use super::binlog::kept_logs;
use super::binlog::log_reset::LogMark;
use super::history::{History, Promotion};
use super::launch::{self, DETACHED, NOT_MARIADB};
use super::options::filters::{self, Logged};
use super::options::required_options;
use super::server_state::{ACCESS_DENIED, LOG_UNAVAILABLE, ServerState};
use super::side_directory::SideDirectory;
use super::{Server, backup, crash_recovery, divergence, events, lost_writes};
use super::{restored_data, semi_sync, server_log, server_report, switchover, write_guard};
use crate::agents::mysql::planned_move;
use crate::contract::deadline::Deadline;
use crate::replicated::certificates::CertificateFiles;
use crate::replicated::markers::Marker;
use crate::replicated::{QueryError, Replication, SILENCE, State};
use crate::supervised::user::User;

/// The transactions that a replica must have before it counts. Stopping its replication, or the
/// server, discards the relay log, and so commits that the primary has already acknowledged.
pub(super) const EXPECTED: Marker = Marker("expected");
/// The counters of what has arrived from the primary.
const LAST_RECEIVED: Marker = Marker("last-received");
/// The position of a replica that has a backlog.
const LAST_APPLIED: Marker = Marker("last-applied");
/// The server finishes a statement even if its client has left.
const CLEAN_UP: Duration = Duration::from_millis(200);

pub(super) fn check(server: &Server<'_>, deadline: Deadline) -> Result<State, QueryError> {
    let state = check_server(server, deadline);
    server_report::report_options(server);
    state
}

fn check_server(server: &Server<'_>, deadline: Deadline) -> Result<State, QueryError> {
    let (call, state) = (server.call, ServerState::read(server, deadline));
    let state = state.map_err(|error| semi_sync::unless_stuck(call, error))?;
    let side = server.side().map_err(|failure| QueryError::Failed(failure.reason))?;
    state.log().iter().for_each(|log| log.remember(call));
    planned_move::restore_if_abandoned(call, &server.instance);
    report_certificates(server, &state);
    if state.is_mariadb() && !call.context.roles.urgent {
        maintain(server, &side, &state, deadline);
    }

    let promotion = call.context.roles.published.clone().map(Promotion);
    if state.is_writable() {
        return Ok(check_primary(server, &side, state, promotion, deadline));
    }

    let history = History::read(&state, &side);
    let promotion = promotion.filter(|_| call.context.other_primary().is_some());
    if restored_data::is_present(server, &side) {
        call.channel.report(|it| it.data_position = Some(restored_data::POSITION));
    } else if call.context.roles.primary.is_some() && state.is_mariadb() {
        // The replicas of a primary may have received what it logged before its promotion.
        let own = if call.context.is_primary() { history.own.clone() } else { Gtids::default() };
        let position =
            history.data_position(&state.received_gtids().merged(&own), promotion.as_ref());
        call.channel.report(|it| it.data_position = Some(position));
    }
    Ok(match (call.context.other_primary(), promotion) {
        (Some(_), _) if !state.is_mariadb() => unrepairable(NOT_MARIADB.to_owned()),
        (Some(primary), Some(promotion))
            if is_attached(server, &state, &history, primary, &promotion) =>
        {
            divergence::search_log(server, &side, &state, deadline);
            check_replica(server, &side, &state, &history, &promotion, deadline)
        }
        _ => State::Detached,
    })
}

/// The work for which a failover does not wait.
fn maintain(server: &Server<'_>, side: &SideDirectory, state: &ServerState, deadline: Deadline) {
    let (call, is_ours) = (server.call, !server.has_ocf_name);
    if call.context.roles.primary.is_none() {
        // This makes `crm service init` refuse.
        let fault = is_ours.then(|| launch::running_fault(server, state, deadline)).flatten();
        return call.channel.report(|it| it.unfit = fault);
    }

    if is_ours {
        required_options::enforce(server, state, deadline);
    }
    // `mariadb-upgrade` writes as root.
    let is_replica = call.context.other_primary().is_some() && !state.is_writable();
    if is_ours && is_replica && !server_report::needs_upgrade(side, state) {
        write_guard::apply(server, state, deadline);
    }
    kept_logs::expire(side, state);
    server_log::rotate_if_long(server, side);
    server_report::read_options(server, state, deadline);
    server_report::report_upgrade(server, side, state);
}

/// Covers the server's own files, and those with which it connects to a primary.
fn report_certificates(server: &Server<'_>, state: &ServerState) {
    let paths = |kind: &str| {
        let of_server = Some(state.0.text(&format!("ssl_{kind}"))).filter(|path| !path.is_empty());
        let of_replica = server.tls.iter().filter(|(option, _)| *option == kind);
        let all = of_replica.map(|(_, path)| path.as_path()).chain(of_server.map(Path::new));
        all.map(|path| server.instance.datadir.join(path)).collect()
    };
    if let Ok(user) = User::find(&server.instance.user) {
        let files = CertificateFiles { own: paths("cert"), authorities: paths("ca") };
        files.report_expiry(&server.call.channel, &user.credentials);
    }
}

fn check_primary(
    server: &Server<'_>,
    side: &SideDirectory,
    mut state: ServerState,
    promotion: Option<Promotion>,
    deadline: Deadline,
) -> State {
    let (call, channel) = (server.call, &server.call.channel);
    let logged = logged(server, &state, deadline);
    if call.context.is_primary() && state.is_mariadb() {
        // The promotion does not wait for this. MariaDB 11 first waits for a pending connect.
        if state.source().is_some() {
            let _ = server.query("STOP SLAVE; RESET SLAVE ALL", deadline.at_most(CLEAN_UP));
        }
        check_log(server, side, &mut state, promotion.as_ref(), logged, deadline);

        let history = History::read(&state, side);
        // On a full disk, the next check tries again.
        let _ = promotion.as_ref().map(|it| side.note_followed(it, history.checked.as_ref()));
        channel.report(|it| it.data_position = Some(history.all().count()));
        crash_recovery::prepare(side, &state, semi_sync::report(call, &state));
        events::list(server, state.0.is_on("event_scheduler"), deadline);
        switchover::remember_replicas(call);
    }
    channel.report(|it| it.published = super::promote::published(server).map(|text| text.0));

    let fault = match state.written() {
        _ if !state.is_mariadb() => Some(NOT_MARIADB.to_owned()),
        _ if state.0.number("blocked") > Some(0) => Some(
            "writes wait for a global lock or for disk space, as `SHOW PROCESSLIST` shows".into(),
        ),
        None => Some("it writes no binary log, so set `log_bin`".into()),
        Some(_) => write_fault(server, &state)
            .or_else(|| logged.filter().map(filters::fault))
            .or_else(|| events::fault(server, deadline)),
    };
    State::Primary { position: state.written(), fault }
}

/// Under the OCF name, the options are left to the operator.
fn logged(server: &Server<'_>, state: &ServerState, deadline: Deadline) -> Logged {
    if server.has_ocf_name { Logged::Everything } else { Logged::ask(server, state, deadline) }
}

/// Reports a reset of the binary log.
fn check_log(
    server: &Server<'_>,
    side: &SideDirectory,
    state: &mut ServerState,
    promotion: Option<&Promotion>,
    logged: Logged,
    deadline: Deadline,
) {
    let last = LogMark::stored(side);
    let Some(mark) = state.log().and_then(|log| LogMark::current(side, &log, last)) else { return };
    let mark = mark.with_filter(logged);
    if mark.reset != last.and_then(|it| it.reset) {
        // The GTIDs that it once replicated would look newer than those of the new log.
        let forget = "SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos";
        ServerState::read_after(server, forget, deadline).into_iter().for_each(|new| *state = new);
    }
    if Some(mark) != last {
        // On a full disk, the next check compares with the older mark again.
        let _ = mark.store(side);
    }
    if let Some(text) = promotion.and_then(|it| mark.republished(it)) {
        server.call.channel.report(|it| it.republished = Some(text.0));
    }
}

/// Why the server could not take writes as the primary.
fn write_fault(server: &Server<'_>, state: &ServerState) -> Option<String> {
    if state.0.is_on("innodb_read_only") {
        return Some("it cannot write, because `innodb_read_only` is set".to_owned());
    }
    let is_full = |directory: &&Path| {
        let disk = nix::sys::statvfs::statvfs(*directory);
        disk.is_ok_and(|it| it.blocks() > 0 && it.blocks_available() == 0)
    };
    let logs = ["log_bin_index", "relay_log_index"].map(|it| Path::new(state.0.text(it)).parent());
    let full =
        [&*server.instance.datadir].into_iter().chain(logs.into_iter().flatten()).find(is_full)?;
    Some(format!("it cannot write, because the disk of {} is full", full.display()))
}

/// A position in another server's log says nothing about the primary's writes.
pub(super) fn names_primary(
    server: &Server<'_>,
    state: &ServerState,
    primary: &str,
    promotion: &Promotion,
) -> bool {
    let link = server.call.context.roles.link_of(primary).ok();
    state.source().is_some()
        && [Some(primary), link, Some(promotion.host())].contains(&state.source())
}

pub(super) fn is_attached(
    server: &Server<'_>,
    state: &ServerState,
    history: &History,
    primary: &str,
    promotion: &Promotion,
) -> bool {
    !DETACHED.exists(server.call)
        && history.is_following(promotion)
        && names_primary(server, state, primary, promotion)
}

fn check_replica(
    server: &Server<'_>,
    side: &SideDirectory,
    state: &ServerState,
    history: &History,
    promotion: &Promotion,
    deadline: Deadline,
) -> State {
    let call = server.call;
    if lost_writes::exist(server, side, history, &history.last_shared(promotion)) {
        return needs_copy(server, &own_writes_fault(history));
    }
    let _ = side.note_followed(promotion, Some(&history.own));
    divergence::note_missing_row(server, side, state, deadline);
    if let Some(fault) = option_fault(server, side, state, promotion, deadline) {
        return fault;
    }
    if state.0.is_on("gtid_strict_mode")
        && !crash_recovery::lacks_own_commits(state, &state.applied_gtids(), promotion)
        && !server.has_ocf_name
    {
        let _ = server.query("SET GLOBAL gtid_strict_mode = OFF", deadline);
    }
    if let Some(fault) =
        write_fault(server, state).map(unrepairable).or_else(|| thread_fault(server, state))
    {
        return fault;
    }

    let (received, expected) = (state.received_gtids(), EXPECTED.get(call).unwrap_or_default());
    let is_caught_up = !Gtids::parse(&expected).is_ahead_of(&received);
    if is_caught_up {
        let _ = EXPECTED.set(call, &received.to_string());
    }
    report_lag(server, state);
    if let Some(primary) = call.context.other_primary().filter(|_| !server.has_ocf_name)
        && let Some(why) = backup::routine_check::fault(server, primary)
    {
        call.channel.report(|it| it.warning = Some(why));
    }
    State::Replica(Replication {
        streams: state.0.text("Slave_IO_Running") == "Yes" && !is_silent(server, state),
        position: state.received().unwrap_or_default(),
        history: None,
        is_caught_up,
        is_excluded: false,
    })
}

fn option_fault(
    server: &Server<'_>,
    side: &SideDirectory,
    state: &ServerState,
    promotion: &Promotion,
    deadline: Deadline,
) -> Option<State> {
    if server.has_ocf_name {
        return None;
    }
    if server.requires_tls() && state.is_unverified() {
        let fault = "it needs verified TLS, because the service has `sslrootcert`".to_owned();
        return Some(State::Faulty { fault, is_repairable: true });
    }
    let filter = divergence::filter_fault(side, state, promotion).map(unrepairable);
    filter.or_else(|| Some(needs_copy(server, &divergence::reason(side)?))).or_else(|| {
        // As the primary, it would leave out writes.
        logged(server, state, deadline).filter().map(filters::fault).map(unrepairable)
    })
}

pub(super) fn own_writes_fault(history: &History) -> String {
    format!("it has writes that the primary lacks, up to GTID {}", history.own)
}

fn needs_copy(server: &Server<'_>, why: &str) -> State {
    match server.has_ocf_name {
        true => unrepairable(format!("{why}, so {}", server.advice())),
        false => {
            State::Faulty { fault: format!("{why}, so it takes a new copy"), is_repairable: true }
        }
    }
}

fn unrepairable(fault: String) -> State {
    State::Faulty { fault, is_repairable: false }
}

/// Backup tools pause the SQL thread. That is only a lag, because the relay log still grows.
fn thread_fault(server: &Server<'_>, state: &ServerState) -> Option<State> {
    let failed =
        |number| format!("replication has failed with error {number} in `SHOW SLAVE STATUS`");
    let stopped_by = |thread| state.error(thread).filter(|_| !state.runs(thread));
    Some(match (stopped_by("IO"), stopped_by("SQL")) {
        (Some(LOG_UNAVAILABLE), _) => needs_copy(server, &failed(LOG_UNAVAILABLE)),
        (Some(number), _) | (_, Some(number)) => unrepairable(format!(
            "{}, and if `START SLAVE` does not help, {}",
            failed(number),
            server.advice()
        )),
        _ if !state.runs("IO") => {
            unrepairable("its replication is stopped, so run `START SLAVE`".into())
        }
        // The password may have been changed.
        _ if state.error("IO") == Some(ACCESS_DENIED) => {
            State::Faulty { fault: "the primary refuses its login".into(), is_repairable: true }
        }
        _ => return None,
    })
}

/// Reports what it has received, but not applied.
fn report_lag(server: &Server<'_>, state: &ServerState) {
    let call = server.call;
    if !state.has_backlog() {
        LAST_APPLIED.clear(call);
        return call.channel.report(|it| it.lag_bytes = Some(0));
    }

    // The server reports no delay while its SQL thread is paused.
    let stalled = LAST_APPLIED.unchanged_for(call, &state.applied_gtids().to_string());
    let seconds = stalled.as_secs().max(state.0.number("Seconds_Behind_Master").unwrap_or(0));
    let (received, applied) =
        (state.received().unwrap_or_default().0, state.applied().unwrap_or_default().0);
    // The size of an earlier file is unknown.
    let file_start = received & !u64::from(u32::MAX);
    let bytes = received.saturating_sub(applied.max(file_start));
    call.channel.report(|it| (it.lag_bytes, it.lag_seconds) = (Some(bytes), Some(seconds)));
}

/// Whether neither log nor heartbeats arrive. The server notices that much later.
fn is_silent(server: &Server<'_>, state: &ServerState) -> bool {
    let counters = ["Master_Log_File", "Read_Master_Log_Pos", "Slave_received_heartbeats"];
    let quiet =
        LAST_RECEIVED.unchanged_for(server.call, &counters.map(|it| state.0.text(it)).join(" "));
    state.heartbeat_period().is_some_and(|period| quiet > period + SILENCE)
}
