//! `settings` and `hba` of a service: this node's server gets them by a reload, and never stays down because of them.
//!
//! - `check_settings`, `check_hba`: what `crm check` refuses, without a server.
//! - `settings_file`, `hba_file`: the files that the server reads.
//! - `validation`: which values the installed server accepts.
//! - `reload`: applies a change to a running server, and takes it back if a login fails afterwards.
//! - `startup`: applies the settings at a start, and falls back to those of the last start.
//! - `limits`: the limits that may not be lower on a standby than on its primary.
//! - `history`: what has worked on this node, and what has not.
//! - `report`: what `status` reports.

mod check_hba;
mod check_settings;
mod hba_file;
mod history;
mod limits;
mod reload;
mod report;
mod settings_file;
mod startup;
mod validation;

use crm_collections::SortedMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::metadata::{SettingsCheck, SettingsFault};

pub(super) use limits::is_cured_by_restart;
pub(super) use reload::{apply, is_applied};
pub(super) use report::apply_and_report;
pub(super) use settings_file::init_marker;
pub(super) use startup::{start, use_proven_settings};

/// Values by the lower-case name of their setting.
type Settings = SortedMap<String, String>;

pub(crate) fn faults(check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
    let mut all = check_settings::faults(check);
    all.extend(check_hba::faults(check));
    all
}

/// The names whose values differ, or that only one side has.
fn differences<'a>(left: &'a Settings, right: &'a Settings) -> impl Iterator<Item = &'a String> {
    let only_right = right.keys().filter(|name| !left.contains_key(*name));
    left.keys().filter(|name| left.get(*name) != right.get(*name)).chain(only_right)
}

/// Gives a setting the value that it has in `source`, or removes it.
fn take_from(source: &Settings, name: &str, settings: &mut Settings) {
    match source.get(name) {
        Some(value) => settings.insert(name.to_owned(), value.clone()),
        None => settings.remove(name),
    };
}

/// Recognises an input that was seen before. Another release may compute another value, which only repeats some work.
fn fingerprint(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
