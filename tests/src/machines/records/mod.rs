//! A client that sends numbered records to a service address, and the server that fsyncs them.
//!
//! The client is a thread of the test with its own port on the laboratory's switch. So it needs no emulated
//! machine, its times are the host's, and no power cut can touch its list of acknowledgements. It sends each
//! number only once, so a lost record is never written again.

mod frames;

use crm_collections::SortedSet;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use self::frames::Frame;
use super::{LabError, Laboratory, Machine, Result};

/// The command that runs the server in the foreground. Its argument is the absolute path of the file of records.
pub const SERVER: &str = "/usr/bin/python3 -IS /usr/local/lib/record-server.py";
/// Without an answer for this long, the client resolves the service address again.
const ARP_RETRY: Duration = Duration::from_secs(1);

/// Installs the program that [`SERVER`] runs.
///
/// # Errors
/// When the machine does not answer.
pub fn install_server(machine: &mut Machine) -> Result<()> {
    machine.write_file("/usr/local/lib/record-server.py", include_str!("server.py"))
}

/// The server's confirmation that a record is on its disk.
#[derive(Debug, Clone)]
pub struct Acknowledgement {
    /// The record's number.
    pub number: usize,
    /// When the client sent the record.
    pub sent: Instant,
    /// When the client received the acknowledgement.
    pub received: Instant,
    /// The server's host name.
    pub node: String,
    /// Changes whenever the server starts.
    pub instance: String,
    /// What the server's plug-in reported after the fsync, or `-`.
    pub note: String,
}

#[derive(Default)]
struct Shared {
    acknowledgements: Mutex<Vec<Acknowledgement>>,
    arrived: Condvar,
    ended: AtomicBool,
}

/// Sends records until it is dropped. A laboratory can have only one.
pub struct RecordClient {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl RecordClient {
    /// Sends a record to `service` on link 0 once per `interval`, whether or not the last one was acknowledged.
    ///
    /// # Errors
    /// When the client cannot be connected to the switch.
    pub fn start(lab: &Laboratory, service: Ipv4Addr, interval: Duration) -> Result<Self> {
        let card = lab.link(0).host_card("records")?;
        let shared = Arc::new(Shared::default());
        let for_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("record-client".to_owned())
            .spawn(move || for_thread.exchange(&card, service, interval))
            .map_err(LabError::io("start the record client"))?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// All acknowledgements so far, in the order of their arrival.
    pub fn acknowledgements(&self) -> Vec<Acknowledgement> {
        self.shared.lock().clone()
    }

    /// The most recent acknowledgement.
    pub fn latest(&self) -> Option<Acknowledgement> {
        self.shared.lock().last().cloned()
    }

    /// Waits for the first acknowledgement of a record that was sent after `since`.
    ///
    /// # Errors
    /// When none arrives in time.
    pub fn wait_write(&self, since: Instant, within: Duration) -> Result<Acknowledgement> {
        self.wait_for(within, |ack| ack.sent > since)
    }

    /// Waits for the first acknowledgement, past or future, for which `wanted` is true.
    ///
    /// # Errors
    /// When none arrives in time.
    pub fn wait_for(
        &self,
        within: Duration,
        wanted: impl Fn(&Acknowledgement) -> bool,
    ) -> Result<Acknowledgement> {
        let absent = |all: &mut Vec<Acknowledgement>| !all.iter().any(&wanted);
        let waited = self.shared.arrived.wait_timeout_while(self.shared.lock(), within, absent);
        let (all, _) = waited.unwrap_or_else(PoisonError::into_inner);
        all.iter().find(|ack| wanted(ack)).cloned().ok_or_else(|| LabError::Silent {
            what: "waiting for an acknowledged record".to_owned(),
            waited: within,
            last: format!("{:?}", all.last()),
        })
    }

    /// The longest time without an acknowledgement between `since` and now.
    pub fn longest_gap(&self, since: Instant) -> Duration {
        let mut times = vec![since];
        times.extend(self.shared.lock().iter().map(|ack| ack.received).filter(|at| *at > since));
        times.push(Instant::now());
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// The acknowledged records that are not in `file` on `machine`.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn missing(&self, machine: &mut Machine, file: &str) -> Result<Vec<Acknowledgement>> {
        let mut missing = self.acknowledgements();
        let text = machine.ok(&format!("cat {file}"))?;
        let stored: SortedSet<usize> =
            text.lines().filter_map(|line| line.split_once(';')?.0.parse().ok()).collect();
        missing.retain(|ack| !stored.contains(&ack.number));
        Ok(missing)
    }
}

impl Drop for RecordClient {
    fn drop(&mut self) {
        self.shared.ended.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Vec<Acknowledgement>> {
        self.acknowledgements.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The client's thread. A frame that cannot be sent is lost, as on a wire.
    fn exchange(&self, card: &UnixDatagram, service: Ipv4Addr, interval: Duration) {
        let mut sent = Vec::new();
        let mut server = None;
        let (mut next_record, mut next_arp) = (Instant::now(), Instant::now());
        let mut buffer = [0; 2048];

        while !self.ended.load(Ordering::Relaxed) {
            let now = Instant::now();
            if now >= next_arp {
                let _ = card.send(&frames::arp_request(service));
                next_arp = now + ARP_RETRY;
            }
            if now >= next_record {
                if let Some(mac) = server {
                    let _ = card.send(&frames::record(mac, service, sent.len()));
                    sent.push(now);
                }
                next_record = now + interval;
            }

            let _ = card.set_read_timeout(Some(next_record - now));
            let Ok(length) = card.recv(&mut buffer) else { continue };
            match frames::parse(&buffer[..length]) {
                Some(Frame::Arp { mac, address, wanted }) => {
                    if address == service {
                        server = Some(mac);
                    }
                    if wanted == Some(frames::CLIENT) {
                        let _ = card.send(&frames::arp_reply(mac, address));
                    }
                }
                Some(Frame::Datagram(payload)) => {
                    self.lock().extend(acknowledgement(payload, &sent));
                    self.arrived.notify_all();
                    next_arp = Instant::now() + ARP_RETRY;
                }
                None => {}
            }
        }
    }
}

/// Reads `NUMBER NODE INSTANCE NOTE`. `sent` has the time at which each record was sent.
fn acknowledgement(payload: &[u8], sent: &[Instant]) -> Option<Acknowledgement> {
    let mut words = std::str::from_utf8(payload).ok()?.split(' ').map(str::to_owned);
    let number: usize = words.next()?.parse().ok()?;
    Some(Acknowledgement {
        number,
        sent: *sent.get(number)?,
        received: Instant::now(),
        node: words.next()?,
        instance: words.next()?,
        note: words.next()?,
    })
}
