//! The model of a configuration, independent of the DRBD version that it was written for.

use crm_collections::SortedMap;
use std::fmt;
use std::net::IpAddr;

use super::finding::{Finding, Place};
use super::takes::Era;
use crate::quorum::Quorum;

/// All files together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// In the order of the files, with the settings of `common` merged in.
    pub resources: Vec<Resource>,
    /// The settings of the `global` section; `None` if there is no such section.
    pub global: Option<Settings>,
    /// The DRBD version that the keywords belong to; `None` if both versions accept them all.
    pub era: Option<Era>,
    /// The statements that DRBD rejects or misreads. After any error, drbdadm rejects the whole
    /// configuration.
    pub faults: Vec<Finding>,
}

/// One `resource`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// Its name.
    pub name: String,
    /// Where it begins.
    pub place: Place,
    /// The resource's options, with the options of `common` as defaults.
    pub settings: Settings,
    /// The nodes that hold it.
    pub hosts: Vec<Host>,
    /// Which hosts replicate with each other (DRBD 9). If empty, the hosts are a pair.
    pub connections: Vec<Connection>,
}

/// Options by section and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(pub(super) SortedMap<(String, String), Setting>);

/// One option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The option's values, joined. An option without a value gives `yes`, or `no` with the prefix
    /// `no-`.
    pub value: String,
    /// Where it stands.
    pub place: Place,
}

/// One `on`, `floating` or `stacked-on-top-of`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// Host names; none for `floating`, all of the resource below for `stacked-on-top-of`.
    pub names: Vec<String>,
    /// The resource on whose devices this one is.
    pub on_top_of: Option<String>,
    /// Where it begins.
    pub place: Place,
    /// The address at which the host listens for its peers; the first, if there are several.
    pub address: Option<Address>,
    /// The id by which its peers know it (DRBD 9).
    pub node_id: Option<u32>,
    /// The resource's settings, overridden by the host's own.
    pub settings: Settings,
    /// Its copies, by number.
    pub volumes: SortedMap<u32, Volume>,
}

/// One `connection`, or all of a `connection-mesh`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connection {
    /// Where it begins.
    pub place: Place,
    /// The names of its ends; more than two for a mesh.
    pub hosts: Vec<String>,
    /// The address at which each end listens, if the connection sets it. There is one address per
    /// path.
    pub addresses: Vec<(String, Address)>,
    /// The resource's settings, overridden by the connection's own.
    pub settings: Settings,
}

/// `10.0.0.1:7788`
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// IPv4 or IPv6.
    pub ip: IpAddr,
    /// The interface of a link-local address.
    pub scope: Option<String>,
    /// TCP.
    pub port: u16,
}

/// One volume on one host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// `/dev/drbd0`
    pub device: Option<String>,
    /// The number of the device.
    pub minor: Option<u32>,
    /// The backing device; `none` for a node without a copy.
    pub disk: Option<String>,
    /// `internal`, or a device and index.
    pub meta_disk: Option<String>,
    /// The settings of the volume's own `disk { ... }` section.
    pub settings: Settings,
}

impl Settings {
    /// An option, such as `("net", "protocol")`.
    #[must_use]
    pub fn find(&self, section: &str, name: &str) -> Option<&Setting> {
        self.0.get(&(section.to_owned(), name.to_owned()))
    }

    /// The option from the first of these sections that has it: some have moved between versions.
    #[must_use]
    pub fn find_in(&self, sections: &[&str], name: &str) -> Option<&Setting> {
        sections.iter().find_map(|section| self.find(section, name))
    }

    /// All options: section, name, value.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str, &Setting)> {
        self.0.iter().map(|((section, name), setting)| (section.as_str(), name.as_str(), setting))
    }

    pub(super) fn set(&mut self, section: &str, name: &str, setting: Setting) {
        self.0.insert((section.to_owned(), name.to_owned()), setting);
    }

    /// Copies the options that are not set here.
    pub(super) fn inherit(&mut self, from: &Settings) {
        for (key, setting) in &from.0 {
            self.0.entry(key.clone()).or_insert_with(|| setting.clone());
        }
    }
}

impl Setting {
    /// Switched on.
    #[must_use]
    pub fn is_yes(&self) -> bool {
        self.value == "yes"
    }
}

impl Host {
    /// Whether it has no disk on purpose, as a tiebreaker of DRBD 9. A volume that names neither a disk
    /// nor metadata has none.
    #[must_use]
    pub fn is_diskless(&self) -> bool {
        let has_none = |volume: &Volume| match &volume.disk {
            Some(disk) => disk == "none",
            None => volume.meta_disk.is_none(),
        };
        self.on_top_of.is_none() && !self.volumes.is_empty() && self.volumes.values().all(has_none)
    }
}

impl Resource {
    /// Whether data is replicated over it: not if it only leads to a tiebreaker.
    fn replicates_over(&self, connection: &Connection) -> bool {
        let is_diskless = |name: &&String| {
            self.hosts.iter().any(|host| host.names.contains(name) && host.is_diskless())
        };
        let diskless = connection.hosts.iter().filter(is_diskless).count();
        diskless == 0 || connection.hosts.len() - diskless >= 2
    }

    /// The effective settings of each connection; its own override the resource's.
    pub fn between_nodes(&self) -> impl Iterator<Item = &Settings> {
        let without = self.connections.is_empty().then_some(&self.settings);
        self.connections.iter().map(|connection| &connection.settings).chain(without)
    }

    /// The same without the connections that only lead to a tiebreaker.
    pub fn between_copies(&self) -> impl Iterator<Item = &Settings> {
        let without = self.connections.is_empty().then_some(&self.settings);
        let replicating = self.connections.iter().filter(|one| self.replicates_over(one));
        replicating.map(|connection| &connection.settings).chain(without)
    }

    /// The option `quorum`, which only DRBD 9 has.
    #[must_use]
    pub fn quorum(&self) -> Quorum {
        self.option("quorum").map_or(Quorum::Off, |setting| Quorum::read(&setting.value))
    }

    /// A setting of `options`, for the first host that has it.
    pub(super) fn option(&self, name: &str) -> Option<&Setting> {
        let hosts = self.hosts.iter().map(|host| &host.settings);
        hosts.chain([&self.settings]).find_map(|it| it.find("options", name))
    }

    /// The entry for the machine of this name.
    #[must_use]
    pub fn host(&self, name: &str) -> Option<&Host> {
        let names = self.hosts.iter().flat_map(|host| &host.names).map(String::as_str);
        let name = crm_text::called(names, name)?;
        self.hosts.iter().find(|host| host.names.iter().any(|it| it == name))
    }

    /// The minor numbers by volume on a host, which is how `/proc/drbd` names them.
    #[must_use]
    pub fn minors(&self, host: &str) -> SortedMap<u32, u32> {
        let host = self.hosts.iter().find(|one| one.names.iter().any(|name| name == host));
        let volumes = host.map(|host| &host.volumes).into_iter().flatten();
        volumes.filter_map(|(number, volume)| Some((*number, volume.minor?))).collect()
    }
}

impl Address {
    /// `10.0.0.1:7788`, `[::1]:7788`, also after `ipv4` or `ipv6`; the words may be cut anywhere.
    #[must_use]
    pub fn read(words: &[String]) -> Option<Address> {
        let words = match words {
            [family, rest @ ..] if FAMILIES.contains(&family.as_str()) => rest,
            all => all,
        };
        let text = words.concat();
        let (ip, port) = text.rsplit_once(':')?;
        let ip = ip.strip_circumfix('[', ']').unwrap_or(ip);
        let (ip, scope) = ip.split_once('%').map_or((ip, None), |(ip, scope)| (ip, Some(scope)));
        let ip: IpAddr = ip.parse().ok()?;
        let scope = match scope {
            Some("") => return None,
            Some(_) if ip.is_ipv4() => return None,
            scope => scope.map(crate::clip),
        };
        Some(Address { ip, scope, port: crate::fields::number(port).filter(|port| *port > 0)? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.ip, &self.scope) {
            (IpAddr::V4(ip), _) => write!(out, "ipv4 {ip}:{}", self.port),
            (IpAddr::V6(ip), None) => write!(out, "ipv6 [{ip}]:{}", self.port),
            (IpAddr::V6(ip), Some(scope)) => write!(out, "ipv6 [{ip}%{scope}]:{}", self.port),
        }
    }
}

const FAMILIES: [&str; 5] = ["ipv4", "ipv6", "sdp", "ssocks", "sci"];
