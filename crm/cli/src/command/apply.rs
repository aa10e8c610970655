//! `crm apply`: check, show what would change, ask, commit to all nodes or to none.

use super::apply_reminders::{keep, removed_nodes_warning};
use crate::args::{Apply, NodePaths};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, say};
use crate::steps::apply_preview::{Options, Source, Wanted, preview};
use crate::steps::apply_settings;
use crate::steps::confirm::agreed;
use crate::steps::precheck::ObjectionKind;
use crate::steps::script_result::{self, PreviewResult, ScriptResult};
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::data::revision::ApplyOptions;
use crm_core::model::split_committed;
use crm_core::types::digest::digest;
use crm_core::types::time::Span;
use std::time::Duration;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(86_400);

pub(crate) fn run(place: &NodePaths, args: Apply, output: &mut Output) -> Result<Exit, Failure> {
    script_result::run(args.scripts, output, |result, output| {
        let mut session = Session::open(place)?;
        let before = args.wait.then(|| session.status()).transpose()?;
        if let Some(maintenance) = before.as_ref().and_then(|status| status.maintenance.as_ref()) {
            return Err(Failure::refused(
                format!("maintenance is {maintenance}: until then nothing is started or stopped"),
                "run `crm maintenance off` first, or leave out `--wait`",
            ));
        }
        apply(place, &args, &mut session, result, output)?;
        if !args.wait {
            return Ok(());
        }
        super::apply_wait::until_running(&mut session, args.timeout.unwrap_or(DEFAULT_TIMEOUT))?;
        output.line("every group runs that should")
    })
}

fn apply(
    place: &NodePaths,
    args: &Apply,
    session: &mut Session,
    result: &mut ScriptResult,
    output: &mut Output,
) -> Result<(), Failure> {
    let source = match args.revision {
        Some(number) => Source::Revision(number),
        None if args.rollback => Source::Previous,
        None => Source::File(args.file.as_deref()),
    };
    let mut limit = args.timeout.unwrap_or(DEFAULT_TIMEOUT).clamp(TIMEOUT_MIN, TIMEOUT_MAX);
    let options = ApplyOptions {
        user: String::new(),
        force: args.force,
        revert_after: args.revert_on_failure.then(|| Span::millis(limit.as_millis() as u64)),
    };
    let mut options = (options != ApplyOptions::default()).then(|| Box::new(options));
    let history = options.as_ref().map(|_| session.revisions()).transpose()?.unwrap_or_default();

    let Some(Wanted { text, in_force }) =
        preview(place, source, &options, session, result, output)?
    else {
        return Ok(());
    };
    if args.safe {
        result.refuse_unless_safe()?;
    }
    if args.dry_run {
        return Ok(());
    }

    result.prechecks.refuse_losses(args.force)?;
    if let Some(objection) =
        result.prechecks.first(ObjectionKind::CannotStart).filter(|_| !args.force)
    {
        say(format!("warning: {}", objection.text));
        let old = crm_config::check_in_force(&in_force).cluster;
        let is_new = |id| old.is_some_and(|old| old.all_groups().all(|it| it.id != id));
        if !objection.group.clone().is_some_and(is_new) {
            say("  a group that runs keeps its old definition until the new one can start");
        }
    }
    let side_effects = result.preview.as_ref().and_then(PreviewResult::summary);
    if let Some(side_effects) = side_effects.as_ref().filter(|_| args.yes) {
        say(format!("warning: {side_effects}"));
    }
    let side_effects = side_effects.map(|it| it + "; ").unwrap_or_default();
    if !args.yes && !agreed(&format!("{side_effects}apply this to every node?"))? {
        return Err(Failure::refused("not confirmed", "nothing was changed"));
    }
    let base = Some(digest(in_force.as_bytes()));
    let keys = crm_config::parse(&in_force).ok().zip(crm_config::parse(&text).ok());
    let edit = (digest(text.as_bytes()), history.revisions.last().map_or(0, |it| it.number));
    let is_new = text != in_force;
    if let Some(((old, new), options)) = keys.as_ref().zip(options.as_mut())
        && args.revert_on_failure
        && args.timeout.is_none()
    {
        limit = super::probation::time_to_start(old, new).clamp(DEFAULT_TIMEOUT, TIMEOUT_MAX);
        options.revert_after = Some(Span::millis(limit.as_millis() as u64));
    }
    let options = with_sudo_user(options);
    let said = session.change(Command::Apply { text, base, options })?;
    result.applied = true;
    if !is_new {
        return output.line("the waiting change goes ahead");
    }

    // The daemon saves the old text too, but possibly too late for a script.
    let _ = keep(&place.previous_cluster_file(), split_committed(&in_force).0);
    output.line(said)?;
    if args.revert_on_failure {
        super::probation::await_verdict(place, edit, limit, result)?;
        output.line("the groups are served, so the edit stays")?;
        *session = Session::open(place)?;
    }

    let Some((old, new)) = keys else { return Ok(()) };
    if let Some(left) = removed_nodes_warning(&old, &new) {
        output.line(left)?;
    }
    apply_settings::report(session, (&old, &new), args.wait, output)
}

/// Names the person behind `sudo` in the history.
fn with_sudo_user(options: Options) -> Options {
    let Ok(user) = std::env::var("SUDO_USER") else { return options };
    Some(Box::new(ApplyOptions { user, ..*options.unwrap_or_default() }))
}
