//! Waits until new standbys are ready, and prints the progress of their copies.

use super::target::Subject;
use crate::output::{Failure, Output, say};
use crm_api::Exit;
use crm_api::formatting::lasting;
use crm_api::replication::{bytes, state, state_with_progress, stream};
use crm_collections::SortedMap;
use crm_core::data::replication::{CopyReport, Server, Stream};
use crm_core::data::status::ManagedStatus;
use crm_core::types::id::NodeId;
use std::collections::HashSet;
use std::time::{Duration, Instant};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The command gives up when no node has reached a new state for this long.
const STANDSTILL: Duration = Duration::from_secs(600);
/// It also gives up when a node has failed for this long.
const FAILING: Duration = Duration::from_secs(15);

/// The progress of one node so far.
#[derive(Default)]
struct Watched {
    /// A node that tries again repeats its states, which is no progress.
    printed: HashSet<String>,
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
    let mut watched: SortedMap<NodeId, Watched> = SortedMap::new();
    let mut deadline = Instant::now() + STANDSTILL;
    loop {
        let seen = subject.managed()?;
        if nodes.iter().all(|node| seen.is_ready(node)) {
            return nodes.iter().try_for_each(|node| {
                output.line(format!("{node} is a standby: {}", state(&seen, node)))
            });
        }

        let (background, now) = (subject.session.background()?, Instant::now());
        for node in nodes {
            let text = state_with_progress(&subject.service.id, &seen, node, &background);
            let watched = watched.entry(node.clone()).or_default();
            if watched.printed.insert(text.clone()) {
                let pace = stream(&seen, node).and_then(|stream| watched.pace(stream));
                say(format!("  {node}: {text}{}", pace.unwrap_or_default()));
                deadline = now + STANDSTILL;
                watched.fails_since.take_if(|_| problem(&seen, node).is_none());
            }
        }

        // A standby's failure often has its cause on the primary.
        let involved = || seen.ledger.iter().map(|ledger| &ledger.primary).chain(nodes);
        let causes =
            || involved().filter_map(|node| Some(format!("{node}: {}", problem(&seen, node)?)));
        let has_failed = |node: &NodeId| {
            let watched = watched.entry(node.clone()).or_default();
            seen.copies.get(node).is_some_and(|copy| watched.keeps_failing(copy, now))
        };
        if involved().any(has_failed) {
            return Err(Failure::new(Exit::Failed, Vec::from_iter(causes()).join("; "), hint));
        }
        if now >= deadline {
            let mut why = vec![format!("there was no progress for {}", lasting(STANDSTILL))];
            why.extend(causes());
            return Err(Failure::new(Exit::TimedOut, why.join("; "), hint));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn problem<'a>(seen: &'a ManagedStatus, node: &NodeId) -> Option<&'a str> {
    seen.copies.get(node)?.problem.as_deref()
}

impl Watched {
    /// A server that replicates, or a new attempt under way, may succeed despite a problem.
    fn keeps_failing(&mut self, copy: &CopyReport, now: Instant) -> bool {
        let is_idle = match copy.server {
            Server::Stopped => true,
            Server::Standby => copy.score.is_some() && copy.position.is_none() && !copy.streams,
            Server::Starting | Server::Primary | Server::Unknown => false,
        };
        is_idle && copy.problem.is_some() && now - *self.fails_since.get_or_insert(now) > FAILING
    }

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

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::replication::Position;

    #[test]
    fn only_a_server_that_stays_idle_with_a_problem_ends_the_wait() {
        for (server, position, problem, has_failed) in [
            (Server::Stopped, None, Some("it does not start"), true),
            (Server::Standby, None, Some("it cannot reach the primary"), true),
            (Server::Standby, None, None, false),
            (Server::Standby, Some(Position(1)), Some("a warning"), false),
            (Server::Starting, None, Some("the last attempt failed"), false),
        ] {
            let (problem, score) = (problem.map(str::to_owned), Some(1));
            let copy = CopyReport { server, position, problem, score, ..CopyReport::default() };
            let (mut watched, now) = (Watched::default(), Instant::now());
            assert!(!watched.keeps_failing(&copy, now));
            assert_eq!(watched.keeps_failing(&copy, now + 2 * FAILING), has_failed, "{copy:?}");
        }
    }
}
