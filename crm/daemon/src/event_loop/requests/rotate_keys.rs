//! Carries out one step of a key rotation. `keys/rotation.rs` chooses the step.

use crate::event_loop::Daemon;
use crate::keys::rotation::{KeyScope, KeysByNode, new_key, next_step, refused, report};
use crate::system::{clock, random};
use crm_api::RotationReport;
use crm_core::Input;
use crm_core::data::command::Outcome;
use crm_core::data::packet::{KeyChange, KeyStep};
use crm_core::data::status::NodeState;
use crm_core::data::status::event::EventData;
use crm_core::types::id::NodeId;
use crm_wire::{AuthKey, KeyId};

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
    /// receive the nodes' new keys.
    fn may_rotate(&self, scope: KeyScope) -> Result<(), Outcome> {
        let is_store = self.parts.witness_store.is_in_use();
        if is_store || self.node.status(clock::now()).witness.is_none() {
            return Ok(());
        }
        let ring = self.parts.links.keyring();
        match scope {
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
                    format!("node {} has not reported its keys yet", node.id),
                    "try again when `crm status` shows it online",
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
