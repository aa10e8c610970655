//! Finds the groups that a command would take down without naming them, and warns about these
//! before the command runs (I12).

use super::confirm::confirm_blocked_stop;
use super::history::pace;
use super::precheck::{ObjectionKind, Prechecks};
use super::script_result::{PreviewResult, ScriptResult};
use crate::args::{NodePaths, Previewing};
use crate::daemon_client::Session;
use crate::group_state::find_group;
use crate::output::{Failure, Output, say};
use crate::render::plan::{describe, draw_preview};
use crm_api::{Exit, formatting};
use crm_core::data::command::Command;
use crm_core::data::preview::{GroupChange, Impact, Preview, Scenario};
use crm_core::data::status::Status;
use crm_core::types::id::GroupId;

/// The effect on a group that the operator has requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    Nothing,
    Interruption,
    Stop,
}

impl PreviewResult {
    pub(crate) fn new(preview: Preview, asked: impl Fn(&GroupChange) -> Asked) -> PreviewResult {
        let running = preview.groups.iter().filter(|change| change.from.is_some());
        let unasked = running.filter(|change| {
            let goes_down = change.effect == Impact::Stops || change.risk.is_some();
            match asked(change) {
                Asked::Nothing => {
                    goes_down || change.effect.interrupts() || change.effect == Impact::Deferred
                }
                Asked::Interruption => goes_down,
                Asked::Stop => false,
            }
        });
        let side_effects = unasked.map(|change| change.group.clone()).collect();
        PreviewResult { groups: preview.groups, services: preview.services, side_effects }
    }

    /// `None` if there are no side effects.
    pub(crate) fn summary(&self) -> Option<String> {
        let names = formatting::names(&self.side_effects, 8);
        (!self.side_effects.is_empty())
            .then(|| format!("as a side effect, this interrupts or takes down {names}"))
    }
}

impl ScriptResult {
    /// Keeps the nodes' answers, and prints them.
    pub(crate) fn show_prechecks(
        &mut self,
        prechecks: Prechecks,
        output: &mut Output,
    ) -> Result<(), Failure> {
        prechecks.lines().into_iter().try_for_each(|line| output.line(line))?;
        let others = prechecks.objections.iter().filter(|it| it.kind != ObjectionKind::CannotStart);
        others.for_each(|it| say(format!("warning: {}", it.text)));
        self.prechecks = prechecks;
        Ok(())
    }

    /// The check of `--safe`.
    pub(crate) fn refuse_unless_safe(&self) -> Result<(), Failure> {
        if let Some(objection) = self.prechecks.objections.first() {
            return Err(Failure::refused(
                objection.text.clone(),
                "nothing was changed; correct that, and try again",
            ));
        }
        let hint = "nothing was changed; leave out `--safe` to do it anyway";
        let unknown = || Some("`--safe` needs a preview".to_owned());
        let reason = self.preview.as_ref().map_or_else(unknown, PreviewResult::summary);
        reason.map_or(Ok(()), |reason| Err(Failure::refused(reason, hint)))
    }
}

pub(crate) fn asked_by(command: &Command, change: &GroupChange, status: &Status) -> Asked {
    // The addresses that follow a service belong to it.
    let follow = find_group(status, &change.group).and_then(|group| group.follows.as_ref());
    let names = |id: &GroupId| {
        *id == change.group || follow.is_some_and(|it| it.service.as_str() == id.as_str())
    };
    match command {
        Command::StopCluster => Asked::Stop,
        Command::Stop { group } if names(group) => Asked::Stop,
        Command::Restart { group } | Command::Migrate { group, .. } if names(group) => {
            Asked::Interruption
        }
        Command::Standby { node } if change.from.as_ref() == Some(node) => Asked::Interruption,
        _ => Asked::Nothing,
    }
}

/// Prints the whole preview for `--dry-run`, and otherwise warns of the side effects.
pub(crate) fn announce(
    place: &NodePaths,
    session: &mut Session,
    (command, options): (&Command, Previewing),
    result: &mut ScriptResult,
    output: &mut Output,
) -> Result<(), Failure> {
    let preview = match session.preview(Scenario::Command(command.clone())) {
        Ok(preview) => preview,
        Err(failure) if options.dry_run || options.safe => return Err(failure),
        Err(failure) => {
            // The command itself reports a refusal or a missing quorum.
            if failure.exit == Exit::Failed {
                say(format!("note: {}", failure.reason));
            }
            return Ok(());
        }
    };
    if options.dry_run {
        output.text(&draw_preview(&preview, &pace(place, &preview)?))?;
    }

    let status = session.status()?;
    super::drained::warn_of_faults(&status, &preview);
    // The moves before a maintenance are already under way.
    let prechecks = match command.begins_maintenance() {
        true => Prechecks::default(),
        false => Prechecks::of_moves(place, &status, &preview),
    };
    if options.dry_run {
        result.show_prechecks(prechecks, output)?;
    } else {
        result.prechecks = prechecks;
    }

    result.changed = !preview.services.is_empty()
        || preview.groups.iter().any(|it| it.effect != Impact::StaysDown);
    let found =
        result.preview.insert(PreviewResult::new(preview, |it| asked_by(command, it, &status)));
    for change in found.groups.iter().filter(|_| !options.dry_run) {
        if found.side_effects.contains(&change.group) || change.effect == Impact::Deferred {
            say(format!("warning: {}", describe(change, None)));
        }
    }
    if options.safe { result.refuse_unless_safe() } else { Ok(()) }
}

/// Ends a command whose move or stop is known to fail, unless the operator insists.
pub(crate) fn heed_prechecks(
    prechecks: &Prechecks,
    command: &Command,
    force: bool,
    yes: bool,
) -> Result<(), Failure> {
    let is_move = matches!(command, Command::Migrate { .. } | Command::Standby { .. });
    if is_move {
        prechecks.refuse_losses(force)?;
    }
    if let Some(objection) =
        prechecks.first(ObjectionKind::CannotStart).filter(|_| is_move && !force)
    {
        let hint = "nothing was stopped; repair that, or pass `--force` to move it anyway";
        return Err(Failure::new(Exit::Failed, objection.text.clone(), hint));
    }
    if let Some(objection) = prechecks.first(ObjectionKind::CannotStop).filter(|_| !yes && !force) {
        return confirm_blocked_stop(&objection.text);
    }
    prechecks.objections.iter().for_each(|it| say(format!("warning: {}", it.text)));
    Ok(())
}
