//! Follows each group from its DRBD resource through its mount to its database.

use super::drbd_host::{own_volumes, promoted_by};
use super::{Slip, at};
use crate::machine::disks::Disk;
use crm_agents::confinement::apparmor::Profile;
use crm_agents::contract::absent_parts::destination;
use crm_agents::metadata::ClaimKind;
use crm_config::Mismatch;
use crm_core::model::{Cluster, Group, Resource};
use crm_drbd::conf::{Configuration, Volume};
use crm_linux::child::find_tool;
use std::path::Path;

/// `drbd` is empty on a machine that is no node.
pub(super) fn check(cluster: &Cluster, drbd: &Configuration) -> Vec<Mismatch> {
    each_resource(cluster, |group, index, _| of_resource(cluster, group, index, drbd))
}

pub(super) fn of_resource(
    cluster: &Cluster,
    group: &Group,
    index: usize,
    drbd: &Configuration,
) -> Option<Slip> {
    let layer = Layer { cluster, group, index, resource: group.resources.get(index)? };
    layer.device(drbd).or_else(|| layer.before_its_mount()).or_else(|| layer.data_directory())
}

/// The databases that AppArmor keeps from their files on this machine.
pub(super) fn confined(cluster: &Cluster) -> Vec<Mismatch> {
    each_resource(cluster, |_, _, Resource { agent, params, .. }| {
        let directory = params.get("datadir").filter(|_| agent.name == "mysql")?;
        let named = params.get("program").into_iter().map(String::as_str);
        let program = named.chain(["mariadbd", "mysqld"]).find_map(find_tool)?;
        let option_file = params.get("config").map(Path::new);
        let denial = Profile::of(&program)?.denial(Path::new(directory), option_file)?;
        Some((format!("{} could not start on this machine", program.display()), denial))
    })
}

fn each_resource(
    cluster: &Cluster,
    check: impl Fn(&Group, usize, &Resource) -> Option<Slip>,
) -> Vec<Mismatch> {
    let mut all = Vec::new();
    for group in cluster.groups.iter().filter(|it| cluster.managed_by(&it.id).is_none()) {
        for (index, resource) in group.resources.iter().enumerate() {
            let path = format!("groups/{}/resources/{index}", group.id);
            all.extend(at(path, check(group, index, resource)));
        }
    }
    all
}

/// A resource at its place in its group.
struct Layer<'a> {
    cluster: &'a Cluster,
    group: &'a Group,
    index: usize,
    resource: &'a Resource,
}

impl Layer<'_> {
    fn later(&self) -> impl Iterator<Item = &Resource> {
        self.group.resources.iter().skip(self.index + 1)
    }

    /// The resources that start before this one, in its own group or in a base.
    fn earlier(&self) -> impl Iterator<Item = &Resource> {
        let bases = self.group.starts_after.iter().filter_map(|id| self.cluster.group(id));
        self.group.resources.iter().take(self.index).chain(bases.flat_map(|it| &it.resources))
    }

    fn device(&self, drbd: &Configuration) -> Option<Slip> {
        let device =
            self.resource.params.get("device").filter(|_| mount_point(self.resource).is_some())?;
        let is_backing = |disk: &String| {
            // `none` is both the disk of a diskless node and the device of a `tmpfs`.
            disk != "none"
                && (disk == device || Disk::find(disk).is_ok_and(|disk| disk.is_called(device)))
        };
        if let Some((name, it)) = own_volumes(drbd).find(|(_, it)| it.disk.iter().any(is_backing)) {
            return Some((
                format!("{device} is the backing disk of {name}; writes to it are not replicated"),
                format!("mount {}", device_of(it)),
            ));
        }
        if !device.starts_with("/dev/drbd") {
            return None;
        }

        let promoted = Vec::from_iter(self.earlier().filter_map(promoted_by));
        if promoted.is_empty() {
            // Heartbeat's `drbddisk` or another agent may promote it.
            if self.earlier().any(|it| it.has_copies() || it.agent.name.contains("drbd")) {
                return None;
            }
            let help = match self.later().find_map(promoted_by) {
                Some(name) => format!("resources start from top to bottom: move `drbd: {name}` up"),
                None => "add `- drbd: RESOURCE` above it".to_owned(),
            };
            return Some((format!("{device} is mounted before anything promotes it"), help));
        }

        let mut volumes = own_volumes(drbd).filter(|(name, _)| promoted.contains(name)).peekable();
        let (name, first) = *volumes.peek()?;
        let is_meant = |(name, it): (&String, &Volume)| {
            device_of(it) == *device
                || it.device.as_ref() == Some(device)
                || Path::new(device).starts_with(Path::new("/dev/drbd/by-res").join(name))
                || Disk::find(&device_of(it)).is_ok_and(|disk| disk.is_called(device))
        };
        let what = format!("{device} belongs to no DRBD resource that is promoted before it");
        (!volumes.any(is_meant)).then(|| (what, format!("{name} is {}", device_of(first))))
    }

    fn before_its_mount(&self) -> Option<Slip> {
        let paths = || self.resource.params.values();
        let mut mounts = self.later().filter_map(mount_point);
        let mount = mounts.find(|mount| paths().any(|path| is_below(path, mount)))?;
        Some((
            format!("{} uses {mount} before that is mounted", self.resource.id),
            "resources start from top to bottom: move the mount up".to_owned(),
        ))
    }

    fn data_directory(&self) -> Option<Slip> {
        let directory = self.resource.params.get("datadir")?;
        let all = self.cluster.groups.iter().flat_map(|it| &it.resources);
        if all.filter_map(mount_point).any(|mount| is_below(directory, &mount)) {
            return None;
        }

        let own = || self.group.resources.iter();
        let shared_mount = self.resource.params.get("mount");
        let is_shared = shared_mount.is_some_and(|mount| is_below(directory, mount));
        let nodes = self.cluster.nodes.iter().filter(|node| self.group.may_run_on(&node.id));
        let needs_no_volume = is_shared || nodes.count() == 1 || self.resource.stateless;
        let help = match (own().find_map(mount_point), own().find_map(promoted_by)) {
            // The group's own volume is for something else.
            (Some(_), _) if is_shared => return None,
            (Some(mount), _) => format!("put the data below {mount}"),
            // A unit may mount it.
            _ if self.earlier().any(Resource::may_be_unit) => return None,
            (None, Some(name)) => format!("add a `filesystem` after `drbd: {name}`"),
            (None, None) if needs_no_volume => return None,
            (None, None) => {
                "`crm drbd create` makes a volume; on shared storage, set `mount`".into()
            }
        };
        Some((format!("{directory} is on no volume, so each node would serve its own data"), help))
    }
}

fn mount_point(resource: &Resource) -> Option<String> {
    let mut claims = resource.claims().into_iter();
    claims.find(|it| it.kind == Some(ClaimKind::MountPoint)).map(|it| it.value)
}

/// Only the end of a chain of symbolic links counts, because a link may lead into or out of a
/// volume.
fn is_below(path: &str, mount: &str) -> bool {
    let ends = destination(Path::new(path)).zip(destination(Path::new(mount)));
    ends.is_some_and(|(path, mount)| path.starts_with(mount))
}

fn device_of(volume: &Volume) -> String {
    format!("/dev/drbd{}", volume.minor.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_break_in_the_chain_is_named() {
        let file = include_str!("../../../../docs/layouts/r0.res")
            .replace("alpha", &crate::machine::host_name());
        let drbd = crm_drbd::conf::read("r0.res", file.as_bytes(), &mut ()).expect("valid");

        for (resources, device, expected) in [
            ("drbd: r0, MOUNT, DB", "drbd0", ""),
            ("drbd: r0, MOUNT, DB", "drbd/by-res/r0/0", ""),
            ("drbd: r0, MOUNT, DB", "sda7", "is the backing disk"),
            ("drbd: r0, MOUNT, DB", "drbd1", "belongs to no DRBD resource"),
            ("MOUNT, drbd: r0, DB", "drbd0", "before anything promotes it"),
            ("MOUNT, DB", "drbd0", "before anything promotes it"),
            ("drbd: r0, DB, MOUNT", "drbd0", "before that is mounted"),
            ("drbd: r0, DB", "", "is on no volume"),
            ("drbd: r0, MOUNT, mysql: {datadir: /database}", "drbd0", "is on no volume"),
            ("drbd: r0, MOUNT, mysql: {datadir: /san/m, mount: /san}", "drbd0", ""),
        ] {
            let mount = format!("filesystem: {{device: /dev/{device}, at: /data, type: ext4}}");
            let resources =
                resources.replace("MOUNT", &mount).replace("DB", "mysql: {datadir: /data/m}");
            let text = format!(
                "cluster: x\nfencing: none\nnodes: {{a: {{links: [10.0.0.1]}}}}\n\
                 groups: {{g: {{resources: [{resources}]}}}}"
            );
            let found = check(&crm_config::parse(&text).expect("valid"), &drbd);
            assert_eq!(found.len(), usize::from(!expected.is_empty()), "{resources}: {found:?}");
            assert!(found.iter().all(|it| it.what.contains(expected)), "{resources}: {found:?}");
        }
    }

    #[test]
    fn a_link_may_lead_into_a_volume_or_out_of_it() {
        let root = crm_test_support::TempDir::new();
        let path = |name: &str| root.path().join(name).display().to_string();
        std::fs::create_dir(path("volume")).expect("a directory");
        for (link, target) in [("in", "volume/db"), ("volume/out", "local")] {
            std::os::unix::fs::symlink(path(target), path(link)).expect("a link");
        }

        assert!(is_below(&path("in/data"), &path("volume")));
        assert!(!is_below(&path("volume/out/data"), &path("volume")));
        assert!(!is_below(&path("volume/../local"), &path("volume")));
    }
}
