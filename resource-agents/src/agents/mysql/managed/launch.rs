//! Starts a server that neither takes writes nor replicates, and checks what the service needs.

use std::path::PathBuf;
use std::process::Command;

use super::server_options::ServerOptions;
use super::{Server, dump, new_copy, semi_sync, side_directory};
use crate::agents::mysql::{client, start};
use crate::contract::{Failure, Outcome};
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
/// A server that starts as a semi-synchronous replica cuts off the end of its log after a crash,
/// although clients may have been told of those commits.
const DURABLE_OPTIONS: [&str; 4] = [
    "--sync-binlog=1",
    "--loose-rpl-semi-sync-master-enabled=0",
    "--loose-rpl-semi-sync-slave-enabled=0",
    "--loose-init-rpl-role=MASTER",
];

pub(super) fn launch(server: &Server<'_>) -> Outcome {
    let (call, side, mut instance) = (server.call, server.side()?, server.instance.clone());
    if server.process()?.is_none() {
        if new_copy::is_half_placed(&side) {
            return Err(Failure::generic("a new copy of the data was interrupted"));
        }
        let options = ServerOptions::read(server);
        instance.options.extend(OPTIONS.map(String::from));
        instance.options.push(format!("--loose-ignore-db-dirs={}", side_directory::NAME));
        if !server.has_ocf_name {
            instance.options.extend(DURABLE_OPTIONS.map(String::from));
        }

        // Events are not stopped by `read_only`.
        RUNS_EVENTS.clear(call);
        if options.is_on("event_scheduler") {
            RUNS_EVENTS.set(call, "")?;
            instance.options.push("--event-scheduler=OFF".to_owned());
        }

        // The server logs why it exits, so a failed start has to read that file.
        let error_log = options.value("log_error").map(PathBuf::from).filter(|it| it.is_absolute());
        instance.log_file = instance.log_file.or(error_log);
        for file in [&instance.socket, &instance.pid_file].into_iter().chain(&instance.log_file) {
            create_parent(file, &side.owner)?;
        }
        semi_sync::WAITS.clear(call);
        DETACHED.set(call, "")?;
    }
    start::start(call, &instance)?;
    new_copy::reset_old_logs(server, &side)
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

    dump::check_programs(instance)?;
    let options = ServerOptions::read(server);
    let address = instance.bind_address.as_deref().or(options.value("bind_address"));
    match address {
        _ if !options.is_on("log_bin") => Err(Failure::configured(
            "the server writes no binary log; set `log_bin` in its options",
        )),
        Some(address @ ("127.0.0.1" | "localhost" | "::1")) => Err(Failure::configured(format!(
            "the server listens only at {address}; set `bind_address = *` in its options"
        ))),
        _ => Ok(()),
    }
}
