//! Starts the daemon: runs the checks that must pass before the first packet is sent, builds the
//! subsystems and enters the event loop.

pub(crate) mod join_contact;
pub(crate) mod node_name;
pub(crate) mod preflight;
pub(crate) mod reload;
pub(crate) mod state_owner;

use crate::config::unapplied_config::ConfigFile;
use crate::connections::Connections;
use crate::control::{ControlSocket, ControlState};
use crate::event_log::EventLog;
use crate::event_loop::loop_event::{LoopEvent, LoopSender};
use crate::event_loop::maintenance_timer::MaintenanceTimer;
use crate::event_loop::process_thread::ProcessThread;
use crate::event_loop::signals;
use crate::event_loop::{Daemon, Parts};
use crate::fencing::watchdog::Watchdog;
use crate::file_thread::FileThread;
use crate::history::History;
use crate::keys::KeyFile;
use crate::links::{Links, Unconfigured};
use crate::masking::{self, Masking};
use crate::options::Options;
use crate::realtime;
use crate::startup::node_name::OwnName;
use crate::startup::preflight::Preflight;
use crate::store::disk_counters::{self, CounterWriter};
use crate::store::init_cluster::make_directory;
use crate::store::{StateFile, StoreWriter, peer_versions, state_lock};
use crate::system::{clock, random, systemd_notify};
use crate::watches::Watches;
use crate::watches::resync_check::ResyncCheck;
use crate::witness_store::WitnessStoreRequests;
use crm_core::data::record::Stored;
use crm_core::data::status::event::{Event, EventData};
use crm_core::types::id::{Incarnation, LockId, NodeId};
use crm_core::{Node, Shutdown, Start};
use nix::fcntl::Flock;
use std::cell::RefCell;
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use tokio::sync::mpsc::UnboundedReceiver;

/// Stack size of the threads that resolve names. It is small because memory may be locked.
const BLOCKING_STACK_BYTES: usize = 512 * 1024;
const BLOCKING_THREADS_MAX: usize = 4;

/// The results of the start-up checks.
struct StartupState {
    own_name: OwnName,
    id: NodeId,
    incarnation: Incarnation,
    keys: crm_wire::AuthKeys,
    key_file: KeyFile,
    stored: Stored,
    contacts: Vec<SocketAddr>,
    /// Events raised by the checks.
    warnings: Vec<EventData>,
    first_since_boot: bool,
    /// Real-time priority for built-in agents, if it is wanted and permitted.
    priority: Option<i32>,
    /// Held here until the store writer takes it over.
    lock: Option<Flock<File>>,
    lock_id: Option<LockId>,
}

/// Runs the daemon until the core halts, and returns the kind of shutdown that was requested.
///
/// # Errors
/// Why the daemon could not start or had to exit, with a hint where one helps.
pub(crate) fn start(options: &Options) -> Result<Option<Shutdown>, String> {
    reload::successor::program();
    // It outlasts a restart under another name, so that no secret is unmasked in between.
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
    /// It joined a cluster that spells this machine's name differently.
    Renamed,
}

fn run_once(options: &Options, masking: &Masking) -> Result<RunEnd, String> {
    let mut checked = check(options)?;
    if options.realtime {
        checked.priority = realtime::acquire();
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .thread_stack_size(BLOCKING_STACK_BYTES)
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        // They are needed during faults only.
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

/// A check that can run beside a live daemon belongs in `preflight`, so that a reload runs it too.
fn check(options: &Options) -> Result<StartupState, String> {
    preflight::make_directories(options)?;
    // Two daemons that share a store could vote twice.
    let hint = "only one daemon may run per node; see `systemctl status crmd`";
    let lock = state_lock::hold(&options.lock_file(), "another daemon", hint)?;
    // Start tracking the key files now: cleaning up unfinished calls may take minutes.
    let key_file = KeyFile::new(options.authkeys(), Some(options.witness_keys()));
    let Preflight { own_name, identity, keys, witness_key_problem, stored, contacts } =
        preflight::inspect(options)?;
    let id = identity.node;
    let missing = crm_linux::kernel::missing_features().into_iter();
    let mut warnings: Vec<EventData> =
        missing.map(|feature| EventData::KernelTooOld { lacks: feature.to_string() }).collect();
    if let Some(problem) = witness_key_problem {
        warnings.push(EventData::KeysRefused { message: problem });
    }
    if identity.host_name_differs {
        let (host_name, name) = (own_name.to_string(), id.clone());
        let directory = options.state.display().to_string();
        warnings.push(EventData::HostNameChanged { host_name, name, directory });
    }
    let incarnation = Incarnation(random::bits()?);
    // A reboot removes this directory, and every release creates it before starting a resource.
    let first_since_boot = is_missing(&options.agent_state_dir());
    make_directory(&options.agent_state_dir())?;
    Ok(StartupState {
        own_name,
        id,
        incarnation,
        keys,
        key_file,
        stored,
        contacts,
        warnings,
        first_since_boot,
        priority: None,
        lock_id: state_lock::id(&lock),
        lock: Some(lock),
    })
}

/// True only if the path certainly does not exist; any other error counts as present.
fn is_missing(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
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
    let shared = ControlState::new(to_loop.clone(), events.clone(), history, masking.clone());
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
        to_loop.clone(),
        &checked.id,
        checked.incarnation,
        checked.keys.clone(),
        checked.contacts.clone(),
    )?;
    let history_of = (checked.id.clone(), shared.history.clone());
    let masking = shared.masking.clone();
    let files = FileThread::watch(config_file, keys, options, history_of, masking, to_loop.clone());
    let files = files.map_err(no_thread)?;
    events.borrow_mut().attach_history(files.clone());
    Ok(Parts {
        links,
        writer: StoreWriter::start_after(
            first_syncs(options, checked, to_loop.clone()),
            StateFile::new(&options.state),
            to_loop.clone(),
            checked.lock.take(),
        )
        .map_err(no_thread)?,
        counters: CounterWriter::start(&options.state, checked.stored.store, to_loop.clone())
            .map_err(no_thread)?,
        files,
        processes,
        connections: Connections::start(to_loop.clone()).map_err(no_thread)?,
        watches: Watches::new(to_loop.clone()),
        watchdog: Watchdog::new(to_loop.clone(), options.watchdog_marker()),
        witness_store: WitnessStoreRequests::new(to_loop.clone()),
        resync_check: ResyncCheck::new(clock::now(), options.socket()),
        maintenance: MaintenanceTimer::open(&options.run),
        revisions: crate::config::revisions::Revisions::load(&options.state, checked.stored.store),
        node_requests: crate::node_requests::NodeRequests::new(options, to_loop.clone()),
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
    daemon.joins_as = Some(checked.own_name).filter(|_| !founded);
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
    // This tells clients that still wait for an answer that the daemon is exiting.
    drop(daemon.requests);
    daemon.parts.shared.answered().await;
    daemon.parts.processes.end().await;
    ended.map(|()| match daemon.renamed {
        true => RunEnd::Renamed,
        false => RunEnd::Shutdown(daemon.shutdown),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use crm_test_support::TempDir;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn keys_that_change_while_the_daemon_starts_are_noticed() {
        let dir = TempDir::new();
        let of = |name: &str| dir.path().join(name).display().to_string();
        let arguments = ["crmd", "--node", "alpha", "--contact", "127.0.0.1"];
        let options =
            Options::parse_from(arguments.map(str::to_owned).into_iter().chain(
                ["config-dir", "state", "run"].map(|name| format!("--{name}={}", of(name))),
            ));
        let write = |random: u8| {
            std::fs::write(
                options.authkeys(),
                crm_wire::generate(std::array::from_fn(|at| random + at as u8)).as_bytes(),
            )
            .expect("write");
            let mode = std::fs::Permissions::from_mode(0o600);
            std::fs::set_permissions(options.authkeys(), mode).expect("mode");
        };
        std::fs::create_dir_all(&options.config_dir).expect("directory");
        write(1);
        let mut checked = check(&options).unwrap_or_else(|error| panic!("refused: {error}"));
        write(2);
        assert!(matches!(checked.key_file.changed(), Some(Ok(_))));
        assert!(checked.key_file.changed().is_none());
    }
}
