//! Starts the server with the service's settings. If that fails, the settings of the last start are
//! used.

use crm_collections::SortedSet;

use super::hba_file::HbaFile;
use super::history::{FailedStart, History};
use super::settings_file::SettingsFile;
use super::validation::Validation;
use super::{Settings, differences, limits, reload, take_from};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::launch::Launch;
use crate::agents::pgsql::server::programs;
use crate::contract::{Call, Outcome};
use crate::shared::child;

/// Settings that a reload accepts although they can make the next start fail, by the beginning of their names.
const NEEDED_AT_START: [&str; 5] =
    ["ssl", "log_directory", "log_filename", "log_destination", "dynamic_library_path"];
const MAX_OUTPUT: u64 = 1024 * 1024;

pub(super) fn is_needed_at_start(name: &str) -> bool {
    NEEDED_AT_START.iter().any(|start| name.starts_with(start))
}

/// `run` starts the server with these further settings on its command line.
pub(crate) fn start(
    call: &Call,
    instance: &Instance,
    run: &dyn Fn(&[String]) -> Outcome,
) -> Outcome {
    let (roles, deadline) = (&call.context.roles, call.context.deadline);
    let Some(launch) = Launch::of(instance).ok().filter(|_| roles.primary.is_some()) else {
        return run(&[]);
    };
    let (file, hba) = (SettingsFile::of(instance, &launch), HbaFile::of(instance, &launch));
    // A file that cannot be written is no reason to stay down. The status checks report it.
    let _ = hba.undo_trial();
    if roles.settings.is_empty() && !file.exists() {
        return with_held_limits(call, instance, run);
    }
    let mut history = History::load(instance);
    let inputs = reload::settings_inputs(call, &hba);
    let is_refused =
        history.refused_settings.as_ref().is_some_and(|refusal| refusal.inputs == inputs);
    let accepted = Validation { instance, launch: &launch, deadline }
        .accept(&roles.settings, &history.verified);
    let target = match accepted {
        _ if is_refused => history.verified.clone(),
        Ok((accepted, _)) => accepted,
        Err(_) => file.read(),
    };
    let attempt = |settings: &Settings| {
        let _ = file.write(settings);
        with_held_limits(call, instance, run)
    };
    history.failed_start = None;
    if let Err(failure) = attempt(&target) {
        let mut fallbacks = fallbacks(call, instance, &target, &history.started).into_iter();
        let Some(working) =
            fallbacks.find(|settings| !deadline.passed() && attempt(settings).is_ok())
        else {
            // The settings are not the cause.
            let _ = file.write(&target);
            return Err(failure);
        };
        let names: Vec<&str> = differences(&target, &working).map(String::as_str).collect();
        let why = format!(
            "the server did not start with the new {}, and runs with the former values: {}",
            names.join(", "),
            cause(&failure.reason)
        );
        call.channel.progress(&why);
        let changes = names
            .iter()
            .map(|name| ((*name).to_owned(), roles.settings.get(*name).cloned()))
            .collect();
        history.failed_start = Some(FailedStart { changes, why });
    }
    history.started = file.read();
    let _ = history.store(instance);
    Ok(())
}

/// The crash recovery before a rewind should not be the first start with new settings: its failure costs a full copy.
pub(crate) fn use_proven_settings(call: &Call, instance: &Instance) {
    let rejoins =
        call.context.roles.primary.as_ref().is_some_and(|primary| *primary != call.context.node);
    let Some(launch) = Launch::of(instance).ok().filter(|_| rejoins) else { return };
    let (file, history) = (SettingsFile::of(instance, &launch), History::load(instance));
    if file.read() == history.verified
        && !instance.datadir.join("standby.signal").exists()
        && let Some(proven) = fallbacks(call, instance, &file.read(), &history.started).first()
    {
        let _ = file.write(proven);
    }
}

/// The replay may find higher limits of the primary, which end the start. The control file has them afterwards.
fn with_held_limits(
    call: &Call,
    instance: &Instance,
    run: &dyn Fn(&[String]) -> Outcome,
) -> Outcome {
    let deadline = call.context.deadline;
    let held = || {
        Vec::from_iter(
            limits::held(instance, deadline).iter().map(|(name, value)| format!("{name}={value}")),
        )
    };
    let first = held();
    run(&first).or_else(|failure| match held() {
        second if second != first && !deadline.passed() => run(&second),
        _ => Err(failure),
    })
}

/// The settings to try after a failed start. Changes that cannot have caused it are kept.
fn fallbacks(
    call: &Call,
    instance: &Instance,
    target: &Settings,
    started: &Settings,
) -> Vec<Settings> {
    if target == started {
        return Vec::new();
    }
    let reloadable = reloadable(call, instance);
    let without = |is_suspect: &dyn Fn(&str) -> bool| {
        let mut settings = target.clone();
        let suspects = differences(target, started).filter(|name| is_suspect(name));
        suspects.for_each(|name| take_from(started, name, &mut settings));
        settings
    };
    let needs_restart = |name: &str| !reloadable.contains(name);
    let mut all = vec![
        without(&needs_restart),
        without(&|name| needs_restart(name) || is_needed_at_start(name)),
    ];
    all.dedup();
    all.retain(|settings| settings != target);
    all
}

/// The built-in settings that need no restart.
fn reloadable(call: &Call, instance: &Instance) -> SortedSet<String> {
    let described = programs::command(instance, "postgres").ok().and_then(|mut command| {
        child::run_for_output(
            command.arg("--describe-config"),
            call.context.deadline.for_probe(),
            MAX_OUTPUT,
        )
        .ok()
    });
    let text = described.map(|(_, text)| text).unwrap_or_default();
    let rows = text.lines().filter_map(|line| line.split_once('\t'));
    rows.filter(|(_, rest)| !rest.starts_with("postmaster"))
        .map(|(name, _)| name.to_ascii_lowercase())
        .collect()
}

/// The reason from the server's fatal error on, if its output has one.
fn cause(reason: &str) -> &str {
    reason.split_once("FATAL:").map_or(reason, |(_, rest)| rest.trim_start())
}
