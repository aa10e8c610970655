//! `observe` and `roles` of a service: a command that reports a node's role.

use super::Reader;
use super::section::Section;
use crate::keys::observe;
use crate::yaml_tree::{Entry, Value, shorten};
use crm_collections::SortedMap;
use crm_core::types::id::is_valid_name;

impl Reader<'_> {
    /// Reads `observe: COMMAND` or `observe: {command: COMMAND, user: oracle}` into the parameters of the agent behind it.
    pub(super) fn observe(
        &mut self,
        entry: &Entry,
        path: &str,
        params: &mut SortedMap<String, String>,
    ) {
        if let Value::Scalar(command) = &entry.value.value {
            self.places.note(format!("{path}/command"), &entry.value.at);
            params.insert("command".to_owned(), command.clone());
            return;
        }
        let Some(section) = Section::open(&entry.value, "`observe`".to_owned(), self) else {
            return;
        };
        let section = section.allow(observe::ALL, self);
        if section
            .required(observe::COMMAND, "observe: {command: /usr/local/bin/db-role}", self)
            .is_none()
        {
            return;
        }
        for entry in
            section.entries.iter().filter(|entry| observe::ALL.contains(&entry.key.as_str()))
        {
            self.param(entry, path, params);
        }
    }

    /// Rejects `agent` together with `observe`, because both would report the role.
    pub(super) fn reject_agent_with_observe(&mut self, observe: Option<&Entry>, agent: &Entry) {
        if let Some(observe) = observe {
            self.findings
                .error(agent.key_at.clone(), "a service has either `agent` or `observe`")
                .label("this would report the role")
                .also(observe.key_at.clone(), "and so would this")
                .help("remove one of the two");
        }
    }

    /// Reads `roles: {"SNAPSHOT STANDBY": none, 0: primary}`: a word or an exit code, and the role that it means.
    pub(super) fn meanings(&mut self, entry: &Entry, path: &str) -> SortedMap<String, String> {
        let mut roles = SortedMap::new();
        let Some(section) = Section::open(&entry.value, "`roles`".to_owned(), self) else {
            return roles;
        };
        self.places.note(format!("{path}/roles"), &entry.key_at);
        for entry in section.entries {
            let what = format!("the role for `{}`", shorten(&entry.key));
            let Some(role) = self.text(&entry.value, &what, "a role, such as `primary`, or `none`")
            else {
                continue;
            };
            if is_valid_name(role) {
                roles.insert(entry.key.clone(), role.to_owned());
            } else {
                self.wrong(&entry.value, &what, "a word such as `primary`, `standby` or `none`");
            }
        }
        roles
    }
}
