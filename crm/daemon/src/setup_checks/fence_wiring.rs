//! Finds fencing devices that this node cannot log in to, or that would power off another node than
//! their target.

use super::{Slip, at};
use crate::machine::{text_of, tool_output};
use crm_config::{Mismatch, addresses_of_alike_devices};
use crm_core::model::{Cluster, FenceDevice, Fencing};
use crm_core::types::digest::digest;
use crm_core::types::id::NodeId;
use nix::sys::signal::{SigSet, Signal};
use std::io::ErrorKind;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const SWAPPED: &str = "the entry of a node names the device that switches that node off; \
    correct `fencing`, and run `crm apply`";

/// The command that prints the network settings of this machine's BMC.
pub(crate) const BMC_QUERY: (&str, [&str; 2]) = ("ipmitool", ["lan", "print"]);

pub(crate) fn has_bmc() -> bool {
    Path::new("/dev/ipmi0").exists()
}

/// The output of [`BMC_QUERY`]. The daemon cannot use this, because it reaps all its children.
pub(super) fn bmc_settings() -> String {
    let (tool, arguments) = BMC_QUERY;
    if has_bmc() { tool_output(tool, &arguments).unwrap_or_default() } else { String::new() }
}

/// `state` is the daemon's state directory, and `bmc` the output of [`BMC_QUERY`].
pub(super) fn check(state: &Path, cluster: &Cluster, me: &NodeId, bmc: &str) -> Vec<Mismatch> {
    let (mut all, names) = (Vec::new(), own_names(me, bmc));
    for node in cluster.nodes.iter().map(|it| &it.id).filter(|it| *it != me) {
        all.extend(at(format!("fencing/{node}"), ended_drill(state, cluster, node)));
        for (index, device) in devices(cluster, node).iter().enumerate() {
            let slip = leads_here(device, node, &names).or_else(|| password_file(device));
            all.extend(at(format!("fencing/{node}/{index}"), slip));
        }
    }
    all
}

/// Finds a device that two nodes have under two names, or under a name and its address. A lookup
/// may block, so the daemon's readiness checks leave this out.
pub(super) fn shared_under_two_names(cluster: &Cluster) -> Vec<Mismatch> {
    let mut all = Vec::new();
    for node in cluster.nodes.iter().map(|it| &it.id) {
        for (index, device) in devices(cluster, node).iter().enumerate() {
            let mut others = cluster.nodes.iter().map(|it| &it.id).filter(|it| *it != node);
            let slip = others.find_map(|other| {
                let theirs = devices(cluster, other).iter();
                let mut pairs = theirs.filter_map(|it| addresses_of_alike_devices(device, it));
                let [name, address] = pairs.find(|[name, address]| resolves_to(name, address))?;
                let what = format!(
                    "nodes `{node}` and `{other}` are fenced by the same device, because {name} \
                     is {address}"
                );
                Some((what, "give each node its own BMC or `plug`".to_owned()))
            });
            all.extend(at(format!("fencing/{node}/{index}"), slip));
        }
    }
    all
}

fn resolves_to(name: &str, address: &str) -> bool {
    let resolve = |host: &str| Vec::from_iter((host, 0).to_socket_addrs().into_iter().flatten());
    // Each pair is asked for in both orders, and is reported once.
    let order = |host: &str| (host.parse::<IpAddr>().is_ok(), host.to_owned());
    if order(name) >= order(address) {
        return false;
    }
    let found = resolve(name);
    !found.is_empty() && resolve(address).iter().any(|it| found.contains(it))
}

/// Why a drill of `node` would switch this machine off.
pub fn miswiring(state: &Path, cluster: &Cluster, me: &NodeId, node: &NodeId) -> Option<Slip> {
    let names = own_names(me, &bmc_settings());
    let known = devices(cluster, node).iter().find_map(|it| leads_here(it, node, &names));
    known.or_else(|| ended_drill(state, cluster, node))
}

fn devices<'a>(cluster: &'a Cluster, node: &NodeId) -> &'a [FenceDevice] {
    match &cluster.fencing {
        Fencing::Devices { devices, .. } => devices.get(node).map_or(&[], Vec::as_slice),
        Fencing::None => &[],
    }
}

/// The parameters of fence agents, with the values by which they would select this machine.
fn own_names(me: &NodeId, bmc: &str) -> Vec<([&'static str; 2], String)> {
    let firmware = |name: &str| text_of(Path::new("/sys/class/dmi/id").join(name));
    // EC2 puts the instance's id into the asset tag.
    let instance = Some(firmware("board_asset_tag")).filter(|it| it.starts_with("i-"));
    let machines = [me.to_string(), firmware("product_uuid")].into_iter().chain(instance);
    let mut names = Vec::from_iter(machines.map(|name| (["plug", "port"], name)));

    let mut lines = bmc.lines().filter_map(|line| line.split_once(':'));
    let address = lines.find(|(name, _)| name.trim() == "IP Address");
    names.extend(address.map(|(_, it)| (["ip", "ipaddr"], it.trim().to_owned())));
    names.retain(|(_, name)| !name.is_empty());
    names
}

fn leads_here(device: &FenceDevice, node: &NodeId, names: &[([&str; 2], String)]) -> Option<Slip> {
    let mut pairs = names.iter().flat_map(|(keys, name)| keys.iter().map(move |key| (*key, name)));
    let (key, name) = pairs.find(|(key, name)| {
        device.params.get(*key).is_some_and(|value| value.eq_ignore_ascii_case(name))
    })?;
    let what = format!("the fencing device of `{node}` has `{key}: {name}`, which is this machine");
    Some((what, SWAPPED.to_owned()))
}

fn password_file(device: &FenceDevice) -> Option<Slip> {
    let path = device.params.get("password_file")?;
    let fault = match std::fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => "is missing",
        Ok(file) if file.len() == 0 => "is empty",
        Ok(file) if file.permissions().mode() & 0o077 != 0 => "can be read by other users",
        _ => return None,
    };
    let help = "every other node needs the password in that file, with mode 0600".to_owned();
    Some((format!("{path} {fault} on this machine, so it cannot use this device"), help))
}

/// Exists on the disk while a drill switches a node off. If it is still there after a boot, this
/// machine went down at that moment.
pub struct DrillMarker(PathBuf);

impl DrillMarker {
    /// An operator who is not root cannot write the marker. The drill then runs without one.
    pub fn write(state: &Path, cluster: &Cluster, node: &NodeId) -> DrillMarker {
        // An interrupted command must not leave the marker behind.
        let _ = interruptions().thread_block();
        let text = format!("{} {}", boot_id(), wiring(cluster, node));
        let _ = crate::store::replace_file(&marker_file(state), text.as_bytes(), 0o600);
        DrillMarker(marker_file(state))
    }
}

impl Drop for DrillMarker {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
        let _ = self.0.parent().map(|it| std::fs::File::open(it)?.sync_all());
        let _ = interruptions().thread_unblock();
    }
}

/// Whether this machine went down during a drill of the devices that `node` still has.
fn ended_drill(state: &Path, cluster: &Cluster, node: &NodeId) -> Option<Slip> {
    let file = marker_file(state);
    let text = text_of(&file);
    let (boot, drilled) = text.split_once(' ')?;
    let what = format!("the fencing device of `{node}` switched this machine off in a drill");
    let help = format!("{SWAPPED}; if the cause was elsewhere, delete {}", file.display());
    (boot != boot_id() && drilled == wiring(cluster, node)).then_some((what, help))
}

fn marker_file(state: &Path) -> PathBuf {
    state.join("fence-drill")
}

fn interruptions() -> SigSet {
    SigSet::from_iter([Signal::SIGINT, Signal::SIGHUP, Signal::SIGTERM])
}

fn boot_id() -> String {
    crm_linux::procfs::boot_id().unwrap_or_default()
}

/// A digest, because the parameters may have secrets.
fn wiring(cluster: &Cluster, node: &NodeId) -> String {
    let parameters = Vec::from_iter(devices(cluster, node).iter().map(|it| &it.params));
    format!("{node} {:x}", digest(format!("{parameters:?}").as_bytes()).0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn a_device_under_its_name_and_its_address_is_found() {
        for (agent, of_a, of_b, is_shared) in [
            ("fence_ipmilan", "ip: localhost", "ip: 127.0.0.2", false),
            ("fence_ipmilan", "ip: localhost", "ip: 127.0.0.1, ipport: 6231", false),
            ("fence_apc", "ip: localhost, plug: 1", "ip: 127.0.0.1, plug: 2", false),
            ("fence_ipmilan", "ip: localhost", "ip: 127.0.0.1", true),
            ("fence_apc", "ip: 127.0.0.1, plug: 1", "ip: localhost, plug: 1", true),
            // Only the resolver understands this short form, so it stands for a second name.
            ("fence_ipmilan", "ip: localhost", "ip: '127.1'", true),
        ] {
            let text = format!(
                "cluster: x\nnodes: {{a: {{links: [10.0.0.1]}}, b: {{links: [10.0.0.2]}}}}\n\
                 fencing:\n  a: {{agent: {agent}, {of_a}}}\n  b: {{agent: {agent}, {of_b}}}\n"
            );
            let found = shared_under_two_names(&crm_config::parse(&text).expect("valid"));
            assert_eq!(found.len(), usize::from(is_shared), "{text}");
        }
    }

    #[test]
    fn a_device_with_the_address_of_the_own_bmc_is_found() {
        let text = "cluster: x\nnodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}}\n\
            fencing:\n  a: {agent: fence_ipmilan, ip: 10.1.0.1}\n  \
            b: {agent: fence_ipmilan, ip: 10.1.0.2}\n";
        let (cluster, state) = (crm_config::parse(text).expect("valid"), TempDir::new());

        for (own, expected) in [("10.1.0.1", None), ("10.1.0.2", Some("fencing/b/0"))] {
            let bmc = format!("IP Address Source : Static Address\nIP Address : {own}\n");
            let found = check(state.path(), &cluster, &"a".into(), &bmc);
            assert_eq!(found.first().map(|slip| slip.path.as_str()), expected);
        }
    }
}
