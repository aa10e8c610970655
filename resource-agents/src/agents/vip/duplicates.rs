//! Tells a second holder of an address from a switch that answers for a former one.
//!
//! With ARP suppression, as in EVPN, a switch answers probes from its table, even for a machine
//! that has died.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::Duration;

use super::announce::Announcement;
use super::netlink::Snapshot;
use super::raw_socket::{Mac, OtherHolder, PacketSocket};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure};
use crate::shared::state_files;

const ANSWER_TIME: Duration = Duration::from_millis(100);
/// A stop of the running address may be waiting for this call.
const ROUTINE_WAIT: Duration = Duration::from_millis(20);
/// So many probes in a row must go unanswered, because a former owner may be slow or lose one.
const SILENT_PROBES: u32 = 3;
const PROBE_TIME: Duration = Duration::from_millis(40);
/// A locally administered address that no machine has.
const NOBODY: Mac = [0x02, 0x63, 0x72, 0x6d, 0, 0];
const DISCARD_PORT: u16 = 9;
const FILE: &str = "duplicate";

pub(super) struct Prober<'a> {
    announcement: &'a Announcement,
    wire: &'a PacketSocket,
    own: Vec<Mac>,
}

impl<'a> Prober<'a> {
    pub(super) fn new(
        announcement: &'a Announcement,
        wire: &'a PacketSocket,
        now: &Snapshot,
    ) -> Self {
        Prober { announcement, wire, own: now.links.iter().filter_map(|link| link.mac).collect() }
    }

    /// Probes one machine, or all. Returns the first answer.
    pub(super) fn ask(
        &self,
        to: Option<Mac>,
        wait: Duration,
    ) -> Result<Option<OtherHolder>, Failure> {
        if to.is_some() {
            // Discard the answers to earlier probes.
            self.wire.listen(Duration::ZERO, |_| None::<()>)?;
        }
        self.announcement.ask(self.wire, to)?;
        self.listen(wait)
    }

    pub(super) fn listen(&self, wait: Duration) -> Result<Option<OtherHolder>, Failure> {
        self.announcement.listen(self.wire, wait, &self.own)
    }

    /// Whether the machine itself has answered. It gets at least `wait` for each further answer.
    pub(super) fn is_real(&self, holder: OtherHolder, wait: Duration) -> Result<bool, Failure> {
        let wait = wait.max(ANSWER_TIME);
        let answers = |to| self.ask(Some(to), wait).map(|answer| answer.is_some());
        if !answers(holder.0)? {
            return Ok(false);
        }
        if !answers(NOBODY)? {
            return Ok(true);
        }

        // This switch answers unicast probes too, as a Linux bridge does. It does not answer TCP.
        let target = (self.announcement.ip, DISCARD_PORT).into();
        let error = TcpStream::connect_timeout(&target, wait).err();
        Ok(error.is_none_or(|it| it.kind() != ErrorKind::TimedOut))
    }

    pub(super) fn require_free(&self) -> Result<(), Failure> {
        match self.ask(None, ANSWER_TIME)? {
            Some(holder) if self.is_real(holder, ANSWER_TIME)? => Err(self.in_use(holder)),
            _ => Ok(()),
        }
    }

    /// Another machine that has the address, unless several probes in a row go unanswered.
    pub(super) fn find_holder(&self) -> Result<Option<OtherHolder>, Failure> {
        for _ in 0..SILENT_PROBES {
            if let Some(holder) = self.ask(None, PROBE_TIME)?
                && self.is_real(holder, ANSWER_TIME)?
            {
                return Ok(Some(holder));
            }
        }
        Ok(None)
    }

    /// Waits until a former owner has given the address up, or has been reset.
    pub(super) fn await_free(&self, deadline: Deadline) -> Result<(), Failure> {
        let mut pause = Pause::slow();
        while let Some(holder) = self.find_holder()? {
            if !pause.sleep(deadline) {
                return Err(self.in_use(holder).outside());
            }
        }
        Ok(())
    }

    pub(super) fn in_use(&self, holder: OtherHolder) -> Failure {
        let Announcement { ip, name, .. } = self.announcement;
        Failure::generic(format!(
            "{ip} is in use: {holder} answers for it on {name}; free it there, or set another \
             address"
        ))
    }

    /// Reports another holder of an address that runs here. The status checks repeat the probe
    /// until it is gone.
    pub(super) fn report(&self, call: &Call) {
        let holder = self.ask(None, ROUTINE_WAIT).ok().flatten();
        let Some(holder) = holder.filter(|it| self.is_real(*it, Duration::ZERO).unwrap_or(false))
        else {
            return forget(call);
        };

        let Announcement { ip, name, .. } = self.announcement;
        let text = format!("{holder} also answers for {ip} on {name}; remove the address there");
        // If the file cannot be written, the next announcement detects the duplicate again.
        let _ =
            state_files::path(&call.context, FILE).and_then(|it| state_files::store(&it, &text));
        call.channel.attribute("degraded", text);
        call.channel.attribute("recheck_ms", 2000);
    }
}

pub(super) fn was_found(call: &Call) -> bool {
    state_files::path(&call.context, FILE).is_ok_and(|file| file.exists())
}

pub(super) fn forget(call: &Call) {
    let _ = state_files::path(&call.context, FILE).and_then(|file| state_files::remove(&file));
}
