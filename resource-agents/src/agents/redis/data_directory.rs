//! Finds the data directory, and keeps a relative `dir` from leading into `/run`.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::data_files::{DataFiles, remove};
use super::server::Server;
use super::{Instance, append_log, old_files};
use crate::contract::Outcome;
use crate::replicated::{Database, create_parent};

/// A boot empties these.
const VOLATILE: [&str; 4] = ["/run", "/var/run", "/dev/shm", "/tmp"];

fn socket_directory(instance: &Instance) -> &Path {
    instance.socket.parent().unwrap_or(Path::new("/"))
}

/// Where a relative `dir` begins: beside the socket, but in `/var/lib/NAME` instead of `/run/NAME`.
pub(super) fn base(instance: &Instance) -> PathBuf {
    let directory = socket_directory(instance);
    match VOLATILE.iter().find_map(|it| directory.strip_prefix(it).ok()) {
        Some(name) if name.as_os_str().is_empty() => Path::new("/var/lib").join(&instance.user),
        Some(name) => Path::new("/var/lib").join(name),
        None => directory.to_owned(),
    }
}

pub(super) fn configured(server: &Server<'_>) -> PathBuf {
    base(&server.instance).join(server.config.directory())
}

/// Where releases before 0.7.0 let the server keep its data, if that is another place.
fn volatile(server: &Server<'_>) -> Option<PathBuf> {
    let earlier = socket_directory(&server.instance).join(server.config.directory());
    Some(earlier).filter(|it| *it != configured(server) && !is_same(it, &configured(server)))
}

fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    identity(one).is_some_and(|it| Some(it) == identity(other))
}

/// The directory of a running server that does not use the configured one.
pub(super) fn other_in_use(server: &Server<'_>) -> Option<PathBuf> {
    let link = PathBuf::from(format!("/proc/{}/cwd", server.process().ok()??));
    link.read_link().ok().filter(|_| !is_same(&link, &configured(server)))
}

/// Reports a running server whose data would not be there after a boot or a restart.
pub(super) fn fault(server: &Server<'_>) -> Option<String> {
    let (in_use, service) = (other_in_use(server)?, &server.call.context.group);
    let (now, next) = (in_use.display(), configured(server));
    Some(match volatile(server).is_some_and(|it| is_same(&it, &in_use)) {
        true => format!("its data are in {now} until `crm service restart {service}` moves them"),
        false => {
            format!("its data are in {now}, but `dir` leads to {}; correct it", next.display())
        }
    })
}

/// Creates the directory of a relative `dir`, and moves a stopped server's files there from `/run`.
pub(super) fn prepare(server: &Server<'_>) -> Outcome {
    let Some(earlier) = volatile(server) else { return Ok(()) };
    for directory in [base(&server.instance), configured(server)] {
        create_parent(&directory.join("any"), server.owner()?)?;
    }
    server.with_files(|files| {
        let earlier = DataFiles::new(earlier, &files.service, &server.config);
        if earlier.has_data() {
            if files.has_data() {
                old_files::keep(server.call, files, &files.all())?;
            }
            remove(&files.all())?;
            append_log::forget_snapshot(files)?;
            earlier.link_into(&earlier.all(), &files.directory)?;
            remove(&earlier.all())?;
        }
        Ok(())
    })
}
