//! `crm plan`: what a configuration, a standby or the loss of a node would do. Nothing is changed.

use crate::args::{NodePaths, Plan};
use crate::daemon_client::Session;
use crate::output::{Failure, Output};
use crate::render::plan::{Death, draw_loss};
use crate::steps::apply_preview::{self, Source};
use crate::steps::history::pace;
use crate::steps::precheck::Prechecks;
use crate::steps::script_result::{self, Move, PreviewResult, ScriptResult};
use crate::steps::side_effects::asked_by;
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::data::preview::{Impact, Scenario};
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
    let preview = session.preview(match death {
        Some(_) => Scenario::Without(node.clone()),
        None => Scenario::Command(standby.clone()),
    })?;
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
    result.preview = Some(PreviewResult::new(preview, |it| asked_by(&standby, it, &status)));
    Ok(())
}
