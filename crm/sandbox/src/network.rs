//! Bridges and the cables to them.

use crate::NamespaceHolder;
use std::io;
use std::process::Command;

/// Runs `ip` with these arguments in the network namespace of `holder`, or else in the current one.
///
/// # Errors
/// The error output of `ip`.
pub fn ip(holder: Option<&NamespaceHolder>, words: &str) -> io::Result<()> {
    let mut command = holder.map_or_else(|| Command::new("ip"), |holder| holder.on_network("ip"));
    let done = command.args(words.split_whitespace()).output()?;
    if done.status.success() {
        return Ok(());
    }
    let error = String::from_utf8_lossy(&done.stderr);
    Err(io::Error::other(format!("ip {words}: {}", error.trim())))
}

/// Creates a bridge and brings it up.
///
/// # Errors
/// The error output of `ip`.
pub fn make_bridge(holder: Option<&NamespaceHolder>, bridge: &str) -> io::Result<()> {
    ip(holder, &format!("link add {bridge} type bridge"))?;
    ip(holder, &format!("link set {bridge} up"))
}

/// A cable from `port` of the bridge to `interface` of a node, with an address there.
///
/// # Errors
/// The error output of `ip`.
pub fn add_port(
    switch: Option<&NamespaceHolder>,
    bridge: &str,
    port: &str,
    node: &NamespaceHolder,
    interface: &str,
    address: &str,
) -> io::Result<()> {
    // The kernel may take a moment to remove the port of a killed node.
    let _ = ip(switch, &format!("link del {port}"));
    let pid = node.pid;
    ip(switch, &format!("link add {port} type veth peer name {interface} netns {pid}"))?;
    ip(switch, &format!("link set {port} master {bridge} up"))?;
    ip(Some(node), &format!("addr add {address} dev {interface}"))?;
    ip(Some(node), &format!("link set {interface} up"))
}
