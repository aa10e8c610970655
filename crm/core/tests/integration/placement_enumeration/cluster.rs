//! What a cluster does by itself: the coordinator turns choices into grants, and nodes apply them.
//! Every start and every stop succeeds.

use super::layout::{Layout, MAX, PRIMARY};
use super::planner::{Answer, Choice};
use super::set::Set;
use super::state::{Grant, Phase, Presence, Role, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The coordinator plans, and commits the grants that follow from its answer.
    Plan,
    /// A node learns that it has to start or stop a group.
    CallBegins {
        group: usize,
    },
    CallEnds {
        group: usize,
    },
    /// A node's server becomes a standby of the present primary.
    Rejoins {
        node: usize,
    },
    Resumes {
        node: usize,
    },
    IsProvedDead {
        node: usize,
    },
}

/// The state after one plan.
pub(super) fn planned(layout: &Layout, before: &State, answer: &Answer) -> State {
    let mut state = *before;
    for group in layout.all() {
        let choice = &answer[group];
        let it = &mut state.groups[group];
        it.grant = next_grant(layout, before, group, choice);
        it.pin.take_if(|_| choice.ends_pin);

        let is_wanted = !it.is_stopped && !it.is_maintained;
        let is_nowhere = it.grant.is_none() && choice.node.is_none() && !choice.wait;
        it.awaits_retry = is_wanted && is_nowhere && !it.failed.is_empty();
        if it.awaits_retry {
            it.tried |= it.failed;
        }
    }
    if let Some(node) = state.groups[PRIMARY].owner().filter(|_| layout.has_primary) {
        state.last_primary = node;
    }
    state.renumber_grants(layout);
    state
}

/// One safe step for one group: no node gets it before its owner is proved to have stopped it.
fn next_grant(layout: &Layout, state: &State, group: usize, choice: &Choice) -> Option<Grant> {
    let it = &state.groups[group];
    let is_online = |node: usize| state.nodes[node].presence == Presence::Online;
    let target = choice.wanted().filter(|node| !choice.wait && is_online(*node));
    let new =
        target.map(|node| Grant { node, is_ending: false, phase: Phase::Stopped, arrival: MAX });
    let Some(grant) = it.grant else { return new.filter(|_| !it.is_maintained) };

    let has_stopped = grant.is_ending && matches!(grant.phase, Phase::Stopped | Phase::Failed);
    let is_free = state.nodes[grant.node].presence == Presence::Dead
        || (has_stopped && is_online(grant.node));
    let stays = choice.wanted() == Some(grant.node);
    if is_free && layout.is_primary(group) && !it.is_maintained {
        // A primary is chosen only while no node has the role.
        None
    } else if is_free && stays {
        new.or(Some(grant))
    } else if is_free {
        new
    } else if !stays && !grant.is_ending && !choice.stops_later && is_online(grant.node) {
        Some(Grant { is_ending: true, arrival: MAX, ..grant })
    } else {
        Some(grant)
    }
}

/// The call that the owner of a group has to begin, as the phase that it will report.
fn due_call(state: &State, group: usize) -> Option<Phase> {
    let it = &state.groups[group];
    let grant = it.grant.filter(|grant| state.nodes[grant.node].presence == Presence::Online)?;
    match (grant.is_ending, grant.phase) {
        _ if it.is_maintained || (!grant.is_ending && it.failed.has(grant.node)) => None,
        (false, Phase::Stopped | Phase::Failed) => Some(Phase::Starting),
        (true, Phase::Starting | Phase::Running) => Some(Phase::Stopping),
        _ => None,
    }
}

fn set_phase(state: &mut State, group: usize, phase: Phase) {
    state.groups[group].grant = state.groups[group].grant.map(|it| Grant { phase, ..it });
}

/// The state after all nodes have begun their calls.
pub(super) fn applied(layout: &Layout, mut state: State) -> State {
    for group in layout.all() {
        if let Some(phase) = due_call(&state, group) {
            set_phase(&mut state, group, phase);
        }
    }
    state
}

/// Everything that a node can report next, each with the next state.
pub(super) fn reports(layout: &Layout, state: &State) -> Vec<(Progress, State)> {
    let of_groups = layout.all().iter().filter_map(|group| report_on(layout, *state, group));
    let of_nodes = layout.nodes.iter().filter_map(|node| change_of(layout, *state, node));
    of_groups.chain(of_nodes).collect()
}

fn report_on(layout: &Layout, mut state: State, group: usize) -> Option<(Progress, State)> {
    if let Some(phase) = due_call(&state, group) {
        set_phase(&mut state, group, phase);
        return Some((Progress::CallBegins { group }, state));
    }

    let grant = state.groups[group].grant?;
    let phase = match grant.phase {
        _ if state.nodes[grant.node].presence != Presence::Online => return None,
        Phase::Starting => Phase::Running,
        Phase::Stopping if grant.is_ending => Phase::Stopped,
        Phase::Stopping => Phase::Failed,
        _ => return None,
    };
    set_phase(&mut state, group, phase);
    if layout.is_primary(group) {
        state.nodes[grant.node].role = (phase == Phase::Running).then_some(Role::Primary);
    }
    Some((Progress::CallEnds { group }, state))
}

fn change_of(layout: &Layout, mut state: State, node: usize) -> Option<(Progress, State)> {
    let may_rejoin =
        layout.has_primary && state.runs(PRIMARY) && !state.groups[PRIMARY].is_maintained;
    let it = &mut state.nodes[node];
    let progress = match it.presence {
        Presence::Paused => {
            it.presence = Presence::Online;
            Progress::Resumes { node }
        }
        Presence::Silent => {
            (it.presence, it.role) = (Presence::Dead, None);
            Progress::IsProvedDead { node }
        }
        Presence::Online if may_rejoin && it.role.is_none() => {
            it.role = Some(Role::Standby);
            state.groups[PRIMARY].failed = state.groups[PRIMARY].failed - Set::of(node);
            Progress::Rejoins { node }
        }
        Presence::Online | Presence::Dead => return None,
    };
    Some((progress, state))
}
