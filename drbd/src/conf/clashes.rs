//! Finds conflicts between volumes on one host: the same device, disk, metadata location or address.

use crm_collections::SortedMap;

use super::finding::{Finding, Harm, Severity};
use super::hosts;
use super::model::{Address, Configuration, Host, Resource};

/// The use of a device, disk or address.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use<'a> {
    Device,
    Address,
    Data,
    /// Metadata on the whole device, or at an index on the device: `/dev/vdc[0]`.
    Metadata(Option<&'a str>),
}

#[derive(Clone, Copy)]
struct Taken<'a> {
    resource: &'a Resource,
    host: &'a Host,
    what: Use<'a>,
}

pub(super) fn check(configuration: &Configuration, findings: &mut Vec<Finding>) {
    let mut seen: SortedMap<(String, String), Vec<Taken<'_>>> = SortedMap::new();
    for resource in &configuration.resources {
        for host in &resource.hosts {
            let mut take = |on: &str, thing: String, what| {
                let taken = seen.entry((on.to_owned(), thing.clone())).or_default();
                let this = Taken { resource, host, what };
                if let Some(other) = taken.iter().find(|other| clash(other.what, what)) {
                    findings.push(finding(on, &thing, this, *other));
                }
                taken.push(this);
            };
            // A stacked resource is on every host of the one below.
            let names =
                if host.names.is_empty() { vec![hosts::name(host)] } else { host.names.clone() };
            for name in &names {
                for (thing, what) in storage(host) {
                    take(name, thing, what);
                }
            }
            for address in addresses(resource, host) {
                // A loopback address is local to each host, so it only conflicts there.
                let on = if address.ip.is_loopback() { names.join(" ") } else { String::new() };
                take(&on, format!("address {address}"), Use::Address);
            }
        }
    }
}

fn storage(host: &Host) -> Vec<(String, Use<'_>)> {
    let mut things = Vec::new();
    for volume in host.volumes.values() {
        let device =
            volume.minor.map(|minor| format!("/dev/drbd{minor}")).or(volume.device.clone());
        things.extend(device.map(|device| (format!("device {device}"), Use::Device)));
        if host.on_top_of.is_some() {
            continue;
        }
        let real = |place: &&str| !matches!(*place, "none" | "internal");
        if let Some(disk) = volume.disk.as_deref().filter(real) {
            things.push((format!("disk {disk}"), Use::Data));
        }
        if let Some(place) = volume.meta_disk.as_deref().filter(real) {
            let (disk, index) =
                place.split_once('[').map_or((place, None), |(disk, index)| (disk, Some(index)));
            things.push((format!("disk {disk}"), Use::Metadata(index)));
        }
    }
    things
}

/// The distinct addresses on which this host listens for any peer.
fn addresses<'a>(resource: &'a Resource, host: &'a Host) -> Vec<&'a Address> {
    let said = resource.connections.iter().flat_map(|connection| &connection.addresses);
    let said = said.filter(|(name, _)| host.names.contains(name)).map(|(_, address)| address);
    let mut all: Vec<&Address> = host.address.iter().chain(said).collect();
    all.sort();
    all.dedup();
    all
}

fn clash(one: Use<'_>, other: Use<'_>) -> bool {
    match (one, other) {
        (Use::Metadata(Some(one)), Use::Metadata(Some(other))) => one == other,
        _ => true,
    }
}

fn finding(on: &str, thing: &str, this: Taken<'_>, other: Taken<'_>) -> Finding {
    let on = if on.is_empty() { String::new() } else { format!(" on {on}") };
    let by = &other.resource.name;
    let use_of = |taken: Taken<'_>| match taken.what {
        Use::Metadata(_) => format!("the metadata of {}", taken.resource.name),
        _ => format!("the data of {}", taken.resource.name),
    };
    let (what, hint) = match (this.what, other.what) {
        (Use::Metadata(_), Use::Data) | (Use::Data, Use::Metadata(_)) => (
            format!(
                "{thing}{on} holds {} and {}: one destroys the other",
                use_of(other),
                use_of(this)
            ),
            "give the metadata a separate device, or set `meta-disk internal;`",
        ),
        (Use::Metadata(_), _) => (
            format!("{thing}{on} holds the metadata of {by} at the same place"),
            "each volume needs its own: append `[0]`, `[1]`, ... to the device",
        ),
        (Use::Address, _) => {
            (format!("{thing} is already used by {by}"), "each resource needs a port of its own")
        }
        _ => (format!("{thing}{on} is already used by {by}"), "each volume needs its own"),
    };
    Finding {
        severity: Severity::Error,
        harm: Harm::Other,
        resource: this.resource.name.clone(),
        place: this.host.place.clone(),
        what,
        hint: hint.to_owned(),
    }
}
