//! `haresources` to groups.

use super::cluster::{Policy, find_node};
use super::model::{Line, Script};
use crate::agents::{external, is_address, ocf};
use crate::draft::{Draft, Group, Resource, Setting};
use crate::finding::Origin;
use crate::ledger::Token;
use crate::names::Names;
use crate::yaml::Value;
use crate::{File, Known};
use std::collections::HashMap;

/// What is known of the machine on which the scripts ran.
pub(super) struct Machine<'m> {
    pub(super) known: &'m Known,
    /// The other files in Heartbeat's directory.
    pub(super) others: &'m [&'m File],
}

pub(super) fn translate(
    lines: &[Line],
    policy: &Policy,
    machine: &Machine<'_>,
    names: &mut Names,
    draft: &mut Draft,
) {
    let wishes: Vec<Vec<&str>> = lines.iter().map(wishes).collect();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for wish in wishes.iter().flatten() {
        *counts.entry(wish).or_default() += 1;
    }
    for (line, wishes) in lines.iter().zip(&wishes) {
        // A service that appears in two groups cannot serve as the name of either.
        let wish = wishes.iter().find(|wish| counts.get(**wish) == Some(&1)).or(wishes.first());
        let mut group = Group::new(names.free(wish.copied().unwrap_or("address")), &line.at);
        // Heartbeat gives up a group if one of its resources does not start.
        group.indivisible = true;
        group.notes.clone_from(&line.notes);
        match find_node(&policy.nodes, line.node.take()) {
            Some(node) => group.settings.push(Setting::new("prefer", vec![node.clone()], &line.at)),
            None => group.notes.push(
                line.node.at().left("this names no node of ha.cf, so the group prefers none"),
            ),
        }
        group
            .settings
            .extend(policy.failback.iter().map(|at| Setting::new("failback", "auto", at)));
        group.settings.extend(
            policy.needs.iter().map(|(checks, at)| Setting::new("needs", checks.clone(), at)),
        );
        for script in &line.resources {
            add(script, line, machine, &mut group);
        }
        draft.groups.push(group);
    }
}

/// Candidates for the group's name: the names of its service or its volume.
fn wishes(line: &Line) -> Vec<&str> {
    let mut scripts = line.resources.iter().map(|script| script.name.peek());
    let service = scripts
        .rfind(|name| !is_address(name) && !AROUND.contains(name) && !name.starts_with("IP"));
    let volume = line.resources.iter().find(|it| matches!(it.name.peek(), "drbddisk" | "datadisk"));
    service.into_iter().chain(volume.and_then(|it| it.args.first()).map(Token::peek)).collect()
}

/// Adds the resources that one word of the line stands for.
fn add(script: &Script, line: &Line, machine: &Machine<'_>, group: &mut Group) {
    let (name, at) = (script.name.take(), script.name.at());
    let first = || script.args.first().map(Token::take);
    let mut resource = match name {
        _ if is_address(name) => address("IPaddr", name, at),
        "IPaddr" | "IPaddr2" | "IPv6addr" => {
            let mut resource = address(name, first().unwrap_or_default(), at);
            if name == "IPaddr2" && line.resources.iter().any(|it| it.name.peek() == "ldirectord") {
                resource.notes.push(at.guess(
                    "the standby is taken not to have this address on `lo`; if it has, use `ocf:heartbeat:IPaddr2` with `lvs_support: true`",
                ));
            }
            resource
        }
        "drbddisk" | "datadisk" => {
            return group.resources.extend(volumes(first(), at, machine.known));
        }
        "Filesystem" => ocf(
            "heartbeat",
            name,
            &named(script, &["device", "directory", "fstype", "options"]),
            at,
        ),
        "SendArp" => {
            let target = first().unwrap_or_default();
            let (ip, nic) = target.split_once('/').unwrap_or((target, ""));
            let has_ip = |word: &Token| word.peek().split('/').next() == Some(ip);
            let is_own = |it: &Script| {
                has_ip(&it.name) || it.name.peek().starts_with("IP") && it.args.iter().any(has_ip)
            };
            if line.resources.iter().any(is_own) {
                return group.notes.push(at.not_needed("a `vip` announces itself"));
            }
            Resource::new("ocf:heartbeat:SendArp", at)
                .with("ip", ip)
                .with("nic", nic)
                .with("stateless", "true")
        }
        "ldirectord" => ldirectord(first().unwrap_or("ldirectord.cf"), at, machine),
        "WAS" => {
            let is_port = first().is_some_and(|word| word.parse::<u16>().is_ok());
            external(
                "ocf:heartbeat:WAS",
                &named(script, &[if is_port { "port" } else { "config" }]),
                at,
            )
        }
        _ => match wrapped(name) {
            Some((parameters, stateless)) => wrapper(script, parameters, stateless),
            None => own_script(script, machine.known),
        },
    };
    resource.dispensable = matches!(name, "MailTo" | "AudibleAlarm" | "WinPopup");
    group.resources.push(resource);
}

/// The arguments of a script as parameters with these names.
fn named(script: &Script, names: &[&str]) -> Vec<(String, String)> {
    let pairs = names.iter().zip(&script.args);
    pairs.map(|(name, value)| ((*name).to_owned(), value.take().to_owned())).collect()
}

/// `ADDRESS/MASK/INTERFACE:LABEL/BROADCAST`, of which all but the first may be missing.
fn address(agent: &str, text: &str, at: &Origin) -> Resource {
    let mut parts = text.split('/').filter(|part| !part.is_empty()).peekable();
    let is_interface = |part: &&str| part.starts_with(|letter: char| !letter.is_ascii_digit());
    let params = [
        (if agent == "IPv6addr" { "ipv6addr" } else { "ip" }, parts.next()),
        ("cidr_netmask", parts.next_if(|part| !is_interface(part))),
        ("nic", parts.next_if(is_interface)),
        ("broadcast", parts.next()),
    ];
    let params =
        params.iter().filter_map(|(name, value)| Some(((*name).to_owned(), (*value)?.to_owned())));
    let mut resource = ocf("heartbeat", agent, &params.collect::<Vec<_>>(), at);
    resource.notes.extend(parts.map(|part| {
        at.part(part).not_needed("Heartbeat ignores what follows the broadcast address")
    }));
    resource
}

/// Without a name, `drbddisk` means all DRBD resources.
fn volumes(name: Option<&str>, at: &Origin, known: &Known) -> Vec<Resource> {
    let volume = |name: &str| Resource::new("drbd", at).with("drbd_resource", name);
    match (name.filter(|name| *name != "all"), known.drbd_resources.as_slice()) {
        (Some(name), _) => vec![volume(name)],
        (None, []) => {
            let why = "it means every DRBD resource, and this machine has none: write `- drbd: NAME` for each";
            vec![Resource { gone: Some(at.left(why)), ..volume("NAME") }]
        }
        (None, names) => names.iter().map(|name| volume(name)).collect(),
    }
}

/// `ldirectord` looks for its file in two directories. The OCF agent wants the whole path.
fn ldirectord(file: &str, at: &Origin, machine: &Machine<'_>) -> Resource {
    let mut resource = Resource::new("ocf:heartbeat:ldirectord", at);
    let exists = |name: &String| machine.others.iter().any(|other| other.name == *name);
    let path = match [file.to_owned(), format!("conf/{file}")].into_iter().find(exists) {
        _ if file.starts_with('/') => file.to_owned(),
        Some(name) => format!("/etc/ha.d/{name}"),
        None => {
            resource
                .notes
                .push(at.guess("the file is taken to be in /etc/ha.d, and not in /etc/ha.d/conf"));
            format!("/etc/ha.d/{file}")
        }
    };
    resource.with("configfile", path).with("stateless", "true")
}

/// Heartbeat's bundled scripts only wrap the OCF agent of the same name. Returns the agent's parameters in argument order, and whether it is
/// stateless.
fn wrapped(name: &str) -> Option<(&'static [&'static str], bool)> {
    Some(match name {
        "apache" => (&["configfile"], false),
        "AudibleAlarm" => (&["nodelist"], true),
        "db2" => (&["instance"], false),
        "Delay" => (&["startdelay", "stopdelay"], true),
        "ICP" => (&["driveid", "device"], false),
        "ids" => (&["informixdir", "informixserver", "onconfig"], false),
        "IPsrcaddr" => (&["ipaddress"], true),
        "LinuxSCSI" => (&["scsi"], false),
        "LVM" => (&["volgrpname"], false),
        "MailTo" => (&["email", "subject"], true),
        "portblock" => (&["protocol", "portno", "action"], true),
        "Raid1" => (&["raidconf", "raiddev"], false),
        "ServeRAID" => (&["serveraid", "mergegroup"], false),
        "WinPopup" => (&["hostfile"], true),
        "Xinetd" => (&["service"], false),
        _ => return None,
    })
}

fn wrapper(script: &Script, parameters: &[&str], stateless: bool) -> Resource {
    let name = script.name.peek();
    let params = named(script, parameters);
    let mut resource = external(&format!("ocf:heartbeat:{name}"), &params, script.name.at());
    if name == "Delay" {
        // Heartbeat has neither status checks nor timeouts. The agent would sleep in each check.
        let seconds = params.iter().filter_map(|(_, value)| value.parse::<u32>().ok()).max();
        let timeout = format!("{}s", u64::from(seconds.unwrap_or(0)) + 60);
        let timeouts = ["start", "stop"].map(|action| (action, timeout.as_str().into()));
        resource = resource.with("mondelay", "0").with("timeouts", Value::map(timeouts));
    }
    if stateless { resource.with("stateless", "true") } else { resource }
}

/// The administrator's own script, or one from `/etc/init.d`. Heartbeat looks in `resource.d` first.
fn own_script(script: &Script, known: &Known) -> Resource {
    let (name, at) = (script.name.peek().to_owned(), script.whole());
    // Heartbeat ships some scripts, so its script directory is never empty.
    let is_sure = !known.heartbeat_scripts.is_empty() || known.init_scripts.contains(&name);
    // Init scripts take no arguments, and `heartbeat:` looks in both places.
    let is_own = known.heartbeat_scripts.contains(&name) || !is_sure && !script.args.is_empty();
    let mut resource =
        Resource::new(format!("{}:{name}", if is_own { "heartbeat" } else { "lsb" }), at);
    if !is_sure && !is_own {
        resource.notes.push(at.guess(
            "it is taken to be in /etc/init.d; for a script in /etc/ha.d/resource.d, write `heartbeat:`",
        ));
    }
    match script.args.iter().map(|arg| arg.peek().to_owned()).collect::<Vec<_>>() {
        args if args.is_empty() => resource,
        args => resource.with("args", args),
    }
}

/// Supporting resources, which are not used to name a group.
const AROUND: [&str; 12] = [
    "drbddisk",
    "datadisk",
    "Filesystem",
    "LVM",
    "Raid1",
    "MailTo",
    "SendArp",
    "portblock",
    "Delay",
    "AudibleAlarm",
    "WinPopup",
    "LinuxSCSI",
];
