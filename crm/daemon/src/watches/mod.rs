//! Watches: notifications from the kernel about what a resource depends on. An agent requests them
//! with `watch` lines on descriptor 3, and each notification triggers a status check at once.
//!
//! A watch is only a hint. Losing one merely delays detection, because `status` is also polled.

mod addresses;
mod drbd;
mod mounts;
mod process;
pub(crate) mod resync_check;
mod units;

use crate::event_sender::EventSender;
use addresses::NetworkWatches;
use crm_collections::SortedMap;
use crm_core::types::id::{GroupId, ResourceId};
use drbd::DrbdWatches;
use mounts::MountWatches;
use std::net::IpAddr;
use units::UnitWatches;

/// One thing to watch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Watch {
    /// `process PID`: the process exits.
    Process(i32),
    /// `address A`: the address is removed from its interface.
    Address(IpAddr),
    /// `carrier IFACE`: the link goes up or down, or the interface goes away.
    Carrier(String),
    /// `mount PATH`: what is mounted there changes.
    Mount(String),
    /// `drbd RESOURCE`: DRBD reports a change of state.
    Drbd(String),
    /// `unit UNIT`: systemd reports a change of state.
    Unit(String),
}

impl Watch {
    /// Parses the text after the word `watch`.
    pub(crate) fn parse(text: &str) -> Option<Watch> {
        let (kind, what) = text.split_once(' ')?;
        let what = what.trim();
        match kind {
            "process" => what.parse().ok().filter(|pid| *pid > 1).map(Watch::Process),
            "address" => {
                let plain = what.split_once('/').map_or(what, |(address, _)| address);
                plain.parse().ok().map(Watch::Address)
            }
            "carrier" if !what.is_empty() && what.len() <= 15 => {
                Some(Watch::Carrier(what.to_owned()))
            }
            "mount" if what.starts_with('/') => Some(Watch::Mount(what.to_owned())),
            "drbd" if !what.is_empty() => Some(Watch::Drbd(what.to_owned())),
            "unit" if !what.is_empty() => Some(Watch::Unit(what.to_owned())),
            _ => None,
        }
    }
}

/// The resource to which a watch belongs.
pub(crate) type Owner = (GroupId, ResourceId);

/// A watch of this resource has fired, so the core should check the resource.
#[derive(Debug)]
pub(crate) struct WatchFired {
    pub(crate) group: GroupId,
    pub(crate) resource: ResourceId,
    pub(crate) what: String,
}

/// The active watches of all resources.
#[derive(Debug)]
pub(crate) struct Watches {
    to_loop: EventSender<WatchFired>,
    by_owner: SortedMap<Owner, Vec<Watch>>,
    processes: SortedMap<(Owner, i32), process::ProcessWatch>,
    network: NetworkWatches,
    mounts: MountWatches,
    drbd: DrbdWatches,
    units: UnitWatches,
}

impl Watches {
    pub(crate) fn new(to_loop: EventSender<WatchFired>) -> Watches {
        Watches {
            network: NetworkWatches::new(to_loop.clone()),
            mounts: MountWatches::new(to_loop.clone()),
            drbd: DrbdWatches::new(to_loop.clone()),
            units: UnitWatches::new(to_loop.clone()),
            to_loop,
            by_owner: SortedMap::new(),
            processes: SortedMap::new(),
        }
    }

    /// Replaces all watches of this resource.
    pub(crate) fn replace(&mut self, group: &GroupId, resource: &ResourceId, mut new: Vec<Watch>) {
        let owner = (group.clone(), resource.clone());
        new.sort();
        let old = self.by_owner.remove(&owner).unwrap_or_default();
        for watch in old.iter().filter(|watch| !new.contains(watch)) {
            self.remove(&owner, watch);
        }
        for watch in new.iter().filter(|watch| !old.contains(watch)) {
            self.add(&owner, watch);
        }
        if !new.is_empty() {
            self.by_owner.insert(owner, new);
        }
    }

    /// Whether the resource has watches, and the kernel has refused none of them.
    pub(crate) fn are_active_for(&self, group: &GroupId, resource: &ResourceId) -> bool {
        let owner = (group.clone(), resource.clone());
        let mut processes = self.processes.range((owner.clone(), 0)..=(owner.clone(), i32::MAX));
        self.by_owner.contains_key(&owner) && processes.all(|(_, watched)| watched.works)
    }

    /// Removes the watches of a stopped resource.
    pub(crate) fn forget(&mut self, group: &GroupId, resource: &ResourceId) {
        self.replace(group, resource, Vec::new());
    }

    fn add(&mut self, owner: &Owner, watch: &Watch) {
        match watch {
            Watch::Process(pid) => {
                let watched = process::watch(self.to_loop.clone(), owner.clone(), *pid);
                self.processes.insert((owner.clone(), *pid), watched);
            }
            Watch::Address(address) => self.network.add_address(owner, *address),
            Watch::Carrier(interface) => self.network.add_carrier(owner, interface),
            Watch::Mount(path) => self.mounts.add(owner, path),
            Watch::Drbd(resource) => self.drbd.add(owner, resource),
            Watch::Unit(unit) => self.units.add(owner, unit),
        }
    }

    fn remove(&mut self, owner: &Owner, watch: &Watch) {
        match watch {
            Watch::Process(pid) => {
                if let Some(watched) = self.processes.remove(&(owner.clone(), *pid)) {
                    watched.task.abort();
                }
            }
            Watch::Address(address) => self.network.remove_address(owner, *address),
            Watch::Carrier(interface) => self.network.remove_carrier(owner, interface),
            Watch::Mount(path) => self.mounts.remove(owner, path),
            Watch::Drbd(resource) => self.drbd.remove(owner, resource),
            Watch::Unit(unit) => self.units.remove(owner, unit),
        }
    }
}

/// Asks the core to check the resource.
fn changed(to_loop: &EventSender<WatchFired>, owner: &Owner, what: String) {
    to_loop.send(WatchFired { group: owner.0.clone(), resource: owner.1.clone(), what });
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn only_what_is_understood_is_watched() {
        assert_eq!(Watch::parse("process 12"), Some(Watch::Process(12)));
        assert_eq!(Watch::parse("address 10.0.0.1/24"), Watch::parse("address 10.0.0.1"));
        assert!(Watch::parse("address fe80::1").is_some());
        for bad in [
            "",
            "process",
            "process 1",
            "process -4",
            "address x",
            "mount x",
            "unit",
            "carrier ",
            "drbd ",
        ] {
            assert_eq!(Watch::parse(bad), None, "{bad:?}");
        }
    }

    fn owner() -> (GroupId, ResourceId) {
        (GroupId::new("g"), ResourceId::new("r"))
    }

    #[tokio::test(flavor = "current_thread")]
    async fn the_end_of_a_watched_process_is_seen_at_once() {
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let (to_loop, mut inbox) = EventSender::channel();
                let mut watches = Watches::new(to_loop);
                let mut child =
                    std::process::Command::new("sleep").arg("60").spawn().expect("spawn");
                let pid = child.id().cast_signed();
                let (group, resource) = owner();
                assert!(!watches.are_active_for(&group, &resource), "it has none");
                watches.replace(&group, &resource, vec![Watch::Process(i32::MAX)]);
                assert!(!watches.are_active_for(&group, &resource), "there is no such process");
                watches.replace(&group, &resource, vec![Watch::Process(pid)]);
                assert!(watches.are_active_for(&group, &resource));
                tokio::task::yield_now().await;
                assert!(inbox.try_recv().is_err(), "nothing happened yet");
                child.kill().expect("kill");
                let seen = tokio::time::timeout(Duration::from_secs(5), inbox.recv()).await;
                child.wait().expect("reap");
                let Ok(Some(WatchFired { what, .. })) = seen else { panic!("no event: {seen:?}") };
                assert!(what.contains(&pid.to_string()), "{what}");
            })
            .await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_removed_watch_reports_nothing() {
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let (to_loop, mut inbox) = EventSender::channel();
                let mut watches = Watches::new(to_loop);
                let mut first =
                    std::process::Command::new("sleep").arg("60").spawn().expect("spawn");
                let mut second =
                    std::process::Command::new("sleep").arg("60").spawn().expect("spawn");
                let (group, resource) = owner();
                let pids = [first.id().cast_signed(), second.id().cast_signed()];
                watches.replace(&group, &resource, pids.map(Watch::Process).to_vec());
                tokio::task::yield_now().await;
                watches.replace(&group, &resource, vec![Watch::Process(pids[1])]);
                first.kill().expect("kill");
                first.wait().expect("reap");
                second.kill().expect("kill");
                second.wait().expect("reap");
                let seen = tokio::time::timeout(Duration::from_secs(5), inbox.recv()).await;
                let Ok(Some(WatchFired { what, .. })) = seen else { panic!("no event: {seen:?}") };
                assert!(what.contains(&pids[1].to_string()), "{what}");
                assert!(inbox.try_recv().is_err(), "the first one was forgotten");
            })
            .await;
    }
}
