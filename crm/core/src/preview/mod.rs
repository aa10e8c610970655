//! The surroundings of a dry run (`node/dry_run.rs`), and its result.
//!
//! A copy of the coordinator makes the decisions. Only the nodes are models, which carry out each
//! record at once and without a failure.

mod ideal_agents;
mod ideal_database;
mod ideal_node;
mod reported_state;
mod summary;

use crate::data::packet::{GroupPhase, Report};
use crate::data::record::Record;
use crate::model::Cluster;
use crate::planning::Planner;
use crate::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap, SortedSet};
use ideal_node::IdealNode;
use reported_state::with_unseen_edits;
use std::sync::Arc;

/// The reachable nodes, and what they have done since the dry run began.
pub(crate) struct IdealCluster {
    nodes: SortedMap<NodeId, IdealNode>,
    first_config: Arc<Cluster>,
    first_record: Record,
    /// The groups that were waiting to move or restart before the dry run.
    first_deferred: SortedSet<GroupId>,
    /// Where each group ran at the beginning.
    first_places: SortedMap<GroupId, NodeId>,
    log: Log,
}

#[derive(Default)]
struct Log {
    groups: Vec<Step>,
    services: Vec<Step>,
    risks: SortedMap<GroupId, String>,
    /// Why a group restarts where it is, if the command does not make that obvious.
    restart_reasons: SortedMap<GroupId, String>,
    /// The same for the groups that follow a primary which restarts.
    follower_reasons: SortedMap<GroupId, String>,
}

struct Step {
    name: GroupId,
    node: NodeId,
    stops: bool,
}

impl IdealCluster {
    pub(crate) fn new(
        record: &Record,
        cluster: &Arc<Cluster>,
        planner: &Planner,
        reports: SortedMap<&NodeId, &Report>,
    ) -> IdealCluster {
        let nodes = reports.into_iter().map(|(id, report)| {
            let report = with_unseen_edits(report, record);
            (id.clone(), IdealNode::new(id.clone(), report, record, cluster))
        });
        let mut ideal = IdealCluster {
            nodes: nodes.collect(),
            first_config: cluster.clone(),
            first_record: record.clone(),
            first_deferred: SortedSet::new(),
            first_places: SortedMap::new(),
            log: Log::default(),
        };
        ideal.first_places = ideal.places(record);
        let places = ideal.first_places.iter();
        let deferred =
            places.filter(|(id, node)| ideal.is_deferred(record, cluster, planner, id, node));
        ideal.first_deferred = deferred.map(|(id, _)| id.clone()).collect();
        ideal
    }

    /// The nodes that an edit adds join, so that the preview shows what they cause. Returns whether
    /// there were any.
    pub(crate) fn add_new_nodes(&mut self, record: &Record, cluster: &Arc<Cluster>) -> bool {
        let count = self.nodes.len();
        for id in cluster.nodes.iter().map(|it| &it.id) {
            if self.first_config.node(id).is_none() && !self.nodes.contains_key(id) {
                let report = Report { readiness: Some(Default::default()), ..Report::default() };
                self.nodes.insert(id.clone(), IdealNode::new(id.clone(), report, record, cluster));
            }
        }
        self.nodes.len() > count
    }

    /// This node stops everything, and reports no more.
    pub(crate) fn lose(&mut self, node: &NodeId) {
        self.nodes.remove(node);
        for (name, _) in self.first_places.iter().filter(|(_, place)| *place == node) {
            self.log.groups.push(Step { name: name.clone(), node: node.clone(), stops: true });
        }
    }

    /// These can change while the record does not.
    pub(crate) fn phases(&self) -> Vec<GroupPhase> {
        self.nodes.values().flat_map(|it| it.report.groups.values()).map(|it| it.phase).collect()
    }

    /// Nothing has changed for a while.
    pub(crate) fn pass_time(&mut self, record: &Record) {
        self.nodes.values_mut().for_each(|node| ideal_database::end_stale_roles(node, record));
    }

    /// Lets every node carry the record out. Returns their new reports.
    pub(crate) fn follow(
        &mut self,
        record: &Record,
        cluster: &Arc<Cluster>,
    ) -> SortedMap<NodeId, Report> {
        for node in self.nodes.values_mut() {
            node.follow(record, cluster, &mut self.log);
        }
        ideal_database::follow(&mut self.nodes, record, cluster, &mut self.log);
        self.nodes.iter().map(|(id, node)| (id.clone(), node.report.clone())).collect()
    }

    fn places(&self, record: &Record) -> SortedMap<GroupId, NodeId> {
        let running = record
            .grants
            .iter()
            .filter(|(id, grant)| self.nodes.get(&grant.owner).is_some_and(|node| node.runs(id)));
        let mut places =
            SortedMap::from_iter(running.map(|(id, it)| (id.clone(), it.owner.clone())));

        // A group that was started by hand in a maintenance may have no owner. Its node then
        // reports it as stopping, but leaves it alone.
        for (name, node) in &self.nodes {
            let running = node.report.groups.iter().filter(|(id, state)| {
                matches!(state.phase, GroupPhase::Running | GroupPhase::Stopping)
                    && record.intents.in_maintenance(id)
                    && !record.grants.contains_key(*id)
            });
            places.extend(running.map(|(id, _)| (id.clone(), name.clone())));
        }
        places
    }
}
