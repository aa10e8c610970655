//! The thread that prepares this node's answers and hands them out in chunks. It exists only while
//! questions arrive.

use super::message::{Message, Outgoing, Part, Place};
use super::{copy_source, volume_step};
use crate::agent_program::AgentProgram;
use crate::event_sender::EventSender;
use crate::executor::AgentPaths;
use crate::support_report::ReportSource;
use crm_api::{PreviousConfig, ReportChunk};
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

/// Kept small, so that a chunk does not delay heartbeats.
const CHUNK_BYTES: usize = 8 * 1024;
/// Further questions are dropped, and asked again.
const QUESTIONS_MAX: usize = 16;
/// Parts that can be fetched at the same time.
const PARTS_MAX: usize = 3;
/// After this time without a question, the thread exits and drops the prepared parts.
const IDLE: Duration = Duration::from_secs(10);
/// Follows each collection, so that a flood of questions cannot keep a processor busy.
const PAUSE: Duration = Duration::from_millis(200);
/// Enough to parse the most deeply nested configuration that is allowed.
const STACK_BYTES: usize = 2 * 1024 * 1024;

#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) from: NodeId,
    pub(crate) place: Place,
    pub(crate) order: String,
    /// This node's configurations at the time of the question.
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) previous: Option<Arc<PreviousConfig>>,
}

#[derive(Debug)]
pub(crate) struct Worker {
    source: ReportSource,
    program: AgentProgram,
    paths: AgentPaths,
    to_loop: EventSender<Outgoing>,
    questions: Option<SyncSender<Question>>,
}

impl Worker {
    pub(crate) fn new(
        source: ReportSource,
        program: AgentProgram,
        paths: AgentPaths,
        to_loop: EventSender<Outgoing>,
    ) -> Worker {
        Worker { source, program, paths, to_loop, questions: None }
    }

    /// Never blocks.
    pub(crate) fn ask(&mut self, question: Question) {
        let sent = self.questions.as_ref().map(|thread| thread.try_send(question.clone()));
        if matches!(sent, Some(Ok(()) | Err(TrySendError::Full(_)))) {
            return;
        }
        let (sender, questions) = sync_channel(QUESTIONS_MAX);
        let _ = sender.try_send(question);
        let (source, program, to_loop) = (self.source.clone(), self.program, self.to_loop.clone());
        let thread = std::thread::Builder::new().name("crmd-report".to_owned());
        let paths = self.paths.clone();
        let work = move || answer(&questions, &source, program, &paths, &to_loop);
        let started = crate::realtime::spawn(thread.stack_size(STACK_BYTES), work);
        self.questions = started.ok().map(|_| sender);
    }
}

fn answer(
    questions: &Receiver<Question>,
    source: &ReportSource,
    program: AgentProgram,
    paths: &AgentPaths,
    to_loop: &EventSender<Outgoing>,
) {
    let mut parts: VecDeque<(Place, String)> = VecDeque::new();
    while let Ok(Question { from, place, order, cluster, previous }) = questions.recv_timeout(IDLE)
    {
        let start = Place { offset: 0, ..place };
        let is_new = place == start && parts.iter().all(|(known, _)| *known != start);
        if is_new {
            let text = match place.part {
                Part::Report => source.collect_as_json(),
                Part::VolumeStep => {
                    volume_step::run(&source.state, &source.socket, program, &order)
                }
                Part::CopySource => copy_source::start(paths, cluster.as_deref(), &from, &order),
                Part::PreviousConfig => serde_json::to_string(&previous).unwrap_or_default(),
            };
            parts.truncate(PARTS_MAX - 1);
            parts.push_front((start, text));
        }
        let part = parts.iter().find(|(known, _)| *known == start);
        if let Some(chunk) = part.and_then(|(_, part)| chunk(part, place.offset)) {
            let payload = Message::Answer { place, chunk }.payload();
            to_loop.send(Outgoing::Answer(from, payload));
        }
        if is_new {
            std::thread::sleep(PAUSE);
        }
    }
}

fn chunk(part: &str, offset: usize) -> Option<ReportChunk> {
    let end = part.floor_char_boundary(offset.saturating_add(CHUNK_BYTES));
    let text = part.get(offset..end)?.to_owned();
    Some(ReportChunk { text, next: Some(end).filter(|end| *end < part.len()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_end_between_characters_and_add_up() {
        let part = "€".repeat(CHUNK_BYTES);
        let (mut whole, mut offset) = (String::new(), Some(0));
        while let Some(chunk) = offset.and_then(|offset| chunk(&part, offset)) {
            assert!(chunk.text.len() <= CHUNK_BYTES);
            whole.push_str(&chunk.text);
            offset = chunk.next;
        }
        assert_eq!(whole, part);
        assert_eq!([1, part.len() + 1, usize::MAX].map(|at| chunk(&part, at)), [None, None, None]);
    }
}
