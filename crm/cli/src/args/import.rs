//! `crm import`: which files of which tool.

use clap::{Args as ClapArgs, Subcommand};
use std::path::PathBuf;

#[derive(Debug, ClapArgs)]
pub(crate) struct Import {
    #[command(subcommand)]
    pub(crate) from: ImportFrom,
    /// Where the nodes' names and addresses stand
    #[arg(long, global = true, value_name = "FILE", default_value = "/etc/hosts")]
    pub(crate) hosts: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ImportFrom {
    /// From ha.cf, haresources and authkeys
    Heartbeat {
        /// Directory of a node's files, or one with such a directory for each node; repeat it for several
        #[arg(value_name = "DIR", default_value = "/etc/ha.d")]
        directories: Vec<PathBuf>,
    },
    /// From keepalived.conf
    Keepalived {
        /// The file of one machine, or one for each; the first counts
        #[arg(value_name = "FILE", default_value = "/etc/keepalived/keepalived.conf")]
        files: Vec<PathBuf>,
    },
    /// From the CIB: `cibadmin --query`, or `crm configure show` of crmsh
    Pacemaker {
        file: PathBuf,
        /// Where the links of the nodes stand
        #[arg(long, value_name = "FILE", default_value = "/etc/corosync/corosync.conf")]
        corosync: PathBuf,
    },
}
