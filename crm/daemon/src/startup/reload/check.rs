//! `crmd --check`: tests whether this program could start here and rejoin the cluster.

use super::{Successor, disk_speed};
use crate::fencing::watchdog::Watchdog;
use crate::log;
use crate::migrate::floor;
use crate::options::Options;
use crate::startup::preflight::{self, Preflight};
use crate::startup::state_owner;
use crate::store::peer_versions;
use crm_core::data::encoding::MINOR_LOWEST;
use nix::unistd::{AccessFlags, access};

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
    // With such a record, the running daemon refuses those members already.
    if options.for_reload.is_some() && record.needs < MINOR_LOWEST {
        floor::refuse_old_members(&cluster, &peer_versions::load(&options.state))?;
    }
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
