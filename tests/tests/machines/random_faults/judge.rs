//! Measures from the client's acknowledgements how long an owner writes before it marks its peer.

use std::time::Duration;

use crm_tests::machines::records::Acknowledgement;

/// The longest time until that mark. It covers the dead time and the fencing of a silent peer.
pub(super) const WINDOW_LIMIT: Duration = Duration::from_secs(15);

/// The notes of `replication_note.py`.
pub(super) const REPLICATED: &str = "replicated";
pub(super) const MARKED: &str = "marked";

/// The runs of records that one server acknowledged without its peer.
fn episodes(all: &[Acknowledgement]) -> impl Iterator<Item = &[Acknowledgement]> {
    all.chunk_by(|a, b| {
        a.instance == b.instance && (a.note == REPLICATED) == (b.note == REPLICATED)
    })
    .filter(|run| run[0].note != REPLICATED)
}

/// The times from the first write without the peer to the first write after the stale mark, sorted.
/// Each is too long by one status request and up to one interval of the client.
pub(super) fn windows(all: &[Acknowledgement]) -> Vec<Duration> {
    let window = |run: &[Acknowledgement]| {
        Some(run.iter().find(|ack| ack.note == MARKED)?.received - run[0].received)
    };
    let mut windows: Vec<_> = episodes(all).filter_map(window).collect();
    windows.sort();
    windows
}
