//! The daemons' side of `crm report`.
//!
//! `crm` fetches each node's part chunk by chunk, and asks again for what is lost. Its daemon
//! passes each question on over the links, outside the core, so no quorum is needed. One chunk per
//! client is under way at a time, and a thread collects the files; the event loop only carries the
//! datagrams.

mod collect;
mod worker;

pub use collect::{ReportFiles, ReportRedactor, ReportSource};

use crate::event_loop::Daemon;
use crate::event_loop::loop_event::LoopSender;
use crate::links::SideProtocol;
use crm_api::{Problem, Refusal, Reply, ReportChunk};
use crm_core::types::id::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;
use worker::Worker;

/// The protocol minor version that introduced these messages.
const SINCE: u8 = 4;
/// After this time the client is told to ask again.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// Encoded as JSON, so that a later release can add fields. The client chooses `report` at random.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Message {
    Question {
        report: u64,
        offset: usize,
        /// For dropping duplicates, since a message arrives on every link.
        number: u64,
    },
    Answer {
        report: u64,
        offset: usize,
        chunk: ReportChunk,
    },
}

impl Message {
    fn payload(&self) -> Vec<u8> {
        let mut payload = SideProtocol::SupportReport.prefix().to_vec();
        // Cannot fail: the message holds only strings and numbers.
        let _ = serde_json::to_writer(&mut payload, self);
        payload
    }
}

/// The open questions of this node's clients, and the thread that answers those of any node.
#[derive(Debug)]
pub(crate) struct SupportReports {
    /// By node, report and offset.
    waiting: BTreeMap<(NodeId, u64, usize), oneshot::Sender<ReportChunk>>,
    sent: u64,
    last_received: Option<(NodeId, u64, u64)>,
    worker: Worker,
}

impl SupportReports {
    pub(crate) fn new(options: &crate::Options, to_loop: LoopSender) -> SupportReports {
        let (config_dir, state) = (options.config_dir.clone(), options.state.clone());
        let source = ReportSource { socket: options.socket(), config_dir, state };
        let worker = Worker::new(source, to_loop);
        SupportReports { waiting: BTreeMap::new(), sent: 0, last_received: None, worker }
    }

    /// Handles a node's question or answer.
    pub(crate) fn receive(&mut self, from: NodeId, payload: &[u8]) {
        let Some(body) = SideProtocol::SupportReport.body(payload) else { return };
        match serde_json::from_slice(body) {
            Ok(Message::Question { report, offset, number }) => {
                let this = Some((from.clone(), report, number));
                if std::mem::replace(&mut self.last_received, this.clone()) != this {
                    self.worker.ask(from, report, offset);
                }
            }
            Ok(Message::Answer { report, offset, chunk }) => {
                if let Some(client) = self.waiting.remove(&(from, report, offset)) {
                    let _ = client.send(chunk);
                }
            }
            Err(_) => {}
        }
    }
}

impl Daemon {
    /// Asks a node, which may be this one, for a chunk of its part.
    pub(crate) fn fetch_report_chunk(
        &mut self,
        (node, report, offset): (NodeId, u64, usize),
        answer: oneshot::Sender<Reply>,
    ) {
        let problem = |kind, reason: &str| {
            Reply::Problem(Problem { kind, reason: reason.to_owned(), hint: String::new() })
        };
        if self.node.versions().get(&node).is_some_and(|minor| *minor < SINCE) {
            let _ = answer.send(problem(Refusal::BadRequest, "it runs an older version"));
            return;
        }
        let (sender, chunk) = oneshot::channel();
        let reports = &mut self.parts.reports;
        reports.waiting.retain(|_, client| !client.is_closed());
        reports.waiting.insert((node.clone(), report, offset), sender);
        reports.sent += 1;
        let question = Message::Question { report, offset, number: reports.sent };
        self.send_report_message(node, &question.payload());
        tokio::task::spawn_local(async move {
            let _ = answer.send(match tokio::time::timeout(ANSWER_TIMEOUT, chunk).await {
                Ok(Ok(chunk)) => Reply::ReportChunk(chunk),
                _ => problem(Refusal::TimedOut, "it does not answer"),
            });
        });
    }

    pub(crate) fn send_report_message(&mut self, to: NodeId, payload: &[u8]) {
        if to == self.id {
            self.parts.reports.receive(to, payload);
        } else {
            self.parts.links.send_payload(&to, payload);
        }
    }
}
