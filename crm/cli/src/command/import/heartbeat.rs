//! Finds the files of Heartbeat, and what else this machine knows about them.

use super::inputs::{self, required};
use crate::output::{Failure, say};
use crm_agents::agents::drbd::Files;
use crm_api::Exit;
use crm_import::{FILE_BYTES_MAX, File, HeartbeatFiles, Known};
use std::fs;
use std::path::{Path, PathBuf};

pub(super) fn read(
    directories: &[PathBuf],
    known: &mut Known,
) -> Result<Vec<HeartbeatFiles>, Failure> {
    known.drbd_resources = drbd_resources(Path::new("/etc/drbd.conf"));
    known.init_scripts = names(Path::new("/etc/init.d"));
    let mut nodes = Vec::new();
    for directory in directories {
        known.heartbeat_scripts.extend(names(&directory.join("resource.d")));
        for directory in of_nodes(directory)? {
            known.heartbeat_scripts.extend(names(&directory.join("resource.d")));
            nodes.push(of_node(&directory)?);
        }
    }
    if nodes.len() > 1 {
        nodes.iter_mut().for_each(name_by_node);
    }
    Ok(nodes)
}

/// This directory if it has the files, or else each directory below it that has some.
fn of_nodes(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let has_some = |directory: &PathBuf| FILES.iter().any(|name| is_there(&directory.join(name)));
    let mut directories = vec![directory.to_owned()];
    if !directories.iter().any(has_some) {
        directories =
            names(directory).iter().map(|name| directory.join(name)).filter(has_some).collect();
    }
    if directories.is_empty() {
        return Err(Failure::new(
            Exit::Failed,
            format!("{} has no ha.cf", directory.display()),
            "name the directory that has it: `crm import heartbeat DIR`",
        ));
    }
    Ok(directories)
}

const FILES: [&str; 2] = ["ha.cf", "haresources"];

/// Also true for a link whose target is missing, as on a volume that is not mounted.
fn is_there(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn of_node(directory: &Path) -> Result<HeartbeatFiles, Failure> {
    let read = |name: &str| -> Result<Option<File>, Failure> {
        let path = directory.join(name);
        is_there(&path).then(|| required(&path)).transpose()
    };
    // In /etc/ha.d the files belong to this host. Any other directory may be named after its node.
    let name = match ["/etc/ha.d", "/etc/heartbeat"].iter().any(|own| directory == Path::new(own)) {
        true => nix::unistd::gethostname().ok(),
        false => directory.file_name().map(ToOwned::to_owned),
    };
    // Only root may read `authkeys`, and none of its content is imported.
    let keys = directory.join("authkeys");
    let authkeys = inputs::read(&keys, FILE_BYTES_MAX).inspect_err(|error| {
        if is_there(&keys) {
            say(format!("{} is not needed, and cannot be read: {error}", keys.display()));
        }
    });
    Ok(HeartbeatFiles {
        node: name.map(|name| name.to_string_lossy().into_owned()),
        ha_cf: read("ha.cf")?,
        haresources: read("haresources")?,
        authkeys: authkeys.ok(),
        others: others(directory),
    })
}

/// The small files that `stonith` and `ldirectord` may name. If one is missing here, the line that names it gets a finding.
fn others(directory: &Path) -> Vec<File> {
    let below = names(&directory.join("conf")).into_iter().map(|name| format!("conf/{name}"));
    let all = names(directory).into_iter().chain(below);
    let files = all.filter(|name| name != "authkeys" && directory.join(name).is_file());
    let read = |name: String| {
        let file = inputs::read(&directory.join(&name), OTHER_BYTES_MAX).ok()?;
        Some(File { name, ..file })
    };
    files.take(OTHERS_MAX).filter_map(read).collect()
}

const OTHERS_MAX: usize = 200;
const OTHER_BYTES_MAX: usize = 64 * 1024;

/// Prefixes file names with the node (`alpha/ha.cf`), for imports from several nodes.
fn name_by_node(files: &mut HeartbeatFiles) {
    let Some(node) = &files.node else { return };
    for file in
        [&mut files.ha_cf, &mut files.haresources, &mut files.authkeys].into_iter().flatten()
    {
        file.name = format!("{node}/{}", file.name);
    }
}

/// The sorted names of a directory's entries.
fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

fn drbd_resources(file: &Path) -> Vec<String> {
    let Ok(bytes) = fs::read(file) else { return Vec::new() };
    let read = crm_drbd::conf::read(&file.display().to_string(), &bytes, &mut Files);
    read.map(|found| found.resources.into_iter().map(|one| one.name).collect()).unwrap_or_default()
}
