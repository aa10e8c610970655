//! Answers a node's question whether another machine has the groups' addresses.
//!
//! Cuts affect only the cluster's own packets, as a firewall does. The kernel answers for an
//! address, so the state of the holder's daemon does not matter.

use crate::models::agents::{Key, State};
use crate::queue::Seat;
use crate::world::World;
use crm_collections::SortedSet;
use crm_core::data::address_probe::{AddressFinding, GroupAddress};
use crm_metadata::ClaimKind;

impl World {
    pub(crate) fn probe_addresses(&self, by: Seat, asked: &[GroupAddress]) -> AddressFinding {
        let addresses_of = |((group, resource), _): (&Key, State)| {
            let resources = self.truth.definitions.group(group).map(|group| &group.resources);
            let resource = resources.into_iter().flatten().find(|it| it.id == *resource);
            resource.into_iter().flat_map(|it| it.claimed(ClaimKind::Address))
        };
        let answering =
            self.machines.iter().enumerate().filter(|(seat, machine)| {
                *seat != by && machine.powered && machine.pause.is_none()
            });
        let held = answering.flat_map(|(_, it)| it.agents.holding()).flat_map(addresses_of);

        match SortedSet::from_iter(held.filter(|held| asked.iter().any(|it| it.address == *held))) {
            answered if answered.is_empty() => AddressFinding::Unanswered,
            answered => AddressFinding::Answered(answered),
        }
    }
}
