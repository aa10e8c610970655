//! A resource: one thing that an agent starts, stops and checks.

use super::Check;
use crate::types::hashing::hash_by;
use crate::types::id::ResourceId;
use crate::types::time::Span;
use crm_collections::SortedMap;
use crm_metadata::{Claim, ClaimKind};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The built-in agent that runs a `validate` command.
const VALIDATOR: &str = "validate-command";

/// One step of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resource {
    pub id: ResourceId,
    pub agent: AgentRef,
    pub params: SortedMap<String, String>,
    /// Positional arguments, for `heartbeat:` and `lsb:` only.
    pub args: Vec<String>,
    pub timeouts: Timeouts,
    /// Time between two polls of `status`. Events trigger further checks.
    pub interval: Span,
    /// No `interval` is configured, so polls may be rarer while watches report every failure. This
    /// is not stored in the record.
    #[serde(skip)]
    pub may_rest: bool,
    /// Its health check. This is not stored in the record: a resource that the configuration has
    /// dropped is only stopped.
    #[serde(skip)]
    pub check: Option<Arc<Check>>,
    /// These are not stored in the record either.
    #[serde(skip)]
    pub options: ResourceOptions,
    pub on_fail: OnFail,
    /// Two copies do no harm to data: declared by the agent or in the configuration.
    pub stateless: bool,
    /// `status` also runs on nodes that do not run the group, to find out which of them could.
    pub observe_everywhere: bool,
    /// The claims that follow from committed meta-data. Use [`Resource::claims`], which also
    /// covers agents without them.
    #[serde(default)]
    pub described_claims: Vec<Claim>,
}

/// Settings that a resource does not need once the configuration has dropped it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceOptions {
    /// A shell command that tests the server's configuration.
    pub validate: Option<String>,
    /// The timeout is configured, so a systemd unit's own does not extend it.
    pub fixed_start_timeout: bool,
    pub fixed_stop_timeout: bool,
    /// The configuration shortens the timeout of `status`, which then also limits a silence.
    pub short_status_timeout: bool,
    /// It is the server of a managed service.
    pub is_managed: bool,
}

/// How long each action may take before it is killed and counts as failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeouts {
    pub start: Span,
    pub stop: Span,
    pub status: Span,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts { start: Span::secs(60), stop: Span::secs(60), status: Span::secs(20) }
    }
}

/// The reaction to a failure that `status` confirms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnFail {
    /// Restart in place up to the group's limit, then move.
    Restart,
    /// Move at once.
    Move,
    /// Report only.
    Ignore,
    /// Leave everything as it is and wait for the operator.
    Block,
}

/// The agent of a resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AgentRef {
    pub class: AgentClass,
    pub name: String,
}

impl AgentRef {
    /// The built-in agent that runs a managed service in place of this OCF agent.
    #[must_use]
    pub fn built_in_replacement(&self) -> Option<&'static str> {
        match (&self.class, self.name.as_str()) {
            (AgentClass::Ocf { .. }, "mysql") => Some("ocf-mysql"),
            (AgentClass::Ocf { .. }, "redis") => Some("ocf-redis"),
            _ => None,
        }
    }
}

/// The families of agents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AgentClass {
    /// Built in, or added to the agents' directory; written by its bare name.
    Own,
    /// `ocf:PROVIDER:NAME`.
    Ocf { provider: String },
    /// `systemd:UNIT`.
    Systemd,
    /// `lsb:SCRIPT`.
    Lsb,
    /// `heartbeat:SCRIPT`: resource.d, positional arguments, status judged by its output.
    Heartbeat,
}

impl fmt::Display for AgentRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.class {
            AgentClass::Own => f.write_str(&self.name),
            AgentClass::Ocf { provider } => write!(f, "ocf:{provider}:{}", self.name),
            AgentClass::Systemd => write!(f, "systemd:{}", self.name),
            AgentClass::Lsb => write!(f, "lsb:{}", self.name),
            AgentClass::Heartbeat => write!(f, "heartbeat:{}", self.name),
        }
    }
}

impl Resource {
    /// Whether nodes have copies of its data. A node without a copy that is known to be good does
    /// not run it.
    #[must_use]
    pub fn has_copies(&self) -> bool {
        self.observe_everywhere && !self.stateless
    }

    /// Whether it has no data and its agent knows where it could run. What depends on such a
    /// resource works again as soon as it is back, so it is repaired in place.
    #[must_use]
    pub fn is_like_an_address(&self) -> bool {
        self.observe_everywhere && self.stateless
    }

    /// Whether clients reach the node through it, so that it does harm on a second node.
    pub(crate) fn attracts_clients(&self) -> bool {
        self.is_like_an_address() || self.claims_a(ClaimKind::Address)
    }

    /// A script or a unit may create any network interface, and another agent one that it names.
    pub(crate) fn may_create_interface(&self, name: &str) -> bool {
        self.agent.class != AgentClass::Own
            || (!self.is_like_an_address() && self.params.values().any(|it| it.contains(name)))
    }

    /// Whether systemd may run it. An init script is replaced by the unit of the same name.
    #[must_use]
    pub fn may_be_unit(&self) -> bool {
        matches!(self.agent.class, AgentClass::Systemd | AgentClass::Lsb | AgentClass::Heartbeat)
    }

    /// A resource whose agent runs this one's `validate` command, whatever the action.
    #[must_use]
    pub fn validator(&self) -> Option<Resource> {
        Some(Resource {
            params: [("command".to_owned(), self.options.validate.clone()?)].into(),
            agent: AgentRef { class: AgentClass::Own, name: VALIDATOR.to_owned() },
            args: Vec::new(),
            observe_everywhere: false,
            described_claims: Vec::new(),
            options: ResourceOptions::default(),
            ..self.clone()
        })
    }

    /// Whether it runs the `after_start` and `before_stop` of its group.
    #[must_use]
    pub fn is_hook(&self) -> bool {
        self.agent.class == AgentClass::Own && self.agent.name == "hook"
    }

    /// Whether its agent needs the names of the group and the resource to find what it has started.
    /// The agent contract allows that, so only these are known not to.
    #[must_use]
    pub fn depends_on_name(&self) -> bool {
        match self.agent.class {
            AgentClass::Systemd | AgentClass::Lsb | AgentClass::Heartbeat => false,
            AgentClass::Own => self.agent.name != "vip",
            AgentClass::Ocf { .. } => true,
        }
    }

    /// Whether two definitions mean the same running thing: no restart is needed between them.
    #[must_use]
    pub fn is_same_thing(&self, other: &Resource) -> bool {
        self.id == other.id && self.acts_alike(other)
    }

    /// Whether two definitions, whatever their names, act on the same thing: the same address,
    /// mount or program.
    #[must_use]
    pub fn acts_alike(&self, other: &Resource) -> bool {
        self.agent == other.agent && self.params == other.params && self.args == other.args
    }
}

hash_by!(Resource: id;
    without agent params args timeouts interval may_rest check options on_fail stateless
    observe_everywhere described_claims);
