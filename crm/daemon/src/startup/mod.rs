//! The checks that must pass before the daemon sends its first packet, joins a cluster or reloads.

pub(crate) mod join_contact;
pub(crate) mod node_name;
mod preflight;
pub(crate) mod reload;
pub(crate) mod state_owner;

use crate::keys::KeyFile;
use crate::options::Options;
use crate::startup::node_name::OwnName;
use crate::startup::preflight::Preflight;
use crate::store::directories::make_directory;
use crate::store::state_lock;
use crate::system::random;
use crm_core::data::record::Stored;
use crm_core::data::status::event::EventData;
use crm_core::types::id::{Incarnation, LockId, NodeId};
use nix::fcntl::Flock;
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;

/// The results of the start-up checks.
pub(crate) struct StartupState {
    pub(crate) own_name: OwnName,
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) keys: crm_wire::AuthKeys,
    pub(crate) key_file: KeyFile,
    pub(crate) stored: Stored,
    pub(crate) contacts: Vec<SocketAddr>,
    /// Events raised by the checks.
    pub(crate) warnings: Vec<EventData>,
    pub(crate) first_since_boot: bool,
    /// Real-time priority for built-in agents, if it is wanted and permitted.
    pub(crate) priority: Option<i32>,
    /// Held here until the store writer takes it over.
    pub(crate) lock: Option<Flock<File>>,
    pub(crate) lock_id: Option<LockId>,
}

/// A check that can run beside a live daemon belongs in `preflight`, so that a reload runs it too.
pub(crate) fn check(options: &Options) -> Result<StartupState, String> {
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
