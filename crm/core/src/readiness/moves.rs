//! The prechecks that the coordinator requests before it moves a working group by itself (R36).

use super::precheck;
use super::schedule::ReadinessChecks;
use crate::consensus::View;
use crate::data::data_report::CheckRequest;
use crate::data::readiness::{Findings, Precheck, ReadinessOrder, Subject};
use crate::local_groups::LocalGroups;
use crate::types::id::GroupId;
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// While the move waits, for whatever reason, the answer is renewed this often.
const REPEAT: Span = Span::secs(5);

#[derive(Clone, Debug, Default)]
pub(super) struct MoveChecks(SortedMap<GroupId, MoveCheck>);

#[derive(Clone, Debug)]
struct MoveCheck {
    request: CheckRequest,
    due: Time,
    result: Option<Result<(), String>>,
}

impl ReadinessChecks {
    /// Takes all open requests of the coordinator.
    pub(crate) fn check_moves(&mut self, now: Time, requests: &SortedMap<GroupId, CheckRequest>) {
        let checks = &mut self.moves.0;
        checks.retain(|id, check| requests.get(id) == Some(&check.request));
        for (id, request) in requests {
            checks.entry(id.clone()).or_insert(MoveCheck {
                request: *request,
                due: now,
                result: None,
            });
        }
    }
}

impl MoveChecks {
    pub(super) fn due(
        &self,
        routine: &ReadinessChecks,
        view: View<'_>,
        local: &LocalGroups,
        now: Time,
        can_begin: &impl Fn(&Subject) -> bool,
    ) -> Option<ReadinessOrder> {
        self.0.iter().filter(|(_, check)| check.due <= now).find_map(|(id, _)| {
            let mut question = Precheck::default();
            let (subject, groups) = match view.owns(id) {
                true => (Subject::Stop(id.clone()), &mut question.stops),
                false => (Subject::Start(id.clone()), &mut question.starts),
            };
            groups.insert(id.clone());
            let task = can_begin(&subject).then(|| precheck::tasks(view, &question))?.pop()?;
            let order = precheck::order(routine, view, local, &task)?;
            Some(ReadinessOrder { at: now, ..order })
        })
    }

    /// A check that began before the request does not count.
    pub(super) fn note(&mut self, now: Time, id: &GroupId, began: Time, findings: Findings) {
        if let Some(check) = self.0.get_mut(id).filter(|it| it.due <= began) {
            let obstacle = findings.faults.first().map(ToString::to_string).or(findings.in_use);
            (check.result, check.due) = (Some(obstacle.map_or(Ok(()), Err)), now + REPEAT);
        }
    }

    pub(super) fn answers(&self) -> SortedMap<GroupId, (CheckRequest, Option<String>)> {
        let answers = self.0.iter().filter_map(|(id, check)| {
            Some((id.clone(), (check.request, check.result.clone()?.err())))
        });
        answers.collect()
    }
}
