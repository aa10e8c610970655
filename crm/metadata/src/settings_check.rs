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

impl SettingsCheck<'_> {
    /// The answer for an agent that applies neither key.
    #[must_use]
    pub fn ignored_keys(&self) -> Vec<SettingsFault> {
        let keys = [("settings", !self.settings.is_empty()), ("hba", self.hba.is_some())];
        let fault = |(key, _)| SettingsFault {
            place: SettingsPlace::IgnoredKey(key),
            what: format!("`{key}` has no effect"),
            help: "remove it, and edit the server's own configuration on each node".to_owned(),
        };
        keys.into_iter().filter(|(_, is_given)| *is_given).map(fault).collect()
    }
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
    /// A key that the agent does not read.
    IgnoredKey(&'static str),
}
