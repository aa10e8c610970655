//! `crm apply`: check, show what would change, ask, commit to all nodes or to none. `crm plan FILE` only shows it.

use super::apply_reminders::{keep, removed_nodes_warning};
use super::change::agreed;
use super::script_result::{self, PreviewResult, ScriptResult};
use super::side_effects::Asked;
use super::witness_store::StoreCheck;
use crate::agent_catalog::Installed;
use crate::args::{Apply, NodePaths};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, Tone, read_file, say};
use crate::render::plan::{describe, draw_preview};
use crm_agents::metadata::committed::decode;
use crm_api::Exit;
use crm_config::{Change, Diagnostics, Effect, Severity};
use crm_core::data::command::Command;
use crm_core::data::preview::{GroupChange, Preview, Scenario};
use crm_core::model::{Cluster, META_DATA_MINOR, WITNESS, split_committed};
use crm_core::types::digest::digest;
use crm_core::types::id::NodeId;
use std::path::Path;

/// Where the new configuration comes from.
#[derive(Clone, Copy)]
enum Source<'a> {
    /// `None` is this node's `cluster.yaml`.
    File(Option<&'a Path>),
    Previous,
}

/// A configuration that differs from the one in force. Both texts carry their agents' meta-data.
struct Wanted {
    text: String,
    in_force: String,
}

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
        super::apply_wait::until_running(&mut session, args.timeout)?;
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
    let source = if args.rollback { Source::Previous } else { Source::File(args.file.as_deref()) };
    let Some(Wanted { text, in_force }) = preview(place, source, session, result, output)? else {
        return Ok(());
    };
    if args.safe {
        result.refuse_unless_safe()?;
    }
    if args.dry_run {
        return Ok(());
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
    let said = session.change(Command::Apply { text, base })?;
    result.applied = true;
    // The daemon of an earlier release may save the old text too late for a script, or not at all.
    let _ = keep(&place.previous_cluster_file(), split_committed(&in_force).0);
    output.line(said)?;
    let Some((old, new)) = keys else { return Ok(()) };
    if let Some(left) = removed_nodes_warning(&old, &new) {
        output.line(left)?;
    }
    super::service::apply_settings::report(session, (&old, &new), args.wait, output)
}

/// `crm plan FILE`.
pub(super) fn show(
    place: &NodePaths,
    file: Option<&Path>,
    result: &mut ScriptResult,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut session = Session::open(place)?;
    preview(place, Source::File(file), &mut session, result, output)?;
    Ok(())
}

/// Checks the file and prints what it changes and which groups are affected. Returns `None` if it is in force already.
fn preview(
    place: &NodePaths,
    source: Source<'_>,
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
        Source::Previous => {
            ("the previous text".to_owned(), super::rollback::previous_text(place, session, old)?)
        }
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

    let (here, _) = super::check::this_machine(place, &text, old, None);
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
    for warning in super::drbd::warnings(&new) {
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
    if new.witness_store != old.witness_store
        && let Some(store) = StoreCheck::run(place, &new)
    {
        say(store.to_string());
        if store.severity() == Some(Severity::Error) {
            return Err(Failure::refused("the witness store is not safe", "nothing was changed"));
        }
    }
    let (mut new, mut committed) = (new, checked.committed);
    // Until all nodes understand meta-data, a text that can be read without them is applied without them.
    if committed != text
        && split_committed(&in_force).1.is_empty()
        && let Some(node) = node_without_meta_data_support(session, &old)?
        && let Ok(plain) = crm_config::parse(&text)
    {
        say(format!(
            "note: node {node} runs an older version or has not joined yet, so the agents' meta-data do not take effect; \
             run `crm apply` again when it is up to date"
        ));
        (new, committed) = (plain, text);
    }
    let text = committed;
    if in_force == text {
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

    let found = match session
        .preview(Scenario::Command(Command::Apply { text: text.clone(), base: None }))
    {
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

    if let Some(found) = found {
        output.text(&draw_preview(&found, &super::plan::pace(place, &found)?))?;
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
    }
    Ok(Some(Wanted { text, in_force }))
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

fn node_without_meta_data_support(
    session: &mut Session,
    cluster: &Cluster,
) -> Result<Option<NodeId>, Failure> {
    let versions = session.status()?.versions;
    let witness = cluster.witness.as_ref().map(|_| NodeId::new(WITNESS));
    let mut nodes = cluster.nodes.iter().map(|node| node.id.clone()).chain(witness);
    Ok(nodes.find(|node| versions.get(node).is_none_or(|minor| *minor < META_DATA_MINOR)))
}
