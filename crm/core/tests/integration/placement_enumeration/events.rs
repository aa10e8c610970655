//! What happens to a cluster from outside: commands, failures, repairs and the passing of time.

use super::layout::Layout;
use super::set::Set;
use super::state::{Phase, Presence, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Stop {
        group: usize,
    },
    Start {
        group: usize,
    },
    Migrate {
        group: usize,
        node: usize,
    },
    Clear {
        group: usize,
    },
    Maintenance {
        group: usize,
        on: bool,
    },
    Standby {
        node: usize,
        on: bool,
    },
    Failure {
        group: usize,
    },
    Retry {
        group: usize,
    },
    /// A group that was retried has worked for a minute.
    Minute {
        group: usize,
    },
    Need {
        node: usize,
        fails: bool,
    },
    Death {
        node: usize,
    },
    Return {
        node: usize,
    },
    Pause {
        node: usize,
    },
}

/// The events that can happen in this state and that change it, each with the next state.
pub(super) fn events(layout: &Layout, state: &State, is_at_rest: bool) -> Vec<(Event, State)> {
    let mut events = Vec::new();
    for group in layout.all() {
        events.extend(events_of_group(layout, state, group, is_at_rest));
    }
    for node in layout.nodes {
        events.extend(events_of_node(layout, state, node, is_at_rest));
    }
    let all = events.into_iter().map(|event| (event, after(layout, *state, event)));
    all.filter(|(_, next)| next != state).collect()
}

fn events_of_group(layout: &Layout, state: &State, group: usize, is_at_rest: bool) -> Vec<Event> {
    let it = &state.groups[group];
    let mut events = vec![Event::Stop { group }, Event::Start { group }, Event::Clear { group }];
    // A maintenance begins only when the moves under way have ended.
    if it.is_maintained || is_at_rest {
        events.push(Event::Maintenance { group, on: !it.is_maintained });
    }
    if it.is_maintained {
        return events;
    }

    // The command refuses more than this. But its target can change right after it has answered.
    if !it.is_stopped {
        events.extend(layout.nodes.iter().map(|node| Event::Migrate { group, node }));
    }
    if state.home(group).is_some_and(|node| state.nodes[node].presence == Presence::Online) {
        events.push(Event::Failure { group });
    }
    if it.awaits_retry {
        events.push(Event::Retry { group });
    }
    if state.runs(group) {
        events.push(Event::Minute { group });
    }
    events
}

fn events_of_node(layout: &Layout, state: &State, node: usize, is_at_rest: bool) -> Vec<Event> {
    let it = &state.nodes[node];
    let mut events = vec![Event::Standby { node, on: !it.is_standby }];
    if it.presence == Presence::Dead && is_at_rest {
        events.push(Event::Return { node });
    }
    if it.presence == Presence::Online && layout.groups.iter().any(|spec| spec.need.is_some()) {
        events.push(Event::Need { node, fails: !it.lacks_need });
    }
    if state.nodes.iter().all(|other| other.presence == Presence::Online) {
        events.push(Event::Death { node });
        events.extend((!is_at_rest).then_some(Event::Pause { node }));
    }
    events
}

fn after(layout: &Layout, mut state: State, event: Event) -> State {
    let State { groups, nodes, .. } = &mut state;
    match event {
        Event::Stop { group } => (groups[group].is_stopped, groups[group].pin) = (true, None),
        Event::Start { group } => groups[group].is_stopped = false,
        Event::Migrate { group, node } if groups[group].owner() == Some(node) => {
            groups[group].pin.take_if(|pin| *pin != node);
        }
        Event::Migrate { group, node } => groups[group].pin = Some(node),
        Event::Clear { group } => {
            let owner = groups[group].owner();
            groups[group].failed = Set::EMPTY;
            groups[group].pin.take_if(|pin| Some(*pin) == owner);
        }
        Event::Maintenance { group, on } => {
            for group in Set::of(group) | layout.followers(group) {
                groups[group].is_maintained = on;
            }
        }
        Event::Standby { node, on } => nodes[node].is_standby = on,
        Event::Failure { group } => {
            let grant = groups[group].grant.as_mut().expect("only a granted group fails");
            grant.phase = Phase::Stopping;
            groups[group].failed |= Set::of(grant.node);
        }
        Event::Retry { group } => groups[group].failed = Set::EMPTY,
        Event::Minute { group } => groups[group].tried = Set::EMPTY,
        Event::Need { node, fails } => nodes[node].lacks_need = fails,
        Event::Death { node } => nodes[node].presence = Presence::Silent,
        Event::Return { node } => nodes[node].presence = Presence::Online,
        Event::Pause { node } => nodes[node].presence = Presence::Paused,
    }
    state
}
