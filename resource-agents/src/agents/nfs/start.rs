//! Start: check the volume, start `nfsdcld` and `rpc.mountd`, export, then start the threads. The
//! threads come last so that no client gets an error for an export that is not there yet.

use super::nfs3;
use std::path::Path;

use super::helper_daemons::{self, HelperDaemons, NFSDCLD};
use super::{EXPORTED_BELOW, Server, exports, kernel, probe};
use crate::agents::filesystem::check_on_mount;
use crate::contract::deadline::{PROBE_TIMEOUT, Pause};
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::shared::procfs;
use crate::shared::start_record::StartRecord;

pub(super) fn start(call: &Call, server: &Server) -> Outcome {
    let deadline = call.context.deadline;
    check_volume(server)?;
    let pipes = kernel::prepare(deadline)?;
    let before = HelperDaemons::load(call)?;
    let unmanaged_daemons = helper_daemons::unmanaged_daemons(&before)?;
    if !unmanaged_daemons.is_empty() || (kernel::threads()? > 0 && !before.is_ours()) {
        let who = match unmanaged_daemons.as_slice() {
            [] => "one that crm did not start".to_owned(),
            some => procfs::describe_all(some),
        };
        return Err(Failure::generic(format!(
            "another NFS server runs on this machine: {who}; only crm may start it, so run: \
             systemctl disable --now nfs-server nfs-mountd nfsdcld"
        )));
    }
    let tracks_clients = before.pid(NFSDCLD).is_some_and(|pid| kernel::is_tracked_by(pid, &pipes));
    if kernel::threads()? > 0 && !tracks_clients {
        call.channel.progress("the server has lost its client tracking (nfsdcld); restarting it");
        kernel::stop_threads(deadline)?;
    }
    if kernel::threads()? == 0 {
        // Remove stale exports that a crash of this node left behind.
        exports::remove_below(&server.mounts, deadline)?;
    }

    if server.nfs3 {
        nfs3::start_rpcbind(call)?;
    }
    helper_daemons::start_nfsdcld(call, server, &pipes)?;
    helper_daemons::start_mountd(call, server)?;
    let mounts = server.mounts.iter();
    mounts.fold(StartRecord::new(), |note, it| note.with(EXPORTED_BELOW, it.display())).write(call);
    exports::add(server, deadline)?;
    serve(call, server, &pipes)?;
    if server.nfs3 {
        nfs3::start_statd(call, &server.state)?;
    }

    let mut pause = Pause::new();
    while let Err(missing) = probe::ask(deadline.at_most(PROBE_TIMEOUT)) {
        if !pause.sleep(deadline) {
            return Err(Failure::generic(missing));
        }
    }
    for pid in HelperDaemons::load(call)?.alive() {
        call.channel.watch(Watch::Process(pid));
    }
    Ok(())
}

fn check_volume(server: &Server) -> Outcome {
    for directory in &server.directories {
        check_on_mount(&directory.mount, &directory.configured)?;
        if !directory.configured.is_dir() {
            return Err(Failure::installed(format!(
                "expected the directory {}, found something else",
                directory.configured.display()
            )));
        }
    }
    let parent = server.state.parent().unwrap_or(Path::new("/"));
    check_on_mount(&server.mount, if server.state.is_dir() { &server.state } else { parent })
}

/// Starts the threads until the kernel uses `nfsdcld`. The kernel waits only one second for the
/// daemon, which may be too short on a busy machine.
fn serve(call: &Call, server: &Server, pipes: &Path) -> Outcome {
    let deadline = call.context.deadline;
    let mut pause = Pause::slow();
    loop {
        if kernel::threads()? == 0 {
            kernel::start_threads(server, deadline)?;
        }
        let nfsdcld = HelperDaemons::load(call)?.pid(NFSDCLD);
        if nfsdcld.is_some_and(|pid| kernel::is_tracked_by(pid, pipes)) {
            return Ok(());
        }
        call.channel.progress("the kernel has not connected to nfsdcld; trying again");
        kernel::stop_threads(deadline)?;
        if !pause.sleep(deadline) {
            return Err(Failure::generic(
                "the kernel does not use nfsdcld to track its clients, so a takeover would lose \
                 their locks; see the log messages of nfsdcld and the kernel",
            ));
        }
    }
}
