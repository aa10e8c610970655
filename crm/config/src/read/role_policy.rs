//! The keys of a managed service that tell its nodes apart.

use super::Reader;
use crate::yaml_tree::Entry;
use crm_core::model::{Failback, RolePolicy, WaitFor};
use crm_core::types::id::NodeId;

pub(super) const KEYS: &[&str] =
    &["prefer", "failback", "failback_delay", "wait_for", "asynchronous", "never_promote"];

impl Reader<'_> {
    /// Reads an entry whose key is one of [`KEYS`].
    pub(super) fn role_policy(&mut self, entry: &Entry, service: &str, policy: &mut RolePolicy) {
        let path = format!("{service}/{}", entry.key);
        let list = match entry.key.as_str() {
            "prefer" => &mut policy.prefer,
            "asynchronous" => &mut policy.asynchronous,
            "never_promote" => &mut policy.never_promote,
            key => {
                self.places.note(path, &entry.key_at);
                return self.role_choice(key, entry, policy);
            }
        };
        *list = self.names(entry, &path).iter().map(|name| NodeId::new(name)).collect();
    }

    fn role_choice(&mut self, key: &str, entry: &Entry, policy: &mut RolePolicy) {
        match key {
            "failback" => {
                let choices = [("manual", Failback::Manual), ("auto", Failback::Auto)];
                policy.failback = self.choice(entry, &choices).unwrap_or(policy.failback);
            }
            "wait_for" => {
                let choices = [("all", WaitFor::All), ("one", WaitFor::One)];
                policy.wait_for = self.choice(entry, &choices).unwrap_or_default();
            }
            _ => policy.failback_delay = self.duration(entry).unwrap_or(policy.failback_delay),
        }
    }
}
