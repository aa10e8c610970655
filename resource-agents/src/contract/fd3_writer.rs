//! Writes the lines that an agent sends to the daemon on descriptor 3.

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::fs::File;
use std::io::Write;

use crate::contract::fd3_line::{Line, Watch};
use crm_metadata::replica::ReplicaReport;

/// The channel to the daemon. If descriptor 3 is not open, lines are discarded.
#[derive(Debug)]
pub(crate) struct Channel {
    out: RefCell<Option<File>>,
    watched_process: Cell<Option<i32>>,
    is_degraded: Cell<bool>,
    has_sent: Cell<bool>,
}

impl Channel {
    pub(crate) fn new(out: Option<File>) -> Channel {
        Channel {
            out: RefCell::new(out),
            watched_process: Cell::new(None),
            is_degraded: Cell::new(false),
            has_sent: Cell::new(false),
        }
    }

    /// A duplicate of the channel, for one part of the resource.
    pub(crate) fn duplicate(&self) -> Channel {
        let out = self.out.borrow().as_ref().and_then(|out| out.try_clone().ok());
        Channel::new(out)
    }

    /// Reports the reason for a failure or for the current state, for the operator.
    pub(crate) fn reason(&self, text: impl Display) {
        self.send(&Line::Reason(text.to_string()));
    }

    /// Reports what the agent is doing, and also prints it to standard error.
    pub(crate) fn progress(&self, text: impl Display) {
        let text = text.to_string();
        let _ = writeln!(std::io::stderr(), "{text}");
        self.send(&Line::Progress(text));
    }

    /// The same without the standard error, for a line that is repeated.
    pub(crate) fn status_line(&self, text: impl Display) {
        self.send(&Line::Progress(text.to_string()));
    }

    /// Reports progress that gives the start of a service its whole timeout again.
    pub(crate) fn advance(&self, text: impl Display) {
        self.send(&Line::Advance(text.to_string()));
    }

    /// A fact about the resource.
    pub(crate) fn attribute(&self, name: &str, value: impl Display) {
        if name == "degraded" {
            self.is_degraded.set(true);
        }
        self.send(&Line::Attribute { name: name.to_owned(), value: value.to_string() });
    }

    /// Sends the fields that `fill` sets. They replace those of earlier calls.
    pub(crate) fn report(&self, fill: impl FnOnce(&mut ReplicaReport)) {
        let mut report = ReplicaReport::default();
        fill(&mut report);
        report.to_attributes().iter().for_each(|(name, value)| self.attribute(name, value));
    }

    /// Whether the agent has reported the attribute `degraded`.
    pub(crate) fn is_degraded(&self) -> bool {
        self.is_degraded.get()
    }

    /// Whether the agent has reported anything at all.
    pub(crate) fn has_sent(&self) -> bool {
        self.has_sent.get()
    }

    pub(crate) fn watch(&self, watch: Watch) {
        if let Watch::Process(pid) = watch {
            self.watched_process.set(Some(pid));
        }
        self.send(&Line::Watch(watch));
    }

    /// The main process of the resource, once the agent has found it.
    pub(crate) fn watched_process(&self) -> Option<i32> {
        self.watched_process.get()
    }

    /// Declares that the watches cover every failure that this `status` could find, so the daemon
    /// may poll rarely.
    pub(crate) fn all_is_watched(&self) {
        self.attribute("watched", "yes");
    }

    /// Closes the descriptor, in a child that outlives the action.
    pub(crate) fn close(&self) {
        self.out.borrow_mut().take();
    }

    /// One write per line, so that lines of several writers cannot mix.
    fn send(&self, line: &Line) {
        self.has_sent.set(true);
        if let Some(out) = self.out.borrow_mut().as_mut() {
            // The action continues even if the daemon no longer listens.
            let _ = out.write_all(format!("{line}\n").as_bytes());
        }
    }
}
