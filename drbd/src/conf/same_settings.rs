//! The settings that must be equal on all hosts. If they differ, DRBD refuses the next connection,
//! or behaves differently after a takeover. Comments, layout and tuning may differ.

use super::fencing::fencing_policy;
use super::model::{Host, Resource, Setting};
use crm_collections::{SortedMap, SortedSet};

/// Options of `net`, with their defaults.
const NET: [(&str, &str); 12] = [
    ("protocol", "C"),
    ("allow-two-primaries", "no"),
    ("after-sb-0pri", "disconnect"),
    ("after-sb-1pri", "disconnect"),
    ("after-sb-2pri", "disconnect"),
    ("cram-hmac-alg", ""),
    ("shared-secret", ""),
    ("data-integrity-alg", ""),
    ("verify-alg", ""),
    ("csums-alg", ""),
    // In the handshake, each host pauses for `socket-check-timeout`, or else for `ping-timeout`.
    // Its peer gives up after four times its own `ping-timeout`, so the two may never connect.
    ("ping-timeout", "5"),
    ("socket-check-timeout", "0"),
];

/// A checksum of each such setting. It has 16 bits, which are too few to confirm a guessed secret.
#[must_use]
pub fn same_settings(resource: &Resource) -> SortedMap<&'static str, u16> {
    let value = |setting: Option<&Setting>, default: &str| {
        setting.map_or(default, |it| &it.value).to_owned()
    };
    let mut all = SortedMap::new();

    for (name, default) in NET {
        let values = resource.between_copies().map(|it| value(it.find("net", name), default));
        let values = values.map(|it| if name == "protocol" { it.to_uppercase() } else { it });
        all.insert(name, checksum(values));
    }
    let policies = resource.between_copies().map(|it| fencing_policy(resource, it));
    all.insert("fencing", checksum(policies.map(|it| value(it, "dont-care"))));
    for (name, default) in [("quorum", "off"), ("on-no-quorum", "suspend-io")] {
        all.insert(name, checksum([value(resource.settings.find("options", name), default)]));
    }

    let of_hosts = |part: fn(&Host) -> Vec<String>| {
        checksum(
            resource.hosts.iter().map(|host| [host.names.clone(), part(host)].concat().join(" ")),
        )
    };
    all.insert("node-id", of_hosts(|host| host.node_id.iter().map(u32::to_string).collect()));
    all.insert(
        "device",
        of_hosts(|host| {
            let volumes = host.volumes.iter();
            volumes
                .map(|(number, it)| format!("{number}:{}", it.minor.unwrap_or_default()))
                .collect()
        }),
    );
    // With several connections, each host's file may list only that host's connections.
    if resource.connections.len() <= 1 {
        all.insert(
            "address",
            of_hosts(|host| {
                host.address.iter().map(|it| format!("{} {}", it.ip, it.port)).collect()
            }),
        );
    }
    all
}

/// FNV-1a of the distinct values, in any order. Nodes of different releases compare it.
fn checksum(values: impl IntoIterator<Item = String>) -> u16 {
    let values = SortedSet::from_iter(values);
    let bytes = values.iter().flat_map(|value| value.bytes().chain([0]));
    let hash = bytes
        .fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    (hash ^ (hash >> 16)) as u16
}
