//! Decides from the client's acknowledgements whether a lost record is one that the promises allow to be lost.

use std::time::Duration;

use crm_tests::machines::records::Acknowledgement;

/// The longest window that excuses a loss. It covers the dead time and the fencing of a silent peer.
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

/// Whether the record was written without the peer, by a server that ended soon and before any stale mark.
pub(super) fn is_in_window(all: &[Acknowledgement], lost: &Acknowledgement) -> bool {
    let in_window = |run: &[Acknowledgement]| {
        run.iter().all(|ack| ack.note != MARKED && ack.received - run[0].received <= WINDOW_LIMIT)
    };
    episodes(all).find(|run| run.iter().any(|ack| ack.number == lost.number)).is_some_and(in_window)
}

#[test]
fn only_a_short_episode_without_a_mark_excuses_a_loss() {
    let start = std::time::Instant::now();
    let first_is_excused = |notes: &[&str]| {
        let ack = |(number, note): (usize, &&str)| Acknowledgement {
            number,
            sent: start,
            received: start + Duration::from_secs(number as u64),
            node: "alpha".to_owned(),
            instance: "1".to_owned(),
            note: (*note).to_owned(),
        };
        let all: Vec<_> = notes.iter().enumerate().map(ack).collect();
        is_in_window(&all, &all[0])
    };

    assert!(first_is_excused(&["alone", "alone"]));
    assert!(!first_is_excused(&[REPLICATED, "alone"]));
    assert!(!first_is_excused(&["alone", MARKED]));
    assert!(!first_is_excused(&["alone"; 20]));
}
