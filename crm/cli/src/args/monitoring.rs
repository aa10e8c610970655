//! Arguments of the commands that show the state of the cluster, or pass it on.

use super::duration;
use clap::{Args as ClapArgs, Subcommand};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, ClapArgs)]
pub(crate) struct Status {
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Refresh every second until interrupted
    #[arg(long)]
    pub(crate) watch: bool,
    /// Show the links: loss, round trip, longest gap, and the deadtime these support
    #[arg(long)]
    pub(crate) links: bool,
    /// List every group, however many there are
    #[arg(long, short)]
    pub(crate) all: bool,
    /// Print one line for monitoring, with performance data; exits with 0 (ok), 1 (at risk), 2 (something is down), 3 (unknown)
    #[arg(long, conflicts_with_all = ["json", "watch", "links", "all"])]
    pub(crate) check: bool,
    /// Also show the election epoch and the version of the cluster state
    #[arg(long)]
    pub(crate) verbose: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Why {
    /// A group, or a service or check that runs on every node
    pub(crate) group: String,
    /// Explain why it is not on this node
    pub(crate) node: Option<String>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Also show the evidence and the state version of each decision
    #[arg(long)]
    pub(crate) verbose: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Events {
    /// Only events about this group
    #[arg(long, short, value_name = "GROUP")]
    pub(crate) group: Option<String>,
    /// Only events on or about this node
    #[arg(long, value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Only events of the last TIME, such as 10m or 3d, or since 2026-03-01, "2026-03-01 14:30" or 14:30
    #[arg(long, value_name = "TIME", value_parser = duration::age)]
    pub(crate) since: Option<Duration>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// Keep printing new events
    #[arg(long, short)]
    pub(crate) follow: bool,
    /// Only the last N events
    #[arg(long, short = 'n', value_name = "N")]
    pub(crate) last: Option<usize>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Report {
    /// A new file, or - for the standard output [default: crm-report-DATE-TIME.tar.gz]
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// How long to wait for a node that does not answer
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = duration::time)]
    pub(crate) timeout: Duration,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Web {
    /// Address and port to listen on
    #[arg(
        long,
        env = "CRM_WEB_LISTEN",
        value_name = "ADDRESS:PORT",
        default_value = "127.0.0.1:7790",
        hide_env = true
    )]
    pub(crate) listen: SocketAddr,
    /// TLS and logins, in the format of Prometheus' exporters
    #[arg(long = "web.config.file", env = "CRM_WEB_CONFIG_FILE", value_name = "FILE")]
    #[arg(hide_env = true)]
    pub(crate) config_file: Option<PathBuf>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Alerts {
    #[command(subcommand)]
    pub(crate) command: AlertsCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AlertsCommand {
    /// Send a test alert to every recipient
    Test,
    /// Follow the event history and send alerts when this node is the sender; run by crm-alerts.service
    Serve,
}
