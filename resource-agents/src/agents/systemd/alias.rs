//! Resolves unit aliases (`mysql` for `mariadb`) from the unit files. An alias is a symlink that
//! `systemctl disable` removes, and units that crm manages must be disabled.

use std::fs;
use std::path::Path;

/// The unit directories, in order of precedence.
const DIRECTORIES: [&str; 4] =
    ["etc/systemd/system", "run/systemd/system", "usr/lib/systemd/system", "lib/systemd/system"];
const MAX_SIZE: u64 = 1024 * 1024;

/// The unit below `root` that declares `name` as an `Alias=`.
pub(super) fn owner(root: &Path, name: &str) -> Option<String> {
    DIRECTORIES.iter().find_map(|directory| {
        let mut files: Vec<_> = fs::read_dir(root.join(directory)).ok()?.flatten().collect();
        files.sort_by_key(fs::DirEntry::file_name);
        let owner = files.iter().find(|file| {
            let path = file.path();
            let is_short =
                path.metadata().is_ok_and(|meta| meta.is_file() && meta.len() < MAX_SIZE);
            is_short && fs::read_to_string(path).is_ok_and(|text| names(&text).any(|n| n == name))
        })?;
        owner.file_name().into_string().ok()
    })
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    let values = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix("Alias")?.trim_start().strip_prefix('='));
    values.flat_map(str::split_whitespace)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn a_disabled_unit_still_owns_its_aliases() {
        let root = TempDir::new();
        let units = root.join("lib/systemd/system");
        fs::create_dir_all(&units).expect("directory");
        let text = "[Service]\nExecStart=/x\n[Install]\nWantedBy=multi-user.target\nAlias=mysql.service mysqld.service\n";
        fs::write(units.join("mariadb.service"), text).expect("unit");
        fs::write(units.join("other.service"), "# Alias=mysql.service\n").expect("unit");
        let found = ["mysql.service", "mysqld.service", "other.service", "mysql"]
            .map(|name| owner(&root, name));
        let mariadb = Some("mariadb.service".to_owned());
        assert_eq!(found, [mariadb.clone(), mariadb, None, None]);
    }
}
