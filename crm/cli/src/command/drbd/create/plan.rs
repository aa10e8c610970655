//! Turns the arguments and the two nodes' inspections into the plan of a volume.

use crate::args::{CreateVolume, FilesystemKind};
use crate::command::drbd::config::{FIRST_PORT, HANDLERS};
use crate::new_volume::filesystem::Filesystem;
use crate::new_volume::progress::{Plan, progress_file, resource_file};
use crate::new_volume::{Inspection, Wish};
use crate::output::Failure;
use crm_agents::agents::drbd::VolumeFile;
use crm_agents::metadata::ClaimKind;
use crm_api::replication::bytes;
use crm_core::model::{Cluster, Resource};
use crm_core::types::id::NodeId;
use crm_drbd::conf::{self, Era, Pair, Side};
use std::net::IpAddr;
use std::path::Path;

/// DRBD takes 127 bytes, and those include the directory of the link.
const FILE_PATH_MAX: usize = 100;
/// That of `crm web`, which may be started later.
const WEB_PORT: u16 = 7790;

/// The requests for the two nodes. The local node comes first.
pub(super) fn wishes(
    args: &CreateVolume,
    cluster: &Cluster,
    me: &NodeId,
) -> Result<[Wish; 2], Failure> {
    let CreateVolume { resource: name, mount, .. } = args;
    let is_plain = |text: &str, also: &str| {
        text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it) || also.contains(it))
    };
    if !is_plain(name, "") || !name.starts_with(char::is_alphabetic) || name == "all" {
        return Err(Failure::usage(
            format!("{name:?} cannot name a resource"),
            "use a name like r0",
        ));
    }
    if mount.is_some() == (args.kind == FilesystemKind::None) {
        let hint = "a filesystem needs a mount point, and an empty device has none";
        return Err(Failure::usage("give either --mount or --type none", hint));
    }
    if let Some(mount) = mount.as_ref().filter(|it| !is_plain(it, "/") || !it.starts_with('/')) {
        let reason = format!("--mount: expected a plain absolute path, found {mount:?}");
        return Err(Failure::usage(reason, "such as /data"));
    }

    let nodes = || cluster.nodes.iter().map(|node| node.id.as_str());
    let mut disks: Vec<(&str, &str)> = Vec::new();
    for disk in &args.disk {
        let named = disk.split_once('=').filter(|(_, path)| path.starts_with('/'));
        match named.and_then(|(node, path)| Some((crm_text::called(nodes(), node)?, path))) {
            Some(named) => disks.push(named),
            None if disk.starts_with('/') => disks.extend(nodes().map(|node| (node, &**disk))),
            None => {
                let reason =
                    format!("--disk: expected an absolute path or NODE=PATH, found {disk}");
                return Err(Failure::usage(reason, "`crm status` lists the nodes"));
            }
        }
    }
    disks.sort_by_key(|(node, _)| *node != me.as_str());
    let pair = <[_; 2]>::try_from(disks).ok();
    let pair =
        pair.filter(|[own, other]| own.0 == me.as_str() && other.0 != own.0).ok_or_else(|| {
            let hint = format!("give `--disk {me}=DEVICE --disk NODE=DEVICE`");
            Failure::usage("a volume needs one disk on this node, and one on one other node", hint)
        })?;

    let is_file = |path: &str| args.size.is_some() && !path.starts_with("/dev/");
    let mut files = pair.iter().map(|(_, path)| *path).filter(|path| is_file(path)).peekable();
    if args.size.is_some() && files.peek().is_none() {
        let hint = "name a file outside /dev, or leave --size out";
        return Err(Failure::usage("--size is only for a volume in a file", hint));
    }
    let is_usable = |path: &str| {
        let mut parts = path.split('/').skip(1);
        is_plain(path, "/")
            && path.len() <= FILE_PATH_MAX
            && parts.all(|part| !matches!(part, "" | "." | ".."))
    };
    if let Some(path) = files.find(|path| !is_usable(path)) {
        let reason = format!("--disk: expected a short and plain path of a file, found {path:?}");
        return Err(Failure::usage(reason, "such as /srv/r0.img"));
    }

    let values = resources(cluster).flat_map(|it| it.params.values().chain(&it.args));
    let reserved = Vec::from_iter(values.filter(|it| it.starts_with("/dev/")).cloned());
    Ok(pair.map(|(node, disk)| Wish {
        name: name.clone(),
        node: node.to_owned(),
        disk: if is_file(disk) { VolumeFile::at(disk).disk() } else { disk.to_owned() },
        size: args.size,
        mount: mount.clone(),
        reserved: reserved.clone(),
        former: None,
    }))
}

/// The plan of an earlier run that has not begun to copy, if there is one. It must be what the arguments ask for.
pub(super) fn resumed(
    state: &Path,
    args: &CreateVolume,
    found: &[Inspection; 2],
) -> Result<Option<Plan>, Failure> {
    let mut plans = found.iter().filter_map(|it| Some(&it.progress.as_ref()?.plan));
    let Some(plan) = plans.next() else { return Ok(None) };
    let is_the_same = found[0].progress.is_some()
        && plans.all(|other| other == plan)
        && found.iter().map(|it| &it.disk).eq(&plan.disks)
        && args.kind == plan.filesystem.kind
        && args.link.is_none_or(|link| link == plan.link)
        && args.port.is_none_or(|port| port == plan.port);
    if is_the_same {
        return Ok(Some(plan.clone()));
    }

    let Plan { name, disks: [first, second], .. } = plan;
    let (node, kind) = (&first.node, plan.filesystem.kind.name());
    let size = bytes(first.bytes.min(second.bytes));
    Err(Failure::refused(
        format!(
            "an earlier run began {name} on {node}, with {size} of {kind} on {} and {}",
            first.name(),
            second.name()
        ),
        format!("repeat that command on {node}; {}", how_to_give_up(state, name)),
    ))
}

pub(super) fn how_to_give_up(state: &Path, name: &str) -> String {
    format!(
        "to give the volume up, run `drbdadm down {name}` and delete {} and {} on both nodes",
        resource_file(name).display(),
        progress_file(state, name).display()
    )
}

pub(super) fn new(
    args: &CreateVolume,
    cluster: &Cluster,
    found: &[Inspection; 2],
) -> Result<Plan, String> {
    let [own, other] = found;
    if own.has_drbd_9 != other.has_drbd_9 {
        return Err("one node has DRBD 8.4, and the other DRBD 9; install the same".to_owned());
    }

    let minor = (0..u32::MAX).find(|it| found.iter().all(|node| !node.used_minors.contains(it)));
    let mut ports = args.port.map_or(FIRST_PORT..=u16::MAX, |port| port..=port);
    let is_free = |port: &u16| found.iter().all(|node| !node.used_ports.contains(port));
    let port = ports.find(|it| is_free(it) && (*it != WEB_PORT || args.port.is_some()));
    let (minor, port) = minor.zip(port).ok_or("that port is in use; leave out --port")?;

    // By custom, the first link is the clients' network.
    let links = 0..cluster.nodes.first().map_or(0, |node| node.links.len());
    let best = links.max_by_key(|link| !found.iter().any(|it| serves_clients(cluster, it, *link)));
    let link = args.link.or(best).unwrap_or_default();
    let side = |it: &Inspection| -> Result<Side, String> {
        let ip = link_address(cluster, it, link)?;
        Ok(Side { node: it.host.clone(), ip, disk: it.disk.path.clone() })
    };

    let pair = Pair {
        name: args.resource.clone(),
        minor,
        port,
        sides: [side(own)?, side(other)?],
        era: if own.has_drbd_9 { Era::Nine } else { Era::Eight },
        handlers: HANDLERS.to_owned(),
        can_verify: true,
    };
    Ok(Plan {
        resource_file: conf::write(&pair).map_err(|error| error.to_string())?,
        name: pair.name,
        minor,
        port,
        link,
        disks: [own.disk.clone(), other.disk.clone()],
        filesystem: Filesystem::fitting(args.kind, own.disk.bytes.min(other.disk.bytes))?,
    })
}

pub(super) fn link_address(
    cluster: &Cluster,
    of: &Inspection,
    link: usize,
) -> Result<IpAddr, String> {
    let node = cluster.node(&NodeId::new(&of.disk.node));
    let ip = node.and_then(|node| node.links.get(link)?.parse().ok());
    ip.ok_or_else(|| format!("node {} has no link {link}; links count from 0", of.disk.node))
}

/// Whether the link is on the node's only card, or on that of its router or of a group's address.
pub(super) fn serves_clients(cluster: &Cluster, node: &Inspection, link: usize) -> bool {
    let ip = link_address(cluster, node, link).ok();
    let Some(own) = node.addresses.iter().find(|it| Some(it.ip) == ip) else { return false };
    let (on_card, elsewhere): (Vec<_>, Vec<_>) =
        node.addresses.iter().partition(|it| it.interface == own.interface);

    let claims = resources(cluster).flat_map(Resource::claims);
    let addresses = claims.filter(|it| it.kind == Some(ClaimKind::Address));
    let mut addresses = addresses.flat_map(|it| it.value.parse());
    elsewhere.iter().all(|it| it.ip.is_loopback())
        || node.default_interface.as_ref() == Some(&own.interface)
        || addresses.any(|ip| on_card.iter().any(|it| it.is_neighbour(ip)))
}

fn resources(cluster: &Cluster) -> impl Iterator<Item = &Resource> {
    cluster.groups.iter().flat_map(|group| &group.resources)
}
