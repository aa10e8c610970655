//! The state of one group on this node.

use super::Want;
use super::checks::frozen::Frozen;
use super::checks::health_check::Alternative;
use super::edits::fallback::Fallback;
use super::edits::progress::{Clearance, Edit};
use super::edits::validation::Validation;
use super::resource::{FailureResponse, ResourceState};
use super::steps::change::{GroupOrders, Present};
use super::steps::group_order::Order;
use super::steps::planned_stop::PlannedStop;
use super::steps::restarts::Restarts;
use crate::data::checks::CheckFault;
use crate::data::data_report::CheckRequest;
use crate::data::operation::DataFacts;
use crate::data::packet::GroupPhase;
use crate::data::status::ResourcePhase;
use crate::model::{Follow, Group, OnDiskError, RestartPolicy};
use crate::types::backoff::Backoff;
use crate::types::id::GroupId;
use crate::types::time::Time;
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Clone, Debug, Hash)]
pub(super) struct GroupState {
    pub(super) id: GroupId,
    pub(super) restart: RestartPolicy,
    pub(super) on_disk_error: OnDiskError,
    /// The resources start from the first, and stop from the last (I2).
    pub(super) resources: Vec<ResourceState>,
    pub(super) want: Want,
    pub(super) maintenance: bool,
    pub(super) order: Order,
    pub(super) data_facts: DataFacts,
    /// The coordinator's last request to check the replicated resources.
    pub(super) data_request: Option<CheckRequest>,
    pub(super) frozen: Option<Frozen>,
    pub(super) follow: Option<Follow>,
    /// Set while the group follows a frozen primary, because its own clients then wait too.
    pub(super) frozen_by_primary: Option<Frozen>,
    /// The configuration no longer has the group. It is stopped, and then forgotten.
    pub(super) retiring: bool,
    /// Why this node gave the group up. It stays down until it is granted again or cleared.
    pub(super) gave_up: Option<String>,
    /// The check for which this node last gave the group up, until that failure is cleared.
    pub(super) fatal_check: Option<CheckFault>,
    /// When to retry a group that was given up, if no coordinator moves it.
    pub(super) retry: Backoff,
    pub(super) edit: Edit,
    pub(super) fallback: Fallback,
    /// The group keeps its old definition until others have stopped their old resources (R34).
    pub(super) awaits_handover: bool,
    /// It checks its new definition meanwhile, because the others may be waiting for that.
    pub(super) may_stop_together: bool,
    /// The group starts nothing until other edited groups have stopped their old resources (R34).
    pub(super) awaits_other_stops: bool,
    pub(super) restarts: Restarts,
    pub(super) validation: Validation,
    pub(super) planned: PlannedStop,
    pub(super) alternative: Alternative,
    /// The times of the restarts in place within the restart window, oldest first.
    pub(super) restarted: VecDeque<Time>,
    /// The number of failures after a start, since the last edit, `crm restart` or `crm clear`.
    pub(super) crashes: u32,
    /// Every resource has been checked once.
    pub(super) all_checked: bool,
    /// This is the first daemon instance since the boot, so only what it has started can be running
    /// (AS6).
    pub(super) since_boot: bool,
    /// The phase that was last reported to the operator, and since when.
    pub(super) announced: GroupPhase,
    pub(super) since: Time,
}

impl GroupState {
    pub(super) fn new(
        now: Time,
        group: &Group,
        restarts_done: u64,
        since_boot: bool,
    ) -> GroupState {
        let resources = group.resources.iter().cloned().map(Arc::new);
        GroupState {
            id: group.id.clone(),
            restart: group.restart,
            on_disk_error: group.on_disk_error,
            resources: resources.map(|spec| ResourceState::unknown(now, spec)).collect(),
            want: Want::Hold,
            maintenance: false,
            order: Order::default(),
            data_facts: DataFacts::default(),
            data_request: None,
            frozen: None,
            follow: group.follow.clone(),
            frozen_by_primary: None,
            retiring: false,
            gave_up: None,
            fatal_check: None,
            retry: Backoff::default(),
            edit: Edit::default(),
            fallback: Fallback::default(),
            awaits_handover: false,
            may_stop_together: false,
            awaits_other_stops: false,
            restarts: Restarts::new(restarts_done),
            validation: Validation::default(),
            planned: PlannedStop::default(),
            alternative: Alternative::Available,
            restarted: VecDeque::new(),
            crashes: 0,
            all_checked: false,
            since_boot,
            announced: GroupPhase::Unknown,
            since: now,
        }
    }

    /// Whether nothing should have started the resource since the boot (AS6). This counts as proof
    /// of a stop only if the agent can neither check nor stop the resource.
    pub(super) fn never_ran(&self, resource: &ResourceState) -> bool {
        self.since_boot && !resource.may_have_run
    }

    /// How many inconclusive status checks lead to a stop.
    pub(super) fn unclear_answers_before_stop(&self, resource: &ResourceState) -> u32 {
        if self.never_ran(resource) { 2 } else { 1 }
    }

    /// The wanted state, unless this node has a reason of its own to stop the group.
    pub(super) fn goal(&self) -> Want {
        let has_given_up = self.want == Want::Run && self.gave_up.is_some();
        match self.want {
            _ if has_given_up || self.retiring || self.order.must_stop() => Want::Stop,
            Want::Run if self.awaits_handover && !self.can_keep_old_definition() => Want::Hold,
            want => want,
        }
    }

    /// Whether a start would be one of the old resources. A restart would install the new ones.
    pub(super) fn can_keep_old_definition(&self) -> bool {
        let is_held =
            matches!(self.edit.clearance(), Some(Clearance::Awaited | Clearance::Withdrawn));
        (is_held || (self.awaits_fallback() && self.edit.incoming().is_none()))
            && !self.restarts.is_under_way()
    }

    pub(super) fn orders(&self) -> GroupOrders {
        GroupOrders {
            want: self.goal(),
            in_maintenance: self.maintenance,
            restarts: self.restarts.is_under_way(),
            edited_from: self.edit.incoming().filter(|_| !self.holds_edit()).map(|it| it.from),
        }
    }

    pub(super) fn present(&self) -> Present {
        let resources = || self.resources.iter();
        let mut failed = resources().filter(|it| it.phase == ResourcePhase::Failed);
        Present {
            first_down: resources().position(|it| !it.is_up()),
            stopped_from: resources().rposition(|it| !it.is_stopped()).map_or(0, |last| last + 1),
            is_stuck: self.is_stuck() || self.is_rechecking(),
            is_blocked: failed.any(|it| it.response == FailureResponse::Block),
        }
    }

    /// The position of the first resource that must stop once, for a restart or an edit.
    pub(super) fn restarts_from(&self) -> Option<usize> {
        self.orders().restarts_from()
    }

    /// Whether a new definition is being put into effect.
    pub(super) fn takes_edit(&self) -> bool {
        self.edit.incoming().is_some() && !self.holds_edit()
    }

    /// Whether an edit waits, so that the group keeps its present definition.
    pub(super) fn holds_edit(&self) -> bool {
        !matches!(self.edit.clearance(), None | Some(Clearance::Given | Clearance::Withdrawing))
            && self.goal() != Want::Stop
    }

    /// A stop failed: nothing more is tried until the operator clears it (R21).
    pub(super) fn is_stuck(&self) -> bool {
        self.resources.iter().any(|resource| resource.phase == ResourcePhase::StopFailed)
    }

    /// The position of the resource that has an open call and the same name as resource `i`. After
    /// a daemon restart during an edit, the old and the new definition may share a name. Only one
    /// of the two is called at a time.
    pub(super) fn busy(&self, i: usize) -> Option<usize> {
        let name = &self.resources[i].spec.id;
        self.resources.iter().position(|other| !other.is_idle() && other.spec.id == *name)
    }

    pub(super) fn all_stopped_from(&self, from: usize) -> bool {
        self.resources.iter().skip(from).all(ResourceState::is_stopped)
    }

    pub(super) fn all_idle_from(&self, from: usize) -> bool {
        self.resources.iter().skip(from).all(ResourceState::is_idle)
    }

    /// Sets the wanted state. Only a lasting `Stop` resets `gave_up`.
    pub(super) fn set_want(&mut self, want: Want) {
        self.want = want;
        if want == Want::Stop {
            self.resources.iter_mut().for_each(|it| it.new_until = None);
            self.gave_up = None;
            self.retry = Backoff::default();
        }
    }
}
