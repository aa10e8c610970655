//! Asks for the status regularly, as a client would, and passes it to the recorder of outages.

use super::Daemon;
use super::outputs::Flow;
use crate::history::OutageRecorder;
use crm_api::Reply;
use crm_core::types::time::{Span, Time};
use tokio::sync::oneshot::{self, error::TryRecvError};

const INTERVAL: Span = Span::secs(1);
/// The status of a large cluster is expensive, so each group makes the interval longer.
const MILLIS_PER_GROUP: u64 = 50;

/// The loop wakes for each heartbeat, so this needs no deadline.
#[derive(Debug, Default)]
pub(super) struct StatusPoll {
    due: Time,
    answer: Option<oneshot::Receiver<Reply>>,
    recorder: OutageRecorder,
}

impl Daemon {
    pub(super) fn poll_status(&mut self, now: Time) -> Result<Flow, String> {
        let poll = &mut self.status_poll;
        if poll.answer.is_none() && poll.due <= now && self.shutdown.is_none() {
            let (sender, receiver) = oneshot::channel();
            (poll.answer, poll.due) = (Some(receiver), now + INTERVAL);
            if self.ask_for_status(sender)? == Flow::End {
                return Ok(Flow::End);
            }
        }

        let poll = &mut self.status_poll;
        match poll.answer.as_mut().map(oneshot::Receiver::try_recv) {
            None | Some(Err(TryRecvError::Empty)) => {}
            Some(Ok(Reply::Status(status))) => {
                let extra = Span::millis(MILLIS_PER_GROUP * status.groups.len() as u64);
                (poll.answer, poll.due) = (None, poll.due.max(now + extra));
                let history = self.parts.shared.history.recorded_states();
                for event in poll.recorder.compare(now, &status, &history) {
                    self.record(event);
                }
            }
            Some(_) => poll.answer = None,
        }
        Ok(Flow::Continue)
    }
}
