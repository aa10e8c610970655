//! Names the programs of PostgreSQL that a node lacks, and the packages that have them.

use std::path::Path;

use crate::shared::child;

pub(super) struct Program {
    name: &'static str,
    /// The name of Debian's package, without the version.
    debian: &'static str,
    red_hat: &'static str,
}

const fn program(name: &'static str, debian: &'static str, red_hat: &'static str) -> Program {
    Program { name, debian, red_hat }
}

/// No server is run without these.
pub(super) const FOR_A_SERVER: [Program; 4] = [
    program("postgres", "postgresql", "postgresql-server"),
    program("psql", "postgresql-client", "postgresql"),
    program("pg_isready", "postgresql-client", "postgresql"),
    program("pg_controldata", "postgresql", "postgresql-server"),
];

/// A managed service needs these only for a failover or a copy, so a server runs without them.
pub(super) const FOR_A_SERVICE: [Program; 4] = [
    program("pg_waldump", "postgresql", "postgresql-contrib"),
    program("pg_rewind", "postgresql", "postgresql-server"),
    program("pg_basebackup", "postgresql-client", "postgresql-server"),
    program("pg_ctl", "postgresql", "postgresql-server"),
];

/// Says which of the programs the directory lacks, and what to install.
pub(super) fn missing(
    directory: &Path,
    programs: &[Program],
    version: Option<&str>,
) -> Option<String> {
    let is_missing = |program: &&Program| !child::is_executable(&directory.join(program.name));
    let missing = Vec::from_iter(programs.iter().filter(is_missing));
    let list = |word: &dyn Fn(&Program) -> String| {
        let mut words = Vec::from_iter(missing.iter().map(|program| word(program)));
        words.sort_unstable();
        words.dedup();
        words.join(", ")
    };
    if missing.is_empty() {
        return None;
    }

    let of_postgresql_org = directory.to_str().and_then(|it| it.strip_prefix("/usr/pgsql-"));
    let packages = match of_postgresql_org.and_then(|it| it.strip_suffix("/bin")) {
        Some(version) => format!("postgresql{version} and postgresql{version}-server"),
        None => {
            let suffix = version.map(|version| format!("-{version}")).unwrap_or_default();
            let debian = list(&|program| format!("{}{suffix}", program.debian));
            format!("{debian} on Debian, or {} on Red Hat", list(&|it| it.red_hat.to_owned()))
        }
    };
    let names = list(&|program| program.name.to_owned());
    Some(format!("{} lacks {names}; install {packages}", directory.display()))
}
