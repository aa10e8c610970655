//! What a built-in agent implements.

use super::{Call, Exit, Failure, Outcome, Parameters};
use crate::metadata::{MetaData, SettingsCheck, SettingsFault};

/// A built-in agent. The rest of the product knows it only by its meta-data.
pub(crate) trait Agent {
    const NAME: &str;
    /// False for an agent that implements other syntax of `cluster.yaml`, such as `systemd:UNIT`
    /// or `after_start`.
    const LISTED: bool = true;
    /// For a TCP server, the setting that selects the listening addresses. The status check then
    /// reports a server that does not listen at the clients' addresses.
    const LISTEN_SETTING: Option<&str> = None;

    fn meta_data() -> MetaData;

    /// Refuses the parameters that `run` would refuse on every machine. `crm check` calls it, so
    /// it must not look at this machine.
    fn check_parameters(_parameters: &Parameters) -> Outcome {
        Ok(())
    }

    /// The same for `settings` and `hba` of a managed service.
    fn check_settings(check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
        check.ignored_keys()
    }

    /// Carries out `start`, `stop`, `status` or `validate`.
    fn run(call: &Call) -> Outcome;

    /// Carries out any other action that the meta-data list.
    fn run_optional(action: &str, _call: &Call) -> Outcome {
        Err(Failure::new(Exit::Unimplemented, format!("there is no action `{action}`")))
    }
}
