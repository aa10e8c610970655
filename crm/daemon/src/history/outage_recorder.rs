//! Records the outages that the status shows and the history lacks.
//!
//! Most outages follow from the events of the group's own node. Those events do not cover a needed
//! service or a check that fails, and they do not arrive while that node's disk hangs.

use crm_api::{RecordedState, is_served, outage_cause};
use crm_collections::SortedMap;
use crm_core::data::status::event::EventData;
use crm_core::data::status::{GroupStatus, Status};
use crm_core::types::id::GroupId;
use crm_core::types::time::Time;

#[derive(Debug, Default)]
pub(crate) struct OutageRecorder {
    groups: SortedMap<GroupId, Observed>,
}

#[derive(Debug, Default)]
struct Observed {
    /// The first status that showed an outage which the history lacks.
    missing_since: Option<Time>,
    /// What this node has recorded, until the history has it. Its own disk may hang too.
    unconfirmed: Option<RecordedState>,
}

impl OutageRecorder {
    /// Returns the events that make the history agree with the status.
    pub(crate) fn compare(
        &mut self,
        now: Time,
        status: &Status,
        history: &SortedMap<GroupId, RecordedState>,
    ) -> Vec<EventData> {
        let mut before = std::mem::take(&mut self.groups);
        let mut events = Vec::new();
        for group in &status.groups {
            let Some(recorded) = history.get(&group.id) else { continue };
            let mut observed = before.remove(&group.id).unwrap_or_default();
            events.extend(observed.compare(now, group, status, *recorded));
            self.groups.insert(group.id.clone(), observed);
        }
        events
    }
}

impl Observed {
    fn compare(
        &mut self,
        now: Time,
        group: &GroupStatus,
        status: &Status,
        recorded: RecordedState,
    ) -> Option<EventData> {
        self.unconfirmed.take_if(|own| *own == recorded || recorded == RecordedState::Interrupted);
        let missing_since = self.missing_since.take();

        match self.unconfirmed.unwrap_or(recorded) {
            RecordedState::Served => {
                let reason = outage_cause(group, status)?;
                // The owner's own events are more exact, and may be on their way.
                let Some(since) = missing_since else {
                    self.missing_since = Some(now);
                    return None;
                };
                self.unconfirmed = Some(RecordedState::Impaired);
                let (group, lasted) = (group.id.clone(), now.since(since));
                Some(EventData::GroupUnserved { group, reason, lasted })
            }
            RecordedState::Impaired => {
                let knows = status.complete || group.owner == status.node;
                let node = group.owner.clone().filter(|_| knows && is_served(group, status))?;
                self.unconfirmed = Some(RecordedState::Served);
                Some(EventData::GroupServed { group: group.id.clone(), node })
            }
            RecordedState::Interrupted => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::packet::GroupPhase;
    use crm_core::data::status::event::Event;
    use crm_core::data::status::{NodeState, NodeStatus};
    use crm_core::types::time::Span;

    /// One status a second. `f`: frozen; `?`: frozen, and its node is silent; `.`: served.
    fn recorded(statuses: &str, history: impl Fn(usize) -> RecordedState) -> Vec<(usize, String)> {
        let (mut recorder, mut now) = (OutageRecorder::default(), Time::default());
        let mut all = Vec::new();
        for (second, sign) in statuses.chars().enumerate() {
            let group = GroupStatus {
                owner: Some("alpha".into()),
                phase: GroupPhase::Running,
                frozen: (sign != '.').then(|| "the disk hangs".to_owned()),
                ..GroupStatus::new("db".into())
            };
            let state = if sign == '?' { NodeState::Lost } else { NodeState::Online };
            let nodes = vec![NodeStatus::new("alpha".into(), state)];
            let status = Status { complete: true, nodes, groups: vec![group], ..Status::default() };
            now += Span::secs(1);
            let events = recorder.compare(now, &status, &[("db".into(), history(second))].into());
            all.extend(events.into_iter().map(|data| (second, Event::from(data).kind)));
        }
        all
    }

    #[test]
    fn an_outage_is_recorded_once_even_if_the_history_of_this_node_hangs() {
        let expected = [(2, "group-unserved".to_owned()), (6, "group-served".to_owned())];
        assert_eq!(recorded(".fffff...", |_| RecordedState::Served), expected);
        let follows = |second| match second {
            3..=6 => RecordedState::Impaired,
            _ => RecordedState::Served,
        };
        assert_eq!(recorded(".fffff...", follows), expected);
    }

    #[test]
    fn a_former_owner_without_contact_records_nothing() {
        let group = GroupStatus {
            owner: Some("alpha".into()),
            phase: GroupPhase::Stopped,
            ..GroupStatus::new("db".into())
        };
        let nodes = vec![NodeStatus::new("alpha".into(), NodeState::Online)];
        let history = [("db".into(), RecordedState::Served)].into();
        for (complete, events) in [(false, 0), (true, 1)] {
            let (nodes, groups) = (nodes.clone(), vec![group.clone()]);
            let status = Status { complete, nodes, groups, ..Status::default() };
            let mut recorder = OutageRecorder::default();
            let found = (0..5).flat_map(|_| recorder.compare(Time::default(), &status, &history));
            assert_eq!(found.count(), events);
        }
    }

    #[test]
    fn nothing_is_recorded_for_a_moment_or_a_doubt_or_what_the_history_has() {
        assert_eq!(recorded(".f.f.????.", |_| RecordedState::Served), []);
        assert_eq!(recorded("ffff...", |_| RecordedState::Interrupted), []);
    }
}
