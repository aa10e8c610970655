//! `crm service`: the commands for a managed service.

use super::duration;
use clap::{Args as ClapArgs, Subcommand};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Make this node's running server the primary, and copy its data to the other nodes
    Init {
        service: String,
        #[command(flatten)]
        consent: Consent,
    },
    /// Show roles, lag, which standby is in sync, and the last promotions
    Status {
        service: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Restart the servers one at a time, in an order that works for changed settings
    Restart(Restart),
    /// Set a node's data aside and make it a standby with a new copy
    Rejoin {
        service: String,
        node: String,
        #[command(flatten)]
        consent: Consent,
    },
    /// Use a node's data after a restore or an upgrade; all other nodes copy them
    Adopt {
        service: String,
        node: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// List the transactions that only an old primary had
    Lost {
        service: String,
        /// The old primary [default: this node]
        node: Option<String>,
        /// Print the rows that they inserted or updated, one line of JSON each
        #[arg(long)]
        export: bool,
    },
    /// Make a node the primary although it may lack commits, when the old primary's data are gone
    Promote {
        service: String,
        node: String,
        #[command(flatten)]
        consent: Consent,
    },
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Restart {
    pub(crate) service: String,
    /// Restart only the servers whose settings wait for it
    #[arg(long)]
    pub(crate) pending: bool,
    /// Restart the primary on its node, instead of switching over
    #[arg(long)]
    pub(crate) no_switchover: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// How long to wait for each step
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration::time)]
    pub(crate) timeout: Duration,
}

#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct Consent {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Return once the change is committed
    #[arg(long)]
    pub(crate) no_wait: bool,
}
