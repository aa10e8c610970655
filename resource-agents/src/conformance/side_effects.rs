//! Tracks the processes, mounts and addresses that a start creates. An agent is blamed only for
//! these.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use crm_linux::interfaces;
use crm_linux::mountinfo::Table;
use nix::sys::prctl;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::contract::Failure;
use crate::contract::deadline::{Deadline, Pause};
use crate::shared::procfs;
use crate::shared::tracked_processes::Process;

/// Makes this process a subreaper until dropped, so that it sees the orphans that agents leave.
pub(super) struct Adoption(());

impl Adoption {
    pub(super) fn begin() -> Adoption {
        // If the kernel refuses, we see only processes whose parents are still alive.
        let _ = prctl::set_child_subreaper(true);
        Adoption(())
    }
}

impl Drop for Adoption {
    fn drop(&mut self) {
        let _ = prctl::set_child_subreaper(false);
    }
}

/// The processes, mounts and addresses at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct Footprint {
    processes: Vec<Process>,
    /// Mount points by mount id.
    mounts: BTreeMap<u64, PathBuf>,
    addresses: BTreeSet<String>,
}

impl Footprint {
    pub(super) fn now() -> Result<Footprint, Failure> {
        let mounts = Table::read()?.mounts.into_iter().map(|mount| (mount.id, mount.at)).collect();
        Ok(Footprint { processes: descendants()?, mounts, addresses: addresses() })
    }

    /// Keeps only what is new compared with `before`.
    pub(super) fn since(mut self, before: &Footprint) -> Footprint {
        self.processes.retain(|process| !before.processes.contains(process));
        self.mounts.retain(|number, _| !before.mounts.contains_key(number));
        self.addresses.retain(|address| !before.addresses.contains(address));
        self
    }

    pub(super) fn has_processes(&self) -> bool {
        self.processes.iter().any(|process| process.is_alive())
    }

    /// Describes what is left of these, and any process that is new since `before`. Allows
    /// processes a moment to exit.
    pub(super) fn left(&self, before: &Footprint) -> Result<Vec<String>, Failure> {
        let deadline = Deadline::after(DIES_WITHIN);
        let mut pause = Pause::new();
        loop {
            collect();
            let now = Footprint::now()?.since(before);
            let pids: Vec<i32> = now.processes.iter().map(|process| process.pid).collect();
            let mut left: Vec<String> = pids.iter().map(|pid| procfs::describe(*pid)).collect();
            let mounts = now.mounts.iter().filter(|(number, _)| self.mounts.contains_key(*number));
            left.extend(mounts.map(|(_, at)| format!("the mount at {}", at.display())));
            let addresses = now.addresses.intersection(&self.addresses);
            left.extend(addresses.map(|address| format!("the address {address}")));
            if left.is_empty() || !pause.sleep(deadline) {
                return Ok(left);
            }
        }
    }
}

/// Kills all descendants that are new since `before`, until none is left.
pub(super) fn kill_since(before: &Footprint) -> Result<(), Failure> {
    let deadline = Deadline::after(DIES_WITHIN);
    let mut pause = Pause::new();
    loop {
        let left = descendants()?.into_iter().filter(|process| !before.processes.contains(process));
        let left: Vec<Process> = left.collect();
        for process in &left {
            process.kill();
        }
        collect();
        if left.is_empty() || !pause.sleep(deadline) {
            return Ok(());
        }
    }
}

/// Reaps adopted servers while `call` runs, as init would. An agent that waits with `kill -0` takes a zombie for alive.
pub(super) fn reaping<T>(call: impl FnOnce() -> T) -> T {
    if prctl::get_child_subreaper() != Ok(true) {
        return call();
    }
    // The agent is not among the adopted processes, because its exit code belongs to the call.
    let mut adopted = descendants().unwrap_or_default();
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        let _ = std::thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(REAPS_EVERY) == Err(RecvTimeoutError::Timeout) {
                adopted.retain(|process| {
                    let status = waitpid(Pid::from_raw(process.pid), Some(WaitPidFlag::WNOHANG));
                    !status.is_ok_and(|status| status.pid().is_some())
                });
            }
        });
        call()
    })
}

/// Reaps adopted children that have exited.
fn collect() {
    let own = nix::unistd::getpid().as_raw();
    let all = procfs::pids().unwrap_or_default().into_iter().filter_map(procfs::Stat::of);
    for stat in all.filter(|stat| stat.parent == own && stat.is_dead()) {
        let _ = waitpid(Pid::from_raw(stat.pid), Some(WaitPidFlag::WNOHANG));
    }
}

/// All descendants of this process.
fn descendants() -> Result<Vec<Process>, Failure> {
    let all = procfs::living()?;
    let mut family = BTreeSet::from([nix::unistd::getpid().as_raw()]);
    loop {
        let known = family.len();
        family.extend(
            all.iter()
                .filter(|stat| family.contains(&stat.parent))
                .map(|stat| stat.pid)
                .collect::<Vec<_>>(),
        );
        if family.len() == known {
            break;
        }
    }
    let own = nix::unistd::getpid().as_raw();
    Ok(all
        .into_iter()
        .filter(|stat| stat.pid != own && family.contains(&stat.pid))
        .map(Process::from)
        .collect())
}

fn addresses() -> BTreeSet<String> {
    let all = interfaces::addresses().unwrap_or_default();
    all.iter().map(|address| format!("{} on {}", address.ip, address.label)).collect()
}

const REAPS_EVERY: Duration = Duration::from_millis(20);
const DIES_WITHIN: Duration = Duration::from_secs(2);
