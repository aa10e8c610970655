//! `crm alerts`: runs the alert service, or sends a test alert.

use crate::args::{Alerts as Args, AlertsCommand, NodePaths};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, Tone};
use crm_alerts::{Undelivered, serve, test_delivery};
use crm_api::Exit;
use crm_core::data::status::NodeState;

pub(crate) fn run(place: &NodePaths, args: &Args, output: &mut Output) -> Result<Exit, Failure> {
    match args.command {
        AlertsCommand::Serve => {
            serve(&place.socket());
            Ok(Exit::Done)
        }
        AlertsCommand::Test => test(place, output),
    }
}

/// Sends a test alert from every node to every recipient, and prints the result for each.
fn test(place: &NodePaths, output: &mut Output) -> Result<Exit, Failure> {
    let mut session = Session::open(place)?;
    let recipients = crm_config::alerts(&session.config()?.unwrap_or_default());
    if recipients.is_empty() {
        let hint = "write `alerts:` with `- mail: you@example.org` below it, then `crm apply`";
        return Err(Failure::refused("the configuration in force has no alert recipients", hint));
    }
    let status = session.status()?;

    let mut nodes = Vec::new();
    for node in &status.nodes {
        let id = &node.id;
        if node.state != NodeState::Online && Some(id) != status.node.as_ref() {
            output.line(format!("not tested: {id} is not online"))?;
        } else {
            nodes.push(id.clone());
        }
    }

    let results = test_delivery(&place.socket(), status.node.as_ref(), &nodes, &recipients)?;
    for ((node, index), result) in &results {
        let to = &recipients[*index].to;
        output.line(match result {
            Ok(()) => format!("{} {to}, from {node}", output.tone(Tone::Good, "sent:")),
            Err(Undelivered { reason, output: printed }) => {
                let mark = output.tone(Tone::Bad, "NOT sent:");
                let colon = if printed.is_empty() { "" } else { ": " };
                format!("{mark} {to}, from {node}: {reason}{colon}{printed}")
            }
        })?;
    }
    let is_sent = !results.is_empty() && results.values().all(Result::is_ok);
    Ok(if is_sent { Exit::Done } else { Exit::Failed })
}
