//! Small files that one call of an agent leaves for the next, in `CRM_STATE_DIR`.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::contract::Context;
use crate::shared::procfs;

/// The path of this resource's file with the given extension. Creates the directory if necessary.
pub(crate) fn path(context: &Context, ending: &str) -> io::Result<PathBuf> {
    procfs::retry_on_shortage(|| {
        DirBuilder::new().recursive(true).mode(0o700).create(&context.state_dir)
    })?;
    Ok(context.state_dir.join(format!("{}.{ending}", context.instance)))
}

/// Replaces the file atomically.
pub(crate) fn store(path: &Path, text: &str) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    let fresh = path.with_file_name(name);
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let written = procfs::retry_on_shortage(|| options.open(&fresh))
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .and_then(|()| fs::rename(&fresh, path));
    if written.is_err() {
        let _ = fs::remove_file(&fresh);
    }
    written
}

/// The text of the file; `None` if there is none.
pub(crate) fn load(path: &Path) -> io::Result<Option<String>> {
    match procfs::retry_on_shortage(|| fs::read_to_string(path)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Removes the file. A missing file is not an error.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_linux::testing::waits_for_a_descriptor;
    use crm_test_support::TempDir;

    /// Running out of descriptors must not look like a resource that was never started.
    #[test]
    fn i1_without_a_free_descriptor_files_are_waited_for() {
        let directory = TempDir::new();
        let path = directory.join("state");
        let own = path.clone();
        let read = waits_for_a_descriptor(move || load(&own));
        assert_eq!(read.expect("no file"), None);
        let own = path.clone();
        waits_for_a_descriptor(move || store(&own, "text")).expect("stored");
        assert_eq!(load(&path).expect("reads").as_deref(), Some("text"));
        remove(&path).expect("removed");
    }
}
