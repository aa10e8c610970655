//! Logs each event of this daemon instance, and keeps the most recent ones in a ring buffer.

use crate::file_thread::FileThread;
use crate::history::Reading;
use crm_api::StampedEvent;
use crm_core::data::status::event::Event;

use serde_json::Value;
use std::collections::VecDeque;
use std::io::{BufRead, Read};
use tokio::sync::{broadcast, oneshot};

/// The most events that are kept.
const KEPT: usize = 2000;
/// The size of the ring. It is one allocation, so memory use does not depend on the events.
const KEPT_BYTES: usize = 384 * 1024;
/// How many a listener may lag behind before it misses some.
const LISTENER_LAG: usize = 512;
/// The most events that are buffered until the history can be written.
const EARLY_MAX: usize = 100;
/// Longest text, in bytes.
const TEXT_BYTES_MAX: usize = 4096;

/// The ring and its listeners.
#[derive(Debug)]
pub(crate) struct EventLog {
    /// JSON lines. The newest has `number`; the others count down from it.
    kept: VecDeque<u8>,
    lines: usize,
    number: u64,
    listeners: broadcast::Sender<StampedEvent>,
    /// The thread that writes the history.
    files: Option<FileThread>,
    /// Events recorded before that thread started.
    early: Vec<(Reading, Event)>,
}

impl EventLog {
    pub(crate) fn new() -> EventLog {
        let (listeners, _) = broadcast::channel(LISTENER_LAG);
        let (files, early) = (None, Vec::new());
        EventLog {
            kept: VecDeque::with_capacity(KEPT_BYTES),
            lines: 0,
            number: 0,
            listeners,
            files,
            early,
        }
    }

    /// Sends all events to the history too, including those recorded so far.
    pub(crate) fn attach_history(&mut self, files: FileThread) {
        for (at, event) in self.early.drain(..) {
            files.append_event(at, event);
        }
        self.files = Some(files);
    }

    /// Logs the event, stores it and passes it to the listeners.
    pub(crate) fn record(&mut self, mut event: Event) {
        // The text may come from other nodes, agents or operators, so sanitise it.
        let text = sanitized(&event.text);
        if text != event.text {
            event.text = text;
            let mut fields = serde_json::json!(event.data);
            sanitize_strings(&mut fields);
            event.data = serde_json::from_value(fields).unwrap_or_default();
        }
        crate::log::event(&event);
        self.number += 1;
        let at = Reading::now();
        match &self.files {
            Some(files) => files.append_event(at, event.clone()),
            None if self.early.len() < EARLY_MAX => self.early.push((at, event.clone())),
            None => {}
        }
        let time = crm_api::rfc3339(at.wall);
        let stamped = StampedEvent { number: self.number, time, on: None, event };
        self.keep(&stamped);
        // Fails only if there is no listener.
        let _ = self.listeners.send(stamped);
    }

    fn keep(&mut self, event: &StampedEvent) {
        // Cannot fail: an event holds only strings, numbers and unit variants.
        let mut line = serde_json::to_vec(event).unwrap_or_default();
        line.push(b'\n');
        while self.lines >= KEPT || self.kept.len() + line.len() > KEPT_BYTES {
            let Some(end) = self.kept.iter().position(|byte| *byte == b'\n') else { break };
            self.kept.drain(..=end);
            self.lines -= 1;
        }
        self.kept.extend(line);
        self.lines += 1;
    }

    /// The kept events after `since`, and how many of the requested ones were already dropped.
    pub(crate) fn after(&self, since: Option<u64>) -> (Vec<StampedEvent>, u64) {
        let since = since.unwrap_or(0);
        let before_kept = self.number - self.lines as u64;
        let skipped = usize::try_from(since.saturating_sub(before_kept)).unwrap_or(usize::MAX);
        let (older, newer) = self.kept.as_slices();
        let kept = older.chain(newer).split(b'\n').skip(skipped).flatten();
        let events = kept.filter_map(|line| serde_json::from_slice(&line).ok()).collect();
        (events, before_kept.saturating_sub(since))
    }

    /// Resolves once all events recorded so far are in the history.
    pub(crate) fn flushed(&self) -> Option<oneshot::Receiver<()>> {
        self.files.as_ref().map(FileThread::flushed)
    }

    pub(crate) fn listen(&self) -> broadcast::Receiver<StampedEvent> {
        self.listeners.subscribe()
    }
}

/// The text without control characters, cut to a length that the ring and the history can hold.
pub(crate) fn sanitized(text: &str) -> String {
    let text = crm_text::printable(text);
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

fn sanitize_strings(value: &mut Value) {
    match value {
        Value::String(text) => *text = sanitized(text),
        Value::Array(items) => items.iter_mut().for_each(sanitize_strings),
        Value::Object(fields) => fields.values_mut().for_each(sanitize_strings),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::event::EventData;

    #[test]
    fn the_ring_keeps_the_newest_and_says_how_many_are_gone() {
        let mut log = EventLog::new();
        for number in 0..(KEPT + 10) {
            log.record(Event::plain(format!("{number}")));
        }
        let (events, gone) = log.after(None);
        assert_eq!((events.len(), gone), (KEPT, 10));
        assert_eq!(events.first().map(|event| event.number), Some(11));
        assert_eq!(events.first().map(|event| event.event.text.as_str()), Some("10"));
        let (events, gone) = log.after(Some(KEPT as u64 + 8));
        assert_eq!((events.len(), gone), (2, 0));
        assert_eq!(events.last().map(|event| event.number), Some(KEPT as u64 + 10));
        let (events, gone) = log.after(Some(1_000_000));
        assert_eq!((events.len(), gone), (0, 0));
    }

    #[test]
    fn the_ring_has_a_size_in_bytes() {
        let mut log = EventLog::new();
        for _ in 0..KEPT {
            log.record(Event::plain("x".repeat(TEXT_BYTES_MAX)));
        }
        assert_eq!(log.kept.capacity(), EventLog::new().kept.capacity());
        let (events, gone) = log.after(None);
        assert_eq!(events.len() as u64 + gone, KEPT as u64);
        assert!(events.len() > 80);
    }

    #[test]
    fn control_characters_are_removed_from_texts() {
        let mut log = EventLog::new();
        let failed = |message: &str| EventData::AlertFailed { message: message.to_owned() };
        log.record(failed("a\nerror: \u{1b}[2Jb").into());
        assert_eq!(log.after(None).0[0].event, failed("a error:  [2Jb").into());
    }

    #[test]
    fn a_long_text_is_cut_at_a_character() {
        let mut log = EventLog::new();
        let failed = |length| EventData::AlertFailed { message: "ä".repeat(length) };
        log.record(failed(TEXT_BYTES_MAX).into());
        assert_eq!(log.after(None).0[0].event, failed(TEXT_BYTES_MAX / 2).into());
    }
}
