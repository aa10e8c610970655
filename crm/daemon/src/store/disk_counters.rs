//! The file `counters`, which shows when a node has been reverted to a snapshot (R39).
//!
//! Each line has a store's id and its counter, and for a peer also its name. The file is
//! overwritten in place every second. No line crosses a sector, so after a power cut each line is
//! either the old or the new one.

use crate::event_sender::EventSender;
use crm_core::Input;
use crm_core::data::rollback::DiskCounters;
use crm_core::types::id::{NodeId, StoreId};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};

const FILE: &str = "counters";
const LINE_BYTES: usize = 128;
const FILE_BYTES_MAX: u64 = 1024 * 1024;
const STACK_BYTES: usize = 128 * 1024;

/// The thread that writes the file. If the disk hangs or fails, the counter only stands still.
#[derive(Debug)]
pub(crate) struct CounterWriter(SyncSender<DiskCounters>);

impl CounterWriter {
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start(
        state: &Path,
        store: StoreId,
        to_loop: EventSender<Input>,
    ) -> io::Result<Self> {
        let (sender, receiver) = sync_channel::<DiskCounters>(1);
        let state = state.to_owned();
        let work = move || {
            let mut is_listed = false;
            for counters in receiver {
                // The readiness checks report a state directory that cannot be written.
                is_listed = save(&state, store, &counters).is_ok()
                    && (is_listed || sync_directory(&state).is_ok());
                if is_listed {
                    to_loop.input(Input::CountersStored { own: counters.own });
                }
            }
        };
        let thread = std::thread::Builder::new().name("crmd-counters".to_owned());
        thread.stack_size(STACK_BYTES).spawn(work).map(|_| CounterWriter(sender))
    }

    pub(crate) fn write(&self, counters: DiskCounters) {
        // While the disk is busy, the core keeps asking.
        let _ = self.0.try_send(counters);
    }
}

/// A missing file counts as zero, because a snapshot may be older than the file. The values may not
/// be durable until [`sync`] has returned.
///
/// # Errors
/// The file cannot be read.
pub(crate) fn load(state: &Path, own_store: StoreId) -> io::Result<DiskCounters> {
    let mut counters = DiskCounters::default();
    let file = match File::open(state.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(counters),
        other => other?,
    };
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;

    for (store, counter, peer) in bytes.chunks(LINE_BYTES).filter_map(parse_line) {
        match peer {
            Some(peer) => {
                counters.peers.entry(peer).or_default().insert(store, counter);
            }
            None if store == own_store => counters.own = counter,
            None => {}
        }
    }
    Ok(counters)
}

/// Syncs what the last daemon may have left unsynced. If such a value were reported, a power cut
/// would look like a rollback. The first write of the state follows, and syncs the directory.
///
/// # Errors
/// The file cannot be synced.
pub(crate) fn sync(state: &Path) -> io::Result<()> {
    match File::open(state.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.sync_data(),
    }
}

fn parse_line(line: &[u8]) -> Option<(StoreId, u64, Option<NodeId>)> {
    let mut words = std::str::from_utf8(line).ok()?.strip_suffix('\n')?.split_whitespace();
    let store = StoreId(u128::from_str_radix(words.next()?, 16).ok()?);
    Some((store, words.next()?.parse().ok()?, words.next().map(NodeId::new)))
}

fn save(state: &Path, own_store: StoreId, counters: &DiskCounters) -> io::Result<()> {
    let line = |store: StoreId, counter: u64, peer: &str| {
        let words = format!("{:032x} {counter} {peer}", store.0);
        format!("{words:width$.width$}\n", width = LINE_BYTES - 1)
    };
    let mut text = line(own_store, counters.own, "");
    for (peer, stores) in &counters.peers {
        text.extend(stores.iter().map(|(store, counter)| line(*store, *counter, peer.as_str())));
    }

    let mut options = File::options();
    let file =
        options.create(true).write(true).truncate(false).mode(0o600).open(state.join(FILE))?;
    file.write_all_at(text.as_bytes(), 0)?;
    if file.metadata()?.len() > text.len() as u64 {
        file.set_len(text.len() as u64)?;
    }
    file.sync_data()
}

fn sync_directory(state: &Path) -> io::Result<()> {
    File::open(state)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    const OWN: StoreId = StoreId(u128::MAX);

    fn counters(value: u64, peers: u128) -> DiskCounters {
        let peer = |n: u128| (NodeId::new(&format!("{n:063}")), [(StoreId(n), value)].into());
        DiskCounters { own: value, peers: (0..peers).map(peer).collect() }
    }

    #[test]
    fn r39_saved_counters_are_loaded_for_the_same_store() {
        let dir = TempDir::new();
        assert_eq!(load(dir.path(), OWN).expect("loaded"), DiskCounters::default());
        for saved in [counters(u64::MAX, 9), counters(7, 1)] {
            save(dir.path(), OWN, &saved).expect("saved");
            assert_eq!(load(dir.path(), OWN).expect("loaded"), saved);
        }
        assert_eq!(load(dir.path(), StoreId(1)).expect("loaded").own, 0);
    }

    #[test]
    fn r39_a_write_that_a_power_cut_tears_invents_no_value() {
        let dir = TempDir::new();
        let versions = [99, 100].map(|value| {
            save(dir.path(), OWN, &counters(value, 11)).expect("saved");
            std::fs::read(dir.join(FILE)).expect("read")
        });
        for written in 0..8_usize {
            let sector = |n: usize| &versions[written >> n & 1][n * 512..][..512];
            std::fs::write(dir.join(FILE), [0, 1, 2].map(sector).concat()).expect("write");

            let found = load(dir.path(), OWN).expect("loaded");
            let values = found.peers.values().flat_map(|it| it.values()).chain([&found.own]);
            assert_eq!(values.filter(|value| [99, 100].contains(*value)).count(), 12);
        }
    }
}
