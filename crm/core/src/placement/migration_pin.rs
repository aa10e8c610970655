//! A pin holds the target node of a `crm migrate`. The pin ends when the group has arrived or
//! cannot get there. If `failback: auto` would undo the move at once, the pin stays until an
//! operator clears it or the node fails.

use super::anti_colocation::Occupancy;
use super::choose::goes_home;
use super::colocation::{Apart, Unit};
use super::index::{GroupIndex, NodeIndex, PerUnit, UnitIndex};
use super::indexed_input::{Facts, Stuck};
use super::node_reasons::unit_obstacle;

/// Where the pins of a unit lead, and which of them are over.
#[derive(Default)]
pub(super) struct Pins {
    pub(super) target: Option<NodeIndex>,
    pub(super) finished: Vec<(GroupIndex, String)>,
}

/// Puts the pinned units on the board. If two that avoid each other are pinned to one node, the
/// first gets it, whichever of them could start sooner.
pub(super) fn pins(
    facts: &Facts<'_>,
    units: &PerUnit<Unit>,
    board: &mut Occupancy,
) -> PerUnit<Pins> {
    let judge = |unit| {
        let pins = pins_of(facts, units, unit, board);
        if pins.target.is_some() {
            units[unit].core.iter().for_each(|group| board.put(*group, pins.target));
        }
        pins
    };
    units.indices().map(judge).collect()
}

/// Judges the pins of a unit's groups; the leading group's pin counts first.
fn pins_of(facts: &Facts<'_>, units: &PerUnit<Unit>, number: UnitIndex, board: &Occupancy) -> Pins {
    let mut pins = Pins::default();
    if facts.situation.intents.pins.is_empty() {
        return pins;
    }
    let unit = &units[number];
    for (group, why) in &unit.apart {
        let Some(name) = facts.situation.intents.pins.get(facts.group_id(*group)) else { continue };
        let text = match why {
            // A proof may still settle the state of the owner, or of a failed stop.
            Apart::Stuck(Stuck::Silent | Stuck::Joining | Stuck::StopFailed)
            | Apart::MateStuck(_)
            | Apart::Guest
            | Apart::Maintenance => continue,
            Apart::Stopped => "the group is stopped by an operator".to_owned(),
            Apart::Stuck(Stuck::Unconfigured) => "its owner is no longer configured".to_owned(),
            Apart::MateDown(mate) => {
                format!("{}, which it runs with, is down", facts.group_id(*mate))
            }
            Apart::NoCommonNode => {
                "no node can run it together with its colocated groups".to_owned()
            }
        };
        pins.finished.push((*group, format!("it cannot go to node {name}: {text}")));
    }
    let mut active = None;
    for group in &unit.core {
        let Some(name) = facts.situation.intents.pins.get(facts.group_id(*group)) else { continue };
        let cannot = |text: &str| format!("it cannot go to node {name}: {text}");
        let Some(node) = facts.node(name) else {
            pins.finished.push((*group, cannot("there is no such node")));
            continue;
        };
        let verdict = if active.is_some_and(|other| other != node) {
            Some(cannot("a group that moves with it is pinned elsewhere"))
        } else if facts.groups[*group].owned_by() == Some(node) && facts.is_running(*group) {
            let home = unit.prefer.first().is_none_or(|home| *home == node);
            let cannot_stay = unit_obstacle(facts, unit, node).is_some();
            if home || cannot_stay || !goes_home(facts, unit) {
                Some(format!("it has arrived on node {name}"))
            } else {
                // `failback: auto` would undo the migrate at once: it holds until it is cleared.
                active = Some(node);
                None
            }
        } else if facts.groups[*group].owned_by() == Some(node)
            && facts.groups[*group].hindered.is_some()
        {
            Some(cannot("an external fault keeps it from starting there"))
        } else if let Some((mate, obstacle)) = unit_obstacle(facts, unit, node) {
            if obstacle.may_pass_at_once() {
                // A new coordinator does not have every node's report yet. The answer given to the
                // operator must hold (I5).
                continue;
            }
            Some(if mate == *group {
                cannot(&format!("it {obstacle}"))
            } else {
                cannot(&format!("for {}, which moves with it, it {obstacle}", facts.group_id(mate)))
            })
        } else if let Some(restraint) =
            unit.restraint.filter(|_| facts.groups[*group].owned_by() != Some(node))
        {
            let Some(text) = restraint.lasting(facts) else { continue };
            Some(cannot(&text))
        } else if let Some(other) = board.avoided_on(number, node)
            && facts.groups[*group].owned_by() != Some(node)
            && board.free(units, number).any()
        {
            Some(cannot(&format!("{}, which it avoids, is there", facts.group_id(other))))
        } else {
            active = Some(node);
            None
        };
        if let Some(text) = verdict {
            pins.finished.push((*group, text));
        }
    }
    pins.target = active;
    pins
}
