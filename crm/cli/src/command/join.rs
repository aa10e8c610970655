//! `crm join`: stores the address of a cluster member and tries it once. The daemon does the rest, and needs only the keys.

use crate::args::{Join, NodePaths};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, say};
use crate::steps::this_machine::own_name;
use crm_api::Exit;
use crm_core::model::Timing;
use crm_core::types::id::NodeId;
use crm_daemon::ContactProbe;
use std::net::SocketAddr;
use std::time::Duration;

/// How long a member may take to answer, and to send heartbeats to a node that it knows.
const PATIENCE: Duration = Duration::from_secs(4);

pub(crate) fn run(place: &NodePaths, args: Join, output: &mut Output) -> Result<Exit, Failure> {
    let keys = place.authkeys();
    let name = keys.display().to_string();
    std::fs::metadata(&keys).map_err(|error| {
        Failure::refused(
            format!("{name}: {error}"),
            "copy the key file of the cluster here first, mode 0600",
        )
    })?;
    crm_daemon::sync_keys(&keys).map_err(Failure::refusal)?;
    let port = std::env::var("CRM_PORT").ok().and_then(|port| port.parse().ok());
    let port = port.unwrap_or(Timing::default().port);
    let contacts = crm_daemon::resolve_contact(&args.contact, port).map_err(Failure::refusal)?;
    if args.if_needed && super::already_member::of_cluster_at(place, &contacts, output)? {
        return Ok(Exit::Done);
    }
    let noted: Vec<String> = contacts.iter().map(ToString::to_string).collect();
    crm_daemon::save_contact(&place.state, &noted.join("\n")).map_err(Failure::refusal)?;
    output.line(format!("this node will contact {} to join the cluster", args.contact))?;
    if Session::open(place).is_ok() {
        return next(
            output,
            "`systemctl restart crmd`, because the running daemon still uses the old address",
        );
    }
    let node = own_name(place, std::env::var("CRM_NODE").ok().as_deref())?;
    let loaded = crm_daemon::load_keys(&keys).map_err(Failure::refusal)?;
    match crm_daemon::probe_contact(loaded, &node, &contacts, port, PATIENCE) {
        Ok(tried) => report_attempt(&tried, &node, &contacts, output)?,
        // Not fatal: the daemon makes its own attempts and logs what goes wrong.
        Err(problem) => say(format!("warning: could not contact the node yet: {problem}")),
    }
    next(output, "`systemctl enable --now crmd`")
}

fn next(output: &mut Output, what: &str) -> Result<Exit, Failure> {
    output.line(format!("next: {what}, then `crm status`"))?;
    Ok(Exit::Done)
}

/// Reports the result of the first attempt. No result is final, because the daemon keeps trying.
fn report_attempt(
    tried: &ContactProbe,
    me: &NodeId,
    contacts: &[SocketAddr],
    output: &mut Output,
) -> Result<(), Failure> {
    for trouble in &tried.problems {
        say(format!("warning: {trouble}"));
    }
    match &tried.answered {
        Some(node) if tried.knows_this_node => {
            output.line(format!("node {node} answers, and knows this node as {me}"))?;
        }
        Some(node) => say(format!(
            "warning: node {node} answers but sends no heartbeats to this node: add this node, {me}, with its address to cluster.yaml there, and run `crm apply`"
        )),
        None if tried.problems.is_empty() => {
            let all: Vec<String> = contacts.iter().map(ToString::to_string).collect();
            say(format!("warning: {} has not answered yet", all.join(" or ")));
        }
        None => {}
    }
    Ok(())
}
