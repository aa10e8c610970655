//! Reports whether the server is running, stopped, starting or failed, and the role and position of a running one.

use super::data::side_directory::SideDirectory;
use super::health::disk_health::{self, Disk};
use super::health::{
    cancelled_waits, client_addresses, commit_waits, failed_login, read_only, slot_space,
};
use super::queries::client::{Answer, Connection};
use super::queries::server_state::{QUERY, ServerState, WRITE};
use super::queries::session::Session;
use super::replication::{
    logical_slots, login_fault, other_slots, replica_report, restore_command, standby_limits, sync,
    tls,
};
use super::server::process_titles::{is_connecting, recovers};
use super::server::servers::{self, Found};
use super::server::{programs, server_log, takeover};
use super::{Instance, archive, init_checks, managed_settings};
use crate::contract::silence::Silent;
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::supervised::output;
use crate::supervised::ready_marker::{mark_ready, was_ready};
use crate::supervised::record::Record;
use crm_metadata::replica::Position;

pub(super) fn status(call: &Call, instance: &Instance) -> Outcome {
    let served = instance.served();
    let found = servers::find(&served, call.context.deadline);
    let server = match found.inspect_err(|_| call.channel.attribute(STATE, "failed"))? {
        Found::Nobody => None,
        Found::Server(server) => Some(server.pid),
        Found::Left(left) => {
            call.channel.attribute(STATE, "failed");
            return Err(servers::left(&left));
        }
    };
    // A server that was just started may not have entered its data directory yet.
    let ours = Record::load(&call.context)?.filter(Record::main_is_alive).map(|record| record.pid);
    let Some(pid) = server.or(ours) else {
        call.channel.attribute(STATE, "stopped");
        if is_managed(call) {
            report_stopped_copy(call, instance)?;
        }
        return Err(Failure::not_running(format!(
            "no server works in {}",
            instance.datadir.display()
        )));
    };
    if servers::is_being_upgraded(pid) {
        call.channel.attribute(STATE, "starting");
        return Err(Failure::generic(format!("pg_upgrade is using the server, process {pid}")));
    }
    output::truncate_if_long(&call.context);
    call.channel.watch(Watch::Process(pid));
    // Before the server's files are read, which could hang for ever.
    let disk = disk_health::probe(call, instance, call.context.probe_deadline())?;
    let mut warnings = match disk {
        Disk::Fails(why) => return failed(call, pid, &why),
        Disk::Hangs(why) => return silent(call, pid, &why, Silent::Disk),
        Disk::Full(why) => vec![format!("{why}; the server ends when it needs room for its log")],
        Disk::Writes => Vec::new(),
    };
    if is_managed(call) {
        if let Ok(count) = cancelled_waits::count(call, instance, pid) {
            call.channel.report(|it| it.cancelled = Some(count));
        }
        server_log::rotate_if_long(instance);
    }
    let connection = Connection::default();
    let first = session(call, instance, pid).over(&connection).answer(&[QUERY]);
    let verdict = match first {
        Answer::Rows(line) => match ServerState::parse(&line) {
            Some(facts) => {
                let verdict = match facts.standby {
                    true => {
                        tend_standby(&session(call, instance, pid).over(&connection), &facts);
                        connection.close();
                        check_standby(call, instance, pid, &facts, &mut warnings)
                    }
                    false => check_primary(call, instance, pid, connection, &facts, &mut warnings),
                };
                if verdict.is_ok() && !instance.peers.is_empty() {
                    warnings.extend(archive::tend(call, instance, pid, &facts));
                }
                if !facts.standby && facts.archiving.is_some() {
                    warnings.extend(archive::stalled_queue_warning(instance));
                }
                verdict
            }
            None => failed(call, pid, &format!("it answered {line:?}")),
        },
        Answer::Refuses(text) => refused(call, instance, pid, &text, &mut warnings),
        Answer::Rejected(text) => {
            warnings.push(format!("it rejects the status query: {text}"));
            healthy(call, pid)
        }
        Answer::NotYet(text) => not_yet(call, pid, &text),
        Answer::Silent(text) if !was_ready(call, pid) => not_yet(call, pid, &text),
        Answer::Silent(text) | Answer::Failed(text) => failed(call, pid, &text),
        Answer::Hangs(text) => silent(call, pid, &text, Silent::Server),
    };
    let roles = &call.context.roles;
    if verdict.is_ok() && is_managed(call) && roles.primary.is_some() && !roles.urgent {
        let checked = managed_settings::apply_and_report(call, instance, pid);
        // Another warning, such as a refused login, already has the likely cause.
        if let Some(failure) = checked.err().filter(|_| warnings.is_empty()) {
            warnings.push(format!("its settings cannot be checked: {failure}"));
        }
    }
    if !warnings.is_empty() {
        call.channel.report(|it| it.degraded = Some(warnings.join("; ")));
    }
    if is_managed(call) {
        replica_report::report(call, instance)?;
    }
    verdict
}

fn is_managed(call: &Call) -> bool {
    call.context.roles.peers.is_some()
}

fn report_stopped_copy(call: &Call, instance: &Instance) -> Outcome {
    replica_report::report(call, instance)?;
    replica_report::report_end(call, instance);
    // `crm service init` shows this before it changes anything.
    if call.context.roles.primary.is_none()
        && let Err(failure) = init_checks::can_be_standby(call, instance)
    {
        call.channel.report(|it| it.unfit = Some(failure.reason));
    }
    Ok(())
}

/// For one query.
fn session<'a>(call: &'a Call, instance: &'a Instance, pid: i32) -> Session<'a> {
    Session::new(call, instance, pid, call.context.probe_deadline())
}

/// Updates a managed standby's slots, and reports the risks that do not impair it yet.
fn tend_standby(session: &Session<'_>, facts: &ServerState) {
    if !is_managed(session.call) {
        return;
    }
    tls::report_expiry(session);
    logical_slots::report_synced(session);
    let mut risks = other_slots::tend_standby(session, facts.primary.is_some());
    risks.extend(programs::check_for_service(session.instance).err().map(|failure| failure.reason));
    if !risks.is_empty() {
        session.call.channel.report(|it| it.warning = Some(risks.join("; ")));
    }
}

fn check_standby(
    call: &Call,
    instance: &Instance,
    pid: i32,
    facts: &ServerState,
    warnings: &mut Vec<String>,
) -> Outcome {
    facts.report(&call.channel);
    if is_managed(call) {
        replica_report::report_standby(call, instance, pid, facts);
        if facts.primary.is_none() && is_connecting(pid) {
            call.channel.report(|it| it.connecting = true);
        }
        restore_command::refresh(instance);
        // `crm service init` is about to take this server over.
        if call.context.roles.primary.is_none()
            && let Err(failure) = takeover::from_server(&session(call, instance, pid))
        {
            call.channel.report(|it| it.unfit = Some(failure.reason));
        }
    }
    if facts.primary.is_some() && call.context.roles.primary.is_some() {
        SideDirectory::of(instance).clean_up(call)?;
    }
    warnings.extend(login_fault::of_standby(instance, facts.primary.is_some()));
    if facts.paused {
        if managed_settings::is_cured_by_restart(&session(call, instance, pid)) {
            call.channel.report(|it| it.needs_restart = true);
        }
        warnings.push(PAUSED.to_owned());
        if let Ok(Some(why)) = standby_limits::too_low_on_standby(&session(call, instance, pid)) {
            call.channel.report(|it| it.unfit = Some(why));
        }
    }
    healthy(call, pid)
}

/// A primary must also commit, because it can serve reads from memory while its WAL disk hangs.
fn check_primary(
    call: &Call,
    instance: &Instance,
    pid: i32,
    connection: Connection,
    facts: &ServerState,
    warnings: &mut Vec<String>,
) -> Outcome {
    // Each test write that hangs holds a connection, so no further one is started.
    if facts.stuck >= STUCK {
        facts.report(&call.channel);
        let why = format!("a commit has waited for {} s to be written", facts.stuck);
        return silent(call, pid, &why, Silent::Server);
    }
    let replicas = if is_managed(call) { sync::QUERY } else { "SELECT 1" };
    let mut answer = session(call, instance, pid).over(&connection).answer(&[WRITE, replicas]);
    if let Answer::Rejected(text) = &answer {
        warnings.push(format!("it rejects writes, and a failover would not help: {text}"));
        answer = session(call, instance, pid).answer(&[replicas]);
    }
    // A position without the list of replicas would make the standbys count as missing.
    if !matches!(answer, Answer::Refuses(_) | Answer::Rejected(_)) {
        facts.report(&call.channel);
    }
    match answer {
        Answer::Rows(rows) => {
            let session = session(call, instance, pid).over(&connection);
            let awaited = sync::report(&session, rows.lines().last().unwrap_or_default());
            let written = rows.split('|').next().and_then(Position::parse);
            let reported = match written.zip(awaited) {
                Some((written, awaited)) => commit_waits::report(call, pid, written, &awaited),
                None => commit_waits::report_clients(call, pid),
            };
            if let Err(error) = reported {
                warnings.push(format!("it is not known whether commits wait: {error}"));
            }
            warnings.extend(client_addresses::report(call, instance));
            replica_report::report_fork(call, instance, facts.timeline);
            warnings.extend(read_only::warning(&session));
            warnings.extend(connection_limit_warning(&session));
            if is_managed(call) {
                tls::report_expiry(&session);
                logical_slots::report_in_use(&session);
            }
            if !instance.peers.is_empty() {
                warnings.extend(slot_space::guard(&session));
            }
            healthy(call, pid)
        }
        Answer::Rejected(_) => healthy(call, pid),
        Answer::Refuses(text) => refused(call, instance, pid, &text, warnings),
        Answer::Hangs(text) => {
            silent(call, pid, &format!("it answers, and writes nothing: {text}"), Silent::Server)
        }
        Answer::NotYet(text) | Answer::Silent(text) | Answer::Failed(text) => {
            failed(call, pid, &format!("it answers, and a write fails: {text}"))
        }
    }
}

/// Warns if ordinary clients find no free connection. The agent still gets a reserved one.
fn connection_limit_warning(session: &Session<'_>) -> Option<String> {
    let limit: u32 = session.ask(&[REACHED_LIMIT]).ok()?.parse().ok()?;
    Some(format!(
        "all {limit} connections for ordinary roles are in use, so they cannot log in; close idle \
         sessions, or raise `max_connections`"
    ))
}

/// Unless it is broken, the server is up. Its clients would use up the connections of another one too.
fn refused(
    call: &Call,
    instance: &Instance,
    pid: i32,
    text: &str,
    warnings: &mut Vec<String>,
) -> Outcome {
    if failed_login::is_server_broken(instance, text, call.context.probe_deadline()) {
        return failed(call, pid, &format!("it cannot begin a session: {text}"));
    }
    call.channel
        .report(|it| it.query = Some(format!("refused: {text}; see `login` and `passfile`")));
    let why = format!("crm cannot log in to the server; see `login` and `passfile`: {text}");
    call.channel.attribute(crate::metadata::MOVE_FAULT, why);
    warnings.push(format!(
        "it refuses the status check: {text}; see `max_connections`, `login` and `passfile`"
    ));
    if is_managed(call)
        && let Err(error) = commit_waits::report_from_titles(call, pid)
    {
        warnings.push(format!("it is not known whether commits wait: {error}"));
    }
    healthy(call, pid)
}

fn not_yet(call: &Call, pid: i32, text: &str) -> Outcome {
    call.channel.attribute(STATE, "starting");
    Err(Failure::generic(match recovers(pid) {
        Some(segment) => {
            format!("process {pid} is starting: it recovers, and has reached {segment} of its log")
        }
        None => format!("process {pid} is starting, or shutting down: {text}"),
    }))
}

fn failed(call: &Call, pid: i32, why: &str) -> Outcome {
    call.channel.attribute(STATE, "failed");
    Err(Failure::generic(format!("process {pid} runs and does not serve: {why}")))
}

fn silent(call: &Call, pid: i32, why: &str, what: Silent) -> Outcome {
    failed(call, pid, why).map_err(|failure| failure.silent(what))
}

fn healthy(call: &Call, pid: i32) -> Outcome {
    mark_ready(call, pid);
    call.channel.attribute(STATE, "running");
    Ok(())
}

const STATE: &str = "state";
/// In seconds. The test write of a concurrent status check takes less.
const STUCK: u64 = 2;
const PAUSED: &str = "it receives and does not replay: it was paused, or its limits (max_connections and the like) are \
    lower than the primary's";
/// Returns no row while a connection is free. The agent's own sessions do not count.
const REACHED_LIMIT: &str = "SELECT ordinary FROM (SELECT current_setting('max_connections')::int \
      - current_setting('superuser_reserved_connections')::int \
      - coalesce(current_setting('reserved_connections', true)::int, 0) AS ordinary) limits \
    WHERE ordinary <= (SELECT count(*) FROM pg_stat_activity \
      WHERE backend_type = 'client backend' AND application_name <> 'crm-agent')";
