//! Tracks which keys the other nodes hold, so that each is sent packets that it can open. Otherwise
//! a half-finished key change would make two healthy nodes lose contact.

use super::Origin;
use crm_collections::SortedMap;
use crm_core::data::packet::KeysHeld;
use crm_core::model::WITNESS;
use crm_core::types::id::NodeId;
use crm_wire::{AuthKeys, KeyId};
use std::cell::Cell;

/// This node's keys and what it knows about those of the others.
#[derive(Debug, Default)]
pub(crate) struct Keyring {
    own: KeysHeld,
    others: SortedMap<NodeId, PeerKeys>,
    /// The key that this node shares only with the witness.
    for_witness: Option<KeyId>,
    /// Packets sent to the witness since its last reply.
    unanswered: Cell<u32>,
}

/// After this many unanswered packets the witness may have been given another key.
const UNANSWERED_MAX: u32 = 20;

#[derive(Debug)]
struct PeerKeys {
    incarnation: u128,
    /// The key of its last packet, which it certainly holds.
    last_key: KeyId,
    /// The keys listed in its last heartbeat.
    reported: Option<KeysHeld>,
}

impl Keyring {
    pub(crate) fn new(keys: &AuthKeys) -> Keyring {
        let mut ring = Keyring::default();
        ring.replace(keys);
        ring
    }

    pub(crate) fn replace(&mut self, keys: &AuthKeys) {
        let of = |only_for: Option<&str>| {
            let all = keys.keys().iter().filter(move |key| key.only_for() == only_for);
            all.map(|key| (key.id().0, key.secret().digest())).collect::<Vec<_>>()
        };
        let witness = of(Some(WITNESS)).first().copied();
        self.for_witness = witness.map(|(id, _)| KeyId(id));
        self.own = KeysHeld {
            accepts: of(None).into_iter().collect(),
            sends_with: keys.sending().id().0,
            witness: witness.map(|(_, digest)| digest),
        };
    }

    /// The keys to list in this node's heartbeats.
    pub(crate) fn own(&self) -> &KeysHeld {
        &self.own
    }

    /// The keys that a node has reported.
    pub(crate) fn of(&self, node: &NodeId) -> Option<&KeysHeld> {
        self.others.get(node)?.reported.as_ref()
    }

    /// Call this only for packets that the core accepted.
    pub(crate) fn note_accepted(&mut self, origin: &Origin) {
        let Origin { node, incarnation, key, keys, .. } = origin;
        if node.as_str() == WITNESS {
            self.unanswered.set(0);
        }
        match self.others.get_mut(node).filter(|theirs| theirs.incarnation == *incarnation) {
            Some(theirs) => {
                theirs.last_key = *key;
                if keys.is_some() && *keys != theirs.reported {
                    theirs.reported.clone_from(keys);
                }
            }
            None => {
                let first =
                    PeerKeys { incarnation: *incarnation, last_key: *key, reported: keys.clone() };
                self.others.insert(node.clone(), first);
            }
        }
    }

    /// The key to use for a node. `None` means the sending key of the key file.
    pub(crate) fn for_node(&self, node: &NodeId) -> Option<KeyId> {
        if let Some(own) = self.for_witness.filter(|_| node.as_str() == WITNESS) {
            return self.to_witness(own);
        }
        let theirs = self.others.get(node)?;
        let sending = self.own.sends_with;
        let Some(reported) = &theirs.reported else {
            return Some(theirs.last_key).filter(|key| key.0 != sending);
        };
        if self.is_common(reported, sending) {
            return None;
        }
        let common = |key: &u8| self.is_common(reported, *key);
        let first = [reported.sends_with, theirs.last_key.0].into_iter().find(common);
        first.or_else(|| self.own.accepts.keys().copied().find(common)).map(KeyId)
    }

    /// Uses the key that the witness last used. While it is silent, alternates between the witness
    /// key and the nodes' key: an older set-up gave it the latter, and that may change at any time.
    fn to_witness(&self, own: KeyId) -> Option<KeyId> {
        let unanswered = self.unanswered.get();
        self.unanswered.set(unanswered.wrapping_add(1));
        match self.others.get(&NodeId::new(WITNESS)) {
            Some(theirs) if unanswered < UNANSWERED_MAX => Some(theirs.last_key),
            _ => unanswered.is_multiple_of(2).then_some(own),
        }
    }

    /// Whether the witness uses a node key, which grants full access. `None` until it sends.
    pub(crate) fn witness_has_node_keys(&self) -> Option<bool> {
        let theirs = self.others.get(&NodeId::new(WITNESS))?;
        Some(
            self.for_witness != Some(theirs.last_key)
                && self.own.accepts.contains_key(&theirs.last_key.0),
        )
    }

    /// Whether both sides hold this key. A node reports the witness key only by its digest.
    fn is_common(&self, reported: &KeysHeld, key: u8) -> bool {
        let own = self.own.accepts.get(&key);
        own.is_some() && (own == reported.accepts.get(&key) || own == reported.witness.as_ref())
    }

    /// Warnings about nodes whose key files differ from this one in a way that needs fixing.
    pub(crate) fn problems(&self, is_node: impl Fn(&NodeId) -> bool) -> Vec<String> {
        let mut problems = Vec::new();
        let reported = self.others.iter().filter_map(|(node, theirs)| {
            theirs.reported.as_ref().filter(|_| is_node(node)).map(|reported| (node, reported))
        });
        for (node, reported) in reported {
            let (mine, its) = (self.own.sends_with, reported.sends_with);
            if !self.is_common(reported, its) {
                problems.push(format!(
                    "{node} sends with a key that this node does not have (key {its}) and falls back to an older one for this node: copy the file authkeys from there, mode 0600"
                ));
            }
            if self.own.witness.is_some() && self.own.witness != reported.witness {
                problems.push(format!(
                    "node {node} does not have the key that this node shares with the witness: copy the file witness.authkeys there, mode 0600"
                ));
            }
            if !self.is_common(reported, mine) {
                problems.push(format!(
                    "node {node} does not have key {mine}, which is this node's sending key, so an older one is used for it. Copy the file authkeys there, mode 0600"
                ));
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keys with these numbers, the first for sending. `made` varies their secrets.
    fn keys(numbers: &[u8], made: u8) -> AuthKeys {
        let mut text = format!("auth {}\n", numbers[0]);
        for number in numbers {
            let random = std::array::from_fn(|at| at as u8 ^ number.wrapping_mul(7) ^ made);
            let line = crm_wire::generate(random);
            let key = line.lines().last().and_then(|line| line.strip_prefix("1 ")).expect("a key");
            text.push_str(&format!("{number} {key}\n"));
        }
        AuthKeys::parse("authkeys", &text).expect("keys")
    }

    fn from(node: &str, run: u128, with: u8, keys: Option<KeysHeld>) -> Origin {
        let from = "192.0.2.1:694".parse().expect("address");
        let (node, link, key) = (NodeId::new(node), crm_core::types::id::LinkId(0), KeyId(with));
        Origin { node, incarnation: run, link, from, key, keys }
    }

    #[test]
    fn no_node_is_sent_a_packet_with_a_key_that_it_lacks() {
        let beta = NodeId::new("beta");
        let of = |numbers: &[u8]| Some(Keyring::new(&keys(numbers, 0)).own().clone());
        // The sending key was switched here, but the file was not copied to beta.
        let mut alpha = Keyring::new(&keys(&[3, 1], 0));
        assert_eq!(alpha.for_node(&beta), None, "not heard yet");
        alpha.note_accepted(&from("beta", 7, 1, of(&[1])));
        assert_eq!(alpha.for_node(&beta), Some(KeyId(1)));
        let problems = alpha.problems(|_| true);
        assert!(problems[0].contains("node beta does not have key 3"), "{problems:?}");
        let mut other = Keyring::new(&keys(&[1], 0));
        other.note_accepted(&from("alpha", 7, 1, of(&[3, 1])));
        let problems = other.problems(|_| true);
        assert!(
            problems[0].starts_with("alpha sends with a key that this node does not have"),
            "{problems:?}"
        );
        // The file is copied.
        alpha.note_accepted(&from("beta", 7, 1, of(&[1, 3])));
        assert_eq!((alpha.for_node(&beta), alpha.problems(|_| true)), (None, Vec::new()));
        // Both keys are tried on the witness until it answers; then its key is used.
        let own = crm_wire::AuthKey::new(KeyId(255), &mut std::array::from_fn(|at| at as u8 ^ 99));
        let voter = AuthKeys::parse("witness.authkeys", &crm_wire::file_with(&own)).expect("keys");
        let both = keys(&[1], 0).with_keys_for(WITNESS, &voter).expect("keys");
        let mut node = Keyring::new(&both);
        let witness = NodeId::new(WITNESS);
        assert_ne!(node.for_node(&witness), node.for_node(&witness));
        node.note_accepted(&from(WITNESS, 5, 1, None));
        assert_eq!(
            (node.witness_has_node_keys(), node.for_node(&witness)),
            (Some(true), Some(KeyId(1)))
        );
        node.note_accepted(&from(WITNESS, 5, 255, None));
        assert_eq!(
            (node.witness_has_node_keys(), node.for_node(&witness)),
            (Some(false), Some(KeyId(255)))
        );
        let mut its = Keyring::new(&voter);
        its.note_accepted(&from("alpha", 7, 255, Some(node.own().clone())));
        assert_eq!(its.for_node(&NodeId::new("alpha")), None, "its only key is theirs too");
        // A different secret under the same number is a different key.
        alpha.note_accepted(&from(
            "beta",
            7,
            1,
            Some(Keyring::new(&keys(&[1, 3], 9)).own().clone()),
        ));
        assert_eq!(alpha.for_node(&beta), None, "there is nothing in common: as the file says");
        // A restarted daemon may have an older file. Until it lists its keys, use its last one.
        alpha.note_accepted(&from("beta", 8, 1, None));
        assert_eq!(alpha.for_node(&beta), Some(KeyId(1)));
    }
}
