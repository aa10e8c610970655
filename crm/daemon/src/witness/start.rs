//! Starts the witness: reads its configuration, takes its lock and enters the event loop.

use super::cluster_slot::ClusterSlot;
use super::event_loop::{Inboxes, Witness, WitnessEvent};
use super::keys;
use super::network::Network;
use super::options::WitnessOptions;
use super::voter::VoterConfig;
use crate::control::{ControlSocket, ControlState};
use crate::event_log::EventLog;
use crate::event_sender::EventSender;
use crate::history::History;
use crate::log;
use crate::masking::Masking;
use crate::store::config_text::read_limited;
use crate::store::directories::{make_directory, make_run_directory};
use crate::store::state_lock;
use crate::system::{clock, random};
use crm_api::Hinted;
use crm_config::WitnessConfig;
use crm_core::data::status::event::EventData;
use crm_core::types::id::Incarnation;
use nix::fcntl::Flock;
use std::cell::RefCell;
use std::fs::File;
use std::path::Path;
use std::rc::Rc;

/// Runs the witness until it is asked to exit.
///
/// # Errors
/// Why it could not start or had to exit. A problem with one cluster's files is not fatal: it is
/// reported, and the other clusters are served.
pub fn serve(options: &WitnessOptions) -> Result<(), String> {
    log::install(options.log, crate::realtime::raise_early_thread)?;
    crm_linux::syscall::keep_memory_private();
    let config = read(options)?;
    make_directory(&options.state)?;
    make_run_directory(&options.run)?;
    let lock = lock(&options.state)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(4)
        .build()
        .map_err(|error| format!("cannot create the event loop: {error}"))?;
    let local = tokio::task::LocalSet::new();
    let ended = local.block_on(&runtime, run(options, &config));
    drop(lock);
    log::flush(log::FLUSH_TIMEOUT);
    ended
}

/// Reads `witness.yaml`.
fn read(options: &WitnessOptions) -> Result<WitnessConfig, String> {
    let file = options.config_file();
    let text = read_limited(&file)
        .map_err(|error| format!("{error}\nhint: `crm witness --help` shows an example"))?;
    let checked = crm_config::check_witness(&file.display().to_string(), &text);
    checked.config.ok_or_else(|| {
        let lines: Vec<String> =
            checked.diagnostics.iter().map(crm_config::Diagnostic::one_line).collect();
        lines.join("\n")
    })
}

/// The problems with the clusters' key files, for `crm witness check`.
#[must_use]
pub fn check_files(options: &WitnessOptions, config: &WitnessConfig) -> Vec<String> {
    let mut problems = Vec::new();
    for cluster in &config.clusters {
        let file = options.authkeys(&cluster.name, cluster.authkeys.as_deref());
        if let Err(problem) = crate::keys::load(&file) {
            let reason = Hinted::from(problem).reason;
            problems.push(format!("cluster {}: {reason}", cluster.name));
        }
    }
    problems
}

/// Two witnesses that share a store could vote twice.
fn lock(state: &Path) -> Result<Flock<File>, String> {
    let hint = "one witness serves all clusters; see `systemctl status crm-witness`";
    // No cluster can have this name, so it cannot clash with a cluster's directory.
    state_lock::hold(&state.join(".lock"), "another witness", hint)
}

async fn run(options: &WitnessOptions, config: &WitnessConfig) -> Result<(), String> {
    let now = clock::now();
    let (to_loop, inbox) = EventSender::<WitnessEvent>::channel();
    let events = Rc::new(RefCell::new(EventLog::new()));
    let history = History::new(&options.state);
    // A witness runs no agents and is given no values to mask.
    let shared = ControlState::new(to_loop.narrow(), events.clone(), history, Masking::default());
    let control = ControlSocket::serve(&options.socket(), shared.clone())?;
    let places: Vec<VoterConfig> = config
        .clusters
        .iter()
        .map(|cluster| VoterConfig {
            cluster: cluster.name.clone(),
            authkeys: options.authkeys(&cluster.name, cluster.authkeys.as_deref()),
            state: options.state_of(&cluster.name),
            port: config.port,
        })
        .collect();
    let files = places.iter().map(|place| place.authkeys.clone()).collect();
    let keys = keys::watch(files).map_err(|error| format!("cannot start a thread: {error}"))?;
    let incarnation = Incarnation(random::bits()?);
    events.borrow_mut().record(EventData::WitnessStarted { clusters: places.len() }.into());
    let mut witness = Witness {
        slots: places.into_iter().map(|place| ClusterSlot::new(now, place)).collect(),
        network: Network::new(now, to_loop.narrow(), &config.listen, config.port),
        events,
        run: incarnation,
        started: now,
    };
    let ended = witness.run(Inboxes { to_loop, inbox, keys }).await;
    shared.answered().await;
    drop(control);
    ended
}
