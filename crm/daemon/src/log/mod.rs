//! Logging. A journal or a pipe can block its writer, so all threads only queue their lines, and
//! one thread writes them.
//!
//! `clippy.toml` forbids every other way to print. Libraries cannot log either, because only that
//! thread has a `tracing` subscriber.

mod queue;
mod sink;
pub(crate) mod tail;
pub(crate) mod timing;

use crate::options::LogKind;
use crm_core::data::operation::Operation;
use crm_core::data::status::event::{Event, EventData, Severity};
use queue::Queue;
use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;
use tracing::Level;
use tracing_subscriber::filter::Targets;

/// How long an exiting program waits for its log to be written.
pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// The same when the next daemon must send heartbeats soon.
pub(crate) const SHORT_FLUSH_TIMEOUT: Duration = Duration::from_millis(200);

static LOG: OnceLock<(Targets, Queue)> = OnceLock::new();

/// The targets by which `CRM_LOG_FILTER` selects lines.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Target {
    Daemon,
    /// The output of agents and hooks.
    Agent,
    /// See `log/timing.rs`.
    Timing,
}

impl Target {
    const fn name(self) -> &'static str {
        match self {
            Target::Daemon => "crm_daemon",
            Target::Agent => "crm_agent",
            Target::Timing => "crm_timing",
        }
    }
}

#[derive(Debug)]
struct Line {
    /// When it was queued, by the wall clock.
    at: Duration,
    target: Target,
    level: Level,
    /// The text and its fields. The kind is empty unless the line is a cluster event.
    event: Event,
    action: Option<&'static str>,
}

impl Line {
    fn of_event(event: Event) -> Line {
        let level = match event.severity {
            Severity::Info => Level::INFO,
            Severity::Warning => Level::WARN,
            Severity::Error => Level::ERROR,
        };
        Line {
            at: crate::system::clock::wall(),
            target: Target::Daemon,
            level,
            event,
            action: None,
        }
    }

    fn of_text(target: Target, level: Level, text: fmt::Arguments<'_>) -> Line {
        Line { target, level, ..Line::of_event(Event::plain(text.to_string())) }
    }
}

/// Starts the log thread and installs the panic hook. `CRM_LOG_FILTER` takes a filter such as
/// `info,crm_agent=debug`. The thread calls `raise_priority` before each line until that
/// function returns true.
///
/// # Errors
/// The journal was requested but is unavailable, or the thread cannot be started.
pub(crate) fn install(kind: Option<LogKind>, raise_priority: fn() -> bool) -> Result<(), String> {
    let sink = sink::Sink::open(kind)?;
    let filter = std::env::var("CRM_LOG_FILTER").ok().and_then(|text| text.parse().ok());
    let filter = filter.unwrap_or_else(|| Targets::new().with_default(Level::INFO));
    let queue = Queue::start(raise_priority, move |line| {
        tail::keep(line);
        sink.write(line);
    })
    .map_err(|error| format!("cannot start the log thread: {error}"))?;
    // A second installation in the same process, as in tests, has no effect.
    let _ = LOG.set((filter, queue));
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let error = panic.payload_as_str().unwrap_or_default().to_owned();
        event(&EventData::Panic { place, error }.into());
        flush(SHORT_FLUSH_TIMEOUT);
        // The daemon's state is now unknown, so no thread may continue.
        std::process::abort();
    }));
    Ok(())
}

/// Checks that [`install`] could open the log.
///
/// # Errors
/// The journal was requested but is unavailable.
pub(crate) fn check(kind: Option<LogKind>) -> Result<(), String> {
    sink::Sink::open(kind).map(drop)
}

pub(crate) fn is_enabled(target: Target, level: Level) -> bool {
    LOG.get().is_some_and(|(filter, _)| filter.would_enable(target.name(), &level))
}

fn push(line: Line) {
    if let Some((_, queue)) = LOG.get().filter(|_| is_enabled(line.target, line.level)) {
        queue.push(line);
    }
}

pub(crate) fn event(event: &Event) {
    push(Line::of_event(event.clone()));
}

pub(crate) fn text(target: Target, level: Level, text: fmt::Arguments<'_>) {
    if is_enabled(target, level) {
        push(Line::of_text(target, level, text));
    }
}

pub(crate) fn debug(line: fmt::Arguments<'_>) {
    text(Target::Daemon, Level::DEBUG, line);
}

/// Logs one line of an agent's output.
pub(crate) fn agent_output(level: Level, operation: &Operation, text: fmt::Arguments<'_>) {
    let line = Line::of_text(Target::Agent, level, text);
    let event = line.event.group(&operation.group).resource(&operation.resource);
    push(Line { event, action: Some(operation.action.as_str()), ..line });
}

/// Waits until the queued lines are written, but no longer than `timeout`.
pub(crate) fn flush(timeout: Duration) {
    if let Some((_, queue)) = LOG.get() {
        queue.flush(timeout);
    }
}
