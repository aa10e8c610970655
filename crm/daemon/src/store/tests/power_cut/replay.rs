//! Replays one node's writes on the real store, cutting the power after every disk operation.

use super::crash_states::Files;
use super::fault_disk::{Fault, FaultDisk, Skips, Snapshot};
use super::sent_messages::{Promises, Violation};
use crate::store::{Spare, StateFile, format};
use crm_core::data::record::Stored;
use crm_sim::world::write_log::Entry;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

pub(super) const DIRECTORY: &str = "/var/lib/crm";

/// How many cases were tried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) writes: u64,
    /// Disk operations after which the power was cut.
    pub(super) cuts: u64,
    /// Disks found after a power failure.
    pub(super) crash_states: u64,
    /// Daemons that were killed between two operations and restarted with the power on.
    pub(super) kills: u64,
    pub(super) failures: u64,
    pub(super) promises: u64,
}

/// A disk that holds only this store.
pub(super) fn boot(stored: &Stored, skips: Option<Skips>) -> FaultDisk {
    let (file, lock) = (Path::new(DIRECTORY).join("state"), Path::new(DIRECTORY).join("lock"));
    let mut files = vec![(lock.as_path(), Vec::new())];
    if stored.writes > 0 || stored.record.is_some() {
        files.push((file.as_path(), format::encode(stored).expect("encoded")));
    }
    FaultDisk::holding(Snapshot::with(&files), skips)
}

pub(super) fn store(disk: &FaultDisk) -> StateFile<FaultDisk> {
    StateFile::on(disk.clone(), Path::new(DIRECTORY))
}

impl Counts {
    pub(super) fn add(&mut self, more: &Counts) {
        self.writes += more.writes;
        self.cuts += more.cuts;
        self.crash_states += more.crash_states;
        self.kills += more.kills;
        self.failures += more.failures;
        self.promises += more.promises;
    }
}

/// Deliberate mistakes of the simulated daemon, which the test must detect.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Mistakes {
    pub(super) skips: Option<Skips>,
    /// It announces the state that it read at start-up without writing it again first.
    pub(super) trusts_what_it_reads: bool,
    /// It announces a state before writing it.
    pub(super) says_before: bool,
    /// It continues after a failed write as if that had succeeded.
    pub(super) ignores_failures: bool,
    /// It overwrites the spare file of the previous instance.
    pub(super) takes_what_lies_there: bool,
}

pub(super) struct Replay {
    mistakes: Mistakes,
    disk: FaultDisk,
    /// The spare of the current daemon instance.
    spare: Spare,
    promises: Promises,
    /// The post-crash disks on which a further write was already tried.
    gone_on: BTreeSet<Files>,
    read: HashMap<Arc<Vec<u8>>, Result<Option<Stored>, String>>,
    pub(super) counts: Counts,
}

impl Replay {
    pub(super) fn new(mistakes: Mistakes) -> Replay {
        Replay {
            disk: FaultDisk::default(),
            spare: Spare::default(),
            promises: Promises::default(),
            gone_on: BTreeSet::new(),
            read: HashMap::new(),
            counts: Counts::default(),
            mistakes,
        }
    }

    /// # Errors
    /// The first promise that a power failure, kill or I/O error violates.
    pub(super) fn run(&mut self, diary: &[Entry]) -> Result<(), Violation> {
        let mut waiting: Vec<(crm_core::types::id::WriteId, &Stored)> = Vec::new();
        for entry in diary {
            match entry {
                Entry::Starts(stored) => {
                    waiting.clear();
                    self.disk = boot(stored, self.mistakes.skips);
                    self.spare = Spare::default();
                }
                Entry::Writes(write, stored) => waiting.push((*write, stored)),
                Entry::Synced(write) => {
                    while waiting.first().is_some_and(|(first, _)| first <= write) {
                        let (_, stored) = waiting.remove(0);
                        self.writes(stored)?;
                    }
                }
                Entry::Says(claim) => {
                    self.counts.promises += 1;
                    self.promises.record(claim)?;
                }
            }
        }
        Ok(())
    }

    fn writes(&mut self, stored: &Stored) -> Result<(), Violation> {
        self.counts.writes += 1;
        self.gone_on.clear();
        if self.mistakes.says_before {
            self.promises.record_store(stored)?;
        }
        let before = self.disk.now();
        self.fails_everywhere(&before, stored)?;
        let first = self.disk.operations() + 1;
        self.disk.watch();
        let mut spare = self.spare;
        store(&self.disk)
            .save(stored, &mut spare)
            .map_err(|error| Violation::CannotGoOn(error.to_string()))?;
        self.spare = spare;
        let steps = self.disk.watched();
        assert_eq!(steps.len() as u64, self.disk.operations() + 1 - first);
        for step in &steps {
            let promises = self.promises.clone();
            self.cut(step, &promises)?;
            self.killed(step)?;
        }
        Ok(())
    }

    /// Cuts the power now, and restarts the daemon on every disk that may result.
    fn cut(&mut self, step: &Snapshot, promises: &Promises) -> Result<(), Violation> {
        self.counts.cuts += 1;
        for found in step.crash_states() {
            self.counts.crash_states += 1;
            promises.allows(&self.load(&found))?;
            if !self.gone_on.insert(found.files()) {
                continue;
            }
            // Leftover temporary files must not block the next write.
            let again = FaultDisk::holding(found, self.mistakes.skips);
            let go_on = Stored::new(crm_core::types::id::StoreId(1));
            store(&again)
                .save(&go_on, &mut self.first_spare())
                .map_err(|e| Violation::CannotGoOn(e.to_string()))?;
            if store(&again).load() != Ok(Some(go_on)) {
                return Err(Violation::CannotGoOn(
                    "another store was read than written".to_owned(),
                ));
            }
        }
        Ok(())
    }

    /// Kills only the daemon. The next one reads the kernel's cache, makes that durable by a write,
    /// and only then announces it. The power may fail at every step of that.
    fn killed(&mut self, step: &Snapshot) -> Result<(), Violation> {
        self.counts.kills += 1;
        let found = self.load(step);
        self.promises.allows(&found)?;
        let Ok(Some(mut stored)) = found else { return Ok(()) };
        let mut promises = self.promises.clone();
        if self.mistakes.trusts_what_it_reads {
            promises.record_store(&stored)?;
        }
        stored.writes += 1;
        let disk = FaultDisk::holding(step.clone(), self.mistakes.skips);
        disk.watch();
        store(&disk)
            .save(&stored, &mut self.first_spare())
            .map_err(|e| Violation::CannotGoOn(e.to_string()))?;
        for step in disk.watched() {
            self.cut(&step, &promises)?;
        }
        promises.record_store(&stored)?;
        self.cut(&disk.now(), &promises)
    }

    /// Makes every operation of this write fail in every way. The daemon exits without announcing
    /// the write, and the next one starts with or without a power failure in between.
    fn fails_everywhere(&mut self, before: &Snapshot, stored: &Stored) -> Result<(), Violation> {
        for number in 1.. {
            for fault in [Fault::Full, Fault::Fails, Fault::FailsDone] {
                let disk = FaultDisk::holding(before.clone(), self.mistakes.skips);
                disk.fail(number, fault);
                let mut spare = self.spare;
                let saved = store(&disk).save(stored, &mut spare);
                if disk.operations() < number {
                    return Ok(());
                }
                self.counts.failures += 1;
                let mut promises = self.promises.clone();
                // A harmless failure, such as removing an absent file, counts as success.
                if saved.is_ok() || self.mistakes.ignores_failures {
                    promises.record_store(stored)?;
                }
                let step = disk.now();
                promises.allows(&self.load(&step))?;
                self.cut(&step, &promises)?;
            }
        }
        Ok(())
    }

    /// The spare with which a daemon instance starts.
    fn first_spare(&self) -> Spare {
        match self.mistakes.takes_what_lies_there {
            true => Spare::believed(),
            false => Spare::default(),
        }
    }

    fn load(&mut self, disk: &Snapshot) -> Result<Option<Stored>, String> {
        let path = Path::new(DIRECTORY).join("state");
        let inode = disk.seen.get(&path).and_then(|node| node.inode());
        let Some(bytes) = inode.and_then(|inode| disk.contents.get(&inode)) else {
            return Ok(None);
        };
        let bytes = bytes.seen.clone();
        let read = || store(&FaultDisk::holding(disk.clone(), None)).load();
        if !self.read.contains_key(&bytes) {
            let answer = read();
            if self.read.len() > 1000 {
                self.read.clear();
            }
            self.read.insert(bytes.clone(), answer);
        }
        self.read.get(&bytes).cloned().unwrap_or(Ok(None))
    }
}
