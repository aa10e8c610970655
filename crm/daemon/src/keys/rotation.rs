//! Rotates the keys on all nodes in three steps: every node accepts the new key, then every node
//! sends with it, then the old keys are dropped.
//!
//! No progress is stored. Each node lists its keys in its heartbeats, and the next step follows
//! from those alone, so a rotation may be interrupted anywhere. A restarted rotation uses a fresh
//! key, because a machine that has left the cluster since may hold the earlier one.

use crate::system::random;
use crm_api::RotationReport;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::command::Outcome;
use crm_core::data::packet::{KeyStep, KeysHeld};
use crm_core::types::id::NodeId;
use crm_wire::{AuthKey, AuthKeys, KeyId, MAX_KEYS, Secret};

/// The keys that each node holds, including this one.
pub(crate) type KeysByNode = SortedMap<NodeId, KeysHeld>;

/// Which keys are rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyScope {
    Nodes,
    /// The key that the nodes share only with the witness.
    Witness,
}

pub(crate) fn report(key: u8, step: KeyStep, waits_for: Vec<NodeId>) -> RotationReport {
    let text = match step {
        KeyStep::Accept => "accept the new key",
        KeyStep::Witness => "take the key for the witness",
        KeyStep::SendWith => "send with the new key",
        KeyStep::DropOthers => "drop the old keys",
    };
    RotationReport { key, step: Some(text.to_owned()), waits_for }
}

/// The next step and the nodes that must take it. `None` once all have only the new key.
pub(crate) fn next_step(
    held: &KeysByNode,
    me: &NodeId,
    (number, digest): (u8, u32),
) -> Option<(KeyStep, Vec<NodeId>)> {
    let nodes_lacking = |is_done: &dyn Fn(&KeysHeld) -> bool| -> Vec<NodeId> {
        held.iter().filter(|(_, keys)| !is_done(keys)).map(|(node, _)| node.clone()).collect()
    };
    let lack = nodes_lacking(&|keys| keys.accepts.get(&number) == Some(&digest));
    if !lack.is_empty() {
        return Some((KeyStep::Accept, lack));
    }
    let others = nodes_lacking(&|keys| keys.sends_with == number);
    if !others.is_empty() {
        return Some((KeyStep::SendWith, others));
    }
    let mut more = nodes_lacking(&|keys| keys.accepts.len() == 1);
    if more.len() > 1 {
        // This node goes last, so that an unfinished rotation stays visible here.
        more.retain(|node| node != me);
    }
    (!more.is_empty()).then_some((KeyStep::DropOthers, more))
}

/// Generates a key with a number that no node uses or will use. Witness keys count down from 255.
pub(crate) fn new_key(
    held: &KeysByNode,
    scope: KeyScope,
    own: &AuthKeys,
    pending: &SortedSet<KeyId>,
) -> Result<AuthKey, Outcome> {
    if let Some((node, _)) = held.iter().find(|(_, keys)| keys.accepts.len() >= MAX_KEYS) {
        return Err(refused(
            format!("the key file of node {node} is full"),
            "remove unused keys there with `crm keygen --drop N`",
        ));
    }
    let mut taken: SortedSet<KeyId> = own.keys().iter().map(AuthKey::id).collect();
    taken.extend(held.values().flat_map(|keys| keys.accepts.keys().copied().map(KeyId)));
    taken.extend(pending);
    let number = match scope {
        KeyScope::Witness => (1..=u8::MAX).rev().map(KeyId).find(|id| !taken.contains(id)),
        KeyScope::Nodes => {
            let nodes =
                taken.iter().filter(|id| own.find(**id).is_none_or(|key| key.only_for().is_none()));
            crm_wire::next_number(nodes.copied()).filter(|id| !taken.contains(id))
        }
    };
    let number = number.ok_or_else(|| refused("no number is free for a new key".to_owned(), ""))?;
    let mut bytes = [0; Secret::LENGTH];
    random::fill(&mut bytes).map_err(|problem| refused(problem, ""))?;
    Ok(AuthKey::new(number, &mut bytes))
}

pub(crate) fn refused(reason: String, hint: &str) -> Outcome {
    Outcome::Refused { reason, hint: hint.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(keys: &[u8], sends_with: u8) -> KeysHeld {
        let accepts = keys.iter().map(|key| (*key, u32::from(*key))).collect();
        KeysHeld { accepts, sends_with, witness: None }
    }

    #[test]
    fn a_key_that_is_still_being_written_keeps_its_number() {
        let text = crm_wire::generate(std::array::from_fn(|place| place as u8));
        let own = AuthKeys::parse("authkeys", &text).expect("keys");
        let held = KeysByNode::from([(NodeId::new("alpha"), holds(&[1], 1))]);
        for (scope, first, second) in [(KeyScope::Nodes, 2, 3), (KeyScope::Witness, 255, 254)] {
            let next = |pending| new_key(&held, scope, &own, &pending).expect("a key").id();
            assert_eq!(next(SortedSet::new()), KeyId(first));
            assert_eq!(next([KeyId(first)].into()), KeyId(second));
        }
    }

    /// From any state that an interruption may leave, the steps lead to one key on all nodes, and
    /// no node ever sends with a key that another one lacks.
    #[test]
    fn a_rotation_can_begin_in_any_state() {
        let me = NodeId::new("alpha");
        for state in 0..3u32.pow(3) {
            let leftovers = [holds(&[1], 1), holds(&[1, 2], 1), holds(&[1, 2], 2)];
            let names = ["alpha", "beta", "gamma"].map(NodeId::new);
            let mut held: KeysByNode = names
                .iter()
                .zip([state % 3, state / 3 % 3, state / 9])
                .map(|(node, left)| (node.clone(), leftovers[left as usize].clone()))
                .collect();
            let mut steps = 0;
            while let Some((step, nodes)) = next_step(&held, &me, (3, 3)) {
                steps += 1;
                assert!(steps < 20, "no end: {held:?}");
                // Only one of the nodes may have taken the step by the next check.
                let node = &nodes[steps % nodes.len()];
                let keys = held.get_mut(node).expect("a node");
                match step {
                    KeyStep::Accept | KeyStep::Witness => drop(keys.accepts.insert(3, 3)),
                    KeyStep::SendWith => keys.sends_with = 3,
                    KeyStep::DropOthers => keys.accepts.retain(|key, _| *key == 3),
                }
                let new = held.values().filter(|keys| keys.sends_with == 3);
                let lost = |keys: &KeysHeld| {
                    held.values().any(|o| !o.accepts.contains_key(&keys.sends_with))
                };
                assert!(!new.clone().any(lost), "{held:?}");
            }
            assert!(held.values().all(|keys| *keys == holds(&[3], 3)), "{held:?}");
        }
    }
}
