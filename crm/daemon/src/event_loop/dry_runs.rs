//! Computes previews on a copy of the core, outside the event loop.

use crate::event_loop::loop_event::LoopSender;
use crm_collections::SortedMap;
use crm_core::data::command::Outcome;
use crm_core::data::preview::{Preview, Scenario};
use crm_core::types::id::{NodeId, RequestId};
use crm_core::{Input, Node};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Instant;

/// The most previews that are computed or wait for their turn.
const OPEN_MAX: usize = 8;

#[derive(Debug, Default)]
pub(crate) struct DryRuns {
    /// A thread holds this lock while it computes.
    turn: Arc<Mutex<()>>,
    threads: SortedMap<(NodeId, RequestId), JoinHandle<()>>,
}

impl DryRuns {
    pub(crate) fn start(
        &mut self,
        node: &Node,
        (from, request): (NodeId, RequestId),
        scenario: Scenario,
        to_loop: LoopSender,
    ) {
        // A node repeats its request until it has the answer.
        let key = (from.clone(), request);
        self.threads.retain(|_, thread| !thread.is_finished());
        if self.threads.contains_key(&key) {
            return;
        }

        let answer = move |preview: Preview| {
            to_loop.input(Input::DryRunEnded { from, request, preview: Box::new(preview) });
        };
        let unavailable = |reason: String| Preview::refused(Outcome::Unknown { reason });
        if self.threads.len() >= OPEN_MAX {
            return answer(unavailable(format!("{OPEN_MAX} other previews are being computed")));
        }

        let (copy, lock, answer_later) =
            (Box::new(node.clone()), self.turn.clone(), answer.clone());
        let thread = std::thread::Builder::new().name("crmd-preview".to_owned());
        let started = crate::realtime::spawn(thread, move || {
            let (_turn, begun) = (lock.lock(), Instant::now());
            answer_later(copy.dry_run(scenario));
            // This thread has real-time priority, so a series of previews must leave time to
            // others.
            std::thread::sleep(begun.elapsed());
        });
        match started {
            Ok(thread) => _ = self.threads.insert(key, thread),
            Err(error) => answer(unavailable(format!("no thread can be started: {error}"))),
        }
    }
}
