//! The thread that writes events to the log. A journal or a disk may keep a writer waiting, and heartbeats must not wait with it.

use crm_core::event::{Event, Severity};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, channel, sync_channel};
use std::time::Duration;

/// Events that may wait for the log. More are left out and counted.
const WAITING_MAX: usize = 4096;
/// How long the end of the daemon waits for the last lines.
const END_PATIENCE: Duration = Duration::from_secs(2);
const STACK_BYTES: usize = 256 * 1024;

/// The event loop's end. Dropping it waits until everything is written.
#[derive(Debug)]
pub(crate) struct Scribe {
    events: Option<SyncSender<Box<Event>>>,
    ended: Receiver<()>,
    left_out: u64,
}

impl Scribe {
    pub(crate) fn start() -> Scribe {
        Scribe::with(log)
    }

    fn with(write: impl Fn(&Event) + Send + 'static) -> Scribe {
        let (events, waiting) = sync_channel::<Box<Event>>(WAITING_MAX);
        let (say_ended, ended) = channel();
        let thread = std::thread::Builder::new().name("crmd-log".to_owned());
        // Without the thread the queue is closed, and `offer` writes by itself.
        let _ = thread.stack_size(STACK_BYTES).spawn(move || {
            crate::realtime::share();
            waiting.iter().for_each(|event| write(&event));
            let _ = say_ended.send(());
        });
        Scribe { events: Some(events), ended, left_out: 0 }
    }

    /// Never waits.
    pub(crate) fn write(&mut self, event: &Event) {
        if self.left_out > 0 {
            let text = format!(
                "the log was too slow and lacks {} events; see `crm events`",
                self.left_out
            );
            if self.offer(Event::warning("log-incomplete", text)) {
                self.left_out = 0;
            }
        }
        self.left_out += u64::from(!self.offer(event.clone()));
    }

    /// False: the queue is full.
    fn offer(&self, event: Event) -> bool {
        match self.events.as_ref().map(|events| events.try_send(Box::new(event))) {
            Some(Err(TrySendError::Full(_))) => return false,
            Some(Err(TrySendError::Disconnected(event))) => log(&event),
            Some(Ok(())) | None => {}
        }
        true
    }
}

impl Drop for Scribe {
    fn drop(&mut self) {
        self.events = None;
        let _ = self.ended.recv_timeout(END_PATIENCE);
    }
}

fn log(event: &Event) {
    let kind = event.kind.as_str();
    let node = event.node.as_ref().map(|id| id.as_str());
    let group = event.group.as_ref().map(|id| id.as_str());
    let resource = event.resource.as_ref().map(|id| id.as_str());
    let text = event.text.as_str();
    match event.severity {
        Severity::Info => tracing::info!(kind, node, group, resource, "{text}"),
        Severity::Warning => tracing::warn!(kind, node, group, resource, "{text}"),
        Severity::Error => tracing::error!(kind, node, group, resource, "{text}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_hangs_holds_nobody_up_and_is_told_what_it_lacks() {
        // Each line waits until the test takes it.
        let (line, lines) = sync_channel(0);
        let mut scribe = Scribe::with(move |event| drop(line.send(event.text.clone())));
        let all = WAITING_MAX + 10;
        for number in 0..all {
            scribe.write(&Event::info("test", number.to_string()));
        }
        let mut written: Vec<String> = lines.iter().take(WAITING_MAX).collect();
        assert!(written.iter().zip(0..).all(|(text, number)| *text == format!("{number}")));
        scribe.write(&Event::info("test", "last"));
        written.extend(lines.iter().take_while(|text| text != "last"));
        let counted = |text: &String| match text.split_once("lacks ") {
            Some((_, rest)) => rest.split(' ').next()?.parse().ok(),
            None => Some(1_usize),
        };
        assert!(written.len() < all);
        assert_eq!(written.iter().filter_map(counted).sum::<usize>(), all);
    }
}
