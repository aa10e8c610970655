//! The commands that change the state of groups and nodes.

use super::duration;
use clap::{Arg, ArgGroup, Args as ClapArgs, Subcommand};
use std::time::Duration;

/// Whether to wait for the outcome.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct Waiting {
    /// Return as soon as the change is committed, without waiting until it is carried out
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// How long to wait; the change continues after a timeout
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration::time)]
    pub(crate) timeout: Duration,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
}

/// What to do with the preview of a command.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct Previewing {
    /// Only show what would stop, start and move
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Refuse if the command would interrupt more than it names, or leave a group down
    #[arg(long)]
    pub(crate) safe: bool,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// Hides options that do nothing for a command. Scripts may still pass them.
fn without_effect(names: &'static [&str]) -> impl FnMut(Arg) -> Arg {
    |arg| if names.contains(&arg.get_id().as_str()) { arg.hide(true) } else { arg }
}

/// Makes the usage line show that either GROUP or `--all` is required.
fn group_or_all() -> ArgGroup {
    ArgGroup::new("what").args(["group", "all"]).required(true)
}

#[derive(Debug, Subcommand)]
pub(crate) enum Change {
    /// Start a group, or with --all the whole cluster; persists across reboots
    #[command(group = group_or_all(), mut_args = without_effect(&["yes"]))]
    Start {
        group: Option<String>,
        /// The whole cluster
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Stop a group and keep it stopped, or with --all the whole cluster; persists across reboots
    #[command(group = group_or_all())]
    Stop {
        group: Option<String>,
        /// The whole cluster
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Stop a group and start it again on the same node
    Restart {
        group: String,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Move a group now, to NODE or to the best other node
    Migrate {
        group: String,
        node: Option<String>,
        /// Move even if a group does not pass its checks on the target, or would lose data
        #[arg(long, conflicts_with = "safe")]
        force: bool,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Move all groups off a node and keep it empty
    Standby {
        node: String,
        /// Move even if a group does not pass its checks on the target, or would lose data
        #[arg(long, conflicts_with = "safe")]
        force: bool,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// End a standby, so that groups may run on that node again
    #[command(mut_args = without_effect(&["yes", "no_wait"]))]
    Online {
        node: String,
        /// Wait for full redundancy: copies in sync, standbys ready, votes present
        #[arg(long, conflicts_with = "no_wait")]
        wait: bool,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Update and reboot nodes, one at a time, while the others serve
    Reboot(Reboot),
    /// Switch maintenance mode on or off; while it is on, nothing is started, stopped, moved or fenced
    Maintenance {
        // Not `state`: that is the name of the option for the store.
        #[arg(value_parser = ["on", "off"])]
        switch: String,
        /// Only this group or service; all others stay protected [default: the whole cluster]
        group: Option<String>,
        /// End maintenance automatically after this time, such as 30m or 1h
        #[arg(long = "for", value_name = "TIME", value_parser = duration::time)]
        lasts: Option<Duration>,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Clear failures so that a group is tried again; with GROUP, also cancel its last migrate
    Clear {
        /// Only the failures of this group [default: all groups]
        group: Option<String>,
        /// Only the failures on this node
        #[arg(long, value_name = "NODE")]
        node: Option<String>,
        /// Instead, confirm that the node's copy was resynchronised, where no agent can tell
        #[arg(long, requires = "group", requires = "node")]
        resynced: bool,
        #[command(flatten)]
        previewing: Previewing,
    },
    /// Power a node off through its fencing device
    #[command(mut_args = without_effect(&["no_wait", "timeout"]))]
    Fence {
        node: String,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Test a node's fencing devices: query the power state, or power-cycle the node with --cycle
    FenceDrill {
        node: String,
        /// Power the node off and on again; it must be in standby and run nothing
        #[arg(long)]
        cycle: bool,
        /// Do not ask for confirmation before the power cycle
        #[arg(long, short)]
        yes: bool,
    },
    /// Confirm that an unreachable node is powered off; the cluster then takes over its groups
    ConfirmDead(ConfirmDead),
    /// Run a group on this node's stale copy of its data, when the newer copy is lost for good
    #[command(mut_args = without_effect(&["yes"]))]
    Promote(Promote),
    /// Move this node's groups away, then stop its daemon
    Leave,
    /// Stop this node's daemon and leave its groups running, for an upgrade
    Keep,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Promote {
    /// Discard the writes that only other copies have
    #[arg(long, required = true)]
    pub(crate) stale: bool,
    /// The name of this node
    pub(crate) node: String,
    pub(crate) group: String,
    /// Repeat the group's name to confirm without a prompt
    #[arg(long, value_name = "GROUP")]
    pub(crate) i_am_certain: Option<String>,
    #[command(flatten)]
    pub(crate) waiting: Waiting,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ConfirmDead {
    pub(crate) node: String,
    /// Repeat the node's name to confirm without a prompt
    #[arg(long, value_name = "NODE")]
    pub(crate) i_am_certain: Option<String>,
    /// Go on even with fewer than half of the votes, once every silent node is confirmed this way
    #[arg(long)]
    pub(crate) override_quorum: bool,
    /// Power the node off first if a fencing device reports "on"
    #[arg(long)]
    pub(crate) switch_off: bool,
    /// Do not ask the node's fencing devices, because one wrongly reports "on"
    #[arg(long, conflicts_with = "switch_off")]
    pub(crate) ignore_device: bool,
}

#[derive(Debug, ClapArgs)]
#[command(group = clap::ArgGroup::new("what").required(true))]
pub(crate) struct Reboot {
    #[arg(group = "what")]
    pub(crate) node: Option<String>,
    /// Every node, idle ones first
    #[arg(long, group = "what")]
    pub(crate) all: bool,
    /// Follow the reboot that is under way
    #[arg(long, group = "what")]
    pub(crate) wait: bool,
    /// End the reboot that is under way, or dismiss one that has failed
    #[arg(long, group = "what")]
    pub(crate) cancel: bool,
    /// Show the steps, and change nothing
    #[arg(long, conflicts_with_all = ["wait", "cancel"])]
    pub(crate) dry_run: bool,
    /// Return as soon as the reboot has begun
    #[arg(long, conflicts_with = "wait")]
    pub(crate) no_wait: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
}
