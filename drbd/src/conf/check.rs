//! Finds settings that are unsafe in a cluster where only one node at a time may be Primary.

use super::fencing::{self, is_ours};
use super::finding::{Finding, Harm, Place, Severity};
use super::model::{Configuration, Resource, Setting, Settings};
use super::takes::Era;
use super::{clashes, hosts};
use crate::quorum::{Hosts, Quorum};

/// The facts that the check uses in addition to the files.
#[derive(Clone, Debug, Default)]
pub struct Context {
    /// The nodes of the cluster; empty if they are not known.
    pub nodes: Vec<String>,
    /// Resources with a database on them.
    pub databases: Vec<String>,
    /// The DRBD version loaded here, used if the keywords do not reveal the version.
    pub loaded: Option<Era>,
    /// This machine's host name, and whether a program exists on it. Handlers are looked for only
    /// if the machine is a host of the resource.
    pub machine: Option<(String, fn(&str) -> bool)>,
}

/// Checks each resource, and the conflicts between resources.
#[must_use]
pub fn check(configuration: &Configuration, context: &Context) -> Vec<Finding> {
    let mut findings = configuration.faults.clone();
    let era = configuration.era.or(context.loaded).unwrap_or(Era::Eight);
    for resource in &configuration.resources {
        let mut check = Check { resource, context, era, findings: &mut findings };
        for settings in resource.between_copies() {
            fencing::check(&mut check, settings);
            check.protocol(settings);
            check.two_primaries(settings);
            check.after_a_split(settings);
        }
        check.promotion();
        check.quorum();
        check.disks();
        check.startup();
        hosts::check(&mut check);
    }
    clashes::check(configuration, &mut findings);
    handler_timeout(configuration, &mut findings);
    boot(configuration, &mut findings);
    // Drop duplicates (a setting shared by several connections or hosts) and findings that only follow from a syntax fault.
    let mut reported: Vec<Finding> = Vec::new();
    for finding in findings {
        // Two syntax faults at the same position are both reported.
        let faults = &configuration.faults;
        let follows =
            !faults.contains(&finding) && faults.iter().any(|fault| fault.place == finding.place);
        if !follows && !reported.contains(&finding) {
            reported.push(finding);
        }
    }
    reported
}

/// The kernel calls a handler through drbdadm, which kills it after a time.
fn handler_timeout(configuration: &Configuration, findings: &mut Vec<Finding>) {
    // A single `.res` file does not show the global settings.
    let Some(global) = &configuration.global else { return };
    let ours = configuration.resources.iter().find_map(|resource| {
        let handler = resource.settings.find("handlers", "fence-peer")?;
        is_ours(&handler.value).then_some(&handler.place)
    });
    let limit = global.find("global", "cmd-timeout-long");
    let Some(handler) = ours.filter(|_| limit.is_none_or(|limit| limit.value != "0")) else {
        return;
    };
    let seconds = limit.map_or("600", |limit| limit.value.as_str());
    findings.push(Finding {
        severity: Severity::Warning, harm: Harm::Other,
        resource: String::new(),
        place: limit.map_or(handler, |limit| &limit.place).clone(),
        what: format!(
            "drbdadm kills `crm-fence-peer` after {seconds} s; if the cluster needs longer to prove the peer dead, the writes \
             of the Primary wait until the peer is back"
        ),
        hint: "set `cmd-timeout-long 0;` in `global` to remove the limit".to_owned(),
    });
}

/// By default, a node that boots alone waits for its peer forever.
fn boot(configuration: &Configuration, findings: &mut Vec<Finding>) {
    let said = |resource: &Resource, name| resource.settings.find("startup", name).is_some();
    let silent = |resource: &&Resource| {
        !said(resource, "wfc-timeout") || !said(resource, "degr-wfc-timeout")
    };
    let silent: Vec<&Resource> = configuration.resources.iter().filter(silent).collect();
    if let (Some(first), Some(_)) = (silent.first(), &configuration.global) {
        let names: Vec<&str> = silent.iter().map(|resource| resource.name.as_str()).collect();
        findings.push(Finding {
            severity: Severity::Warning, harm: Harm::Other,
            resource: String::new(),
            place: first.place.clone(),
            what: format!(
                "`wfc-timeout` or `degr-wfc-timeout` is not set ({}): if init starts DRBD, a node that boots alone waits for its peer forever",
                names.join(", ")
            ),
            hint: "set `wfc-timeout 30; degr-wfc-timeout 30;` in `startup`, for all resources in `common`".to_owned(),
        });
    }
}

pub(super) struct Check<'a> {
    pub(super) resource: &'a Resource,
    pub(super) context: &'a Context,
    pub(super) era: Era,
    findings: &'a mut Vec<Finding>,
}

impl Check<'_> {
    pub(super) fn add(
        &mut self,
        (severity, harm): (Severity, Harm),
        place: Option<&Place>,
        what: &str,
        hint: &str,
    ) {
        self.findings.push(Finding {
            severity,
            harm,
            resource: self.resource.name.clone(),
            place: place.unwrap_or(&self.resource.place).clone(),
            what: what.to_owned(),
            hint: hint.to_owned(),
        });
    }

    pub(super) fn error(&mut self, place: Option<&Place>, what: &str, hint: &str) {
        self.add((Severity::Error, Harm::Other), place, what, hint);
    }

    pub(super) fn warning(&mut self, place: Option<&Place>, what: &str, hint: &str) {
        self.add((Severity::Warning, Harm::Other), place, what, hint);
    }

    fn quorum(&mut self) {
        let resource = self.resource;
        let diskless = resource.hosts.iter().filter(|host| host.is_diskless()).count();
        let all = Hosts { with_disk: resource.hosts.len() - diskless, diskless };
        if all.with_disk >= 2 && !resource.quorum().survives_a_loss(all, all) {
            self.add(
                (Severity::Error, Harm::NoTakeover),
                resource.option("quorum").map(|setting| &setting.place),
                "DRBD loses its own quorum when one node fails, so no node can take over",
                "remove `quorum`, or use `quorum majority;` with a third host, which may have `disk none;`",
            );
        }

        // A tiebreaker keeps the quorum regardless of this option.
        let has_tiebreaker = diskless > 0 && all.with_disk == 2;
        let redundancy = resource.option("quorum-minimum-redundancy");
        if let Some(setting) = redundancy.filter(|_| resource.quorum() != Quorum::Off)
            && !has_tiebreaker
            && Quorum::read(&setting.value).of(all.with_disk) >= all.with_disk
        {
            self.add(
                (Severity::Error, Harm::NoTakeover),
                Some(&setting.place),
                "`quorum-minimum-redundancy` asks for every copy, so DRBD refuses to serve when one node fails",
                "lower or remove it",
            );
        }

        let reaction = resource.option("on-no-quorum");
        if resource.quorum() != Quorum::Off && reaction.is_none_or(|it| it.value != "io-error") {
            self.warning(
                reaction.map(|it| &it.place),
                "a Primary that loses DRBD's quorum suspends its I/O, so its group cannot be stopped, \
                 and moves only after the stop has timed out and the node is fenced",
                "set `on-no-quorum io-error;` in `options`",
            );
        }
    }

    fn protocol(&mut self, settings: &Settings) {
        let protocol = settings.find("net", "protocol").cloned();
        let place = protocol.as_ref().map(|protocol| &protocol.place);
        // DRBD's own default.
        let value =
            protocol.as_ref().map_or("C", |protocol| protocol.value.as_str()).to_uppercase();
        let database = self.context.databases.contains(&self.resource.name);
        match value.as_str() {
            "A" if database => self.error(
                place,
                "protocol A under a database: acknowledged writes are lost in a takeover",
                "set `protocol C;`",
            ),
            "A" | "B" => self.add(
                (Severity::Warning, Harm::LostWrites),
                place,
                &format!("protocol {value}: the last writes may be lost in a takeover"),
                "set `protocol C;`, unless this is intended",
            ),
            // C, or a word that the grammar refuses.
            _ => {}
        }
    }

    fn two_primaries(&mut self, settings: &Settings) {
        let allowed =
            settings.find("net", "allow-two-primaries").filter(|allowed| allowed.is_yes());
        if let Some(allowed) = allowed {
            self.error(
                Some(&allowed.place),
                "two nodes may be Primary at once, which destroys any filesystem that is not made for it",
                "remove `allow-two-primaries`",
            );
        }
    }

    fn after_a_split(&mut self, settings: &Settings) {
        for (name, harmless) in [
            ("after-sb-0pri", &["disconnect", "discard-zero-changes"][..]),
            ("after-sb-1pri", &["disconnect", "consensus"]),
            ("after-sb-2pri", &["disconnect"]),
            ("rr-conflict", &["disconnect", "retry-connect"]),
        ] {
            let policy = settings.find("net", name);
            if let Some(policy) = policy.filter(|one| !harmless.contains(&one.value.as_str())) {
                let what = format!(
                    "`{name} {}` automatically discards one side's writes after a split brain",
                    policy.value
                );
                self.warning(Some(&policy.place), &what, &format!("set `{name} disconnect;`"));
            }
        }
    }

    fn promotion(&mut self) {
        if self.era == Era::Eight {
            return;
        }
        let hosts = self.resource.hosts.iter().map(|host| &host.settings);
        let all: Vec<Option<Setting>> =
            hosts.map(|settings| settings.find("options", "auto-promote").cloned()).collect();
        for promotes in all {
            let what = match &promotes {
                Some(said) if !said.is_yes() => continue,
                Some(_) => "any process that opens the device makes the node Primary",
                None => {
                    "`auto-promote` is not set, and DRBD 9 enables it by default: any process that opens the device makes the node Primary"
                }
            };
            let hint = "set `auto-promote no;` in `options`: only the cluster may promote";
            self.warning(promotes.as_ref().map(|said| &said.place), what, hint);
        }
    }

    fn disks(&mut self) {
        let resource = self.resource;
        let of_hosts = resource.hosts.iter().flat_map(|host| {
            let volumes = host.volumes.values().map(|volume| &volume.settings);
            volumes.chain([&host.settings])
        });
        for settings in of_hosts.chain([&resource.settings]) {
            // The default of 8.4 and 9 is `detach` already.
            if let Some(policy) =
                settings.find("disk", "on-io-error").filter(|policy| policy.value == "pass_on")
            {
                self.warning(
                    Some(&policy.place),
                    "a disk error is passed on to the filesystem instead of being served by the peer",
                    "set `on-io-error detach;`",
                );
            }
            for name in ["disk-flushes", "md-flushes"] {
                if let Some(off) =
                    settings.find("disk", name).filter(|flushes| flushes.value == "no")
                {
                    let what =
                        format!("without `{name}` a power cut loses what the disk's cache held");
                    let hint = "remove that, unless the cache is backed by a battery";
                    self.warning(Some(&off.place), &what, hint);
                }
            }
        }
    }

    fn startup(&mut self) {
        let find = |name: &str| self.resource.settings.find("startup", name).cloned();
        let promotes = find("become-primary-on");
        if let Some(promotes) = promotes {
            self.error(
                Some(&promotes.place),
                "init makes a node Primary at boot, before the cluster has decided anything",
                "remove `become-primary-on`",
            );
        }
        for name in ["wfc-timeout", "degr-wfc-timeout"] {
            if let Some(wait) = find(name).filter(|wait| wait.value == "0") {
                self.warning(
                    Some(&wait.place),
                    "a node that boots alone waits for its peer forever, which blocks the rest of the boot",
                    &format!("set a number of seconds, such as `{name} 30;`"),
                );
            }
        }
    }
}
