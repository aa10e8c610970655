//! `watch drbd RESOURCE`, through one `drbdsetup events2` process for all resources of this node.
//!
//! It runs while something is watched. If it exits or its output is inconsistent, it is restarted,
//! and its initial dump reveals what has changed meanwhile.

use super::{Owner, WatchFired, changed};
use crate::event_sender::EventSender;
use crm_collections::{SortedMap, SortedSet};
use crm_drbd::tracker::{Change, Tracker, What};
use crm_linux::spawn::{Child, Spawn};
use nix::fcntl::OFlag;
use std::cell::RefCell;
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::task::AbortHandle;

const TOOL: &str = "drbdsetup";
const DIRECTORIES: &[&str] = &["/usr/sbin", "/sbin", "/usr/local/sbin"];
/// Back-off before a restart. It grows while the tool does not work at all.
const RETRY_FIRST: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(10);
/// Longer than any line that DRBD prints.
const LINE_MAX: usize = 16 * 1024;

#[derive(Debug)]
pub(super) struct DrbdWatches {
    to_loop: EventSender<WatchFired>,
    watched: Rc<RefCell<WatchedResources>>,
    listening: Option<AbortHandle>,
    program: Option<PathBuf>,
}

/// The watchers of each resource.
type WatchedResources = SortedMap<String, SortedSet<Owner>>;

impl DrbdWatches {
    pub(super) fn new(to_loop: EventSender<WatchFired>) -> DrbdWatches {
        DrbdWatches { to_loop, watched: Rc::default(), listening: None, program: None }
    }

    pub(super) fn add(&mut self, owner: &Owner, resource: &str) {
        let mut watched = self.watched.borrow_mut();
        watched.entry(resource.to_owned()).or_default().insert(owner.clone());
        drop(watched);
        if self.listening.is_none() {
            let (to_loop, watched) = (self.to_loop.clone(), self.watched.clone());
            let program = self.program.clone();
            let task =
                tokio::task::spawn_local(async move { follow(&to_loop, &watched, program).await });
            self.listening = Some(task.abort_handle());
        }
    }

    pub(super) fn remove(&mut self, owner: &Owner, resource: &str) {
        let mut watched = self.watched.borrow_mut();
        if let Some(owners) = watched.get_mut(resource) {
            owners.remove(owner);
            if owners.is_empty() {
                watched.remove(resource);
            }
        }
        if watched.is_empty()
            && let Some(task) = self.listening.take()
        {
            // This also kills the child.
            task.abort();
        }
    }
}

/// Kills the child on drop. The daemon reaps it like any orphan.
struct EventsProcess(Child);

impl Drop for EventsProcess {
    fn drop(&mut self) {
        self.0.kill();
    }
}

async fn follow(
    to_loop: &EventSender<WatchFired>,
    watched: &RefCell<WatchedResources>,
    program: Option<PathBuf>,
) {
    let mut tracker = Tracker::new();
    let mut pause = RETRY_FIRST;
    loop {
        tracker.restart();
        if let Some(program) = program.clone().or_else(find) {
            // Ignore errors: `status` uses the same tool and reports them.
            let _ = listen(to_loop, watched, &mut tracker, &program).await;
        }
        let worked = tracker.drbd_state().is_ok();
        pause = if worked { RETRY_FIRST } else { (pause * 2).min(RETRY_MAX) };
        tokio::time::sleep(pause).await;
    }
}

fn find() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).filter(|directory| directory.is_absolute());
    let mut files = directories
        .chain(DIRECTORIES.iter().map(PathBuf::from))
        .map(|directory| directory.join(TOOL));
    files.find(|file| file.is_file())
}

/// Follows the tool until it exits or its output is inconsistent.
async fn listen(
    to_loop: &EventSender<WatchFired>,
    watched: &RefCell<WatchedResources>,
    tracker: &mut Tracker,
    program: &std::path::Path,
) -> io::Result<()> {
    let (reader, writer) = nix::unistd::pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
    blocking(&writer)?;
    let nothing = || File::options().read(true).write(true).open("/dev/null").map(OwnedFd::from);
    let spawn = Spawn {
        program: CString::new(program.as_os_str().as_bytes())?,
        arguments: vec![c"drbdsetup".into(), c"events2".into()],
        environment: vec![c"LC_ALL=C".into(), c"PATH=/usr/sbin:/usr/bin:/sbin:/bin".into()],
        input: nothing()?,
        output: writer,
        channel: nothing()?,
        cgroup: None,
        priority: None,
        thread_priority: crate::realtime::of_threads(),
    };
    let source = EventsProcess(spawn.start()?);
    let mut reader = pipe::Receiver::from_owned_fd(reader)?;
    let mut text = Vec::new();
    let mut part = vec![0; 4096];
    loop {
        let length = reader.read(&mut part).await?;
        if length == 0 {
            // The program has exited. Discard any partial line.
            drop(source);
            return Ok(());
        }
        text.extend_from_slice(&part[..length]);
        while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = text.drain(..=end).collect();
            let changes = tracker
                .line(&String::from_utf8_lossy(&line))
                .map_err(|lost| io::Error::new(io::ErrorKind::InvalidData, lost.to_string()))?;
            notify_owners(to_loop, &watched.borrow(), &changes);
        }
        if text.len() > LINE_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a line is too long"));
        }
    }
}

/// The child expects blocking writes.
fn blocking(pipe: &OwnedFd) -> io::Result<()> {
    nix::fcntl::fcntl(pipe, nix::fcntl::FcntlArg::F_SETFL(OFlag::empty()))?;
    Ok(())
}

/// Triggers one check per changed resource. Progress counters trigger none.
fn notify_owners(
    to_loop: &EventSender<WatchFired>,
    watched: &WatchedResources,
    changes: &[Change],
) {
    let mut notified = SortedSet::new();
    for change in changes.iter().filter(|change| change.what != What::Progress) {
        if notified.insert(&change.resource) {
            for owner in watched.get(&change.resource).into_iter().flatten() {
                changed(to_loop, owner, format!("DRBD: {change}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::script;
    use crm_core::types::id::{GroupId, ResourceId};
    use crm_test_support::TempDir;

    /// A stand-in for drbdsetup, not real DRBD: it prints a file and follows it as it grows.
    const STAND_IN: &str = "here=$(dirname \"$0\")\necho $$ >>\"$here/pids\"\n\
        exec tail -n +1 -f \"$here/says\"\n";

    const DUMP: &str = "exists resource name:r0 role:Secondary suspended:no\n\
        exists device name:r0 volume:0 minor:0 disk:UpToDate\nexists -\n";

    struct Fixture(TempDir);

    impl Fixture {
        fn new() -> Fixture {
            let directory = TempDir::new();
            script(&directory, TOOL, STAND_IN);
            std::fs::write(directory.join("says"), DUMP).expect("dump");
            Fixture(directory)
        }

        fn says(&self, line: &str) {
            use std::io::Write;
            let file = File::options().append(true).open(self.0.join("says"));
            writeln!(file.expect("open"), "{line}").expect("write");
        }

        fn pids(&self) -> Vec<i32> {
            let text = std::fs::read_to_string(self.0.join("pids")).unwrap_or_default();
            text.lines().filter_map(|line| line.parse().ok()).collect()
        }
    }

    fn lives(pid: i32) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with('Z'))
    }

    fn owner() -> Owner {
        (GroupId::new("g"), ResourceId::new("r"))
    }

    async fn next(inbox: &mut tokio::sync::mpsc::UnboundedReceiver<WatchFired>) -> String {
        let seen = tokio::time::timeout(Duration::from_secs(10), inbox.recv()).await;
        match seen {
            Ok(Some(WatchFired { what, .. })) => what,
            other => panic!("no event: {other:?}"),
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_change_of_a_watched_resource_is_passed_on_and_the_source_ends_with_the_watch() {
        let fixture = Fixture::new();
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let (to_loop, mut inbox) = EventSender::channel();
                let mut drbd = DrbdWatches::new(to_loop);
                drbd.program = Some(fixture.0.join(TOOL));
                drbd.add(&owner(), "r0");
                assert_eq!(next(&mut inbox).await, "DRBD: r0: appeared");
                fixture.says("create resource name:r1 role:Secondary");
                fixture.says("change device name:r0 volume:0 disk:Failed");
                assert_eq!(next(&mut inbox).await, "DRBD: r0: disk 0 UpToDate -> Failed");
                // An unexpected line restarts the tool, and the new dump shows the difference.
                std::fs::write(fixture.0.join("next"), DUMP).expect("write");
                fixture.says("something else");
                std::fs::rename(fixture.0.join("next"), fixture.0.join("says")).expect("rename");
                assert_eq!(next(&mut inbox).await, "DRBD: r0: disk 0 Failed -> UpToDate");
                let pids = fixture.pids();
                assert_eq!(pids.len(), 2);
                drbd.remove(&owner(), "r0");
                let began = std::time::Instant::now();
                while pids.iter().any(|pid| lives(*pid)) {
                    assert!(began.elapsed() < Duration::from_secs(10), "the source goes on");
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                assert!(inbox.try_recv().is_err());
            })
            .await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_source_that_dies_is_started_again() {
        let fixture = Fixture::new();
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let (to_loop, mut inbox) = EventSender::channel();
                let mut drbd = DrbdWatches::new(to_loop);
                drbd.program = Some(fixture.0.join(TOOL));
                drbd.add(&owner(), "r0");
                assert_eq!(next(&mut inbox).await, "DRBD: r0: appeared");
                let later = DUMP.replace("UpToDate", "Outdated");
                std::fs::write(fixture.0.join("says"), later).expect("write");
                let first = fixture.pids()[0];
                nix::sys::signal::kill(
                    nix::unistd::Pid::from_raw(first),
                    nix::sys::signal::Signal::SIGKILL,
                )
                .expect("kill");
                assert_eq!(next(&mut inbox).await, "DRBD: r0: disk 0 UpToDate -> Outdated");
                drbd.remove(&owner(), "r0");
            })
            .await;
    }
}
