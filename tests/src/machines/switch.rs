//! An Ethernet hub in this process, on unix datagram sockets: no privilege, and any direction of any path can
//! be cut or made lossy.

use crm_collections::{SortedMap, SortedSet};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::thread::JoinHandle;
use std::time::Duration;

use super::{LabError, Result};

/// Largest frame: an Ethernet frame with the offloads that virtio may use.
const FRAME: usize = 70_000;
/// How long a port waits for traffic before it looks whether the switch has ended.
const PATIENCE: Duration = Duration::from_millis(200);
/// How long a full queue of a slow machine may hold up the others before the frame is dropped.
const QUEUE: Duration = Duration::from_millis(1);

#[derive(Default)]
struct Rules {
    cut: SortedSet<(String, String)>,
    loss: SortedMap<(String, String), u8>,
    /// The bytes at which a path is cut, and how many more frames must contain them.
    cut_at: SortedMap<(String, String), (Vec<u8>, u32)>,
}

struct Port {
    machine: String,
    socket: UnixDatagram,
    /// Where the emulator of the machine listens.
    remote: PathBuf,
}

#[derive(Default)]
struct Shared {
    ports: RwLock<Vec<Arc<Port>>>,
    rules: RwLock<Rules>,
    ended: AtomicBool,
    delivered: AtomicU64,
    rolls: AtomicU64,
}

/// One broadcast domain. Machines have one network card on each switch of the laboratory.
pub struct Switch {
    directory: PathBuf,
    name: String,
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl Switch {
    /// A switch without ports, with its sockets in `directory`.
    pub fn new(directory: &Path, name: &str) -> Self {
        let shared = Arc::new(Shared::default());
        Self {
            directory: directory.to_owned(),
            name: name.to_owned(),
            shared,
            threads: Mutex::default(),
        }
    }

    /// Adds a port for `machine` and answers the emulator's `-netdev` argument for it, without its id.
    ///
    /// # Errors
    /// When the socket cannot be made.
    pub fn port(&self, machine: &str) -> Result<String> {
        let (local, remote) = self.sockets(machine);
        let what = format!("switch port {}", local.display());
        let socket = UnixDatagram::bind(&local).map_err(LabError::io(what.clone()))?;
        socket.set_read_timeout(Some(PATIENCE)).map_err(LabError::io(what.clone()))?;
        socket.set_write_timeout(Some(QUEUE)).map_err(LabError::io(what.clone()))?;
        let argument = format!(
            "dgram,local.type=unix,local.path={},remote.type=unix,remote.path={}",
            remote.display(),
            local.display()
        );
        let port = Arc::new(Port { machine: machine.to_owned(), socket, remote });
        self.shared.ports.write().unwrap_or_else(PoisonError::into_inner).push(Arc::clone(&port));
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new()
            .name(format!("switch-{machine}"))
            .spawn(move || shared.forward_from(&port))
            .map_err(LabError::io(what))?;
        self.threads.lock().unwrap_or_else(PoisonError::into_inner).push(thread);
        Ok(argument)
    }

    /// Adds a port for the test itself. Each datagram of the returned socket is one Ethernet frame.
    ///
    /// # Errors
    /// When the socket cannot be made.
    pub fn host_card(&self, name: &str) -> Result<UnixDatagram> {
        self.port(name)?;
        let (port, card) = self.sockets(name);
        let connected = UnixDatagram::bind(card).and_then(|card| card.connect(port).map(|()| card));
        connected.map_err(LabError::io(format!("connect {name} to {}", self.name)))
    }

    /// The two ends of a machine's cable: the switch's port and the machine's card.
    fn sockets(&self, machine: &str) -> (PathBuf, PathBuf) {
        let path = |end| self.directory.join(format!("{}-{machine}.{end}", self.name));
        (path("switch"), path("card"))
    }

    /// Drops every frame that `from` sends to `to`; the other direction is not touched.
    pub fn cut(&self, from: &str, to: &str) {
        self.rules(|rules| {
            rules.cut.insert((from.to_owned(), to.to_owned()));
        });
    }

    /// Drops every frame between `one` and `other`.
    pub fn cut_both(&self, one: &str, other: &str) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// Cuts both directions at the `nth` frame from `from` to `to` that contains `bytes`. That
    /// frame is lost too.
    pub fn cut_at(&self, from: &str, to: &str, bytes: &[u8], nth: u32) {
        self.rules(|rules| {
            rules.cut_at.insert((from.to_owned(), to.to_owned()), (bytes.to_vec(), nth));
        });
    }

    /// Whether the frames that `from` sends to `to` are dropped.
    pub fn is_cut(&self, from: &str, to: &str) -> bool {
        let rules = self.shared.rules.read().unwrap_or_else(PoisonError::into_inner);
        rules.cut.contains(&(from.to_owned(), to.to_owned()))
    }

    /// Loses `percent` of the frames that `from` sends to `to`, by lot.
    pub fn lose(&self, from: &str, to: &str, percent: u8) {
        self.rules(|rules| {
            rules.loss.insert((from.to_owned(), to.to_owned()), percent);
        });
    }

    /// Ends all cuts and losses.
    pub fn heal(&self) {
        self.rules(|rules| *rules = Rules::default());
    }

    /// Frames handed to a machine so far.
    pub fn delivered(&self) -> u64 {
        self.shared.delivered.load(Ordering::Relaxed)
    }

    fn rules(&self, change: impl FnOnce(&mut Rules)) {
        change(&mut self.shared.rules.write().unwrap_or_else(PoisonError::into_inner));
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.shared.ended.store(true, Ordering::Relaxed);
        for thread in self.threads.get_mut().unwrap_or_else(PoisonError::into_inner).drain(..) {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn forward_from(&self, port: &Port) {
        let mut frame = vec![0_u8; FRAME];
        while !self.ended.load(Ordering::Relaxed) {
            // Nothing for a while, or a signal: look at `ended` and listen on.
            let Ok(length) = port.socket.recv(&mut frame) else { continue };
            let ports = self.ports.read().unwrap_or_else(PoisonError::into_inner).clone();
            for to in ports.iter().filter(|to| to.machine != port.machine) {
                self.cut_if_due(&port.machine, &to.machine, &frame[..length]);
                // A machine that is off, or whose queue is full, loses the frame, as on a wire.
                if self.passes(&port.machine, &to.machine)
                    && to.socket.send_to(&frame[..length], &to.remote).is_ok()
                {
                    self.delivered.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    }

    fn cut_if_due(&self, from: &str, to: &str, frame: &[u8]) {
        let path = (from.to_owned(), to.to_owned());
        let mut rules = self.rules.write().unwrap_or_else(PoisonError::into_inner);
        let Some((bytes, left)) = rules.cut_at.get_mut(&path) else { return };
        if frame.windows(bytes.len()).any(|it| it == bytes.as_slice()) {
            *left = left.saturating_sub(1);
        }
        if *left == 0 {
            rules.cut.extend([path, (to.to_owned(), from.to_owned())]);
        }
    }

    fn passes(&self, from: &str, to: &str) -> bool {
        let path = (from.to_owned(), to.to_owned());
        let rules = self.rules.read().unwrap_or_else(PoisonError::into_inner);
        if rules.cut.contains(&path) {
            return false;
        }
        rules.loss.get(&path).is_none_or(|&percent| self.roll() >= u64::from(percent))
    }

    /// A number below 100. Each run draws the same ones.
    fn roll(&self) -> u64 {
        fastrand::Rng::with_seed(self.rolls.fetch_add(1, Ordering::Relaxed)).u64(..100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine's end of a cable, as the emulator has it.
    fn card(directory: &Path, switch: &Switch, machine: &str) -> (UnixDatagram, PathBuf) {
        switch.port(machine).unwrap();
        let card = UnixDatagram::bind(directory.join(format!("test-{machine}.card"))).unwrap();
        card.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        (card, directory.join(format!("test-{machine}.switch")))
    }

    fn received(card: &UnixDatagram) -> Vec<u8> {
        let mut frame = [0_u8; 100];
        let length = card.recv(&mut frame).unwrap();
        frame[..length].to_vec()
    }

    #[test]
    fn a_cut_stops_one_direction_of_one_path() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path();
        let switch = Switch::new(directory, "test");
        let (alpha, to_alpha) = card(directory, &switch, "alpha");
        let (beta, to_beta) = card(directory, &switch, "beta");
        let (gamma, _) = card(directory, &switch, "gamma");

        switch.cut("alpha", "beta");
        alpha.send_to(b"lost", &to_alpha).unwrap();
        assert_eq!(received(&gamma), b"lost", "only beta is cut off");
        beta.send_to(b"back", &to_beta).unwrap();
        assert_eq!(received(&alpha), b"back");
        switch.heal();
        alpha.send_to(b"healed", &to_alpha).unwrap();
        // The frame of the cut never comes: the first that beta gets is the one after the heal.
        assert_eq!(received(&beta), b"healed");
    }

    #[test]
    fn the_dice_lose_about_as_much_as_asked() {
        let shared = Shared::default();
        shared.rules.write().unwrap().loss.insert(("a".into(), "b".into()), 30);
        let passed = (0..10_000).filter(|_| shared.passes("a", "b")).count();
        assert!((6_700..7_300).contains(&passed), "{passed} of 10000 passed");
        assert!(shared.passes("b", "a"), "the other direction loses nothing");
    }
}
