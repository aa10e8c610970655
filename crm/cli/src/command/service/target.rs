//! The service that a command is about, and the connection over which the command asks for it.

use crate::args::{Consent, NodePaths};
use crate::daemon_client::Session;
use crate::output::Failure;
use crate::steps::confirm::agreed;
use crm_api::Exit;
use crm_core::data::command::{Command, ServiceStep};
use crm_core::data::status::{ManagedStatus, ServiceStatus};
use crm_core::model::{Cluster, Service};
use crm_core::types::id::{GroupId, NodeId};
use std::io::IsTerminal;

pub(super) struct Subject {
    pub(super) session: Session,
    pub(super) cluster: Cluster,
    pub(super) service: Service,
    /// The node on which the command runs.
    pub(super) own: NodeId,
    place: NodePaths,
}

impl Subject {
    pub(super) fn open(place: &NodePaths, name: &str) -> Result<Subject, Failure> {
        let mut session = Session::open(place)?;
        let (Some(text), Some(own)) = (session.config()?, session.status()?.node) else {
            let reason = "this node has no configuration yet";
            return Err(Failure::new(
                Exit::NoQuorum,
                reason,
                "it has not joined a cluster; see `crm join --help`",
            ));
        };
        let cluster = crm_config::parse_for_core(&text).map_err(Failure::failed)?;
        let Some(service) = cluster.managed_by(&GroupId::new(name)).cloned() else {
            let names: Vec<&str> = cluster.managed().map(|service| service.id.as_str()).collect();
            let hint = match names.is_empty() {
                true => "add one under `services:` with an agent that has roles, then `crm apply`"
                    .to_owned(),
                false => format!("managed services: {}", names.join(", ")),
            };
            return Err(Failure::refused(format!("there is no managed service {name}"), hint));
        };
        Ok(Subject { session, cluster, service, own, place: place.clone() })
    }

    pub(super) fn reconnect(&mut self) -> Result<(), Failure> {
        self.session = Session::open(&self.place)?;
        self.session.status().map(drop)
    }

    pub(super) fn status(&mut self) -> Result<ServiceStatus, Failure> {
        let (id, all) = (&self.service.id, self.session.status()?.services);
        let found = all.into_iter().find(|service| service.id == *id && service.managed.is_some());
        found.ok_or_else(|| {
            Failure::refused(
                format!("the coordinator does not manage service {id}"),
                "upgrade every node first",
            )
        })
    }

    pub(super) fn managed(&mut self) -> Result<ManagedStatus, Failure> {
        Ok(self.status()?.managed.unwrap_or_default())
    }

    pub(super) fn stale_mark(&mut self, node: &NodeId) -> Result<Option<String>, Failure> {
        let (status, id) = (self.session.status()?, self.service.id.as_str());
        let group = status.groups.iter().find(|group| group.id.as_str() == id);
        Ok(group.and_then(|group| group.stale_marks.get(node)).cloned())
    }

    /// Resolves a node name given by the operator, which must belong to the service.
    pub(super) fn node(&mut self, said: &str) -> Result<NodeId, Failure> {
        let node = self.session.node(said)?;
        if self.service.nodes.contains(&node) {
            return Ok(node);
        }
        let names: Vec<&str> = self.service.nodes.iter().map(NodeId::as_str).collect();
        let reason = format!("service {} has no node {said}", self.service.id);
        Err(Failure::refused(reason, format!("its nodes: {}", names.join(", "))))
    }

    /// Fails if the agent has no way to replace a node's data.
    pub(super) fn require_copying(&mut self) -> Result<(), Failure> {
        if crm_api::replication::can_copy(&self.managed()?) {
            return Ok(());
        }
        let Service { id, agent, .. } = &self.service;
        Err(Failure::refused(
            format!("the agent {agent} cannot set data aside and take a new copy"),
            format!(
                "`crm standby NODE` and `crm online NODE` restart a standby; `crm service promote {id} NODE` chooses the primary of a stopped service"
            ),
        ))
    }

    pub(super) fn change(&mut self, node: &NodeId, step: ServiceStep) -> Result<String, Failure> {
        self.session.change(Command::Service {
            group: self.service.group_id(),
            node: node.clone(),
            step,
        })
    }
}

/// Fails unless the operator confirms.
pub(super) fn agree(consent: Consent, text: &str) -> Result<(), Failure> {
    let asks = !consent.yes && std::io::stdin().is_terminal();
    if consent.yes || (asks && agreed(text)?) {
        return Ok(());
    }
    Err(Failure::refused("this step needs your consent", "answer yes, or add `--yes`"))
}
