//! Whether the running resource has the settings with which it loses no write. Those of the file
//! protect nothing until the kernel has them too.

use std::time::Duration;

use crm_drbd::conf::{self, Era, SAFE_POLICY, fencing_policy};
use crm_drbd::health::{Condition, Effect};
use serde::{Deserialize, Serialize};

use super::history::since_boot;
use super::tools::Tools;

/// How often the file's settings are compared with the kernel's, while they agree.
const COMPARE_EVERY: Duration = Duration::from_secs(30);
const NO_DATA: &str = "on-no-data-accessible";

/// What the kernel should have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SafeSettings {
    fencing: bool,
    protocol: bool,
    /// `suspend-io`, which the agent sets itself. A handler can only be set in the file.
    waits_for_data: bool,
    /// The file's faults cannot be corrected in the kernel.
    is_incomplete: bool,
}

/// The last comparison with the kernel.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct InForce {
    confirmed: Option<(SafeSettings, Duration)>,
    is_lacking: bool,
}

impl SafeSettings {
    pub(super) fn of(resource: &conf::Resource, era: Era, tools: &Tools) -> SafeSettings {
        let has_handler = conf::waits_for_our_handler(resource, era);
        let waits_for_data =
            has_handler && tools.is_8_4() && conf::waits_for_data(resource) != Some(false);
        SafeSettings {
            fencing: resource.between_copies().all(|it| {
                fencing_policy(resource, it).is_some_and(|policy| policy.value == SAFE_POLICY)
            }),
            protocol: resource
                .between_nodes()
                .filter_map(|it| it.find("net", "protocol"))
                .all(|it| it.value.eq_ignore_ascii_case("C")),
            waits_for_data,
            is_incomplete: !waits_for_data && !conf::missing_lines(resource, era).is_empty(),
        }
    }

    /// `shown` is the output of `drbdsetup show`, which leaves out the defaults.
    fn missing_option(self, shown: &str) -> Option<&'static str> {
        let words: Vec<&str> =
            shown.split_whitespace().map(|word| word.trim_end_matches(';')).collect();
        let has = |option: &str, value: &str| words.windows(2).any(|it| it == [option, value]);
        if self.fencing && !has("fencing", SAFE_POLICY) {
            Some("fencing")
        } else if self.protocol && (has("protocol", "A") || has("protocol", "B")) {
            Some("protocol")
        } else {
            (self.waits_for_data && !has(NO_DATA, "suspend-io")).then_some(NO_DATA)
        }
    }
}

impl InForce {
    /// Compares the settings with the kernel's if that is due, and corrects what it can.
    pub(super) fn compare(
        &mut self,
        tools: &Tools,
        name: &str,
        wanted: SafeSettings,
    ) -> Option<Condition> {
        let now = since_boot();
        if self.confirmed.is_some_and(|(known, at)| known == wanted && now < at + COMPARE_EVERY) {
            return None;
        }
        let mut missing = wanted.missing_option(&tools.show(name).ok()?);
        missing.take_if(|option| *option == NO_DATA && tools.suspend_without_data(name).is_ok());

        self.is_lacking = missing.is_some();
        self.confirmed = missing.is_none().then_some((wanted, now));
        Some(Effect::Risk.because(format!(
            "the running DRBD does not use the `{}` of its file, so a takeover can lose \
             acknowledged writes, and needs `crm promote`; run `drbdadm adjust {name}`",
            missing?
        )))
    }

    /// Whether a Primary may acknowledge writes that its peer lacks, before that copy is marked.
    pub(super) fn writes_alone(&self, wanted: SafeSettings) -> bool {
        wanted.is_incomplete || self.is_lacking
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_safe_setting_counts_only_when_the_kernel_has_it() {
        let safe = SafeSettings { fencing: true, protocol: true, ..SafeSettings::default() };
        let policy = "disk {\n fencing \tresource-and-stonith;\n}";
        assert_eq!(safe.missing_option(policy), None);
        assert_eq!(safe.missing_option("net {\n}"), Some("fencing"));
        assert_eq!(safe.missing_option(&format!("protocol\tA; {policy}")), Some("protocol"));

        let of_8_4 = SafeSettings { waits_for_data: true, ..safe };
        assert_eq!(of_8_4.missing_option(policy), Some(NO_DATA));
        assert_eq!(of_8_4.missing_option(&format!("{NO_DATA}\tsuspend-io; {policy}")), None);

        let unsafe_file = SafeSettings::default();
        assert_eq!(unsafe_file.missing_option("protocol A;"), None, "the file's check reports it");
    }
}
