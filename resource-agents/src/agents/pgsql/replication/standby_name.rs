//! The name under which a standby connects to its primary, and for which commits wait.
//!
//! The cluster assigns it. The server gets the name and its slot on the command line, so a backup of
//! the data directory contains neither. `cluster_name` carries the name, because a standby uses that
//! setting when `primary_conninfo` has no `application_name`.
//!
//! Until the cluster has assigned a name, the node's name is used, and is stored in the data directory.

use super::peers::{self, Peer};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::launch;
use crate::contract::Call;
use crate::shared::procfs;

/// The name under which this node's standby has to connect.
pub(crate) fn of<'a>(call: &'a Call, node: &'a str) -> &'a str {
    call.context.roles.names.get(node).map_or(node, String::as_str)
}

/// The settings for the command line of this node's server.
pub(crate) fn arguments(call: &Call) -> Vec<String> {
    let (own, roles) = (&call.context.node, &call.context.roles);
    let is_standby = roles.primary.as_ref().is_some_and(|primary| primary != own);
    let Some(name) = roles.names.get(own).filter(|_| is_standby) else { return Vec::new() };
    vec![format!("cluster_name={name}"), format!("primary_slot_name={}", peers::slot(own))]
}

/// The settings for `postgresql.auto.conf` with which a standby follows this primary.
pub(crate) fn settings(
    call: &Call,
    instance: &Instance,
    primary: &Peer,
) -> [(&'static str, String); 2] {
    let own = &call.context.node;
    let stored = arguments(call).is_empty().then_some(own.as_str());
    // The worker that copies logical slots needs a database. A sender that is told to end ignores `wal_sender_timeout`
    // while it writes its last message, and a checkpoint may be waiting for its slot.
    let (database, timeout) = (&instance.database, sender_timeout(instance));
    let options = format!(
        "dbname='{database}' options='-c wal_sender_timeout={timeout} -c tcp_user_timeout={timeout}'"
    );
    [
        ("primary_conninfo", format!("{} {options}", primary.connection(instance, stored))),
        ("primary_slot_name", stored.map(peers::slot).unwrap_or_default()),
    ]
}

/// The time that commits wait for this standby if it hangs, which equals the standby's timeout for
/// the primary. The timeout is set only for this connection, because other replicas and logical
/// consumers may need longer.
fn sender_timeout(instance: &Instance) -> String {
    let config = launch::config(instance);
    let own = config.get("wal_receiver_timeout").unwrap_or_default().replace(' ', "");
    let is_limit = own.starts_with(|digit| matches!(digit, '1'..='9'))
        && own.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_limit { own } else { "5s".to_owned() }
}

/// True if this process is a standby that was started without its current name. It needs a restart.
pub(crate) fn is_outdated(call: &Call, instance: &Instance, server: i32) -> bool {
    let Ok(line) = procfs::read(format!("/proc/{server}/cmdline")) else { return false };
    let is_missing = |wanted: &String| !line.split('\0').any(|word| word == wanted);
    arguments(call).iter().any(is_missing) && instance.datadir.join("standby.signal").exists()
}
