//! The threads that wait for keys, signals and the daemon, so that the screen never does.

use crate::addresses::{Addresses, addresses};
use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::Failure;
use crate::steps::history::history;
use crm_api::{Snapshot, StampedEvent};
use nix::sys::signal::{SigSet, Signal};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use termion::event::Key;
use termion::input::TermRead;

/// Time between two status requests, and between attempts to reach a daemon that has gone.
const REFRESH: Duration = Duration::from_secs(1);
/// Longer than the daemon waits for the coordinator's status.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(5);
/// The newest events that can be scrolled to.
pub(super) const EVENTS_MAX: usize = 1000;

pub(super) enum Update {
    Key(Key),
    Resized,
    Quit,
    /// The state now, or why it is not known.
    Status(Result<Snapshot, String>),
    Addresses(Addresses),
    /// Replaces all events.
    History(VecDeque<StampedEvent>),
    Event(StampedEvent),
}

/// The threads end with the process.
pub(super) fn start(place: &NodePaths) -> io::Result<Receiver<Update>> {
    let (sender, updates) = channel();
    let signals =
        SigSet::from_iter([Signal::SIGWINCH, Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP]);
    // The threads inherit the mask.
    signals.thread_block()?;
    spawn(&sender, move |sender| {
        while signals.wait() == Ok(Signal::SIGWINCH) {
            let _ = sender.send(Update::Resized);
        }
        let _ = sender.send(Update::Quit);
    })?;
    // A terminal need not be the controlling one, as under `setsid`.
    let keyboard =
        termion::get_tty().or_else(|_| io::stdin().as_fd().try_clone_to_owned().map(File::from))?;
    spawn(&sender, move |sender| {
        for key in keyboard.keys().map_while(Result::ok) {
            let _ = sender.send(Update::Key(key));
        }
        let _ = sender.send(Update::Quit);
    })?;
    for ask in [send_status, follow_events] {
        let place = place.clone();
        spawn(&sender, move |sender| {
            loop {
                let _ = ask(&place, sender);
                std::thread::sleep(REFRESH);
            }
        })?;
    }
    Ok(updates)
}

fn spawn(
    sender: &Sender<Update>,
    work: impl FnOnce(&Sender<Update>) + Send + 'static,
) -> io::Result<()> {
    let sender = sender.clone();
    std::thread::Builder::new().spawn(move || work(&sender)).map(drop)
}

fn send_status(place: &NodePaths, sender: &Sender<Update>) -> Result<(), Failure> {
    let session = Session::open_with_timeout(place, DAEMON_TIMEOUT);
    let status = session.and_then(|mut session| {
        let snapshot = session.snapshot()?;
        let _ = sender.send(Update::Addresses(addresses(&mut session)));
        Ok(snapshot)
    });
    let _ = sender.send(Update::Status(status.map_err(|failure| failure.reason)));
    Ok(())
}

/// Returns when the daemon ends.
fn follow_events(place: &NodePaths, sender: &Sender<Update>) -> Result<(), Failure> {
    let (mut past, mut since) = (VecDeque::new(), None);
    for event in history(place, None, false)? {
        let event = event?;
        since = since.max(Some(event.number));
        past.push_back(event);
        if past.len() > EVENTS_MAX {
            past.pop_front();
        }
    }
    let _ = sender.send(Update::History(past));
    for event in history(place, since, true)? {
        let _ = sender.send(Update::Event(event?));
    }
    Ok(())
}
