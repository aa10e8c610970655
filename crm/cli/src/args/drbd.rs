//! Arguments of `crm drbd`.

use clap::{Args as ClapArgs, Subcommand};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

#[derive(Debug, ClapArgs)]
pub(crate) struct Drbd {
    #[command(subcommand)]
    pub(crate) command: DrbdCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DrbdCommand {
    /// Make a replicated filesystem on an unused disk or in a new file, on this node and one other
    Create(CreateVolume),
    /// Show roles, disk states, resyncs, and whether this node could be promoted
    Status {
        resource: Option<String>,
        /// Output of `drbdadm get-gi RESOURCE` on the other node, to prove or rule out a split brain
        #[arg(long, value_name = "IDENTIFIERS", requires = "resource")]
        other: Option<String>,
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Find unsafe settings in drbd.conf and the files that it includes
    Check {
        #[arg(value_name = "FILE", default_value = "/etc/drbd.conf")]
        file: PathBuf,
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Resolve a split brain: back up this node's data, discard its changes, and resync from the other node
    Resolve {
        /// Name of the resource
        resource: String,
        /// Output of `drbdadm get-gi RESOURCE` on the other node, whose data is kept
        #[arg(long, value_name = "IDENTIFIERS")]
        other: String,
        /// New file for a backup of this node's device; with several volumes, the volume number is appended
        #[arg(long, value_name = "FILE", required_unless_present = "keep_nothing")]
        keep: Option<PathBuf>,
        /// Do not make a backup
        #[arg(long, conflicts_with = "keep")]
        keep_nothing: bool,
        /// Repeat the resource's name to confirm without a prompt
        #[arg(long, value_name = "RESOURCE")]
        i_am_certain: Option<String>,
    },
    /// Print a resource file for two nodes; if both nodes run groups, use one resource per group
    Config {
        /// Name of the resource
        resource: String,
        /// NAME=ADDRESS:DISK, such as alpha=10.0.0.1:/dev/sda7, once for each of the two nodes
        #[arg(long, required = true, value_name = "NODE")]
        node: Vec<String>,
        /// Number of the device: /dev/drbdN
        #[arg(long, default_value_t = 0, value_name = "N")]
        minor: u32,
        /// TCP port; each resource needs its own [default: 7788 plus the device number]
        #[arg(long, value_name = "PORT")]
        port: Option<u16>,
        /// Version of the kernel module
        #[arg(long, default_value = "8", value_parser = ["8", "9"])]
        module: String,
    },
}

#[derive(Debug, ClapArgs)]
pub(crate) struct CreateVolume {
    /// Name of the new DRBD resource, such as r0
    pub(crate) resource: String,
    /// The disk or file of both nodes; or NODE=DEVICE, once for each of the two
    #[arg(long, required = true, value_name = "DEVICE")]
    pub(crate) disk: Vec<String>,
    /// The size of a volume in a file, such as 20G; a larger one grows the files
    #[arg(long, value_name = "SIZE", value_parser = whole_mebibytes)]
    pub(crate) size: Option<u64>,
    /// Where the group will mount it
    #[arg(long, value_name = "DIR")]
    pub(crate) mount: Option<String>,
    /// A shell command that puts the first data into DIR
    #[arg(long, value_name = "COMMAND", requires = "mount")]
    pub(crate) init: Option<String>,
    /// The filesystem; `none` leaves the device empty, as for LVM or iSCSI
    #[arg(long = "type", value_name = "TYPE", default_value = "ext4")]
    pub(crate) kind: FilesystemKind,
    /// The link for the replication, from 0 [default: the last one without clients]
    #[arg(long, value_name = "N")]
    pub(crate) link: Option<usize>,
    /// TCP port [default: the first free one from 7788]
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Check both nodes and show the plan, but write nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Refuse a disk that is not blank, even if it has no known signature
    #[arg(long)]
    pub(crate) safe: bool,
    /// Exit with 7 instead of 0 if something changes or would change
    #[arg(long)]
    pub(crate) exit_code: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FilesystemKind {
    Ext4,
    Xfs,
    None,
}

impl FilesystemKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            FilesystemKind::Ext4 => "ext4",
            FilesystemKind::Xfs => "xfs",
            FilesystemKind::None => "none",
        }
    }
}

/// The bytes of a size such as `20G` or `1.5TiB`. `GB` counts by thousands, as for `truncate`.
fn whole_mebibytes(text: &str) -> Result<u64, &'static str> {
    const EXPECTED: &str = "expected a size with its unit, such as 500M, 20G or 1T";
    const MIB: f64 = (1 << 20) as f64;
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).ok_or(EXPECTED)?);
    let unit = unit.to_ascii_uppercase();
    let power = unit.chars().next().and_then(|it| "MGT".find(it)).ok_or(EXPECTED)?;
    let base: f64 = match &unit[1..] {
        "" | "IB" => 1024.0,
        "B" => 1000.0,
        _ => return Err(EXPECTED),
    };
    let number = number.trim().parse().ok().filter(|it: &f64| *it > 0.0 && *it < 1e6);
    Ok(((number.ok_or(EXPECTED)? * base.powi(power as i32 + 2) / MIB).ceil() * MIB) as u64)
}

#[cfg(test)]
mod tests {
    use super::whole_mebibytes;

    #[test]
    fn a_size_needs_its_unit_and_is_rounded_up() {
        for (text, mebibytes) in
            [("20G", 20 << 10), ("500m", 500), ("1.5 TiB", 3 << 19), ("1GB", 954)]
        {
            assert_eq!(whole_mebibytes(text), Ok(mebibytes << 20), "{text}");
        }
        for text in ["20", "G", "0G", "-1G", "20Gi", "20K", "1e3G", "2,5G", "1ß"] {
            assert!(whole_mebibytes(text).is_err(), "{text}");
        }
    }
}
