//! Compares DRBD's configuration with this machine's name, addresses and disks.

use super::Slip;
use crate::machine::disks::Disk;
use crate::machine::host_name;
use crate::machine::networks::{OwnAddress, listed, own_addresses};
use crm_agents::agents::drbd::{Files, main_file, this_machine};
use crm_agents::confinement::selinux_denial;
use crm_drbd::conf::{self, Configuration, Era, Finding, Harm, Host, Severity, Volume};
use std::path::Path;

/// This machine's own configuration.
pub(crate) fn configuration() -> Result<Configuration, String> {
    let file = main_file().display().to_string();
    let bytes = crm_text::read_bounded(&file).map_err(|error| format!("{file}: {error}"))?;
    conf::read(&file, &bytes, &mut Files).map_err(|error| error.to_string())
}

/// This machine's volumes, each with the name of its resource.
pub(crate) fn own_volumes(all: &Configuration) -> impl Iterator<Item = (&String, &Volume)> {
    let hosts = all.resources.iter().filter_map(|it| Some((&it.name, it.host(&host_name())?)));
    hosts.flat_map(|(name, host)| host.volumes.values().map(move |volume| (name, volume)))
}

/// `must_be_here` says whether this machine is meant to have the resource of that name.
pub(crate) fn check(all: &Configuration, must_be_here: impl Fn(&String) -> bool) -> Vec<Finding> {
    let (name, addresses) = (host_name(), own_addresses());
    let mut findings = Vec::new();
    for resource in &all.resources {
        let is_floating = resource.hosts.iter().any(|it| it.names.is_empty());
        let (place, mut slips) = match resource.host(&name) {
            Some(host) if host.on_top_of.is_none() => (&host.place, of_host(host, &addresses)),
            None if must_be_here(&resource.name) && !is_floating => {
                let what =
                    format!("there is no `on {name}`, so drbdadm ignores {} here", resource.name);
                (&resource.place, vec![(what, "correct the file or the host name".to_owned())])
            }
            _ => continue,
        };
        if (all.era, this_machine().loaded) == (Some(Era::Nine), Some(Era::Eight)) {
            let what = "the files have options of DRBD 9, but this kernel has DRBD 8.4";
            let help = "remove those first; `drbdadm dump` names them";
            slips.push((what.to_owned(), help.to_owned()));
        }
        let denial =
            resource.settings.find("handlers", "fence-peer").and_then(|_| selinux_denial());
        slips.extend(denial.map(|it| ("the handler cannot work".to_owned(), it.to_owned())));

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

fn of_host(host: &Host, own: &[OwnAddress]) -> Vec<Slip> {
    let mut slips = Vec::new();
    let ip = host.address.as_ref().map(|it| it.ip).filter(|ip| !ip.is_unspecified());
    if let Some(ip) = ip.filter(|ip| own.iter().all(|it| it.ip != *ip)) {
        let what = format!("no interface of this machine has the address {ip}");
        slips.push((what, format!("it has {}", listed(own))));
    }

    for path in host.volumes.values().filter_map(|it| it.disk.as_ref()).filter(|it| *it != "none") {
        if !Path::new(path).exists() {
            slips.push((format!("there is no {path} here"), "`lsblk` lists the disks".to_owned()));
        } else if let Some(mounted) = Disk::find(path).ok().and_then(|disk| disk.mounted()) {
            let help = "only DRBD may use it; see docs/how-to/put-drbd-under-existing-data.md";
            slips.push((format!("the backing disk {path} {mounted}"), help.to_owned()));
        }
    }
    slips
}
