//! The values that this daemon masks, shared by all of its threads.
//!
//! Known secrets are removed from a program's output when it is read (`executor/output/redact.rs`).
//! The broad rule is applied later, when the reader is known (`control/reader.rs`). A message
//! outlives the configuration whose values it repeats, so those values are remembered.

mod files;
pub(crate) mod json;

use crate::store::replace_file;
use crm_collections::SortedSet;
use crm_config::{AlertSpec, Redactor, SecretFile};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

const FILE: &str = "masked-values";
/// Beyond this, the values that have been out of use for longest are forgotten.
const REMEMBERED_BYTES_MAX: usize = 512 * 1024;
/// The same for the values of files. The index of their parts takes some fifty times as much.
const FILE_SECRETS_BYTES_MAX: usize = 128 * 1024;

/// The daemon creates one and hands a clone to each reader. All clones share their values.
#[derive(Clone, Default)]
pub(crate) struct Masking {
    state: Arc<Mutex<State>>,
    last_reading: Arc<files::LastReading>,
}

#[derive(Clone, Default)]
pub(crate) struct Masks {
    /// The known secrets of the configuration in force.
    secrets: Vec<String>,
    /// The files of secrets that it names.
    files: Vec<SecretFile>,
    /// Masks those secrets, the values of such files, and the patterns of other secrets.
    pub(crate) known: Redactor,
    /// What else the broad rule hides in it.
    pub(crate) hidden: Vec<String>,
    /// Masks `secrets`, `hidden`, and what the rule hid in earlier configurations.
    pub(crate) broad: Redactor,
    /// The configuration for restricted users, if it differs from the one in force.
    pub(crate) restricted_config: Option<String>,
    pub(crate) recipient_ids: Vec<u32>,
}

#[derive(Default)]
struct State {
    /// Parsed at the next use. That is normally on the file thread, and not on the event loop.
    unread_configs: Vec<Arc<str>>,
    /// Newest first.
    remembered: Vec<String>,
    is_unsaved: bool,
    /// Newest first. A program may still use a value that its file no longer has. These values are
    /// never saved or sent.
    file_secrets: Vec<String>,
    /// The files that are being read.
    open_files: SortedSet<String>,
    /// `masks.known` has all secrets.
    is_indexed: bool,
    masks: Arc<Masks>,
}

impl State {
    fn read_configs(&mut self) {
        for text in std::mem::take(&mut self.unread_configs) {
            let redacted = crm_config::redact(&text).unwrap_or_default();
            let masks = Arc::make_mut(&mut self.masks);
            masks.restricted_config = crm_config::without_secrets(&text);
            masks.recipient_ids = crm_config::alerts(&text).iter().map(AlertSpec::id).collect();
            (masks.secrets, masks.hidden) = (redacted.secrets, redacted.hidden.clone());
            masks.files = SecretFile::of_config(&text);
            self.is_indexed = false;
            self.remember(redacted.hidden);
        }
    }

    fn index_secrets(&mut self) {
        if !std::mem::replace(&mut self.is_indexed, true) {
            let masks = Arc::make_mut(&mut self.masks);
            let secrets = masks.secrets.iter().chain(&self.file_secrets);
            masks.known = Redactor::of_secrets(secrets.cloned());
        }
    }

    fn learn(&mut self, secrets: Vec<String>) {
        if secrets.iter().any(|secret| !self.file_secrets.contains(secret)) {
            let secrets = newest(secrets, &self.file_secrets, FILE_SECRETS_BYTES_MAX);
            self.is_indexed &= secrets == self.file_secrets;
            self.file_secrets = secrets;
        }
    }

    fn remember(&mut self, mut values: Vec<String>) {
        // Known secrets never get into a message, so there is no need to remember those of an
        // earlier configuration.
        let masks = Arc::make_mut(&mut self.masks);
        let known = Redactor::new(masks.secrets.clone());
        values.retain(|value| known.find(value).is_empty());
        let values = newest(values, &self.remembered, REMEMBERED_BYTES_MAX);

        masks.broad =
            Redactor::new(values.iter().chain(&masks.secrets).chain(&masks.hidden).cloned());
        self.is_unsaved |= values != self.remembered;
        self.remembered = values;
    }
}

/// `values`, and as many of the `earlier` ones as fit.
fn newest(mut values: Vec<String>, earlier: &[String], bytes_max: usize) -> Vec<String> {
    values.extend_from_slice(earlier);
    let (mut seen, mut bytes) = (SortedSet::new(), 0);
    values.retain(|value| seen.insert(value.clone()));
    values.retain(|value| {
        bytes += value.len();
        bytes <= bytes_max
    });
    values
}

impl Masking {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the configuration in force.
    pub(crate) fn configure(&self, text: &Arc<str>) {
        self.state().unread_configs.push(text.clone());
    }

    pub(crate) fn current(&self) -> Arc<Masks> {
        let mut state = self.state();
        state.read_configs();
        state.index_secrets();
        state.masks.clone()
    }

    /// Adds values of configurations that this daemon instance has not seen.
    pub(crate) fn remember(&self, mut values: Vec<String>) {
        let mut state = self.state();
        values.retain(|value| !state.remembered.contains(value));
        if !values.is_empty() {
            state.remember(values);
        }
    }

    /// Saves the remembered values if they have changed.
    ///
    /// # Errors
    /// The file cannot be written. The next call tries again.
    pub(crate) fn save(&self, directory: &Path) -> io::Result<()> {
        let bytes = {
            let mut state = self.state();
            state.read_configs();
            if !std::mem::take(&mut state.is_unsaved) {
                return Ok(());
            }
            serde_json::to_vec(&state.remembered)?
        };
        replace_file(&directory.join(FILE), &bytes, 0o600)
            .inspect_err(|_| self.state().is_unsaved = true)
    }
}

/// Prints no values, because they are secret.
impl fmt::Debug for Masking {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Masking").finish_non_exhaustive()
    }
}

/// The values that were saved in this state directory.
pub(crate) fn saved(directory: &Path) -> Vec<String> {
    serde_json::from_slice(&std::fs::read(directory.join(FILE)).unwrap_or_default())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_earlier_configurations_are_remembered_within_a_limit() {
        let mut state = State::default();
        for command in ["a Pu7ma --password hunter2", "a Ly9nx"] {
            state.unread_configs.push(format!("checks: {{c: {{command: {command}}}}}").into());
        }
        state.read_configs();
        assert_eq!(state.remembered, ["Ly9nx", "Pu7ma"]);

        state.remember(vec!["x".repeat(REMEMBERED_BYTES_MAX)]);
        assert_eq!(state.masks.broad.redact("Ly9nx Pu7ma"), "*** Pu7ma");
    }
}
