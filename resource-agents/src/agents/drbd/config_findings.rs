//! Checks the resource's configuration during each status check, so that every node reports an
//! unsafe file before a takeover depends on it.

use crm_drbd::conf::{self, Configuration, Finding, Harm, SAFE_POLICY, Severity, fencing_policy};
use crm_drbd::health::{Condition, Effect};

use super::config_files;
use super::tools::{ToolError, Tools};
use crate::confinement::selinux::HandlerFault;

/// Returns the resource's configuration, if this node has any, and the faults found in it.
pub(super) fn check(tools: &Tools, name: &str) -> (Option<conf::Resource>, Vec<Condition>) {
    let whole = match read(tools, name) {
        Ok(whole) => whole,
        Err(condition) => return (None, vec![condition]),
    };
    let Some(resource) = whole.resources.iter().find(|it| it.name == name) else {
        let text =
            format!("the configuration of {name} could not be checked; run `crm drbd check`");
        return (None, vec![Effect::Risk.because(text)]);
    };

    let mut findings = conf::check(&whole, &config_files::this_machine());
    findings
        .retain(|it| (it.resource == name || it.resource.is_empty()) && !whole.faults.contains(it));
    let (minor, mut serious): (Vec<_>, Vec<_>) =
        findings.iter().map(condition).partition(|it| it.effect == Effect::Note);
    if let Some((what, help)) = config_files::missing_host(resource) {
        serious.push(Effect::Unfit.because(format!("{}: {what}; {help}", resource.place)));
    }

    let handler = resource.settings.find("handlers", "fence-peer");
    serious.extend(handler.and_then(|_| HandlerFault::find()).map(|fault| match fault {
        HandlerFault::Blocked { .. } => Effect::Risk.because(fault.to_string()),
        HandlerFault::Unproved => Effect::Note.because(fault.to_string()),
    }));

    // Settings that may be intended share one line.
    let note = minor.first().map(|first| match minor.len() {
        1 => first.clone(),
        count => Effect::Note.because(format!(
            "{}; `crm drbd check` shows {} more",
            first.text,
            count - 1
        )),
    });
    (Some(resource.clone()), serious.into_iter().chain(note).collect())
}

/// drbdadm has the last word if we do not understand the files, or do not find the resource in them.
fn read(tools: &Tools, name: &str) -> Result<Configuration, Condition> {
    let whole = config_files::read_file(&config_files::main_file());
    if let Some(whole) = whole.filter(|all| all.resources.iter().any(|it| it.name == name)) {
        return Ok(whole);
    }

    match tools.dump_all() {
        Ok(dump) => Ok(conf::read("drbdadm dump", dump.as_bytes(), &mut ()).unwrap_or_default()),
        // Do not print drbdadm's message: it may quote a line with the shared secret.
        Err(ToolError::Refused(_)) => Err(Effect::Unfit.because(format!(
            "drbdadm refuses DRBD's configuration, so it can neither change the role of {name} \
             nor call a handler; `crm drbd check` shows the error"
        ))),
        Err(ToolError::Failed(_)) => Ok(Configuration::default()),
    }
}

fn condition(finding: &Finding) -> Condition {
    let effect = match (finding.harm, finding.severity) {
        (Harm::NoTakeover, _) => Effect::Unfit,
        (Harm::LostWrites, _) | (_, Severity::Error) => Effect::Risk,
        (Harm::Other, Severity::Warning) => Effect::Note,
    };
    effect.because(format!("{}: {}; {}", finding.place, finding.what, finding.hint))
}

/// The safe settings of the file, which protect nothing until the kernel has them too.
pub(super) fn safe_settings(resource: &conf::Resource) -> SafeSettings {
    let mut connections = resource.between_copies();
    SafeSettings {
        fencing: connections
            .all(|it| fencing_policy(resource, it).is_some_and(|it| it.value == SAFE_POLICY)),
        protocol: resource
            .between_nodes()
            .filter_map(|it| it.find("net", "protocol"))
            .all(|it| it.value.eq_ignore_ascii_case("C")),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct SafeSettings {
    fencing: bool,
    protocol: bool,
}

impl SafeSettings {
    /// `shown` is the output of `drbdsetup show`, which leaves out the defaults.
    pub(super) fn not_in_force(self, name: &str, shown: &str) -> Option<Condition> {
        let words: Vec<&str> =
            shown.split_whitespace().map(|word| word.trim_end_matches(';')).collect();
        let has = |option: &str, value: &str| words.windows(2).any(|it| it == [option, value]);
        let option = if self.fencing && !has("fencing", SAFE_POLICY) {
            "fencing"
        } else if self.protocol && (has("protocol", "A") || has("protocol", "B")) {
            "protocol"
        } else {
            return None;
        };
        Some(Effect::Risk.because(format!(
            "the running DRBD does not use the `{option}` of its file, so a takeover can lose \
             acknowledged writes; run `drbdadm adjust {name}`"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_safe_setting_counts_only_when_the_kernel_has_it() {
        let safe = SafeSettings { fencing: true, protocol: true };
        let policy = "disk {\n fencing \tresource-and-stonith;\n}";
        assert_eq!(safe.not_in_force("r0", policy), None);
        for (shown, option) in
            [("net {\n}", "`fencing`"), (&format!("protocol\tA; {policy}"), "`protocol`")]
        {
            assert!(safe.not_in_force("r0", shown).is_some_and(|it| it.text.contains(option)));
        }
        let unsafe_file = SafeSettings { fencing: false, protocol: false };
        assert_eq!(
            unsafe_file.not_in_force("r0", "protocol A;"),
            None,
            "the file's check reports it"
        );
    }
}
