//! One readiness check, as the shell gets it, and its result.

use super::resource_order::{ResourceOrder, resource_orders};
use super::{FileDigests, LinkFinding, ReadinessFault, SetupFault};
use crate::data::certificate::ExpiringCertificate;
use crate::data::operation::{DataFacts, RoleOrder};
use crate::model::{Check, Cluster, Group, Resource};
use crate::types::id::{GroupId, NodeId, ResourceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// What one check is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The directories, link addresses and set-up of this node.
    Node,
    /// The files under `same_files`.
    Files,
    /// A group that this node does not own.
    Group(GroupId),
    /// The `validate` commands of a group that runs here.
    Owned(GroupId),
    /// A group that is about to start here.
    Start(GroupId),
    /// A group that is about to stop here.
    Stop(GroupId),
}

impl Subject {
    #[must_use]
    pub fn group(&self) -> Option<&GroupId> {
        match self {
            Subject::Node | Subject::Files => None,
            Subject::Group(id) | Subject::Owned(id) | Subject::Start(id) | Subject::Stop(id) => {
                Some(id)
            }
        }
    }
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
    /// New health checks of what runs here. Each has to pass once.
    pub health_checks: Vec<(ResourceId, Arc<Check>)>,
    /// The groups whose set-up is compared with this machine.
    pub setup_of: SortedSet<GroupId>,
    /// What other checks of this node have found against a start. A precheck reports these too.
    pub known_faults: Vec<ReadinessFault>,
}

/// The result of one check. The default is a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    pub faults: Vec<ReadinessFault>,
    /// The resources that could not be checked completely, each with the reason.
    pub unverified: SortedMap<ResourceId, String>,
    /// The resources whose `status` has said that they run.
    pub running: Vec<ResourceId>,
    /// The resources whose `status` has failed or timed out.
    pub unclear: Vec<ResourceId>,
    pub files: FileDigests,
    /// What would make a stop fail.
    pub in_use: Option<String>,
    /// Only the check of the node has these. For a standby they are among the `faults`.
    pub setup: Vec<SetupFault>,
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
    /// All certificates of this node's health checks that expire soon.
    Certificates(SortedSet<ExpiringCertificate>),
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
            health_checks: Vec::new(),
            setup_of: SortedSet::new(),
            known_faults: Vec::new(),
        }
    }

    /// Has the agents compare this node's users with the owners of the data.
    pub(crate) fn expect_data_owners(&mut self, owners: &SortedMap<ResourceId, String>) {
        self.data_owners.clone_from(owners);
        for it in &mut self.resources {
            it.absent.data_owners = owners.get(&it.spec.id).cloned().unwrap_or_default();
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
        // The server of a managed service is meant to run on its standbys, so it is no second copy.
        let service = cluster.managed_by(&group.id);
        order.word.roles = service
            .map(|service| RoleOrder { peers: cluster.peers_of(service), ..RoleOrder::default() });
        order.resources = resource_orders(cluster, group, &[]);
        for it in &mut order.resources {
            it.may_run = group.may_run_on(node);
            it.validate &= it.may_run;
            // Skip resources that the executor already polls on every node. Always probe a disk:
            // the executor would not notice a mount at another path.
            it.probe = (probes || it.spec.disk_mount().is_some())
                && service.is_none()
                && !it.spec.observe_everywhere
                && !it.spec.is_hook();
        }

        let commands = service_commands(cluster, group, node)
            .map(|it| ResourceOrder { may_run: group.may_run_on(node), ..ResourceOrder::new(&it) });
        order.resources.extend(commands);
        if group.may_run_on(node) {
            order.setup_of.insert(group.id.clone());
        }
        order
    }
}

/// The `validate` commands of a group's resources, and its [`service_commands`].
pub(crate) fn validate_commands<'a>(
    cluster: &'a Cluster,
    group: &'a Group,
    node: &'a NodeId,
) -> impl Iterator<Item = Resource> {
    let own = group.resources.iter().filter_map(|resource| resource.validator());
    own.chain(service_commands(cluster, group, node))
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
        .filter(|service| service.may_run_on(node))
        .filter_map(|service| Some((service.id.as_str(), service.resources.first()?.validator()?)));
    let followed = cluster.services.iter().filter(|service| {
        group.follow.as_ref().is_some_and(|it| it.service == service.id)
            && service.is_observed_on(node)
    });
    let followed = followed.filter_map(|it| Some((it.id.as_str(), it.server().validator()?)));
    needed.chain(followed).map(|(name, command)| Resource { id: ResourceId::new(name), ..command })
}
