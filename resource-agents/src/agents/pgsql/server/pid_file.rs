//! `postmaster.pid`: the port and socket of a server. Its pid proves nothing: the file survives a crash, and the
//! kernel reuses pids.

use std::path::{Path, PathBuf};

use crate::agents::pgsql::Instance;
use crate::contract::Failure;
use crate::supervised::untrusted_paths;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PidFile {
    pub(crate) pid: i32,
    pub(crate) port: u16,
    /// `None`: it listens on no socket of the file system.
    pub(crate) socket: Option<PathBuf>,
    /// The state as the server writes it: `starting`, `ready`, `standby` or `stopping`.
    pub(crate) state: String,
}

impl PidFile {
    /// `None`: the file is missing or incomplete.
    pub(crate) fn read(instance: &Instance) -> Result<Option<PidFile>, Failure> {
        let path = instance.datadir.join("postmaster.pid");
        match untrusted_paths::read(&path, LONGEST, Some(&instance.owner()?.credentials)) {
            Ok(bytes) => Ok(PidFile::parse(&String::from_utf8_lossy(&bytes))),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Failure::system(format!("cannot read {}", path.display()), &error)),
        }
    }

    fn parse(text: &str) -> Option<PidFile> {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        let line = |number: usize| lines.get(number - 1).copied();
        let port = line(4)?.parse().ok()?;
        let directory = line(5)?;
        let socket = directory
            .starts_with('/')
            .then(|| Path::new(directory).join(format!(".s.PGSQL.{port}")));
        Some(PidFile {
            // A server in single-user mode writes a negative pid.
            pid: line(1)?.parse().ok().filter(|pid| *pid > 1)?,
            port,
            socket,
            state: line(8).unwrap_or_default().to_owned(),
        })
    }
}

const LONGEST: u64 = 4096;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_file_says_where_it_listens() {
        let text =
            "42\n/srv/pg\n1766430000\n5433\n/var/run/postgresql\nlocalhost\n  1 2\nready   \n";
        let found = PidFile::parse(text).expect("whole");
        assert_eq!((found.pid, found.port, found.state.as_str()), (42, 5433, "ready"));
        assert_eq!(found.socket.as_deref(), Some(Path::new("/var/run/postgresql/.s.PGSQL.5433")));
        let silent = PidFile::parse("42\n/srv/pg\n1\n5433\n\n*\n").expect("no socket");
        assert_eq!((silent.socket, silent.state.as_str()), (None, ""));
        for text in
            ["", "42\n", "x\n/srv/pg\n1\n5433\n/run\n", "-3\n/a\n1\n2\n/run\n", "1\n2\n3\n4\n5\n"]
        {
            assert_eq!(PidFile::parse(text), None, "{text}");
        }
    }
}
