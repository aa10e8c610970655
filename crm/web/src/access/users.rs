//! HTTP basic authentication against bcrypt hashes.

use super::AccessError;
use base64ct::{Base64, Encoding};
use crm_config::web::Located;
use ring::hmac;
use std::ops::RangeInclusive;
use std::sync::OnceLock;

/// The costs that bcrypt defines.
const COSTS: RangeInclusive<u32> = 4..=31;

/// What a client has sent.
pub(crate) struct Login {
    name: Vec<u8>,
    password: Vec<u8>,
}

/// At least one user.
pub(crate) struct Users(Vec<User>);

struct User {
    name: String,
    hash: String,
    /// A quick digest of the password, once bcrypt has accepted it. Without this, each scrape and
    /// each refresh of the page would cost a tenth of a second.
    accepted: OnceLock<hmac::Tag>,
}

impl Login {
    /// Reads the value of an `Authorization` header.
    pub(crate) fn parse(header: &[u8]) -> Option<Login> {
        let (scheme, encoded) = str::from_utf8(header).ok()?.split_once(' ')?;
        if !scheme.eq_ignore_ascii_case("Basic") {
            return None;
        }
        let decoded = Base64::decode_vec(encoded.trim()).ok()?;
        let mut parts = decoded.splitn(2, |byte| *byte == b':');
        Some(Login { name: parts.next()?.to_vec(), password: parts.next()?.to_vec() })
    }
}

impl Users {
    /// `None` if there are no users.
    pub(super) fn new(
        configured: Vec<(String, Located<String>)>,
    ) -> Result<Option<Users>, AccessError> {
        let mut users = Vec::new();
        for (name, hash) in configured {
            let text = hash.value.trim();
            if !text.parse().is_ok_and(|hash: bcrypt::HashParts| COSTS.contains(&hash.get_cost())) {
                let fault = "this password is not a bcrypt hash; run `htpasswd -nBC 10 USER`, \
                             and write what it prints after the colon";
                return Err(AccessError::at(&hash, fault));
            }
            users.push(User { name, hash: text.to_owned(), accepted: OnceLock::new() });
        }
        Ok((!users.is_empty()).then_some(Users(users)))
    }

    /// Whether [`Users::verify`] has accepted this login before. This takes microseconds.
    pub(crate) fn remembers(&self, login: &Login) -> bool {
        self.find(login).is_some_and(|user| {
            let matches =
                |tag: &hmac::Tag| hmac::verify(&user.key(), &login.password, tag.as_ref());
            user.accepted.get().is_some_and(|tag| matches(tag).is_ok())
        })
    }

    /// Whether the login is valid. This blocks for as long as the hash's cost demands.
    pub(crate) fn verify(&self, login: &Login) -> bool {
        // The same login may have been accepted while this request waited for its turn.
        if self.remembers(login) {
            return true;
        }

        // An unknown name costs a check too, so that the delay does not tell which users exist.
        let user = self.find(login);
        let matches = user
            .or(self.0.first())
            .is_some_and(|checked| bcrypt::verify(&login.password, &checked.hash).unwrap_or(false));
        let Some(user) = user.filter(|_| matches) else { return false };
        user.accepted.get_or_init(|| hmac::sign(&user.key(), &login.password));
        true
    }

    fn find(&self, login: &Login) -> Option<&User> {
        self.0.iter().find(|user| user.name.as_bytes() == login.name)
    }
}

impl User {
    /// The hash contains a random salt, which makes it a key of this user's own.
    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, self.hash.as_bytes())
    }
}
