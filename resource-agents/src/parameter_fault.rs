//! Lets `crm check` ask a built-in agent whether it would refuse its parameters.

use crm_collections::SortedMap;

use crate::builtin;
use crate::contract::Parameters;
use crate::metadata::{Problem, SettingsCheck, SettingsFault};

/// What the built-in agent `name` refuses in `settings` and `hba` of a service.
#[must_use]
pub fn settings_faults(name: &str, check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
    builtin::find(name).map(|agent| (agent.check_settings)(check)).unwrap_or_default()
}

/// Why the built-in agent `name` would refuse these parameters on every machine.
///
/// The caller checks for the faults that the meta-data show, such as a wrong type.
pub fn parameter_fault(name: &str, written: &SortedMap<String, String>) -> Option<String> {
    let agent = builtin::find(name)?;
    let meta = (agent.meta_data)();
    // To an agent, an empty value is no value.
    let mut given = written.clone();
    given.retain(|_, value| !value.is_empty());
    match meta.check(&given).first() {
        Some(Problem::Missing { parameter, .. }) if written.contains_key(parameter) => {
            Some(format!("`{parameter}` is empty"))
        }
        Some(_) => None,
        None => {
            if let Some(user) = given.get("user").filter(|user| !could_name_a_user(user)) {
                return Some(format!("`user` must be USER or USER:GROUP, found {user:?}"));
            }
            let parameters = Parameters::checked(&meta, given).ok()?;
            (agent.check_parameters)(&parameters).err().map(|failure| failure.reason)
        }
    }
}

/// Generous, because directory services allow names such as `DOMAIN\First Last`.
fn could_name_a_user(text: &str) -> bool {
    let could_be_a_name = |name: &str| !name.is_empty() && !name.contains([':', '/', ';', ',']);
    text.splitn(2, ':').all(could_be_a_name)
}
