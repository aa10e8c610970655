//! Runs `on_standby` and `on_fault` of the groups that do not run on this node.
//!
//! A hook runs only once its group has stopped here, and never beside a start: a takeover kills the
//! hook first.

use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::operation::{Action, Operation};
use crate::data::output::Output;
use crate::data::readiness::ReadinessReport;
use crate::data::record::Record;
use crate::env::Env;
use crate::execution::Want;
use crate::model::Group;
use crate::outbox::Outbox;
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, OpId};
use crm_collections::SortedMap;
use std::hash::Hash;
use std::sync::Arc;

/// The numbers of these calls begin here, far above those of the executor.
const FIRST_CALL: u64 = 1 << 59;
/// The parameter that reaches `on_fault` as `CRM_REASON`.
const REASON: &str = "reason";

#[derive(Clone, Debug, Default)]
pub(crate) struct StandbyHookCalls {
    /// The last state of this node for each group that has such hooks.
    states: SortedMap<GroupId, State>,
    /// The open calls, and whether each has been cancelled.
    open: SortedMap<GroupId, (OpId, bool)>,
    calls: u64,
}

hash_by!(StandbyHookCalls: states open; without calls);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum State {
    Owner,
    Standby,
    Fault,
}

impl LocalGroups {
    /// Calls the hook of each group for which this node's state has changed.
    pub(super) fn run_standby_hooks(
        &mut self,
        view: View<'_>,
        findings: Option<&ReadinessReport>,
        out: &mut Outbox<Effect>,
    ) {
        let Some((record, cluster)) = view.last_known_state() else { return };
        let hooked = |group: &&Group| group.standby_hooks.is_some();
        if self.hooks.states.is_empty() && !cluster.groups.iter().any(|it| hooked(&it)) {
            return;
        }

        let (record, cluster, has_joined) = match (view.applied(), &view.env.config) {
            (Some(applied), _) => (applied.record.clone(), applied.cluster.clone(), true),
            (None, Some(cluster)) => (record.clone().into(), cluster.clone(), false),
            (None, None) => return,
        };

        self.hooks.states.retain(|id, _| cluster.group(id).filter(hooked).is_some());
        let may_call = !view.members.is_leaving() && cluster.node(&view.env.id).is_some();
        for group in cluster.groups.iter().filter(hooked) {
            // Without a coordinator, an owner that has stopped the group for a failed need keeps
            // its grant.
            let has_given_up = self.needs.stops(&group.id);
            let owns = (has_joined && record.owner(&group.id) == Some(&view.env.id))
                || self.silence_wants(view, group) == Some(Want::Run)
                || (!has_joined && self.repairs_alone(view, group));
            // When the coordinator is back, the grant lasts until the next record. The fault has
            // not changed, so the hook is not called again.
            let stays_at_fault = self.hooks.states.get(&group.id) == Some(&State::Fault)
                && self.executor.phase(&group.id).is_stopped()
                && !self.unmet_needs(group).is_empty();
            if owns && !has_given_up && !stays_at_fault {
                self.hooks.states.insert(group.id.clone(), State::Owner);
            } else if may_call
                && !record.intents.in_maintenance(&group.id)
                && (has_joined || has_given_up)
            {
                self.run_standby_hook(view.env, findings, group, &record, out);
            }
        }
    }

    fn run_standby_hook(
        &mut self,
        env: &Env,
        findings: Option<&ReadinessReport>,
        group: &Group,
        record: &Record,
        out: &mut Outbox<Effect>,
    ) {
        let id = &group.id;
        if (group.only_preferred && !group.prefer.contains(&env.id))
            || !self.executor.phase(id).is_stopped()
            || self.hooks.open.contains_key(id)
        {
            return;
        }

        let (before, intents) = (self.hooks.states.get(id).copied(), &record.intents);
        // A group without an owner may be about to start here, as after a boot.
        let stays_away = record.owner(id).is_some()
            || before == Some(State::Owner)
            || intents.cluster_stopped
            || intents.stopped.contains(id)
            || intents.standby.contains(&env.id);
        let fault = self.why_unfit(env, findings, group, record);
        let state = match fault {
            Some(_) => State::Fault,
            None if stays_away => State::Standby,
            None => return,
        };

        if self.hooks.states.insert(id.clone(), state) == Some(state) {
            return;
        }
        let hook = group.standby_hooks.as_ref().and_then(|hooks| match fault {
            Some(_) => hooks.on_fault.as_ref(),
            None => hooks.on_standby.as_ref(),
        });

        let Some(mut spec) = hook.cloned() else { return };
        spec.params.extend(fault.map(|reason| (REASON.to_owned(), reason)));
        self.hooks.calls += 1;
        let op = OpId(FIRST_CALL + self.hooks.calls);
        self.hooks.open.insert(id.clone(), (op, false));
        out.output(Output::RunHook(Box::new(Operation {
            op,
            group: id.clone(),
            resource: spec.id.clone(),
            action: Action::Start,
            timeout: spec.timeouts.start,
            spec: Arc::new(spec),
            word: Default::default(),
            probe: false,
            validates: Vec::new(),
        })));
    }

    /// Why this node could not take the group over. An unknown state does not count as a fault.
    fn why_unfit(
        &self,
        env: &Env,
        findings: Option<&ReadinessReport>,
        group: &Group,
        record: &Record,
    ) -> Option<String> {
        let ineligible = || {
            let answer = self.report.eligible.get(&group.id)?;
            (answer.eligible == Some(false)).then(|| answer.reason.clone())
        };
        let failed = || {
            let failures = record.failures.get(&group.id)?.get(&env.id)?;
            (!failures.is_blocked()).then(|| failures.reason.clone())
        };
        let unmet = self.unmet_needs(group).first().map(|unmet| format!("{} {unmet}", env.id));
        let unready = || findings?.first_fault(&group.id).map(ToString::to_string);
        unmet.or_else(ineligible).or_else(failed).or_else(unready)
    }

    /// Kills the hooks of groups that are to start here, and holds those groups until the hooks
    /// have ended.
    pub(super) fn hold_for_standby_hooks(
        &mut self,
        wants: &mut SortedMap<GroupId, Want>,
        out: &mut Outbox<Effect>,
    ) {
        for (group, (op, cancelled)) in &mut self.hooks.open {
            if let Some(want @ Want::Run) = wants.get_mut(group) {
                *want = Want::Hold;
                if !std::mem::replace(cancelled, true) {
                    out.output(Output::Cancel { op: *op });
                }
            }
        }
    }

    /// False if the call was not one of these hooks. The shell reports their results.
    pub(super) fn standby_hook_finished(&mut self, op: OpId) -> bool {
        let open = &mut self.hooks.open;
        let found = open.extract_if(.., |_, (call, _)| *call == op).next().is_some();
        if found {
            self.reconsider();
        }
        found
    }
}
