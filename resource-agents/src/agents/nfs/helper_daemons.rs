//! The kernel's helper daemons: `nfsdcld` tracks clients, and `rpc.mountd` authorises access.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use super::{Server, kernel, tool};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::descendants::Members;
use crate::supervised::record::Record;
use crate::supervised::server_identity::is_named;
use crate::supervised::{Program, Readiness, start};

pub(super) const NFSDCLD: &str = "nfsdcld";
pub(super) const MOUNTD: &str = "mountd";
pub(super) const RPCBIND: &str = "rpcbind";
pub(super) const STATD: &str = "statd";
/// The helper daemons, in stopping order.
const ALL: [&str; 4] = [STATD, MOUNTD, NFSDCLD, RPCBIND];

/// The helper daemons that this agent has started. They may have exited since.
#[derive(Debug)]
pub(super) struct HelperDaemons(Vec<(&'static str, Record)>);

impl HelperDaemons {
    pub(super) fn load(call: &Call) -> Result<HelperDaemons, Failure> {
        let mut all = Vec::new();
        for name in ALL {
            all.extend(Record::load(&call.part(name).context)?.map(|record| (name, record)));
        }
        Ok(HelperDaemons(all))
    }

    /// True if this agent has started the server since the last boot.
    pub(super) fn is_ours(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().map(|(name, _)| *name)
    }

    /// The daemon's pid, if it is running.
    pub(super) fn pid(&self, name: &str) -> Option<i32> {
        let (_, record) = self.0.iter().find(|it| it.0 == name)?;
        record.main_is_alive().then_some(record.pid)
    }

    /// The pids of the daemons that are running.
    pub(super) fn alive(&self) -> Vec<i32> {
        ALL.into_iter().filter_map(|name| self.pid(name)).collect()
    }

    /// All remaining processes of the daemons, including their children.
    pub(super) fn left(&self, call: &Call) -> Result<Vec<i32>, Failure> {
        let mut left = Vec::new();
        for (_, record) in &self.0 {
            left.extend(Members::of(&call.context, record).scan()?);
        }
        Ok(left)
    }
}

/// Starts `nfsdcld` with its database on the volume.
pub(super) fn start_nfsdcld(call: &Call, server: &Server, pipes: &Path) -> Outcome {
    if !server.state.is_dir() {
        fs::DirBuilder::new().mode(0o700).create(&server.state).map_err(|error| {
            Failure::system(
                format!("cannot create the directory {}", server.state.display()),
                &error,
            )
        })?;
    }
    let program = Program::new(vec![
        tool("nfsdcld")?.display().to_string(),
        "--foreground".to_owned(),
        "--pipefsdir".to_owned(),
        pipes.display().to_string(),
        "--storagedir".to_owned(),
        server.state.display().to_string(),
    ]);
    start::start(&call.part(NFSDCLD), &program, &NfsdcldReady { server })
}

/// Starts `rpc.mountd`. With NFS version 4 only, it opens no port.
pub(super) fn start_mountd(call: &Call, server: &Server) -> Outcome {
    let mut command = vec![tool("rpc.mountd")?.display().to_string(), "--foreground".to_owned()];
    command.extend(server.version_options().map(str::to_owned));
    command.extend((!server.nfs3).then(|| "--no-udp".to_owned()));
    let program = Program::new(command);
    start::start(&call.part(MOUNTD), &program, &MountdReady)
}

/// Instances of these daemons that we did not start. They would answer the kernel instead of ours.
pub(super) fn unmanaged_daemons(parts: &HelperDaemons) -> Result<Vec<i32>, Failure> {
    let ours = parts.alive();
    let own = procfs::link("/proc/self/ns/net").ok();
    let found = procfs::pids()?
        .into_iter()
        .filter(|pid| !ours.contains(pid))
        .filter_map(procfs::Stat::of)
        .filter(|stat| !stat.is_dead())
        .filter(|stat| is_named(stat.pid, ["nfsdcld", "rpc.mountd"]))
        // Those in another network namespace belong to a separate NFS server.
        .filter(|stat| procfs::link(stat.directory().join("ns/net")).ok() == own)
        .map(|stat| stat.pid)
        .collect();
    Ok(found)
}

/// `nfsdcld` is ready once its database exists. It connects to the kernel when the server starts.
struct NfsdcldReady<'a> {
    server: &'a Server,
}

impl Readiness for NfsdcldReady<'_> {
    fn check_ready(&self, _: &ServerProcesses<'_>, _: Deadline) -> Result<(), String> {
        let file = self.server.state.join("main.sqlite");
        match file.is_file() {
            true => Ok(()),
            false => Err(format!("nfsdcld has not created {}", file.display())),
        }
    }
}

/// `rpc.mountd` is ready once it has opened the kernel's export channel.
struct MountdReady;

impl Readiness for MountdReady {
    fn check_ready(&self, asked: &ServerProcesses<'_>, _: Deadline) -> Result<(), String> {
        match kernel::is_answered_by(asked.main) {
            true => Ok(()),
            false => Err("rpc.mountd has not opened the kernel's channel".to_owned()),
        }
    }
}
