//! Finds unsafe settings in DRBD's configuration, and compares it with the cluster's.

use crate::machine::networks::common_bits;
use crate::output::Failure;
use crate::setup_checks::drbd_host::{self, promoted_by};
use crate::started_at_boot::{early_drbd, is_virtual};
use crm_agents::agents::drbd::{Files, judgement, main_file, this_machine};
use crm_collections::SortedSet;
use crm_core::model::{AgentClass, Cluster};
use crm_core::types::id::NodeId;
use crm_daemon::OwnName;
use crm_drbd::conf::{
    self, Configuration, Context, Era, Finding, Harm, Place, Severity, SyntaxError, check, read,
};
use crm_text::called;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// Agents whose data must survive to the last acknowledged write.
const DATABASES: &[&str] = &["mysql", "oracle", "pgsql"];
/// Timeout for `drbdadm` to read the file.
const DRBDADM: Duration = Duration::from_secs(10);

/// The findings about the DRBD resources that the cluster promotes, for `crm check`, `crm apply`
/// and `crm import`. They refuse nothing: [`refuse_unsafe`] does, for new resources only.
pub(crate) fn warnings(cluster: &Cluster) -> Vec<String> {
    let promoted: Vec<String> = cluster.groups.iter().flat_map(names).collect();
    let file = main_file();
    let Some(bytes) = crm_text::read_bounded(&file).ok().filter(|_| !promoted.is_empty()) else {
        return Vec::new();
    };
    let Review { configuration, findings, missing } = review(&file, &bytes, Some(cluster));

    // The files of an administrator's own machine say nothing about the cluster.
    let is_node = own_node(cluster).is_some();
    if !is_node && !configuration.resources.iter().any(|it| promoted.contains(&it.name)) {
        return Vec::new();
    }

    let relevant = findings.iter().filter(|it| {
        it.resource.is_empty()
            || promoted.contains(&it.resource)
            || configuration.faults.contains(it)
    });
    relevant
        .map(|it| format!("{}: {}; {}", it.place, it.what, it.hint))
        .chain(missing)
        .chain(shared_networks(cluster, &configuration))
        .collect()
}

/// Refuses the DRBD resources that can lose writes with this machine's settings. Those that are in
/// force are exempt, because a volume at risk serves better than none.
pub(crate) fn refuse_unsafe(cluster: &Cluster, in_force: Option<&Cluster>) -> Result<(), Failure> {
    let known = Vec::from_iter(in_force.iter().flat_map(|it| &it.groups).flat_map(names));
    let mut new = cluster.clone();
    for group in &mut new.groups {
        group.resources.retain(|it| promoted_by(it).is_some_and(|name| !known.contains(name)));
    }

    if let Some(lines) = missing_lines(&new) {
        let hint = "nothing was changed; edit the file on every node, run `drbdadm adjust all` \
                    where DRBD is up, and try again";
        return Err(Failure::refused(lines, hint));
    }
    let is_revertible = own_node(cluster).is_some() && is_virtual();
    match early_drbd(Path::new("/"), &new).filter(|_| is_revertible) {
        Some(reason) => Err(Failure::refused(reason, "nothing was changed")),
        None => Ok(()),
    }
}

/// What the cluster's DRBD resources need in this machine's files in order to lose no write.
pub(crate) fn missing_lines(cluster: &Cluster) -> Option<String> {
    let promoted = Vec::from_iter(cluster.groups.iter().flat_map(names));
    let configuration = drbd_host::configuration().ok().filter(|_| !promoted.is_empty())?;
    let era = configuration.running_era(&this_machine());
    let used = configuration.resources.iter().filter(|it| promoted.contains(&it.name));
    let texts = Vec::from_iter(used.filter_map(|resource| {
        let lines = conf::missing_lines(resource, era);
        (!lines.is_empty()).then(|| {
            format!(
                "{}: {} can lose acknowledged writes without crm's fencing policy; it needs these \
                 settings, in its own sections if it has them:\n  {}",
                resource.place,
                resource.name,
                lines.join("\n  ")
            )
        })
    }));
    (!texts.is_empty()).then(|| texts.join("\n"))
}

pub(crate) struct Review {
    pub(crate) configuration: Configuration,
    pub(crate) findings: Vec<Finding>,
    /// One line for each resource that a group promotes and that is not configured.
    pub(crate) missing: Vec<String>,
}

pub(crate) fn review(file: &Path, bytes: &[u8], cluster: Option<&Cluster>) -> Review {
    let (configuration, findings, missing) =
        match read(&file.display().to_string(), bytes, &mut Files) {
            Ok(configuration) => {
                let mut findings = check(&configuration, &context(cluster));
                if configuration.resources.is_empty() && findings.is_empty() {
                    findings.push(no_resources(file));
                }
                findings.extend(tiebreakers_as_candidates(&configuration, cluster));
                let is_own = file == main_file();
                findings.splice(
                    ..0,
                    drbd_host::check(&configuration, |it| is_own && is_needed(cluster, it)),
                );
                let missing = missing(&configuration, cluster);
                (configuration, findings, missing)
            }
            Err(error) => (Configuration::default(), vec![unreadable(error)], Vec::new()),
        };
    let findings = cross_check_with_drbdadm(file, &configuration, findings);
    Review { configuration, findings, missing }
}

/// False if the cluster uses this DRBD resource only on other machines.
fn is_needed(cluster: Option<&Cluster>, name: &String) -> bool {
    let Some(cluster) = cluster else { return true };
    let group = cluster.groups.iter().find(|group| names(group).contains(name));
    group.is_none_or(|group| own_node(cluster).is_some_and(|own| group.may_run_on(&own)))
}

fn own_node(cluster: &Cluster) -> Option<NodeId> {
    OwnName::new(std::env::var("CRM_NODE").ok().as_deref()).ok()?.in_cluster(cluster)
}

fn unreadable(error: SyntaxError) -> Finding {
    Finding {
        severity: Severity::Error,
        harm: Harm::Other,
        resource: String::new(),
        place: error.place,
        what: error.what,
        hint: "nothing after this place was read".to_owned(),
    }
}

/// The finding for an empty file, such as a failed export leaves, or for an `include` that matches
/// nothing.
fn no_resources(file: &Path) -> Finding {
    Finding {
        severity: Severity::Warning,
        harm: Harm::Other,
        resource: String::new(),
        place: Place { file: file.display().to_string().into(), line: 1, column: 1 },
        what: "no resource is defined in this file or in those that it includes".to_owned(),
        hint: "`crm drbd config RESOURCE` writes one".to_owned(),
    }
}

/// Compares our findings with those of `drbdadm`, if it is installed. It has the last word on
/// syntax: a newer version may know more keywords than we do, and it may reject what we overlook.
fn cross_check_with_drbdadm(
    file: &Path,
    configuration: &Configuration,
    findings: Vec<Finding>,
) -> Vec<Finding> {
    let regular = file.metadata().is_ok_and(|file| file.is_file());
    let era = configuration.era.or(this_machine().loaded).unwrap_or(Era::Eight);
    match regular.then(|| judgement(file, era, DRBDADM)).flatten() {
        Some(judgement) => compared(configuration, findings, judgement),
        None => findings,
    }
}

fn compared(
    configuration: &Configuration,
    mut findings: Vec<Finding>,
    judgement: Result<String, String>,
) -> Vec<Finding> {
    let names = |all: &Configuration| -> SortedSet<String> {
        all.resources.iter().map(|resource| resource.name.clone()).collect()
    };
    let ours = names(configuration);
    let what = match judgement {
        Ok(dump) => {
            let theirs = read("drbdadm dump", dump.as_bytes(), &mut ())
                .map(|dump| names(&dump))
                .unwrap_or_default();
            if theirs == ours {
                let taken = |finding: &&mut Finding| configuration.faults.contains(finding);
                for finding in findings.iter_mut().filter(taken) {
                    finding.severity = Severity::Warning;
                    finding.hint.push_str("; the drbdadm on this machine accepts it");
                }
                return findings;
            }
            let list = |names: SortedSet<String>| match names.is_empty() {
                true => "no resource".to_owned(),
                false => names.into_iter().collect::<Vec<_>>().join(", "),
            };
            format!(
                "drbdadm finds {} in this file, but this command finds {}",
                list(theirs),
                list(ours)
            )
        }
        Err(words) => {
            let said: Vec<&str> =
                words.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
            format!("drbdadm refuses the file: {}", said.join(" "))
        }
    };
    // Report drbdadm's error only if we found none: ours are clearer, and drbdadm stops at the
    // first.
    if findings.iter().all(|finding| finding.severity == Severity::Warning)
        && let Some(resource) = configuration.resources.first()
    {
        findings.push(Finding {
            severity: Severity::Error,
            harm: Harm::Other,
            resource: String::new(),
            place: resource.place.clone(),
            what,
            hint: "`drbdadm dump` succeeds when the file is correct".to_owned(),
        });
    }
    findings
}

fn context(cluster: Option<&Cluster>) -> Context {
    let Some(cluster) = cluster else { return this_machine() };
    let has_database = |group: &&crm_core::model::Group| {
        group.resources.iter().any(|resource| {
            resource.agent.class == AgentClass::Own
                && DATABASES.contains(&resource.agent.name.as_str())
        })
    };
    let groups = cluster.groups.iter().filter(has_database);
    Context {
        nodes: cluster.nodes.iter().map(|node| node.id.as_str().to_owned()).collect(),
        databases: groups.flat_map(names).collect(),
        ..this_machine()
    }
}

/// The DRBD resources of a group.
fn names(group: &crm_core::model::Group) -> Vec<String> {
    group.resources.iter().filter_map(promoted_by).cloned().collect()
}

/// The cluster assumes that every node which may run a group has a copy of its data.
fn tiebreakers_as_candidates(
    configuration: &Configuration,
    cluster: Option<&Cluster>,
) -> Vec<Finding> {
    let Some(cluster) = cluster else { return Vec::new() };
    let mut findings = Vec::new();
    for group in &cluster.groups {
        let nodes = || cluster.nodes.iter().map(|node| node.id.as_str());
        let may_run = |node: &&str| {
            !group.only_preferred || group.prefer.iter().any(|one| one.as_str() == *node)
        };
        let promoted = names(group);
        for resource in configuration.resources.iter().filter(|one| promoted.contains(&one.name)) {
            for host in resource.hosts.iter().filter(|host| host.is_diskless()) {
                let node = host.names.iter().find_map(|name| called(nodes(), name));
                let Some(node) = node.filter(may_run) else { continue };
                findings.push(Finding {
                    severity: Severity::Warning, harm: Harm::Other,
                    resource: resource.name.clone(),
                    place: host.place.clone(),
                    what: format!(
                        "{node} has no disk, but group {} may run there, so a node that boots alone waits for {node}'s copy too",
                        group.id
                    ),
                    hint: "list only the nodes with disks in the group's `prefer`, and set `only_preferred: true`"
                        .to_owned(),
                });
            }
        }
    }
    findings
}

/// Errors for DRBD resources that a group promotes but DRBD's configuration lacks.
fn missing(configuration: &Configuration, cluster: Option<&Cluster>) -> Vec<String> {
    let known = |name: &String| configuration.resources.iter().any(|one| one.name == *name);
    let groups = cluster.map(|cluster| cluster.groups.as_slice()).unwrap_or_default();
    groups
        .iter()
        .flat_map(|group| names(group).into_iter().map(move |name| (group, name)))
        .filter(|(_, name)| !known(name))
        .map(|(group, name)| {
            format!(
                "{name}: group {} promotes it, but it is not in DRBD's configuration; \
                 `crm drbd config {name}` writes one",
                group.id
            )
        })
        .collect()
}

/// The resources that replicate over their clients' network without DRBD's handler.
fn shared_networks(cluster: &Cluster, configuration: &Configuration) -> Vec<String> {
    let mut lines = Vec::new();
    for group in &cluster.groups {
        let promoted = Vec::from_iter(names(group));
        let addresses = group.resources.iter().filter(|it| it.is_like_an_address());
        let addresses = Vec::from_iter(addresses.filter_map(|it| it.params.get("address")));

        for resource in configuration.resources.iter().filter(|it| promoted.contains(&it.name)) {
            let mut policies =
                resource.between_copies().map(|it| conf::fencing_policy(resource, it));
            let suspends =
                policies.all(|found| found.is_some_and(|policy| policy.value == conf::SAFE_POLICY));
            let mut own = resource.hosts.iter().filter_map(|host| Some(host.address.as_ref()?.ip));
            let shared = own.find(|ip| addresses.iter().any(|it| contains(it, *ip) == Some(true)));
            lines.extend(shared.filter(|_| !suspends).map(|ip| {
                format!(
                    "{}: {} replicates over the clients' network ({ip}), so one pulled cable \
                     leaves no node that can serve; set `fencing {}` with crm's handler, or \
                     replicate over another network",
                    resource.place,
                    resource.name,
                    conf::SAFE_POLICY
                )
            }));
        }
    }
    lines
}

/// `network` is an address. Without a prefix length, the usual one is assumed.
fn contains(network: &str, ip: IpAddr) -> Option<bool> {
    let usual = if ip.is_ipv4() { "24" } else { "64" };
    let (address, prefix) = network.split_once('/').unwrap_or((network, usual));
    Some(common_bits(address.parse().ok()?, ip)? >= prefix.parse().ok()?)
}
