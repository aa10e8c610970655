//! Adds an address, unless another machine answers for it.

use std::net::IpAddr;
use std::time::Duration;

use super::announce::Announcement;
use super::decide;
use super::netlink::{Holding, Netlink, Snapshot};
use super::packet::{Mac, Wire};
use crate::contract::{Failure, Outcome};

/// One address for one interface.
pub(super) struct Claim<'a> {
    pub(super) netlink: &'a Netlink,
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    pub(super) announcement: &'a Announcement,
    /// `None`: nobody is asked.
    pub(super) wire: Option<&'a Wire>,
    pub(super) now: &'a Snapshot,
}

impl Claim<'_> {
    /// Asks, waits so long for an answer, and adds the address.
    pub(super) async fn take(&self, wait: Duration) -> Outcome {
        let (index, ip) = (self.announcement.index, self.ip);
        decide::is_for_one(ip, self.prefix)?;
        if let Some(wire) = self.wire {
            self.announcement.ask(wire)?;
        }
        self.hear_nobody(wait)?;
        let networks = decide::networks_of_addresses(ip, &self.now.holdings);
        let beside = networks.iter().any(|(at, _)| *at == index);
        self.netlink.add(index, ip, self.prefix, beside).await?;
        // The neighbours have not been told yet, so a late answer costs nothing.
        self.undo_if_answered(Duration::ZERO).await
    }

    /// Removes the address again if another holder answers within `wait`.
    pub(super) async fn undo_if_answered(&self, wait: Duration) -> Outcome {
        let heard = self.hear_nobody(wait);
        if heard.is_err() {
            let (index, ip, prefix) = (self.announcement.index, self.ip, self.prefix);
            self.netlink.remove(&Holding { index, ip, prefix, peer: None, refused: false }).await?;
        }
        heard
    }

    fn hear_nobody(&self, wait: Duration) -> Outcome {
        let Some(wire) = self.wire else { return Ok(()) };
        let own: Vec<Mac> = self.now.links.iter().filter_map(|link| link.mac).collect();
        let Some(answer) = self.announcement.listen(wire, wait, &own)? else { return Ok(()) };
        Err(Failure::generic(format!(
            "{} is in use: {answer} answers for it on {}; free it there, or set another address",
            self.ip, self.announcement.name
        ))
        .outside())
    }
}
