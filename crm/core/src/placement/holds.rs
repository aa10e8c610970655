//! Holds: what keeps the coordinator from acting on a part of placement's answer just yet.
//!
//! Placement says where each group should be. Whether a copy has been checked or a move prepared is
//! known only to planning, which returns that as holds. [`apply_holds`] is the only function that
//! changes an answer. A hold never stops a group, and never sends one to another node.

use super::choice::{Choice, Placement};
use crate::data::record::{Grant, Intents};
use crate::data::status::{Reason, Reasons};
use crate::model::Cluster;
use crate::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap, SortedSet};
use thiserror::Error;

pub type Holds = Vec<(GroupId, Hold)>;

#[derive(Clone, Debug)]
pub enum Hold {
    /// The group does not start, because the election of its primary is not final.
    AwaitsElection,
    /// The group does not start on this node before the node has checked its copy (R22).
    AwaitsDataCheck { node: NodeId },
    /// The group does not stop before its `prepare` has ended (R43).
    Prepare,
    /// The group keeps running on its owner, and so do the groups that would move with it.
    Move(Stay),
    /// The same, because the group would have no node afterwards (R44).
    NoTarget,
    /// Placement was allowed to use this node, which is to be emptied. This only gives the reason.
    Kept { node: NodeId, cause: Stay },
    /// A recent move of the group was given up. This only adds to the reason.
    GivenUp { why: String },
}

/// Why a group stays on a node that it is to leave.
#[derive(Clone, Debug, Error)]
pub enum Stay {
    #[error("it stays on {owner} until {to} is back and its copy of {group} has caught up")]
    AwaitsNode { owner: NodeId, group: GroupId, to: NodeId },
    #[error("it stays on {owner} until the standby of {group} on {to} has caught up")]
    AwaitsStandby { owner: NodeId, group: GroupId, to: NodeId },
    #[error("it stays on {owner} until the copy of {group} on {to} is confirmed to be up to date")]
    AwaitsCopy { owner: NodeId, group: GroupId, to: NodeId },
    #[error("it does not move to {to} yet: {objection}")]
    AwaitsPrecheck { to: NodeId, objection: Objection },
    #[error("it does not move to {to} without `crm migrate --force`: {loss}")]
    WouldLose { to: NodeId, loss: String },
    #[error("it stays on {owner}, which needs a reboot: no other node can run it")]
    NeedsReboot { owner: NodeId },
}

/// Why the precheck of a move has not passed.
#[derive(Clone, Debug, Hash, Error)]
pub enum Objection {
    #[error("node {node} is checking {group}")]
    Checking { node: NodeId, group: GroupId },
    #[error("on {node}, {why}")]
    Found { node: NodeId, why: String },
    #[error("the new definition of {group} does not start")]
    EditFails { group: GroupId },
}

/// The answer that the grants are to follow now. `serving` gives the node on which a group runs,
/// unless the group has been told to stop. If several holds keep one move back, the first one gives
/// the reason.
pub fn apply_holds<'a>(
    mut placement: Placement,
    holds: Holds,
    cluster: &Cluster,
    intents: &Intents,
    grants: &SortedMap<GroupId, Grant>,
    serving: impl Fn(&GroupId) -> Option<&'a NodeId>,
) -> Placement {
    let mut held_moves = Vec::new();
    for (group, hold) in holds {
        let Some(choice) = placement.groups.get_mut(&group) else { continue };
        held_moves.extend(hold_one(choice, hold).map(|reason| (group, reason)));
    }

    let mut stayed = SortedSet::new();
    for (group, reason) in held_moves {
        // On an emptied node, the followers have nowhere to go until their primary has moved.
        let owner = grants.get(&group).map(|grant| &grant.owner);
        let tied = if owner.is_some_and(|owner| intents.empties(owner)) {
            cluster.tied_to_with_followers(&group)
        } else {
            cluster.tied_to(&group)
        };
        let mut staying = same_step(&placement, &group);
        staying.extend(tied.into_iter().filter(|id| serving(id) == owner).cloned());

        for id in staying {
            if let Some(owner) = serving(&id)
                && let Some(choice) = placement.groups.get_mut(&id)
                && choice.node.as_ref() != Some(owner)
            {
                choice.node = Some(owner.clone());
                choice.reason = reason.clone();
                // A service that it needs is not restarted under it meanwhile (R35).
                (choice.move_is_delayed, choice.is_unsettled) = (true, true);
                stayed.insert(id);
            }
        }
    }

    // A group no longer has to stop for a base that stays.
    for choice in placement.groups.values_mut() {
        let kept_base = choice.stops_for.take_if(|base| stayed.contains(base));
        if kept_base.is_some() && choice.wait {
            choice.reason = Reasons(vec![Reason::Stays]);
        }
    }
    placement
}

/// Applies a hold that concerns only this group. For a held move, returns the reason instead.
fn hold_one(choice: &mut Choice, hold: Hold) -> Option<Reasons> {
    let reason = |text: String| Reason::Other { text };
    match hold {
        Hold::Move(cause) => return Some(Reasons(vec![reason(cause.to_string())])),
        Hold::NoTarget => return Some(choice.reason.clone()),
        Hold::AwaitsElection => choice.wait = true,
        Hold::AwaitsDataCheck { node } => {
            if choice.node.as_ref() == Some(&node) && !choice.wait {
                let text = format!("it waits until node {node} has checked its copy of the data");
                choice.reason.0.push(reason(text));
                (choice.wait, choice.move_is_delayed) = (true, true);
            }
        }
        Hold::Prepare => {
            choice.reason.0.push(reason("its move is being prepared".to_owned()));
            choice.awaits_prepare = true;
        }
        Hold::Kept { node, cause } => {
            if choice.node == Some(node) {
                choice.reason = Reasons(vec![reason(cause.to_string())]);
            }
        }
        Hold::GivenUp { why } => choice.reason.0.push(reason(why)),
    }
    None
}

/// The groups that move in one step with this one. A step is taken whole or not at all.
fn same_step(placement: &Placement, group: &GroupId) -> SortedSet<GroupId> {
    let Some(held) = placement.groups.get(group).filter(|choice| choice.step.is_some()) else {
        return SortedSet::new();
    };
    let members = placement.groups.iter();
    let members = members.filter(|(_, other)| other.step.is_some() && other.family == held.family);
    members.map(|(id, _)| id.clone()).collect()
}
