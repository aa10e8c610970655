//! Rotates the keys on all nodes in three steps: every node accepts the new key, then every node
//! sends with it, then the old keys are dropped.
//!
//! No progress is stored. Each node lists its keys in its heartbeats, and the next step follows
//! from those alone, so a rotation may be interrupted anywhere. A restarted rotation uses a fresh
//! key, because a machine that has left the cluster since may hold the earlier one.

use crate::event_loop::Daemon;
use crate::system::clock;
use crate::system::random;
use crm_api::RotationReport;
use crm_collections::{SortedMap, SortedSet};
use crm_core::Input;
use crm_core::data::command::Outcome;
use crm_core::data::packet::{KeyChange, KeyStep, KeysHeld};
use crm_core::data::status::NodeState;
use crm_core::data::status::event::EventData;
use crm_core::model::WITNESS;
use crm_core::types::id::NodeId;
use crm_wire::{AuthKey, AuthKeys, KeyId, MAX_KEYS, Secret};

/// The protocol minor version from which a witness stores the seal of the cluster state.
const SEALED_SINCE: u8 = 3;

/// The keys that each node holds, including this one.
type KeysByNode = SortedMap<NodeId, KeysHeld>;

/// Which keys are rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyScope {
    Nodes,
    /// The key that the nodes share only with the witness.
    Witness,
}

impl Daemon {
    /// Performs the next step of the rotation to key `to`, or starts one with a new key.
    ///
    /// # Errors
    /// Why nothing was done.
    pub(crate) fn rotate_keys(
        &mut self,
        who: &str,
        scope: KeyScope,
        to: Option<u8>,
    ) -> Result<RotationReport, Outcome> {
        self.may_rotate(scope)?;
        let held = self.keys_of_all()?;
        let first = if scope == KeyScope::Nodes { KeyStep::Accept } else { KeyStep::Witness };
        let key = match to.map(KeyId) {
            Some(number) => match self.parts.links.keys().find(number).cloned() {
                Some(key) => key,
                // The local key file is still being written and read back.
                None => return Ok(report(number.0, first, vec![self.id.clone()])),
            },
            None => {
                let key = new_key(&held, scope, self.parts.links.keys(), &self.pending_keys)?;
                self.pending_keys.insert(key.id());
                let (by, witness) = (who.to_owned(), scope != KeyScope::Nodes);
                self.record(EventData::KeyRotation { by, witness, key: key.id().0 });
                key
            }
        };
        let (number, digest) = (key.id().0, key.secret().digest());
        let next = match scope {
            KeyScope::Nodes => next_step(&held, &self.id, (number, digest)),
            KeyScope::Witness => {
                let lacks = held.iter().filter(|(_, keys)| keys.witness != Some(digest));
                let lack: Vec<NodeId> = lacks.map(|(node, _)| node.clone()).collect();
                (!lack.is_empty()).then_some((KeyStep::Witness, lack))
            }
        };
        let Some((step, nodes)) = next else {
            return Ok(RotationReport { key: number, step: None, waits_for: Vec::new() });
        };
        for node in &nodes {
            self.send_key_change(node, step, &key)?;
        }
        Ok(report(number, step, nodes))
    }

    /// Refuses rotations that would cost the witness its vote. A witness cannot and should not
    /// receive the nodes' new keys, and a witness of release 0.1.0 would drop the seal.
    fn may_rotate(&self, scope: KeyScope) -> Result<(), Outcome> {
        let witness = NodeId::new(WITNESS);
        let is_store = self.parts.witness_store.is_in_use();
        if is_store || self.node.status(clock::now()).witness.is_none() {
            return Ok(());
        }
        let ring = self.parts.links.keyring();
        let minor = self.node.versions().get(&witness).copied();
        match scope {
            KeyScope::Witness if minor.is_some_and(|minor| minor < SEALED_SINCE) => Err(refused(
                "the witness runs an older crm, which does not support a separate witness key"
                    .to_owned(),
                "upgrade it first",
            )),
            KeyScope::Nodes
                if ring.own().witness.is_none() || ring.witness_has_node_keys() == Some(true) =>
            {
                Err(refused(
                    "the witness has the keys of the nodes, and would lose its vote".to_owned(),
                    "give it its own key with `crm keygen --witness`, then rotate the nodes' keys",
                ))
            }
            _ => Ok(()),
        }
    }

    /// The keys of all configured nodes. Fails unless all are reachable and report their keys.
    fn keys_of_all(&self) -> Result<KeysByNode, Outcome> {
        let status = self.node.status(clock::now());
        let ring = self.parts.links.keyring();
        let mut held = KeysByNode::from([(self.id.clone(), ring.own().clone())]);
        for node in status.nodes.iter().filter(|node| node.id != self.id) {
            if !matches!(node.state, NodeState::Online | NodeState::Joining) {
                return Err(refused(
                    format!("node {} is unreachable, so it cannot get a new key", node.id),
                    "start it first, or remove it from cluster.yaml and run `crm apply`; no key has been dropped",
                ));
            }
            let Some(its) = ring.of(&node.id) else {
                return Err(refused(
                    format!("node {} does not report its keys: its crm is too old", node.id),
                    "upgrade it first",
                ));
            };
            held.insert(node.id.clone(), its.clone());
        }
        Ok(held)
    }

    /// Sends one rotation step to a node, which may be this one.
    fn send_key_change(
        &mut self,
        node: &NodeId,
        step: KeyStep,
        key: &AuthKey,
    ) -> Result<(), Outcome> {
        let keys = self.parts.links.keys();
        let common = self.parts.links.keyring().for_node(node);
        let under = common.and_then(|id| keys.find(id)).unwrap_or(keys.sending());
        let salt = random::bits().map_err(|problem| refused(problem, ""))?.to_le_bytes();
        let sealed = key
            .hand_over(under, salt)
            .ok_or_else(|| refused("the key could not be sealed".to_owned(), ""))?;
        let change = KeyChange { step, number: key.id().0, sealed, under: under.id().0 };
        if *node == self.id {
            self.parts.files.change_keys(node.clone(), change);
        } else {
            self.node.handle(clock::now(), Input::TellKeys { to: node.clone(), change });
        }
        Ok(())
    }
}

fn report(key: u8, step: KeyStep, waits_for: Vec<NodeId>) -> RotationReport {
    let text = match step {
        KeyStep::Accept => "accept the new key",
        KeyStep::Witness => "take the key for the witness",
        KeyStep::SendWith => "send with the new key",
        KeyStep::DropOthers => "drop the old keys",
    };
    RotationReport { key, step: Some(text.to_owned()), waits_for }
}

/// The next step and the nodes that must take it. `None` once all have only the new key.
fn next_step(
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
fn new_key(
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

fn refused(reason: String, hint: &str) -> Outcome {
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

    /// From any state that an interruption may leave, the steps lead to one key on all nodes, and no node ever sends with
    /// a key that another one lacks.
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
