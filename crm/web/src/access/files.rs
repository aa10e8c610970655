//! Reads files and remembers their contents, so that a change can be noticed.
//!
//! Contents are compared rather than times, because renewals also swap links and keep old times.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

#[derive(Default, PartialEq, Eq)]
pub(super) struct Files(Vec<(PathBuf, Result<Vec<u8>, String>)>);

impl Files {
    /// The error names the file.
    pub(super) fn read(&mut self, path: &Path) -> Result<Vec<u8>, String> {
        let content = read(path);
        self.0.push((path.to_owned(), content.clone()));
        content
    }

    /// The same files as they are now.
    pub(super) fn read_again(&self) -> Files {
        Files(self.0.iter().map(|(path, _)| (path.clone(), read(path))).collect())
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    crm_text::read_bounded(path).map_err(|error| {
        let advice = match error.kind() {
            ErrorKind::PermissionDenied => {
                "; crm-web.service does not run as root, so give the file the group crm and mode \
                 0640, and let that group enter its directories"
            }
            _ => "",
        };
        format!("cannot read {}: {error}{advice}", path.display())
    })
}
