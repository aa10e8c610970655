//! Turns the starts and stops of a dry run into one entry for each group and copy of a service.

use super::{IdealCluster, Step};
use crate::data::preview::{GroupChange, Impact, Preview, ServiceChange};
use crate::data::record::Record;
use crate::data::status::{NeedState, Reason};
use crate::model::{Cluster, Group};
use crate::planning::Planner;
use crate::planning::edits::pair_up;
use crate::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap, SortedSet};

impl IdealCluster {
    /// `stop_reasons` are the coordinator's reasons for taking groups from their nodes.
    pub(crate) fn summary(
        &self,
        record: &Record,
        cluster: &Cluster,
        planner: &Planner,
        stop_reasons: &SortedMap<GroupId, String>,
    ) -> Preview {
        let places = self.places(record);
        let former = self.former_names(cluster);
        let is_new = |id: &GroupId| {
            record.config.digest != self.first_record.config.digest
                || !self.first_deferred.contains(id)
        };

        let mut listed: SortedSet<&GroupId> = former.values().copied().collect();
        let touched = self.log.groups.iter().map(|step| &step.name);
        let names = touched.chain(cluster.groups.iter().map(|it| &it.id)).chain(places.keys());
        let groups = names.filter(|id| listed.insert(id)).filter_map(|id| {
            let former_name = former.get(id).copied();
            let from = self.first_places.get(former_name.unwrap_or(id));
            // In a maintenance, a renamed group goes on running under its old name.
            let name = former_name.filter(|it| places.contains_key(*it)).unwrap_or(id);
            let to = places.get(name);
            let steps = self.log.groups.iter();
            let mut steps = steps.filter(|it| it.name == *id || Some(&it.name) == former_name);
            let risk = self.log.risks.get(id).filter(|_| to.is_some()).cloned();
            let risk = risk.or_else(|| self.new_unmet_need(cluster.group(id)?, former_name, to?));

            let effect = match (from, to) {
                (Some(_), None) => Impact::Stops,
                (Some(from), Some(to)) if from != to => Impact::Moves,
                (Some(_), Some(_)) if steps.clone().any(|step| step.stops) => Impact::Restarts,
                (_, Some(_)) if steps.next().is_some() => Impact::Starts,
                (None, None) if !record.intents.stops(id) => Impact::StaysDown,
                (_, Some(node)) if self.is_deferred(record, cluster, planner, name, node) => {
                    is_new(name).then_some(Impact::Deferred)?
                }
                (_, Some(_)) if risk.is_some() || former_name.is_some() => Impact::KeepsRunning,
                _ => return None,
            };
            // A follower is stopped while no node has the role, which is not why it moves.
            let primary = cluster.group(id).and_then(|group| cluster.followed_primary(group));
            let switchover = primary.and_then(|Group { id, .. }| {
                let to = places.get(id).filter(|to| self.first_places.get(id) != Some(to))?;
                Some(format!("it follows {id}, whose primary goes to {to}"))
            });
            let stop_reason =
                switchover.as_ref().or(self.log.follower_reasons.get(id)).or(stop_reasons.get(id));
            let reason = match (effect, stop_reason, planner.last().choice(id)) {
                _ if cluster.group(id).is_none() => "it is no longer configured".to_owned(),
                (Impact::Moves | Impact::Restarts, Some(reason), _) => reason.clone(),
                (Impact::Moves | Impact::Restarts, ..) if former_name.is_some() => {
                    "its agents or hooks know it by its name".to_owned()
                }
                (Impact::Restarts, ..) => {
                    self.log.restart_reasons.get(id).cloned().unwrap_or_default()
                }
                (Impact::Deferred, ..) if record.rollouts.contains_key(id) => {
                    "it restarts when the change works on its standbys".to_owned()
                }
                (Impact::Stops | Impact::StaysDown | Impact::Deferred, _, Some(choice)) => {
                    choice.reason.to_string()
                }
                _ => String::new(),
            };

            let (group, former_name) = (id.clone(), former_name.cloned());
            let (from, to) = (from.cloned(), to.cloned());
            Some(GroupChange { group, effect, from, to, reason, risk, former_name })
        });
        Preview { refusal: None, groups: groups.collect(), services: self.service_changes(record) }
    }

    /// A need that the edit gives to a group, and that fails on its node.
    fn new_unmet_need(
        &self,
        group: &Group,
        former_name: Option<&GroupId>,
        node: &NodeId,
    ) -> Option<String> {
        let old = self.first_config.group(former_name.unwrap_or(&group.id))?;
        let reports = &self.nodes.get(node)?.report.needs;
        group.needs.iter().filter(|need| !old.needs.contains(need)).find_map(|need| {
            let report = reports.get(need).filter(|it| it.state == NeedState::Failed)?;
            Some(format!("{node} {}", report.unmet(need)?))
        })
    }

    /// The names that renamed groups had in the first configuration, or under which they still ran.
    fn former_names<'a>(&'a self, cluster: &'a Cluster) -> SortedMap<&'a GroupId, &'a GroupId> {
        let Record { retired, grants, .. } = &self.first_record;
        let dropped = retired.values().filter(|it| self.first_config.group(&it.id).is_none());
        let old = dropped.map(AsRef::as_ref).chain(&self.first_config.groups);
        let removed = old.filter(|it| cluster.group(&it.id).is_none()).collect();
        let added = cluster.groups.iter().filter(|it| !grants.contains_key(&it.id)).collect();
        let pairs = pair_up(removed, added).into_iter();
        pairs.map(|(old, new)| (&new.id, &old.id)).collect()
    }

    /// A copy that an earlier rollout has not reached may still run under an older name.
    fn configured_name<'a>(&'a self, step: &'a Step) -> &'a GroupId {
        let record = &self.first_record;
        let runs_as_this = |id: &&GroupId| {
            record.earlier_definition(id, &step.node).is_some_and(|old| old.id == step.name)
        };
        record.rollouts.keys().filter(|_| step.stops).find(runs_as_this).unwrap_or(&step.name)
    }

    fn service_changes(&self, record: &Record) -> Vec<ServiceChange> {
        let mut changes: Vec<ServiceChange> = Vec::new();
        for step in &self.log.services {
            let name = self.configured_name(step);
            let last = changes.iter_mut().rfind(|it| it.service == *name && it.node == step.node);
            match last.filter(|last| last.effect == Impact::Stops && !step.stops) {
                Some(last) => last.effect = Impact::Restarts,
                None => {
                    let effect = if step.stops { Impact::Stops } else { Impact::Starts };
                    changes.push(ServiceChange {
                        service: name.clone(),
                        node: step.node.clone(),
                        effect,
                    });
                }
            }
        }

        for (service, rollout) in &record.rollouts {
            let outdated =
                rollout.earlier.keys().filter(|node| record.owner(service) != Some(node));
            changes.extend(outdated.map(|node| ServiceChange {
                service: service.clone(),
                node: node.clone(),
                effect: Impact::Deferred,
            }));
        }
        changes
    }

    /// Whether a group that still runs on this node is meant to stop there.
    pub(super) fn is_deferred(
        &self,
        record: &Record,
        cluster: &Cluster,
        planner: &Planner,
        id: &GroupId,
        node: &NodeId,
    ) -> bool {
        let mut reasons = planner.last().choice(id).into_iter().flat_map(|choice| &choice.reason.0);
        let fails_back = reasons.any(|reason| matches!(reason, Reason::FailbackDelayed { .. }));
        let is_ordered = record.intents.stops(id)
            || record.intents.empties(node)
            || record.intents.pins.get(id).is_some_and(|target| target != node);
        let is_edited = record.retired.contains_key(id)
            || record.earlier_definition(id, node).is_some()
            || self.nodes.get(node).is_some_and(|it| it.awaits_restart(id))
            || cluster.group(id).is_some_and(|it| !it.may_run_on(node));
        fails_back || is_ordered || is_edited
    }
}
