//! Stops a supervisor that would restart a server: `mysqld_safe`, or the server's systemd unit.

use std::process::Command;

use nix::sys::signal::Signal;

use super::server_identity::is_named;
use super::stop::signal;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure};
use crate::shared::child;
use crate::shared::procfs::{self, Stat};
use crate::shared::tracked_processes::{Process, pids};

/// Stops the known supervisors of these servers. Stopping a unit also stops its server. An unknown
/// supervisor is reported later, as the parent of the restarted server.
///
/// # Errors
/// The processes cannot be listed.
pub(super) fn end(call: &Call, servers: &[Process], deadline: Deadline) -> Result<(), Failure> {
    let all = procfs::living()?;
    let find = |pid: i32| all.iter().find(|stat| stat.pid == pid);
    let is_supervisor = |stat: &&Stat| is_named(stat.pid, SUPERVISORS);
    let parents = servers.iter().filter_map(|server| find(find(server.pid)?.parent));
    let supervisors: Vec<i32> = parents.filter(is_supervisor).map(|stat| stat.pid).collect();
    // The servers, their supervisors and all their descendants.
    let mut tree: Vec<i32> = pids(servers).into_iter().chain(supervisors.clone()).collect();
    loop {
        let is_new = |stat: &&Stat| tree.contains(&stat.parent) && !tree.contains(&stat.pid);
        let new: Vec<i32> = all.iter().filter(is_new).map(|stat| stat.pid).collect();
        if new.is_empty() {
            break;
        }
        tree.extend(new);
    }
    let mut units: Vec<String> = tree.iter().filter_map(|pid| unit_of(*pid)).collect();
    units.sort();
    units.dedup();
    // Leave a unit alone if it also runs unrelated processes.
    let is_its_own = |unit: &String| {
        all.iter().all(|stat| tree.contains(&stat.pid) || unit_of(stat.pid).as_ref() != Some(unit))
    };
    for unit in units.iter().filter(|unit| is_its_own(unit)) {
        call.channel.progress(format!("stopping {unit}, which runs it and may start it again"));
        if let Err(why) = stop_unit(unit, deadline) {
            call.channel.progress(format!("{unit} could not be stopped: {why}"));
        }
    }
    // Use SIGKILL: the supervisors' scripts ignore other signals, and hold no data.
    signal(&supervisors, Signal::SIGKILL);
    Ok(())
}

/// The system service whose cgroup contains the process.
fn unit_of(pid: i32) -> Option<String> {
    unit_in(&procfs::read(format!("/proc/{pid}/cgroup")).ok()?)
}

fn unit_in(cgroups: &str) -> Option<String> {
    let paths = cgroups.lines().filter_map(|line| {
        line.strip_prefix("0::").or_else(|| line.split_once(":name=systemd:").map(|(_, path)| path))
    });
    paths
        .filter(|path| !path.starts_with("/user.slice/"))
        .find_map(|path| path.split('/').find(|part| part.ends_with(".service")).map(str::to_owned))
}

/// Stops the unit and its triggers, because a socket unit would restart it for the next client.
fn stop_unit(unit: &str, deadline: Deadline) -> Result<(), String> {
    let systemctl = child::find_tool("systemctl").ok_or("there is no systemctl here")?;
    let failed = |error: std::io::Error| format!("cannot run systemctl: {error}");
    let mut ask = Command::new(&systemctl);
    ask.args(["show", "--value", "--property=TriggeredBy", "--", unit]);
    let (_, triggers) = child::run_for_output(&mut ask, deadline, MAX_OUTPUT).map_err(failed)?;
    let mut stop = Command::new(&systemctl);
    stop.args(["stop", "--"]).args(triggers.split_whitespace()).arg(unit);
    match child::run(&mut stop, deadline).map_err(failed)? {
        finished if finished.succeeded() => Ok(()),
        finished => Err(finished.summary()),
    }
}

/// The process names (`comm`) of known supervisor scripts.
const SUPERVISORS: [&str; 4] = ["mysqld_safe", "mariadbd-safe", "mariadb-safe", "safe_mysqld"];
const MAX_OUTPUT: u64 = 4096;

#[cfg(test)]
mod tests {
    use super::unit_in;

    #[test]
    fn the_unit_is_read_from_both_kinds_of_cgroups() {
        let of = |text| unit_in(text);
        assert_eq!(of("0::/system.slice/mariadb.service\n").as_deref(), Some("mariadb.service"));
        let hybrid = "2:cpu:/\n1:name=systemd:/system.slice/a@b.service/x\n0::/\n";
        assert_eq!(of(hybrid).as_deref(), Some("a@b.service"));
        let shells = "0::/user.slice/user-0.slice/user@0.service/app.slice/x.service\n";
        for text in ["", "0::/\n", "0::/user.slice/user-0.slice/session-3.scope\n", shells] {
            assert_eq!(of(text), None, "{text}");
        }
    }
}
