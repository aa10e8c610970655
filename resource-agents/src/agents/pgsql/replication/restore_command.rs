//! Keeps the administrator's `restore_command` from ending a standby or holding up its promotion.
//!
//! PostgreSQL exits if that command fails as `ssh` does for a dead host, waits for it without a limit, and follows any timeline
//! that it finds in the archive. A standby can always stream instead, so it calls the command through a script that turns each
//! of these into "the archive does not have this file". The script also keeps the command out of the server's arguments.

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::{launch, settings};
use crate::contract::Outcome;
use crate::shared::procfs;
use crate::supervised::stop;

const SETTING: &str = "restore_command";
const SCRIPT: &str = "restore-wal";
/// The primary's timeline when this standby started. The history of a later one arrives by streaming.
const TIMELINE: &str = "primary-timeline";
/// How long a promotion waits for one call of the command.
const PATIENCE: Duration = Duration::from_secs(2);

/// The setting for the command line of a standby that has a `restore_command`.
pub(crate) fn argument(instance: &Instance, config: &Config) -> Option<String> {
    let is_standby = !instance.peers.is_empty() && instance.datadir.join("standby.signal").exists();
    let command = config.get(SETTING).filter(|command| is_standby && !command.is_empty())?;
    let side = SideDirectory::of(instance);
    // On a full disk the standby starts with the command as it is.
    side.prepare().and_then(|()| write_script(instance, command)).ok()?;
    let path = quoted(&side.join(SCRIPT).display().to_string()).replace('%', "%%");
    Some(format!("{SETTING}=sh {path} %f %p %r || exit 1"))
}

/// Lets a running standby use a changed command.
pub(crate) fn refresh(instance: &Instance) {
    if SideDirectory::of(instance).join(SCRIPT).exists() {
        let _ = write_script(instance, launch::config(instance).get(SETTING).unwrap_or_default());
    }
}

/// Hides later timelines in the archive from the standby. They come from restored copies that were opened with archiving on.
pub(crate) fn note_timeline(instance: &Instance, timeline: u32) {
    let side = SideDirectory::of(instance);
    let _ =
        side.prepare().and_then(|()| store_if_changed(instance, TIMELINE, &timeline.to_string()));
}

fn write_script(instance: &Instance, command: &str) -> Outcome {
    let timeline = quoted(&SideDirectory::of(instance).join(TIMELINE).display().to_string());
    let script = format!(
        "# Written by crm from restore_command. Changes are overwritten.\n\
         case $1 in *.history) [ ! -e {timeline} ] || [ $((0x${{1%.*}})) -le \"$(cat {timeline})\" ] || exit 1 ;; esac\n\
         sh -c {}\n",
        if command.is_empty() { "false".to_owned() } else { with_arguments(command) }
    );
    store_if_changed(instance, SCRIPT, &script)
}

fn store_if_changed(instance: &Instance, name: &str, text: &str) -> Outcome {
    let path = SideDirectory::of(instance).join(name);
    match settings::as_owner(instance, || fs::read_to_string(&path)) {
        Ok(old) if old == text => Ok(()),
        _ => settings::store_as_owner(instance, &path, text),
    }
}

/// The command as one shell word, in which the script's arguments replace PostgreSQL's placeholders.
fn with_arguments(command: &str) -> String {
    let replace = |text: &str| {
        quoted(text).replace("%f", "'\"$1\"'").replace("%p", "'\"$2\"'").replace("%r", "'\"$3\"'")
    };
    command.split("%%").map(replace).collect::<Vec<_>>().join("%")
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Watches the calls of the command during a promotion.
pub(crate) struct Promotion<'a> {
    instance: &'a Instance,
    server: i32,
    /// The script's process, and when it was first seen.
    call: Option<(i32, Instant)>,
}

impl<'a> Promotion<'a> {
    /// The server must now see every timeline in the archive, so that it chooses an unused number.
    pub(crate) fn begin(instance: &'a Instance, server: i32) -> Promotion<'a> {
        let _ = SideDirectory::of(instance).remove(TIMELINE);
        Promotion { instance, server, call: None }
    }

    /// Gives the archive up if one call has taken too long. Returns whether it did.
    pub(crate) fn end_slow_call(&mut self) -> bool {
        let side = SideDirectory::of(self.instance);
        let path = side.join(SCRIPT);
        if !path.exists() {
            return false;
        }
        let start = format!("sh\0{}\0", path.display());
        let is_script = |pid: &i32| {
            procfs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.starts_with(&start))
        };
        // Below the startup process and the shell that PostgreSQL starts.
        let below =
            |pids: Vec<i32>| pids.into_iter().filter_map(procfs::children).flatten().collect();
        let candidates: Vec<i32> = below(below(below(vec![self.server])));
        let Some(script) = candidates.into_iter().find(is_script) else { return false };
        let since =
            self.call.filter(|(pid, _)| *pid == script).map_or_else(Instant::now, |it| it.1);
        self.call = Some((script, since));
        if since.elapsed() < PATIENCE {
            return false;
        }
        // Further calls fail at once.
        let _ = side.remove(SCRIPT);
        let mut level = vec![script];
        while !level.is_empty() {
            let next = below(level.clone());
            stop::signal(&level, Signal::SIGKILL);
            level = next;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::with_arguments;

    #[test]
    fn placeholders_are_replaced_as_postgresql_replaces_them() {
        let word =
            with_arguments(r#"printf '%%s|' '/a b/%f' "%p" %r 100%%f '$1' %x # it's a remark"#);
        let script = format!("sh -c {word}");
        let done = Command::new("sh").args(["-c", &script, "sh", "F", "P", "R"]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&done.stdout), "/a b/F|P|R|100%f|$1|%x|");
    }
}
