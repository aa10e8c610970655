//! The daemons' side of `crm report`, `crm drbd create` and the search for earlier
//! configurations.
//!
//! `crm` fetches each node's part chunk by chunk, and asks again for what is lost. Its daemon
//! passes each question on over the links, outside the core, so no quorum is needed. One chunk per
//! client is under way at a time, and a thread collects the files; the event loop only carries the
//! datagrams.

mod collect;
mod volume_step;
mod worker;

pub use collect::{ReportFiles, ReportRedactor, ReportSource};
pub use volume_step::VOLUME_STEP_PROGRAM;

use crate::config::revision_texts::TextJob;
use crate::event_loop::Daemon;
use crate::event_loop::loop_event::LoopSender;
use crate::links::SideProtocol;
use crm_api::{Problem, Refusal, Reply, ReportChunk};
use crm_collections::SortedMap;
use crm_core::data::config_change::CHANGES_MINOR;
use crm_core::data::revision::REVISIONS_MINOR;
use crm_core::types::id::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::sync::oneshot;
use worker::Worker;

/// After this time the client is told to ask again.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// What a node is asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Part {
    #[default]
    Report,
    /// It has its secrets, unlike a report.
    PreviousConfig,
    /// The answer to the order in the question.
    VolumeStep,
}

impl Part {
    /// The protocol minor version that introduced it.
    fn since(self) -> u8 {
        match self {
            Part::Report => 4,
            Part::PreviousConfig => CHANGES_MINOR,
            Part::VolumeStep => 6,
        }
    }
}

/// Identifies a chunk. The client chooses `report` at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Place {
    #[serde(default)]
    pub(crate) part: Part,
    pub(crate) report: u64,
    pub(crate) offset: usize,
}

/// Encoded as JSON, so that a later release can add fields.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Message {
    /// The sender lacks these texts of the history.
    RevisionsWanted {
        digests: Vec<String>,
    },
    Revision {
        text: String,
    },
    Question {
        #[serde(flatten)]
        place: Place,
        /// For dropping duplicates, since a message arrives on every link.
        number: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        order: Option<String>,
    },
    Answer {
        #[serde(flatten)]
        place: Place,
        chunk: ReportChunk,
    },
}

impl Message {
    pub(crate) fn payload(&self) -> Vec<u8> {
        let mut payload = SideProtocol::SupportReport.prefix().to_vec();
        // Cannot fail: the message holds only strings and numbers.
        let _ = serde_json::to_writer(&mut payload, self);
        payload
    }
}

/// The open questions of this node's clients, and the thread that answers those of any node.
#[derive(Debug)]
pub(crate) struct SupportReports {
    waiting: SortedMap<(NodeId, Place), oneshot::Sender<ReportChunk>>,
    sent: u64,
    last_received: Option<(NodeId, u64, u64)>,
    worker: Worker,
}

impl SupportReports {
    pub(crate) fn new(options: &crate::Options, to_loop: LoopSender) -> SupportReports {
        let (config_dir, state) = (options.config_dir.clone(), options.state.clone());
        let source = ReportSource { socket: options.socket(), config_dir, state };
        let worker = Worker::new(source, options.agent_program, to_loop);
        SupportReports { waiting: SortedMap::new(), sent: 0, last_received: None, worker }
    }
}

impl Daemon {
    /// Handles a node's question or answer.
    pub(crate) fn receive_report_message(&mut self, from: NodeId, payload: &[u8]) {
        let Some(body) = SideProtocol::SupportReport.body(payload) else { return };
        let reports = &mut self.parts.reports;
        match serde_json::from_slice(body) {
            Ok(Message::Question { place, number, order }) => {
                let this = Some((from.clone(), place.report, number));
                if std::mem::replace(&mut reports.last_received, this.clone()) != this {
                    reports.worker.ask((from, place, order, self.parts.revisions.previous()));
                }
            }
            Ok(Message::Answer { place, chunk }) => {
                if let Some(client) = reports.waiting.remove(&(from, place)) {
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
        if self.node.versions().get(&node).is_some_and(|minor| *minor < place.part.since()) {
            let _ = answer.send(problem(Refusal::BadRequest, "it runs an older version"));
            return;
        }
        let (sender, chunk) = oneshot::channel();
        let reports = &mut self.parts.reports;
        reports.waiting.retain(|_, client| !client.is_closed());
        reports.waiting.insert((node.clone(), place), sender);
        reports.sent += 1;
        let question = Message::Question { place, number: reports.sent, order };
        self.send_report_message(node, &question.payload());
        tokio::task::spawn_local(async move {
            let _ = answer.send(match tokio::time::timeout(ANSWER_TIMEOUT, chunk).await {
                Ok(Ok(chunk)) => Reply::ReportChunk(chunk),
                _ => problem(Refusal::TimedOut, "it does not answer"),
            });
        });
    }

    pub(crate) fn ask_for_revisions(&mut self, payload: &[u8]) {
        for node in self.configured_nodes.iter().filter(|it| **it != self.id) {
            if self.node.versions().get(node) >= Some(&REVISIONS_MINOR) {
                self.parts.links.send_payload(node, payload);
            }
        }
    }

    pub(crate) fn send_report_message(&mut self, to: NodeId, payload: &[u8]) {
        if to == self.id {
            self.receive_report_message(to, payload);
        } else {
            self.parts.links.send_payload(&to, payload);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_release_asks_for_a_report_and_finds_its_fields_in_the_answer() {
        let question = r#"{"question":{"report":18446744073709551615,"offset":3,"number":1}}"#;
        let Ok(Message::Question { place, .. }) = serde_json::from_str(question) else {
            panic!("not understood")
        };
        assert_eq!(place, Place { part: Part::Report, report: u64::MAX, offset: 3 });

        let chunk = ReportChunk { text: String::new(), next: None };
        let answer = serde_json::json!(Message::Answer { place, chunk });
        assert!(answer["answer"]["report"] == u64::MAX && answer["answer"]["offset"] == 3);
    }
}
