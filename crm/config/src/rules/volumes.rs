//! Warns of a group that uses a path on another group's volume, and would go on without it.

use super::Rulebook;
use crate::yaml_tree::shorten;
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::{Cluster, Group, Resource};
use crm_core::types::id::GroupId;
use crm_metadata::ClaimKind;
use std::path::{Path, PathBuf};

impl Rulebook<'_> {
    pub(super) fn volumes(&mut self) {
        let cluster = self.cluster;
        let mut owners: SortedMap<PathBuf, &GroupId> = SortedMap::new();
        for group in &cluster.groups {
            owners.extend(mount_points(group).map(|path| (path, &group.id)));
        }

        for group in &cluster.groups {
            let mut warned = SortedSet::new();
            for (index, resource) in group.resources.iter().enumerate() {
                for path in paths(resource) {
                    let volume = path.ancestors().find_map(|it| owners.get_key_value(it));
                    let Some((mount, owner)) = volume else { continue };
                    if !warned.insert(owner)
                        || is_or_requires(cluster, group, owner)
                        || mount_points(group).any(|own| own == *mount)
                    {
                        continue;
                    }
                    let at = self.places.find(&format!("groups/{}/resources/{index}", group.id));
                    let (id, mount) = (&group.id, shorten(&mount.to_string_lossy()));
                    self.findings
                        .warning(at, format!("group `{id}` uses {mount}, which group `{owner}` mounts"))
                        .label("it would keep running when that volume is unmounted")
                        .help(format!(
                            "put both into one group, or add `requires: {owner}` and `runs_with: {owner}` to `{id}`"
                        ));
                }
            }
        }
    }
}

fn mount_points(group: &Group) -> impl Iterator<Item = PathBuf> {
    let claims = group.resources.iter().flat_map(Resource::claims);
    claims.filter(|claim| claim.kind == Some(ClaimKind::MountPoint)).map(|claim| claim.value.into())
}

/// The absolute paths among the words of its parameters and arguments.
fn paths(resource: &Resource) -> impl Iterator<Item = &Path> {
    let values = resource.params.values().chain(&resource.args);
    let words = values.flat_map(|value| value.split([' ', '\n', '=', ',', '"', '\'']));
    words.map(Path::new).filter(|path| path.is_absolute())
}

fn is_or_requires(cluster: &Cluster, group: &Group, base: &GroupId) -> bool {
    let (mut found, mut open) = (SortedSet::new(), vec![&group.id]);
    while let Some(id) = open.pop() {
        if found.insert(id) {
            open.extend(cluster.group(id).into_iter().flat_map(|it| &it.requires));
        }
    }
    found.contains(base)
}
