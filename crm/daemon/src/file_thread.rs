//! The thread that reads `cluster.yaml` and the key files, and writes the history and other small
//! files. A slow disk must not delay heartbeats.

use crate::config::config_watch::ConfigWatch;
use crate::config::revision_texts::{RevisionTexts, TextJob};
use crate::config::revisions::Revisions;
use crate::config::unapplied_config::{ConfigFile, FileState};
use crate::event_sender::EventSender;
use crate::history::{History, HistoryPayload, HistoryWriter, Reading, keep_renewing};
use crate::keys::KeyFile;
use crate::masking::Masking;
use crate::node_requests::message::Outgoing;
use crate::options::Options;
use crate::store::peer_versions;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::packet::KeyChange;
use crm_core::data::status::event::{Event, EventData};
use crm_core::types::id::NodeId;
use crm_wire::AuthKeys;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Used only where inotify cannot report changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Between two attempts to rewrite `cluster.yaml`.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Enough to parse the most deeply nested configuration that is allowed.
const STACK_BYTES: usize = 2 * 1024 * 1024;

/// A request to the thread.
enum FileJob {
    /// This configuration is now in force.
    InForce(Arc<str>),
    /// A record with another configuration has been applied.
    Revisions(Revisions),
    RevisionTexts(TextJob),
    /// The protocol versions of the other nodes.
    Versions(SortedMap<NodeId, u8>),
    /// A key rotation step requested by that node.
    Keys(NodeId, KeyChange),
    /// An event of this node, for the history.
    Event(Reading, Event),
    /// A history message from another node.
    History(NodeId, Vec<u8>),
    /// A file may have changed.
    Edited,
    /// A client wants to read the history; reply once all earlier events are written.
    Flush(oneshot::Sender<()>),
}

/// A message from the thread to the event loop.
#[derive(Debug)]
pub(crate) enum FileEvent {
    Input(Input),
    Event(Event),
    /// The key file has changed and is valid.
    Keys(Box<AuthKeys>),
    /// The key file has changed and is unusable for this reason.
    KeysRefused(String),
    /// A history message to send to other nodes.
    History(HistoryPayload),
    /// A message about earlier configurations to send to other nodes.
    Revisions(Outgoing),
}

impl From<Event> for FileEvent {
    fn from(event: Event) -> FileEvent {
        FileEvent::Event(event)
    }
}

impl From<Outgoing> for FileEvent {
    fn from(message: Outgoing) -> FileEvent {
        FileEvent::Revisions(message)
    }
}

/// The handle for sending jobs to the thread.
#[derive(Clone, Debug)]
pub(crate) struct FileThread(Sender<FileJob>);

impl FileThread {
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn watch(
        config_file: ConfigFile,
        keys: KeyFile,
        options: &Options,
        (me, history): (NodeId, History),
        masking: Masking,
        to_loop: EventSender<FileEvent>,
    ) -> io::Result<FileThread> {
        let (sender, receiver) = channel();
        let (state, edited) = (options.state.clone(), sender.clone());
        let files = vec![options.cluster_file(), options.authkeys(), options.witness_keys()];
        let config_watch = ConfigWatch::open(files, move || drop(edited.send(FileJob::Edited)))
            .inspect_err(|error| {
                crate::log::debug(format_args!("the configuration is polled: {error}"))
            })
            .ok();
        std::thread::Builder::new().name("crmd-files".to_owned()).stack_size(STACK_BYTES).spawn(
            move || {
                crate::realtime::set_thread_priority();
                let mut thread = Worker {
                    config_file,
                    keys,
                    config_watch,
                    texts: RevisionTexts::new(&state),
                    state,
                    history: HistoryWriter::open(me.clone(), history.clone(), masking.clone()),
                    masking,
                    to_nodes: to_loop.narrow(),
                    to_loop,
                };
                // Start renewing only now, after the writer has read the previous daemon's last
                // sign of life.
                if let Err(error) = keep_renewing(history, &me) {
                    thread.warn_if_unwritten(Err(format!("no sign of life is kept: {error}")));
                }
                thread.work(&receiver);
            },
        )?;
        Ok(FileThread(sender))
    }

    pub(crate) fn in_force(&self, text: &Arc<str>) {
        // The thread runs as long as the daemon, so sending cannot fail.
        let _ = self.0.send(FileJob::InForce(text.clone()));
    }

    pub(crate) fn revisions(&self, revisions: &Revisions) {
        let _ = self.0.send(FileJob::Revisions(revisions.clone()));
    }

    pub(crate) fn revision_job(&self, job: TextJob) {
        let _ = self.0.send(FileJob::RevisionTexts(job));
    }

    pub(crate) fn change_keys(&self, from: NodeId, change: KeyChange) {
        let _ = self.0.send(FileJob::Keys(from, change));
    }

    pub(crate) fn append_event(&self, at: Reading, event: Event) {
        let _ = self.0.send(FileJob::Event(at, event));
    }

    /// Resolves once all events sent so far are in the history.
    pub(crate) fn flushed(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let _ = self.0.send(FileJob::Flush(sender));
        receiver
    }

    pub(crate) fn history_received(&self, from: NodeId, payload: Vec<u8>) {
        let _ = self.0.send(FileJob::History(from, payload));
    }

    pub(crate) fn versions(&self, shown: &SortedMap<NodeId, u8>) {
        let _ = self.0.send(FileJob::Versions(shown.clone()));
    }
}

/// The state owned by the thread.
struct Worker {
    config_file: ConfigFile,
    keys: KeyFile,
    config_watch: Option<ConfigWatch>,
    state: PathBuf,
    texts: RevisionTexts,
    history: HistoryWriter,
    masking: Masking,
    to_nodes: EventSender<Outgoing>,
    to_loop: EventSender<FileEvent>,
}

impl Worker {
    fn work(&mut self, receiver: &Receiver<FileJob>) {
        let (mut pause, mut retried) = (POLL_INTERVAL, Instant::now());
        loop {
            match receiver.recv_timeout(pause) {
                Ok(job) => self.handle(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            // Drain the queue first, so that events that arrived together share one message.
            while let Ok(job) = receiver.try_recv() {
                self.handle(job);
            }
            // A failure was reported when the configuration came into force.
            let _ = self.masking.save(&self.state);
            self.send_history();
            if self.config_file.has_failed() && retried.elapsed() >= RETRY_INTERVAL {
                self.config_file.retry();
                retried = Instant::now();
            }
            // Set the watch before reading the files, or a change in between would be missed.
            let watched = self.config_watch.as_ref().is_some_and(ConfigWatch::watch);
            self.check_files();
            // inotify misses changes on a network file system, so still poll at each summary.
            pause = if watched { self.history.until_due() } else { POLL_INTERVAL };
            pause = pause.min(self.texts.ask_for_missing(&self.to_nodes));
            if self.config_file.has_failed() {
                pause = pause.min(RETRY_INTERVAL);
            }
        }
    }

    fn send_history(&mut self) {
        if let Some(payload) = self.history.next_announcement() {
            self.to_loop.send(FileEvent::History(payload));
        }
    }

    fn handle(&mut self, job: FileJob) {
        match job {
            FileJob::Versions(shown) => {
                if let Err(error) = peer_versions::save(&self.state, &shown) {
                    self.to_loop.event(EventData::VersionsNotSaved { error: error.to_string() });
                }
            }
            FileJob::Revisions(revisions) => {
                if let Err(error) = revisions.save(&self.state) {
                    let message =
                        format!("the configuration cannot be saved for a rollback: {error}");
                    self.to_loop.event(EventData::ConfigNotSaved { message });
                }
            }
            FileJob::RevisionTexts(job) => {
                if let Err(error) = self.texts.handle(job, &self.to_nodes) {
                    let message =
                        format!("the history of the configuration cannot be saved: {error}");
                    self.to_loop.event(EventData::ConfigNotSaved { message });
                }
            }
            FileJob::InForce(text) => {
                if let Err(error) = self.masking.save(&self.state) {
                    let message =
                        format!("the values to mask in the history cannot be saved: {error}");
                    self.to_loop.event(EventData::ConfigNotSaved { message });
                }
                let has_alerts = text.contains("alerts") && !crm_config::alerts(&text).is_empty();
                self.history.set_alerts_configured(has_alerts);
                if let Err(problem) = self.config_file.in_force(&text) {
                    self.to_loop.event(EventData::ConfigNotSaved { message: problem });
                }
            }
            FileJob::Event(at, event) => {
                let written = self.history.append_event(at, event);
                self.warn_if_unwritten(written);
            }
            FileJob::Edited => {}
            FileJob::Flush(done) => {
                self.send_history();
                // The client may have disconnected.
                let _ = done.send(());
            }
            FileJob::History(from, payload) => {
                let (answer, written) = self.history.receive(&from, &payload);
                self.warn_if_unwritten(written);
                for event in self.history.take_events() {
                    self.to_loop.event(event);
                }
                if let Some(answer) = answer {
                    self.to_loop.send(FileEvent::History(answer));
                }
            }
            FileJob::Keys(from, change) => {
                if let Err(problem) = self.keys.change(&change) {
                    self.to_loop.event(EventData::KeyRotationFailed { from, error: problem });
                }
                // Read the file at once: the request repeats until the new keys are in use.
                self.check_files();
            }
        }
    }

    fn warn_if_unwritten(&self, written: Result<(), String>) {
        if let Err(problem) = written {
            self.to_loop.event(EventData::HistoryNotSaved { message: problem });
        }
    }

    /// Checks `cluster.yaml` and the key files for changes.
    fn check_files(&mut self) {
        if let Some(FileState { digest, is_outdated }) = self.config_file.changed() {
            self.to_loop.send(FileEvent::Input(Input::DraftSeen { digest, is_outdated }));
        }
        match self.keys.changed() {
            None => {}
            Some(Ok((keys, problem))) => {
                self.to_loop.send(FileEvent::Keys(Box::new(keys)));
                if let Some(problem) = problem {
                    self.to_loop.event(EventData::KeysRefused { message: problem });
                }
            }
            Some(Err(problem)) => self.to_loop.send(FileEvent::KeysRefused(problem)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_configuration_is_read_on_the_stack_of_this_thread() {
        let deep =
            |levels: usize| format!("cluster: {}x{}\n", "[".repeat(levels), "]".repeat(levels));
        let group = "cluster: x\nnodes: {a: {links: [10.0.0.1]}}\nfencing: none\ngroups: {g: {resources: [process: {command: x, timeouts: {stop: 3s}}]}}\n";
        let texts = [deep(crm_config::DEPTH_MAX - 1), deep(10_000), group.to_owned()];
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let read = move || texts.map(|text| crm_config::parse(&text).is_ok());
        let read = thread.spawn(read).expect("a thread").join().expect("it ends");
        assert_eq!(read, [false, false, true]);
    }
}
