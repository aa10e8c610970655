//! Starts a server that neither takes writes nor replicates, and checks what the service needs.

use std::process::Command;

use super::crash_recovery::{CUT_OFF, KEEP_ALL, Tail};
use super::options::filters::{self, Logged};
use super::options::required_options;
use super::options::server_options::ServerOptions;
use super::server_state::ServerState;
use super::{Server, backup, new_copy, semi_sync, server_log, side_directory};
use crate::agents::mysql::{client, start};
use crate::contract::deadline::Deadline;
use crate::contract::{Action, Failure, Outcome};
use crate::replicated::markers::Marker;
use crate::replicated::{Database, create_parent};
use crate::shared::child;

/// Exists from the start of the server until it is attached or promoted.
pub(super) const DETACHED: Marker = Marker("detached");
/// The server's files turn the event scheduler on.
pub(super) const RUNS_EVENTS: Marker = Marker("runs-events");
pub(super) const NOT_MARIADB: &str = "only MariaDB can be a managed service, so run Oracle's MySQL on DRBD, as in docs/layouts/database.md";

/// By default, a replica gives up on its primary after a day.
const OPTIONS: [&str; 3] =
    ["--read-only", "--loose-skip-slave-start", "--loose-master-retry-count=4294967295"];

pub(super) fn launch(server: &Server<'_>) -> Outcome {
    let (call, side, mut instance) = (server.call, server.side()?, server.instance.clone());
    let mut tail = None;
    if server.process()?.is_none() {
        if new_copy::is_half_placed(&side) {
            return Err(Failure::generic("a new copy of the data was interrupted"));
        }
        let options = ServerOptions::read(server);
        instance.options.extend(OPTIONS.map(String::from));
        instance.options.push(format!("--loose-ignore-db-dirs={}", side_directory::NAME));
        if !server.has_ocf_name {
            instance.options.extend(required_options::at_start(&options));
            instance.options.extend(KEEP_ALL.map(String::from));
            tail = Tail::keep(server, &side);
        }

        // Events are not stopped by `read_only`.
        RUNS_EVENTS.clear(call);
        if options.is_on("event_scheduler") {
            RUNS_EVENTS.set(call, "")?;
            instance.options.push("--event-scheduler=OFF".to_owned());
        }

        instance.log_file =
            instance.log_file.or_else(|| server_log::choose(server, &side, &options));
        for file in [&instance.socket, &instance.pid_file].into_iter().chain(&instance.log_file) {
            create_parent(file, &side.owner)?;
        }
        semi_sync::WAITS.clear(call);
        DETACHED.set(call, "")?;
    }

    if let Some(tail) = tail {
        let mut cutting = instance.clone();
        cutting.options.extend(CUT_OFF.map(String::from));
        // The server exits if the log ends with something that it cannot undo.
        if start::start(call, &cutting).is_ok() {
            tail.note_recovery(server, &side);
        }
    }
    start::start(call, &instance)?;
    new_copy::finish(server, &side)
}

pub(super) fn validate(server: &Server<'_>) -> Outcome {
    let (instance, deadline) = (&server.instance, server.call.context.deadline.for_probe());
    client::program(instance)?;
    server.side()?;
    server.replicator.as_ref().map_err(Clone::clone)?;
    if let Some(config) = instance.config.as_ref().filter(|it| !it.is_file()) {
        return Err(Failure::installed(format!(
            "there is no {}; correct `config`",
            config.display()
        )));
    }

    let version = child::run(Command::new(instance.program()?).arg("--version"), deadline);
    if version.is_ok_and(|it| it.succeeded() && !it.output.contains("MariaDB")) {
        return Err(Failure::installed(NOT_MARIADB));
    }
    if server.has_ocf_name {
        return Ok(());
    }

    backup::check_programs(instance)?;
    let options = ServerOptions::read(server);
    let address = instance.bind_address.as_deref().or(options.value("bind_address"));
    // Only `crm service init` is refused for these. A service that is set up keeps running.
    let obstacle = filters::in_options(&options).map(filters::fault);
    let obstacle = obstacle.or_else(|| named_connection(server));
    let fault = unreachable_log(options.is_on("log_bin"), address.unwrap_or_default());
    let fault = fault.or(obstacle.filter(|_| server.call.action == Action::Status));
    fault.map_or(Ok(()), |why| Err(Failure::configured(why)))
}

/// The agent manages only the connection without a name.
fn named_connection(server: &Server<'_>) -> Option<String> {
    let names = server.side().ok()?.load("multi-master.info")?;
    let name = names.lines().find(|it| !it.is_empty())?;
    Some(format!(
        "it replicates through a named connection, so run `STOP SLAVE '{name}'` and \
         `RESET SLAVE '{name}' ALL` there"
    ))
}

/// Why `crm service init` cannot take this server over. It may be older than its option files.
pub(super) fn running_fault(
    server: &Server<'_>,
    state: &ServerState,
    deadline: Deadline,
) -> Option<String> {
    if state.0.is_on("skip_networking") {
        return Some("the running server has `skip_networking`; restart it without".to_owned());
    }
    let restart = |why| format!("{why}, and restart the running server");
    let filter = || {
        let filter = Logged::ask(server, state, deadline).filter();
        filter.or(filters::of_replica(state)).map(filters::fault)
    };
    let fault = unreachable_log(state.log().is_some(), state.0.text("bind_address")).map(restart);
    fault.or_else(filter).or_else(|| outside_source(server, state, deadline))
}

/// The agent would end that replication. A node may be known by another name than its link.
fn outside_source(server: &Server<'_>, state: &ServerState, deadline: Deadline) -> Option<String> {
    let source = state.source().filter(|_| state.runs("IO"))?;
    let is_source = |(node, link): (&str, &str)| {
        let id = || server.remote(link).query("SELECT @@server_id AS id", deadline).ok();
        [node, link].contains(&source)
            || id().is_some_and(|it| it.text("id") == state.0.text("Master_Server_Id"))
    };
    (!server.call.context.roles.links().any(is_source)).then(|| {
        format!("it replicates from {source}, outside the service, so run `STOP SLAVE` first")
    })
}

fn unreachable_log(has_log: bool, addresses: &str) -> Option<String> {
    let is_local = |it: &str| it.starts_with("127.") || ["localhost", "::1"].contains(&it);
    if !has_log {
        return Some("the server writes no binary log; set `log_bin` in its options".to_owned());
    }
    addresses.split(',').all(is_local).then(|| {
        format!("the server listens only at {addresses}; set `bind_address = *` in its options")
    })
}
