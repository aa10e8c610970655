//! The bounded queue between all threads and the one that writes the log.

use super::Line;
use crm_core::data::status::event::EventData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// The queue's capacity. Further lines are dropped and counted.
const WAITING_MAX: usize = 4096;
const STACK_BYTES: usize = 256 * 1024;

#[derive(Debug)]
pub(super) struct Queue {
    lines: SyncSender<Box<Line>>,
    unwritten: Arc<AtomicUsize>,
    dropped: AtomicU64,
}

impl Queue {
    pub(super) fn start(
        raise_priority: fn() -> bool,
        write: impl Fn(&Line) + Send + 'static,
    ) -> std::io::Result<Queue> {
        let (lines, waiting) = sync_channel::<Box<Line>>(WAITING_MAX);
        let unwritten = Arc::new(AtomicUsize::new(0));
        let count = unwritten.clone();
        let thread = std::thread::Builder::new().name("crmd-log".to_owned());
        thread.stack_size(STACK_BYTES).spawn(move || {
            let mut has_priority = false;
            for line in waiting {
                // This thread starts before the daemon acquires real-time priority.
                has_priority = has_priority || raise_priority();
                write(&line);
                count.fetch_sub(1, Ordering::Release);
            }
        })?;
        Ok(Queue { lines, unwritten, dropped: AtomicU64::new(0) })
    }

    /// Never blocks.
    pub(super) fn push(&self, line: Line) {
        let mut dropped = self.dropped.swap(0, Ordering::Relaxed);
        let gap = || Line::of_event(EventData::LogIncomplete { lines: dropped }.into());
        if dropped > 0 && self.offer(gap()) {
            dropped = 0;
        }
        dropped += u64::from(!self.offer(line));
        self.dropped.fetch_add(dropped, Ordering::Relaxed);
    }

    /// False if the queue is full.
    fn offer(&self, line: Line) -> bool {
        self.unwritten.fetch_add(1, Ordering::Relaxed);
        let queued = self.lines.try_send(Box::new(line)).is_ok();
        if !queued {
            self.unwritten.fetch_sub(1, Ordering::Relaxed);
        }
        queued
    }

    pub(super) fn flush(&self, timeout: Duration) {
        let until = Instant::now() + timeout;
        while self.unwritten.load(Ordering::Acquire) > 0 && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_log_blocks_no_caller_and_reports_how_many_lines_it_lacks() {
        // Each write blocks until the test receives the line.
        let (sender, lines) = sync_channel(0);
        let queue = Queue::start(|| false, move |line| drop(sender.send(line.event.text.clone())));
        let queue = queue.expect("a thread");
        let push = |text: String| {
            queue.push(Line::of_event(crm_core::data::status::event::Event::plain(text)))
        };
        let all = WAITING_MAX + 10;
        (0..all).for_each(|number| push(number.to_string()));
        queue.flush(Duration::from_millis(10));
        let mut written: Vec<String> = lines.iter().take(WAITING_MAX).collect();
        assert!(written.iter().zip(0..).all(|(text, number)| *text == format!("{number}")));
        push("last".to_owned());
        written.extend(lines.iter().take_while(|text| text != "last"));
        let counted = |text: &String| match text.split_once("lacks ") {
            Some((_, rest)) => rest.split(' ').next()?.parse().ok(),
            None => Some(1_usize),
        };
        assert!(written.len() < all);
        assert_eq!(written.iter().filter_map(counted).sum::<usize>(), all);
    }
}
