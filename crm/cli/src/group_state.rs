//! The state of a group, as `crm status` shows it and as commands wait for it.

use crm_api::{is_left_broken, runs};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{GroupStatus, NodeState, Reason, Status};
use crm_core::types::id::GroupId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupState {
    /// The group is served, and is not about to stop.
    Running,
    /// The owner has not reported yet, or is unreachable, so that the last report may be outdated.
    Unknown,
    Frozen,
    Ending,
    AwaitsRepair,
    DownInMaintenance,
    Other(GroupPhase),
}

impl GroupState {
    pub(crate) fn of(group: &GroupStatus, status: &Status) -> GroupState {
        let owner = status.nodes.iter().find(|node| Some(&node.id) == group.owner.as_ref());
        let is_silent =
            owner.is_some_and(|node| matches!(node.state, NodeState::Lost | NodeState::Unseen));
        let awaits_repair = matches!(group.reasons.0[..], [Reason::AwaitsExternalFault { .. }, ..]);
        match group.phase {
            _ if is_silent => GroupState::Unknown,
            GroupPhase::Running if runs(group, status) => match group.ending {
                true => GroupState::Ending,
                false => GroupState::Running,
            },
            GroupPhase::Running | GroupPhase::Starting if is_left_broken(group) => {
                GroupState::Other(GroupPhase::Failed)
            }
            GroupPhase::Running if group.frozen.is_some() => GroupState::Frozen,
            GroupPhase::Running | GroupPhase::Unknown => GroupState::Unknown,
            GroupPhase::Starting if awaits_repair => GroupState::AwaitsRepair,
            GroupPhase::Starting if status.in_maintenance(&group.id) => {
                GroupState::DownInMaintenance
            }
            other => GroupState::Other(other),
        }
    }

    pub(crate) fn word(self) -> &'static str {
        match self {
            GroupState::Running => phase(GroupPhase::Running),
            GroupState::Unknown => phase(GroupPhase::Unknown),
            GroupState::Frozen => "frozen",
            GroupState::Ending => "ending",
            GroupState::AwaitsRepair => "waiting",
            GroupState::DownInMaintenance => "down (maintenance)",
            GroupState::Other(other) => phase(other),
        }
    }
}

/// The copies on nodes that do not own the group, such as `running on alpha`.
pub(crate) fn other_copies(group: &GroupStatus, status: &Status) -> Option<String> {
    let copies = status.other_copies(group).map(|(node, it)| format!("{} on {node}", phase(it)));
    Some(Vec::from_iter(copies).join(", ")).filter(|text| !text.is_empty())
}

pub(crate) fn is_running(group: &GroupStatus, status: &Status) -> bool {
    GroupState::of(group, status) == GroupState::Running
}

pub(crate) fn find_group<'a>(status: &'a Status, group: &GroupId) -> Option<&'a GroupStatus> {
    status.groups.iter().find(|found| found.id == *group)
}

/// The name of a phase in messages.
pub(crate) fn phase(phase: GroupPhase) -> &'static str {
    match phase {
        GroupPhase::Unknown => "unknown",
        GroupPhase::Stopped => "stopped",
        GroupPhase::Starting => "starting",
        GroupPhase::Running => "running",
        GroupPhase::Stopping => "stopping",
        GroupPhase::Failed => "failed",
        GroupPhase::StopFailed => "stop failed",
    }
}
