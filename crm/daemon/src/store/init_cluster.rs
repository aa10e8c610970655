//! Creates the store of a new cluster (`crm init`) and saves the contact address (`crm join`).

use super::config_text::remember_applied_on;
use super::directories::make_directory;
use super::{Disk, Spare, StateFile, SystemDisk, make_directories, replace_file};
use crate::system::random;
use crm_core::data::record::{Maintenance, Record, Stored};
use crm_core::types::id::{NodeId, StoreId};
use std::io;
use std::path::{Path, PathBuf};

/// Creates the first node's store, with this node as the only voter (H22). `text` is the content of
/// `cluster.yaml` in `config_dir`, and may carry its agents' meta-data. With `maintenance`, no
/// daemon starts or stops anything until an operator ends the maintenance.
///
/// # Errors
/// A store already exists, or the configuration is invalid or does not name this node.
pub fn create_cluster_with(
    config_dir: &Path,
    state: &Path,
    node: &NodeId,
    text: &str,
    maintenance: Option<Maintenance>,
) -> Result<(), String> {
    let file = config_dir.join("cluster.yaml");
    let cluster =
        crm_config::parse_for_core(text).map_err(|error| format!("{}: {error}", file.display()))?;
    if cluster.node(node).is_none() {
        let names: Vec<&str> = cluster.nodes.iter().map(|node| node.id.as_str()).collect();
        return Err(format!(
            "{} does not name this node: expected one of {}, found {node}\nhint: name it with \
             --node, or add it to `nodes`",
            file.display(),
            names.join(", ")
        ));
    }
    create_cluster_on(SystemDisk, state, node, text, maintenance, StoreId(random::bits()?))
}

/// Creates the store on any [`Disk`], from a configuration that is known to be valid.
pub(super) fn create_cluster_on<D: Disk>(
    disk: D,
    state: &Path,
    node: &NodeId,
    text: &str,
    maintenance: Option<Maintenance>,
    id: StoreId,
) -> Result<(), String> {
    let failed = |error: io::Error| format!("{}: {error}", state.display());
    make_directories(&disk, state).map_err(failed)?;
    let store = StateFile::on(disk, state);
    if store.load()?.is_some() {
        return Err(format!(
            "{} already exists: this node belongs to a cluster\nhint: a new cluster needs an empty {}",
            store.file().display(),
            state.display()
        ));
    }
    let mut record = Record::founding(text, node, id);
    record.intents.maintenance = maintenance;
    let stored = Stored { record: Some(record), ..Stored::new(id) };
    remember_applied_on(store.disk(), state, crm_core::model::split_committed(text).0)
        .map_err(failed)?;
    store.save(&stored, &mut Spare::default()).map_err(failed)
}

/// Saves the address of a cluster node, from which the daemon will fetch the cluster state.
///
/// # Errors
/// This node already belongs to a cluster, or the file cannot be written.
pub fn save_contact(state: &Path, contact: &str) -> Result<(), String> {
    make_directory(state)?;
    if StateFile::new(state).load()?.is_some_and(|stored| stored.record.is_some()) {
        return Err(format!(
            "{} already exists: this node belongs to a cluster\nhint: to join another one, remove this node from cluster.yaml on a remaining node and run `crm apply` there; then stop crmd here and move that file away",
            StateFile::new(state).file().display()
        ));
    }
    replace_file(&contact_file(state), format!("{contact}\n").as_bytes(), 0o600)
        .map_err(|error| format!("{}: {error}", contact_file(state).display()))
}

pub(crate) fn contact_file(state: &Path) -> PathBuf {
    state.join("contact")
}
