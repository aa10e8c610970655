//! The command line.

mod agents;
mod change;
mod configuration;
mod drbd;
mod duration;
pub(crate) mod help;
mod import;
mod monitoring;
mod rehearse;
mod service;
mod setup;
mod witness;

pub(crate) use agents::{Agents, AgentsCommand};
pub(crate) use change::{Change, ConfirmDead, Previewing, Promote, Reboot, Waiting};
pub(crate) use configuration::{Apply, Check, Config, ForScripts, Plan};
pub(crate) use drbd::{CreateVolume, Drbd, DrbdCommand, FilesystemKind};
pub(crate) use import::{Import, ImportFrom};
pub(crate) use monitoring::{Alerts, AlertsCommand, Events, Report, Status, Web, Why};
pub(crate) use rehearse::{Replay, Simulate, Verify};
pub(crate) use service::{Consent, Restart, ServiceCommand};
pub(crate) use setup::{Init, Join, Keygen};
pub(crate) use witness::{Witness, WitnessCommand};

use clap::{Args as ClapArgs, Parser, Subcommand};
use std::path::PathBuf;

/// Help heading that separates the global options from a command's own.
const PLACES: &str = "Paths on this node";

/// Keeps services running on a few machines.
#[derive(Debug, Parser)]
#[command(name = "crm", version, about)]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) place: NodePaths,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Paths on this node; the defaults are those of the package.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct NodePaths {
    /// Directory of cluster.yaml and authkeys
    #[arg(
        long,
        global = true,
        env = "CRM_CONFIG_DIR",
        default_value = "/etc/crm",
        value_name = "DIR",
        hide_env = true,
        help_heading = PLACES
    )]
    pub(crate) config_dir: PathBuf,
    /// Directory of the store
    #[arg(
        long,
        global = true,
        env = "CRM_STATE",
        default_value = "/var/lib/crm",
        value_name = "DIR",
        hide_env = true,
        help_heading = PLACES
    )]
    pub(crate) state: PathBuf,
    /// Directory of the control socket
    #[arg(
        long,
        global = true,
        env = "CRM_RUN",
        default_value = "/run/crm",
        value_name = "DIR",
        hide_env = true,
        help_heading = PLACES
    )]
    pub(crate) run: PathBuf,
    /// The control socket [default: crm.sock in the run directory]
    #[arg(
        long,
        global = true,
        env = "CRM_SOCKET",
        value_name = "PATH",
        hide_env = true,
        help_heading = PLACES
    )]
    pub(crate) socket: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a new cluster on this machine
    Init(Init),
    /// Let this machine join the cluster that NODE belongs to
    Join(Join),
    /// Check a configuration and print the failover budget of each group
    Check(Check),
    /// Simulate single faults and pairs of faults, and report their effect on each group
    Verify(Verify),
    /// Step through a run that `crm verify` reported
    Replay(Replay),
    /// Simulate one sequence of faults and commands against a configuration
    Simulate(Simulate),
    /// Convert a Heartbeat, keepalived or Pacemaker configuration into a draft cluster.yaml
    Import(Import),
    /// Commit a configuration to all nodes or to none, after showing what it changes
    Apply(Apply),
    /// Show what a configuration, a standby or the loss of a node would do, without doing it
    Plan(Plan),
    /// Create a key file, or rotate the keys of all nodes
    Keygen(Keygen),
    /// Print the configuration in force, or look at earlier ones
    Config {
        #[command(subcommand)]
        action: Option<Config>,
    },
    /// Show the state of the cluster
    Status(Status),
    /// Explain why a group runs where it does, or why it does not run
    Why(Why),
    /// Print the manual's text for a problem's code or a key of cluster.yaml
    Explain {
        /// Such as node-silent or heartbeat.deadtime
        #[arg(value_name = "CODE|KEY")]
        word: String,
    },
    /// Show what happened in the cluster, on which node and when
    Events(Events),
    /// Show a live view of problems, nodes, groups and events
    Top,
    /// Write an archive with the configuration, status, history, logs and versions of all nodes, without secrets
    Report(Report),
    /// Serve a read-only status page, metrics and health checks
    Web(Web),
    /// Send alerts to the recipients listed under `alerts:` in cluster.yaml
    Alerts(Alerts),
    #[command(flatten)]
    Change(Change),
    /// Set up, show and repair a database whose primary the cluster chooses
    #[command(subcommand)]
    Service(ServiceCommand),
    /// List, describe and test agents
    Agents(Agents),
    /// Create a DRBD volume, show its state, or check its configuration
    Drbd(Drbd),
    /// Run or inspect a witness: a third vote for clusters of two nodes
    Witness(Witness),
    /// Demonstrate a failover on this machine; does not need root
    Demo(Demo),
    /// Print man page, completions
    #[command(hide = true)]
    Generate(Generate),
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Demo {
    /// Print one JSON object with the figures
    #[arg(long)]
    pub(crate) json: bool,
    /// Open a shell on a demo node afterwards
    #[arg(long)]
    pub(crate) keep: bool,
    /// Internal: the demo runs itself with this option inside its namespaces
    #[arg(long, hide = true, value_name = "DIR")]
    pub(crate) inside: Option<PathBuf>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Generate {
    #[arg(value_parser = ["man", "man-witness", "bash", "zsh", "fish", "groups", "nodes"])]
    pub(crate) what: String,
}
