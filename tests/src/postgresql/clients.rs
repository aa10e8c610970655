//! Clients in the laboratory's client network: some write and remember what was acknowledged, others ask for the role.

use super::connection::Connection;
use crate::namespaces::Laboratory;
use crm_collections::SortedMap;
use nix::sched::{CloneFlags, setns};
use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A client drops its connection when an answer takes longer than this.
const PATIENCE: Duration = Duration::from_millis(500);
/// No client runs longer, whatever becomes of the test.
const LONGEST: Duration = Duration::from_secs(1800);

/// Each acknowledged number, and when the client was told.
pub type Written = SortedMap<u64, Instant>;

fn in_network<T: Send + 'static>(
    lab: &Laboratory,
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let network =
        File::open(format!("/proc/{}/ns/net", lab.client_process())).expect("the client's network");
    std::thread::spawn(move || {
        setns(network, CloneFlags::CLONE_NEWNET).expect("the way into the client's network");
        work()
    })
}

/// Runs one statement over a new connection.
///
/// # Errors
/// No server answers within five seconds, or it refuses.
pub fn ask(lab: &Laboratory, address: &str, statement: &str) -> io::Result<Vec<String>> {
    let (address, statement) = (address.to_owned(), statement.to_owned());
    let asked =
        in_network(lab, move || Connection::open(&address, PATIENCE * 10)?.query(&statement));
    asked.join().expect("the client")
}

/// Threads that each repeat one step, until this is dropped.
#[derive(Default)]
struct Crowd {
    ends: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Crowd {
    fn add(
        &mut self,
        lab: &Laboratory,
        interval: Duration,
        mut step: impl FnMut() + Send + 'static,
    ) {
        let (ends, deadline) = (self.ends.clone(), Instant::now() + LONGEST);
        self.threads.push(in_network(lab, move || {
            while !ends.load(Ordering::Relaxed) && Instant::now() < deadline {
                let begun = Instant::now();
                step();
                std::thread::sleep(interval.saturating_sub(begun.elapsed()));
            }
        }));
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

/// Asks over the kept connection, or over a new one. After an error there is none.
fn query(kept: &mut Option<Connection>, address: &str, statement: &str) -> Option<Vec<String>> {
    let mut connection = kept.take().or_else(|| Connection::open(address, PATIENCE).ok())?;
    let rows = connection.query(statement).ok()?;
    *kept = Some(connection);
    Some(rows)
}

/// Eight clients that each insert a new number into the table `t` every 40 ms.
pub struct Load {
    crowd: Crowd,
    written: Arc<Mutex<Written>>,
}

impl Load {
    /// After an error a client tries the next address.
    #[must_use]
    pub fn start(lab: &Laboratory, addresses: &[&str]) -> Load {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let mut load = Load { crowd: Crowd::default(), written: Arc::default() };
        for _ in 0..8 {
            let mut addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            let (written, mut kept) = (load.written.clone(), None);
            load.crowd.add(lab, Duration::from_millis(40), move || {
                let number = NEXT.fetch_add(1, Ordering::Relaxed);
                if query(&mut kept, &addresses[0], &format!("INSERT INTO t VALUES ({number})"))
                    .is_some()
                {
                    written
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .insert(number, Instant::now());
                } else {
                    addresses.rotate_left(1);
                }
            });
        }
        load
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.written.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Waits until so many more inserts are acknowledged.
    pub fn wait_for(&self, lab: &Laboratory, more: usize) {
        let wanted = self.count() + more;
        lab.wait("inserts are acknowledged", Duration::from_secs(180), |_| self.count() >= wanted);
    }

    /// The longest time without an acknowledged insert that ended after `since`.
    #[must_use]
    pub fn gap(&self, since: Instant) -> Duration {
        self.gaps(since).into_iter().max().unwrap_or_default()
    }

    /// All such times.
    #[must_use]
    pub fn gaps(&self, since: Instant) -> Vec<Duration> {
        let written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let mut times: Vec<Instant> = written.values().copied().collect();
        times.sort();
        times.windows(2).filter(|two| two[1] > since).map(|two| two[1] - two[0]).collect()
    }

    /// Ends the clients. Returns what was acknowledged, and which of it the server at this address lacks.
    #[must_use]
    pub fn end(self, lab: &Laboratory, address: &str) -> (Written, Vec<u64>) {
        drop(self.crowd);
        let written = self.written.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut missing = written.clone();
        lab.wait("the rows are read", Duration::from_secs(60), |lab| {
            let Ok(rows) = ask(lab, address, "SELECT n FROM t") else { return false };
            for number in rows.iter().filter_map(|row| row.parse().ok()) {
                missing.remove(&number);
            }
            true
        });
        (written, missing.into_keys().collect())
    }
}

/// Asks an address for `pg_is_in_recovery()` twenty times a second.
pub struct Asker {
    _crowd: Crowd,
    begun: Instant,
    /// How often a primary answered, and how often a standby.
    answers: Arc<[AtomicU64; 2]>,
}

impl Asker {
    /// `keeps`: over one connection for as long as it lasts; else over a new one each time.
    #[must_use]
    pub fn start(lab: &Laboratory, address: &'static str, keeps: bool) -> Asker {
        let (mut crowd, answers) = (Crowd::default(), Arc::<[AtomicU64; 2]>::default());
        let (counts, mut kept) = (answers.clone(), None);
        crowd.add(lab, Duration::from_millis(50), move || {
            if let Some(rows) = query(&mut kept, address, "SELECT pg_is_in_recovery()") {
                counts[usize::from(rows != ["f"])].fetch_add(1, Ordering::Relaxed);
            }
            kept.take_if(|_| !keeps);
        });
        Asker { _crowd: crowd, begun: Instant::now(), answers }
    }

    #[must_use]
    pub fn answers_of_a_standby(&self) -> u64 {
        self.answers[1].load(Ordering::Relaxed)
    }

    /// Answers a second, from its start on.
    #[must_use]
    pub fn rate(&self) -> f64 {
        let all: u64 = self.answers.iter().map(|count| count.load(Ordering::Relaxed)).sum();
        all as f64 / self.begun.elapsed().as_secs_f64()
    }
}
