//! Where the server's messages go. They have to outlast the machine, because they explain a crash.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use super::Server;
use super::options::server_options::ServerOptions;
use super::side_directory::SideDirectory;
use crate::supervised::output;

/// The first that the server's user can write is used. The package's `logrotate` would rename a
/// `*.log` in its directory, which the server does not open again.
fn own_files(server: &Server<'_>, side: &SideDirectory) -> [PathBuf; 2] {
    let name = format!("crm-{}.err", server.call.context.group);
    [Path::new("/var/log/mysql").join(name), side.join("server.log")]
}

/// The server logs why it exits, so a failed start has to read this file. `None` stands for the
/// file in the state directory.
pub(super) fn choose(
    server: &Server<'_>,
    side: &SideDirectory,
    options: &ServerOptions,
) -> Option<PathBuf> {
    let can_write = |path: &PathBuf| {
        let create = || {
            let _ = path.parent().map(fs::create_dir);
            File::options().create(true).append(true).mode(0o640).open(path)
        };
        side.work("create the server's log", create).is_ok()
    };
    let configured = options.value("log_error").map(PathBuf::from).filter(|it| it.is_absolute());
    configured.or_else(|| own_files(server, side).into_iter().find(can_write))
}

pub(super) fn rotate_if_long(server: &Server<'_>, side: &SideDirectory) {
    for file in own_files(server, side) {
        let _ = side.work("rotate the server's log", || output::rotate_if_long(&file));
    }
}
