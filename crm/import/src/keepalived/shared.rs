//! Finds the units of different machines that elect one master among them.

use super::model::{Machine, Unit};
use crate::finding::Finding;
use std::collections::HashMap;

/// A unit, as each machine has it.
#[derive(Debug)]
pub(super) struct Shared<'m> {
    /// The unit as the first machine that has it defines it.
    pub(super) unit: &'m Unit,
    /// The unit on each machine whose file was read.
    pub(super) sides: Vec<Option<&'m Unit>>,
}

impl<'m> Shared<'m> {
    /// The machines that have the unit, by their indexes.
    pub(super) fn present(&self) -> impl Iterator<Item = (usize, &'m Unit)> + '_ {
        self.sides.iter().enumerate().filter_map(|(index, unit)| Some((index, (*unit)?)))
    }

    /// The unit of each node. A node without a file or without the unit is taken to be like the first.
    pub(super) fn on<'n>(&self, nodes: &'n [String]) -> Vec<(&'n str, &'m Unit)> {
        let unit = |index: usize| self.sides.get(index).copied().flatten().unwrap_or(self.unit);
        nodes.iter().enumerate().map(|(index, node)| (node.as_str(), unit(index))).collect()
    }
}

/// The identity of a unit. A `virtual_router_id` alone is not enough, because each network assigns
/// these ids separately.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Key<'m> {
    Address(&'m str),
    Named { number: &'m str, name: &'m str },
    Wired { number: &'m str, interface: Option<&'m str> },
}

/// The surest keys come first.
fn keys(unit: &Unit) -> [Vec<Key<'_>>; 3] {
    let instances = || unit.instances.iter();
    [
        unit.addresses().filter_map(|it| it.text.split('/').next()).map(Key::Address).collect(),
        instances().map(|it| Key::Named { number: &it.number, name: &it.name }).collect(),
        instances()
            .map(|it| Key::Wired { number: &it.number, interface: it.interface.as_deref() })
            .collect(),
    ]
}

pub(super) fn find<'m>(machines: &'m [Machine], notes: &mut Vec<Finding>) -> Vec<Shared<'m>> {
    let mut all: Vec<Shared<'m>> = Vec::new();
    let mut known: HashMap<Key<'m>, usize> = HashMap::new();
    for (index, machine) in machines.iter().enumerate() {
        let mut alone: Vec<(&Unit, [Vec<Key<'_>>; 3])> =
            machine.units.iter().map(|unit| (unit, keys(unit))).collect();
        for level in 0..3 {
            alone.retain(|(unit, keys)| {
                let mut found = keys[level].iter().filter_map(|key| known.get(key).copied());
                let Some(found) = found.find(|found| all[*found].sides[index].is_none()) else { return true };
                all[found].sides[index] = Some(*unit);
                if numbers(unit) != numbers(all[found].unit) {
                    notes.push(unit.at.changed(format!(
                        "its `virtual_router_id`s differ from those in {}, so keepalived held separate elections; here there is one",
                        all[found].unit.at.file
                    )));
                }
                false
            });
        }
        for (unit, keys) in alone {
            for key in keys.into_iter().flatten() {
                known.entry(key).or_insert(all.len());
            }
            let mut sides = vec![None; machines.len()];
            sides[index] = Some(unit);
            all.push(Shared { unit, sides });
        }
    }
    all
}

fn numbers(unit: &Unit) -> Vec<&str> {
    let mut numbers: Vec<&str> = unit.instances.iter().map(|it| it.number.as_str()).collect();
    numbers.sort_unstable();
    numbers
}
