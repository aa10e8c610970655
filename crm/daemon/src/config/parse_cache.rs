//! Caches the parsed configuration, and parses long ones outside the event loop.
//!
//! While a new configuration takes effect, the core parses the same text several times. A text with
//! 200 groups takes tens of milliseconds, during which no heartbeat would be sent.

use crate::event_loop::loop_event::LoopSender;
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
#[derive(Debug, Default)]
pub(crate) struct ReadAhead(Option<JoinHandle<()>>);

impl ReadAhead {
    /// Returns true if the event loop must skip this input. It then comes back through `to_loop`,
    /// or its sender repeats it.
    pub(crate) fn defers(&mut self, input: &Input, to_loop: &LoopSender) -> bool {
        if text_of(input).is_none_or(|text| text.len() < LONG_BYTES || cached(text).is_some()) {
            return false;
        }
        if self.0.as_ref().is_some_and(|thread| !thread.is_finished()) {
            // Usually this is the same packet, arriving on another link.
            return matches!(input, Input::Packet { .. } | Input::PrecheckWanted { .. });
        }
        let (input, to_loop) = (input.clone(), to_loop.clone());
        let thread = std::thread::Builder::new().name("crmd-read".to_owned());
        let thread = crate::realtime::spawn(thread, move || {
            text_of(&input).map(read);
            to_loop.input(input);
        });
        self.0 = thread.ok();
        self.0.is_some()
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
    use crate::event_loop::loop_event::LoopEvent;
    use crm_core::types::id::RequestId;

    #[test]
    fn only_a_long_text_is_parsed_ahead_and_its_input_returns_even_if_invalid() {
        let apply = |bytes: usize| Input::Operator {
            request: RequestId(1),
            command: Command::Apply { text: "x".repeat(bytes), base: None, options: None },
        };
        let (to_loop, mut inbox) = LoopSender::channel();
        let mut ahead = ReadAhead::default();
        assert!(!ahead.defers(&apply(LONG_BYTES - 1), &to_loop));
        assert!(ahead.defers(&apply(LONG_BYTES), &to_loop));
        drop(to_loop);
        let Some(LoopEvent::Input(back)) = inbox.blocking_recv() else { panic!("it is lost") };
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
