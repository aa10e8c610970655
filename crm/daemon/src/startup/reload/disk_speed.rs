//! Times the disk of the state directory before a reload.
//!
//! A running daemon tolerates a slow disk, because it writes its state only when the cluster
//! decides something. A reload does not:
//!
//! - A process cannot exit while one of its threads waits for a sync, so the node stays silent.
//! - If the other nodes rely on the watchdog, the new daemon may feed it only with a lease (R13).
//!   The lease needs several writes of the state.

use crate::store::{Disk, SystemDisk, replace_file};
use crm_core::data::record::Record;
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

const TEST_FILE: &str = "reload-check";
/// A busy disk completes a single write quickly now and then.
const QUICK_WRITES: u32 = 3;
/// How long to wait for the disk to become quick: half of the time that the whole check may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long a write may take if the node is to survive a reload. `None`: any time.
pub(super) fn longest_write(
    cluster: &Cluster,
    record: &Record,
    node: &NodeId,
    is_armed: bool,
) -> Option<Span> {
    let timing = &cluster.timing;
    // An armed watchdog keeps its timeout, even if the configuration has changed or dropped it.
    let listed = record.armed.get(node).map(|armed| armed.times.watchdog);
    let watchdog = listed.map_or(timing.watchdog, |timeout| timeout.min(timing.watchdog));

    // The exit may wait for one write. The other half of the pause is left for the start.
    let pause = crm_config::pause_limits(cluster).into_iter().find(|limit| limit.node == *node);
    let pause = pause.map(|limit| limit.longest).into_iter().chain(is_armed.then_some(watchdog));
    let for_exit = pause.min().map(|pause| Span(pause.0 / 2));

    // Up to four writes precede the lease, and get a quarter of the timeout. One more follows, and
    // delays the renewal.
    let needs_lease = is_armed && record.may_rely_on_watchdog(node);
    let for_lease = needs_lease.then(|| Span(watchdog.0 / 16).min(Span(timing.lease.0 / 4)));

    for_exit.into_iter().chain(for_lease).min()
}

/// # Errors
/// Writes in the directory keep taking longer than `limit`.
pub(super) fn check(state: &Path, limit: Span) -> Result<(), String> {
    let directory = state.to_owned();
    let write = move || write_like_the_store(&directory);
    if becomes_quick(write, Duration::from_micros(limit.as_micros()), PATIENCE)? {
        return Ok(());
    }
    Err(format!(
        "the disk of {} is busy: writes take longer than {limit:#}, so a reload could get this \
         node fenced or reset\nhint: reload again when the disk is less busy. If it is always \
         this slow, run `systemctl restart crmd`, which moves the groups first",
        state.display()
    ))
}

fn write_like_the_store(state: &Path) {
    let file = state.join(TEST_FILE);
    // The state's space is preallocated, so a full disk is no reason to refuse. It is still timed.
    if replace_file(&file, &[0xa5; 4096], 0o600).is_err() {
        let _ = SystemDisk.sync_directory(state);
    }
    let _ = std::fs::remove_file(file);
}

/// Whether several writes in a row take at most `limit`, before `patience` has passed. The writes
/// run in a separate thread, because a single write may outlast `patience`.
fn becomes_quick(
    mut write: impl FnMut() + Send + 'static,
    limit: Duration,
    patience: Duration,
) -> Result<bool, String> {
    let (sender, receiver) = mpsc::channel();
    let end = Instant::now() + patience;
    let work = move || {
        let mut quick = 0;
        while quick < QUICK_WRITES && Instant::now() < end {
            let begun = Instant::now();
            write();
            quick = if begun.elapsed() <= limit { quick + 1 } else { 0 };
        }
        let _ = sender.send(quick == QUICK_WRITES);
    };

    let thread = std::thread::Builder::new().spawn(work);
    thread.map_err(|error| format!("cannot start a thread: {error}"))?;
    Ok(receiver.recv_timeout(patience).unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::id::StoreId;
    use crm_test_support::TempDir;

    const LIMIT: Duration = Duration::from_millis(100);

    /// A disk on which the writes with these numbers are slow.
    fn is_accepted(is_slow: fn(u32) -> bool, patience: Duration) -> bool {
        let mut number = 0;
        let write = move || {
            number += 1;
            if is_slow(number) {
                std::thread::sleep(LIMIT * 2);
            }
        };
        becomes_quick(write, LIMIT, patience).expect("a thread")
    }

    #[test]
    fn a_short_burst_is_waited_out_but_a_lucky_write_is_not_enough() {
        assert!(is_accepted(|_| false, PATIENCE));
        assert!(is_accepted(|number| number <= 2, PATIENCE));
        assert!(!is_accepted(|number| number % 3 == 0, LIMIT * 5));
    }

    #[test]
    fn a_write_that_hangs_is_not_awaited() {
        let (_keeps_it_waiting, receiver) = mpsc::channel::<()>();
        let write = move || receiver.recv().unwrap_or_default();
        assert_eq!(becomes_quick(write, LIMIT, LIMIT), Ok(false));
    }

    #[test]
    fn the_check_leaves_no_file_and_accepts_a_directory_that_takes_none() {
        let dir = TempDir::new();
        assert_eq!(check(dir.path(), Span::secs(5)), Ok(()));
        assert_eq!(std::fs::read_dir(dir.path()).expect("list").count(), 0);
        assert_eq!(check(&dir.path().join("missing"), Span::secs(5)), Ok(()));
    }

    fn limit(nodes: usize, watchdog: &str, is_armed: bool) -> Option<Span> {
        let names = &["alpha", "beta", "gamma"][..nodes];
        let mut text = "cluster: x\nheartbeat: {deadtime: 1s}\nnodes:\n".to_owned();
        let mut fencing = "fencing:\n".to_owned();
        for (name, number) in names.iter().zip(1..) {
            text += &format!("  {name}: {{links: [10.0.0.{number}]{watchdog}}}\n");
            fencing += &format!("  {name}: {{agent: command, command: /off {name}}}\n");
        }
        text += if nodes == 1 { "fencing: none\n" } else { &fencing };

        let cluster = crm_config::parse_for_core(&text).expect("a configuration");
        let alpha = NodeId::new("alpha");
        let mut record = Record::founding(&text, &alpha, StoreId(1));
        record.voters.extend(names.iter().map(|name| (NodeId::new(name), StoreId(1))));
        longest_write(&cluster, &record, &alpha, is_armed)
    }

    #[test]
    fn the_limit_follows_from_what_a_delay_would_cost() {
        const WATCHDOG: &str = ", watchdog: /dev/watchdog";
        assert_eq!(limit(1, "", false), None);
        assert_eq!(limit(1, WATCHDOG, true), Some(Span::secs(5)));
        assert_eq!(limit(2, "", false), Some(Span::millis(5400)));
        assert_eq!(limit(3, "", false), Some(Span::millis(5400)));
        assert_eq!(limit(2, WATCHDOG, true), Some(Span::millis(4375)));
        assert_eq!(limit(3, WATCHDOG, true), Some(Span::millis(625)));

        // The watchdog was removed from the configuration, and is still armed.
        assert_eq!(limit(2, "", true), Some(Span::secs(5)));
        assert_eq!(limit(3, "", true), Some(Span::millis(625)));
    }
}
