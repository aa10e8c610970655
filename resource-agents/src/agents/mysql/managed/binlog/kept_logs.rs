//! Keeps the binary logs of data that a new copy replaces, until they would have expired.
//!
//! The other server's log begins at its own last copy. So a backup from before that can be rolled
//! forward only with these files. They are hard links in `.crm/logs` beside the binary log.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::{FileHeader, Log};
use crate::agents::mysql::managed::Server;
use crate::agents::mysql::managed::server_state::ServerState;
use crate::agents::mysql::managed::side_directory::{self, SideDirectory};

fn directory(side: &SideDirectory, log: &Log) -> io::Result<PathBuf> {
    let newest = log.newest(&side.datadir)?;
    Ok(newest.with_file_name(side_directory::NAME).join("logs"))
}

/// A log that cannot be kept prevents no copy, because the service needs its replica more.
pub(crate) fn keep(server: &Server<'_>, side: &SideDirectory) {
    let Some(log) = Log::remembered(server.call) else { return };
    let _ = side.work("keep the binary log", || {
        let directory = directory(side, &log)?;
        fs::create_dir_all(&directory)?;
        for file in log.files(&side.datadir)? {
            match link(&file, &directory) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                    server.call.channel.progress(format!("cannot keep {}: {error}", file.display()))
                }
                _ => {}
            }
        }
        Ok(())
    });
}

/// The new log uses the same names again, so each gets the time of its creation.
fn link(file: &Path, directory: &Path) -> io::Result<()> {
    let name = file.file_name().unwrap_or_default().display();
    fs::hard_link(file, directory.join(format!("{name}-{}", FileHeader::read(file)?.created)))
}

pub(crate) fn expire(side: &SideDirectory, state: &ServerState) {
    let (Some(log), Some(expiry)) = (state.log(), state.log_expiry()) else { return };
    let _ = side.work("remove expired logs", || {
        for file in fs::read_dir(directory(side, &log)?)?.flatten() {
            if file.metadata()?.modified()?.elapsed().is_ok_and(|age| age > expiry) {
                fs::remove_file(file.path())?;
            }
        }
        Ok(())
    });
}
