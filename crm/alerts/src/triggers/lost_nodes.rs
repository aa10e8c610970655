//! One cause, one page: the alert of a lost node covers all that follows from the loss.
//!
//! The consequences keep their own alerts, for recipients that do not take the kind `risk`.

use super::{OUTAGE_MIN, Present, SECOND, Watch};
use crate::alert::{Alert, State};
use crate::conditions::{self, QUORUM};
use crate::marks::{self, FOLLOWS};
use crm_api::formatting::names;
use crm_api::{ClusterProblem, Gravity, Interruption, Snapshot};
use crm_collections::SortedSet;
use crm_config::{AlertKind, GroupBudget};
use crm_core::model::Cluster;
use crm_core::types::id::{GroupId, NodeId};
use std::cell::LazyCell;
use std::time::Duration;

/// The groups of a node may have moved this long before it counts as lost.
const MOVED_BEFORE: u64 = 10 * SECOND;
/// The most consequences that an alert names.
const NAMED: usize = 8;

impl Watch {
    /// A node that is back still explains a resync, for example, until its alert is resolved.
    pub(super) fn explain(&self, problems: &mut [ClusterProblem], snapshot: &Snapshot) {
        let open = self.marks.all_open().filter_map(|(name, _)| conditions::node_of(name));
        let open = Vec::from_iter(open);
        for problem in problems.iter_mut().filter(|it| it.follows_from.is_none()) {
            let cause = open.iter().find(|node| problem.is_explained_by(node, snapshot.input()));
            problem.follows_from = cause.cloned();
        }
    }

    /// Marks the consequences as covered, and names them in their node's alert.
    pub(super) fn cover(
        &self,
        present: &mut Present,
        snapshot: &Snapshot,
        cluster: Option<&Cluster>,
    ) {
        let acting = snapshot.status.fencing_times.and_then(|times| times.devices_act);
        let budgets = LazyCell::new(|| cluster.map(|it| crm_config::budget_by(it, acting)));
        let nodes = present.iter().filter_map(|(name, alert)| {
            alert.lost_node.clone().or_else(|| conditions::node_of(name))
        });
        for node in SortedSet::from_iter(nodes) {
            let key = conditions::absent(&node);
            // It is absent for a reason that pages nobody, such as `crm reboot`.
            if !present.contains_key(&key) && self.marks.open(&key).is_none() {
                continue;
            }

            let follows = |alert: &Alert| alert.lost_node.as_ref() == Some(&node);
            let has_own_page =
                |name: &str| self.marks.open(name).is_some_and(|open| !open.alert.is_covered);
            let budgets = budgets.as_deref().unwrap_or_default();
            let outages = present.iter().filter(|(_, alert)| follows(alert));
            let outages = Vec::from_iter(outages.filter_map(|(it, _)| conditions::group_of(it)));
            // One outage pages for all that have the same cause.
            let paging = outages.iter().find(|group| has_own_page(&conditions::down(group)));
            let overdue = |group: &&GroupId| self.is_overdue(group, &node, budgets, snapshot);
            let paging = paging.or_else(|| outages.iter().find(overdue)).map(conditions::down);

            let mut covered = Vec::new();
            for (name, alert) in present.iter_mut().filter(|(_, alert)| follows(alert)) {
                alert.is_covered = Some(name) != paging.as_ref() && !has_own_page(name);
                if Some(name) == paging.as_ref() && outages.len() > 1 {
                    alert.text += &format!(". Down for this cause: {}", names(&outages, NAMED));
                    alert.groups.clone_from(&outages);
                } else if alert.is_covered {
                    covered.push(alert.clone());
                }
            }
            self.name_consequences(present, &node, &covered, snapshot.now);
        }
    }

    /// Whether the takeover has failed, cannot happen, or takes longer than was predicted.
    fn is_overdue(
        &self,
        group: &GroupId,
        node: &NodeId,
        budgets: &[GroupBudget],
        snapshot: &Snapshot,
    ) -> bool {
        let start = self.notices.outages.predicted_start(group);
        // The groups of one node start together, so the others are about to follow.
        let last = self.takeovers(node).iter().filter_map(|it| it.ended_number).max();
        let since = last.map(|ended| Duration::from_micros(self.now.saturating_sub(ended)));
        if since.is_some_and(|since| since < OUTAGE_MIN + start * 3 / 2) {
            return false;
        }

        let lost = snapshot.status.nodes.iter().find(|it| it.id == *node);
        let has_failed = lost.is_some_and(|it| it.fencing_failure().is_some());
        let budget = budgets.iter().find(|it| it.group == *group).and_then(|it| it.at_worst);
        let Some(budget) = budget.filter(|_| !has_failed) else { return true };

        let predicted = Duration::from_micros(budget.as_micros()) + start;
        let silence =
            lost.and_then(|it| it.silent_for).map(|it| Duration::from_micros(it.as_micros()));
        let age = self.going_on(group).map(|outage| outage.age(self.now)).or(silence);
        age.is_none_or(|age| age >= OUTAGE_MIN + predicted * 3 / 2)
    }

    fn name_consequences(
        &self,
        present: &mut Present,
        node: &NodeId,
        covered: &[Alert],
        now: Duration,
    ) {
        let key = conditions::absent(node);
        let is_back = !present.contains_key(&key);
        let alert = match (is_back, covered.first()) {
            (false, _) => present.remove(&key),
            (true, Some(first)) => Some(Alert {
                state: State::Firing(Gravity::Risk),
                node: Some(node.clone()),
                code: first.code.clone(),
                cause: first.cause.clone(),
                next: first.next.clone(),
                is_certain: first.is_certain,
                ..Alert::notice(AlertKind::Risk, key.clone(), format!("node {node} is back"), now)
            }),
            (true, None) => None,
        };
        let Some(mut alert) = alert else { return };

        let takeovers = if is_back { Vec::new() } else { self.takeovers(node) };
        let mut lines = takeovers.iter().map(|it| takeover(it)).collect::<Vec<_>>();
        alert.takeovers = lines.join("; ");
        lines.extend(covered.iter().map(|it| it.text.clone()));
        if !lines.is_empty() {
            let more = lines.split_off(lines.len().min(NAMED)).len();
            lines.extend((more > 0).then(|| format!("and {more} more")));
            alert.text.extend([FOLLOWS, &lines.join("; ")]);
        }
        let groups = covered.iter().flat_map(|it| &it.groups);
        let groups = groups.chain(takeovers.iter().map(|it| &it.group));
        alert.groups = SortedSet::from_iter(groups.cloned()).into_iter().collect();
        if let Some(quorum) = covered.iter().find(|it| it.key == QUORUM) {
            alert.next.clone_from(&quorum.next);
        }
        present.insert(key, alert);
    }

    /// What happens after this time counts as a consequence of the node's loss.
    fn lost_at(&self, node: &NodeId) -> u64 {
        let key = conditions::absent(node);
        let lost = match self.marks.open(&key) {
            Some(open) => {
                let held = open.alert.lasted.unwrap_or_default().as_micros();
                open.number.saturating_sub(u64::try_from(held).unwrap_or_default())
            }
            None => self.changed.get(&marks::began(&key)).copied().unwrap_or(self.now),
        };
        lost.saturating_sub(MOVED_BEFORE).max(self.marks.ended(&key))
    }

    /// The finished outages of the groups that the node ran when it was lost.
    pub(super) fn takeovers(&self, node: &NodeId) -> Vec<&Interruption> {
        let since = Some(self.lost_at(node));
        let all = self.notices.outages.all().filter(|it| it.to.is_some() && !it.stopped);
        all.filter(|it| it.from.as_ref() == Some(node) && it.ended_number > since).collect()
    }

    /// Whether the node's alert reports what has happened at that time. `None` until that is known.
    pub(super) fn covers(&self, node: Option<&NodeId>, number: u64) -> Option<bool> {
        let Some(key) = node.map(conditions::absent) else { return Some(false) };
        match self.marks.open(&key) {
            Some(_) => Some(node.is_some_and(|node| number > self.lost_at(node))),
            None if self.present.contains_key(&key) => None,
            None => Some(false),
        }
    }
}

pub(super) fn takeover(past: &Interruption) -> String {
    format!("{} was down for {}, until {}", past.group, past.length(past.began), past.ending())
}
