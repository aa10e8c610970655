//! Authenticates the cluster state that the witness stores and returns with its vote. The nodes
//! seal it with their own keys. Otherwise whoever controls the witness could hand them any
//! configuration, and so run any program as root.

use super::Links;
use crm_core::data::encoding;
use crm_core::data::packet::{Message, Packet};
use crm_core::data::record::Record;
use crm_core::data::status::event::EventData;
use crm_core::model::WITNESS;
use crm_core::types::id::{Digest, Stamp};
use crm_wire::{AuthKeys, KeyId};
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct SealState {
    /// The newest configuration text, because a record may be sent without it.
    text: Option<(Digest, Arc<str>)>,
    /// The version of the newest record on this node.
    newest: Stamp,
    /// The last rejected version, so that it is reported only once.
    refused: Option<Stamp>,
}

impl Links {
    pub(crate) fn set_config_text(&mut self, text: &Arc<str>) {
        self.seal_state.text =
            Some((crm_core::types::digest::digest(text.as_bytes()), text.clone()));
    }

    /// Call this before receiving packets.
    pub(crate) fn set_newest_stamp(&mut self, newest: Stamp) {
        self.seal_state.newest = newest;
    }

    /// Seals a record that goes to a witness with a key of its own.
    pub(super) fn seal_record(&self, packet: &mut Packet) {
        let Message::Propose { record, .. } = &mut packet.message else { return };
        record.seal.clear();
        if packet.to.as_str() != WITNESS || self.keyring.own().witness.is_none() {
            return;
        }
        let text = match &self.seal_state.text {
            Some((digest, text)) if *digest == record.config.digest => text.clone(),
            _ => record.config.text.clone(),
        };
        if let Some(seal) = seal_of(self.endpoint.keys(), record, &text) {
            record.seal = seal;
        }
    }

    /// Checks the record in a witness's vote. An unsealed one is dropped if it is not needed.
    /// Returns false if it is unsealed and newer than the local one: then the vote must not count.
    pub(super) fn verify_record(&mut self, with: KeyId, packet: &mut Packet) -> bool {
        let Message::Vote { record: kept, .. } = &mut packet.message else { return true };
        let Some(record) = kept else { return true };
        let keys = self.endpoint.keys();
        let own = keys.find(with).is_some_and(|key| key.only_for().is_some());
        if !own || has_valid_seal(keys, record) {
            record.seal.clear();
            return true;
        }
        let stamp = record.stamp;
        if stamp <= self.seal_state.newest {
            *kept = None;
            return true;
        }
        if self.seal_state.refused.replace(stamp) != Some(stamp) {
            self.to_loop.event(EventData::WitnessStateUnverified { version: stamp });
        }
        false
    }
}

fn seal_of(keys: &AuthKeys, record: &Record, text: &str) -> Option<Vec<u8>> {
    let bytes = encoding::write_for_seal(record).ok()?;
    Some(keys.seal_of(&[&bytes, text.as_bytes()]))
}

fn has_valid_seal(keys: &AuthKeys, record: &Record) -> bool {
    let bytes = encoding::write_for_seal(record);
    bytes.is_ok_and(|bytes| keys.is_seal_of(&record.seal, &[&bytes, record.config.text.as_bytes()]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::record::{ConfigText, Stored};
    use crm_core::types::id::{GroupId, StoreId};

    #[test]
    fn a_record_that_the_witness_changed_fails_verification() {
        let keys = |byte: u8| {
            let text = crm_wire::generate(std::array::from_fn(|at| at as u8 ^ byte));
            AuthKeys::parse("authkeys", &text).expect("keys")
        };
        let mut record = Record { config: ConfigText::new("cluster: shop\n"), ..Record::default() };
        record.seal = seal_of(&keys(1), &record, "cluster: shop\n").expect("sealed");
        // Round-trip it through the witness's store.
        let stored = Stored { record: Some(record.clone()), ..Stored::new(StoreId(1)) };
        let (minor, bytes) = encoding::write_stored(&stored).expect("written");
        let back = encoding::read_stored(minor, &bytes).expect("read").record.expect("a record");
        assert!(has_valid_seal(&keys(1), &back));
        assert!(!has_valid_seal(&keys(2), &back), "of a node with other keys");
        let mut other = back.clone();
        other.config.text = "cluster: evil\n".into();
        assert!(!has_valid_seal(&keys(1), &other));
        let mut other = back.clone();
        other.intents.stopped.insert(GroupId::new("db"));
        assert!(!has_valid_seal(&keys(1), &other));
        assert!(!has_valid_seal(&keys(1), &Record { seal: Vec::new(), ..back }));
    }
}
