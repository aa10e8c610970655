//! Checks the resource's configuration during each status check, so that every node reports an
//! unsafe file before a takeover depends on it.

use crm_drbd::conf::{self, Configuration, Era, Finding, Harm, Severity};
use crm_drbd::health::{Condition, Effect};

use super::config_files;
use super::tools::{ToolError, Tools};
use crate::confinement::selinux::HandlerFault;

/// Returns the resource's configuration, if this node has any, with the version of DRBD that runs
/// it, and the faults found in it.
pub(super) fn check(tools: &Tools, name: &str) -> (Option<(conf::Resource, Era)>, Vec<Condition>) {
    let whole = match read(tools, name) {
        Ok(whole) => whole,
        Err(condition) => return (None, vec![condition]),
    };
    let Some(resource) = whole.resources.iter().find(|it| it.name == name) else {
        let text =
            format!("the configuration of {name} could not be checked; run `crm drbd check`");
        return (None, vec![Effect::Risk.because(text)]);
    };

    let machine = config_files::this_machine();
    let mut findings = conf::check(&whole, &machine);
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
    (
        Some((resource.clone(), whole.running_era(&machine))),
        serious.into_iter().chain(note).collect(),
    )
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
