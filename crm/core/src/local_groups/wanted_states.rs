//! Decides whether each group is to run, stop or stay as it is, and tells the executor.

use super::data_facts::data_facts;
use super::orders::{Permission, group_want};
use super::repair_without_quorum::is_stale;
use super::shutdown::shutdown_wants_stop;
use super::ties::ties;
use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::packet::FailureKind;
use crate::data::record::{Failures, GrantState, Record};
use crate::env::Env;
use crate::execution::{OperatorOrders, Orders, Want};
use crate::model::Group;
use crate::outbox::Outbox;
use crate::placement::is_exclusive;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId};
use crate::watchdog::Watchdog;
use crm_collections::{SortedMap, SortedSet};

impl LocalGroups {
    pub(super) fn update_executor(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        out: &mut Outbox<Effect>,
    ) {
        let now = view.env.now;
        self.update_established(view);
        self.check_reports(view, out);
        let Some(applied) = view.applied().cloned() else {
            let mut wants = match &view.env.config {
                Some(cluster) if shutdown_wants_stop(view) => self.stop_in_turn(view, cluster),
                _ => self.wants_before_joining(view),
            };
            self.needs.amend(&mut wants);
            self.hold_for_standby_hooks(&mut wants, out);
            let ending = shutdown_wants_stop(view);
            let known = view.last_known_state().map(|(record, it)| ties(view, record, it, ending));
            let ties = known.unwrap_or_default();
            self.executor
                .apply(now, Orders { wants, ties, data: data_facts(view), operators: None });
            self.report_again();
            return;
        };

        let record = &applied.record;
        // Whether the node has applied its newest persisted record, and that record is of the
        // node's epoch (R10).
        let newest = record.stamp == view.stamp()
            && record.stamp == view.durable().stamp
            && record.stamp.epoch == view.stored().epoch;
        let may_start =
            (newest || !Rule::Restamp.holds()) && view.lease_holds() && view.fork().is_none();

        // If the other nodes rely on this node's watchdog, nothing may run here without a lease
        // (R13, H18). Without a watchdog the groups may stay, because no node can take them without
        // powering this machine off first.
        let lapsed = watchdog.lease_protects(view) && !view.lease_lasts();
        let ending = shutdown_wants_stop(view);
        let mut wants: SortedMap<GroupId, Want> = SortedMap::new();
        for group in &applied.cluster.groups {
            let want = group_want(record, group, &view.env.id, |grant| {
                let cleared = may_start
                    && !is_stale(view, group, record)
                    && !self.waits_for_other_copy(&group.id);
                if cleared {
                    self.established.entry(group.id.clone()).or_insert(grant.since);
                }
                if (cleared && self.may_follow(view, group)) || self.repairs_alone(view, group) {
                    Permission::Start
                } else if lapsed {
                    Permission::Lapsed
                } else {
                    Permission::Keep
                }
            });
            let want = self.silence_wants(view, group).unwrap_or(want);
            wants.insert(group.id.clone(), want);
        }

        // A group that the configuration dropped stops when its turn has come, and not as soon as
        // its definition is gone.
        for (id, grant) in &record.grants {
            let dropped = applied.cluster.group(id).is_none();
            if dropped && grant.owner == view.env.id && grant.state == GrantState::Held && !lapsed {
                wants.insert(id.clone(), Want::Hold);
            }
        }

        if ending && lapsed {
            // The watchdog leaves no time to stop the groups one after another.
            wants.values_mut().for_each(|want| *want = Want::Stop);
        } else if ending {
            wants = self.stop_in_turn(view, &applied.cluster);
        }

        self.needs.amend(&mut wants);
        self.hold_for_standby_hooks(&mut wants, out);

        let mut all = record.intents.maintenance.is_some()
            && view.fork().is_none()
            && !view.members.is_memory_reverted();
        let mut maintained = maintained_here(view, record, lapsed);
        // R46: a former owner gives up its addresses even during a maintenance.
        let was_taken = |id: &GroupId| record.is_displaced(id, &view.env.id);
        if record.guards.keys().any(was_taken) {
            if std::mem::take(&mut all) {
                maintained.extend(applied.cluster.all_groups().map(|group| group.id.clone()));
            }
            maintained.retain(|id| !was_taken(id));
        }
        let before = self.executor.groups_in_maintenance();
        let restarts = &record.intents.restarts;
        let mut data = data_facts(view);
        self.add_move_stages(view, &mut data);
        let orders = Orders {
            wants,
            ties: ties(view, record, &applied.cluster, lapsed || ending),
            data,
            operators: Some(OperatorOrders {
                maintains_all: all,
                maintained: &maintained,
                restarts,
            }),
        };
        self.executor.apply(now, orders);

        // Anything may be started by hand meanwhile, so the next start is a first one (R22).
        self.established.retain(|id, _| !(all || before.contains(id) || maintained.contains(id)));
        if !all && !before.is_subset(&maintained) {
            self.maintenance_ended = Some((record.stamp, now));
            self.reconsider();
        }

        for group in record.intents.forget.difference(&self.forgotten) {
            self.executor.clear(now, Some(group));
        }

        self.forgotten.clone_from(&record.intents.forget);
        if let Some((incarnation, number)) = record.failures_counted.get(&view.env.id)
            && *incarnation == view.env.incarnation
        {
            // These failures were counted in a record that this node missed. If the present record
            // lacks one, it was cleared in between. Two kinds are never recorded, so their absence
            // proves nothing: the failures of a dropped group without an owner, and a former
            // owner's failed stop (R46).
            let counted = self.executor.failures().iter().filter(|f| f.number <= *number);
            let kept = |group: &GroupId, kind: FailureKind| {
                (applied.cluster.group(group).is_some() || record.owner(group).is_some())
                    && !(kind == FailureKind::Stop && record.is_displaced(group, &view.env.id))
            };
            for group in counted.filter(|it| kept(&it.group, it.kind)).map(|it| &it.group) {
                if !self.failures_known.contains(group) {
                    self.failures_known.push(group.clone());
                }
            }
            self.executor.failures_counted(*number);
        }
        self.clear_executor(view.env, &record.failures.clone());
        self.report_again();
    }

    /// R17: before this daemon has applied a record it leaves every group as it is, except those
    /// that it repairs alone or has taken on silence.
    fn wants_before_joining(&self, view: View<'_>) -> SortedMap<GroupId, Want> {
        // All groups known here, including those that only an earlier configuration names.
        let known = self.executor.reports().into_keys();
        let mut wants: SortedMap<GroupId, Want> = known.map(|id| (id, Want::Hold)).collect();
        for group in view.env.config.iter().flat_map(|cluster| &cluster.groups) {
            let repair = || self.repairs_alone(view, group).then_some(Want::Run);
            if let Some(want) = self.silence_wants(view, group).or_else(repair) {
                wants.insert(group.id.clone(), want);
            }
        }
        wants
    }

    /// Whether this node holds the role that the group follows (I7). The grant alone does not show
    /// that, because the role may have changed since. An unknown role does not count.
    pub(super) fn holds_followed_role(&self, group: &Group) -> bool {
        let Some(follow) = &group.follow else { return true };
        let held = self.roles.get(&follow.service).and_then(|report| report.role.as_ref());
        let fits = |role: &String| *role == follow.role || Some(role) == follow.otherwise.as_ref();
        held.is_some_and(fits) || !Rule::RoleIsFollowed.holds()
    }

    /// The same, unless the role is that of a primary which another node has replaced (R49).
    pub(super) fn may_follow(&self, view: View<'_>, group: &Group) -> bool {
        let is_replaced =
            group.follow.as_ref().zip(view.record()).is_some_and(|(follow, record)| {
                let held =
                    self.roles.get(&follow.service).and_then(|report| report.role.as_deref());
                held.is_some_and(is_exclusive) && record.is_replaced(&follow.service, &view.env.id)
            });
        self.holds_followed_role(group) && !is_replaced
    }

    /// A failure that the record no longer knows was cleared or has expired: try again.
    fn clear_executor(
        &mut self,
        env: &Env,
        failures: &SortedMap<GroupId, SortedMap<NodeId, Failures>>,
    ) {
        let now = env.now;
        let known: Vec<GroupId> = failures
            .iter()
            .filter(|(_, nodes)| nodes.contains_key(&env.id))
            .map(|(group, _)| group.clone())
            .collect();
        let cleared: Vec<GroupId> =
            self.failures_known.iter().filter(|group| !known.contains(group)).cloned().collect();
        for group in cleared {
            self.executor.clear(now, Some(&group));
        }
        self.failures_known = known;
    }
}

/// The groups in a maintenance of their own. A node that leaves, has lost its lease or has diverged
/// ignores such a maintenance and stops the groups, because the cluster goes on without that node.
fn maintained_here(view: View<'_>, record: &Record, lapsed: bool) -> SortedSet<GroupId> {
    if lapsed || view.members.is_leaving() || view.members.is_refused() || view.fork().is_some() {
        return SortedSet::new();
    }
    let name = |id| record.earlier_definition(id, &view.env.id).map_or(id, |it| &it.id).clone();
    record.intents.maintained.keys().map(name).collect()
}
