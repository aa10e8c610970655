//! Asks all nodes at once for their prechecks.

use crate::args::NodePaths;
use crate::slow_work::with_progress;
use crm_api::{ApiError, Client, Refusal, Reply, Request};
use crm_collections::SortedMap;
use crm_core::data::readiness::{Precheck, PrecheckAnswer, PrecheckFindings};
use crm_core::data::status::{NodeState, Status};
use crm_core::types::id::{GroupId, NodeId};
use serde::Serialize;
use std::fmt;
use std::time::Duration;

/// The daemon ends the wait sooner, by the timeouts in the configuration.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(3700);

/// One node's check of one group or service.
#[derive(Debug, Serialize)]
pub(super) struct NodeCheck {
    pub(super) group: GroupId,
    pub(super) node: NodeId,
    /// It was asked about a start, and not only about a stop.
    pub(super) start: bool,
    pub(super) unchecked: Option<Unchecked>,
    #[serde(flatten)]
    pub(super) findings: PrecheckFindings,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Unchecked {
    Offline,
    NotPermitted,
    NoAnswer,
}

impl fmt::Display for Unchecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unchecked::Offline => "it is not online",
            Unchecked::NotPermitted => "only a user who may make the change can have it checked",
            Unchecked::NoAnswer => "its checks did not end in time",
        })
    }
}

/// The results, sorted by group and node.
pub(super) fn ask_all(
    place: &NodePaths,
    status: &Status,
    questions: &SortedMap<NodeId, Precheck>,
) -> Vec<NodeCheck> {
    let mut checks = Vec::new();
    std::thread::scope(|scope| {
        let threads =
            questions.iter().map(|(node, it)| scope.spawn(move || ask(place, status, node, it)));
        for (thread, (node, question)) in Vec::from_iter(threads).into_iter().zip(questions) {
            let answer = thread.join().unwrap_or(Err(Unchecked::NoAnswer));
            for group in &question.starts | &question.stops {
                let found = answer
                    .as_ref()
                    .map_err(|it| *it)
                    .and_then(|it| it.get(&group).ok_or(Unchecked::NoAnswer));
                checks.push(NodeCheck {
                    start: question.starts.contains(&group),
                    group,
                    node: node.clone(),
                    unchecked: found.err(),
                    findings: found.cloned().unwrap_or_default(),
                });
            }
        }
    });
    checks.sort_by_key(|it| it.group.clone());
    checks
}

fn ask(
    place: &NodePaths,
    status: &Status,
    node: &NodeId,
    question: &Precheck,
) -> Result<PrecheckAnswer, Unchecked> {
    let state = status.nodes.iter().find(|it| it.id == *node).map(|it| it.state);
    if !matches!(state, Some(NodeState::Online | NodeState::Joining)) {
        return Err(Unchecked::Offline);
    }

    let request = Request::Precheck { node: node.clone(), precheck: Box::new(question.clone()) };
    let reply = Client::connect(place.socket()).and_then(|mut client| {
        client.set_timeout(DAEMON_TIMEOUT)?;
        with_progress(&format!("waiting for the prechecks on {node}"), || client.request(request))
    });
    match reply {
        Ok(Reply::Precheck(answer)) => Ok(answer),
        Err(ApiError::Problem(it)) if it.kind == Refusal::NotPermitted => {
            Err(Unchecked::NotPermitted)
        }
        _ => Err(Unchecked::NoAnswer),
    }
}
