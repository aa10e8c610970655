//! The question that `crm check` asks a built-in agent about `settings` and `hba` of a service, and its answer.

use crm_collections::SortedMap;

/// The facts that the agent needs about the service.
#[derive(Clone, Copy, Debug)]
pub struct SettingsCheck<'a> {
    pub params: &'a SortedMap<String, String>,
    pub settings: &'a SortedMap<String, String>,
    pub hba: Option<&'a [String]>,
    /// Every node of the service as `NODE=ADDRESS`, separated by spaces.
    pub peers: &'a str,
    /// False with `sync: off`.
    pub is_synchronous: bool,
}

/// A setting or an access rule that would break the service on every machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsFault {
    pub place: SettingsPlace,
    pub what: String,
    pub help: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingsPlace {
    Setting(String),
    /// The index of a rule in `hba`.
    Rule(usize),
    /// The list as a whole.
    Hba,
}
