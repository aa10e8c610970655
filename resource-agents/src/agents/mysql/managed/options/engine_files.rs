//! The files of InnoDB and Aria that the server's options put outside the data directory. A copy
//! has them all in one directory.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use super::server_options::ServerOptions;

/// The beginning of a file's name, and the option for its directory.
const DIRECTORY_OPTIONS: [(&str, &str); 4] = [
    ("ib_logfile", "innodb_log_group_home_dir"),
    ("undo0", "innodb_undo_directory"),
    ("undo1", "innodb_undo_directory"),
    ("aria_log", "aria_log_dir_path"),
];

/// Each entry is a directory, joined with the beginning of the names that belong there.
pub(crate) struct EngineFiles(Vec<PathBuf>);

impl EngineFiles {
    pub(crate) fn new(datadir: &Path, options: &ServerOptions) -> EngineFiles {
        let directory = |option: &str| datadir.join(options.value(option).unwrap_or_default());
        let tablespace = options.value("innodb_data_file_path").unwrap_or("ibdata1").split(';');
        let tablespace = tablespace.filter_map(|file| file.split(':').next());
        let places = tablespace
            .map(|file| directory("innodb_data_home_dir").join(file))
            .chain(DIRECTORY_OPTIONS.map(|(name, option)| directory(option).join(name)));

        let own = fs::canonicalize(datadir).ok();
        let is_outside = |place: &PathBuf| {
            place.parent().is_some_and(|it| it != datadir && fs::canonicalize(it).ok() != own)
        };
        EngineFiles(places.filter(is_outside).collect())
    }

    pub(crate) fn directories(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().filter_map(|place| place.parent())
    }

    /// `None` for a file that belongs in the data directory.
    pub(crate) fn place_of(&self, name: &OsStr) -> Option<PathBuf> {
        let begins = |it: &OsStr| name.as_encoded_bytes().starts_with(it.as_encoded_bytes());
        let place = self.0.iter().find(|place| place.file_name().is_some_and(begins))?;
        Some(place.with_file_name(name))
    }

    /// Those that exist now.
    pub(crate) fn list(&self) -> Vec<PathBuf> {
        let entries = self.directories().flat_map(fs::read_dir).flatten().flatten();
        let files = entries.filter_map(|it| self.place_of(&it.file_name()));
        let mut files = Vec::from_iter(files.filter(|file| file.is_file()));
        files.sort();
        files.dedup();
        files
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_goes_where_the_options_put_it() {
        let place = |options: &str, name: &str| {
            let files = EngineFiles::new(Path::new("/"), &ServerOptions::parse(options.split(' ')));
            files.place_of(name.as_ref()).map(|it| it.display().to_string())
        };
        let absolute = "--innodb-data-home-dir= --innodb-data-file-path=one:1G;/b/two:1G";
        for (options, name, expected) in [
            ("", "ibdata1", None),
            ("--innodb-undo-directory=./", "undo001", None),
            ("--innodb-undo-directory=/a", "undo127", Some("/a/undo127")),
            ("--innodb-undo-directory=/a", "undone", None),
            ("--innodb-data-home-dir=/a/", "ibdata1", Some("/a/ibdata1")),
            ("--aria-log-dir-path=a", "aria_log_control", Some("/a/aria_log_control")),
            (absolute, "one", None),
            (absolute, "two", Some("/b/two")),
        ] {
            assert_eq!(place(options, name).as_deref(), expected, "{options}");
        }
    }
}
