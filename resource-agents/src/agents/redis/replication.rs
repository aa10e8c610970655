//! Checks the replication, and changes the server's role.

use std::net::ToSocketAddrs;

use super::client::{Client, Reply};
use super::server::{DEFAULT_PORT, Server};
use super::{Route, append_log, data_directory, data_position, old_files};
use crate::contract::{Failure, Outcome};
use crate::replicated::fields::Fields;
use crate::replicated::{QueryError, Replication, SILENCE, State};
use crm_metadata::replica::Position;

/// The default of `repl-ping-replica-period`, in seconds.
const PING_PERIOD: u64 = 10;

pub(super) fn check(
    server: &Server<'_>,
    client: &mut Client<'_>,
    info: &Fields,
) -> Result<State, QueryError> {
    if info.text("role") == "master" {
        old_files::note_primary(server);
        old_files::publish(server.call, info);
        return Ok(State::Primary { position: Some(offset(info)), fault: write_fault(client)? });
    }
    if !server.call.context.other_primary().is_some_and(|primary| follows(server, info, primary)) {
        return Ok(State::Detached);
    }

    let cannot_save = info.text("rdb_last_bgsave_status") == "err"
        && client.setting("stop-writes-on-bgsave-error").as_deref() != Some("no")
        && !client.takes_no_snapshots();
    if cannot_save || info.text("aof_last_write_status") == "err" {
        let fault = "it cannot save its data, so it would refuse writes; see its log".to_owned();
        return Ok(State::Faulty { fault, is_repairable: false });
    }

    // The server notices a silent link only after a minute.
    let quiet = info.number("master_last_io_seconds_ago").unwrap_or(0);
    let overdue = quiet.saturating_sub(SILENCE.as_secs());
    let mut period = || client.setting("repl-ping-replica-period").and_then(|it| it.parse().ok());
    let is_silent = overdue > 0 && overdue > period().unwrap_or(PING_PERIOD);
    let streams = info.text("master_link_status") == "up" && !is_silent;
    if streams {
        old_files::note_following(server);
    }
    Ok(State::Replica(Replication {
        streams,
        position: offset(info),
        history: history(info),
        is_caught_up: !info.is_on("loading"),
        is_excluded: info.number("slave_priority") == Some(0),
    }))
}

fn write_fault(client: &mut Client<'_>) -> Result<Option<String>, QueryError> {
    // The server checks this like any write. It changes nothing, because the key does not exist.
    let reply = client.ask(&["SET", "crm:write-probe", "", "XX"])?;
    let is_fault = matches!(reply.code(), Some("MISCONF" | "NOREPLICAS" | "OOM" | "READONLY"));
    Ok(match reply {
        Reply::Error(error) if is_fault => Some(format!("it refuses writes: {error}")),
        _ => None,
    })
}

pub(super) fn offset(info: &Fields) -> Position {
    Position(info.number("master_repl_offset").unwrap_or(0))
}

/// Offsets are comparable only under one replication id.
pub(super) fn history(info: &Fields) -> Option<u64> {
    parse_history(info.text("master_replid"))
}

pub(super) fn parse_history(id: &str) -> Option<u64> {
    u64::from_str_radix(id.get(..16)?, 16).ok()
}

/// An operator may have named the primary in either way.
fn follows(server: &Server<'_>, info: &Fields, primary: &str) -> bool {
    let (host, port) = (info.text("master_host"), info.text("master_port"));
    match &server.instance.route {
        Route::Tunnel { .. } => address(server, primary) == Ok((host.into(), port.into())),
        _ => host == primary || Ok(host) == server.call.context.roles.link_of(primary),
    }
}

fn address(server: &Server<'_>, primary: &str) -> Result<(String, String), Failure> {
    let link = server.call.context.roles.link_of(primary)?;
    let (host, port) = match &server.instance.route {
        Route::FirstLink => {
            let key = if server.config.is("tls-replication", "yes") { "tls-port" } else { "port" };
            (link, server.config.number(key).unwrap_or(DEFAULT_PORT))
        }
        Route::Name { port } if (primary, 0).to_socket_addrs().is_ok() => (primary, *port),
        Route::Name { port } => (link, *port),
        Route::Tunnel { host, ports } => {
            let of_primary = |it: &str| it.strip_prefix(primary)?.strip_prefix(':')?.parse().ok();
            let missing = || Failure::configured(format!("`tunnel_port_map` lacks {primary}"));
            (host.as_str(), ports.split(';').find_map(of_primary).ok_or_else(missing)?)
        }
    };
    Ok((host.to_owned(), port.to_string()))
}

pub(super) fn follow(server: &Server<'_>, primary: &str) -> Outcome {
    let (mut client, info) = server.connect(server.call.context.deadline.for_probe())?;
    if follows(server, &info, primary) {
        return Ok(());
    }
    let (host, port) = address(server, primary)?;
    keep_own_data(server, &mut client, &info)?;
    replicate_from(&mut client, [&host, &port])
}

/// The primary may answer with a full copy, which replaces the data and their files.
fn keep_own_data(server: &Server<'_>, client: &mut Client<'_>, info: &Fields) -> Outcome {
    let is_replicated = server.with_files(|files| Ok(old_files::is_replicated(server.call, files)));
    if !is_replicated? && data_position::has_data(client, info) {
        let is_unsaved = info.number("rdb_changes_since_last_save") != Some(0);
        if is_unsaved && !append_log::is_complete(info) && !append_log::is_cache(client, info) {
            client.save()?;
        }
        let directory = data_directory::other_in_use(server).unwrap_or(server.data_directory());
        server
            .with_files_in(directory, |files| old_files::keep(server.call, files, &files.all()))?;
    }
    old_files::note_following(server);
    Ok(())
}

pub(super) fn promote(server: &Server<'_>) -> Outcome {
    let (mut client, _) = server.connect(server.call.context.deadline)?;
    old_files::note_primary(server);
    replicate_from(&mut client, ["NO", "ONE"])?;
    client.info().iter().for_each(|info| old_files::publish(server.call, info));
    Ok(())
}

/// Hardened servers often lack one of the command's two names.
fn replicate_from(client: &mut Client<'_>, [host, port]: [&str; 2]) -> Outcome {
    let done = client.run(&["REPLICAOF", host, port]);
    done.or_else(|error| client.run(&["SLAVEOF", host, port]).or(Err(error)))?;
    Ok(())
}
