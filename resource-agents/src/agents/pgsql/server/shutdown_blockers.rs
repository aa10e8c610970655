//! Ends what a primary's shutdown would wait for without need. No client can write meanwhile.
//!
//! The server waits until every replica and logical consumer has confirmed the last record, and until the archiver has
//! caught up. Only our own standbys are worth that wait: the others reconnect, and unarchived segments are kept.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::pid_file::PidFile;
use super::process_titles::children;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::control_file::ControlFile;
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::shared::tracked_processes::Process;
use crate::supervised::stop;

/// Runs beside the stop, until `stopped` is closed. `standbys` are the senders of our standbys, if the server has listed them.
pub(crate) fn end(
    instance: &Instance,
    server: Process,
    standbys: Option<&[i32]>,
    stopped: &Receiver<()>,
) {
    let (mut stopping, mut complete) = (None, None);
    let has_lasted = |since: &mut Option<Instant>, span| {
        since.get_or_insert_with(Instant::now).elapsed() >= span
    };
    while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) && server.is_alive()
    {
        let file = PidFile::read(instance).ok().flatten();
        if file.is_none_or(|file| file.state != "stopping") || !has_lasted(&mut stopping, GRACE) {
            continue;
        }
        let children = children(server.pid);
        let mut standby_waits = false;
        for (pid, title) in &children {
            let Some(user) = sender_user(title) else { continue };
            match standbys.map_or(user == instance.replicator, |pids| pids.contains(pid)) {
                true => standby_waits = true,
                // Repeated, because a sender can block while it sends its last message.
                false => stop::signal(&[*pid], Signal::SIGTERM),
            }
        }
        let control = || ControlFile::read(instance, Deadline::after(PROBE_TIMEOUT));
        if standby_waits || (complete.is_none() && !control().is_ok_and(|it| it.is_clean())) {
            continue;
        }
        // The shutdown checkpoint is written, and no standby is still receiving it.
        if has_lasted(&mut complete, LAST_COMMAND) {
            stop::signal(&[server.pid], Signal::SIGQUIT);
        } else if has_lasted(&mut complete, GRACE) {
            // On SIGTERM, the archiver finishes the running command and starts no other.
            let archiver =
                children.iter().filter(|(_, title)| kind(title).next() == Some("archiver"));
            stop::signal(&archiver.map(|(pid, _)| *pid).collect::<Vec<_>>(), Signal::SIGTERM);
        }
    }
}

/// The words of a title after `postgres:` and the cluster's name.
fn kind(title: &str) -> impl Iterator<Item = &str> {
    title.rsplit(": ").next().unwrap_or_default().split([' ', '\0'])
}

/// The role of a WAL sender; `None` for another process.
fn sender_user(title: &str) -> Option<&str> {
    let mut words = kind(title);
    words.next().filter(|kind| *kind == "walsender").and(words.next())
}

/// Time for a healthy consumer or archiver to finish by itself.
const GRACE: Duration = Duration::from_secs(1);
/// After this time an archive command is cut off.
const LAST_COMMAND: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use super::sender_user;

    #[test]
    fn a_sender_is_recognised_by_its_title() {
        for title in [
            "postgres: walsender app 10.0.0.1(4711) streaming 0/3000\0\0",
            "postgres: 15/main: walsender app shop ::1(4711) START_REPLICATION",
        ] {
            assert_eq!(sender_user(title), Some("app"), "{title}");
        }
        for title in ["postgres: checkpointer ", "postgres: app walsender [local] idle", ""] {
            assert_eq!(sender_user(title), None, "{title}");
        }
    }
}
