//! Tells from successive statuses whether a group has been restarted.

use super::wait::Progress;
use crm_core::data::packet::{GroupPhase, RestartValidation};
use crm_core::data::status::{NodeStatus, Status};
use crm_core::types::id::{GroupId, Stamp};

/// A restart can finish between two polls. Once the owner has the order, it gets this many to begin.
const POLLS: u32 = 10;

pub(super) struct RestartProgress<'a> {
    group: &'a GroupId,
    /// The owner before the order.
    owner: Option<&'a NodeStatus>,
    ordered: Stamp,
    polls: u32,
    has_begun: bool,
    is_reloaded: bool,
}

impl<'a> RestartProgress<'a> {
    pub(super) fn new(group: &'a GroupId, before: &'a Status, ordered: Stamp) -> Self {
        let owner = owner_of(before, group);
        Self { group, owner, ordered, polls: 0, has_begun: false, is_reloaded: false }
    }

    /// `running` says whether the group runs in this status.
    pub(super) fn judge(&mut self, status: &Status, running: Progress) -> Progress {
        let group = self.group;
        let owner = owner_of(status, group);

        // A new daemon kills an unfinished stop, and adopts whatever still runs.
        let is_reloaded = owner
            .zip(self.owner)
            .is_some_and(|(now, then)| now.id == then.id && now.incarnation != then.incarnation);
        if is_reloaded && !self.is_reloaded {
            (self.is_reloaded, self.has_begun, self.polls) = (true, false, 0);
        }

        if owner.is_none_or(|node| node.applied >= Some(self.ordered)) {
            match status
                .groups
                .iter()
                .find(|it| it.id == *group)
                .and_then(|it| it.validation.as_ref())
            {
                Some(RestartValidation::Running) => {
                    return Progress::Waiting(format!(
                        "the configuration of {group} is being tested"
                    ));
                }
                // The owner's report may still be about the restart before this one.
                Some(RestartValidation::Failed(_))
                    if self.polls + 1 < POLLS && matches!(running, Progress::Done) => {}
                Some(RestartValidation::Failed(why)) => {
                    return Progress::Failed(format!("group {group} was not restarted: {why}"));
                }
                None => {}
            }
            self.polls += u32::from(matches!(running, Progress::Done));
            self.has_begun |= status.groups.iter().any(|it| {
                it.id == *group && !matches!(it.phase, GroupPhase::Running | GroupPhase::Unknown)
            });
        }

        match running {
            Progress::Done if self.has_begun => Progress::Done,
            Progress::Done if self.polls < POLLS => {
                Progress::Waiting(format!("group {group} has not begun to restart"))
            }
            Progress::Done if is_reloaded => Progress::Failed(format!(
                "group {group} runs, but may not have been restarted, because the daemon on its \
                 node was replaced meanwhile"
            )),
            progress => progress,
        }
    }
}

fn owner_of<'a>(status: &'a Status, group: &GroupId) -> Option<&'a NodeStatus> {
    let owner = status.groups.iter().find(|it| it.id == *group)?.owner.as_ref()?;
    status.nodes.iter().find(|node| node.id == *owner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use GroupPhase::{Running, Stopping, Unknown};
    use crm_core::data::status::{GroupStatus, NodeState};
    use crm_core::types::id::Incarnation;

    fn status(daemon: u8, phase: GroupPhase) -> Status {
        let node = NodeStatus {
            incarnation: Some(Incarnation(daemon.into())),
            applied: Some(Stamp::default()),
            ..NodeStatus::new("alpha".into(), NodeState::Online)
        };
        let web =
            GroupStatus { owner: Some(node.id.clone()), phase, ..GroupStatus::new("web".into()) };
        Status { nodes: vec![node], groups: vec![web], ..Status::default() }
    }

    /// The verdict when the group keeps running after these two polls.
    fn verdict(seen: [(u8, GroupPhase); 2]) -> Progress {
        let (web, before) = ("web".into(), status(1, Running));
        let mut restart = RestartProgress::new(&web, &before, Stamp::default());
        for (daemon, phase) in seen {
            restart.judge(&status(daemon, phase), Progress::Waiting(String::new()));
        }
        let running = status(seen[1].0, Running);
        let mut verdicts = (0..POLLS).map(|_| restart.judge(&running, Progress::Done));
        verdicts.find(|it| !matches!(it, Progress::Waiting(_))).expect("a verdict")
    }

    #[test]
    fn a_stop_that_a_reload_interrupted_is_not_reported_as_a_restart() {
        assert!(matches!(verdict([(1, Stopping), (2, Unknown)]), Progress::Failed(_)));
        assert!(matches!(verdict([(2, Unknown), (2, Stopping)]), Progress::Done));
        assert!(matches!(verdict([(1, Running), (1, Running)]), Progress::Done));
    }
}
