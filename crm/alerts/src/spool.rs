//! A file for each alert that waits for a recipient, so that a restart of the service loses none.
//!
//! The files lie beside the control socket and end with a reboot: another node has taken over by then.

use crate::Alert;
use crm_config::AlertSpec;
use crm_core::types::digest::digest;
use std::cell::Cell;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

#[derive(Debug)]
pub(crate) struct Spool {
    directory: PathBuf,
    /// Orders the files of this run of the service.
    count: Cell<u64>,
}

impl Spool {
    pub(crate) fn new(directory: PathBuf) -> Spool {
        Spool { directory, count: Cell::new(0) }
    }

    /// Returns the file, which is to be removed after the delivery. Without one the alert is sent too.
    pub(crate) fn keep(&self, recipient: &AlertSpec, alert: &Alert) -> Option<PathBuf> {
        let _ = std::fs::DirBuilder::new().mode(0o700).create(&self.directory);
        self.count.set(self.count.get() + 1);
        let file = self.directory.join(format!("{}{:012}", prefix(recipient), self.count.get()));
        std::fs::write(&file, serde_json::to_vec(alert).ok()?).ok().map(|()| file)
    }

    /// Removes the recipient's files, and returns the alerts in them.
    pub(crate) fn take(&self, recipient: &AlertSpec) -> Vec<Alert> {
        let prefix = prefix(recipient);
        let files = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(&prefix));
        let mut files: Vec<PathBuf> = files.map(|file| file.path()).collect();
        files.sort();
        let read = |file: PathBuf| {
            let bytes = std::fs::read(&file).ok()?;
            std::fs::remove_file(&file).ok()?;
            serde_json::from_slice(&bytes).ok()
        };
        files.into_iter().filter_map(read).collect()
    }
}

fn prefix(recipient: &AlertSpec) -> String {
    format!("{:032x}-", digest(format!("{recipient:?}").as_bytes()).0)
}
