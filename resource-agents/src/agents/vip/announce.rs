//! Announces an address to the neighbours: at once, and again a little later.
//!
//! A small detached process sends the repeats, because the daemon waits for `start` to exit. It
//! checks before each repeat that the address is still here, and `stop` kills it first, so it never
//! draws traffic back to a node that has released the address.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::netlink::{Link, Netlink, refused};
use super::raw_socket::{Mac, OtherHolder, PacketSocket};
use super::{arp, ndp, sysctl};
use crate::contract::{Call, Context, Failure};
use crate::shared::procfs::Stat;
use crate::shared::{state_files, syscall};

/// How to announce one address on one interface.
#[derive(Debug, Clone)]
pub(crate) struct Announcement {
    pub(crate) index: u32,
    pub(crate) name: String,
    pub(crate) ip: IpAddr,
    /// `None` on interfaces without neighbours (loopback, tunnels).
    mac: Option<Mac>,
}

impl Announcement {
    pub(crate) fn new(ip: IpAddr, link: &Link) -> Announcement {
        Announcement {
            index: link.index,
            name: link.name.clone(),
            ip,
            mac: link.mac.filter(|_| link.has_neighbours),
        }
    }

    /// Opens a packet socket, or returns `None` if the interface has no neighbours.
    ///
    /// Closing such a socket waits for all CPUs, which takes about 10 ms. So a start uses only one,
    /// and leaves closing it to the process that sends the repeats.
    pub(crate) fn wire(&self) -> Result<Option<PacketSocket>, Failure> {
        if self.mac.is_none() {
            return Ok(None);
        }
        let protocol = if self.ip.is_ipv4() { arp::PROTOCOL } else { ndp::PROTOCOL };
        PacketSocket::open(self.index, protocol)
            .map(Some)
            .map_err(|error| refused(&format!("cannot open {}", self.name), &error, "CAP_NET_RAW"))
    }

    /// Sends a duplicate address probe, to one machine or to all.
    pub(crate) fn ask(&self, wire: &PacketSocket, to: Option<Mac>) -> Result<(), Failure> {
        let Some(mac) = self.mac else { return Ok(()) };
        let mut probe = match self.ip {
            IpAddr::V4(ip) => arp::probe(mac, ip),
            IpAddr::V6(ip) => ndp::solicitation(mac, ip),
        };
        if let Some(to) = to {
            probe.splice(..to.len(), to);
        }
        wire.send(&probe).map_err(|error| {
            let what = format!(
                "cannot probe on {} for a duplicate of {} (`dad: false` skips this)",
                self.name, self.ip
            );
            refused(&what, &error, "CAP_NET_RAW")
        })
    }

    /// Returns another machine that claims the address within `wait`.
    pub(crate) fn listen(
        &self,
        wire: &PacketSocket,
        wait: Duration,
        own: &[Mac],
    ) -> Result<Option<OtherHolder>, Failure> {
        wire.listen(wait, |frame| match self.ip {
            IpAddr::V4(ip) => arp::claim(frame, ip, own),
            IpAddr::V6(ip) => ndp::claim(frame, ip, own),
        })
    }

    /// Sends `count` announcements without a pause.
    pub(crate) fn burst(&self, wire: &PacketSocket, count: u32) -> io::Result<()> {
        let Some(mac) = self.mac else { return Ok(()) };
        for _ in 0..count {
            match self.ip {
                IpAddr::V4(ip) => {
                    for frame in arp::announcements(mac, ip) {
                        wire.send(&frame)?;
                    }
                }
                IpAddr::V6(ip) => {
                    wire.send(&ndp::advertisement(mac, ip, sysctl::forwards(&self.name, self.ip)))?;
                }
            }
        }
        Ok(())
    }

    /// Forks a process that repeats the burst and exits. It inherits the socket, and so takes over
    /// the delay of closing it.
    pub(crate) fn repeat_later(
        &self,
        call: &Call,
        count: u32,
        wire: PacketSocket,
    ) -> Result<(), Failure> {
        let context = &call.context;
        end_repeats(context);
        let path = state_files::path(context, "announcer").map_err(|error| {
            Failure::system(
                format!("cannot create the state directory {}", context.state_dir.display()),
                &error,
            )
        })?;
        let started = Instant::now();
        let mut wire = Some(wire);
        let child = syscall::fork(|| {
            call.channel.close();
            if syscall::detach().is_err() {
                return 1;
            }
            for after in REPEATS {
                std::thread::sleep(after.saturating_sub(started.elapsed()));
                // The parent has exited by now. Use a new socket for each repeat, so that no
                // traffic queues up in between.
                drop(wire.take());
                if !self.is_still_here() {
                    break;
                }
                if let Ok(Some(wire)) = self.wire() {
                    let _ = self.burst(&wire, count);
                }
            }
            0
        })
        .map_err(|error| Failure::system("cannot start the repeated announcement", &error))?;
        // A failure to store the pid is harmless: the process checks the address before each
        // repeat.
        if let Some(stat) = Stat::of(child.as_raw()) {
            let _ = state_files::store(&path, &format!("{} {}\n", stat.pid, stat.started));
        }
        Ok(())
    }

    fn is_still_here(&self) -> bool {
        Netlink::with(async |netlink| {
            let now = netlink.snapshot(self.ip).await?;
            Ok(now.addresses.iter().any(|held| held.ip == self.ip && held.index == self.index))
        })
        .unwrap_or(false)
    }
}

/// Kills the process that repeats the announcements, if there is one.
pub(crate) fn end_repeats(context: &Context) {
    let Ok(path) = state_files::path(context, "announcer") else { return };
    if let Some(pid) = announcer(&path) {
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
    }
    let _ = state_files::remove(&path);
}

fn announcer(path: &Path) -> Option<i32> {
    let text = state_files::load(path).ok()??;
    let (pid, started) = text.trim().split_once(' ')?;
    let pid = pid.parse().ok()?;
    let stat = Stat::of(pid)?;
    (started.parse() == Ok(stat.started) && !stat.is_dead()).then_some(pid)
}

/// Counted from the first burst.
const REPEATS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];
