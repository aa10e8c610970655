//! The owner of a group checks periodically whether the stale DRBD copies are in sync again (H24).
//!
//! DRBD calls its handler only once when a resync ends, and DRBD 8.4 only on the target, whose
//! check does not count. So the handler is called from here, and it alone decides.
//!
//! This is needed only where R33 does not apply: with LINBIT's OCF agent, and during an upgrade.

use crm_core::Node;
use crm_core::data::status::GroupStatus;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::{Span, Time};
use crm_linux::spawn::{Child, Spawn};
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Where the package installs the handler, and where `crm drbd config` points.
const HANDLER: &str = "/usr/lib/crm/crm-unfence-peer";
const INTERVAL: Span = Span::secs(15);
/// While a copy is marked, because its node cannot take over until the check has passed.
const INTERVAL_WHILE_MARKED: Span = Span::secs(3);
/// A call that takes longer is killed, because DRBD's tools can block in the kernel.
const TIMEOUT: Span = Span::secs(60);

#[derive(Debug)]
pub(crate) struct ResyncCheck {
    handler: PathBuf,
    socket: PathBuf,
    next: Time,
    /// The running calls and their start times.
    open: Vec<(Time, Child)>,
}

impl ResyncCheck {
    pub(crate) fn new(now: Time, socket: PathBuf) -> ResyncCheck {
        ResyncCheck {
            handler: PathBuf::from(HANDLER),
            socket,
            next: now + INTERVAL,
            open: Vec::new(),
        }
    }

    /// When the next check is due.
    pub(crate) fn deadline(&self) -> Time {
        self.next
    }

    /// Calls the handler for each group that needs a check. It is reaped like any orphan.
    pub(crate) fn poll(&mut self, now: Time, stale: impl FnOnce() -> Vec<GroupId>) {
        if now < self.next {
            return;
        }
        self.next = now + INTERVAL;
        // Forget the calls that have exited, reaping them if that has not happened yet.
        self.open.retain(|(_, child)| matches!(child.try_wait(), Ok(None)));
        for (_, child) in self.open.iter().filter(|(since, _)| now.since(*since) >= TIMEOUT) {
            child.kill_session();
        }
        if !self.open.is_empty() || !self.handler.exists() {
            return;
        }
        for group in stale() {
            self.next = now + INTERVAL_WHILE_MARKED;
            match call(&self.handler, &self.socket, &group) {
                Ok(child) => self.open.push((now, child)),
                Err(error) => crate::log::debug(format_args!(
                    "cannot call {}: {error}",
                    self.handler.display()
                )),
            }
        }
    }
}

/// The groups with a stale mark that a check by this node could remove.
pub(crate) fn groups_to_check(node: &Node, own: &NodeId, now: Time) -> Vec<GroupId> {
    let needs_check = |group: &GroupStatus| {
        // The coordinator removes the mark if the agents report their peers (R33).
        // For LINBIT's agent, a node reports only that it would write alone.
        let is_reported =
            group.data.values().any(|data| !data.writes_alone || !data.peers.is_empty());
        let may_confirm = !group.stale_marks.contains_key(own)
            && group.owner.as_ref().is_none_or(|owner| owner == own);
        !group.stale_marks.is_empty() && may_confirm && !is_reported
    };
    node.status(now).groups.into_iter().filter(needs_check).map(|it| it.id).collect()
}

fn call(handler: &Path, socket: &Path, group: &GroupId) -> io::Result<Child> {
    let nothing = || File::options().read(true).write(true).open("/dev/null").map(OwnedFd::from);
    let socket = [b"CRM_SOCKET=", socket.as_os_str().as_bytes()].concat();
    let spawn = Spawn {
        program: CString::new(handler.as_os_str().as_bytes())?,
        arguments: vec![
            c"crm-unfence-peer".into(),
            c"--once".into(),
            CString::new(group.as_str())?,
        ],
        environment: vec![
            c"LC_ALL=C".into(),
            c"PATH=/usr/sbin:/usr/bin:/sbin:/bin".into(),
            CString::new(socket)?,
        ],
        input: nothing()?,
        output: nothing()?,
        channel: nothing()?,
        cgroup: None,
        priority: None,
        thread_priority: crate::realtime::of_threads(),
    };
    spawn.start()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::script;
    use crm_test_support::TempDir;
    use std::time::{Duration, Instant};

    #[test]
    fn h24_a_hanging_call_is_not_repeated_and_is_killed() {
        let directory = TempDir::new();
        let handler = directory.join("crm-unfence-peer");
        script(&directory, "crm-unfence-peer", "exec sleep 600");
        let start = Time(1);
        let mut check = ResyncCheck::new(start, PathBuf::from("/run/crm/crm.sock"));
        check.handler = handler;
        let mut now = start;
        let mut called = 0;
        let mut poll = |check: &mut ResyncCheck| {
            now += INTERVAL;
            check.poll(now, || {
                called += 1;
                vec!["db".into()]
            });
        };
        for _ in 0..4 {
            poll(&mut check);
        }
        assert_eq!(check.open.len(), 1);
        poll(&mut check);
        let since = Instant::now();
        while matches!(check.open[0].1.try_wait(), Ok(None)) {
            assert!(since.elapsed() < Duration::from_secs(20), "it was not ended");
            std::thread::sleep(Duration::from_millis(10));
        }
        poll(&mut check);
        assert_eq!(called, 2);
        for (_, child) in &check.open {
            // Repeat: before it leads its session, only the process itself is killed.
            while matches!(child.try_wait(), Ok(None)) {
                child.kill_session();
                std::thread::sleep(Duration::from_millis(10));
            }
        }
    }

    /// The handler is a stand-in that records its arguments.
    #[test]
    fn h24_a_banned_node_asks_again_whether_its_copy_is_whole() {
        let directory = TempDir::new();
        let handler = directory.join("crm-unfence-peer");
        let note = directory.join("note");
        let body = format!("echo \"$@ $CRM_SOCKET\" >{0}.new && mv {0}.new {0}\n", note.display());
        script(&directory, "crm-unfence-peer", &body);
        let start = Time(1);
        let mut check = ResyncCheck::new(start, PathBuf::from("/run/crm/crm.sock"));
        check.handler = handler;
        check.poll(start, || panic!("too early"));
        check.poll(start + INTERVAL, Vec::new);
        check.poll(start + INTERVAL, || panic!("twice at once"));
        assert_eq!(check.deadline(), start + INTERVAL * 2);
        assert!(!note.exists(), "called for nothing");
        check.poll(start + INTERVAL * 2, || vec!["db".into()]);
        let since = Instant::now();
        while !note.exists() && since.elapsed() < Duration::from_secs(20) {
            std::thread::sleep(Duration::from_millis(10));
        }
        let said = std::fs::read_to_string(&note).expect("it was called");
        assert_eq!(said, "--once db /run/crm/crm.sock\n");
    }
}
