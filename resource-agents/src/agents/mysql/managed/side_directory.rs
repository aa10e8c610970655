//! The agent's files in the data directory, so that a backup or a snapshot of the data includes them.
//!
//! New copies are made in `.crm`, because the data directory is often a mount point. The notes are
//! plain files beside it: a server that we did not start would take a directory for a database.

use std::io;
use std::path::{Path, PathBuf};

use crm_linux::durable::replace_file;

use super::binlog::gtids::Gtids;
use super::history::Promotion;
use crate::agents::mysql::Instance;
use crate::contract::{Failure, Outcome};
use crate::replicated::as_owner;
use crate::shared::syscall::Credentials;
use crate::supervised::untrusted_paths;
use crate::supervised::user::User;

pub(super) const NAME: &str = ".crm";
/// The promotion that this copy follows.
pub(super) const FOLLOWS: &str = "crm-primary";
/// The own GTIDs that were checked, and the promotion that the copy followed at that time.
const CHECKED: &str = "crm-checked";
const RENEWED: &str = "crm-renewed";
const MAX_BYTES: u64 = 16 << 20;

pub(crate) struct SideDirectory {
    pub(super) datadir: PathBuf,
    pub(super) owner: Credentials,
}

impl SideDirectory {
    pub(super) fn of(instance: &Instance) -> Result<SideDirectory, Failure> {
        let owner = User::find(&instance.user)?.credentials;
        Ok(SideDirectory { datadir: instance.datadir.clone(), owner })
    }

    pub(super) fn join(&self, name: &str) -> PathBuf {
        self.datadir.join(NAME).join(name)
    }

    /// `what` completes "cannot …".
    pub(super) fn work<T>(
        &self,
        what: &str,
        work: impl FnOnce() -> io::Result<T>,
    ) -> Result<T, Failure> {
        as_owner(&self.owner, work).map_err(|error| {
            Failure::system(format!("cannot {what} in {}", self.datadir.display()), &error)
        })
    }

    /// A relative path begins at the data directory.
    pub(super) fn load(&self, file: impl AsRef<Path>) -> Option<String> {
        let bytes = untrusted_paths::read(&self.datadir.join(file), MAX_BYTES, Some(&self.owner));
        String::from_utf8(bytes.ok()?).ok().filter(|it| !it.is_empty())
    }

    /// Replaces a file, so that a power cut leaves the old or the new text.
    pub(super) fn store(&self, file: impl AsRef<Path>, text: &str) -> Outcome {
        let path = self.datadir.join(file);
        self.work("write a note", || replace_file(&path, text.as_bytes(), 0o666))
    }

    /// The promotion that this copy follows, and its own GTIDs that need no further check.
    pub(super) fn followed(&self) -> (Option<Promotion>, Option<Gtids>) {
        let (follows, checked) = (self.load(FOLLOWS), self.load(CHECKED).unwrap_or_default());
        // The second file counts only for the promotion that it names.
        let checked = checked.split_once('\n').filter(|(_, at)| Some(*at) == follows.as_deref());
        let checked = checked.map(|(gtids, _)| Gtids::parse(gtids));
        (follows.map(Promotion), checked)
    }

    pub(super) fn note_followed(&self, promotion: &Promotion, checked: Option<&Gtids>) -> Outcome {
        let (follows, known) = self.followed();
        let is_same = follows.as_ref() == Some(promotion);
        if let Some(checked) = checked.filter(|it| !is_same || known.as_ref() != Some(it)) {
            self.store(CHECKED, &format!("{checked}\n{}", promotion.0))?;
        }
        if is_same { Ok(()) } else { self.store(FOLLOWS, &promotion.0) }
    }

    /// The last request for a new copy that was carried out.
    pub(super) fn renewed(&self) -> Option<String> {
        self.load(RENEWED)
    }

    pub(super) fn note_renewed(&self, request: &str) -> Outcome {
        self.store(RENEWED, request)
    }
}
