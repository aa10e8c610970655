//! Checks a new configuration and shows what it would change, for `crm plan` and `crm apply`.

use super::history::pace;
use super::precheck::{Objection, ObjectionKind, Prechecks};
use super::revisions::{previous_text, revision_text};
use super::script_result::{PreviewResult, ScriptResult};
use super::side_effects::Asked;
use super::this_machine::this_machine;
use super::witness_store::StoreCheck;
use super::{drbd_review, outdated_edit};
use crate::agent_catalog::Installed;
use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::{Failure, Output, Tone, read_file, say};
use crate::render::plan::{describe, draw_preview};
use crm_agents::metadata::committed::decode;
use crm_api::Exit;
use crm_config::{Change, ChangedValue, Diagnostics, Effect, Severity};
use crm_core::data::command::Command;
use crm_core::data::preview::{GroupChange, Preview, Scenario};
use crm_core::data::revision::ApplyOptions;
use crm_core::model::split_committed;
use std::path::Path;

pub(crate) type Options = Option<Box<ApplyOptions>>;

/// Where the new configuration comes from.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    /// `None` is this node's `cluster.yaml`.
    File(Option<&'a Path>),
    Previous,
    Revision(u32),
}

/// A configuration that differs from the one in force. Both texts carry their agents' meta-data.
pub(crate) struct Wanted {
    pub(crate) text: String,
    pub(crate) in_force: String,
}

/// Checks the file and prints what it changes and which groups are affected. Returns `None` if it
/// is in force already.
pub(crate) fn preview(
    place: &NodePaths,
    source: Source<'_>,
    options: &Options,
    session: &mut Session,
    result: &mut ScriptResult,
    output: &mut Output,
) -> Result<Option<Wanted>, Failure> {
    let in_force = session.config()?;
    let old = in_force.as_deref().unwrap_or_default();
    let (file, text) = match source {
        Source::File(file) => {
            let path = file.map_or_else(|| place.cluster_file(), Path::to_owned);
            (path.display().to_string(), read_file(&path)?)
        }
        Source::Revision(number) => {
            let text = revision_text(session, number)?;
            (format!("revision {number}"), split_committed(&text).0.to_owned())
        }
        Source::Previous => ("the previous text".to_owned(), previous_text(place, session, old)?),
    };

    if crm_config::is_redacted(&text) {
        return Err(Failure::refused(
            format!("{file} has `***` in place of its secrets"),
            "start from what `crm config` prints for root, or fill them in and remove the first line",
        ));
    }
    if crm_config::is_redacted(old) {
        say(
            "note: you may not read the secrets in force, so whatever has a secret is listed as changed",
        );
    }

    let (here, _) = this_machine(place, &text, old, None);
    let checked = crm_config::check_replacement_here(&file, &text, &Installed, &here);
    for diagnostic in &checked.diagnostics {
        say(diagnostic.render(false));
    }
    let Some(new) = checked.cluster else {
        return Err(Failure::refused(
            format!("{file} is not a valid configuration"),
            "nothing was changed",
        ));
    };
    for warning in drbd_review::warnings(&new) {
        say(format!("warning: {warning}"));
    }
    let in_force = in_force.ok_or_else(|| {
        Failure::new(
            Exit::NoQuorum,
            "this node has no configuration yet",
            "it has not joined a cluster; see `crm join --help`",
        )
    })?;
    let running = crm_config::check_in_force(&in_force);
    let old = running.cluster.ok_or_else(|| {
        let error = Diagnostics(running.diagnostics).one_line();
        Failure::failed(format!("the configuration in force cannot be parsed: {error}"))
    })?;
    // An earlier revision has been in force, and may be the way out of an outage.
    if matches!(source, Source::File(_)) {
        drbd_review::refuse_unsafe(&new, Some(&old))?;
    }
    if new.witness_store != old.witness_store
        && let Some(store) = StoreCheck::run(place, &new)
    {
        say(store.to_string());
        if store.severity() == Some(Severity::Error) {
            return Err(Failure::refused("the witness store is not safe", "nothing was changed"));
        }
    }
    let text = checked.committed;
    let status = session.status()?;
    let waits = status.groups.iter().any(|it| it.change_waits)
        || status.rollouts.values().any(|it| it.refusal.is_some());
    let forces = options.as_ref().is_some_and(|it| it.force && it.revert_after.is_none());
    if in_force == text && !(waits && forces) {
        output.line("nothing to change: this configuration is in force")?;
        return Ok(None);
    }
    let mut changes = crm_config::describe_change(&old, &new);
    let mut add = |text: String| changes.push(Change { effect: Effect::Quiet, text, group: None });
    let [before, after] =
        [&in_force, &text].map(|text| decode(split_committed(text).1).unwrap_or_default());
    for (agent, _) in after.iter().filter(|(agent, meta)| before.get(*agent) != Some(meta)) {
        add(format!("agent {agent}: its meta-data are read from this machine"));
    }
    if running.alerts != checked.alerts {
        add("alerts: changed; try them with `crm alerts test`".to_owned());
    }
    if running.outage_limits != checked.outage_limits {
        add("max_outage: changed; check it with `crm verify`".to_owned());
    }

    let found = match session.preview(Scenario::Command(Command::Apply {
        text: text.clone(),
        base: None,
        options: options.clone(),
    })) {
        Err(refusal) if refusal.exit == Exit::Refused => return Err(refusal),
        Err(failure) => {
            say(format!("warning: {}", failure.reason));
            None
        }
        Ok(found) => Some(found),
    };
    found.iter().for_each(|found| correct(&mut changes, found));
    (result.changed, result.changes) = (true, changes.iter().map(Into::into).collect());
    let mark = output.tone(Tone::Warn, "*");
    for change in &changes {
        let may_interrupt = found.is_none() && change.effect == Effect::Interrupts;
        let warning = if may_interrupt { "; this may interrupt what runs" } else { "" };
        output.line(format!("{mark} {change}{warning}"))?;
    }

    for value in crm_config::changed_values(&in_force, &text) {
        output.line(format!("  {value}"))?;
        let ChangedValue { key, old, new } = value;
        result.values.push(serde_json::json!({ "key": key, "old": old, "new": new }));
    }

    let outdated = match source {
        Source::File(_) => outdated_edit::check(place, session, Path::new(&file), &text, &in_force),
        Source::Previous | Source::Revision(_) => None,
    };
    if let Some(found) = found {
        output.text(&draw_preview(&found, &pace(place, &found)?))?;
        let mut prechecks = Prechecks::of_edit(place, &status, &found, (&old, &new), &text);
        prechecks.objections.extend(outdated);
        if matches!(source, Source::Previous) {
            prechecks.objections.extend(undoes_a_revert(session));
        }
        result.show_prechecks(prechecks, output)?;
        let is_edited =
            |it: &GroupChange| changes.iter().any(|line| line.group.as_ref() == Some(&it.group));
        // Scripts look for interruptions among the changes.
        for other in found.groups.iter().filter(|it| it.effect.interrupts() && !is_edited(it)) {
            let (text, group) =
                (format!("group {}", describe(other, None)), Some(other.group.clone()));
            result.changes.push((&Change { effect: Effect::Interrupts, text, group }).into());
        }
        result.preview = Some(PreviewResult::new(found, |change| match new.group(&change.group) {
            None => Asked::Stop,
            Some(_) if is_edited(change) => Asked::Interruption,
            Some(_) => Asked::Nothing,
        }));
    } else if let Some(outdated) = outdated {
        say(format!("warning: {}", outdated.text));
    }
    Ok(Some(Wanted { text, in_force }))
}

/// An operator who has missed the revert would bring the failed edit back.
fn undoes_a_revert(session: &mut Session) -> Option<Objection> {
    session.revisions().ok()?.revisions.pop().filter(|it| it.is_revert)?;
    let text =
        "the cluster has already undone the last edit, and `--rollback` would apply it again"
            .to_owned();
    Some(Objection { kind: ObjectionKind::WouldFail, group: None, text })
}

/// Two files do not show which groups are renamed or interrupted. The dry run does.
fn correct(changes: &mut Vec<Change>, preview: &Preview) {
    for GroupChange { group, former_name, .. } in &preview.groups {
        let Some(old) = former_name else { continue };
        changes.retain(|line| ![Some(old), Some(group)].contains(&line.group.as_ref()));
        let text = format!("group {old}: renamed to {group}");
        changes.push(Change { effect: Effect::Behaviour, text, group: Some(group.clone()) });
    }

    let stops_something = preview.groups.iter().any(|it| it.effect.interrupts())
        || preview.services.iter().any(|it| it.effect.interrupts());
    for line in changes.iter_mut().filter(|line| line.group.is_some() || !stops_something) {
        let found = preview.groups.iter().find(|it| Some(&it.group) == line.group.as_ref());
        match found {
            Some(found) if found.effect.interrupts() => line.effect = Effect::Interrupts,
            None if line.effect == Effect::Interrupts => line.effect = Effect::Behaviour,
            _ => {}
        }
    }
}
