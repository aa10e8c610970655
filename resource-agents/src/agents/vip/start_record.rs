//! What a start records about the address, so that a later call can detect that the address or its
//! link was interrupted.

use std::cell::LazyCell;
use std::net::IpAddr;

use super::netlink::{AssignedAddress, Link};
use crate::contract::{Call, Context};
use crate::shared::start_record::StartRecord;

/// How the address was interrupted since its last start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The neighbours may have forgotten it.
    CarrierLost,
    /// The kernel has also dropped the routes through the interface.
    InterfaceDown,
    /// The kernel has dropped the routes that had it as their source.
    AddedAgain,
}

impl Interruption {
    pub(super) fn text(self) -> &'static str {
        match self {
            Interruption::CarrierLost => "its interface had lost the carrier",
            Interruption::InterfaceDown => "its interface was down",
            Interruption::AddedAgain => "another program has removed it and added it again",
        }
    }
}

pub(super) struct AddressRecord(StartRecord);

impl AddressRecord {
    pub(super) fn read(context: &Context) -> AddressRecord {
        AddressRecord(StartRecord::read(context).unwrap_or_default())
    }

    pub(super) fn write(call: &Call, held: &AssignedAddress, link: &Link) {
        StartRecord::new()
            .with(INTERFACE, link.index)
            .with(ADDRESS, held.ip)
            .with(CREATED, held.created)
            .with(CARRIER_CHANGES, link.carrier_changes)
            .write(call);
    }

    /// The interface index, which survives a rename.
    pub(super) fn interface(&self) -> Option<u32> {
        self.number(INTERFACE)
    }

    /// False if there is no record, or it lacks the address.
    pub(super) fn is_complete(&self) -> bool {
        self.0.first(ADDRESS).is_some()
    }

    /// Records whether the link is down or only lacks a carrier, which the kernel's counter does
    /// not show afterwards.
    pub(super) fn add_outage(&self, call: &Call, link: &Link) {
        let kind = if link.up { NO_CARRIER } else { DOWN };
        if self.is_complete() && self.0.first(kind).is_none() {
            self.0.clone().with(kind, "yes").write(call);
        }
    }

    pub(super) fn interruption(&self, held: &AssignedAddress, link: &Link) -> Option<Interruption> {
        if self.number(CREATED)? != held.created {
            return Some(Interruption::AddedAgain);
        }
        let saw = |kind| self.0.first(kind).is_some();
        if saw(NO_CARRIER) && !saw(DOWN) {
            return Some(Interruption::CarrierLost);
        }
        // An outage that was too short to observe was most likely `ip link set down` and `up`.
        let changed = self.number(CARRIER_CHANGES)? != link.carrier_changes;
        (saw(DOWN) || changed).then_some(Interruption::InterfaceDown)
    }

    fn number(&self, name: &'static str) -> Option<u32> {
        self.0.first(name)?.parse().ok()
    }
}

/// Returns a predicate for the addresses of other `vip` resources. It reads their records on first
/// use.
pub(super) fn virtual_addresses(context: &Context) -> impl Fn(IpAddr) -> bool {
    let all = LazyCell::new(|| -> Vec<IpAddr> {
        let notes = StartRecord::of_others(context);
        notes.iter().filter_map(|(_, note)| note.first(ADDRESS)?.parse().ok()).collect()
    });
    move |ip| all.contains(&ip)
}

const INTERFACE: &str = "interface";
const ADDRESS: &str = "virtual-address";
const CREATED: &str = "created";
const CARRIER_CHANGES: &str = "carrier-changes";
const NO_CARRIER: &str = "saw-no-carrier";
const DOWN: &str = "saw-down";
