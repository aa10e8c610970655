//! The further daemons of NFS 3, in the server's own namespace. `rpc.statd` records on the volume
//! which clients hold locks, and after a takeover tells them to reclaim these.

use std::fs;
use std::io;
use std::os::unix::fs::lchown;
use std::path::Path;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::unistd::User;

use super::helper_daemons::{RPCBIND, STATD};
use super::{namespace, tool};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::{Program, Readiness, start};

/// The path at which `rpc.statd` sees its records. The program cannot enter their parent directory
/// on the volume.
const RECORDS: &str = "/run/statd";

pub(super) fn start_rpcbind(call: &Call) -> Outcome {
    fs::create_dir_all("/run/rpcbind")
        .map_err(|error| Failure::system("cannot create /run/rpcbind", &error))?;
    let program = Program::new(vec![tool("rpcbind")?.display().to_string(), "-f".to_owned()]);
    start::start(&call.part(RPCBIND), &program, &Answers { program: "100000", version: "2" })
}

/// The kernel's server must be running, because the clients react at once.
pub(super) fn start_statd(call: &Call, state: &Path) -> Outcome {
    let records = state.join("statd");
    prepare_records(&records).map_err(|error| {
        Failure::system(format!("cannot prepare {}", records.display()), &error)
    })?;
    hide_host_names().map_err(|error| Failure::system("cannot cover /etc/hosts", &error))?;
    // `rpc.statd` would also run `sm-notify`, but without passing the directory.
    let script = format!(r#""$0" -P {RECORDS}; exec "$1" --foreground --no-notify -P {RECORDS}"#);
    let mut command = vec!["/bin/sh".to_owned(), "-c".to_owned(), script];
    command.extend([tool("sm-notify")?, tool("rpc.statd")?].map(|it| it.display().to_string()));
    let program = Program::new(command);
    start::start(&call.part(STATD), &program, &Answers { program: "100024", version: "1" })
}

/// Makes the daemon record its clients by address, so that a takeover needs no name server.
fn hide_host_names() -> io::Result<()> {
    for (name, text) in [("hosts", "127.0.0.1 localhost\n"), ("resolv.conf", "")] {
        let (own, usual) = (Path::new("/run").join(name), Path::new("/etc").join(name));
        if usual.exists() {
            fs::write(&own, text)?;
            mount(Some(&own), &usual, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
        }
    }
    Ok(())
}

/// The daemon runs as the owner of its records. That user's number may differ between the nodes.
fn prepare_records(on_volume: &Path) -> io::Result<()> {
    namespace::bind(on_volume, Path::new(RECORDS))?;
    let user = ["statd", "rpcuser"].into_iter().find_map(|name| User::from_name(name).ok()?);
    let give = |path: &Path| {
        user.iter().try_for_each(|it| lchown(path, Some(it.uid.as_raw()), Some(it.gid.as_raw())))
    };
    for directory in [on_volume.to_owned(), on_volume.join("sm"), on_volume.join("sm.bak")] {
        fs::create_dir_all(&directory)?;
        // The directory's owner could have replaced it with a link to the system's files.
        if directory.is_symlink() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        give(&directory)?;
        fs::read_dir(&directory)?.try_for_each(|entry| give(&entry?.path()))?;
    }
    Ok(())
}

/// An RPC program is ready once it answers a null call.
struct Answers {
    program: &'static str,
    version: &'static str,
}

impl Readiness for Answers {
    fn check_ready(&self, _: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        let mut command = Command::new(tool("rpcinfo").map_err(|it| it.reason)?);
        command.args(["-T", "tcp", "127.0.0.1", self.program, self.version]);
        let asked = child::run(&mut command, deadline.for_probe()).map_err(|it| it.to_string())?;
        if asked.succeeded() { Ok(()) } else { Err(format!("rpcinfo: {}", asked.summary())) }
    }
}
