//! Reads the files of secrets, so that their values can be masked.
//!
//! A file may be on a volume that is mounted later, and may be replaced at any time. The files are
//! therefore read when a program has printed something. A volume can hang, so a thread reads them.

use super::Masking;
use crm_config::SecretFile;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The files of other programs are read at most this often, because there may be hundreds.
const ALL_FILES_INTERVAL: Duration = Duration::from_secs(1);
const STACK_BYTES: usize = 256 * 1024;

/// When all files were last read. Its lock makes a caller wait for a reading that is under way.
pub(super) type LastReading = tokio::sync::Mutex<Option<Instant>>;

impl Masking {
    /// Learns the present values in `files` and in the files of the configuration. After `limit`,
    /// the caller goes on with the values that are known.
    pub(crate) async fn read_files(&self, mut files: Vec<SecretFile>, limit: Duration) {
        let read = async {
            let mut last_reading = self.last_reading.lock().await;
            let is_due = last_reading.is_none_or(|at| at.elapsed() >= ALL_FILES_INTERVAL);
            if is_due {
                files.extend_from_slice(&self.current().files);
            }
            if files.is_empty() {
                return;
            }
            let (masking, (done, is_done)) = (self.clone(), oneshot::channel());
            let thread = std::thread::Builder::new().name("crmd-secrets".to_owned());
            let _ = crate::realtime::spawn(thread.stack_size(STACK_BYTES), move || {
                files.iter().for_each(|file| masking.read_file(file));
                let _ = done.send(());
            });
            if is_done.await.is_ok() && is_due {
                *last_reading = Some(Instant::now());
            }
        };
        let _ = tokio::time::timeout(limit, read).await;
    }

    /// Skips a file on which another thread hangs, so that it delays a caller only once.
    fn read_file(&self, file: &SecretFile) {
        if !self.state().open_files.insert(file.path.clone()) {
            return;
        }
        // The program that needs the file reports if it is unreadable.
        let text = crm_agents::agents::read_configured_file(&file.path, file.user.as_deref());
        let secrets = file.secrets(&text.unwrap_or_default());
        let mut state = self.state();
        state.open_files.remove(&file.path);
        state.learn(secrets);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[tokio::test]
    async fn a_file_is_read_once_it_exists_and_its_old_values_stay_masked() {
        let directory = TempDir::new();
        let path = directory.path().join("password");
        let own = [("password_file".to_owned(), path.display().to_string())].into();
        let masking = Masking::default();
        let shown = async || {
            masking.read_files(SecretFile::among(&own), Duration::from_secs(60)).await;
            masking.current().known.redact("swordfish tiger")
        };
        assert_eq!(shown().await, "swordfish tiger");
        for (password, expected) in [("swordfish", "*** tiger"), ("tiger", "*** ***")] {
            std::fs::write(&path, password).expect("written");
            assert_eq!(shown().await, expected);
        }
        // The broad rule's values are saved, and sent to other nodes.
        assert!(masking.current().broad.is_empty() && masking.state().remembered.is_empty());
    }
}
