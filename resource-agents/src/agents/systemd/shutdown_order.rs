//! Makes a shutdown leave units and mounts alone until `crmd` has stopped their groups (I2).
//!
//! Each gets a runtime target that is ordered between it and `crmd`. systemd orders only units that
//! have jobs, and the target has one only at a shutdown. A drop-in with `Before=crmd.service` would
//! also make a restart of `crmd` wait for the unit's jobs, and would need a `daemon-reload` in the
//! middle of a failover.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::manager::{AT_ONCE, IN_ORDER, Manager, Unit};
use super::related_units;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};

const DAEMON: &str = "crmd.service";
const RUNTIME_UNITS: &str = "/run/systemd/system";
const TIMEOUT: Duration = Duration::from_secs(2);
/// No start waits for the order of a mount.
const MOUNT_TIMEOUT: Duration = Duration::from_secs(60);

/// The resource works without the order, so a failure is only logged. The next status check retries.
pub(super) fn keep_unit(call: &Call, manager: &mut Manager, unit: &Unit) {
    // The order would keep a stopped timer loaded, and it would then repeat a job when it returns.
    if unit.name.ends_with(".timer") {
        return;
    }
    if let Err(failure) = keep(manager, unit, call.context.deadline.at_most(TIMEOUT)) {
        let _ = writeln!(std::io::stderr(), "{failure}");
    }
}

/// Orders the mount at this path. Does nothing unless the caller runs as `crmd.service`.
///
/// # Errors
/// When systemd does not answer, or the runtime unit cannot be written.
pub fn keep_mount(at: &Path) -> Outcome {
    let is_unit = fs::read_to_string("/proc/self/cgroup").is_ok_and(|it| it.contains(DAEMON));
    if !is_unit || !Path::new(RUNTIME_UNITS).exists() {
        return Ok(());
    }
    // systemd names a mount after its real path.
    let at = fs::canonicalize(at).unwrap_or_else(|_| at.to_owned());
    let deadline = Deadline::after(MOUNT_TIMEOUT);
    let mut manager = Manager::connect(deadline)?;
    let unit = manager.unit(&mount_unit(&at))?;
    keep(&mut manager, &unit, deadline)
}

fn keep(manager: &mut Manager, unit: &Unit, until: Deadline) -> Outcome {
    start_target(manager, unit, until).inspect_err(|_| _ = fs::remove_file(file(&unit.name)))
}

/// During a shutdown an ordinary stop job would wait for `crmd`, which waits for that job.
pub(super) fn stop_mode(manager: &mut Manager) -> Result<&'static str, Failure> {
    let shutdown = manager.unit("shutdown.target")?;
    Ok(if manager.has_job(&shutdown)? { AT_ONCE } else { IN_ORDER })
}

/// What orders the unit after `crmd`. systemd would break the cycle by dropping some stop job.
pub(super) fn obstacle(manager: &mut Manager, unit: &Unit) -> Result<Option<String>, Failure> {
    let earlier = manager.related(unit, &["After"])?;
    let mut later = vec![DAEMON.to_owned()];
    let mut next = 0;
    while let Some(name) = later.get(next) {
        if earlier.contains(name) {
            return Ok(Some(name.clone()));
        }
        let other = manager.unit(name)?;
        let mut more = manager.related(&other, &["Before"])?;
        more.retain(|name| !later.contains(name));
        later.extend(more);
        next += 1;
    }
    Ok(None)
}

fn start_target(manager: &mut Manager, unit: &Unit, until: Deadline) -> Outcome {
    let (name, file) = (&unit.name, file(&unit.name));
    if !file.exists() {
        let mut text = format!(
            "[Unit]\nDescription=Lets crmd stop {name} at a shutdown\nDefaultDependencies=no\n\
             IgnoreOnIsolate=yes\nConflicts=shutdown.target\nBefore=shutdown.target {DAEMON}\n"
        );
        for member in related_units::members(manager, std::slice::from_ref(unit))? {
            if obstacle(manager, &member)?.is_none() {
                text += &format!("After={}\n", member.name);
            }
        }
        fs::write(&file, text)
            .map_err(|error| Failure::system(format!("cannot write {}", file.display()), &error))?;
    }

    let target = manager.unit(&target(name))?;
    if related_units::is_up(manager, &target)? {
        return Ok(());
    }
    manager.job_in_mode("StartUnit", &target, AT_ONCE, until)
}

fn target(unit: &str) -> String {
    format!("crm-order-{}.target", unit.replace('@', ":"))
}

fn file(unit: &str) -> PathBuf {
    Path::new(RUNTIME_UNITS).join(target(unit))
}

/// As `systemd-escape --path --suffix=mount`.
fn mount_unit(at: &Path) -> String {
    let path = at.to_string_lossy();
    let escaped = path.trim_matches('/').bytes().enumerate().map(|(position, byte)| match byte {
        b'/' => "-".to_owned(),
        b'.' if position > 0 => ".".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b":_".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    });
    escaped.collect::<String>() + ".mount"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_has_the_name_that_systemd_gives_it() {
        assert_eq!(mount_unit(Path::new("/.srv/my-data.1/")), r"\x2esrv-my\x2ddata.1.mount");
    }
}
