//! Status: checks the threads, a probe, the export table and the helper daemons.

use super::helper_daemons::{HelperDaemons, MOUNTD, NFSDCLD, RPCBIND, STATD};
use super::{Server, exports, kernel, probe};
use crate::contract::silence::Silent;
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::shared::procfs::Stat;
use crate::supervised::output;

pub(super) fn status(call: &Call, server: &Server) -> Outcome {
    let parts = HelperDaemons::load(call)?;
    let threads = kernel::threads()?;
    let exported = exports::below(&server.mounts)?;
    if !parts.is_ours() {
        let not_ours = "the NFS server of this machine was not started by this agent";
        return Err(match (threads, exported.first()) {
            (0, _) => Failure::not_running("no NFS server runs"),
            (_, None) => Failure::not_running(not_ours),
            (_, Some(export)) => Failure::generic(format!(
                "{not_ours}, and exports {}; stop it, or unexport that directory",
                export.directory.display()
            )),
        });
    }
    if threads == 0 && parts.left(call)?.is_empty() {
        return Err(Failure::not_running("no thread of the NFS server runs"));
    }
    for name in parts.names() {
        output::truncate_if_long(&call.part(name).context);
    }
    for pid in parts.alive() {
        call.channel.watch(Watch::Process(pid));
    }
    let (mut problems, mut stalls) = (Vec::new(), Vec::new());
    let deadline = call.context.probe_deadline();
    if threads == 0 {
        problems.push("no thread of the NFS server runs".to_owned());
    } else if let Err(found) = probe::ask(deadline) {
        let failure = Failure::generic(found).silent_after(deadline);
        if failure.silent.is_some() { &mut stalls } else { &mut problems }.push(failure.reason);
    }
    let mut needed = vec![("nfsdcld", NFSDCLD), ("rpc.mountd", MOUNTD)];
    if server.nfs3 {
        needed.extend([("rpcbind", RPCBIND), ("rpc.statd", STATD)]);
    }
    for (name, part) in needed {
        match parts.pid(part).map(Stat::of) {
            None => problems.push(format!("{name} has ended")),
            Some(Some(stat)) if stat.state == 'T' => stalls.push(format!("{name} is suspended")),
            Some(_) => {}
        }
    }
    let missing = exports::missing(&server.directories, &exported);
    if !missing.is_empty() {
        problems.push(format!("no longer exported: {}", missing.join(", ")));
    }
    match (problems.is_empty(), stalls.is_empty()) {
        (true, true) => Ok(()),
        (true, false) => Err(Failure::generic(stalls.join("; ")).silent(Silent::Server)),
        (false, _) => Err(Failure::generic([problems, stalls].concat().join("; "))),
    }
}

/// The status of a server with `address` whose namespace has no name. The namespace exists as long
/// as the daemons run.
pub(super) fn without_namespace(call: &Call) -> Outcome {
    Err(match HelperDaemons::load(call)?.left(call)?.is_empty() {
        true => Failure::not_running("no NFS server runs"),
        false => Failure::generic("the network namespace of the NFS server was deleted"),
    })
}
