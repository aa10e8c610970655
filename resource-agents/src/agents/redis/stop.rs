//! Stops the server with its data saved, and notes where a primary's log ends.

use std::time::Duration;

use super::client::Client;
use super::server::Server;
use super::{append_log, data_directory, data_position, old_files, replication};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Outcome};
use crate::replicated::actions::PRIMARY;
use crate::replicated::fields::Fields;
use crate::replicated::markers::{Marker, ROLE};
use crate::replicated::{CATCH_UP, Database, QueryError};
use crate::shared::child::ExitWatch;
use crate::supervised::record::Record;
use crate::supervised::server_identity::stop_all;
use crm_metadata::replica::{LogEnd, Position};

/// Holds the end of the stopped primary's log, and the number that identifies that log.
pub(super) const FINAL_POSITION: Marker = Marker("final-position");
/// No replica can show that it has reached an end that is unknown.
const UNKNOWN_END: &str = "unknown";
/// A replica that is in step answers sooner.
const FIRST_ACKNOWLEDGEMENT: Duration = Duration::from_millis(200);

pub(super) fn shut_down(server: &Server<'_>) -> Outcome {
    let (call, deadline) = (server.call, server.call.context.deadline);
    let was_running = server.process()?.is_some();
    if was_running {
        if call.context.is_planned_stop && ROLE.get(call).as_deref() == Some(PRIMARY) {
            // A failed stop would get the node fenced.
            let _ = FINAL_POSITION.set(call, UNKNOWN_END);
        }
        if let Err(QueryError::Refused(why)) = ask_to_exit(server) {
            call.channel.progress(why);
        }
    }
    stop_all(call, deadline.remaining(), || Ok(server.served()))?;
    // A boot may follow. If this fails, the next start tries again.
    if was_running && let Err(failure) = data_directory::prepare(server) {
        call.channel.progress(failure.reason);
    }
    Ok(())
}

/// The signal would take up to a tenth of a second, and skip the snapshot of a server without
/// persistence.
fn ask_to_exit(server: &Server<'_>) -> Result<(), QueryError> {
    let call = server.call;
    let deadline = call.context.deadline.at_most(call.context.deadline.remaining() / 2);
    let (mut client, info) = server.connect(deadline)?;
    if info.text("role") == "master" {
        let closed = close_to_writes(server, &mut client, &info);
        closed.iter().for_each(|(end, history)| old_files::note_end(server, *end, *history));
        let end =
            closed.map_or(UNKNOWN_END.to_owned(), |(end, history)| format!("{end} {history}"));
        let _ = ROLE.set(call, PRIMARY).and(FINAL_POSITION.set(call, &end));
    }

    // Redis 7 would wait for its replicas a second time.
    client.ask(&["CONFIG", "SET", "shutdown-timeout", "0"])?;
    // Without the agent, the server would start from the files that its configuration names.
    let is_log_configured = server.with_files(|files| Ok(files.is_log_configured));
    let info = client.info()?;
    let mut is_saved = false;
    if !(is_log_configured.unwrap_or(false) && append_log::is_sound(&info)) {
        match client.save() {
            Err(QueryError::Refused(why)) if append_log::is_complete(&info) => {
                call.channel.progress(why);
            }
            saved => is_saved = saved.map(|()| true)?,
        }
        append_log::note_snapshot(server, &mut client)?;
    }

    // The server refuses to exit while it writes its first log, unless it is forced to.
    if (is_saved && exits(call, &mut client, &["FORCE"])) || exits(call, &mut client, &[]) {
        return Ok(());
    }
    client.deadline = call.context.deadline.at_most(call.context.deadline.remaining() * 3 / 4);
    let mut pause = Pause::new();
    // That may take too long, and a primary's last writes are in no other file.
    if !is_saved && info.text("role") == "master" && append_log::is_being_written(&info) {
        client.save()?;
        if exits(call, &mut client, &["FORCE"]) {
            return Ok(());
        }
    }
    while append_log::is_being_written(&client.info()?) && pause.sleep(client.deadline) {}
    if !is_saved && !append_log::is_sound(&client.info()?) {
        client.save()?;
    }
    exits(call, &mut client, &[]);
    Ok(())
}

/// Asks the server to exit, and waits for that. False if it refuses.
fn exits(call: &Call, client: &mut Client<'_>, options: &[&str]) -> bool {
    // A unit would start its server again, so that one is left to the caller.
    let Some(record) = Record::load(&call.context).ok().flatten().filter(Record::main_is_alive)
    else {
        return false;
    };
    if client.ask(&[&["SHUTDOWN", "NOSAVE"], options].concat()).is_ok() {
        return false;
    }
    let mut exit = ExitWatch::new(record.pid);
    while record.main_is_alive() && exit.sleep(client.deadline) {}
    true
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
    call.channel.report(|it| match numbers[..] {
        [end, history] => {
            it.fork = Some(Position(history));
            it.set_clean_end(LogEnd::At(Position(end)));
        }
        _ => it.end = Some(LogEnd::Unknown),
    });
}
