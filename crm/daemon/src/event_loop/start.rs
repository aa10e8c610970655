//! Starts the daemon: runs the start-up checks, connects the subsystems and enters the event loop.

use super::loop_event::{LoopEvent, LoopSender};
use super::maintenance_timer::MaintenanceTimer;
use super::process_thread::ProcessThread;
use super::requests::between_nodes::NodeRequests;
use super::{Daemon, Parts, signals};
use crate::config::unapplied_config::ConfigFile;
use crate::connections::Connections;
use crate::control::{ControlSocket, ControlState};
use crate::event_log::EventLog;
use crate::executor::AgentPaths;
use crate::fencing::watchdog::Watchdog;
use crate::file_thread::FileThread;
use crate::history::History;
use crate::links::{Links, Unconfigured};
use crate::masking::{self, Masking};
use crate::options::Options;
use crate::realtime;
use crate::startup::{self, StartupState, reload, state_owner};
use crate::store::disk_counters::{self, CounterWriter};
use crate::store::{StateFile, StoreWriter, peer_versions};
use crate::system::{clock, random, systemd_notify};
use crate::watches::Watches;
use crate::watches::resync_check::ResyncCheck;
use crate::witness_store::WitnessStoreRequests;
use crm_core::data::status::event::{Event, EventData};
use crm_core::{Node, Shutdown, Start};
use std::cell::RefCell;
use std::rc::Rc;
use tokio::sync::mpsc::UnboundedReceiver;

/// Stack size of the threads that resolve names. It is small because memory may be locked.
const BLOCKING_STACK_BYTES: usize = 512 * 1024;
const BLOCKING_THREADS_MAX: usize = 4;

/// Runs the daemon until the core halts, and returns the kind of shutdown that was requested.
///
/// # Errors
/// Why the daemon could not start or had to exit, with a hint where one helps.
pub(crate) fn start(options: &Options) -> Result<Option<Shutdown>, String> {
    reload::successor::program();
    // The masks outlast a restart under another name, so that no secret is unmasked in between.
    let masking = Masking::default();
    loop {
        match run_once(options, &masking)? {
            RunEnd::Shutdown(how) => return Ok(how),
            // Start again, under the name that the cluster has for this node.
            RunEnd::Renamed => {}
        }
    }
}

/// How one daemon instance ended.
enum RunEnd {
    Shutdown(Option<Shutdown>),
    /// The daemon has joined a cluster that spells this machine's name differently.
    Renamed,
}

fn run_once(options: &Options, masking: &Masking) -> Result<RunEnd, String> {
    let mut checked = startup::check(options)?;
    if options.realtime {
        checked.priority = realtime::acquire();
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .thread_stack_size(BLOCKING_STACK_BYTES)
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        // The blocking threads are needed during faults only.
        .thread_keep_alive(std::time::Duration::from_secs(1))
        .on_thread_start(realtime::set_thread_priority)
        .build()
        .map_err(|error| format!("cannot create the event loop: {error}"))?;
    let local = tokio::task::LocalSet::new();
    let ended = local.block_on(&runtime, serve(options, checked, masking));
    // Do not wait for blocking tasks: a user lookup can hang on a failed disk.
    runtime.shutdown_background();
    ended
}

async fn serve(
    options: &Options,
    mut checked: StartupState,
    masking: &Masking,
) -> Result<RunEnd, String> {
    let (to_loop, inbox) = LoopSender::channel();
    let events = Rc::new(RefCell::new(EventLog::new()));
    masking.remember(masking::saved(&options.state));
    let history = History::new(&options.state);
    let shared = ControlState::new(to_loop.narrow(), events.clone(), history, masking.clone());
    let control = ControlSocket::serve(&options.socket(), shared.clone())?;
    // systemd may now request a reload, and an uncaught signal would kill the daemon for good.
    signals::catch(&to_loop, Shutdown::Keep)?;
    systemd_notify::ready("cleaning up unfinished agent calls");
    let (id, incarnation, priority) = (&checked.id, checked.incarnation, checked.priority);
    let processes =
        ProcessThread::start(options, id, incarnation, priority, masking.clone(), to_loop.clone());
    // No resource state may be reported until unfinished calls are cleaned up (H15, R17).
    let (processes, settled) = systemd_notify::feed_watchdog_during(processes).await?;
    for event in checked.warnings.drain(..).map(Event::from).chain(settled) {
        events.borrow_mut().record(event);
    }
    let parts = parts(options, &mut checked, to_loop, processes, shared, events)?;
    let ended = run(options, checked, parts, inbox).await;
    drop(control);
    ended
}

fn parts(
    options: &Options,
    checked: &mut StartupState,
    to_loop: LoopSender,
    processes: ProcessThread,
    shared: Rc<ControlState>,
    events: Rc<RefCell<EventLog>>,
) -> Result<Parts, String> {
    let no_thread = |error: std::io::Error| format!("cannot start a thread: {error}");
    let config_file = ConfigFile::new(options.cluster_file(), options.state.clone());
    let keys = checked.key_file.clone();
    let links = Links::new(
        to_loop.narrow(),
        &checked.id,
        checked.incarnation,
        checked.keys.clone(),
        checked.contacts.clone(),
    )?;
    let history_of = (checked.id.clone(), shared.history.clone());
    let masking = shared.masking.clone();
    let files =
        FileThread::watch(config_file, keys, options, history_of, masking, to_loop.narrow());
    let files = files.map_err(no_thread)?;
    events.borrow_mut().attach_history(files.clone());
    Ok(Parts {
        links,
        writer: StoreWriter::start_after(
            first_syncs(options, checked, to_loop.clone()),
            StateFile::new(&options.state),
            to_loop.narrow(),
            checked.lock.take(),
        )
        .map_err(no_thread)?,
        counters: CounterWriter::start(&options.state, checked.stored.store, to_loop.narrow())
            .map_err(no_thread)?,
        files,
        processes,
        connections: Connections::start(to_loop.narrow()).map_err(no_thread)?,
        watches: Watches::new(to_loop.narrow()),
        watchdog: Watchdog::new(to_loop.narrow(), options.watchdog_marker()),
        witness_store: WitnessStoreRequests::new(to_loop.narrow()),
        resync_check: ResyncCheck::new(clock::now(), options.socket()),
        maintenance: MaintenanceTimer::open(&options.run),
        network: super::known_network::KnownNetwork::new(&options.state),
        revisions: crate::config::revisions::Revisions::load(&options.state, checked.stored.store),
        node_requests: NodeRequests::new(
            options,
            AgentPaths::new(options, checked.id.as_str())?,
            &to_loop,
        ),
        shared,
        events,
        to_loop,
    })
}

/// The work that must precede the first write of the state. It runs in the writer's thread, because
/// a busy disk must not delay the first heartbeat.
fn first_syncs(
    options: &Options,
    checked: &StartupState,
    to_loop: LoopSender,
) -> impl FnOnce() -> Result<(), String> + use<> {
    let (state, id, store) = (options.state.clone(), checked.id.clone(), checked.stored.store);
    move || {
        let directory = state.display().to_string();
        disk_counters::sync(&state)
            .map_err(|error| format!("{directory}/counters cannot be written: {error}"))?;

        // A full disk must not keep the node from starting.
        if let Err(error) = state_owner::remember(&state, &id, store) {
            to_loop.event(EventData::NodeNameNotSaved { directory, error: error.to_string() });
        }
        Ok(())
    }
}

async fn run(
    options: &Options,
    checked: StartupState,
    mut parts: Parts,
    mut inbox: UnboundedReceiver<LoopEvent>,
) -> Result<RunEnd, String> {
    let counters = disk_counters::load(&options.state, checked.stored.store).map_err(|error| {
        format!(
            "{}/counters cannot be read: {error}\nhint: check that disk. If you remove the file, \
             the replicated data on this node need a full resync",
            options.state.display()
        )
    })?;
    let now = clock::now();
    let unconfigured = Unconfigured { link: options.link.clone(), port: options.port };
    let founded = checked.stored.record.is_some();
    let mut node = Node::new(
        now,
        Start {
            id: checked.id.clone(),
            incarnation: checked.incarnation,
            seed: random::bits()? as u64,
            joining: !founded,
            first_since_boot: checked.first_since_boot,
            maintenance_seen: parts.maintenance.saved().filter(|_| !checked.first_since_boot),
            watchdog_left_armed: Watchdog::was_left_armed(&options.watchdog_marker()),
            stored: checked.stored,
            parse: crate::config::parse_cache::parse,
        },
    );
    if let Some(lock) = checked.lock_id {
        node.holds_lock(lock);
    }
    node.recall_counters(counters);
    node.recall_versions(peer_versions::load(&options.state));
    if !founded {
        parts.links.bind_unconfigured(now, &unconfigured);
    }
    let mut daemon = Daemon::new(node, checked.id, checked.incarnation, parts, unconfigured);
    daemon.joins_as = (!founded).then_some(checked.own_name);
    let ended = daemon.run(&mut inbox).await;
    // Only wait when leaving. Otherwise the next daemon must start at once, and it sends the rest.
    if ended.is_ok() && daemon.shutdown == Some(Shutdown::Leave) {
        daemon.send_last_history(inbox).await;
    } else {
        drop(inbox);
    }
    if daemon.shutdown == Some(Shutdown::Keep) {
        daemon.parts.writer.abandon();
    }
    systemd_notify::stopping("ending");
    // Dropping the requests shows the clients that still wait for an answer that the daemon is
    // exiting.
    drop(daemon.requests);
    daemon.parts.shared.answered().await;
    daemon.parts.processes.end().await;
    ended.map(|()| match daemon.renamed {
        true => RunEnd::Renamed,
        false => RunEnd::Shutdown(daemon.shutdown),
    })
}
