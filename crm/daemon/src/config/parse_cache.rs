//! Caches the parsed configuration, and parses long ones outside the event loop.
//!
//! While a new configuration takes effect, the core parses the same text several times. A text with
//! 200 groups takes tens of milliseconds, during which no heartbeat would be sent.

use crate::event_sender::EventSender;
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::packet::Message;
use crm_core::model::Cluster;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

/// A shorter text takes a few milliseconds at most.
const LONG_BYTES: usize = 8 * 1024;

/// A text and the result of parsing it.
type Parsed = Arc<(String, Result<Cluster, String>)>;

static LAST: Mutex<Option<Parsed>> = Mutex::new(None);

fn cached(text: &str) -> Option<Parsed> {
    let last = LAST.lock().unwrap_or_else(PoisonError::into_inner).clone();
    last.filter(|parsed| parsed.0 == text)
}

fn read(text: &str) -> Parsed {
    let parsed = Arc::new((text.to_owned(), crm_config::parse_for_core(text)));
    let _freed_without_the_lock =
        LAST.lock().unwrap_or_else(PoisonError::into_inner).replace(parsed.clone());
    parsed
}

/// A cached [`crm_config::parse_for_core`], which is a pure function.
///
/// # Errors
/// The configuration is invalid.
pub(crate) fn parse(text: &str) -> Result<Cluster, String> {
    cached(text).unwrap_or_else(|| read(text)).1.clone()
}

/// Delays an input until a thread has parsed its long text, as a slow link or operator might.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    thread: Option<JoinHandle<()>>,
    to_loop: EventSender<Input>,
}

impl ReadAhead {
    pub(crate) fn new(to_loop: EventSender<Input>) -> ReadAhead {
        ReadAhead { thread: None, to_loop }
    }

    /// Returns true if the event loop must skip this input. It then comes back through `to_loop`,
    /// or its sender repeats it.
    pub(crate) fn defers(&mut self, input: &Input) -> bool {
        if text_of(input).is_none_or(|text| text.len() < LONG_BYTES || cached(text).is_some()) {
            return false;
        }
        if self.thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            // Usually this is the same packet, arriving on another link.
            return matches!(input, Input::Packet { .. } | Input::PrecheckWanted { .. });
        }
        let (input, to_loop) = (input.clone(), self.to_loop.clone());
        let thread = std::thread::Builder::new().name("crmd-read".to_owned());
        let thread = crate::realtime::spawn(thread, move || {
            text_of(&input).map(read);
            to_loop.input(input);
        });
        self.thread = thread.ok();
        self.thread.is_some()
    }
}

fn text_of(input: &Input) -> Option<&str> {
    let command = match input {
        Input::Operator { command, .. } => command,
        Input::PrecheckWanted { precheck, .. } => return precheck.text.as_deref(),
        Input::Packet { packet, .. } => match &packet.message {
            Message::Propose { record, .. } => return Some(&record.config.text),
            Message::PrecheckWanted(wanted) => return wanted.1.text.as_deref(),
            Message::Forward { command, .. } => command,
            _ => return None,
        },
        _ => return None,
    };
    match command {
        Command::Apply { text, .. } => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::id::RequestId;

    #[test]
    fn only_a_long_text_is_parsed_ahead_and_its_input_returns_even_if_invalid() {
        let apply = |bytes: usize| Input::Operator {
            request: RequestId(1),
            command: Command::Apply { text: "x".repeat(bytes), base: None, options: None },
        };
        let (to_loop, mut inbox) = EventSender::channel();
        let mut ahead = ReadAhead::new(to_loop);
        assert!(!ahead.defers(&apply(LONG_BYTES - 1)));
        assert!(ahead.defers(&apply(LONG_BYTES)));
        drop(ahead);
        let back = inbox.blocking_recv().expect("it returns");
        assert_eq!(text_of(&back).map(str::len), Some(LONG_BYTES));
    }

    #[test]
    fn the_cache_never_changes_a_result() {
        let of = |name: &str| {
            format!("cluster: {name}\nnodes: {{a: {{links: [10.0.0.1]}}}}\nfencing: none\n")
        };
        for name in ["one", "one", "two", "one", "two", "two"] {
            let text = of(name);
            assert_eq!(parse(&text), crm_config::parse_for_core(&text), "{name}");
            assert_eq!(parse(&text).expect("it reads").name, name);
            assert!(parse("cluster: [").is_err());
        }
    }
}
