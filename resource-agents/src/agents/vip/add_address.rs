//! Adds an address, unless another machine answers for it.

use std::net::IpAddr;
use std::time::Duration;

use super::announce::Announcement;
use super::duplicates::Prober;
use super::netlink::{AssignedAddress, Netlink, Snapshot};
use super::raw_socket::PacketSocket;
use super::{interface_choice, sysctl};
use crate::contract::{Failure, Outcome};

/// A request to add one address to one interface.
pub(super) struct AddressRequest<'a> {
    pub(super) netlink: &'a Netlink,
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    /// Whether to add it so that it is not preferred as a source address (see `source_address.rs`).
    pub(super) yields: bool,
    pub(super) announcement: &'a Announcement,
    /// `None` skips duplicate address detection.
    pub(super) wire: Option<&'a PacketSocket>,
    pub(super) now: &'a Snapshot,
}

impl AddressRequest<'_> {
    /// Probes for a duplicate, waits up to `wait` for a reply, and adds the address.
    pub(super) async fn take(&self, wait: Duration) -> Outcome {
        let (index, ip) = (self.announcement.index, self.ip);
        interface_choice::check_host_address(ip, self.prefix)?;
        let add = || self.netlink.add(index, ip, self.prefix, self.yields);
        let Some(wire) = self.wire else { return add().await };

        let prober = Prober::new(self.announcement, wire, self.now);
        let holder = match prober.ask(None, wait)? {
            Some(holder) => holder,
            None => {
                add().await?;
                // After a late reply, backing out is harmless: nothing has been announced yet.
                let Some(holder) = prober.listen(Duration::ZERO)? else { return Ok(()) };
                self.netlink.remove(&AssignedAddress::new(index, ip, self.prefix)).await?;
                holder
            }
        };
        if !prober.is_real(holder, wait)? {
            return add().await;
        }

        Err(prober.in_use(holder).outside())
    }

    /// Re-adds an address so that it ranks behind the machine's own. An IPv4 address disappears for
    /// a moment, which connections survive.
    pub(super) async fn add_again(&self, held: &AssignedAddress) -> Outcome {
        if self.ip.is_ipv4() {
            // Otherwise the kernel would remove the machine's own address too.
            sysctl::promote_secondaries(&self.announcement.name, self.ip)
                .map_err(|error| Failure::system("promote_secondaries cannot be set", &error))?;
            self.netlink.remove(held).await?;
        }
        self.netlink.add(held.index, self.ip, self.prefix, self.yields).await
    }
}
