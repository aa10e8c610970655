//! Compares DRBD's configuration with this machine's name, addresses and disks.

use super::Slip;
use crate::machine::disks::Disk;
use crate::machine::networks::{OwnAddress, listed, own_addresses};
use crate::machine::{host_name, text_of, tool_output};
use crm_agents::agents::drbd::{Files, VolumeFile, main_file, missing_host, module, this_machine};
use crm_agents::confinement::selinux::HandlerFault;
use crm_config::Mismatch;
use crm_core::model::{AgentClass, Cluster, Resource};
use crm_core::types::id::NodeId;
use crm_drbd::conf::early_takeover::missing_in_file;
use crm_drbd::conf::{self, Configuration, Era, Finding, Harm, Host, Severity, Volume};
use crm_linux::child::find_tool;
use crm_linux::distribution::Piece;
use std::path::Path;

/// The DRBD resource that this cluster resource promotes, if any.
pub fn promoted_by(resource: &Resource) -> Option<&String> {
    let linbit = resource.agent.name == crm_agents::agents::ocf::promotable::NAME
        && resource.params.get("agent").is_some_and(|agent| agent == "ocf:linbit:drbd");
    let drbd = resource.agent.class == AgentClass::Own && (resource.agent.name == "drbd" || linbit);
    resource.params.get("drbd_resource").filter(|_| drbd)
}

/// This machine's own configuration.
pub fn configuration() -> Result<Configuration, String> {
    let file = main_file().display().to_string();
    let bytes = crm_text::read_bounded(&file).map_err(|error| format!("{file}: {error}"))?;
    conf::read(&file, &bytes, &mut Files).map_err(|error| error.to_string())
}

/// This machine's volumes, each with the name of its resource.
pub fn own_volumes(all: &Configuration) -> impl Iterator<Item = (&String, &Volume)> {
    let hosts = all.resources.iter().filter_map(|it| Some((&it.name, it.host(&host_name())?)));
    hosts.flat_map(|(name, host)| host.volumes.values().map(move |volume| (name, volume)))
}

/// `must_be_here` says whether this machine is meant to have the resource of that name.
pub fn check(all: &Configuration, must_be_here: impl Fn(&String) -> bool) -> Vec<Finding> {
    let name = host_name();
    let mut findings = Vec::new();
    for resource in &all.resources {
        let (place, mut slips) = match resource.host(&name) {
            Some(host) if host.on_top_of.is_none() => {
                let address = missing_address(host, &own_addresses());
                (&host.place, Vec::from_iter(address.into_iter().chain(of_host(all, host))))
            }
            None if must_be_here(&resource.name) => match missing_host(resource) {
                Some(slip) => (&resource.place, vec![slip]),
                None => continue,
            },
            _ => continue,
        };
        let handler = resource.settings.find("handlers", "fence-peer");
        let fault = handler.and_then(|_| HandlerFault::find());
        slips.extend(fault.map(|it| (it.cause().to_owned(), it.remedy().to_owned())));

        findings.extend(slips.into_iter().map(|(what, hint)| Finding {
            severity: Severity::Warning,
            harm: Harm::NoTakeover,
            resource: resource.name.clone(),
            place: place.clone(),
            what,
            hint,
        }));
    }
    findings
}

/// Why DRBD could not bring up what this resource promotes, at the latest after a reboot.
pub(super) fn of_promoted(all: &Configuration, resource: &Resource) -> Option<Slip> {
    let name = promoted_by(resource)?;
    let configured = all.resources.iter().find(|configured| configured.name == *name)?;
    // The built-in agent reports that itself.
    if let Some(slip) = missing_host(configured).filter(|_| resource.agent.name != "drbd") {
        return Some(slip);
    }

    let host = configured.host(&host_name()).filter(|host| host.on_top_of.is_none())?;

    // If the whole network is gone, the agent reports the lost connection. An address that is wrong
    // within its network may go unnoticed until DRBD reads its files again.
    let own = own_addresses();
    let ip = host.address.as_ref().map(|address| address.ip);
    let has_network = ip.is_some_and(|ip| own.iter().any(|address| address.is_neighbour(ip)));
    let address = missing_address(host, &own).filter(|_| has_network);
    let (what, help) = address.or_else(|| of_host(all, host).into_iter().next())?;
    Some((format!("{}: {what}", host.place), help))
}

/// The part of DRBD that this node lacks, if it may run a group that needs DRBD.
pub(super) fn missing_piece(cluster: &Cluster, me: &NodeId) -> Option<Mismatch> {
    let mut groups = cluster.groups.iter().filter(|group| group.may_run_on(me));
    let path = groups.find_map(|group| {
        let index = group.resources.iter().position(|it| promoted_by(it).is_some())?;
        Some(format!("groups/{}/resources/{index}", group.id))
    })?;

    let (what, piece) = if find_tool("drbdadm").is_none() {
        ("DRBD's tools are not installed on this machine", Piece::DrbdTools)
    } else if lacks_module() {
        ("this machine's kernel has no module for DRBD", Piece::DrbdModule)
    } else {
        return None;
    };
    Some(Mismatch { path, what: what.to_owned(), help: piece.remedy() })
}

/// False in a container, which cannot see the modules of its kernel.
fn lacks_module() -> bool {
    let modules = Path::new("/lib/modules").join(text_of("/proc/sys/kernel/osrelease"));
    this_machine().loaded.is_none()
        && modules.exists()
        && tool_output("modprobe", &["--dry-run", "drbd"]).is_err()
}

/// R46: why this node's DRBD cannot be the fence of the groups with `early_takeover`.
pub fn unfit_for_early_takeover(cluster: &Cluster, me: &NodeId) -> Vec<Mismatch> {
    let all = configuration().unwrap_or_default();
    let is_nine = module().map_or(all.era == Some(Era::Nine), |it| !it.runs_8_4());
    let groups = cluster.groups.iter().filter(|it| it.early_takeover && it.may_run_on(me));

    let found = groups.filter_map(|group| {
        let promoted = Vec::from_iter(group.resources.iter().filter_map(promoted_by));
        let mut resources = all.resources.iter().filter(|it| promoted.contains(&&it.name));
        let (what, help) = if is_nine {
            ("that needs DRBD 8.4, and this machine has DRBD 9".to_owned(), String::new())
        } else {
            let (resource, line) = resources.find_map(|it| Some((it, missing_in_file(it)?)))?;
            let help =
                format!("set that on both nodes and run `drbdadm adjust {}`, or ", resource.name);
            (format!("{} needs {line}", resource.place), help)
        };
        Some(Mismatch {
            path: format!("groups/{}/early_takeover", group.id),
            what: format!("group `{}` cannot take over early: {what}", group.id),
            help: format!("{help}remove `early_takeover`"),
        })
    });
    found.collect()
}

fn missing_address(host: &Host, own: &[OwnAddress]) -> Option<Slip> {
    let ip = host.address.as_ref()?.ip;
    let what = format!("no interface of this machine has the address {ip}");
    (!ip.is_unspecified() && own.iter().all(|address| address.ip != ip))
        .then(|| (what, format!("it has {}", listed(own))))
}

fn of_host(all: &Configuration, host: &Host) -> Vec<Slip> {
    let mut slips = Vec::new();
    let disks = host.volumes.values().filter_map(|volume| volume.disk.as_ref());
    for path in disks.filter(|path| *path != "none") {
        if !Path::new(path).exists() {
            // The agent attaches the file of a volume, and reports its faults.
            if VolumeFile::behind(path).is_some() {
                continue;
            }
            slips.push((format!("there is no {path} here"), "`lsblk` lists the disks".to_owned()));
        } else if let Some(mounted) = Disk::find(path).ok().and_then(|disk| disk.mounted()) {
            let help = "only DRBD may use it; see docs/how-to/put-drbd-under-existing-data.md";
            slips.push((format!("the backing disk {path} {mounted}"), help.to_owned()));
        }
    }

    if (all.era, this_machine().loaded) == (Some(Era::Nine), Some(Era::Eight)) {
        let what = "the files have options of DRBD 9, but this kernel has DRBD 8.4";
        let help = "remove those first; `drbdadm dump` names them";
        slips.push((what.to_owned(), help.to_owned()));
    }
    slips
}
