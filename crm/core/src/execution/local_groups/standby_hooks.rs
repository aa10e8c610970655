//! Runs `on_standby` and `on_fault` of the groups that do not run on this node.
//!
//! A hook runs only once its group has stopped here, and never beside a start: a takeover kills the hook first.

use crate::Output;
use crate::consensus::record::Record;
use crate::execution::Want;
use crate::execution::operation::{Action, Operation};
use crate::model::Group;
use crate::node::Node;
use crate::rules::Rules;
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, OpId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The numbers of these calls begin here, far above those of the executor.
const FIRST_CALL: u64 = 1 << 59;
/// The parameter that reaches `on_fault` as `CRM_REASON`.
const REASON: &str = "reason";

#[derive(Clone, Debug, Default)]
pub(crate) struct StandbyHookCalls {
    /// The last state of this node for each group that has such hooks.
    states: BTreeMap<GroupId, State>,
    /// The open calls, and whether each has been cancelled.
    open: BTreeMap<GroupId, (OpId, bool)>,
    calls: u64,
}

hash_by!(StandbyHookCalls: states open);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum State {
    Owner,
    Standby,
    Fault,
}

impl<R: Rules> Node<R> {
    /// Calls the hook of each group for which this node's state has changed.
    pub(super) fn run_standby_hooks(&mut self) {
        let Some((record, cluster)) = self.last_known_state() else { return };
        let hooked = |group: &&Group| group.standby_hooks.is_some();
        if self.local.hooks.states.is_empty() && !cluster.groups.iter().any(|it| hooked(&it)) {
            return;
        }
        let (record, cluster, has_joined) = match (&self.authority.obeyed, &self.config) {
            (Some(obeyed), _) => (obeyed.record.clone(), obeyed.cluster.clone(), true),
            (None, Some(cluster)) => (record.clone().into(), cluster.clone(), false),
            (None, None) => return,
        };
        self.local.hooks.states.retain(|id, _| cluster.group(id).filter(hooked).is_some());
        let may_call = record.intents.maintenance.is_none()
            && !self.leaving.has_begun()
            && cluster.node(&self.id).is_some();
        for group in cluster.groups.iter().filter(hooked) {
            // Without a coordinator, an owner that has stopped the group for a failed need keeps its grant.
            let has_given_up = self.local.needs.stops(&group.id);
            let owns = (has_joined && record.owner(&group.id) == Some(&self.id))
                || self.silence_wants(group) == Some(Want::Run)
                || (!has_joined && self.repairs_alone(group));
            // When the coordinator is back, that grant lasts until the next record. The fault is still the same one.
            let stays_at_fault = self.local.hooks.states.get(&group.id) == Some(&State::Fault)
                && self.local.executor.phase(&group.id).is_stopped()
                && !self.unmet_needs(group).is_empty();
            if owns && !has_given_up && !stays_at_fault {
                self.local.hooks.states.insert(group.id.clone(), State::Owner);
            } else if may_call && (has_joined || has_given_up) {
                self.run_standby_hook(group, &record);
            }
        }
    }

    fn run_standby_hook(&mut self, group: &Group, record: &Record) {
        let id = &group.id;
        if (group.only_preferred && !group.prefer.contains(&self.id))
            || !self.local.executor.phase(id).is_stopped()
            || self.local.hooks.open.contains_key(id)
        {
            return;
        }
        let (before, intents) = (self.local.hooks.states.get(id).copied(), &record.intents);
        // A group without an owner may be about to start here, as after a boot.
        let stays_away = record.owner(id).is_some()
            || before == Some(State::Owner)
            || intents.cluster_stopped
            || intents.stopped.contains(id)
            || intents.standby.contains(&self.id);
        let fault = self.why_unfit(group, record);
        let state = match fault {
            Some(_) => State::Fault,
            None if stays_away => State::Standby,
            None => return,
        };
        if self.local.hooks.states.insert(id.clone(), state) == Some(state) {
            return;
        }
        let hook = group.standby_hooks.as_ref().and_then(|hooks| match fault {
            Some(_) => hooks.on_fault.as_ref(),
            None => hooks.on_standby.as_ref(),
        });
        let Some(mut spec) = hook.cloned() else { return };
        spec.params.extend(fault.map(|reason| (REASON.to_owned(), reason)));
        self.local.hooks.calls += 1;
        let op = OpId(FIRST_CALL + self.local.hooks.calls);
        self.local.hooks.open.insert(id.clone(), (op, false));
        self.outputs.push_back(Output::RunHook(Box::new(Operation {
            op,
            group: id.clone(),
            resource: spec.id.clone(),
            action: Action::Start,
            timeout: spec.timeouts.start,
            spec: Arc::new(spec),
            word: Default::default(),
            probe: false,
        })));
    }

    /// Why this node could not take the group over. What is unknown is no fault.
    fn why_unfit(&self, group: &Group, record: &Record) -> Option<String> {
        let ineligible = || {
            let said = self.local.report.eligible.get(&group.id)?;
            (said.eligible == Some(false)).then(|| said.reason.clone())
        };
        let failed = || {
            let failures = record.failures.get(&group.id)?.get(&self.id)?;
            (!failures.is_blocked()).then(|| failures.reason.clone())
        };
        let unmet = self.unmet_needs(group).first().map(|unmet| format!("{} {unmet}", self.id));
        let unready = || self.unready_here(&group.id).map(ToString::to_string);
        unmet.or_else(ineligible).or_else(failed).or_else(unready)
    }

    /// Kills the hooks of groups that are to start here, and holds those groups until the hooks have ended.
    pub(super) fn hold_for_standby_hooks(&mut self, wants: &mut BTreeMap<GroupId, Want>) {
        for (group, (op, cancelled)) in &mut self.local.hooks.open {
            if let Some(want @ Want::Run) = wants.get_mut(group) {
                *want = Want::Hold;
                if !std::mem::replace(cancelled, true) {
                    self.outputs.push_back(Output::Cancel { op: *op });
                }
            }
        }
    }

    /// False if the call was not one of these hooks. The shell reports their results.
    pub(crate) fn standby_hook_finished(&mut self, op: OpId) -> bool {
        let open = &mut self.local.hooks.open;
        let found = open.extract_if(.., |_, (call, _)| *call == op).next().is_some();
        if found {
            self.local.reconsider();
        }
        found
    }
}
