//! Carries the questions and answers of `node_requests/` between this node and the others.

use crate::config::revision_texts::TextJob;
use crate::event_loop::Daemon;
use crate::event_loop::loop_event::LoopSender;
use crate::executor::AgentPaths;
use crate::links::SideProtocol;
use crate::node_requests::message::{Message, Part, Place};
use crate::node_requests::replay_filter::ReplayFilter;
use crate::node_requests::worker::{Question, Worker};
use crate::support_report::ReportSource;
use crm_api::{Problem, Refusal, Reply, ReportChunk};
use crm_collections::SortedMap;
use crm_core::data::encoding::MINOR_HIGHEST;
use crm_core::model::Cluster;
use crm_core::types::id::{Incarnation, NodeId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// After this time the client is told to ask again.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// The open questions of this node's clients, and the thread that answers those of any node.
#[derive(Debug)]
pub(crate) struct NodeRequests {
    waiting: SortedMap<(NodeId, Place), oneshot::Sender<ReportChunk>>,
    sent: u64,
    replays: ReplayFilter,
    worker: Worker,
    cluster: Option<Arc<Cluster>>,
}

impl NodeRequests {
    pub(crate) fn new(
        options: &crate::options::Options,
        paths: AgentPaths,
        to_loop: &LoopSender,
    ) -> NodeRequests {
        let (config_dir, state) = (options.config_dir.clone(), options.state.clone());
        let source = ReportSource { socket: options.socket(), config_dir, state };
        let worker = Worker::new(source, options.agent_program, paths, to_loop.narrow());
        NodeRequests {
            waiting: SortedMap::new(),
            sent: 0,
            replays: ReplayFilter::default(),
            worker,
            cluster: None,
        }
    }

    pub(crate) fn configure(&mut self, cluster: &Arc<Cluster>) {
        self.cluster = Some(cluster.clone());
    }
}

impl Daemon {
    /// Handles a question or an answer from this daemon instance of a node.
    pub(crate) fn receive_request_message(
        &mut self,
        from: NodeId,
        instance: Incarnation,
        payload: &[u8],
    ) {
        let Some(body) = SideProtocol::NodeRequest.body(payload) else { return };
        let requests = &mut self.parts.node_requests;
        match serde_json::from_slice(body) {
            Ok(Message::Question { place, number, order }) => {
                if requests.replays.admit(&from, instance, number) {
                    let (order, cluster) = (order.unwrap_or_default(), requests.cluster.clone());
                    let previous = self.parts.revisions.previous();
                    requests.worker.ask(Question { from, place, order, cluster, previous });
                }
            }
            Ok(Message::Answer { place, chunk }) => {
                if let Some(client) = requests.waiting.remove(&(from, place)) {
                    let _ = client.send(chunk);
                }
            }
            Ok(Message::RevisionsWanted { digests }) => {
                self.parts.files.revision_job(TextJob::Send(from, digests))
            }
            Ok(Message::Revision { text }) => {
                self.parts.files.revision_job(TextJob::Received(text))
            }
            Err(_) => {}
        }
    }

    /// Asks a node, which may be this one, for a chunk of its part.
    pub(crate) fn fetch_chunk(
        &mut self,
        node: NodeId,
        place: Place,
        order: Option<String>,
        answer: oneshot::Sender<Reply>,
    ) {
        let problem = |kind, reason: &str| {
            Reply::Problem(Problem { kind, reason: reason.to_owned(), hint: String::new() })
        };
        let is_older = self.node.versions().get(&node).is_some_and(|it| *it < MINOR_HIGHEST);
        if is_older && place.part == Part::CopySource {
            let _ = answer.send(problem(Refusal::BadRequest, "it runs an older version"));
            return;
        }
        let (sender, chunk) = oneshot::channel();
        let requests = &mut self.parts.node_requests;
        requests.waiting.retain(|_, client| !client.is_closed());
        requests.waiting.insert((node.clone(), place), sender);
        requests.sent += 1;
        let question = Message::Question { place, number: requests.sent, order };
        self.send_request_message(node, &question.payload());
        tokio::task::spawn_local(async move {
            let _ = answer.send(match tokio::time::timeout(ANSWER_TIMEOUT, chunk).await {
                Ok(Ok(chunk)) => Reply::ReportChunk(chunk),
                _ => problem(Refusal::TimedOut, "it does not answer"),
            });
        });
    }

    pub(crate) fn send_request_message(&mut self, to: NodeId, payload: &[u8]) {
        if to == self.id {
            self.receive_request_message(to, self.incarnation, payload);
        } else {
            self.parts.links.send_payload(&to, payload);
        }
    }
}
