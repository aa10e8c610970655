//! Arguments of `crm check`, `crm apply`, `crm plan` and `crm config`.

use super::duration;
use clap::Args as ClapArgs;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, ClapArgs)]
pub(crate) struct Check {
    /// The file [default: cluster.yaml in the configuration directory]
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, ClapArgs)]
#[command(group = clap::ArgGroup::new("waits").multiple(true))]
pub(crate) struct Apply {
    /// The file [default: cluster.yaml in the configuration directory]
    #[arg(value_name = "FILE", conflicts_with_all = ["rollback", "revision"])]
    pub(crate) file: Option<PathBuf>,
    /// Restore the previous configuration
    #[arg(long)]
    pub(crate) rollback: bool,
    /// Restore this revision of `crm config history`
    #[arg(long, value_name = "NUMBER", conflicts_with = "rollback")]
    pub(crate) revision: Option<u32>,
    /// Only show what would change
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Refuse if the edit cannot start, stops what it does not change, or leaves a group down
    #[arg(long)]
    pub(crate) safe: bool,
    /// Restart running groups by their new definitions, even if the nodes' checks fail
    #[arg(long, conflicts_with = "safe")]
    pub(crate) force: bool,
    /// Have the cluster undo the edit unless the groups are served again within the timeout
    #[arg(long, group = "waits")]
    pub(crate) revert_on_failure: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Wait until every group runs that is not stopped on purpose, and fail if one does not start
    #[arg(long, conflicts_with = "dry_run", group = "waits")]
    pub(crate) wait: bool,
    /// How long to wait [default: 2m; with --revert-on-failure, what the start timeouts allow]
    #[arg(long, value_name = "TIME", value_parser = duration::time, requires = "waits")]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) scripts: ForScripts,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Plan {
    /// The file [default: cluster.yaml in the configuration directory]
    #[arg(value_name = "FILE", conflicts_with_all = ["standby", "without"])]
    pub(crate) file: Option<PathBuf>,
    /// Show what `crm standby NODE` would move
    #[arg(long, value_name = "NODE", conflicts_with = "without")]
    pub(crate) standby: Option<String>,
    /// Show what would happen if this node failed
    #[arg(long, value_name = "NODE")]
    pub(crate) without: Option<String>,
    /// Accepted as for the other commands; a plan never changes anything
    #[arg(long = "dry-run")]
    _dry_run: bool,
    /// Exit with 3 if the change would be refused with --safe
    #[arg(long)]
    pub(crate) safe: bool,
    #[command(flatten)]
    pub(crate) scripts: ForScripts,
}

#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct ForScripts {
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Exit with 7 instead of 0 if something changes or would change
    #[arg(long)]
    pub(crate) exit_code: bool,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Config {
    /// List the last revisions, with their time and user, and whether all groups ran
    #[command(visible_alias = "list")]
    History {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Print a revision
    Show { number: u32 },
    /// Show the values that differ between two revisions, without secrets
    Diff {
        /// [default: the previous one]
        old: Option<u32>,
        /// [default: the one in force]
        new: Option<u32>,
    },
}
