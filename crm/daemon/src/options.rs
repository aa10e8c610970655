//! The command line of `crmd`, and the paths derived from it.

use clap::{Parser, ValueEnum};
use std::path::PathBuf;

/// The cluster daemon. Several nodes can run on one machine with their own directories.
#[derive(Clone, Debug, Parser)]
#[command(name = "crmd", version, about = "The daemon of the crm cluster manager")]
pub struct Options {
    /// Directory with cluster.yaml and authkeys
    #[arg(long, env = "CRM_CONFIG_DIR", default_value = "/etc/crm", value_name = "DIR")]
    pub config_dir: PathBuf,
    /// Directory for state that must survive a power failure
    #[arg(long, env = "CRM_STATE", default_value = "/var/lib/crm", value_name = "DIR")]
    pub state: PathBuf,
    /// Directory for the control socket and other files that a reboot may remove
    #[arg(long, env = "CRM_RUN", default_value = "/run/crm", value_name = "DIR")]
    pub run: PathBuf,
    /// The control socket [default: crm.sock in the run directory]
    #[arg(long, env = "CRM_SOCKET", value_name = "PATH")]
    pub socket: Option<PathBuf>,
    /// Name of this node in cluster.yaml [default: the node that matches the host name]
    #[arg(long, env = "CRM_NODE", value_name = "NAME")]
    pub node: Option<String>,
    /// UDP port to use until a configuration sets one
    #[arg(long, env = "CRM_PORT", default_value_t = crm_core::model::Timing::default().port)]
    pub port: u16,
    /// Address to bind until a configuration names this node; repeat for several links
    #[arg(long, value_name = "ADDRESS")]
    pub link: Vec<std::net::IpAddr>,
    /// Directory of agents that take precedence over the built-in ones
    #[arg(long, env = "CRM_AGENTS_DIR", default_value = "/usr/lib/crm/agents", value_name = "DIR")]
    pub agents_dir: PathBuf,
    /// Root directory of the OCF agents
    #[arg(long, env = "OCF_ROOT", default_value = "/usr/lib/ocf", value_name = "DIR")]
    pub ocf_root: PathBuf,
    /// A node of the cluster to join; used until this node has the cluster state
    #[arg(long, value_name = "ADDRESS[:PORT]")]
    pub contact: Option<String>,
    /// Where the log goes [default: journal under systemd, else text]
    #[arg(long, env = "CRM_LOG", value_name = "KIND")]
    pub log: Option<LogKind>,
    /// Lock memory and run with real-time priority, if permitted
    #[arg(long, env = "CRM_REALTIME", default_value_t = true, action = clap::ArgAction::Set)]
    pub realtime: bool,
    /// Only check that a daemon could start here and rejoin its cluster
    #[arg(long)]
    pub check: bool,
    /// Check for a running daemon with this working directory, and print JSON
    #[arg(long, hide = true, requires = "check", value_name = "DIR")]
    pub for_reload: Option<PathBuf>,
    #[arg(skip)]
    pub agent_program: crate::agent_program::AgentProgram,
}

/// Where the log goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogKind {
    /// Plain text on standard error.
    Text,
    /// One JSON object per line on standard error.
    Json,
    /// The systemd journal, with structured fields.
    Journal,
}

impl Options {
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.socket.clone().unwrap_or_else(|| self.run.join("crm.sock"))
    }
    #[must_use]
    pub fn cluster_file(&self) -> PathBuf {
        self.config_dir.join("cluster.yaml")
    }
    #[must_use]
    pub fn authkeys(&self) -> PathBuf {
        self.config_dir.join("authkeys")
    }
    /// The key file that the nodes share only with the witness.
    #[must_use]
    pub fn witness_keys(&self) -> PathBuf {
        self.config_dir.join("witness.authkeys")
    }
    /// Locked while a daemon uses the state directory.
    pub(crate) fn lock_file(&self) -> PathBuf {
        self.state.join("lock")
    }
    /// Exists while the kernel's watchdog is armed.
    pub(crate) fn watchdog_marker(&self) -> PathBuf {
        self.run.join("watchdog-armed")
    }
    /// Holds one journal entry for each agent call in progress (H15).
    #[must_use]
    pub fn journal_dir(&self) -> PathBuf {
        self.run.join("ops")
    }
    /// Where agents may keep small files until the next boot.
    #[must_use]
    pub fn agent_state_dir(&self) -> PathBuf {
        self.run.join("agents")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_socket_lies_in_the_run_directory_unless_named() {
        let options = Options::parse_from(["crmd", "--run", "/run/x"]);
        assert_eq!(options.socket(), PathBuf::from("/run/x/crm.sock"));
        let options = Options::parse_from(["crmd", "--run", "/run/x", "--socket", "/s"]);
        assert_eq!(options.socket(), PathBuf::from("/s"));
    }
}
