//! The old and new values of an edit, masked by the broad rule: previews end up in the logs of
//! scripts.

use super::{Rule, Setting, write_all};
use similar::DiffTag;
use similar::algorithms::{Capture, Replace, myers};
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedValue {
    /// Such as `groups.web.resources.vip`.
    pub key: String,
    pub old: Option<String>,
    pub new: Option<String>,
}

impl fmt::Display for ChangedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = match (&self.old, &self.new) {
            (Some(old), Some(new)) => format!("~ {}: {old} -> {new}", self.key),
            (Some(old), None) => format!("- {}: {old}", self.key),
            (None, new) => format!("+ {}: {}", self.key, new.as_deref().unwrap_or_default()),
        };
        f.write_str(&crm_text::printable(&line))
    }
}

/// In the order of the files. Comments and layout do not count.
#[must_use]
pub fn changed_values(old: &str, new: &str) -> Vec<ChangedValue> {
    let [old, new] =
        [old, new].map(|it| write_all(it, Rule::Broad).map(|it| it.0.settings).unwrap_or_default());
    let [a, b] = [&old, &new].map(|all| Vec::from_iter(all.iter().map(|it| (&it.key, &it.value))));
    let mut hunks = Replace::new(Capture::new());
    let Ok(()) = myers::diff(&mut hunks, &a, 0..a.len(), &b, 0..b.len());

    let mut changes = Vec::new();
    for hunk in hunks.into_inner().ops().iter().filter(|it| it.tag() != DiffTag::Equal) {
        let mut added = Vec::from_iter(&new[hunk.new_range()]);
        for Setting { key, masked, .. } in &old[hunk.old_range()] {
            let new = added
                .iter()
                .position(|it| it.key == *key)
                .map(|at| added.remove(at).masked.clone());
            changes.push(ChangedValue { key: key.clone(), old: Some(masked.clone()), new });
        }
        for Setting { key, masked, .. } in added {
            changes.push(ChangedValue { key: key.clone(), old: None, new: Some(masked.clone()) });
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_secret_is_listed_without_its_values() {
        let text = |address: &str, password: &str, more: &str| {
            format!(
                "fencing: {{a: {{password: {password}}}}}\n\
                 groups: {{web: {{resources: [vip: {address}{more}]}}}}"
            )
        };
        let new = text("10.0.0.2", "hunter3", ", process: {command: /opt/app}, systemd:nginx");
        let changes = changed_values(&text("10.0.0.1", "hunter2", ""), &new);
        assert_eq!(
            Vec::from_iter(changes.iter().map(ToString::to_string)),
            [
                "~ fencing.a.password: *** -> ***",
                "~ groups.web.resources.vip: 10.0.0.1 -> 10.0.0.2",
                "+ groups.web.resources.process.command: /opt/app",
                "+ groups.web.resources: systemd:nginx",
            ]
        );
    }
}
