//! Tells the executor what the record wants of all groups on this node.

use super::Executor;
use crate::data::operation::DataFacts;
use crate::data::record::Record;
use crate::execution::{Ties, Want};
use crate::types::id::GroupId;
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

pub(crate) struct Orders<'a> {
    /// A group that is not named is wanted stopped.
    pub(crate) wants: SortedMap<GroupId, Want>,
    /// The groups that each one is ordered against.
    pub(crate) ties: SortedMap<GroupId, Ties>,
    /// What the agents are told about each group's data.
    pub(crate) data: SortedMap<GroupId, DataFacts>,
    /// `None` until this node has applied a record.
    pub(crate) operators: Option<OperatorOrders<'a>>,
}

pub(crate) struct OperatorOrders<'a> {
    pub(crate) maintains_all: bool,
    pub(crate) maintained: &'a SortedSet<GroupId>,
    pub(crate) restarts: &'a SortedMap<GroupId, u64>,
}

impl Executor {
    /// Replaces the orders, and acts on the new ones.
    pub(crate) fn apply(&mut self, now: Time, orders: Orders<'_>) {
        let Orders { wants, mut ties, mut data, operators } = orders;
        for (id, group) in self.groups.iter_mut().rev() {
            group.order.ties = ties.remove(id).unwrap_or_default();
            group.set_data_facts(now, data.remove(id).unwrap_or_default());
        }
        let Some(OperatorOrders { maintains_all, maintained, restarts }) = operators else {
            return self.want(now, &wants);
        };

        // A maintenance begins before the new wanted states are set, and ends after that. Otherwise
        // the groups would act on the old ones.
        self.maintenance(now, maintains_all, &(&self.groups_in_maintenance() | maintained));
        self.want(now, &wants);
        self.maintenance(now, maintains_all, maintained);
        self.restarts(now, restarts);
    }

    /// Sets the wanted state of each group on this node from now on. A group that is not named is
    /// wanted stopped.
    pub(in crate::execution) fn want(&mut self, now: Time, wants: &SortedMap<GroupId, Want>) {
        for (id, group) in &mut self.groups {
            group.set_want(wants.get(id).copied().unwrap_or(Want::Stop));
        }
        self.settle(now);
    }

    /// Takes from the record what the groups need to know about unfinished edits. It takes effect
    /// with the next [`Executor::configure`] or [`Executor::apply`].
    pub(crate) fn follow_edits(&mut self, record: &Record) {
        let is_forced = record.is_edit_forced();
        for (id, group) in &mut self.groups {
            // A service waits on each node by itself, which its wanted state takes care of.
            group.awaits_handover =
                !self.services.contains(id) && record.awaited_handover(id).is_some();
            group.may_stop_together = record.may_stop_together(id);
            group.awaits_other_stops = record.awaited_stop(id).is_some();
            group.fallback.definition = record.last_ran.get(id).filter(|_| !is_forced).cloned();
        }
    }

    /// Starts nothing of these groups until the next call of [`Executor::apply`].
    pub(crate) fn hold<'a>(&mut self, groups: impl Iterator<Item = &'a GroupId>) {
        for id in groups {
            if let Some(group) = self.groups.get_mut(id).filter(|it| it.want == Want::Run) {
                group.set_want(Want::Hold);
            }
        }
    }

    /// Sets the record's restart counters. A counter above the count carried out here restarts the
    /// group in place, if it is wanted here. The first call only sets the starting values.
    pub fn restarts(&mut self, now: Time, counters: &SortedMap<GroupId, u64>) {
        if self.counters.is_none() {
            for (id, group) in &mut self.groups {
                group.restarts.skip_to(counters.get(id).copied().unwrap_or(0));
            }
        }
        self.counters = Some(counters.clone());
        self.settle(now);
    }

    /// Sets the maintenance of the whole cluster, and of these groups. During maintenance nothing is
    /// started, stopped or restarted. Status checks continue.
    pub(in crate::execution) fn maintenance(
        &mut self,
        now: Time,
        all: bool,
        groups: &SortedSet<GroupId>,
    ) {
        self.maintenance = all;
        let mut has_changed = false;
        for (id, group) in &mut self.groups {
            let on = all || groups.contains(id);
            if std::mem::replace(&mut group.maintenance, on) != on {
                has_changed = true;
                if !on {
                    group.recheck_if_unwanted(now, |_| true);
                }
            }
        }
        if has_changed {
            self.settle(now);
        }
    }

    pub(crate) fn is_in_maintenance(&self, group: &GroupId) -> bool {
        self.groups.get(group).map_or(self.maintenance, |group| group.maintenance)
    }

    pub(crate) fn groups_in_maintenance(&self) -> SortedSet<GroupId> {
        self.groups.values().filter(|it| it.maintenance).map(|it| it.id.clone()).collect()
    }
}
