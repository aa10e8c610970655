//! `crm reboot`: shows the steps, begins the run, and follows it. The coordinator carries it out.

use crate::args::{NodePaths, Reboot};
use crate::daemon_client::Session;
use crate::group_state::find_group;
use crate::output::{Failure, Output, done, say};
use crate::steps::confirm::agreed;
use crate::steps::drained;
use crate::steps::precheck::Prechecks;
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::data::preview::{Impact, Scenario};
use crm_core::data::reboot::RebootStep;
use crm_core::types::id::NodeId;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(250);
/// How long the local daemon may be away, as in an upgrade, or without a coordinator.
const BLIND_MAX: Duration = Duration::from_secs(600);

pub(super) fn run(place: &NodePaths, args: &Reboot, output: &mut Output) -> Result<Exit, Failure> {
    let mut session = Session::open(place)?;
    if args.cancel {
        return done(output, &session.change(Command::CancelReboot)?);
    }
    if args.wait {
        return follow(place, output);
    }

    let node = args.node.as_ref().map(|it| session.node(it)).transpose()?;
    let command = Command::Reboot { node: node.clone() };
    session.preview(Scenario::Command(command.clone()))?;
    show_steps(place, &mut session, node, output)?;
    if args.dry_run {
        return Ok(Exit::Done);
    }
    if !args.yes && !agreed("Begin?")? {
        return Err(Failure::refused("not confirmed", "pass --yes to confirm"));
    }

    let begun = session.change(command)?;
    output.line(format!(
        "{begun}, and goes on without this command; `crm reboot --wait` follows it on any node"
    ))?;
    if args.no_wait { Ok(Exit::Done) } else { follow(place, output) }
}

/// Fails if a group would be left down, or fails its checks.
fn show_steps(
    place: &NodePaths,
    session: &mut Session,
    only: Option<NodeId>,
    output: &mut Output,
) -> Result<(), Failure> {
    let status = session.status()?;
    let cluster = session.config()?.and_then(|text| crm_config::parse_for_core(&text).ok());
    let updates = cluster.is_some_and(|it| it.planned.reboot.update.is_some());
    let mut nodes =
        only.map_or_else(|| status.nodes.iter().map(|it| it.id.clone()).collect(), |it| vec![it]);
    let has_owner = |id: &_| find_group(&status, id).is_some_and(|it| it.owner.is_some());
    let first = status.next_to_reboot(&nodes, has_owner);
    let chosen = first.clone().ok().flatten();
    nodes.sort_by_key(|node| (Some(node) != chosen.as_ref(), status.reboot_rank(node)));

    let is_sick = first.is_ok() && status.missing_redundancy(has_owner).is_some();
    let mut arrivals = Vec::new();
    for (number, node) in (1..).zip(nodes) {
        // The reboot of a sick node may cure it, so later moves to it cannot be judged yet.
        if number > 1 && is_sick {
            output.line(format!("{number}. {node}: the same, once the redundancy is full"))?;
            continue;
        }
        let preview =
            session.preview(Scenario::Command(Command::Standby { node: node.clone() }))?;
        let hint = "nothing was changed; repair that, or run `crm stop` for that group first";
        if let Some(change) = preview.groups.iter().find(|it| it.effect == Impact::Stops) {
            return Err(Failure::refused(
                format!("{} would be down without {node}", change.group),
                hint,
            ));
        }
        if let Some(objection) = Prechecks::of_moves(place, &status, &preview).objections.pop() {
            return Err(Failure::refused(objection.text, hint));
        }
        drained::warn_of_faults(&status, &preview);

        let again = arrivals.iter().filter(|(_, to)| *to == node);
        let mut steps = Vec::from_iter(again.map(|(group, _)| format!("move {group} again")));
        for change in preview.groups.into_iter().filter(|it| it.effect == Impact::Moves) {
            let to = change.to.unwrap_or_default();
            steps.push(format!("move {} to {to}", change.group));
            arrivals.push((change.group, to));
        }
        steps.extend(updates.then(|| "update".to_owned()));
        steps.push("reboot, wait for full redundancy".to_owned());
        output.line(format!("{number}. {node}: {}", steps.join(", ")))?;
    }

    if let Err(missing) = first {
        say(format!("warning: {missing}; the first step waits for that"));
    }
    Ok(())
}

fn follow(place: &NodePaths, output: &mut Output) -> Result<Exit, Failure> {
    let (mut shown, mut seen) = (String::new(), Instant::now());
    while seen.elapsed() < BLIND_MAX {
        std::thread::sleep(POLL);
        let status = Session::open(place).and_then(|mut it| it.status());
        let Some(status) = status.ok().filter(|it| it.complete) else { continue };
        let Some(run) = status.reboot.or(status.last_reboot) else {
            return done(output, "no reboot is under way, and no earlier one is known");
        };
        seen = Instant::now();

        let text = run.to_string();
        if run.has_ended() {
            run.summary().into_iter().try_for_each(|line| output.line(line))?;
            return match run.step {
                RebootStep::Done => done(output, &text),
                _ => Err(Failure::new(
                    Exit::Failed,
                    text,
                    "no further node is rebooted; see `crm status`",
                )),
            };
        }
        if text != shown {
            say(format!("  {text}"));
            shown = text;
        }
    }
    let hint = "see `crm status`, or run `crm reboot --wait` on another node";
    Err(Failure::new(Exit::TimedOut, "this node reaches no coordinator", hint))
}
