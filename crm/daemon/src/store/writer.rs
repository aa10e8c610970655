//! The thread that writes the store, so that the event loop never waits for the disk.

use super::{Disk, Spare, StateFile};
use crate::event_sender::EventSender;
use crm_core::Input;
use crm_core::data::record::Stored;
use crm_core::types::id::WriteId;
use std::io;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Enough for encoding and a few system calls. It is small because memory may be locked.
const STACK_BYTES: usize = 256 * 1024;

/// How long an exiting daemon waits for the last write before it assumes that the disk hangs.
const LAST_WRITE: Duration = Duration::from_secs(5);

/// The handle to the thread. Each write holds the whole state, so only the newest one is made.
#[derive(Debug)]
pub(crate) struct StoreWriter {
    slot: Arc<(Mutex<Slot>, Condvar)>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Slot {
    next: Option<(WriteId, Box<Stored>)>,
    ended: bool,
    /// The thread has finished.
    gone: bool,
}

impl StoreWriter {
    /// The thread owns `lock`, the lock on the store. A hanging write may complete long after its
    /// daemon gave up, and must not overwrite what another daemon has written since (AS1).
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start<D, L>(
        store: StateFile<D>,
        to_loop: EventSender<Input>,
        lock: L,
    ) -> io::Result<StoreWriter>
    where
        D: Disk + Send + 'static,
        L: Send + 'static,
    {
        StoreWriter::start_after(|| Ok(()), store, to_loop, lock)
    }

    /// Like [`StoreWriter::start`], but the thread runs `prepare` before its first write. An error
    /// of it counts as a failed write.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start_after<D, L>(
        prepare: impl FnOnce() -> Result<(), String> + Send + 'static,
        store: StateFile<D>,
        to_loop: EventSender<Input>,
        lock: L,
    ) -> io::Result<StoreWriter>
    where
        D: Disk + Send + 'static,
        L: Send + 'static,
    {
        let slot: Arc<(Mutex<Slot>, Condvar)> = Arc::default();
        let theirs = slot.clone();
        let thread = std::thread::Builder::new()
            .name("crmd-store".to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || {
                crate::realtime::set_thread_priority();
                match prepare() {
                    Ok(()) => work(&store, &theirs, &to_loop),
                    Err(reason) => to_loop.input(Input::WriteFailed { reason }),
                }
                drop(lock);
                let (slot, condvar) = &*theirs;
                slot.lock().unwrap_or_else(PoisonError::into_inner).gone = true;
                condvar.notify_all();
            })?;
        Ok(StoreWriter { slot, thread: Some(thread) })
    }

    /// The reply is `Written` for this or a later write, or a single `WriteFailed`.
    pub(crate) fn write(&self, write: WriteId, stored: Box<Stored>) {
        let (slot, condvar) = &*self.slot;
        slot.lock().unwrap_or_else(PoisonError::into_inner).next = Some((write, stored));
        condvar.notify_all();
    }

    /// Does not wait for the last write on exit. No other node has been told of that write.
    pub(crate) fn abandon(&mut self) {
        self.thread = None;
    }
}

impl Drop for StoreWriter {
    /// Waits for the pending write, unless the disk hangs.
    fn drop(&mut self) {
        let (slot, condvar) = &*self.slot;
        let mut guard = slot.lock().unwrap_or_else(PoisonError::into_inner);
        guard.ended = true;
        condvar.notify_all();
        if self.thread.is_none() {
            return;
        }
        let waited = condvar.wait_timeout_while(guard, LAST_WRITE, |slot| !slot.gone);
        let (guard, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let gone = guard.gone;
        drop(guard);
        if let Some(thread) = self.thread.take().filter(|_| gone) {
            let _ = thread.join();
        }
    }
}

fn work<D: Disk>(
    store: &StateFile<D>,
    slot: &(Mutex<Slot>, Condvar),
    to_loop: &EventSender<Input>,
) {
    let (slot, condvar) = slot;
    let mut spare = Spare::default();
    loop {
        let mut guard = slot.lock().unwrap_or_else(PoisonError::into_inner);
        let (write, stored) = loop {
            if let Some(next) = guard.next.take() {
                break next;
            }
            if guard.ended {
                return;
            }
            guard = condvar.wait(guard).unwrap_or_else(PoisonError::into_inner);
        };
        drop(guard);
        if let Err(error) = store.save(&stored, &mut spare) {
            let reason = format!("{} cannot be written: {error}", store.file().display());
            to_loop.input(Input::WriteFailed { reason });
            // Never retry a failed fsync: its success would prove nothing (AS1).
            return;
        }
        to_loop.input(Input::Written { write });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::id::StoreId;
    use crm_test_support::TempDir;

    #[test]
    fn as1_the_newest_write_is_on_the_disk_when_it_is_answered() {
        let dir = TempDir::new();
        let store = StateFile::new(dir.path());
        let (to_loop, mut inbox) = EventSender::channel();
        let writer = StoreWriter::start(store.clone(), to_loop, ()).expect("thread");
        for number in 1..=100 {
            let stored = Stored { writes: number, ..Stored::new(StoreId(1)) };
            writer.write(WriteId(number), Box::new(stored));
        }
        loop {
            let Some(Input::Written { write }) = inbox.blocking_recv() else {
                panic!("expected an answer");
            };
            let on_disk = store.load().expect("good").expect("there");
            assert!(on_disk.writes >= write.0);
            if write == WriteId(100) {
                break;
            }
        }
    }

    #[test]
    fn r39_no_write_is_answered_unless_the_preparation_has_succeeded() {
        let dir = TempDir::new();
        let store = StateFile::new(dir.path());
        let (to_loop, mut inbox) = EventSender::channel();
        let prepare = || Err("not synced".to_owned());
        let writer = StoreWriter::start_after(prepare, store.clone(), to_loop, ()).expect("thread");
        writer.write(WriteId(1), Box::new(Stored::new(StoreId(1))));
        drop(writer);

        let answer = inbox.blocking_recv();
        assert!(matches!(answer, Some(Input::WriteFailed { .. })), "{answer:?}");
        assert_eq!(store.load(), Ok(None));
    }

    #[test]
    fn as1_after_a_failed_write_nothing_is_answered_any_more() {
        let dir = TempDir::new();
        let store = StateFile::new(&dir.path().join("missing"));
        let (to_loop, mut inbox) = EventSender::channel();
        let writer = StoreWriter::start(store, to_loop, ()).expect("thread");
        writer.write(WriteId(1), Box::new(Stored::new(StoreId(1))));
        let Some(Input::WriteFailed { reason }) = inbox.blocking_recv() else {
            panic!("expected the failure");
        };
        assert!(reason.contains("missing"), "{reason}");
        std::fs::create_dir(dir.path().join("missing")).expect("mkdir");
        writer.write(WriteId(2), Box::new(Stored::new(StoreId(1))));
        drop(writer);
        assert!(inbox.blocking_recv().is_none(), "no later success");
    }

    #[test]
    fn as1_a_daemon_ends_without_a_write_that_hangs_and_its_store_stays_locked_till_that_is_over() {
        let dir = TempDir::new();
        let store = StateFile::new(dir.path());
        let (to_loop, mut inbox) = EventSender::channel();
        let hold = || crate::store::state_lock::hold(&dir.path().join("lock"), "the write", "");
        let writer =
            StoreWriter::start(store.clone(), to_loop, hold().expect("free")).expect("thread");
        for number in 1..=2 {
            writer.write(WriteId(number), Box::new(Stored::new(StoreId(1))));
            assert!(inbox.blocking_recv().is_some());
        }
        // Opening a FIFO without a reader blocks forever, like a hanging disk.
        let spare = super::super::spare::spare_of(&store.file());
        std::fs::remove_file(&spare).expect("a spare file");
        nix::unistd::mkfifo(&spare, nix::sys::stat::Mode::S_IRWXU).expect("a pipe");
        writer.write(WriteId(3), Box::new(Stored::new(StoreId(1))));
        let begun = std::time::Instant::now();
        drop(writer);
        assert!(begun.elapsed() >= LAST_WRITE, "what was given is waited for");
        assert!(hold().is_err(), "the write may still end");
        let reader = std::thread::spawn(move || std::fs::read(spare));
        while hold().is_err() {
            assert!(begun.elapsed() < LAST_WRITE * 8, "the lock is never given back");
            std::thread::sleep(Duration::from_millis(5));
        }
        let _ = reader.join();
    }
}
