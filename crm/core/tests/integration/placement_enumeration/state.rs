//! The state of a cluster, and the states from which the search begins.

use super::layout::{Layout, MAX, PRIMARY, vary};
use super::set::Set;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    pub(super) groups: [GroupState; MAX],
    pub(super) nodes: [NodeState; MAX],
    /// The node that was granted the primary last. Its data are the newest.
    pub(super) last_primary: usize,
    /// What placement has asked to remember, as a number that `Planner` gave it.
    pub(super) memory: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupState {
    pub(super) grant: Option<Grant>,
    pub(super) is_stopped: bool,
    pub(super) is_maintained: bool,
    pub(super) pin: Option<usize>,
    /// The nodes for which the record has a failure.
    pub(super) failed: Set,
    /// The nodes on which it had failed while it ran nowhere. Only a minute of work empties this.
    pub(super) tried: Set,
    pub(super) awaits_retry: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Grant {
    pub(super) node: usize,
    pub(super) is_ending: bool,
    pub(super) phase: Phase,
    /// How many other grants are older.
    pub(super) arrival: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Stopped,
    Starting,
    Running,
    Stopping,
    Failed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeState {
    pub(super) presence: Presence,
    pub(super) is_standby: bool,
    pub(super) lacks_need: bool,
    pub(super) role: Option<Role>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Presence {
    #[default]
    Online,
    /// It will answer again within the tolerated pause.
    Paused,
    /// It has died, and the proof is still to come.
    Silent,
    Dead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Primary,
    Standby,
}

impl GroupState {
    pub(super) fn owner(&self) -> Option<usize> {
        self.grant.map(|grant| grant.node)
    }

    /// Its owner, unless it has been told to stop.
    pub(super) fn holder(&self) -> Option<usize> {
        self.grant.filter(|grant| !grant.is_ending).map(|grant| grant.node)
    }
}

impl State {
    /// The node on which the group runs or starts, and has neither failed nor been told to stop.
    pub(super) fn home(&self, group: usize) -> Option<usize> {
        let Grant { node, is_ending, phase, .. } = self.groups[group].grant?;
        let is_alive = matches!(self.nodes[node].presence, Presence::Online | Presence::Paused);
        let has_failed = matches!(phase, Phase::Stopping | Phase::Failed);
        (is_alive && !is_ending && !has_failed).then_some(node)
    }

    pub(super) fn runs(&self, group: usize) -> bool {
        self.home(group).is_some()
            && self.groups[group].grant.is_some_and(|grant| grant.phase == Phase::Running)
    }

    /// Whether the node's data allow it to be the primary.
    pub(super) fn may_be_primary(&self, node: usize) -> bool {
        node == self.last_primary || self.nodes[node].role.is_some()
    }

    /// Numbers the grants from 0, so that equal orders give equal states. The order of arrival
    /// matters only for `avoids`.
    pub(super) fn renumber_grants(&mut self, layout: &Layout) {
        let matters = layout.groups.iter().any(|spec| !spec.avoids.is_empty());
        let arrivals = self.groups.map(|group| group.grant.map(|grant| grant.arrival));
        for grant in self.groups.iter_mut().filter_map(|group| group.grant.as_mut()) {
            let older = arrivals.iter().flatten().filter(|it| matters && **it < grant.arrival);
            grant.arrival = older.count();
        }
    }
}

#[derive(Clone, Copy)]
enum Condition {
    Normal,
    Stopped,
    Maintained,
    /// It has just failed on its node. Without a node, it has failed on all.
    Failed,
}

/// Every place of every group, with at most `abnormal` groups stopped, maintained or failed. A
/// state may break the layout's ties, as it does after an edit.
pub(super) fn first_states(layout: &Layout, abnormal: usize) -> Vec<State> {
    use Condition::{Failed, Maintained, Normal, Stopped};
    let places: Vec<Option<usize>> = layout.nodes.iter().map(Some).chain([None]).collect();

    let mut states = vec![State::default()];
    for group in layout.all() {
        states = vary(states, &places, |state, place| {
            let grant =
                |node| Grant { node, is_ending: false, phase: Phase::Running, arrival: group };
            state.groups[group].grant = place.map(grant);
        });
        states = vary(states, &[Normal, Stopped, Maintained, Failed], |state, condition| {
            put_into(layout, &mut state.groups[group], condition);
        });
    }
    let is_abnormal = |it: &&GroupState| it.is_stopped || it.is_maintained || !it.failed.is_empty();
    states.retain(|state| state.groups.iter().filter(is_abnormal).count() <= abnormal);

    for state in &mut states {
        state.renumber_grants(layout);
        if layout.has_primary {
            give_roles(layout, state);
        }
    }
    states
}

fn put_into(layout: &Layout, group: &mut GroupState, condition: Condition) {
    match (condition, &mut group.grant) {
        (Condition::Normal, _) => {}
        (Condition::Stopped, _) => group.is_stopped = true,
        (Condition::Maintained, _) => group.is_maintained = true,
        (Condition::Failed, Some(grant)) => {
            grant.phase = Phase::Failed;
            group.failed = Set::of(grant.node);
        }
        (Condition::Failed, None) => (group.failed, group.tried) = (layout.nodes, layout.nodes),
    }
}

fn give_roles(layout: &Layout, state: &mut State) {
    state.last_primary = state.groups[PRIMARY].owner().unwrap_or(0);
    for node in layout.nodes {
        state.nodes[node].role = match node == state.last_primary {
            true => state.runs(PRIMARY).then_some(Role::Primary),
            false => Some(Role::Standby),
        };
    }
    for follower in layout.followers(PRIMARY) {
        state.groups[follower].is_maintained |= state.groups[PRIMARY].is_maintained;
    }
}

/// Those of `states` in which a node has no group, with that node in standby. From there, groups
/// fail while the node is away, and meet a node that they never tried when it is back.
pub(super) fn with_a_node_away(layout: &Layout, states: &[State]) -> Vec<State> {
    let mut found = Vec::new();
    for (mut state, node) in states.iter().flat_map(|it| layout.nodes.iter().map(|at| (*it, at))) {
        if state.groups.iter().all(|group| group.owner() != Some(node)) {
            state.nodes[node].is_standby = true;
            found.push(state);
        }
    }
    found
}
