//! Finds out whether AppArmor would make `--init` fail, before any disk is overwritten.

use crate::args::CreateVolume;
use crm_agents::confinement::apparmor::Profile;
use crm_linux::child::find_tool;
use std::path::Path;

/// The programs that create a database by running the server.
const INSTALLERS: [&str; 4] = ["mariadb-install-db", "mysql_install_db", "mariadbd", "mysqld"];

/// The cause and the remedy, if `--init` creates a database where its server may not write.
pub(super) fn apparmor_denial(args: &CreateVolume) -> Option<String> {
    let mount = Path::new(args.mount.as_ref()?);
    let datadir = data_directory(args.init.as_ref()?).filter(|it| it.starts_with(mount))?;
    let server = ["mariadbd", "mysqld"].into_iter().find_map(find_tool)?;
    let denial = Profile::of(&server)?.denial_on_volume(datadir, mount)?;
    Some(format!("--init would fail: {denial}, on both nodes"))
}

/// The `--datadir` that a shell command gives to one of the installers.
fn data_directory(command: &str) -> Option<&Path> {
    let is_separator = |it: char| it.is_whitespace() || "=;&|'\"".contains(it);
    let is_installer = |word: &str| INSTALLERS.iter().any(|it| Path::new(word).ends_with(it));

    let words = command.split(is_separator).filter(|word| !word.is_empty());
    let arguments = words.skip_while(|word| !is_installer(word));
    arguments.skip_while(|word| *word != "--datadir").nth(1).map(Path::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_runs_the_server_is_checked() {
        for (command, expected) in [
            ("mariadb-install-db --user=mysql --datadir=/data/mysql; true", Some("/data/mysql")),
            ("/usr/sbin/mysqld --initialize --datadir '/data/db'", Some("/data/db")),
            ("mariadb-backup --copy-back --datadir=/data/mysql", None),
            ("cp -a /var/lib/mysql /data", None),
            ("mariadb-install-db", None),
        ] {
            assert_eq!(data_directory(command), expected.map(Path::new), "{command}");
        }
    }
}
