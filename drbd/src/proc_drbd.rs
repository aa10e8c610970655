//! `/proc/drbd` of DRBD 0.7, 8.0, 8.3 and 8.4.
//!
//! A device is known there by its minor number; the name of its resource is in the configuration. With 9 the file names the version and nothing else.

use crm_collections::SortedMap;
use std::time::Duration;

use crate::fields::number;
use crate::state::{
    Connection, Disk, Peer, PeerStatistics, PeerVolume, Percent, Replication, Resource, Resync,
    Role, Volume, VolumeStatistics,
};
use crate::vocabulary::split_connection;
use crate::{Unreadable, clip};

/// The whole file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcDrbd {
    /// `8.4.11`.
    pub version: String,
    /// The version of the code that really runs. The DRBD 9 of mainline Linux calls itself 8.4.11,
    /// and names its own version here.
    pub core: Option<String>,
    /// By minor number.
    pub devices: SortedMap<u32, Device>,
}

/// One device.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// This node's role.
    pub role: Role,
    /// The peer's.
    pub peer_role: Role,
    /// The connection state.
    pub connection: Connection,
    /// The replication state.
    pub replication: Replication,
    /// This node's copy. DRBD 0.7 reports no other.
    pub disk: Disk,
    /// The peer's copy.
    pub peer_disk: Disk,
    /// `A`, `B` or `C`.
    pub protocol: Option<char>,
    /// I/O is held back: the first of the flags is not `r`.
    pub suspended: bool,
    /// A resync in progress.
    pub resync: Option<Resync>,
    /// Counters of the connection.
    pub statistics: PeerStatistics,
    /// Counters of the disk.
    pub volume_statistics: VolumeStatistics,
}

/// Reads the file. Unknown lines are skipped, and unknown states are kept as `Unknown`.
///
/// # Errors It does not begin with DRBD's version, so it is something else or was cut.
pub fn read(text: &str) -> Result<ProcDrbd, Unreadable> {
    let mut lines = text.lines();
    let first = lines.find(|line| !line.trim().is_empty()).unwrap_or_default();
    let version = first
        .trim()
        .strip_prefix("version:")
        .and_then(|rest| rest.split_whitespace().next())
        .filter(|version| version.starts_with(|c: char| c.is_ascii_digit()))
        .ok_or_else(|| Unreadable::new("`version: X.Y.Z` as the first line", first))?;
    let mut words = first.split_whitespace().skip_while(|word| !word.starts_with("core:"));
    let core = words.next().map(|word| match word.trim_start_matches("core:") {
        "" => clip(words.next().unwrap_or_default()),
        attached => clip(attached),
    });
    let mut proc = ProcDrbd { version: clip(version), core, devices: SortedMap::new() };
    let mut current: Option<u32> = None;
    for line in lines.map(str::trim) {
        if let Some((minor, rest)) = device_line(line) {
            if proc.devices.contains_key(&minor) {
                return Err(Unreadable::new("each device once", line));
            }
            if proc.devices.len() < MOST_DEVICES {
                proc.devices.insert(minor, device(rest));
                current = Some(minor);
            }
        } else if let Some(device) = current.and_then(|minor| proc.devices.get_mut(&minor)) {
            counters(device, line);
            progress(device, line);
        }
    }
    Ok(proc)
}

/// ` 0: cs:Connected ...`
fn device_line(line: &str) -> Option<(u32, &str)> {
    let (minor, rest) = line.split_once(':')?;
    let rest = rest.trim_start();
    rest.starts_with("cs:").then_some(())?;
    Some((number(minor)?, rest))
}

fn device(line: &str) -> Device {
    let mut device = Device::default();
    let mut plain = Vec::new();
    for word in line.split_whitespace() {
        match word.split_once(':') {
            Some(("cs", value)) => {
                (device.connection, device.replication) = split_connection(value);
            }
            Some(("ro" | "st", value)) => {
                let (here, there) = pair(value);
                (device.role, device.peer_role) = (Role::read(here), Role::read(there));
            }
            Some(("ds", value)) => {
                let (here, there) = pair(value);
                (device.disk, device.peer_disk) = (Disk::read(here), Disk::read(there));
            }
            // 0.7 prints `ld`, which some transcripts misspell as `Id`.
            Some(("ld" | "Id", value)) => device.disk = Disk::read(value),
            _ => plain.push(word),
        }
    }
    for word in plain {
        match word {
            "A" | "B" | "C" => device.protocol = word.chars().next(),
            // `r-----`: runs, or `s` for suspended; 8.0 has fewer of them.
            flags if flags.len() >= 3 && flags.bytes().all(is_flag) => {
                device.suspended = !flags.starts_with('r');
            }
            _ => {}
        }
    }
    device
}

fn is_flag(byte: u8) -> bool {
    byte == b'-' || byte.is_ascii_lowercase()
}

/// `Primary/Secondary`; the peer's half may be missing.
fn pair(value: &str) -> (&str, &str) {
    value.split_once('/').unwrap_or((value, ""))
}

/// `ns:0 nr:11264 dw:11264 dr:0 al:8 ... oos:54232`
fn counters(device: &mut Device, line: &str) {
    if !line.starts_with("ns:") {
        return;
    }
    let (seen, disk) = (&mut device.statistics, &mut device.volume_statistics);
    for (key, value) in line.split_whitespace().filter_map(crate::fields::split) {
        match key {
            "ns" => seen.sent_kib = number(value),
            "nr" => seen.received_kib = number(value),
            "dw" => disk.written_kib = number(value),
            "dr" => disk.read_kib = number(value),
            "lo" => disk.lower_pending = number(value),
            "ap" => disk.upper_pending = number(value),
            "pe" => seen.pending = number(value),
            "ua" => seen.unacked = number(value),
            "oos" => seen.out_of_sync_kib = number(value),
            _ => {}
        }
    }
}

/// `[==>....] sync'ed: 18.8% (54232/65496)K` and `finish: 0:00:09 speed: 5,632 (5,632) K/sec`, on
/// two lines or on one. An online verify says `verified:` and is no resync.
fn progress(device: &mut Device, line: &str) {
    if let Some(rest) = after(line, "sync'ed:") {
        let resync = device.resync.get_or_insert_default();
        resync.done = rest.split('%').next().and_then(|percent| Percent::read(percent.trim()));
        if let Some(amount) = amount(rest, device.statistics.out_of_sync_kib) {
            (resync.left_kib, resync.total_kib) = (Some(amount.left), Some(amount.total));
            if amount.exact {
                // DRBD's own figure is wrong for small resyncs: 100.0 % with most of it left.
                resync.done = Percent::of(amount.total.saturating_sub(amount.left), amount.total);
            }
        }
    }
    let Some(resync) = &mut device.resync else { return };
    if let Some(rest) = after(line, "finish:") {
        resync.finish = rest.split_whitespace().next().and_then(clock);
        let speed = after(rest, "speed:").and_then(|rest| rest.split_whitespace().next());
        resync.speed_kib = speed.and_then(|speed| number(&speed.replace(',', "")));
    }
    // DRBD 8.4 prints this after the speed, and 0.7 on a separate line.
    resync.stalled |= line.contains("stalled");
}

fn after<'a>(line: &'a str, mark: &str) -> Option<&'a str> {
    line.split_once(mark).map(|(_, rest)| rest)
}

/// The amount that a resync has to copy, in KiB.
struct Amount {
    left: u64,
    total: u64,
    /// Counted in KiB, and not rounded to more.
    exact: bool,
}

/// Parses `(16891/17696)M`. 8.3 may print M while counting KiB, which shows when the amount left equals `oos`.
fn amount(text: &str, out_of_sync: Option<u64>) -> Option<Amount> {
    let (inside, unit) = after(text, "(")?.split_once(')')?;
    let (left, total) = inside.split_once('/')?;
    let (left, total): (u64, u64) = (number(left)?, number(total)?);
    let factor = match unit.trim_start().chars().next()? {
        'K' => 1,
        _ if out_of_sync == Some(left) && left > 0 => 1,
        'M' => 1024,
        'G' => 1024 * 1024,
        _ => return None,
    };
    let (left, total) = (left.checked_mul(factor)?, total.checked_mul(factor)?);
    Some(Amount { left, total, exact: factor == 1 })
}

/// `11:03:10`; the hours may have any number of digits.
fn clock(text: &str) -> Option<Duration> {
    let mut parts = text.splitn(3, ':').map(number::<u64>);
    let (hours, minutes, seconds) = (parts.next()??, parts.next()??, parts.next()??);
    let minutes = hours.checked_mul(60)?.checked_add(minutes)?;
    Some(Duration::from_secs(minutes.checked_mul(60)?.checked_add(seconds)?))
}

impl ProcDrbd {
    /// Whether the code of DRBD 8.4 runs, and not another that only has its interface.
    #[must_use]
    pub fn runs_8_4(&self) -> bool {
        self.core.as_ref().unwrap_or(&self.version).starts_with("8.4.")
    }

    /// The resource whose volumes have these minor numbers; devices that are not there are
    /// volumes of which nothing is known.
    #[must_use]
    pub fn resource(&self, name: &str, minors: &SortedMap<u32, u32>) -> Resource {
        let mut resource = Resource { name: name.to_owned(), ..Resource::default() };
        let mut peer = Peer { node_id: Some(0), ..Peer::default() };
        for (volume, minor) in minors {
            let missing = Device::default();
            let device = self.devices.get(minor).unwrap_or(&missing);
            resource.role = device.role.clone();
            if device.suspended {
                // The file does not give the reason for the suspension.
                resource.suspended.insert("yes".to_owned());
            }
            let local = Volume {
                minor: Some(*minor),
                disk: device.disk.clone(),
                statistics: device.volume_statistics.clone(),
                ..Volume::default()
            };
            resource.volumes.insert(*volume, local);
            peer.connection = device.connection.clone();
            peer.role = device.peer_role.clone();
            peer.volumes.insert(*volume, device.seen());
        }
        resource.peers.insert("peer".to_owned(), peer);
        resource
    }
}

impl Device {
    fn seen(&self) -> PeerVolume {
        PeerVolume {
            replication: self.replication.clone(),
            disk: self.peer_disk.clone(),
            resync: self.resync,
            statistics: self.statistics.clone(),
            ..PeerVolume::default()
        }
    }
}

/// As many as the kernel has minor numbers for in practice.
const MOST_DEVICES: usize = 4096;
