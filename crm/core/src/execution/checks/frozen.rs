//! A resource that runs but keeps its clients waiting, such as a volume with suspended I/O.
//!
//! That is an outage, but no failure: a stop would hang as well, and get the node fenced. A
//! resource that does not answer is reported in the same way while it has time to recover.

use crate::data::packet::GroupPhase;
use crate::data::replication::PRIMARY;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::ResourceState;
use crate::types::id::GroupId;
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// The attribute by which an agent reports that its resource is frozen, and why.
pub(crate) const FROZEN: &str = "frozen";
/// The attribute with the duration of the freeze so far, if the agent knows it.
const FROZEN_MS: &str = "frozen_ms";
/// A shorter pause is normal, for example while DRBD's `fence-peer` handler runs.
pub(crate) const TOLERATED_FREEZE: Span = Span::secs(2);

#[derive(Clone, Debug, Hash)]
pub(crate) struct Frozen {
    since: Time,
    /// Set once the freeze counts as an outage.
    reason: Option<String>,
}

impl GroupState {
    /// Called whenever a call or a probe of resource `ended` has returned.
    pub(crate) fn update_frozen(&mut self, now: Time, ended: usize, outputs: &mut Outputs) {
        // An external fault is more informative than the silence that it causes.
        let has_external_fault = self.external_fault().is_some();
        let found = self.resources.iter().enumerate().find_map(|(i, it)| {
            let by_agent = it.frozen(now);
            Some((i, by_agent.or_else(|| it.unanswered().filter(|_| !has_external_fault))?))
        });
        let Some((i, (since, reason))) = found else {
            // After a failure or a stop, the outage goes on until the group runs again.
            if let Some(Frozen { since, reason: Some(_) }) = self.frozen.take()
                && self.phase() == GroupPhase::Running
            {
                let (group, lasted) = (self.id.clone(), whole_millis(now.since(since)));
                outputs.event(EventData::GroupThawed { group, lasted });
            }
            return;
        };
        if i != ended {
            return;
        }

        let resource = &mut self.resources[i];
        resource.next_check = resource.next_check.min(now + TOLERATED_FREEZE);
        let frozen = self.frozen.get_or_insert(Frozen { since, reason: None });
        if now.since(frozen.since) >= TOLERATED_FREEZE
            && frozen.reason.replace(reason.clone()).is_none()
        {
            // The first unanswered check can come a whole interval after the hang has begun.
            let estimate = resource.failure_time.estimate_hang(frozen.since);
            if let Some(began) = resource.unclear.silence().and(estimate) {
                frozen.since = frozen.since.min(began);
            }
            let lasted = whole_millis(now.since(frozen.since));
            let (group, resource) = (self.id.clone(), resource.spec.id.clone());
            outputs.event(EventData::GroupFrozen { group, resource, reason, lasted });
        }
    }

    pub(crate) fn frozen_reason(&self) -> Option<String> {
        self.frozen.iter().chain(&self.frozen_by_primary).find_map(|it| it.reason.clone())
    }
}

impl ResourceState {
    /// Since when the resource is frozen according to its agent, and why.
    fn frozen(&self, now: Time) -> Option<(Time, String)> {
        let reason =
            self.attributes.get(FROZEN).filter(|_| self.phase == ResourcePhase::Running)?;
        let known_for = self.attributes.get(FROZEN_MS).and_then(|it| it.parse::<u32>().ok());
        Some((now - Span::millis(known_for.unwrap_or(0).into()), reason.clone()))
    }
}

/// Reports the followers of a frozen primary as frozen, because their clients get no service
/// either.
pub(crate) fn freeze_followers(
    groups: &mut SortedMap<GroupId, GroupState>,
    now: Time,
    outputs: &mut Outputs,
) {
    let frozen = groups.iter().filter_map(|(id, it)| Some((id.clone(), it.frozen.clone()?)));
    let outages = Vec::from_iter(frozen.filter(|(_, it)| it.reason.is_some()));
    let still_waiting = followers_of_failed_primaries(groups);

    for state in groups.values_mut().filter(|it| !still_waiting.contains(&it.id)) {
        let follow = state.follow.as_ref().filter(|it| it.role == PRIMARY);
        let service =
            follow.filter(|_| state.announced == GroupPhase::Running).map(|it| &it.service);
        let cause =
            outages.iter().find(|(id, _)| service.is_some_and(|it| it.as_str() == id.as_str()));
        let cause = cause.map(|(_, it)| Frozen { since: it.since.max(state.since), ..it.clone() });

        let lasted = |it: &Frozen| whole_millis(now.since(it.since));
        match (&state.frozen_by_primary, &cause, state.resources.first()) {
            (None, Some(it), Some(first)) => outputs.event(EventData::GroupFrozen {
                group: state.id.clone(),
                resource: first.spec.id.clone(),
                reason: it.reason.clone().unwrap_or_default(),
                lasted: lasted(it),
            }),
            (Some(it), None, _) if service.is_some() => {
                outputs
                    .event(EventData::GroupThawed { group: state.id.clone(), lasted: lasted(it) });
            }
            _ => {}
        }
        state.frozen_by_primary = cause;
    }
}

/// Frozen followers whose primary has since failed or stopped. They thaw when it runs again.
fn followers_of_failed_primaries(groups: &SortedMap<GroupId, GroupState>) -> Vec<GroupId> {
    let primary_is_down = |follower: &GroupState| {
        let follow = follower.follow.as_ref();
        let primary = follow.and_then(|it| groups.get(&GroupId::new(it.service.as_str())));
        primary.is_some_and(|it| it.phase() != GroupPhase::Running)
    };
    groups
        .values()
        .filter(|it| it.frozen_by_primary.is_some() && it.announced == GroupPhase::Running)
        .filter(|it| primary_is_down(it))
        .map(|it| it.id.clone())
        .collect()
}

fn whole_millis(span: Span) -> Span {
    Span::millis(span.as_millis())
}
