//! Seals the witness's state for a store such as etcd, whose operators must be able neither to read nor to forge it.
//!
//! ```text
//! "crm witness 1\n" | salt | mark of the witness key | mark of the node key | ciphertext | tag
//! ```
//!
//! The encryption key is derived from the witness key and a node key together, so a machine that once was the witness cannot use
//! the store against the nodes. A mark shows that a key was used. After one of the two keys has been replaced, the other mark still
//! shows that the value is this cluster's.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce};
use ring::{hkdf, hmac};
use zeroize::Zeroizing;

use crate::{AuthKey, AuthKeys, ClusterId};

const MAGIC: &[u8] = b"crm witness 1\n";
const SALT_LENGTH: usize = 16;
const MARK_LENGTH: usize = 32;

/// Why a stored vote cannot be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unopened {
    /// This cluster has sealed it, but one of the two keys is gone, or the value is damaged.
    Own,
    /// Nothing shows that this cluster has sealed it.
    Foreign,
}

impl AuthKeys {
    /// The key that the nodes share with the witness, if these keys include one.
    pub fn witness_key(&self) -> Option<&AuthKey> {
        self.keys().iter().find(|key| key.only_for().is_some())
    }

    /// `salt` is random, and new for each call. `None` without a witness key.
    pub fn seal_vote(
        &self,
        cluster: ClusterId,
        salt: [u8; SALT_LENGTH],
        vote: &[u8],
    ) -> Option<Vec<u8>> {
        let (witness, node) = (self.witness_key()?, self.sending());
        let mut sealed = vote.to_vec();
        let cipher = cipher(witness, node, cluster, &salt)?;
        cipher.seal_in_place_append_tag(once(), Aad::empty(), &mut sealed).ok()?;
        let mark = |key: &AuthKey| hmac::sign(&key.secret().seal_key(), &marked(cluster, &salt));
        Some([MAGIC, &salt, mark(witness).as_ref(), mark(node).as_ref(), &sealed].concat())
    }

    /// Opens what [`AuthKeys::seal_vote`] has sealed.
    ///
    /// # Errors
    /// Whether the value is this cluster's all the same.
    pub fn open_vote(&self, cluster: ClusterId, value: &[u8]) -> Result<Vec<u8>, Unopened> {
        let head = value.strip_prefix(MAGIC).and_then(|rest| rest.split_at_checked(SALT_LENGTH));
        let (salt, rest) = head.ok_or(Unopened::Foreign)?;
        let (marks, sealed) = rest.split_at_checked(2 * MARK_LENGTH).ok_or(Unopened::Foreign)?;
        let (witness_mark, node_mark) = marks.split_at(MARK_LENGTH);
        let key_with = |mark, is_witness_key| {
            let mut keys =
                self.keys().iter().filter(|key| key.only_for().is_some() == is_witness_key);
            keys.find(|key| {
                hmac::verify(&key.secret().seal_key(), &marked(cluster, salt), mark).is_ok()
            })
        };
        let cipher = match (key_with(witness_mark, true), key_with(node_mark, false)) {
            (Some(witness), Some(node)) => cipher(witness, node, cluster, salt),
            (None, None) => return Err(Unopened::Foreign),
            _ => None,
        };
        let mut vote = sealed.to_vec();
        let opened = cipher.ok_or(Unopened::Own)?.open_in_place(once(), Aad::empty(), &mut vote);
        let length = opened.map_err(|_| Unopened::Own)?.len();
        vote.truncate(length);
        Ok(vote)
    }
}

fn marked(cluster: ClusterId, salt: &[u8]) -> Vec<u8> {
    [MAGIC, &cluster.0, salt].concat()
}

/// A fixed nonce is safe: the salt makes each derived key unique, and each is used once.
fn once() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

fn cipher(
    witness: &AuthKey,
    node: &AuthKey,
    cluster: ClusterId,
    salt: &[u8],
) -> Option<LessSafeKey> {
    let secrets = [witness, node].map(|key| key.secret().bytes().as_slice());
    let secret =
        hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(&Zeroizing::new(secrets.concat()));
    let info = [MAGIC, &cluster.0];
    let key = secret.expand(&info, &CHACHA20_POLY1305).ok()?;
    Some(LessSafeKey::new(key.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{KeyId, file_with};

    fn keys(node: u8, witness: u8) -> AuthKeys {
        let file = |id: u8| {
            let key = AuthKey::new(KeyId(id), &mut std::array::from_fn(|at| id ^ at as u8));
            AuthKeys::parse("keys", &file_with(&key)).unwrap()
        };
        file(node).with_keys_for("witness", &file(witness)).unwrap()
    }

    #[test]
    fn a_vote_opens_only_with_both_keys_and_unchanged() {
        let (shop, own) = (ClusterId::of("shop"), keys(1, 255));
        let sealed = own.seal_vote(shop, [7; 16], b"password").unwrap();
        assert!(!sealed.windows(8).any(|bytes| bytes == b"password"));
        assert_eq!(own.open_vote(shop, &sealed).unwrap(), b"password");
        assert_eq!(keys(2, 255).open_vote(shop, &sealed), Err(Unopened::Own));
        assert_eq!(keys(1, 254).open_vote(shop, &sealed), Err(Unopened::Own));
        assert_eq!(keys(2, 254).open_vote(shop, &sealed), Err(Unopened::Foreign));
        assert_eq!(own.open_vote(ClusterId::of("mail"), &sealed), Err(Unopened::Foreign));
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert!(own.open_vote(shop, &changed).is_err(), "{at}");
            assert!(own.open_vote(shop, &sealed[..at]).is_err(), "{at}");
        }
    }
}
