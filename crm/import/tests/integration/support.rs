//! Reads the examples in `tests/TOOL/`, whose format `examples.rs` describes.

use crm_collections::SortedMap;
use crm_config::NoCatalog;
use crm_import::{
    File, HeartbeatFiles, ImportError, Imported, KeepalivedDisk, Known, heartbeat, keepalived,
    pacemaker,
};
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) const EXPECTED: &str = "== cluster.yaml\n";

/// A machine without any script: the one that the files are from, or another one.
#[derive(Debug)]
struct EmptyDisk {
    is_own: bool,
}

impl KeepalivedDisk for EmptyDisk {
    fn read(&self, _: usize, _: Option<&str>, _: &str) -> Result<Vec<File>, String> {
        if self.is_own { Ok(Vec::new()) } else { Err("it is on another machine".to_owned()) }
    }
}

/// The old files, by name, and what the machine knows.
pub(crate) fn parts(text: &str) -> (Vec<File>, Known) {
    let (mut files, mut known) = (Vec::new(), Known::default());
    for part in text.split("== ").skip(1) {
        let (name, text) = part.split_once('\n').unwrap();
        let names = || name.split(' ').skip(1).map(str::to_owned).collect();
        let file = File::new(name, crm_text::decode(text.as_bytes()));
        match name.split(' ').next().unwrap() {
            "drbd" => known.drbd_resources = names(),
            "scripts" => known.heartbeat_scripts = names(),
            "disk" => {
                known.keepalived_disk =
                    Some(std::rc::Rc::new(EmptyDisk { is_own: name == "disk own" }))
            }
            "hosts" => known.hosts = Some(file),
            "corosync.conf" => known.corosync = Some(file),
            _ => files.push(file),
        }
    }
    (files, known)
}

/// `beta/ha.cf` is of the node beta.
fn nodes(files: Vec<File>) -> Vec<HeartbeatFiles> {
    let mut nodes: SortedMap<String, HeartbeatFiles> = SortedMap::new();
    for file in files {
        let (node, name) = file.name.split_once('/').unwrap_or(("", &file.name));
        let own = nodes.entry(node.to_owned()).or_default();
        own.node = Some(node.to_owned()).filter(|node| !node.is_empty());
        match name {
            "ha.cf" => own.ha_cf = Some(file),
            "haresources" => own.haresources = Some(file),
            "authkeys" => own.authkeys = Some(file),
            other => own.others.push(File::new(other, file.text.clone())),
        }
    }
    nodes.into_values().collect()
}

pub(crate) fn import(tool: &str, files: Vec<File>, known: &Known) -> Result<Imported, ImportError> {
    match tool {
        "heartbeat" => heartbeat(&nodes(files), known, &NoCatalog),
        "keepalived" => keepalived(&files, known, &NoCatalog),
        _ => pacemaker(&files[0], known, &NoCatalog),
    }
}

pub(crate) fn cases() -> Vec<(String, PathBuf)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let mut cases = Vec::new();
    for tool in ["heartbeat", "keepalived", "pacemaker"] {
        let files = fs::read_dir(folder.join(tool)).unwrap().map(|entry| entry.unwrap().path());
        cases.extend(files.map(|path| (tool.to_owned(), path)));
    }
    cases.sort();
    cases
}
