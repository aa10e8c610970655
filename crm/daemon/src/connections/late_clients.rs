//! The clients that connect to an address while it is being stopped.
//!
//! The listing after the stop does not find them all. If the server ends just after the address
//! has gone, its sockets vanish and their resets are never sent.

use super::Connection;
use super::raw_tcp::SynWatch;
use super::sockets::BATCH;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The most connections that are kept of one address. A stop that fails leaves its watch open.
const KEPT_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct LateClients {
    addresses: BTreeMap<IpAddr, (SynWatch, Vec<Connection>)>,
}

impl LateClients {
    /// If the address cannot be watched, usually because it has gone, only the listing remains.
    pub(super) fn watch(&mut self, address: IpAddr) {
        if let Ok(watch) = SynWatch::open(address) {
            self.addresses.insert(address, (watch, Vec::new()));
        }
    }

    pub(super) fn watches(&self) -> impl Iterator<Item = &SynWatch> {
        self.addresses.values().map(|(watch, _)| watch)
    }

    /// Reads from the kernel's queues, which are short. Returns whether a client has arrived.
    pub(super) fn collect(&mut self) -> bool {
        let mut has_arrived = false;
        for (watch, kept) in self.addresses.values_mut() {
            let new = watch.take(BATCH * 4);
            has_arrived |= !new.is_empty();
            kept.extend(new);
            kept.truncate(KEPT_MAX);
        }
        has_arrived
    }

    /// Ends the watch of an address, and returns the connections that it has seen.
    pub(super) fn take(&mut self, address: IpAddr) -> Vec<Connection> {
        self.collect();
        self.addresses.remove(&address).map(|(_, kept)| kept).unwrap_or_default()
    }
}
