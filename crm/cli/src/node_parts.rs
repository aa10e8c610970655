//! Fetches a JSON document from each node, chunk by chunk, through the local daemon.

use crate::args::NodePaths;
use crate::slow_work::with_progress;
use crm_api::{ApiError, Client, REPORT_PART_BYTES_MAX, Refusal, Reply, Request};
use crm_core::types::id::NodeId;
use serde::de::DeserializeOwned;
use std::time::{Duration, Instant};

/// The daemon answers within a second, even if the other node does not.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes the request for a node, the number of this collection, and an offset.
type ChunkRequest = fn(NodeId, u64, usize) -> Request;

/// Each node's part, or why it is missing. A node is given up after `patience` without an answer.
/// All are asked at once, so that the waits for silent ones do not add up.
pub(crate) fn fetch_all<T: DeserializeOwned + Send>(
    place: &NodePaths,
    nodes: &[NodeId],
    request: ChunkRequest,
    patience: Duration,
) -> Vec<Result<T, String>> {
    let (report, waits) = (new_number(), move |silent| silent < patience);
    std::thread::scope(|scope| {
        let start = |node: &NodeId| {
            let node = node.clone();
            let what = format!("waiting for node {node}");
            let work = move || fetch(place, |at| request(node.clone(), report, at), waits);
            scope.spawn(move || with_progress(&what, work))
        };
        let threads: Vec<_> = nodes.iter().map(start).collect();
        let failed = |_| Err("its part could not be fetched".to_owned());
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(failed)).collect()
    })
}

/// A random number that identifies one collection.
pub(crate) fn new_number() -> u64 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ())
}

/// One node's part. `waits` decides from the time without an answer whether to ask again.
pub(crate) fn fetch<T: DeserializeOwned>(
    place: &NodePaths,
    chunk_at: impl Fn(usize) -> Request,
    waits: impl Fn(Duration) -> bool,
) -> Result<T, String> {
    let mut client = Client::connect(place.socket()).map_err(|error| error.to_string())?;
    client.set_timeout(DAEMON_TIMEOUT).map_err(|error| error.to_string())?;
    let (mut json, mut next, mut answered) = (String::new(), Some(0), Instant::now());
    while let Some(offset) = next {
        match client.request(chunk_at(offset)) {
            Ok(Reply::ReportChunk(chunk))
                if !chunk.text.is_empty() && json.len() <= REPORT_PART_BYTES_MAX =>
            {
                json.push_str(&chunk.text);
                (next, answered) = (chunk.next, Instant::now());
            }
            Ok(_) => return Err("its answer is not understood".to_owned()),
            Err(ApiError::Problem(problem))
                if problem.kind == Refusal::TimedOut && waits(answered.elapsed()) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    serde_json::from_str(&json).map_err(|_| "its answer is not understood".to_owned())
}
