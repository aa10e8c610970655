//! The role information that the daemon passes to the agent of a replicated service.

use crm_collections::SortedMap;

use super::{Context, Failure};

/// The variable in which a service's agent finds its daemon's control socket.
pub const DAEMON_SOCKET: &str = "CRM_ROLE_DAEMON";

/// From `CRM_ROLE_PRIMARY` and related variables. Without them, the agent runs a standalone server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Roles {
    /// The node that is the primary.
    pub(crate) primary: Option<String>,
    /// The identifier that all copies of the service's database share.
    pub(crate) system: Option<String>,
    /// The text that the primary's agent has published for its standbys.
    pub(crate) published: Option<String>,
    /// Every node of the service as `NODE=ADDRESS`. The daemon sets it in each call for a managed service.
    pub(crate) peers: Option<String>,
    /// The addresses at which clients expect the primary itself.
    pub(crate) addresses: Vec<std::net::IpAddr>,
    /// A standby is not in sync yet, so `sync` has to prove that commits wait for it.
    pub(crate) joining: bool,
    /// The choice of a primary waits for this status check.
    pub(crate) urgent: bool,
    /// Identifies an operator's request for a new copy on this node.
    pub(crate) renew: Option<String>,
    /// The nodes for which the primary's commits wait.
    pub(crate) sync: Vec<String>,
    /// The confirmation of any one standby is enough.
    pub(crate) sync_any: bool,
    /// Commits wait for a standby even right after a promotion.
    pub(crate) sync_required: bool,
    /// The name under which each node's standby connects, if the cluster has assigned one.
    pub(crate) names: SortedMap<String, String>,
    /// `settings` of the service, by their lower-case names.
    pub(crate) settings: SortedMap<String, String>,
    /// `hba` of the service, one rule a line.
    pub(crate) hba: Option<String>,
    /// The control socket of the daemon that has made the call.
    pub(crate) daemon_socket: Option<String>,
}

impl Roles {
    pub(crate) fn read(variable: impl Fn(&str) -> Option<String>) -> Roles {
        let given = |name: &str| variable(name).filter(|text| !text.is_empty());
        let sync = given("CRM_ROLE_SYNC").unwrap_or_default();
        let names = given("CRM_ROLE_NAMES").unwrap_or_default();
        let names = names.split_whitespace().filter_map(|word| word.split_once('='));
        let settings = given("CRM_ROLE_SETTINGS").unwrap_or_default();
        let settings = settings.lines().filter_map(|line| line.split_once('='));
        let addresses = given("CRM_ROLE_ADDRESSES").unwrap_or_default();
        Roles {
            addresses: addresses.split_whitespace().flat_map(str::parse).collect(),
            settings: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            daemon_socket: given(DAEMON_SOCKET),
            hba: given("CRM_ROLE_HBA"),
            names: names.map(|(node, name)| (node.to_owned(), name.to_owned())).collect(),
            primary: given("CRM_ROLE_PRIMARY"),
            system: given("CRM_ROLE_SYSTEM"),
            published: given("CRM_ROLE_PUBLISHED"),
            peers: given("CRM_ROLE_PEERS"),
            joining: given("CRM_ROLE_JOINING").is_some(),
            urgent: given("CRM_ROLE_URGENT").is_some(),
            sync_required: given("CRM_ROLE_SYNC_REQUIRED").is_some(),
            sync_any: given("CRM_ROLE_SYNC_ANY").is_some(),
            renew: given("CRM_ROLE_RENEW"),
            sync: sync.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect(),
        }
    }

    /// Each node of the service with the address of its first link.
    pub(crate) fn links(&self) -> impl Iterator<Item = (&str, &str)> {
        let peers = self.peers.as_deref().unwrap_or_default();
        peers.split_whitespace().filter_map(|peer| peer.split_once('='))
    }

    pub(crate) fn link_of(&self, node: &str) -> Result<&str, Failure> {
        let link = self.links().find(|(name, _)| *name == node).map(|(_, link)| link);
        link.ok_or_else(|| Failure::configured(format!("node {node} does not run this service")))
    }
}

impl Context {
    /// Whether the cluster has named this node as the primary.
    pub(crate) fn is_primary(&self) -> bool {
        self.roles.primary.as_ref() == Some(&self.node)
    }

    /// The primary of a managed service, if that is another node.
    pub(crate) fn other_primary(&self) -> Option<&str> {
        self.roles.primary.as_deref().filter(|_| !self.is_primary())
    }
}
