//! Checks that the data directory exists, is on the right filesystem, and contains a database.

use crate::supervised::user::User;
use crm_linux::syscall;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat};
use std::fs;
use std::path::Path;

use super::Instance;
use crate::agents::filesystem::check_on_mount;
use crate::contract::{Failure, Outcome};

/// In an empty directory the server would create a new database, which the next takeover would
/// lose.
pub(super) fn check(instance: &Instance) -> Outcome {
    let datadir = &instance.datadir;
    if let Some(mount) = &instance.mount {
        check_on_mount(mount, datadir)?;
    }
    match fs::metadata(datadir) {
        Ok(meta) if meta.is_dir() => {}
        Ok(_) => {
            return Err(Failure::installed(format!(
                "the data directory {} is not a directory",
                datadir.display()
            )));
        }
        Err(error) => {
            return Err(Failure::installed(format!(
                "expected the data directory {}: {error}; is its filesystem mounted before this?",
                datadir.display()
            )));
        }
    }
    if !holds_a_database(datadir) {
        return Err(Failure::installed(format!(
            "expected a database in {}, found none of {}; mount the right filesystem, or create the \
             database once by hand (mariadb-install-db): this agent never does",
            datadir.display(),
            SYSTEM_TABLES.join(", ")
        )));
    }
    Ok(())
}

/// The server must be able to write to its system tables.
pub(super) fn check_access(instance: &Instance) -> Outcome {
    let user = User::find(&instance.user)?;
    let tables = instance.datadir.join(SYSTEM_TABLES[0]);
    let access = || faccessat(AT_FDCWD, &tables, AccessFlags::W_OK, AtFlags::AT_EACCESS);
    match syscall::with_rights_of(&user.credentials, access) {
        Ok(Err(Errno::EACCES)) => Err(Failure::configured(format!(
            "the user {} may not write to {}; correct `user`",
            user.name,
            tables.display()
        ))),
        _ => Ok(()),
    }
}

pub(super) fn holds_a_database(datadir: &Path) -> bool {
    SYSTEM_TABLES.iter().any(|sign| datadir.join(sign).exists())
}

/// The system tables of MariaDB and MySQL 5, and those of MySQL 8.
const SYSTEM_TABLES: [&str; 2] = ["mysql", "mysql.ibd"];
