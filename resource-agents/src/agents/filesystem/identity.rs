//! Decides whether a mount belongs to this resource. The mount table may show it under another name
//! than the configured one, and another filesystem may share its name, type or mount point.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;
use std::process::Command;

use super::MountSpec;
use super::block_devices;
use super::mount::is_remote;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::RecordedMount;
use super::source::{Source, device_number};
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::shared::child;

/// The filesystem that is found at the mount point.
pub(super) enum FoundMount<'a> {
    Nothing,
    /// Certainly another filesystem.
    Other(&'a Mount),
    /// Our filesystem, even if another is mounted over it.
    Ours(&'a Mount),
    /// It may or may not be ours, for the given reason.
    Unclear(&'a Mount, String),
}

#[derive(Debug, PartialEq, Eq)]
enum Ownership {
    Other,
    Ours,
    Unclear(String),
}

impl MountSpec {
    /// The mount that a start recorded is ours, wherever it is now. Without one, examines the
    /// mounts at the mount point.
    pub(super) fn find<'a>(
        &self,
        table: &'a Table,
        recorded: Option<&RecordedMount>,
    ) -> FoundMount<'a> {
        if let Some(mount) = recorded.and_then(|recorded| recorded.find(table)) {
            return FoundMount::Ours(mount);
        }
        let mut found = FoundMount::Nothing;
        for mount in table.mounts.iter().rev().filter(|mount| mount.at == self.at) {
            match (self.ownership(table, mount), &found) {
                (Ownership::Ours, _) => return FoundMount::Ours(mount),
                (Ownership::Unclear(why), FoundMount::Nothing | FoundMount::Other(_)) => {
                    found = FoundMount::Unclear(mount, why);
                }
                (Ownership::Other, FoundMount::Nothing) => found = FoundMount::Other(mount),
                _ => {}
            }
        }
        found
    }

    fn ownership(&self, table: &Table, mount: &Mount) -> Ownership {
        match &self.source {
            Source::Bind(path) => match table.origin(path) {
                // The same directory of the same filesystem, wherever that is mounted.
                Some((device, root)) if device == mount.device && root == mount.root => {
                    Ownership::Ours
                }
                Some(_) => Ownership::Other,
                None => Ownership::Unclear(format!("{} cannot be examined", path.display())),
            },
            Source::Virtual(name) => {
                let same = mount.kind == self.kind && mount.source == *name;
                if same && self.options.fit(&mount.superblock) {
                    Ownership::Ours
                } else {
                    Ownership::Other
                }
            }
            Source::Network(name) => self.remote_ownership(name, mount),
            Source::Device(_) | Source::Label(_) | Source::Uuid(_) => self.disk_ownership(mount),
        }
    }

    fn disk_ownership(&self, mount: &Mount) -> Ownership {
        let device = self.source.resolve().ok();
        let number = device.as_deref().and_then(device_number);
        if number.is_some_and(|number| block_devices::below(mount).contains(&number)) {
            return Ownership::Ours;
        }
        let like_ours = self.has_type_of(mount);
        match &self.source {
            // The symlink may now point to a clone of the disk, or be gone.
            Source::Label(wanted) | Source::Uuid(wanted) => {
                let tag = if matches!(self.source, Source::Label(_)) { "LABEL" } else { "UUID" };
                match tag_of(mount, tag) {
                    Some(found) if found.eq_ignore_ascii_case(wanted) => Ownership::Ours,
                    None if like_ours => {
                        Ownership::Unclear(format!("the {tag} of {} cannot be read", mount.source))
                    }
                    _ => Ownership::Other,
                }
            }
            // The device may have disappeared while mounted.
            Source::Device(path) if device.is_none() && like_ours => {
                if mount.source == self.source.to_string() {
                    Ownership::Ours
                } else if path.parent() == Some(Path::new("/dev")) {
                    // Names directly in /dev are the kernel's own, so this is another device.
                    Ownership::Other
                } else {
                    Ownership::Unclear(format!(
                        "{} does not exist, so it is unknown whether {} is the same device",
                        path.display(),
                        mount.source
                    ))
                }
            }
            _ => Ownership::Other,
        }
    }

    fn remote_ownership(&self, name: &str, mount: &Mount) -> Ownership {
        let plain = |text: &str| text.trim_end_matches('/').to_owned();
        if plain(&mount.source) == plain(name) {
            return Ownership::Ours;
        }
        let family = |kind: &str| {
            let kind = kind.trim_start_matches("fuse.").trim_end_matches('4');
            if kind == "smb3" { "cifs".to_owned() } else { kind.to_owned() }
        };
        if family(&mount.kind) != family(&self.kind) {
            return Ownership::Other;
        }
        // A mount helper may replace host names with addresses.
        let (Some((ours, path)), Some((theirs, other))) =
            (hosts_and_path(name), hosts_and_path(&mount.source))
        else {
            // FUSE programs name their mounts arbitrarily.
            return match is_remote(&self.kind) {
                true => Ownership::Unclear(format!("{} may be another name for it", mount.source)),
                false => Ownership::Other,
            };
        };
        if plain(path) != plain(other) {
            return Ownership::Other;
        }
        match share_an_address(&ours, &theirs) {
            Some(true) => Ownership::Ours,
            Some(false) => Ownership::Other,
            None => Ownership::Unclear(format!("the addresses of {name} cannot be looked up")),
        }
    }
}

/// Splits `a,b:/path` or `//a/path`. Accepts ports and ceph's form `v2:10.0.0.1:3300/0`.
fn hosts_and_path(source: &str) -> Option<(Vec<String>, &str)> {
    let (hosts, path) = match source.strip_prefix("//") {
        Some(rest) => rest.split_once('/')?,
        None => source.rsplit_once(":/")?,
    };
    let hosts = hosts.split([',', ';']).map(host).filter(|host| !host.is_empty());
    Some((hosts.collect(), path))
}

fn host(text: &str) -> String {
    let text = text.trim_start_matches('[');
    let text = ["v1:", "v2:"].iter().find_map(|form| text.strip_prefix(form)).unwrap_or(text);
    let text = text.split(['/', ']']).next().unwrap_or_default().trim_start_matches('[');
    let text = match text.parse::<IpAddr>() {
        Ok(_) => text,
        Err(_) => text.split(':').next().unwrap_or_default(),
    };
    text.to_ascii_lowercase()
}

/// True if the two host lists overlap, or one is empty. `None` if the names cannot be resolved in
/// time.
fn share_an_address(ours: &[String], theirs: &[String]) -> Option<bool> {
    if ours.is_empty() || theirs.is_empty() || ours.iter().any(|host| theirs.contains(host)) {
        return Some(true);
    }
    let look_up = |hosts: &[String]| -> io::Result<Vec<IpAddr>> {
        let mut all = Vec::new();
        for host in hosts {
            all.extend((host.as_str(), 0).to_socket_addrs()?.map(|address| address.ip()));
        }
        Ok(all)
    };
    // A name server that does not answer must not hang the agent.
    let asked = child::call(Deadline::after(PROBE_TIMEOUT), || {
        let (ours, theirs) = (look_up(ours)?, look_up(theirs)?);
        match ours.iter().any(|address| theirs.contains(address)) {
            true => Ok(()),
            false => Err(io::Error::from_raw_os_error(nix::libc::ENXIO)),
        }
    });
    match asked {
        Ok(Some(Ok(()))) => Some(true),
        Ok(Some(Err(error))) if error.raw_os_error() == Some(nix::libc::ENXIO) => Some(false),
        _ => None,
    }
}

/// Reads the `LABEL` or `UUID` of a mounted filesystem from its disk.
fn tag_of(mount: &Mount, tag: &str) -> Option<String> {
    let node = block_devices::below(mount).into_iter().find_map(block_devices::node)?;
    let mut command = Command::new(child::find_tool("blkid")?);
    command.args(["-p", "-s", tag, "-o", "value"]).arg(node);
    let finished = child::run(&mut command, Deadline::after(PROBE_TIMEOUT)).ok()?;
    // Exit code 2 means that there is no such tag.
    let answered =
        finished.succeeded() || finished.code == Some(2) && finished.output.trim().is_empty();
    answered.then(|| finished.output.trim_end_matches('\n').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_sources_are_parsed_in_every_form() {
        let read = |source| hosts_and_path(source).map(|(hosts, path)| (hosts.join(" "), path));
        let is = |hosts: &str, path| Some((hosts.to_owned(), path));
        assert_eq!(read("NAS:/data/x"), is("nas", "data/x"));
        assert_eq!(read("//nas/data"), is("nas", "data"));
        assert_eq!(read("mon1,mon2:6789:/"), is("mon1 mon2", ""));
        assert_eq!(read("10.0.0.1:6789,10.0.0.2:6789:/x"), is("10.0.0.1 10.0.0.2", "x"));
        assert_eq!(read("[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0]:/"), is("10.0.0.1 10.0.0.1", ""));
        assert_eq!(read("[2001:db8::1]:/x"), is("2001:db8::1", "x"));
        assert_eq!(read(":/"), is("", ""));
        assert_eq!(read("s3fs"), None);
    }

    #[test]
    fn host_lists_that_overlap_match() {
        let list = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(share_an_address(&list("a b"), &list("b c")), Some(true));
        assert_eq!(share_an_address(&list("127.0.0.1"), &list("127.0.0.2 127.0.0.1")), Some(true));
    }
}
