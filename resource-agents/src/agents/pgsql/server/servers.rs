//! Finds the servers that run on this data directory, whoever started them.

use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use crate::agents::pgsql::Instance;
use crate::contract::Failure;
use crate::contract::deadline::{Deadline, Pause};
use crate::shared::procfs::{self, Stat};
use crate::shared::tracked_processes::{Process, pids};
use crate::supervised::open_handles;
use crate::supervised::server_identity::{
    ExclusiveData, KnownPath, arguments_of, option, runs_one_of,
};

/// The processes that work in the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Found {
    Nobody,
    Server(Process),
    /// The server has ended, and processes that it had started have not.
    Left(Vec<i32>),
}

impl Instance {
    /// Every process of the server has the data directory as its working directory, even a process
    /// that has outlived the server. If the program was renamed, shared memory distinguishes these
    /// processes from a shell or a backup.
    pub(crate) fn served(&self) -> ExclusiveData<'_> {
        let datadir = KnownPath::new(&self.datadir);
        let worked_in = KnownPath::new(&self.datadir);
        // PostgreSQL runs only as the owner of its data directory.
        let owner = self.datadir.metadata().ok().map(|meta| meta.uid());
        ExclusiveData::new(self.datadir.display().to_string(), move |stat| {
            runs_one_of(stat, SERVERS)
                && !prints_a_setting(stat)
                && (datadir.is_cwd_of(stat)
                    || arguments_of(stat).is_some_and(|words| {
                        option(&words, &["-D", "--data-directory", "data_directory="])
                            .is_some_and(|path| datadir.is_named_by(stat, path.as_ref()))
                    }))
        })
        .or_else(move |stat| {
            owner.is_some()
                && procfs::effective_uid(stat.pid) == owner
                && worked_in.is_cwd_of(stat)
                && !open_handles::segments(stat).is_empty()
        })
        .signal_main_process_only()
    }
}

/// The children of a server that was killed end by themselves, a moment later.
///
/// # Errors
/// The processes cannot be listed, or there are several servers.
pub(crate) fn find(served: &ExclusiveData<'_>, deadline: Deadline) -> Result<Found, Failure> {
    let until = deadline.at_most(ORPHAN_GRACE);
    let mut pause = Pause::new();
    loop {
        let all = served.servers()?;
        if all.is_empty() {
            return Ok(Found::Nobody);
        }
        // The server's children replace their command lines with titles.
        let is_main =
            |it: &Process| Stat::of(it.pid).is_some_and(|stat| arguments_of(&stat).is_some());
        if all.iter().any(is_main) {
            return Ok(served.server()?.map_or(Found::Nobody, Found::Server));
        }
        if !pause.sleep(until) {
            return Ok(Found::Left(pids(&all)));
        }
    }
}

pub(crate) fn left(pids: &[i32]) -> Failure {
    let left = procfs::describe_all(pids);
    Failure::generic(format!("its server has ended and has left {left} behind; stop it first"))
}

/// `pg_upgrade` starts its servers with `-b`, and relies on being their only client.
pub(crate) fn is_being_upgraded(server: i32) -> bool {
    let words = Stat::of(server).and_then(|stat| arguments_of(&stat));
    words.is_some_and(|words| words.iter().any(|word| word == "-b"))
}

/// `postgres -C NAME` only prints a setting. `pg_ctl` and this agent run it beside the server.
fn prints_a_setting(stat: &Stat) -> bool {
    arguments_of(stat).is_some_and(|words| words.iter().any(|word| word == "-C"))
}

/// The older name is a link, or a copy of the program.
const SERVERS: [&str; 2] = ["postgres", "postmaster"];
const ORPHAN_GRACE: Duration = Duration::from_secs(1);
