//! The texts of the revisions that the record lists, each in a file that is named after its digest.
//! A node fetches those that it has missed from the others.

use crate::event_sender::EventSender;
use crate::node_requests::message::{Message, Outgoing};
use crate::store::replace_file;
use crm_api::Reply;
use crm_collections::SortedSet;
use crm_core::types::digest::digest;
use crm_core::types::id::{Digest, NodeId};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// Replayed questions must not fill a link.
const ANSWER_EVERY: Duration = Duration::from_millis(200);

pub(crate) enum TextJob {
    /// The revisions that the record lists now, and the text in force.
    Keep(SortedSet<Digest>, Arc<str>),
    Read(Digest, oneshot::Sender<Reply>),
    /// A node asks for the revisions that it lacks.
    Send(NodeId, Vec<String>),
    Received(String),
}

pub(crate) struct RevisionTexts {
    directory: PathBuf,
    /// The listed revisions, by the names of their files.
    listed: SortedSet<String>,
    missing: SortedSet<String>,
    next_question: Instant,
    next_answer: Instant,
}

impl RevisionTexts {
    pub(crate) fn new(state: &Path) -> RevisionTexts {
        let (listed, missing, now) = (SortedSet::new(), SortedSet::new(), Instant::now());
        RevisionTexts {
            directory: state.join("configs"),
            listed,
            missing,
            next_question: now,
            next_answer: now,
        }
    }

    pub(crate) fn handle(
        &mut self,
        job: TextJob,
        to_loop: &EventSender<Outgoing>,
    ) -> io::Result<()> {
        match job {
            TextJob::Keep(digests, in_force) => {
                self.listed = digests.into_iter().map(file_name).collect();
                self.missing =
                    self.listed.iter().filter(|it| self.read(it).is_none()).cloned().collect();
                self.store(&in_force)?;
                for file in fs::read_dir(&self.directory)?.flatten() {
                    if !self.listed.contains(&*file.file_name().to_string_lossy()) {
                        fs::remove_file(file.path())?;
                    }
                }
            }
            TextJob::Read(digest, client) => {
                _ = client.send(Reply::RevisionText(self.read(&file_name(digest))))
            }
            TextJob::Send(node, names) if self.next_answer <= Instant::now() => {
                self.next_answer = Instant::now() + ANSWER_EVERY;
                let mut room = crm_config::TEXT_BYTES_MAX;
                for text in names
                    .iter()
                    .filter(|it| self.listed.contains(*it))
                    .filter_map(|it| self.read(it))
                {
                    room = room.saturating_sub(text.len());
                    to_loop
                        .send(Outgoing::Answer(node.clone(), Message::Revision { text }.payload()));
                    if room == 0 {
                        break;
                    }
                }
            }
            TextJob::Send(..) => {}
            TextJob::Received(text) => self.store(&text)?,
        }
        Ok(())
    }

    /// Asks the other nodes if that is due. Returns the time until the next question.
    pub(crate) fn ask_for_missing(&mut self, to_loop: &EventSender<Outgoing>) -> Duration {
        if self.missing.is_empty() {
            return Duration::MAX;
        }
        if self.next_question <= Instant::now() {
            self.next_question = Instant::now() + ASK_EVERY;
            let digests = self.missing.iter().cloned().collect();
            to_loop.send(Outgoing::RevisionsWanted(Message::RevisionsWanted { digests }.payload()));
        }
        ASK_EVERY
    }

    /// A text that cannot be written is not fetched again until the next edit.
    fn store(&mut self, text: &str) -> io::Result<()> {
        let name = file_name(digest(text.as_bytes()));
        if !self.missing.remove(&name) {
            return Ok(());
        }
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        replace_file(&self.directory.join(name), text.as_bytes(), 0o600)
    }

    /// A damaged file counts as missing.
    fn read(&self, name: &str) -> Option<String> {
        let text = fs::read_to_string(self.directory.join(name)).ok()?;
        (file_name(digest(text.as_bytes())) == name).then_some(text)
    }
}

fn file_name(digest: Digest) -> String {
    format!("{:032x}", digest.0)
}
