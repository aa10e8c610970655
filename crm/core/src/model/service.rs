//! A service with roles: an agent that runs on several nodes and holds a role on each.

use super::{AgentClass, AgentRef, Check, OnFail, Resource, RolePolicy, ServerSettings, Timeouts};
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Span;
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The name of the one resource in the group of a managed service.
pub const SERVER: &str = "server";
/// How far a standby may lag if the configuration does not say.
const MAX_LAG: u64 = 16 << 20;
const MAX_LAG_AGE: Span = Span::secs(30);

/// A PostgreSQL pair, a Data Guard pair, a DRBD resource seen as roles.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub id: ServiceId,
    pub agent: AgentRef,
    pub params: SortedMap<String, String>,
    /// Where it may run; all nodes if empty. A managed service always lists them.
    pub nodes: Vec<NodeId>,
    pub kind: ServiceKind,
    /// The hook that runs on a node whose primary is stale.
    pub on_stale: Option<Resource>,
    pub timeouts: Timeouts,
    pub interval: Span,
    /// A candidate for promotion may lag this far behind, in bytes.
    pub max_lag_bytes: Option<u64>,
    /// ... and in time.
    pub max_lag_age: Option<Span>,
    /// Maps the agent's answers and exit codes to roles, where the answer is not the role's name.
    pub roles: SortedMap<String, String>,
    /// Consecutive checks that must report a new role before it counts.
    pub rise: u32,
    /// Consecutive checks that must not report the role before it is lost.
    pub fall: u32,
    /// `fall` is configured, so it also counts the checks that get no answer.
    #[serde(skip)]
    pub fixed_fall: bool,
    /// See [`super::ResourceOptions::short_status_timeout`].
    #[serde(skip)]
    pub short_status_timeout: bool,
    /// Its agent is an OCF agent, or its meta-data say so.
    #[serde(skip)]
    pub ranks_by_score: bool,
    pub sync: SyncMode,
    #[serde(default)]
    pub policy: RolePolicy,
    /// The daemon keeps the agent's `events` action running.
    #[serde(default)]
    pub has_events: bool,
    /// Its health check. Of a managed service only the primary is checked.
    #[serde(default)]
    pub check: Option<Arc<Check>>,
    /// A shell command that tests the configuration of its server.
    #[serde(skip)]
    pub validate: Option<String>,
    #[serde(default)]
    pub settings: Arc<ServerSettings>,
}

impl Service {
    /// Whether the cluster chooses its primary. An OCF agent cannot make commits wait, so the
    /// configuration has to accept their loss.
    #[must_use]
    pub fn is_managed(&self) -> bool {
        self.kind == ServiceKind::Managed
            && (self.agent.class == AgentClass::Own || self.is_ocf() && self.sync == SyncMode::Off)
    }

    #[must_use]
    pub fn is_ocf(&self) -> bool {
        matches!(self.agent.class, AgentClass::Ocf { .. })
    }

    /// Whether an OCF agent runs it, which reports nothing about the replication.
    #[must_use]
    pub fn runs_ocf_agent(&self) -> bool {
        self.is_ocf() && self.agent.built_in_replacement().is_none()
    }

    /// Whether the successor of a stopped primary must have all of its log. MariaDB acknowledges
    /// waiting commits when it is shut down, so there this holds with `sync` too.
    pub(crate) fn checks_final_position(&self) -> bool {
        self.sync == SyncMode::Off || self.ranks_by_score
    }

    /// The group that stands for the primary of a managed service.
    #[must_use]
    pub fn group_id(&self) -> GroupId {
        GroupId::new(self.id.as_str())
    }

    /// The one resource of that group.
    #[must_use]
    pub fn server(&self) -> Resource {
        // A promotion is quicker than a recovery, but without `sync` it can lose commits. A
        // server with a score may lose more in a recovery, as Redis does.
        let recovers = self.sync == SyncMode::Off && !self.ranks_by_score;
        Resource {
            id: SERVER.into(),
            agent: self.agent.clone(),
            params: self.params.clone(),
            args: Vec::new(),
            timeouts: self.timeouts,
            interval: self.interval,
            may_rest: false,
            options: super::ResourceOptions {
                validate: self.validate.clone(),
                short_status_timeout: self.short_status_timeout,
                is_managed: self.is_managed(),
                ..Default::default()
            },
            check: self.check.clone(),
            described_claims: Vec::new(),
            on_fail: if recovers { OnFail::Restart } else { OnFail::Move },
            stateless: false,
            observe_everywhere: false,
        }
    }

    /// How far a standby may lag, in bytes and in time.
    #[must_use]
    pub fn lag_limits(&self) -> (u64, Span) {
        (self.max_lag_bytes.unwrap_or(MAX_LAG), self.max_lag_age.unwrap_or(MAX_LAG_AGE))
    }

    /// Whether this node reports a role of the service once it has checked it.
    #[must_use]
    pub fn tells_role_on(&self, node: &NodeId) -> bool {
        self.is_observed_on(node) || (self.is_managed() && self.nodes.contains(node))
    }

    /// Whether this node is asked for its role.
    #[must_use]
    pub fn is_observed_on(&self, node: &NodeId) -> bool {
        self.kind == ServiceKind::Observed && (self.nodes.is_empty() || self.nodes.contains(node))
    }
}

/// The party that decides which node holds which role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServiceKind {
    /// The cluster promotes and demotes.
    Managed,
    /// Something else does. The cluster reports the role and lets addresses follow it.
    Observed,
}

/// When the primary of a managed service acknowledges a commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SyncMode {
    /// When every standby that is in sync has it. Without such a standby the primary goes on alone.
    #[default]
    On,
    /// Only when a standby has it. Without a standby commits wait.
    Required,
    /// At once. A failover can lose writes that the standby did not have yet.
    Off,
}

impl SyncMode {
    /// As `cluster.yaml` spells it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            SyncMode::On => "on",
            SyncMode::Required => "required",
            SyncMode::Off => "off",
        }
    }
}
