//! What a readiness check does for each resource, and what it cannot expect to find on the node.

use crate::model::{AgentClass, Cluster, Group, Resource};
use crate::types::id::GroupId;
use crm_metadata::ClaimKind;
use std::sync::Arc;

/// The calls to make for one resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ResourceOrder {
    pub spec: Arc<Resource>,
    /// Call its agent's `validate`.
    pub validate: bool,
    /// This node may run the group. If not, the check only searches for a second copy.
    pub may_run: bool,
    /// Call `status`, to find a copy that the cluster has not started.
    pub probe: bool,
    pub absent: AbsentParts,
    /// The resource runs here by exactly this definition.
    pub runs: bool,
    /// An edit adds or changes the resource, so no status check has run for it on this node.
    pub is_edited: bool,
    /// The cluster has had no similar resource, so the objects that this one claims must be free.
    pub is_new: bool,
    /// The definition by which it runs here until the edit.
    pub replaces: Option<Arc<Resource>>,
    /// The group's present mount points that will not be mounted when it starts.
    pub lost_mounts: Vec<String>,
    /// No edit or move waits for the result, so a mere suspicion is a fault too.
    pub is_routine: bool,
}

/// What a resource may rely on, and finds only where its group runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct AbsentParts {
    pub mount_points: Vec<String>,
    pub addresses: Vec<String>,
    /// An earlier resource may provide the block device that it uses.
    pub device: bool,
    /// An earlier resource may create its network interface.
    pub interface: bool,
    /// The users who own the data on this volume, as `NAME=UID` words.
    pub data_owners: String,
}

impl ResourceOrder {
    /// Validates a resource that relies on no other.
    #[must_use]
    pub fn new(spec: &Resource) -> ResourceOrder {
        ResourceOrder {
            spec: Arc::new(spec.clone()),
            validate: true,
            may_run: true,
            probe: false,
            absent: AbsentParts::default(),
            runs: false,
            is_edited: false,
            is_new: false,
            is_routine: false,
            replaces: None,
            lost_mounts: Vec::new(),
        }
    }
}

/// One order for each resource of the group, on a node where the group runs as `running`.
pub(crate) fn resource_orders(
    cluster: &Cluster,
    group: &Group,
    running: &[&Resource],
) -> Vec<ResourceOrder> {
    let runs = |resource: &Resource| running.iter().any(|it| it.acts_alike(resource));
    let last_mount = group.resources.iter().rposition(|it| it.claims_a(ClaimKind::MountPoint));
    let mut earlier = Vec::from_iter(bases(cluster, group));

    let mut orders = Vec::new();
    for (position, resource) in group.resources.iter().enumerate() {
        let absent = || earlier.iter().copied().filter(|it| !runs(it));
        let is_layer = Some(position) <= last_mount || resource.is_storage();
        let interface = resource.params.get("interface").map_or("", String::as_str);
        let absent = AbsentParts {
            mount_points: absent().flat_map(mount_points).collect(),
            addresses: absent().flat_map(|it| it.claimed(ClaimKind::Address)).collect(),
            device: absent().any(|it| may_provide_a_device(it) && (is_layer || it.is_storage())),
            interface: absent().any(|it| it.may_create_interface(interface)),
            data_owners: String::new(),
        };

        // A layer below a mount may name the mount point, but does not use it.
        let place = running.iter().position(|it| it.id == resource.id);
        let below = &running[..place.unwrap_or(0)];
        let mut lost_mounts = Vec::from_iter(below.iter().flat_map(|it| mount_points(it)));
        lost_mounts
            .retain(|old| earlier.iter().flat_map(|it| mount_points(it)).all(|it| it != *old));

        let is_edited = !running.is_empty() && !runs(resource);
        let replaces =
            place.map(|at| running[at]).filter(|it| is_edited && it.agent == resource.agent);
        let name = (group.id.clone(), resource.id.clone());
        orders.push(ResourceOrder {
            validate: !cluster.readiness.no_validate.contains(&name),
            absent,
            runs: runs(resource),
            is_edited,
            is_new: is_edited && !running.iter().any(|it| it.clashes_with(resource)),
            replaces: replaces.cloned().map(Arc::new),
            lost_mounts,
            ..ResourceOrder::new(resource)
        });
        earlier.push(resource);
    }
    orders
}

/// The group's `same_files`, without those on its own volumes: there is only one copy of these.
pub(crate) fn compared_files<'a>(cluster: &'a Cluster, group: &Group) -> Vec<&'a String> {
    let Some(files) = cluster.readiness.same_files.get(&group.id) else { return Vec::new() };
    files.iter().filter(|file| !is_on_volume(cluster, group, file)).collect()
}

pub(crate) fn is_on_volume(cluster: &Cluster, group: &Group, file: &str) -> bool {
    let mut mounts = bases(cluster, group).chain(&group.resources).flat_map(mount_points);
    mounts.any(|it| file.strip_prefix(&it).is_some_and(|it| it.is_empty() || it.starts_with('/')))
}

/// The resources of the groups that this one runs with or starts after, directly or not.
fn bases<'a>(cluster: &'a Cluster, group: &Group) -> impl Iterator<Item = &'a Resource> + use<'a> {
    let mut found: Vec<&Group> = Vec::new();
    let mut open: Vec<&GroupId> = group.runs_with.iter().chain(&group.starts_after).collect();
    while let Some(id) = open.pop() {
        let is_new = *id != group.id && found.iter().all(|known| known.id != *id);
        if let Some(base) = cluster.group(id).filter(|_| is_new) {
            found.push(base);
            open.extend(base.runs_with.iter().chain(&base.starts_after));
        }
    }
    found.into_iter().flat_map(|base| &base.resources)
}

/// The mount points that the resource's agent claims. A systemd mount unit is named after its mount
/// point.
fn mount_points(resource: &Resource) -> impl Iterator<Item = String> + use<> {
    let is_unit = resource.agent.class == AgentClass::Systemd;
    let name = resource.agent.name.strip_suffix(".mount").filter(|_| is_unit);
    let of_unit = name.map(|name| format!("/{}", name.replace('-', "/").replace("\\x2d", "-")));
    resource.claimed(ClaimKind::MountPoint).chain(of_unit)
}

/// Whether the resource may provide a block device, as DRBD, a volume group or an iSCSI session
/// does. Agents do not declare that, so any resource with state counts, except addresses and
/// mounts.
fn may_provide_a_device(resource: &Resource) -> bool {
    let is = |kind| resource.claims_a(kind);
    !resource.stateless && !is(ClaimKind::Address) && !is(ClaimKind::MountPoint)
}
