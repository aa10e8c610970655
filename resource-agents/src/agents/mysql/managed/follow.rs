//! Makes a running server a replica of the primary, with a new copy if its data need one.

use std::time::Duration;

use super::binlog::gtids::Gtids;
use super::history::{Configured, History, Promotion, Resume};
use super::launch::{DETACHED, NOT_MARIADB};
use super::new_copy::{self, OldData};
use super::queries::{Remote, quoted};
use super::server_state::{ACCESS_DENIED, LOG_UNAVAILABLE, ServerState};
use super::status::{self, EXPECTED};
use super::{Server, crash_recovery, divergence, lost_writes, promote, write_guard};
use crate::contract::{Failure, Outcome};
use crate::replicated::markers::Marker;

/// The position from which the primary could not send its log.
const REFUSED_AT: Marker = Marker("refused-at");
/// This leaves the primary enough time to search a whole log file for the replica's position.
const SETTINGS: &str = "SET GLOBAL slave_net_timeout = 20";
/// This has no effect until the primary waits for a replica.
const SEMI_SYNC: &str = "SET GLOBAL rpl_semi_sync_slave_enabled = ON, \
    GLOBAL rpl_semi_sync_slave_kill_conn_timeout = 1";
const ANSWER_TIME: Duration = Duration::from_secs(20);

/// The primary, which is serving.
pub(super) struct Primary<'a> {
    pub(super) node: &'a str,
    pub(super) remote: Remote<'a>,
    pub(super) promotion: Promotion,
    /// All that it has committed so far.
    pub(super) gtids: Gtids,
    server_id: Option<u64>,
    /// Its log also has what it replicated.
    logs_all: bool,
    offers_tls: bool,
}

impl<'a> Primary<'a> {
    pub(super) fn ask(server: &'a Server<'a>, node: &'a str) -> Result<Primary<'a>, Failure> {
        let context = &server.call.context;
        let remote = server.remote(context.roles.link_of(node)?);
        let query = "SELECT @@server_id AS id, @@read_only AS read_only, \
            @@log_slave_updates AS logs_all, @@gtid_binlog_pos AS gtids, \
            @@have_ssl = 'YES' AS offers_tls";
        let fields = remote.query(query, context.deadline.at_most(ANSWER_TIME))?;

        let published = context
            .roles
            .published
            .clone()
            .filter(|_| matches!(fields.text("read_only"), "0" | "OFF"));
        let promotion = published
            .map(Promotion)
            .ok_or_else(|| Failure::generic(format!("the primary on {node} does not serve yet")))?;
        let gtids =
            promotion.gtids().unwrap_or_default().merged(&Gtids::parse(fields.text("gtids")));
        let (server_id, logs_all) = (fields.number("id"), fields.is_on("logs_all"));
        let offers_tls = fields.is_on("offers_tls");
        Ok(Primary { node, remote, promotion, gtids, server_id, logs_all, offers_tls })
    }
}

/// Why replication cannot make a copy equal to the primary.
struct Difference {
    why: String,
    old_data: OldData,
}

pub(super) fn follow(server: &Server<'_>, node: &str) -> Outcome {
    let (call, side) = (server.call, server.side()?);
    let state = ServerState::read(server, call.context.deadline)?;
    if !state.is_mariadb() {
        return Err(Failure::installed(NOT_MARIADB));
    }
    state.log().iter().for_each(|log| log.remember(call));
    if server.requires_tls() && state.is_unverified() {
        server.query("STOP SLAVE IO_THREAD", call.context.deadline)?;
    } else if needs_no_change(server, &state, &History::read(&state, &side), node)
        && divergence::due(&side, &state, server).is_none()
    {
        return Ok(());
    }

    let primary = Primary::ask(server, node)?;
    if primary.server_id == Some(state.server_id()) {
        return Err(Failure::configured(format!(
            "the server has the same `server_id` as that on {node}, so change it, and restart this standby"
        )));
    }
    let Some(Difference { why, old_data }) = attach(server, &primary, state)? else {
        return Ok(());
    };
    if server.has_ocf_name {
        return Err(Failure::generic(format!("{why}, so {}", server.advice())));
    }

    new_copy::take(server, &primary, &why, old_data)
}

/// For a server that has just started on a new copy.
pub(super) fn follow_with_new_copy(server: &Server<'_>, node: &str) -> Outcome {
    let state = ServerState::read(server, server.call.context.deadline)?;
    let difference = attach(server, &Primary::ask(server, node)?, state)?;
    difference.map_or(Ok(()), |it| Err(Failure::generic(it.why)))
}

/// A restart of the daemon must not interrupt a replication that works.
fn needs_no_change(
    server: &Server<'_>,
    state: &ServerState,
    history: &History,
    node: &str,
) -> bool {
    let Some(promotion) = server.call.context.roles.published.clone().map(Promotion) else {
        return false;
    };
    let is_ours = (state.uses_gtids() || promotion.gtids().is_none())
        && state.0.text("Connect_Retry") == "1"
        && (server.has_ocf_name || state.0.is_on("rpl_semi_sync_slave_enabled"));
    is_ours
        && status::is_attached(server, state, history, node, &promotion)
        && state.runs("IO")
        && state.error("IO") != Some(ACCESS_DENIED)
        && !history.own.is_ahead_of(&history.last_shared(&promotion))
}

/// Leaves the data as they are if it returns a difference.
fn attach(
    server: &Server<'_>,
    primary: &Primary<'_>,
    state: ServerState,
) -> Result<Option<Difference>, Failure> {
    let (call, side, promotion) = (server.call, server.side()?, &primary.promotion);
    let history = History::read(&state, &side);
    let shared = history.last_shared(promotion);
    // Data that may not come from this service, or that have more than the primary, are not deleted.
    let is_stale = history.follows.is_some()
        && promotion.gtids().is_some()
        && !state.applied_gtids().is_ahead_of(&primary.gtids);
    let old_data = if is_stale { OldData::Discard } else { OldData::Keep };

    if lost_writes::exist(server, &side, &history, &shared) {
        let is_kept = !server.has_ocf_name && lost_writes::keep(server, &side, &shared).is_ok();
        let old_data = if is_kept { old_data } else { OldData::Keep };
        return Ok(Some(Difference { why: status::own_writes_fault(&history), old_data }));
    }

    if let Some(why) = divergence::due(&side, &state, server) {
        return Ok(Some(Difference { why, old_data }));
    }
    if crash_recovery::has_reused_gtids(server, &state, &history, promotion) {
        let why = "it has logged a statement before it had recovered its commits".to_owned();
        return Ok(Some(Difference { why, old_data }));
    }

    // One refusal may come from a primary that was just restarting.
    let is_configured = status::names_primary(server, &state, primary.node, promotion);
    if is_configured && state.error("IO") == Some(LOG_UNAVAILABLE) {
        let position = format!("{} {}", state.applied_gtids(), promotion.0);
        if REFUSED_AT.get(call).as_ref() == Some(&position) {
            REFUSED_AT.clear(call);
            return Ok(Some(Difference {
                why: "the primary no longer has the log that it needs".into(),
                old_data,
            }));
        }
        REFUSED_AT.set(call, &position)?;
    }

    // The former primary can no longer send what the relay log holds.
    if !is_configured && state.runs("SQL") {
        promote::apply_relay_log(server, state)?;
    }
    DETACHED.set(call, "")?;
    let stop = write_guard::lifted(server, "STOP SLAVE");
    let state = ServerState::read_after(server, &stop, call.context.deadline)?;
    let (checked, history) = (history.own, History::read(&state, &side));
    let how = if state.uses_gtids() { Configured::ByGtid } else { Configured::ByFile };

    // Servers that were installed separately have no GTIDs either.
    let is_unrelated = history.follows.is_none() && history.all().is_empty() && !is_configured;
    let resume = match history.resume(promotion, is_configured.then_some(how), primary.logs_all) {
        Ok(_) if is_unrelated && !server.has_ocf_name => {
            Err("it has none of the primary's transactions".into())
        }
        resume => resume,
    };
    let resume = match resume {
        Ok(resume) => resume,
        Err(why) => return Ok(Some(Difference { why, old_data: OldData::Keep })),
    };

    let expected =
        if resume == Resume::AsConfigured { Gtids::default() } else { primary.gtids.clone() };
    EXPECTED.set(call, &expected.to_string())?;
    let start = |state: &ServerState| -> Outcome {
        server
            .query(&start_replication(server, primary, state, &resume)?, call.context.deadline)?;
        Ok(())
    };
    match start(&state) {
        // A power cut can tear the relay log, and the files that describe the replication. A reset
        // is not the first choice, because it forgets what an administrator has set there.
        Err(_) if resume != Resume::AsConfigured => {
            start(&ServerState::read_after(server, "RESET SLAVE ALL", call.context.deadline)?)
        }
        started => started,
    }?;
    side.note_followed(promotion, Some(&checked))?;
    DETACHED.clear(call);
    Ok(None)
}

fn start_replication(
    server: &Server<'_>,
    primary: &Primary<'_>,
    state: &ServerState,
    resume: &Resume,
) -> Result<String, Failure> {
    let (account, remote) = (server.replicator.as_ref().map_err(Clone::clone)?, &primary.remote);
    let mut statements = vec!["SET sql_mode = ''".to_owned(), SETTINGS.to_owned()];
    // Otherwise, the strict mode would end the replication after a statement of its own.
    let is_strict = matches!(resume, Resume::After(position)
        if crash_recovery::lacks_own_commits(state, position, &primary.promotion));
    statements.push(format!("SET GLOBAL gtid_strict_mode = {is_strict}"));
    statements.extend((!server.has_ocf_name).then(|| SEMI_SYNC.to_owned()));

    let mut options = vec![
        format!("USER = {}", quoted(&account.user)),
        format!("PASSWORD = {}", quoted(&account.password)),
        "CONNECT_RETRY = 1".to_owned(),
        "HEARTBEAT_PERIOD = 1".to_owned(),
    ];
    // Naming the host makes the server forget its position in the files.
    if let Resume::After(gtids) = resume {
        statements.push(format!("SET GLOBAL gtid_slave_pos = '{gtids}'"));
        options.push(format!("HOST = {}", quoted(remote.host)));
        options.extend([format!("PORT = {}", remote.port), "USE_GTID = slave_pos".to_owned()]);
    }
    for (option, file) in &server.tls {
        options.push(format!("SSL_{option} = {}", quoted(&file.to_string_lossy())));
    }
    // The primary, or the replica's account there, may demand it.
    options.extend((primary.offers_tls || !server.tls.is_empty()).then(|| "SSL = 1".to_owned()));
    if !remote.verifies_certificate() && state.source().is_none() {
        options.push("SSL_VERIFY_SERVER_CERT = 0".to_owned());
    }
    options.extend(server.requires_tls().then(|| "SSL_VERIFY_SERVER_CERT = 1".to_owned()));

    statements.push(format!("CHANGE MASTER TO MASTER_{}; START SLAVE", options.join(", MASTER_")));
    Ok(statements.join("; "))
}
