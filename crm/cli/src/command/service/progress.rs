//! Waits until new standbys are ready, and prints the progress of their copies.

use super::target::Subject;
use crate::output::{Failure, Output, say};
use crm_api::Exit;
use crm_api::formatting::lasting;
use crm_api::replication::{bytes, state, state_with_progress, stream};
use crm_collections::SortedMap;
use crm_core::data::replication::{Server, Stream};
use crm_core::types::id::NodeId;
use std::time::{Duration, Instant};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The command gives up when nothing has changed for this long, or when a node has failed for this long.
const STANDSTILL: Duration = Duration::from_secs(600);
const FAILING: Duration = Duration::from_secs(15);

/// The progress of one node so far.
#[derive(Default)]
struct Watched {
    last_printed: String,
    /// When its copy was first seen, and how far it was then.
    copy_began: Option<(Instant, u64)>,
    fails_since: Option<Instant>,
}

pub(super) fn until_ready(
    subject: &mut Subject,
    nodes: &[NodeId],
    output: &mut Output,
) -> Result<(), Failure> {
    let hint = format!("the nodes keep trying; see `crm service status {}`", subject.service.id);
    let mut watched: SortedMap<&NodeId, Watched> = SortedMap::new();
    let mut deadline = Instant::now() + STANDSTILL;
    while Instant::now() < deadline {
        let seen = subject.managed()?;
        if nodes.iter().all(|node| seen.is_ready(node)) {
            return nodes.iter().try_for_each(|node| {
                output.line(format!("{node} is a standby: {}", state(&seen, node)))
            });
        }
        let background = subject.session.background();
        for node in nodes {
            let text = state_with_progress(&subject.service.id, &seen, node, &background);
            let watched = watched.entry(node).or_default();
            if watched.last_printed != text {
                let pace = stream(&seen, node).and_then(|stream| watched.pace(stream));
                say(format!("  {node}: {text}{}", pace.unwrap_or_default()));
                (watched.last_printed, deadline) = (text, Instant::now() + STANDSTILL);
            }
            let stopped = seen.copies.get(node).filter(|copy| copy.server == Server::Stopped);
            if let Some(why) = stopped.and_then(|copy| copy.problem.as_ref())
                && watched.fails_since.get_or_insert_with(Instant::now).elapsed() > FAILING
            {
                return Err(Failure::new(Exit::Failed, format!("{node}: {why}"), hint));
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err(Failure::new(
        Exit::TimedOut,
        format!("nothing has changed for {}", lasting(STANDSTILL)),
        hint,
    ))
}

impl Watched {
    /// The rate of a copy and the time that is left.
    fn pace(&mut self, stream: &Stream) -> Option<String> {
        self.copy_began.take_if(|(_, first)| stream.copied < *first);
        let left = stream.to_copy.checked_sub(stream.copied).filter(|left| *left > 0)?;
        let (since, first) = *self.copy_began.get_or_insert((Instant::now(), stream.copied));
        let rate = ((stream.copied - first) as f64 / since.elapsed().as_secs_f64()) as u64;
        let seconds = left.checked_div(rate)?;
        Some(format!(
            ", {}/s, about {} left",
            bytes(rate),
            lasting(Duration::from_secs(seconds + 1))
        ))
    }
}
