//! Fetches the texts of earlier configurations. The one that `crm apply --rollback` restores is the
//! same on every node, because all nodes are asked which one they had before the present one.

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::node_parts::fetch_all;
use crate::output::{Failure, read_file};
use crm_api::{PreviousConfig, Reply, Request, formatting};
use crm_core::data::status::NodeState;
use crm_core::model::split_committed;
use crm_core::types::digest::digest;
use crm_core::types::id::{Digest, NodeId};
use std::time::Duration;

/// How long to wait for a node that is online.
const PATIENCE: Duration = Duration::from_secs(3);

pub(crate) fn revision_text(session: &mut Session, number: u32) -> Result<String, Failure> {
    if session.revisions()?.revisions.iter().all(|revision| revision.number != number) {
        return Err(Failure::refused(
            format!("there is no revision {number}"),
            "`crm config history` lists those that are kept",
        ));
    }
    match session.ask(Request::RevisionText { number })? {
        Reply::RevisionText(Some(text)) => Ok(text),
        _ => Err(Failure::refused(
            format!("this node has missed revision {number}, and no other node has sent it yet"),
            "try again when a node is online that was online then",
        )),
    }
}

/// The text that was in force before `in_force`.
pub(super) fn previous_text(
    place: &NodePaths,
    session: &mut Session,
    in_force: &str,
) -> Result<String, Failure> {
    let status = session.status()?;
    let reachable =
        status.nodes.iter().filter(|it| matches!(it.state, NodeState::Online | NodeState::Joining));
    let asked: Vec<NodeId> = reachable.map(|node| node.id.clone()).collect();
    let request = |node, report, offset| Request::PreviousConfigChunk { node, report, offset };

    let mut silent: Vec<&NodeId> = status.nodes.iter().map(|node| &node.id).collect();
    let mut answers = Vec::new();
    for (node, part) in asked.iter().zip(fetch_all(place, &asked, request, PATIENCE)) {
        let Ok::<Option<PreviousConfig>, _>(previous) = part else { continue };
        silent.retain(|other| *other != node);
        answers.extend(previous);
    }

    let file = place.previous_cluster_file();
    match newest(answers, digest(split_committed(in_force).0.as_bytes())) {
        Some(previous) if previous.is_certain || silent.is_empty() => Ok(previous.text),
        Some(_) => Err(Failure::refused(
            format!(
                "the previous configuration is not known: the nodes that answer have missed changes, and there is no answer from {}",
                formatting::names(&silent, 3)
            ),
            format!("bring those nodes back; or check {0} and run `crm apply {0}`", file.display()),
        )),
        // No daemon has a note of the last change.
        None if file.exists() => read_file(&file),
        None => Err(Failure::refused(
            "no node that answers knows a previous configuration",
            "apply a corrected file instead; `crm config` prints the configuration in force",
        )),
    }
}

/// The text that was in force last, of those that `present` has replaced.
fn newest(answers: Vec<PreviousConfig>, present: Digest) -> Option<PreviousConfig> {
    let current = answers.into_iter().filter(|it| it.replaced_by == present);
    current.max_by_key(|it| (it.until, it.is_certain))
}
