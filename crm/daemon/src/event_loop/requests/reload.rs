//! Ends the daemon for a reload, once the check of its successor has passed (`startup/reload/`).

use crate::event_loop::Daemon;
use crate::event_loop::outputs::Flow;
use crate::startup::reload::{Successor, refusal};
use crate::system::clock;
use crm_api::{Hinted, Reply};
use crm_core::Shutdown;
use crm_core::data::command::Outcome;
use crm_core::data::status::event::EventData;
use crm_core::types::id::Stamp;
use tokio::sync::oneshot;

/// A reload that waits for its check.
#[derive(Debug)]
pub(crate) struct PendingReload {
    by: String,
    /// The cluster state version when the check began.
    stamp: Stamp,
    answers: Vec<oneshot::Sender<Reply>>,
}

impl Daemon {
    /// Starts the check unless one is already running.
    pub(crate) fn reload(&mut self, by: &str, answer: Option<oneshot::Sender<Reply>>) {
        let pending = self.reload.get_or_insert_with(|| {
            self.parts.processes.check_successor();
            let stamp = self.node.status(clock::now()).stamp;
            PendingReload { by: by.to_owned(), stamp, answers: Vec::new() }
        });
        pending.answers.extend(answer);
    }

    pub(crate) fn successor_checked(
        &mut self,
        result: Result<Successor, String>,
    ) -> Result<Flow, String> {
        // The node was asked to leave in the meantime.
        let Some(PendingReload { by, stamp, answers }) = self.reload.take() else {
            return Ok(Flow::Continue);
        };
        let answer = |reply: Reply| {
            for answer in answers {
                let _ = answer.send(reply.clone());
            }
        };
        let Err(problem) = result.and_then(|next| next.continues(&self.id, stamp)) else {
            answer(Reply::Ending);
            return self.end(Shutdown::Keep, &by);
        };
        let why = refusal(problem);
        self.record(EventData::ReloadRefused {
            node: self.id.clone(),
            message: why.clone().one_line(),
        });
        let Hinted { reason, hint } = why;
        answer(Reply::Outcome(Outcome::Refused { reason, hint }));
        Ok(Flow::Continue)
    }
}
