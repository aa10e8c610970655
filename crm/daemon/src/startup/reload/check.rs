//! `crmd --check`: tests whether this program could start here and rejoin the cluster.

use super::{LAST_WITHOUT_CHECK, Successor, disk_speed};
use crate::fencing::watchdog::Watchdog;
use crate::log;
use crate::options::Options;
use crate::startup::preflight::{self, Preflight};
use crate::startup::state_owner;
use crate::store::revision_list::without_revisions;
use crm_core::data::encoding;
use nix::unistd::{AccessFlags, access};

/// The newest protocol minor version that release 0.1.0 reads.
const MINOR_OF_OLDER: u8 = 3;

/// Returns the line to print.
///
/// # Errors
/// Why the daemon would not start or rejoin.
pub(crate) fn run(options: &Options) -> Result<String, String> {
    if let Some(directory) = &options.for_reload {
        std::env::set_current_dir(directory)
            .map_err(|error| format!("{}: {error}", directory.display()))?;
    }
    log::check(options.log)?;
    preflight::make_directories(options)?;
    let found = preflight::inspect(options)?;
    check_membership(options, &found)?;
    if options.for_older_release {
        check_older_release(&found)?;
    }
    let (node, stamp) = (found.identity.node, found.stored.stamp());
    let successor = Successor { node, stamp, has_timed_disk: true };
    match options.for_reload {
        Some(_) => serde_json::to_string(&successor).map_err(|error| error.to_string()),
        None => Ok(format!("crmd can start here as node {}", successor.node)),
    }
}

/// A daemon starts despite these faults and waits them out, which a node with groups cannot afford.
fn check_membership(options: &Options, found: &Preflight) -> Result<(), String> {
    let Some(record) = &found.stored.record else { return Ok(()) };
    let cluster = crm_config::parse_for_core(&record.config.text).map_err(|error| {
        format!("this version does not understand the configuration in force: {error}")
    })?;
    let Some(node) = cluster.node(&found.identity.node) else { return Ok(()) };
    if cluster.nodes.len() > 1 && !state_owner::has_link_address(&cluster, &node.id) {
        return Err(format!(
            "no interface has an address of node {} ({})\nhint: bring its network up",
            node.id,
            node.links.join(", ")
        ));
    }
    let is_armed = Watchdog::was_left_armed(&options.watchdog_marker());
    if let Some(device) = node.watchdog.as_deref().filter(|_| is_armed) {
        access(device, AccessFlags::W_OK).map_err(|error| {
            format!(
                "the watchdog is armed and {device} cannot be opened ({}), so the machine would \
                 be reset\nhint: restore the device file",
                error.desc()
            )
        })?;
    }

    disk_speed::longest_write(&cluster, record, &node.id, is_armed)
        .map_or(Ok(()), |limit| disk_speed::check(&options.state, limit))
}

/// Refuses situations that this program handles but the older release does not.
fn check_older_release(found: &Preflight) -> Result<(), String> {
    if found.identity.host_name_differs {
        let (node, host) = (&found.identity.node, &found.own_name);
        return Err(format!(
            "crmd {LAST_WITHOUT_CHECK} uses the host name, {host}, and would not be node \
             {node}\nhint: set the host name back"
        ));
    }
    let (format, _) = encoding::write_stored(&without_revisions(&found.stored))
        .map_err(|error| error.to_string())?;
    let record = found.stored.record.as_ref();
    let cluster = record.and_then(|record| crm_config::parse_for_core(&record.config.text).ok());
    let of_keys = cluster.and_then(|cluster| cluster.newer).map_or(0, |newer| newer.minor);
    if format.max(of_keys).max(record.map_or(0, |record| record.needs)) > MINOR_OF_OLDER {
        return Err(format!(
            "the cluster uses features that crmd {LAST_WITHOUT_CHECK} does not understand\nhint: \
             install the newer package again"
        ));
    }
    Ok(())
}
