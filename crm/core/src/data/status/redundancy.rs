//! Full redundancy: any one node could be lost now. `crm reboot` and `crm online --wait` wait for
//! it.

use super::reason::Obstacle;
use super::{GroupStatus, NeedState, NodeState, NodeStatus, ServiceStatus, Status};
use crate::data::data_report::PeerCopy;
use crate::data::packet::GroupPhase;
use crate::data::readiness::Readiness;
use crate::data::replication::SyncState;
use crate::model::SyncMode;
use crate::types::id::{GroupId, NodeId};

impl Status {
    /// The first thing that is missing. Only the groups that `should_run` count. Of a node in
    /// standby, only the vote and the replicated disks count.
    pub fn missing_redundancy(&self, should_run: impl Fn(&GroupId) -> bool) -> Option<String> {
        Redundancy { status: self, spared: None }.missing(&should_run)
    }

    /// The one of these nodes that can be rebooted now. The node's own faults do not count, because
    /// the other nodes have to serve. If the list is empty, the faults of all nodes count.
    ///
    /// # Errors
    ///
    /// No node can be spared yet. The error says what is missing.
    pub fn next_to_reboot(
        &self,
        nodes: &[NodeId],
        should_run: impl Fn(&GroupId) -> bool,
    ) -> Result<Option<NodeId>, String> {
        let missing_without = |spared| Redundancy { status: self, spared }.missing(&should_run);
        let spared = nodes.iter().filter(|node| missing_without(Some(node)).is_none());
        match spared.min_by_key(|node| self.reboot_rank(node)) {
            Some(node) => Ok(Some(node.clone())),
            None => missing_without(None).map_or(Ok(None), Err),
        }
    }

    /// The node with the lowest rank is rebooted first: the fewest primaries, and then the fewest
    /// groups.
    #[must_use]
    pub fn reboot_rank(&self, node: &NodeId) -> (usize, usize) {
        let ledgers = self.services.iter().filter_map(|it| it.managed.as_ref()?.ledger.as_ref());
        let groups = self.groups.iter().filter(|it| it.owner.as_ref() == Some(node));
        (ledgers.filter(|it| it.primary == *node).count(), groups.count())
    }
}

#[derive(Clone, Copy)]
struct Redundancy<'a> {
    status: &'a Status,
    /// The node that is about to be rebooted.
    spared: Option<&'a NodeId>,
}

impl Redundancy<'_> {
    fn missing(self, should_run: &impl Fn(&GroupId) -> bool) -> Option<String> {
        let status = self.status;
        if !status.complete {
            return Some("there is no coordinator".to_owned());
        }
        let members = status.nodes.iter().chain(&status.witness).filter_map(missing_vote);

        let groups = status.groups.iter().filter(|group| should_run(&group.id));
        let groups =
            groups.filter_map(|it| self.missing_copy(it).or_else(|| self.missing_standby(it)));

        let is_wanted =
            |it: &&ServiceStatus| it.managed.is_none() || should_run(&it.id.as_str().into());
        let services = status.services.iter().filter(is_wanted);
        let services = services.filter_map(|service| self.missing_replica(service));
        members.chain(groups).chain(services).next().or_else(|| self.missing_need())
    }

    fn is_in_use(self, node: &NodeId) -> bool {
        let mut nodes = self.status.nodes.iter();
        self.spared != Some(node) && nodes.any(|it| it.id == *node && !it.standby)
    }

    fn missing_copy(self, group: &GroupStatus) -> Option<String> {
        let of_owner = group.owner.as_ref().and_then(|it| group.data.get(it));
        let peers = of_owner.into_iter().flat_map(|data| &data.peers);
        let behind = peers.filter(|(_, copy)| **copy != PeerCopy::Current).map(|(node, _)| node);
        let incomplete = group.data.iter().filter(|(_, data)| data.incomplete).map(|it| it.0);

        // A node that may not run the group need not have a copy.
        let node = group.stale_marks.keys().chain(behind).chain(incomplete).find(|node| {
            group.owner.as_ref() == Some(node)
                || (group.readiness.contains_key(*node) && self.spared != Some(node))
        })?;
        Some(format!("the copy of {} on {node} is not in sync", group.id))
    }

    fn missing_standby(self, group: &GroupStatus) -> Option<String> {
        let id = &group.id;
        let fails_check = group.check_fault.as_ref().is_some_and(|it| it.health.is_failing());
        if group.phase != GroupPhase::Running
            || group.ending
            || group.frozen.is_some()
            || fails_check
        {
            return Some(format!("group {id} is not served"));
        }
        if group.change_waits {
            return Some(format!("the new definition of {id} does not start"));
        }

        let mut standbys = group.readiness.iter().filter(|(node, _)| self.is_in_use(node));
        standbys.find_map(|(node, readiness)| match readiness {
            Readiness::Pending => Some(format!("node {node} has not checked {id} yet")),
            Readiness::NotReady { faults } => {
                Some(format!("node {node} is not ready for {id}: {}", faults.first()?))
            }
            // Whether a replica is eligible is a question of its service.
            _ if self.status.services.iter().any(|it| it.id.as_str() == id.as_str()) => None,
            _ => {
                let verdict = group.verdicts.iter().find(|it| it.node == *node)?;
                let obstacle = &verdict.exclusion.as_ref()?.obstacle;
                let is_intended = matches!(
                    obstacle,
                    Obstacle::NotPreferred { .. }
                        | Obstacle::OtherRole { .. }
                        | Obstacle::NoRole { .. }
                        | Obstacle::Colocation
                        | Obstacle::ServiceNotHere { .. }
                );
                (!is_intended).then(|| format!("for group {id}, node {node} {obstacle}"))
            }
        })
    }

    fn missing_replica(self, service: &ServiceStatus) -> Option<String> {
        let id = &service.id;
        let Some(managed) = &service.managed else {
            let mut nodes = service.answers.keys().filter(|node| self.spared != Some(node));
            let node = nodes.find(|node| !service.roles.contains_key(*node))?;
            return Some(format!("service {id} has no role on {node}"));
        };
        let ledger = managed.ledger.as_ref()?;
        let standing = |node: &NodeId| ledger.standbys.get(node).map(|it| it.standing);
        let has_synchronous =
            managed.nodes.iter().any(|it| standing(it) == Some(SyncState::InSync));
        let is_current = |node: &NodeId| {
            let may_lag = managed.sync == SyncMode::Off || managed.asynchronous.contains(node);
            let is_counted = match standing(node) {
                Some(SyncState::Joining) => false,
                Some(_) => has_synchronous || may_lag,
                None => has_synchronous || managed.never_promote.contains(node),
            };
            is_counted && managed.copies.get(node).is_some_and(|it| it.streams)
        };
        let mut standbys =
            managed.nodes.iter().filter(|it| **it != ledger.primary && self.is_in_use(it));
        standbys
            .find(|it| !is_current(it))
            .map(|node| format!("the standby of {id} on {node} is not in sync"))
    }

    fn missing_need(self) -> Option<String> {
        let checks = self.status.checks.iter().filter(|it| !it.needed_by.is_empty());
        let services = self.status.everywhere.iter().filter(|it| !it.stopped_by_operator);
        checks.chain(services).find_map(|need| {
            let (node, _) = need
                .nodes
                .iter()
                .find(|(node, it)| it.state != NeedState::Healthy && self.is_in_use(node))?;
            Some(format!("{} is not healthy on {node}", need.name))
        })
    }
}

fn missing_vote(node: &NodeStatus) -> Option<String> {
    if node.state != NodeState::Online || node.leaving {
        return Some(format!("{} is not online", node.id));
    }
    (!node.voter && !node.never_votes).then(|| format!("{} has no vote yet", node.id))
}
