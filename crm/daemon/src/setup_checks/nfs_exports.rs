//! Finds groups of `ocf:heartbeat:exportfs` that would take each other's NFS 4 locks.
//!
//! Such groups share the node's NFS server. To unmount a volume, an older kernel can only expire
//! the clients that use it, which also ends their locks on the other group's exports.

use super::Slip;
use crm_core::model::{AgentClass, Cluster, Group, Resource};

/// From this version on, Linux revokes the state of one filesystem alone.
const FIXED_IN: (u32, u32) = (6, 9);

pub(super) fn of_resource(cluster: &Cluster, group: &Group, resource: &Resource) -> Option<Slip> {
    let other = is_export(resource).then(|| neighbour(cluster, group))??;
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok()?;
    expires_whole_clients(&kernel).then(|| {
        let (group, other) = (&group.id, &other.id);
        (
            format!("before Linux 6.9, a move of {group} drops NFS 4 locks on {other} too"),
            "use the agent `nfs` with an `address` in each group, or a newer kernel".to_owned(),
        )
    })
}

/// Another exporting group that may run on one node with `group`, and does not move with it.
fn neighbour<'a>(cluster: &'a Cluster, group: &Group) -> Option<&'a Group> {
    cluster.groups.iter().filter(|other| other.id != group.id).find(|other| {
        let follows = |one: &Group, base: &Group| one.runs_with.contains(&base.id);
        other.resources.iter().any(is_export)
            && !follows(group, other)
            && !follows(other, group)
            && cluster.nodes.iter().any(|it| group.may_run_on(&it.id) && other.may_run_on(&it.id))
    })
}

fn is_export(resource: &Resource) -> bool {
    matches!(resource.agent.class, AgentClass::Ocf { .. }) && resource.agent.name == "exportfs"
}

fn expires_whole_clients(kernel: &str) -> bool {
    let mut numbers = kernel.split(|it: char| !it.is_ascii_digit()).flat_map(str::parse::<u32>);
    numbers.next().zip(numbers.next()).is_some_and(|version| version < FIXED_IN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_independent_exports_on_an_old_kernel_are_a_fault() {
        let has_neighbour = |keys: &str, agent: &str| {
            let text = format!(
                "cluster: x\nnodes: {{a: {{links: [10.0.0.1]}}}}\nfencing: none\ngroups:\n  \
                 one: {{resources: ['ocf:heartbeat:exportfs': {{directory: /a}}]}}\n  \
                 two: {{{keys}resources: ['ocf:heartbeat:{agent}': {{directory: /b}}]}}\n"
            );
            let cluster = crm_config::parse(&text).expect("it is valid");
            neighbour(&cluster, cluster.group(&"one".into()).expect("a group")).is_some()
        };
        assert!(!has_neighbour("", "Dummy") && !has_neighbour("runs_with: one, ", "exportfs"));
        assert!(has_neighbour("", "exportfs"));
        let kernels = ["5.15.0-9-generic", "6.1.0-30-amd64", "6.9.1", "6.12.5+deb13", "7.0"];
        assert_eq!(kernels.map(expires_whole_clients), [true, true, false, false, false]);
    }
}
