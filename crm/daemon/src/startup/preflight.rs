//! Checks everything that the daemon needs from this machine. A real start and `crmd --check` both
//! run [`inspect`], so they cannot disagree.
//!
//! Nothing here disturbs a running daemon.

use crate::executor::Journal;
use crate::keys;
use crate::links::parse_address;
use crate::options::Options;
use crate::startup::node_name::OwnName;
use crate::startup::state_owner::{self, Identity};
use crate::store::StateFile;
use crate::store::config_text::read_limited;
use crate::store::directories::{make_directory, make_run_directory};
use crate::store::init_cluster::contact_file;
use crate::system::random;
use crm_core::data::record::Stored;
use crm_core::model::Cluster;
use crm_core::types::id::StoreId;
use nix::errno::Errno;
use nix::unistd::{AccessFlags, access};
use std::net::SocketAddr;
use std::os::unix::net::UnixListener;
use std::path::Path;

/// What a daemon starts with.
pub(crate) struct Preflight {
    pub(crate) own_name: OwnName,
    pub(crate) identity: Identity,
    pub(crate) keys: crm_wire::AuthKeys,
    /// A problem with the witness's key is not fatal, and only costs the witness's vote.
    pub(crate) witness_key_problem: Option<String>,
    pub(crate) stored: Stored,
    pub(crate) contacts: Vec<SocketAddr>,
}

/// # Errors
/// A directory cannot be created.
pub(crate) fn make_directories(options: &Options) -> Result<(), String> {
    make_directory(&options.state)?;
    make_run_directory(&options.run)
}

/// Call [`make_directories`] first.
///
/// # Errors
/// Why no daemon can start, with a hint where one helps.
pub(crate) fn inspect(options: &Options) -> Result<Preflight, String> {
    let own_name = OwnName::new(options.node.as_deref())?;
    let (keys, witness_key_problem) =
        keys::load_both(&options.authkeys(), &options.witness_keys())?;
    check_paths(options)?;
    options.agent_program.open()?;
    Journal::check(&options.journal_dir())?;
    let store = StateFile::new(&options.state);
    // Retry once: a running daemon may reuse the file's blocks while it is being read.
    let loaded = store.load().or_else(|_| store.load())?;
    let has_record = loaded.as_ref().is_some_and(|stored| stored.record.is_some());
    let contacts = if has_record { Vec::new() } else { contacts(options)? };
    if !has_record && contacts.is_empty() {
        return Err(format!(
            "this node belongs to no cluster: {} holds no cluster state\nhint: `crm init` creates a cluster from {}; `crm join NODE` joins an existing one",
            options.state.display(),
            options.cluster_file().display()
        ));
    }
    let stored = match loaded {
        Some(stored) => stored,
        None => Stored::new(StoreId(random::bits()?)),
    };
    let cluster = known_cluster(options, &stored);
    let identity = state_owner::find(&own_name, &options.state, &stored, cluster.as_ref())?;
    Ok(Preflight { own_name, identity, keys, witness_key_problem, stored, contacts })
}

/// Checks that the daemon's files and directories are writable and of the right type.
fn check_paths(options: &Options) -> Result<(), String> {
    let directories =
        [&options.state, &options.run, &options.journal_dir(), &options.agent_state_dir()];
    let files = [&options.lock_file(), &StateFile::new(&options.state).file(), &options.socket()];
    let places = directories.map(|path| (path, true)).into_iter();
    for (path, is_directory) in places.chain(files.map(|path| (path, false))) {
        let problem = match access(path, AccessFlags::W_OK) {
            Err(Errno::ENOENT) => continue,
            Err(error) => format!("cannot be written: {}", error.desc()),
            Ok(()) if path.is_dir() == is_directory => continue,
            Ok(()) if is_directory => "is not a directory".to_owned(),
            Ok(()) => "is a directory".to_owned(),
        };
        return Err(format!(
            "{} {problem}\nhint: check its type, owner and attributes, and how its file system is mounted",
            path.display()
        ));
    }
    check_socket(&options.socket())
}

/// Binds a temporary name in the same directory, because a running daemon uses the real one.
fn check_socket(socket: &Path) -> Result<(), String> {
    let trial = socket.with_file_name(format!(".{:x}", std::process::id()));
    let _ = std::fs::remove_file(&trial);
    let bound = UnixListener::bind(&trial);
    let _ = std::fs::remove_file(&trial);
    bound.map(drop).map_err(|error| {
        format!("the control socket {} cannot be created: {error}", socket.display())
    })
}

/// The configuration that defines the node names: the one in force or, before this node has joined,
/// the local `cluster.yaml`.
fn known_cluster(options: &Options, stored: &Stored) -> Option<Cluster> {
    let draft = || read_limited(&options.cluster_file()).ok();
    let text = match &stored.record {
        Some(record) => record.config.text.to_string(),
        None => draft()?,
    };
    crm_config::parse_for_core(&text).ok()
}

/// The contact addresses from the command line, or else those that `crm join` saved.
fn contacts(options: &Options) -> Result<Vec<SocketAddr>, String> {
    let text = match &options.contact {
        Some(text) => text.clone(),
        None => match std::fs::read_to_string(contact_file(&options.state)) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => {
                return Err(format!("{}: {error}", contact_file(&options.state).display()));
            }
        },
    };
    text.split_whitespace().map(|address| parse_address(address, options.port)).collect()
}
