//! R36: a group that works leaves its node only if the move can be completed.

use super::NodeSituation;
use super::colocation::{Apart, Unit, mates};
use super::index::{GroupIndex, NodeIndex, PerNode};
use super::indexed_input::{Facts, Hold};
use super::needs::unmet;
use super::obstacle::{beside_role, obstacle};
use super::preference::ReadinessRank;
use super::start_conditions::waits_in_vain;
use crate::data::status::{NeedState, Obstacle};

/// Why a unit stays where it works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restraint {
    /// It could not start again without this group.
    Base(GroupIndex),
    /// This group runs with it, and is in maintenance.
    Maintenance(GroupIndex),
}

impl Restraint {
    /// Whether it is about a base that is starting.
    pub(super) fn is_about_to_end(self, facts: &Facts<'_>) -> bool {
        let Restraint::Base(base) = self else { return false };
        stays_on(facts, base).is_some()
            && self.lasting(facts).is_none()
            && !facts.is_retried(base)
            && !facts.situation.intents.in_maintenance(facts.group_id(base))
    }

    /// The explanation for an operator. `None` if the restraint may end at any moment.
    pub(super) fn lasting(self, facts: &Facts<'_>) -> Option<String> {
        match self {
            Restraint::Base(base) => {
                let is_down = facts.groups[base].hold == Hold::Nobody || facts.is_stopped(base);
                let base = facts.group_id(base);
                if facts.situation.held_up.values().any(|from| from == base) {
                    return Some(format!(
                        "it could not start again before the edit of {base} ends"
                    ));
                }
                if !is_down && facts.situation.intents.maintained.contains_key(base) {
                    return Some(format!(
                        "a group could not start again while {base} is in maintenance"
                    ));
                }
                is_down.then(|| format!("it could not start again while group {base} is down"))
            }
            Restraint::Maintenance(mate) => {
                Some(format!("group {} runs with it, and is in maintenance", facts.group_id(mate)))
            }
        }
    }
}

/// The node on which the group runs and may stay.
pub(super) fn works_on(facts: &Facts<'_>, group: GroupIndex) -> Option<NodeIndex> {
    stays_on(facts, group).filter(|_| facts.is_running(group))
}

/// The same for a group that may also be starting or restarting there.
pub(super) fn stays_on(facts: &Facts<'_>, group: GroupIndex) -> Option<NodeIndex> {
    let state = &facts.groups[group];
    let is_wanted = state.held && !facts.is_stopped(group);
    state.owned_by().filter(|node| is_wanted && obstacle(facts, group, *node).is_none())
}

/// A group outside `core` that does not work, and that one of `moving` would wait for. The
/// working groups that require them would have to start again too.
pub(super) fn missing_base(
    facts: &Facts<'_>,
    core: &[GroupIndex],
    mut moving: Vec<GroupIndex>,
) -> Option<GroupIndex> {
    let mut at = 0;
    while let Some(group) = moving.get(at).copied() {
        if let Some(from) = facts.situation.held_up.get(facts.group_id(group)) {
            return Some(facts.group(from).unwrap_or(group));
        }
        if let Some(base) = maintained_elsewhere(facts, group) {
            return Some(base);
        }
        for base in facts.groups[group].spec.starts_after.iter().filter_map(|id| facts.group(id)) {
            // A group that is stopped for this very move will start again after it.
            let previous = facts.situation.previous.groups.get(facts.group_id(base));
            let stops_for = previous.and_then(|it| facts.group(it.stops_for.as_ref()?));
            if !core.contains(&base) && stops_for.is_none_or(|it| !core.contains(&it)) {
                if works_on(facts, base).is_none() {
                    return Some(base);
                }
            } else if !moving.contains(&base) {
                moving.push(base);
            }
        }
        for dependent in &facts.groups[group].required_by {
            if stays_on(facts, *dependent).is_some() && !moving.contains(dependent) {
                moving.push(*dependent);
            }
        }
        at += 1;
    }
    None
}

/// A group that an edit has tied this one to, and that a maintenance keeps on another node.
fn maintained_elsewhere(facts: &Facts<'_>, group: GroupIndex) -> Option<GroupIndex> {
    let here = facts.nodes[facts.groups[group].owned_by()?].id;
    mates(facts, group).find(|base| {
        facts.situation.intents.maintained.contains_key(facts.group_id(*base))
            && facts.maintained_on(*base).is_some_and(|node| node != here)
    })
}

/// Whether a group that follows a role would run on the node, together with all that now works
/// beside it.
pub(super) fn can_move_with_dependents(
    facts: &Facts<'_>,
    group: GroupIndex,
    node: NodeIndex,
) -> bool {
    let names = |one, other| mates(facts, one).any(|mate| mate == other);
    let mut core = vec![group];
    while let Some(mate) = facts.groups.indices().find(|other| {
        let is_tied = core.iter().any(|own| names(*own, *other) || names(*other, *own));
        is_tied
            && !core.contains(other)
            && (facts.is_running(*other) || stays_on(facts, *other).is_some())
    }) {
        core.push(mate);
    }

    let can_follow = |mate: &GroupIndex| {
        let spec = facts.groups[*mate].spec;
        let has_other_role =
            spec.follow.is_some() && spec.follow != facts.groups[group].spec.follow;
        let is_maintained = facts.situation.intents.in_maintenance(&spec.id);
        !has_other_role && !is_maintained && beside_role(facts, *mate, node).is_none()
    };

    // These may have stopped for this very move, so their bases do not count.
    let is_restarting = |it: GroupIndex| {
        (facts.groups[it].returns_to.is_some() || facts.groups[it].pauses)
            && !waits_in_vain(facts, it)
    };
    let mut paused = facts
        .groups
        .indices()
        .filter(|other| is_restarting(*other) && core.iter().any(|own| names(*other, *own)));
    core[1..].iter().all(can_follow)
        && paused.all(|it| can_follow(&it))
        && missing_base(facts, &core, core.clone()).is_none()
}

/// Whether a move would interrupt the unit: it has grants, and none is ending for a move.
pub(super) fn is_settled(facts: &Facts<'_>, unit: &Unit) -> bool {
    let groups = || unit.core.iter().map(|group| &facts.groups[*group]);
    groups().any(|group| group.held) && groups().all(|it| !it.ends() || it.pauses)
}

/// Whether an online node will soon know if it can run these groups. An optional move waits for
/// that, or the first answer would choose the target and a later one would cause another move.
pub(super) fn is_undecided(facts: &Facts<'_>, groups: &[GroupIndex], node: NodeIndex) -> bool {
    let obstacles = || groups.iter().filter_map(|group| obstacle(facts, *group, node));
    let mut needs = groups.iter().flat_map(|group| unmet(facts, *group, node));
    let is_available =
        facts.nodes[node].situation == NodeSituation::Online && !facts.nodes[node].standby;
    is_available
        && obstacles().all(|it| it.may_pass_at_once())
        && (obstacles().next().is_some()
            || needs.any(|need| need.state == NeedState::Pending)
            || ReadinessRank::of(facts, groups, node) == ReadinessRank::Pending)
}

/// Whether a service that these groups need is being restarted node by node. Optional moves wait
/// for the end of that, because it moves them anyway.
pub(super) fn awaits_rolling_restart(facts: &Facts<'_>, groups: &[GroupIndex]) -> bool {
    let mut needs = groups.iter().flat_map(|group| &facts.groups[*group].spec.needs);
    needs.any(|need| facts.situation.intents.rolling.keys().any(|id| id.as_str() == need))
}

/// Whether services that these groups need are restarting, but only on nodes that none of their
/// users has to leave for it.
fn awaits_unused_copy(facts: &Facts<'_>, core: &[GroupIndex]) -> bool {
    let has_to_leave = |group: &GroupIndex| {
        let state = &facts.groups[*group];
        facts.situation.intents.rolling.iter().any(|(id, restart)| {
            state.spec.needs.iter().any(|need| need == id.as_str())
                && restart.nodes.first().and_then(|it| facts.node(it)) == state.owner()
        })
    };
    let is_paused = |id| facts.situation.intents.in_maintenance(id);
    awaits_rolling_restart(facts, core)
        && !core.iter().any(has_to_leave)
        && !facts.situation.intents.rolling.keys().any(is_paused)
}

/// Whether a node is undecided about these groups, or about one that may not share their node.
fn awaits_answers(facts: &Facts<'_>, core: &[GroupIndex]) -> bool {
    let avoids =
        |one: GroupIndex, other| facts.groups[one].spec.avoids.contains(facts.group_id(other));
    let mut avoided = facts
        .groups
        .indices()
        .filter(|other| core.iter().any(|own| avoids(*own, *other) || avoids(*other, *own)));
    let is_open =
        |groups: &[GroupIndex]| facts.nodes.indices().any(|at| is_undecided(facts, groups, at));
    is_open(core) || avoided.any(|other| is_open(&[other]))
}

/// Two groups of a unit that an edit has left on different nodes. All its groups stay as they are
/// until it is known where they will meet.
pub(super) fn waits_to_meet(facts: &Facts<'_>, core: &[GroupIndex]) -> Option<[GroupIndex; 2]> {
    let mut places = Vec::new();
    for (group, state) in core.iter().map(|group| (*group, &facts.groups[*group])) {
        if state.hold == Hold::Nobody {
            continue;
        }
        let node = state.owned_by().filter(|node| obstacle(facts, group, *node).is_none())?;
        if !state.held || state.destination.is_some() {
            return None;
        }
        places.push((group, node));
    }

    let (first, home) = *places.first()?;
    let (other, _) = *places.iter().find(|(_, node)| *node != home)?;
    let may_share = |node| {
        places.iter().filter_map(|it| obstacle(facts, it.0, node)).all(|it| it.may_pass_at_once())
    };
    let is_open = awaits_answers(facts, core) || awaits_unused_copy(facts, core);
    (is_open && facts.nodes.indices().any(may_share)).then_some([first, other])
}

/// A dependent that cannot run beside its working bases, and for which they do not move to one of
/// the `possible` nodes. While that may still change, a dependent that runs elsewhere keeps
/// running.
pub(super) fn dependent_left_behind(
    facts: &Facts<'_>,
    core: &[GroupIndex],
    apart: &[(GroupIndex, Apart)],
    possible: &PerNode<bool>,
    is_tied_down: bool,
) -> Option<(GroupIndex, Apart)> {
    let mut bases = core.iter().filter(|group| facts.groups[**group].spec.runs_with.is_empty());
    let leader = *bases.next()?;
    let home = stays_on(facts, leader)?;
    if possible[home] || bases.any(|base| stays_on(facts, *base) != Some(home)) {
        return None;
    }

    let is_ready = |node| ReadinessRank::of(facts, core, node) == ReadinessRank::NoObjection;
    let has_target = possible.indices().any(|node| possible[node] && is_ready(node));
    let awaits_target = possible.indices().any(|node| is_undecided(facts, core, node));
    let running =
        core.iter().copied().filter(|it| facts.is_running(*it) || stays_on(facts, *it).is_some());
    core.iter().copied().find_map(|group| {
        let found = obstacle(facts, group, home)?;
        let may_pass =
            found.may_pass_at_once() || matches!(found, Obstacle::EligibilityUnknown { .. });
        let base = missing_base(facts, core, running.clone().chain([group]).collect());
        let lacks_base = base.is_some_and(|it| Restraint::Base(it).lasting(facts).is_some());
        let loses_base = apart.iter().any(|(base, why)| {
            matches!(why, Apart::NoCommonNode | Apart::MateDown(_))
                && facts.groups[group].spec.starts_after.contains(facts.group_id(*base))
                && stays_on(facts, group).is_none()
        });

        if is_tied_down || lacks_base || loses_base || !(has_target || awaits_target) {
            Some((group, Apart::NoCommonNode))
        } else if may_pass || !has_target || base.is_some() {
            // What must run with it may already work on the node that they will all go to.
            let is_there =
                |it: &GroupIndex| works_on(facts, *it).is_some_and(|node| possible[node]);
            let runs = works_on(facts, group).is_some() || core.iter().any(is_there);
            Some((group, if runs { Apart::MateStuck(leader) } else { Apart::NoCommonNode }))
        } else {
            None
        }
    })
}
