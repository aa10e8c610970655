//! Tries every assignment of groups to nodes, and keeps those that the manual allows.

use super::layout::{Follows, Layout, MAX, OnNeedFailure, PRIMARY};
use super::set::Set;
use super::state::{Presence, Role, State};

/// Where the groups could run, if every start succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Assignment {
    pub(super) nodes: [Option<usize>; MAX],
    pub(super) served: Set,
    /// The served groups whose needs are healthy on their node.
    pub(super) content: Set,
    /// The served groups that would not have to stop or start.
    pub(super) undisturbed: Set,
    /// The groups that would start on a node where they have failed before a retry or `crm clear`.
    pub(super) retried: Set,
}

impl Assignment {
    pub(super) fn is_as_good_as(&self, other: &Assignment) -> bool {
        self.served.includes(other.served) && self.content.includes(other.content)
    }
}

pub(super) fn assignments(layout: &Layout, state: &State) -> Vec<Assignment> {
    let mut all = vec![Assignment::default()];
    for group in layout.all() {
        let mut extended = Vec::new();
        for earlier in all {
            // Nothing stops a group in maintenance.
            if !state.groups[group].is_maintained || state.home(group).is_none() {
                extended.push(earlier);
            }
            for node in layout.nodes {
                extended.extend(extend(layout, state, earlier, group, node));
            }
        }
        all = extended;
    }
    all
}

/// Adds `group` on `node` to an assignment of the groups before it, if it can run there.
fn extend(
    layout: &Layout,
    state: &State,
    mut earlier: Assignment,
    group: usize,
    node: usize,
) -> Option<Assignment> {
    let (spec, it) = (&layout.groups[group], &state.groups[group]);
    let is_there = state.home(group) == Some(node);
    // A dependent does not wait on a node to which only a switchover could bring its base.
    let bases = spec.runs_with.filter(|base| !state.groups[base].is_maintained);
    let keeps_role =
        (bases | Set::of(group)).iter().all(|one| has_role(layout, one, state.nodes[node].role));
    let stays = is_there
        && (it.is_maintained || (keeps_role && earlier.undisturbed.includes(spec.requires)));

    // While its base is in maintenance, a dependent stays as it is: running or down.
    let is_with = |base: usize| match state.groups[base].is_maintained {
        true => is_there && earlier.served.has(base),
        false => earlier.nodes[base] == Some(node),
    };
    let is_allowed = match it.is_maintained {
        true => is_there,
        false => {
            is_possible(layout, state, group, node)
                && has_role(layout, group, role_then(state, &earlier, node))
                && spec.runs_with.iter().all(is_with)
                && (stays || earlier.served.includes(spec.starts_after))
        }
    };
    if !is_allowed {
        return None;
    }

    earlier.nodes[group] = Some(node);
    earlier.served |= Set::of(group);
    if spec.need.is_none() || !state.nodes[node].lacks_need {
        earlier.content |= Set::of(group);
    }
    if stays {
        earlier.undisturbed |= Set::of(group);
    }
    let changes_role =
        spec.follows.is_some() && role_then(state, &earlier, node) != state.nodes[node].role;
    if (!is_there || changes_role) && it.tried.has(node) {
        earlier.retried |= Set::of(group);
    }
    Some(earlier)
}

/// Rules 3 and 4 of the manual, apart from the role.
pub(super) fn is_possible(layout: &Layout, state: &State, group: usize, node: usize) -> bool {
    let (it, there) = (&state.groups[group], &state.nodes[node]);
    let lacks_need = there.lacks_need && layout.groups[group].need == Some(OnNeedFailure::Stop);
    let lacks_data = layout.is_primary(group) && !state.may_be_primary(node);
    matches!(there.presence, Presence::Online | Presence::Paused)
        && !(it.is_stopped || there.is_standby || it.failed.has(node) || lacks_need || lacks_data)
}

/// The node's role once the primary is where the assignment has it, and all servers have rejoined.
fn role_then(state: &State, assignment: &Assignment, node: usize) -> Option<Role> {
    match assignment.nodes[PRIMARY] {
        Some(primary) if !state.groups[PRIMARY].is_maintained => {
            Some(if primary == node { Role::Primary } else { Role::Standby })
        }
        Some(_) => state.nodes[node].role,
        None => state.nodes[node].role.filter(|role| *role == Role::Standby),
    }
}

pub(super) fn has_role(layout: &Layout, group: usize, role: Option<Role>) -> bool {
    match layout.groups[group].follows {
        None => true,
        Some(Follows::Primary) => role == Some(Role::Primary),
        Some(Follows::Standby) => role == Some(Role::Standby),
        Some(Follows::StandbyOtherwisePrimary) => role.is_some(),
    }
}
