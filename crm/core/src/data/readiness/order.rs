//! One readiness check, as the shell gets it, and its result.

use super::{FileDigests, LinkFinding, ReadinessFault};
use crate::data::operation::{DataFacts, RoleOrder};
use crate::model::{AgentClass, Cluster, Group, Resource};
use crate::types::id::{GroupId, NodeId, ResourceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};
use crm_metadata::ClaimKind;
use std::sync::Arc;

/// What one check is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The directories and link addresses of this node.
    Node,
    /// The files under `same_files`.
    Files,
    /// A group that this node does not own.
    Group(GroupId),
}

/// A check that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadinessOrder {
    pub subject: Subject,
    /// The age of the result counts from here.
    pub at: Time,
    pub cluster: Arc<Cluster>,
    /// For a group: its resources, in order.
    pub resources: Vec<ResourceOrder>,
    /// For the agents of that group.
    pub word: DataFacts,
    /// The users who own the data of its volumes, as its owner reports them.
    pub data_owners: SortedMap<ResourceId, String>,
    /// For `same_files`: the paths.
    pub files: SortedSet<String>,
}

/// The calls to make for one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceOrder {
    pub spec: Arc<Resource>,
    pub validate: bool,
    /// This node may run the group. If not, it only looks for a second copy.
    pub may_run: bool,
    /// Call `status`, to find a copy that the cluster has not started.
    pub probe: bool,
    pub absent: AbsentParts,
}

/// What a resource may rely on, and finds only where its group runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbsentParts {
    pub mount_points: Vec<String>,
    pub addresses: Vec<String>,
    /// It is a layer of storage, and an earlier resource may provide the device below it.
    pub device: bool,
    /// The users who own the data on this volume, as `NAME=UID` words.
    pub data_owners: String,
}

/// The result of one check. The default is a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    pub faults: Vec<ReadinessFault>,
    /// The resources that could not be checked completely, each with the reason.
    pub unverified: SortedMap<ResourceId, String>,
    /// The resources whose `status` has said that they run.
    pub running: Vec<ResourceId>,
    pub files: FileDigests,
}

/// What a shell reports about readiness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadinessInput {
    /// This shell carries out readiness checks. It says so once, at its start.
    Enabled,
    Checked {
        order: Box<ReadinessOrder>,
        findings: Findings,
    },
    /// All present findings about this node's links.
    Links(SortedSet<LinkFinding>),
    /// Why this node's watchdog cannot be armed or fed. `None`: that fault has ended.
    Watchdog(Option<String>),
}

impl ReadinessOrder {
    pub(crate) fn new(subject: Subject, at: Time, cluster: &Arc<Cluster>) -> ReadinessOrder {
        ReadinessOrder {
            subject,
            at,
            cluster: cluster.clone(),
            resources: Vec::new(),
            word: DataFacts::default(),
            data_owners: SortedMap::new(),
            files: SortedSet::new(),
        }
    }

    /// `probes`: the executor's own proof that the group is stopped here is no longer recent.
    pub(crate) fn of_group(
        at: Time,
        cluster: &Arc<Cluster>,
        group: &Group,
        node: &NodeId,
        probes: bool,
    ) -> ReadinessOrder {
        let mut order = ReadinessOrder::new(Subject::Group(group.id.clone()), at, cluster);
        // The server of a managed service runs on its standbys by right.
        let service = cluster.managed_by(&group.id);
        order.word.roles = service
            .map(|service| RoleOrder { peers: cluster.peers_of(service), ..RoleOrder::default() });
        let mut earlier: Vec<&Resource> = bases(cluster, group).collect();
        let last_mount =
            group.resources.iter().rposition(|it| claimed(it, ClaimKind::MountPoint).count() > 0);
        for (position, resource) in group.resources.iter().enumerate() {
            let absent = AbsentParts {
                mount_points: earlier.iter().flat_map(|it| mount_points(it)).collect(),
                addresses: earlier.iter().flat_map(|it| claimed(it, ClaimKind::Address)).collect(),
                device: last_mount.is_some_and(|last| position <= last)
                    && earlier.iter().any(|it| may_provide_a_device(it)),
                data_owners: String::new(),
            };
            let name = (group.id.clone(), resource.id.clone());
            order.resources.push(ResourceOrder {
                spec: Arc::new(resource.clone()),
                validate: group.may_run_on(node) && !cluster.readiness.no_validate.contains(&name),
                may_run: group.may_run_on(node),
                // The executor keeps checking what is observed everywhere. Its proof does not cover
                // the other mounts of a disk.
                probe: (probes || resource.disk_mount().is_some())
                    && service.is_none()
                    && !resource.observe_everywhere
                    && !resource.is_hook(),
                absent,
            });
            earlier.push(resource);
        }

        let commands = service_commands(cluster, group, node).map(|command| ResourceOrder {
            spec: Arc::new(command),
            validate: true,
            may_run: group.may_run_on(node),
            probe: false,
            absent: AbsentParts::default(),
        });
        order.resources.extend(commands);
        order
    }
}

/// The `validate` commands of this node's services that the group needs or follows, each under the name
/// of its service. A managed service is a group, and has its own check.
pub(crate) fn service_commands<'a>(
    cluster: &'a Cluster,
    group: &'a Group,
    node: &'a NodeId,
) -> impl Iterator<Item = Resource> {
    let needed = group.needs.iter().filter_map(|need| cluster.everywhere_service(need));
    let needed = needed
        .filter(|service| service.is_allowed_on(node))
        .filter_map(|service| Some((service.id.as_str(), service.resources.first()?.validator()?)));
    let followed = cluster.services.iter().filter(|service| {
        group.follow.as_ref().is_some_and(|it| it.service == service.id)
            && service.is_observed_on(node)
    });
    let followed = followed.filter_map(|it| Some((it.id.as_str(), it.server().validator()?)));
    needed.chain(followed).map(|(name, command)| Resource { id: ResourceId::new(name), ..command })
}

/// The group's `same_files`, without those on its own volumes: there is only one copy of these.
pub(crate) fn compared_files<'a>(cluster: &'a Cluster, group: &Group) -> Vec<&'a String> {
    let Some(files) = cluster.readiness.same_files.get(&group.id) else { return Vec::new() };
    let resources = bases(cluster, group).chain(&group.resources);
    let mounts: Vec<String> = resources.flat_map(mount_points).collect();
    let is_below = |file: &str, mount: &String| {
        file.strip_prefix(mount.as_str()).is_some_and(|rest| rest.starts_with('/'))
    };
    files.iter().filter(|file| !mounts.iter().any(|mount| is_below(file, mount))).collect()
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

fn claimed(resource: &Resource, kind: ClaimKind) -> impl Iterator<Item = String> + use<> {
    let claims = resource.claims().into_iter();
    claims.filter(move |claim| claim.kind == Some(kind)).map(|claim| claim.value)
}

/// Those that its agent claims. A systemd mount unit is named after its mount point.
fn mount_points(resource: &Resource) -> impl Iterator<Item = String> + use<> {
    let is_unit = resource.agent.class == AgentClass::Systemd;
    let name = resource.agent.name.strip_suffix(".mount").filter(|_| is_unit);
    let of_unit = name.map(|name| format!("/{}", name.replace('-', "/").replace("\\x2d", "-")));
    claimed(resource, ClaimKind::MountPoint).chain(of_unit)
}

/// DRBD, a volume group or an iSCSI session. Their agents do not say so, but none of them is an
/// address or a mount.
fn may_provide_a_device(resource: &Resource) -> bool {
    let is = |kind| claimed(resource, kind).count() > 0;
    !resource.stateless && !is(ClaimKind::Address) && !is(ClaimKind::MountPoint)
}
