//! Finds what a group lacks: the activation of a volume, or an NFS server's address.

use super::Rulebook;
use crate::yaml_tree::shorten;
use crm_core::model::{AgentClass, Resource};
use crm_metadata::ClaimKind;
use std::net::IpAddr;

/// The directories in `/dev` that belong neither to a volume group nor to the device mapper.
const OTHER_DIRECTORIES: [&str; 7] = ["block", "disk", "drbd", "md", "pts", "shm", "zvol"];

impl Rulebook<'_> {
    pub(super) fn storage_stacks(&mut self) {
        for group in &self.cluster.groups {
            for (index, resource) in group.resources.iter().enumerate() {
                let path = format!("groups/{}/resources/{index}", group.id);
                self.activation(resource, &group.resources[..index], &path);
                if is_built_in(resource, "nfs") {
                    self.nfs_address(resource, &group.resources, &path);
                }
            }
        }
    }

    fn activation(&mut self, mount: &Resource, earlier: &[Resource], path: &str) {
        if !earlier.is_empty()
            && earlier.iter().all(|it| is_built_in(it, "drbd"))
            && let Some((device, _)) = mount.disk_mount()
            && let Some((directory, _)) =
                device.strip_prefix("/dev/").and_then(|it| it.split_once('/'))
            && !OTHER_DIRECTORIES.contains(&directory)
        {
            self.findings
                .warning(self.places.find(path), format!("nothing activates {}", shorten(&device)))
                .label("this is not a DRBD device")
                .help("mount the DRBD device, or add its layers as in docs/layouts/lvm-luks.md");
        }
    }

    fn nfs_address(&mut self, nfs: &Resource, all: &[Resource], path: &str) {
        let Some(address) = nfs.params.get("address").and_then(|it| ip(it)) else { return };
        let at = self.places.find(&format!("{path}/address"));
        let adds_it =
            |it: &Resource| it.claimed(ClaimKind::Address).any(|it| ip(&it) == Some(address));
        if !all.iter().any(adds_it) {
            self.findings
                .new_error(at, format!("the group does not have the address {address}"))
                .label("no client would reach this NFS server")
                .help(format!("add `vip: {address}` after it"));
            return;
        }

        let mut others = all.iter().filter(|it| it.id != nfs.id && !adds_it(it));
        let names_it = |value: &String| {
            ip(value) == Some(address)
                || value.split(['/', ':', ' ']).any(|it| ip(it) == Some(address))
        };
        if let Some(other) = others.find(|it| it.params.values().any(names_it)) {
            self.findings
                .warning(at, format!("clients cannot reach `{}` at {address}", other.id))
                .label("this NFS server gets all packets for the address")
                .help("give the other server a `vip` of its own");
        }
    }
}

pub(super) fn is_built_in(resource: &Resource, name: &str) -> bool {
    resource.agent.class == AgentClass::Own && resource.agent.name == name
}

fn ip(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok()
}
