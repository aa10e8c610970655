//! A resource that runs but keeps its clients waiting, such as a volume with suspended I/O.
//!
//! That is an outage, but no failure: a stop would hang as well, and get the node fenced.

use super::group::GroupState;
use super::outputs::Outputs;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::types::time::{Span, Time};

/// The attribute by which an agent reports it.
const FROZEN: &str = "frozen";
/// A shorter pause is normal, for example while DRBD's `fence-peer` handler runs.
const TOLERATED: Span = Span::secs(2);

#[derive(Clone, Debug, Hash)]
pub(super) struct Frozen {
    since: Time,
    /// Set once it counts as an outage.
    reason: Option<String>,
}

impl GroupState {
    /// Called whenever a call for resource `ended` has returned.
    pub(super) fn update_frozen(&mut self, now: Time, ended: usize, duties: &mut Outputs) {
        let found = self.resources.iter().enumerate().find_map(|(i, resource)| {
            let reason = resource.attributes.get(FROZEN)?;
            (resource.phase == ResourcePhase::Running).then(|| (i, reason.clone()))
        });
        let Some((i, reason)) = found else {
            if let Some(Frozen { since, reason: Some(_) }) = self.frozen.take() {
                let (group, lasted) = (self.id.clone(), whole_millis(now.since(since)));
                duties.event(EventData::GroupThawed { group, lasted });
            }
            return;
        };
        if i != ended {
            return;
        }

        let resource = &mut self.resources[i];
        resource.look_at = resource.look_at.min(now + TOLERATED);
        let frozen = self.frozen.get_or_insert(Frozen { since: now, reason: None });
        let lasted = whole_millis(now.since(frozen.since));
        if lasted >= TOLERATED && frozen.reason.replace(reason.clone()).is_none() {
            let (group, resource) = (self.id.clone(), resource.spec.id.clone());
            duties.event(EventData::GroupFrozen { group, resource, reason, lasted });
        }
    }

    pub(super) fn frozen_reason(&self) -> Option<String> {
        self.frozen.as_ref()?.reason.clone()
    }
}

fn whole_millis(span: Span) -> Span {
    Span::millis(span.as_millis())
}
