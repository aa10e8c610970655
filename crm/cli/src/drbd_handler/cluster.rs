//! The handlers' access to the cluster: reads its state and commits commands, with retries.

use super::Call;
use crm_api::{Client, Reply, Request};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::status::{GroupStatus, Status};
use crm_core::model::{Cluster, Resource};
use crm_core::types::id::{GroupId, NodeId};
use crm_daemon::setup_checks::drbd_host::promoted_by;
use crm_text::called;
use std::time::{Duration, Instant};

/// First and longest delay between retries; the delay doubles each time.
const RETRY_FIRST: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(1);

/// Why nothing was committed.
#[derive(Debug)]
pub(super) enum HandlerError {
    /// A retry may succeed.
    Transient(String),
    /// A retry would not help.
    Permanent(String),
}

/// The cluster as this node's daemon shows it.
pub(super) struct ClusterView {
    pub(super) me: NodeId,
    pub(super) group: GroupId,
    /// The DRBD resources that the group promotes.
    pub(super) copies: Vec<String>,
    pub(super) status: Status,
    nodes: Vec<NodeId>,
}

impl ClusterView {
    pub(super) fn group(&self) -> Option<&GroupStatus> {
        self.status.groups.iter().find(|group| group.id == self.group)
    }

    /// The node that DRBD means by a host name.
    pub(super) fn node(&self, host: &str) -> Result<NodeId, HandlerError> {
        let names = || self.nodes.iter().map(NodeId::as_str);
        called(names(), host).map(NodeId::new).ok_or_else(|| {
            let names: Vec<&str> = names().collect();
            HandlerError::Permanent(format!(
                "DRBD names the peer {host}, but the cluster's nodes are {}",
                names.join(", ")
            ))
        })
    }

    /// The resource with its peers keyed by node name. A peer that is not a node keeps its host
    /// name.
    pub(super) fn by_node(&self, resource: &crm_drbd::Resource) -> crm_drbd::Resource {
        let mut resource = resource.clone();
        let peers = std::mem::take(&mut resource.peers).into_iter();
        let named = |host: String| self.node(&host).map_or(host, |node| node.to_string());
        resource.peers = peers.map(|(host, peer)| (named(host), peer)).collect();
        resource
    }
}

/// Retries until success, a permanent error or the timeout.
pub(super) fn retry<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<T, HandlerError>,
) -> Result<T, String> {
    let until = Instant::now() + timeout;
    let mut pause = RETRY_FIRST;
    loop {
        match attempt() {
            Ok(done) => return Ok(done),
            Err(HandlerError::Permanent(reason)) => return Err(reason),
            Err(HandlerError::Transient(reason)) if Instant::now() + pause > until => {
                return Err(reason);
            }
            Err(HandlerError::Transient(_)) => {
                std::thread::sleep(pause);
                pause = (pause * 2).min(RETRY_MAX);
            }
        }
    }
}

/// Connects to the daemon and reads the state of `group`, or else of the group that promotes this
/// call's resource.
pub(super) fn connect(
    call: &Call,
    group: Option<GroupId>,
) -> Result<(Client, ClusterView), HandlerError> {
    let mut client = open(call)?;
    let status = match ask(&mut client, Request::Status)? {
        Reply::Status(status) => *status,
        _ => return Err(HandlerError::Transient("the daemon sent no status".to_owned())),
    };
    let text = match ask(&mut client, Request::Config)? {
        Reply::Config(report) => report.committed(),
        _ => None,
    };
    let cluster = text
        .and_then(|text| crm_config::parse(&text).ok())
        .ok_or_else(|| HandlerError::Transient("the daemon has no configuration".to_owned()))?;
    let group = group.or_else(|| group_of(&cluster, &call.resource)).ok_or_else(|| {
        HandlerError::Permanent(format!("no group of the cluster promotes {}", call.resource))
    })?;
    let nodes = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    let promoted = cluster.group(&group).into_iter().flat_map(|group| &group.resources);
    let copies = promoted.filter_map(promoted_by).cloned().collect();
    let me = status.node.clone();
    let me = me.ok_or_else(|| {
        HandlerError::Transient("the daemon does not know its name yet".to_owned())
    })?;
    Ok((client, ClusterView { me, group, copies, status, nodes }))
}

/// Whether the daemon is still ending its predecessor's calls. Until then it has logged no event,
/// and answers only requests for events.
pub(super) fn is_daemon_starting(call: &Call) -> Result<bool, HandlerError> {
    let first = ask(&mut open(call)?, Request::Events { since: None, follow: false })?;
    Ok(matches!(first, Reply::End))
}

fn open(call: &Call) -> Result<Client, HandlerError> {
    Client::connect(&call.socket).map_err(|error| HandlerError::Transient(error.to_string()))
}

/// The DRBD resources that a group promotes, according to the configuration `text`.
pub(crate) fn copies_of(text: &str, group: &GroupId) -> Vec<String> {
    let cluster = crm_config::parse(text).ok();
    let group = cluster.as_ref().and_then(|cluster| cluster.group(group));
    group.into_iter().flat_map(|group| &group.resources).filter_map(promoted_by).cloned().collect()
}

/// The group that promotes a DRBD resource.
fn group_of(cluster: &Cluster, resource: &str) -> Option<GroupId> {
    let promotes = |one: &Resource| promoted_by(one).is_some_and(|name| name == resource);
    let group = cluster.groups.iter().find(|group| group.resources.iter().any(promotes))?;
    Some(group.id.clone())
}

/// Succeeds only once the command is committed.
pub(super) fn commit(client: &mut Client, command: Command) -> Result<String, HandlerError> {
    match ask(client, Request::Command(Box::new(command)))? {
        Reply::Outcome(Outcome::Done { message, .. }) => Ok(message),
        Reply::Outcome(Outcome::Refused { reason, hint }) => {
            Err(HandlerError::Permanent(format!("{reason}; {hint}")))
        }
        Reply::Outcome(Outcome::NoQuorum { reason } | Outcome::Unknown { reason }) => {
            Err(HandlerError::Transient(reason))
        }
        _ => Err(HandlerError::Transient("the daemon sent an unexpected reply".to_owned())),
    }
}

fn ask(client: &mut Client, request: Request) -> Result<Reply, HandlerError> {
    client.request(request).map_err(|error| HandlerError::Transient(error.to_string()))
}
