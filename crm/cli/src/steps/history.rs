//! Reads the cluster's history from the daemon.

use crate::args::NodePaths;
use crate::output::Failure;
use crate::render::plan::Pace;
use crm_api::{ApiError, Client, Refusal, StampedEvent, Stream};
use crm_core::data::preview::{Impact, Preview};

/// Streams the cluster's history. An older daemon has no history, so fall back to that daemon's
/// events since its start.
pub(crate) fn history(
    place: &NodePaths,
    since: Option<u64>,
    follow: bool,
) -> Result<impl Iterator<Item = Result<StampedEvent, ApiError>> + use<>, Failure> {
    let mut first = Client::connect(place.socket())?.history(since, follow)?;
    let head = first.next();
    let is_older = matches!(&head, Some(Err(ApiError::Problem(problem))) if problem.kind == Refusal::BadRequest);
    let (head, rest): (_, Stream) = if is_older {
        (None, Client::connect(place.socket())?.stream(None, follow)?)
    } else {
        (head, first)
    };
    Ok(head.into_iter().chain(rest))
}

/// How long groups took the last time.
pub(crate) fn pace(place: &NodePaths, preview: &Preview) -> Result<Pace, Failure> {
    let mut pace = Pace::default();
    // Reading the history takes longer than the preview.
    if !preview.groups.iter().any(|it| matches!(it.effect, Impact::Moves | Impact::Restarts)) {
        return Ok(pace);
    }
    for event in history(place, None, false)? {
        pace.tell(&event?);
    }
    Ok(pace)
}
