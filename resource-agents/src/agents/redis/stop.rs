//! Stops the server with its data saved, and notes where a primary's log ends.

use std::time::Duration;

use nix::sys::signal::Signal;

use super::client::Client;
use super::server::Server;
use super::{data_position, replication};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Outcome};
use crate::replicated::actions::PRIMARY;
use crate::replicated::fields::Fields;
use crate::replicated::markers::{Marker, ROLE};
use crate::replicated::position::Position;
use crate::replicated::{CATCH_UP, Database, QueryError};
use crate::shared::child::ExitWatch;
use crate::supervised::record::Record;
use crate::supervised::stop;

/// Holds the end of the stopped primary's log, and the number that identifies that log.
pub(super) const FINAL_POSITION: Marker = Marker("final-position");
/// No replica can show that it has reached an end that is unknown.
const UNKNOWN_END: &str = "unknown";
/// A replica that is in step answers sooner.
const FIRST_ACKNOWLEDGEMENT: Duration = Duration::from_millis(200);

pub(super) fn shut_down(server: &Server<'_>) -> Outcome {
    let (call, deadline) = (server.call, server.call.context.deadline);
    if server.process()?.is_some() {
        if call.context.is_planned_stop && ROLE.get(call).as_deref() == Some(PRIMARY) {
            // A failed stop would get the node fenced.
            let _ = FINAL_POSITION.set(call, UNKNOWN_END);
        }
        if let Err(QueryError::Refused(why)) = ask_to_exit(server) {
            call.channel.progress(why);
        }
    }
    stop::stop(call, Signal::SIGTERM, deadline.remaining())?;
    server.served().end(call, Signal::SIGTERM, deadline.remaining())
}

/// The signal would take up to a tenth of a second, and skip the snapshot of a server without
/// persistence.
fn ask_to_exit(server: &Server<'_>) -> Result<(), QueryError> {
    let call = server.call;
    let deadline = call.context.deadline.at_most(call.context.deadline.remaining() / 2);
    let (mut client, info) = server.connect(deadline)?;
    if info.text("role") == "master" {
        let closed = close_to_writes(server, &mut client, &info);
        let end =
            closed.map_or(UNKNOWN_END.to_owned(), |(end, history)| format!("{end} {history}"));
        let _ = ROLE.set(call, PRIMARY).and(FINAL_POSITION.set(call, &end));
    }

    // Redis 7 would wait for its replicas a second time.
    client.ask(&["CONFIG", "SET", "shutdown-timeout", "0"])?;
    let has_log = info.is_on("aof_enabled") && server.config.is("appendonly", "yes");
    if !has_log {
        let mut pause = Pause::new();
        while client.info()?.is_on("rdb_bgsave_in_progress") && pause.sleep(deadline) {}
        client.run(&["SAVE"])?;
    }

    // A unit would start its server again, so that one is left to the caller.
    let record = Record::load(&call.context).ok().flatten().filter(Record::main_is_alive);
    if let Some(record) = record
        && client.ask(&["SHUTDOWN", "NOSAVE"]).is_err()
    {
        let mut exit = ExitWatch::new(record.pid);
        while record.main_is_alive() && exit.sleep(deadline) {}
    }
    Ok(())
}

/// Holds back all writes, and waits for the replicas. Returns the end of the log and its history.
fn close_to_writes(
    server: &Server<'_>,
    client: &mut Client<'_>,
    info: &Fields,
) -> Result<(u64, u64), QueryError> {
    // A replica acknowledges only once a second, unless `WAIT` asks it, and a paused server cannot
    // ask. The request itself counts as a part of the log.
    data_position::advance(server, client)?;
    let before = client.info()?;
    let timeout = FIRST_ACKNOWLEDGEMENT.as_millis().to_string();
    client.ask(&["WAIT", info.text("connected_slaves"), &timeout])?;

    let time = (server.call.context.deadline.remaining().as_millis() * 2).to_string();
    // Before Redis 6.2, writes can only be refused.
    let paused = client.run(&["CLIENT", "PAUSE", &time, "WRITE"]);
    paused.or_else(|_| client.run(&["CONFIG", "SET", "min-slaves-to-write", "9999"]))?;
    let mut after = client.info()?;
    let is_unchanged = data_position::changes(&before) == data_position::changes(&after);
    let end = replication::offset(if is_unchanged { &before } else { &after }).0;

    let until: Deadline = client.deadline.at_most(CATCH_UP.min(client.deadline.remaining() / 2));
    let mut pause = Pause::new();
    while acknowledged(&after).any(|it| it < end) && pause.sleep(until) {
        after = client.info()?;
    }
    Ok((end, replication::history(&after).unwrap_or_default()))
}

/// The offset that each connected replica has confirmed.
fn acknowledged(info: &Fields) -> impl Iterator<Item = u64> {
    (0..info.number("connected_slaves").unwrap_or(0)).filter_map(|number| {
        let mut parts = info.text(&format!("slave{number}")).split(',');
        parts.find_map(|part| part.strip_prefix("offset=")?.parse().ok())
    })
}

pub(super) fn report_final_position(call: &Call) {
    let Some(stored) = FINAL_POSITION.get(call) else { return };
    let numbers = Vec::from_iter(stored.split(' ').flat_map(str::parse::<u64>));
    let [end, history] = numbers[..] else {
        return call.channel.attribute("end", Position(u64::MAX));
    };
    call.channel.attribute("fork", Position(history));
    match end.checked_sub(1) {
        Some(last) => call.channel.attribute("stopped_at", Position(last)),
        None => call.channel.attribute("end", Position(0)),
    }
}
