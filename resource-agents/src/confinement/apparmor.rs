//! Asks the kernel whether AppArmor would keep a database server from its files.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

const APPARMOR: &str = "/sys/kernel/security/apparmor";
/// In a query, this byte says that a path follows.
const FILE_CLASS: char = '\x02';
const MAY_WRITE: u32 = 2;
const MAY_READ: u32 = 4;

/// A profile that the kernel enforces. The paths that it is asked about need not exist.
#[derive(Debug)]
pub struct Profile {
    name: String,
}

impl Profile {
    /// The profile that confines this program, if any.
    #[must_use]
    pub fn of(program: &Path) -> Option<Profile> {
        let program = fs::canonicalize(program).ok()?;
        let profiles = fs::read_to_string(format!("{APPARMOR}/profiles")).ok()?;
        let mut enforced = profiles.lines().filter_map(|line| line.strip_suffix(" (enforce)"));
        enforced.find(|name| program.ends_with(name)).map(|name| Profile { name: name.to_owned() })
    }

    /// The cause and the remedy, if the server may not write its data or read its option file.
    #[must_use]
    pub fn denial(&self, datadir: &Path, option_file: Option<&Path>) -> Option<String> {
        let (mut paths, mut rules) = (Vec::new(), Vec::new());
        if self.forbids_data_in(datadir) {
            paths.push(resolved(datadir).display().to_string());
            rules.push(rule_for_directory(datadir));
        }
        if let Some(file) = option_file.map(resolved).filter(|it| self.forbids(it, MAY_READ)) {
            paths.push(file.display().to_string());
            rules.push(format!("{} r,", file.display()));
        }
        (!paths.is_empty()).then(|| self.describe(&paths.join(" and "), &rules.join(" ")))
    }

    /// The same for a new volume. The remedy allows all of it, because it may also get an option
    /// file.
    #[must_use]
    pub fn denial_on_volume(&self, datadir: &Path, mount: &Path) -> Option<String> {
        let path = datadir.display().to_string();
        self.forbids_data_in(datadir).then(|| self.describe(&path, &rule_for_directory(mount)))
    }

    fn describe(&self, paths: &str, rules: &str) -> String {
        let file = self.name.trim_start_matches('/').replace('/', ".");
        format!(
            "AppArmor forbids {paths}; add `{rules}` to /etc/apparmor.d/local/{file}, and run \
             `systemctl reload apparmor`"
        )
    }

    fn forbids_data_in(&self, directory: &Path) -> bool {
        self.forbids(&resolved(directory).join("table/file"), MAY_WRITE)
    }

    fn forbids(&self, path: &Path, permission: u32) -> bool {
        self.permissions(path).is_some_and(|allowed| allowed & permission == 0)
    }

    /// The kernel answers on the descriptor to which the question was written.
    fn permissions(&self, path: &Path) -> Option<u32> {
        let question = format!("label\0{}\0{FILE_CLASS}{}", self.name, path.display());
        let access = format!("{APPARMOR}/.access");
        let mut file = File::options().read(true).write(true).open(access).ok()?;
        file.write_all(question.as_bytes()).ok()?;

        let mut answer = String::new();
        file.read_to_string(&mut answer).ok()?;
        let allowed = answer.lines().find_map(|line| line.strip_prefix("allow 0x"))?;
        u32::from_str_radix(allowed, 16).ok()
    }
}

fn rule_for_directory(directory: &Path) -> String {
    format!("{}/{{,**}} rwk,", resolved(directory).display())
}

/// AppArmor judges a path after symbolic links have been followed.
fn resolved(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.components().collect())
}
