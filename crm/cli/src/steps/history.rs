//! Reads the cluster's history from the daemon.

use crate::args::NodePaths;
use crate::output::Failure;
use crate::render::plan::Pace;
use crm_api::{Client, Stream};
use crm_core::data::preview::{Impact, Preview};

pub(crate) fn history(
    place: &NodePaths,
    since: Option<u64>,
    follow: bool,
) -> Result<Stream, Failure> {
    Ok(Client::connect(place.socket())?.history(since, follow)?)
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
