//! `crm plan`: what a configuration, a standby or the loss of a node would do. Nothing is changed.

use crate::args::{NodePaths, Plan};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, say};
use crate::render::plan::{Death, draw_loss};
use crate::steps::apply_preview::{self, Source};
use crate::steps::history::pace;
use crate::steps::precheck::Prechecks;
use crate::steps::script_result::{self, Move, PreviewResult, ScriptResult};
use crate::steps::side_effects::asked_by;
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::data::config_change::CHANGES_MINOR;
use crm_core::data::preview::{GroupChange, Impact, Preview, Scenario};
use crm_core::data::status::Status;
use crm_core::types::id::NodeId;

pub(crate) fn run(place: &NodePaths, args: &Plan, output: &mut Output) -> Result<Exit, Failure> {
    script_result::run(args.scripts, output, |result, output| {
        plan(place, args, result, output)?;
        if args.safe && result.changed { result.refuse_unless_safe() } else { Ok(()) }
    })
}

fn plan(
    place: &NodePaths,
    args: &Plan,
    result: &mut ScriptResult,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut session = Session::open(place)?;
    let Some(node) = args.standby.as_ref().or(args.without.as_ref()) else {
        let source = Source::File(args.file.as_deref());
        apply_preview::preview(place, source, &None, &mut session, result, output)?;
        return Ok(());
    };
    let status = session.status()?;
    if !status.nodes.iter().any(|other| other.id.as_str() == node) {
        let names: Vec<&str> = status.nodes.iter().map(|node| node.id.as_str()).collect();
        let hint = format!("nodes: {}", names.join(", "));
        return Err(Failure::refused(format!("there is no node {node}"), hint));
    }
    if !status.quorum {
        let hint = "`crm status` shows what is missing";
        return Err(Failure::new(
            Exit::NoQuorum,
            "there is no coordinator, so no plan can be made",
            hint,
        ));
    }
    let config = session.config()?.unwrap_or_default();
    let cluster = crm_config::parse(&config).map_err(|error| Failure::failed(error.one_line()))?;

    let node = NodeId::new(node);
    let standby = Command::Standby { node: node.clone() };
    let death = args.without.is_some().then(|| Death::of(&node, &status, &cluster));
    let too_old = too_old_for_previews(&status);
    let preview = match (too_old, &death) {
        (Some(old), _) => {
            say(format!(
                "warning: node {old} runs an earlier release, so this is only an estimate: it leaves out what the moves do to other groups"
            ));
            estimate(&status, &node)
        }
        (None, Some(_)) => session.preview(Scenario::Without(node.clone()))?,
        (None, None) => session.preview(Scenario::Command(standby.clone()))?,
    };
    output.text(&draw_loss(&preview, &status, &node, death.as_ref(), &pace(place, &preview)?))?;

    if death.is_none() {
        result.show_prechecks(Prechecks::of_moves(place, &status, &preview), output)?;
    }

    let leaving = preview
        .groups
        .iter()
        .filter(|it| it.effect.interrupts() || it.from.as_ref() == Some(&node));
    let moves = leaving.map(|change| Move {
        group: change.group.clone(),
        to: change.to.clone().filter(|_| change.effect != Impact::Deferred),
        needs_confirmation: death.as_ref().is_some_and(|it| it.needs_confirmation(change)),
    });
    result.changed = !result.moves.insert(moves.collect()).is_empty();
    if too_old.is_none() {
        result.preview = Some(PreviewResult::new(preview, |it| asked_by(&standby, it, &status)));
    }
    Ok(())
}

/// The coordinator or this node, if its daemon cannot make or pass on a preview.
fn too_old_for_previews(status: &Status) -> Option<&NodeId> {
    let mut nodes = status.coordinator.iter().chain(&status.node);
    nodes.find(|node| status.versions.get(node).is_none_or(|minor| *minor < CHANGES_MINOR))
}

/// Sends each group of this node to the first other node that the coordinator calls possible.
fn estimate(status: &Status, node: &NodeId) -> Preview {
    let own = status.groups.iter().filter(|group| group.owner.as_ref() == Some(node));
    let changes = own.map(|group| {
        let next = group.verdicts.iter().find(|it| it.possible && it.node != *node);
        GroupChange {
            group: group.id.clone(),
            effect: if next.is_some() { Impact::Moves } else { Impact::Stops },
            from: Some(node.clone()),
            to: next.map(|verdict| verdict.node.clone()),
            ..GroupChange::default()
        }
    });
    Preview { groups: changes.collect(), ..Preview::default() }
}
