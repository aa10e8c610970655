//! Checks that the state directory belongs to this node, whose votes it holds.
//!
//! The owner is recorded in two places. The cluster state lists each voter with its store id. The
//! file `node` names the owner while it has no vote, and may be missing.

use crate::links::parse_address;
use crate::startup::node_name::OwnName;
use crate::store::{StateFile, replace_file};
use crm_core::data::record::Stored;
use crm_core::model::Cluster;
use crm_core::types::id::{NodeId, StoreId};
use crm_linux::interfaces;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Which node this machine is.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) node: NodeId,
    /// The host name no longer matches the node; only the state directory identifies it.
    pub(crate) host_name_differs: bool,
}

/// # Errors
/// The state directory belongs to another node, or the host name is not a valid node name.
pub(crate) fn find(
    name: &OwnName,
    state: &Path,
    stored: &Stored,
    cluster: Option<&Cluster>,
) -> Result<Identity, String> {
    let by_name = || Ok(Identity { node: name.node(cluster)?, host_name_differs: false });
    let Some(cluster) = cluster else { return by_name() };
    let mut owners = owners(state, stored);
    // A node that the configuration has removed or renamed may return under a new name.
    owners.retain(|owner| cluster.node(owner).is_some());
    let named = name.in_cluster(cluster);
    let Some(owner) = owners.first() else { return by_name() };
    if named.as_ref().is_some_and(|named| owners.contains(named)) {
        return by_name();
    }
    let conflict = match named {
        _ if name.is_given() => format!("--node or CRM_NODE says {name}"),
        Some(other) => format!("the host name {name} makes this machine node {other}"),
        None if has_link_address(cluster, owner) => {
            return Ok(Identity { node: owner.clone(), host_name_differs: true });
        }
        None => format!("this machine ({name}) has neither its host name nor one of its addresses"),
    };
    Err(format!(
        "{} belongs to node {owner}, but {conflict}\nhint: if this machine is {owner}, correct its \
         name or set CRM_NODE={owner}. If the directory was copied here, move {} away and run \
         `crm join` with the address of another node",
        state.display(),
        StateFile::new(state).file().display(),
    ))
}

/// There is more than one owner only if a copied store has once joined the cluster.
fn owners(state: &Path, stored: &Stored) -> Vec<NodeId> {
    let Some(record) = &stored.record else { return Vec::new() };
    let voters = record.voters.iter().chain(&record.old_voters);
    let voters = voters.filter(|(_, store)| **store == stored.store).map(|(node, _)| node.clone());
    let text = std::fs::read_to_string(file(state)).unwrap_or_default();
    let noted = text.split_once(' ').map(|(node, _)| NodeId::new(node));
    // The file may be left over from a store that was moved away.
    noted.filter(|node| text == line(node, stored.store)).into_iter().chain(voters).collect()
}

/// Records the owner, unless it is already recorded.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn remember(state: &Path, node: &NodeId, store: StoreId) -> io::Result<()> {
    let line = line(node, store);
    if std::fs::read_to_string(file(state)).is_ok_and(|text| text == line) {
        return Ok(());
    }
    replace_file(&file(state), line.as_bytes(), 0o600)
}

fn file(state: &Path) -> PathBuf {
    state.join("node")
}

fn line(node: &NodeId, store: StoreId) -> String {
    format!("{node} {:032x}\n", store.0)
}

/// Whether an interface has one of the node's link addresses. A test bind would prove nothing with
/// `ip_nonlocal_bind` set.
pub(crate) fn has_link_address(cluster: &Cluster, node: &NodeId) -> bool {
    let local: Vec<IpAddr> =
        interfaces::addresses().into_iter().flatten().map(|own| own.ip).collect();
    let links = cluster.node(node).into_iter().flat_map(|node| &node.links);
    let mut addresses = links.filter_map(|link| parse_address(link, cluster.timing.port).ok());
    addresses.any(|address| address.ip().is_loopback() || local.contains(&address.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::record::Record;
    use crm_test_support::TempDir;

    /// This machine has alpha's address.
    const CONFIG: &str = "cluster: x\nfencing: none\n\
        nodes: {alpha: {links: [127.0.0.1]}, beta: {links: [203.0.113.251]}}\n";

    fn store(voter: &str, of_voter: u128) -> Stored {
        let record = Record::founding(CONFIG, &NodeId::new(voter), StoreId(of_voter));
        Stored { record: Some(record), ..Stored::new(StoreId(7)) }
    }

    fn node(host: &str, state: &Path, stored: &Stored) -> Result<String, String> {
        let cluster = crm_config::parse_for_core(CONFIG).expect("a configuration");
        let found = find(&OwnName::of_host(host), state, stored, Some(&cluster));
        found.map(|identity| identity.node.to_string())
    }

    #[test]
    fn a_store_of_an_earlier_release_belongs_to_the_voter_that_has_its_id() {
        let dir = TempDir::new();
        let node = |host, voter| node(host, dir.path(), &store(voter, 7));
        assert_eq!(node("Alpha.example.com", "alpha").as_deref(), Ok("alpha"));
        assert_eq!(node("ip-10-0-0-7", "alpha").as_deref(), Ok("alpha"));
        assert!(node("beta", "alpha").expect_err("a copy").contains("belongs to node alpha"));
        assert!(node("spare", "beta").expect_err("a copy").contains("nor one of its addresses"));
    }

    #[test]
    fn a_node_without_a_vote_is_remembered_as_long_as_its_store_and_its_name_last() {
        let dir = TempDir::new();
        let stored = store("beta", 8);
        remember(dir.path(), &NodeId::new("alpha"), stored.store).expect("written");
        assert!(node("beta", dir.path(), &stored).is_err());
        let another = Stored { store: StoreId(9), ..stored.clone() };
        assert_eq!(node("beta", dir.path(), &another).as_deref(), Ok("beta"));
        remember(dir.path(), &NodeId::new("dropped"), stored.store).expect("written");
        assert_eq!(node("beta", dir.path(), &stored).as_deref(), Ok("beta"));
    }
}
