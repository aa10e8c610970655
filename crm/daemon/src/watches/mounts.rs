//! `watch mount PATH`, by polling `/proc/self/mountinfo` for the priority event that the kernel
//! raises at every change of the mount table. Only changes at a watched path are reported.

use super::{Owner, WatchFired, changed};
use crate::event_sender::EventSender;
use crm_collections::{SortedMap, SortedSet};
use crm_linux::mountinfo::{Mount, Table};
use crm_linux::procfs::nonblocking::read_bytes;
use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::task::AbortHandle;

/// Minimum time between two reads of the table, in case of a storm of unrelated mounts.
const PAUSE: Duration = Duration::from_millis(5);
const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct MountWatches {
    to_loop: EventSender<WatchFired>,
    watched: Rc<RefCell<WatchedPaths>>,
    /// Runs only while something is watched, so an idle daemon holds no file open.
    listening: Option<AbortHandle>,
}

/// The watchers of each path, and what was mounted there at the last read.
type WatchedPaths = SortedMap<String, (SortedSet<Owner>, Vec<Mount>)>;

impl MountWatches {
    pub(super) fn new(to_loop: EventSender<WatchFired>) -> MountWatches {
        MountWatches { to_loop, watched: Rc::default(), listening: None }
    }

    pub(super) fn add(&mut self, owner: &Owner, path: &str) {
        let now = mounted(&Table::parse(&read_bytes(Table::OWN).unwrap_or_default()), path);
        let mut watched = self.watched.borrow_mut();
        let entry = watched.entry(path.to_owned()).or_insert_with(|| (SortedSet::new(), now));
        entry.0.insert(owner.clone());
        drop(watched);
        self.listening.get_or_insert_with(|| {
            let (to_loop, watched) = (self.to_loop.clone(), self.watched.clone());
            let task = tokio::task::spawn_local(async move {
                loop {
                    let _ = listen(&to_loop, &watched).await;
                    tokio::time::sleep(RETRY).await;
                }
            });
            task.abort_handle()
        });
    }

    pub(super) fn remove(&mut self, owner: &Owner, path: &str) {
        let mut watched = self.watched.borrow_mut();
        if let Some((owners, _)) = watched.get_mut(path) {
            owners.remove(owner);
            if owners.is_empty() {
                watched.remove(path);
            }
        }
        if watched.is_empty()
            && let Some(task) = self.listening.take()
        {
            task.abort();
        }
    }
}

async fn listen(
    to_loop: &EventSender<WatchFired>,
    watched: &RefCell<WatchedPaths>,
) -> io::Result<()> {
    let table = crm_linux::syscall::register(File::open(Table::OWN)?, Interest::PRIORITY)?;
    loop {
        // Read before waiting, to catch changes from before the file was opened.
        let mut file = table.get_ref();
        let mut bytes = Vec::new();
        file.rewind()?;
        file.read_to_end(&mut bytes)?;
        compare(to_loop, &mut watched.borrow_mut(), &Table::parse(&bytes));
        let mut ready = table.ready(Interest::PRIORITY).await?;
        ready.clear_ready();
        tokio::time::sleep(PAUSE).await;
    }
}

fn compare(to_loop: &EventSender<WatchFired>, watched: &mut WatchedPaths, table: &Table) {
    for (path, (owners, before)) in watched {
        let now = mounted(table, path);
        if now != *before {
            let what = match now.is_empty() {
                true => format!("{path} is not mounted any more"),
                false => format!("the mount at {path} changed"),
            };
            owners.iter().for_each(|owner| changed(to_loop, owner, what.clone()));
            *before = now;
        }
    }
}

/// The mounts at `path`, the topmost last.
fn mounted(table: &Table, path: &str) -> Vec<Mount> {
    table.mounts.iter().filter(|mount| mount.at == Path::new(path)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::until;
    use crm_core::types::id::{GroupId, ResourceId};

    const TABLE: &str = "30 1 8:1 / / rw - ext4 /dev/sda1 rw\n\
                         41 30 8:2 / /data1 rw,noatime - ext4 /dev/drbd0 rw\n\
                         42 30 8:3 / /a\\040b rw - ext4 /dev/drbd1 rw\n";

    fn table(text: &str) -> Table {
        Table::parse(text.as_bytes())
    }

    #[test]
    fn paths_are_compared_whole_and_need_not_be_utf8() {
        let first = b"40 30 8:9 / /mnt/b\xfccher rw - ext4 /dev/sdb1 rw\n";
        let table = Table::parse(&[first, TABLE.as_bytes()].concat());
        let counts =
            ["/data1", "/data1/", "/a b", "/", "/data"].map(|path| mounted(&table, path).len());
        assert_eq!(counts, [1, 1, 1, 1, 0]);
    }

    #[test]
    fn only_a_change_at_the_watched_path_is_reported() {
        let (to_loop, mut inbox) = EventSender::channel();
        let owner = (GroupId::new("g"), ResourceId::new("r"));
        let before = mounted(&table(TABLE), "/data1");
        let mut watched = WatchedPaths::new();
        watched.insert("/data1".to_owned(), ([owner].into(), before));
        compare(
            &to_loop,
            &mut watched,
            &table(&format!("{TABLE}43 30 8:4 / /other rw - ext4 /dev/x rw\n")),
        );
        assert!(inbox.try_recv().is_err());
        // The kernel remounts a filesystem read-only when its disk fails.
        let read_only = TABLE.replace("drbd0 rw", "drbd0 ro");
        compare(&to_loop, &mut watched, &table(&read_only));
        assert!(matches!(inbox.try_recv(), Ok(WatchFired { .. })));
        compare(&to_loop, &mut watched, &table(""));
        let Ok(WatchFired { what, .. }) = inbox.try_recv() else { panic!("no event") };
        assert!(what.contains("not mounted"), "{what}");
        compare(&to_loop, &mut watched, &table(""));
        assert!(inbox.try_recv().is_err(), "told once");
    }

    #[test]
    fn i10_nothing_stays_open_for_what_is_watched_no_more() {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        let tasks = |watched: &Rc<_>| Rc::strong_count(watched) - 1;
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let (to_loop, _inbox) = EventSender::channel();
            let owner = (GroupId::new("g"), ResourceId::new("r"));
            let mut watches = MountWatches::new(to_loop);
            for _ in 0..3 {
                watches.add(&owner, "/");
                watches.add(&owner, "/proc");
                until("one task listens", || tasks(&watches.watched) == 1).await;
                watches.remove(&owner, "/");
                until("another one is left", || tasks(&watches.watched) == 1).await;
                watches.remove(&owner, "/proc");
                until("its task is gone", || tasks(&watches.watched) == 0).await;
            }
        });
    }
}
