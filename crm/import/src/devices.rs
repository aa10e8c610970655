//! Fencing devices, which Heartbeat and Pacemaker name in the same two ways.

use crate::draft::Device;
use crate::finding::Origin;
use crate::names::Names;
use crate::yaml::Value;
use std::collections::{HashMap, HashSet};

/// The equivalent of a legacy STONITH plugin (`stonith`, `external/…`): a fence agent with its parameters, or why there is none.
pub(crate) enum Plugin {
    Agent(&'static str, Vec<(String, Value)>),
    None(String),
}

/// The fence agent that replaces a plugin, and the names of the plugin's parameters with those of the agent.
fn equivalent(plugin: &str) -> Option<(&'static str, &'static [(&'static str, &'static str)])> {
    Some(match plugin {
        "external/ipmi" => (
            "fence_ipmilan",
            &[
                ("ipaddr", "ip"),
                ("userid", "username"),
                ("interface", "lanplus"),
                ("priv", "privlvl"),
            ],
        ),
        "ipmilan" => (
            "fence_ipmilan",
            &[
                ("ipaddr", "ip"),
                ("port", "ipport"),
                ("auth", "auth"),
                ("priv", "privlvl"),
                ("login", "username"),
            ],
        ),
        "external/riloe" => ("fence_ilo", &[("ilo_hostname", "ip"), ("ilo_user", "username")]),
        _ => return None,
    })
}

/// Whether [`plugin`] translates this parameter. It never does so for the node and the password.
pub(crate) fn translates(plugin: &str, parameter: &str) -> bool {
    equivalent(plugin).is_some_and(|(_, names)| names.iter().any(|(name, _)| *name == parameter))
}

/// Translates a plugin by its parameters.
pub(crate) fn plugin(name: &str, params: &[(String, String)]) -> Plugin {
    if let Some((agent, names)) = equivalent(name) {
        let ours = |(theirs, value): &(String, String)| {
            let (_, ours) = names.iter().find(|(known, _)| known == theirs)?;
            let value = match (*ours, value.as_str()) {
                ("lanplus", "lanplus") => "1".to_owned(),
                ("lanplus", "lan") | (_, "") => return None,
                ("privlvl", "admin") => "administrator".to_owned(),
                ("privlvl", level) => level.to_lowercase(),
                _ => value.clone(),
            };
            Some(((*ours).to_owned(), Value::Text(value)))
        };
        let is_lan = |value: &str| matches!(value, "" | "lan" | "lanplus");
        if params.iter().any(|(name, value)| name == "interface" && !is_lan(value)) {
            return Plugin::None(format!(
                "`{agent}` reaches a device only through `lan` or `lanplus`"
            ));
        }
        return Plugin::Agent(agent, params.iter().filter_map(ours).collect());
    }
    match name {
        "external/vcenter" | "external/libvirt" | "external/xen0" => Plugin::None(
            "configure the fence agent of this hypervisor under `fencing` (`fence_vmware_rest`, `fence_virsh`, `fence_xenapi`)".to_owned(),
        ),
        "meatware" => Plugin::None("the operator confirms with `crm confirm-dead NODE`, which needs no device".to_owned()),
        "external/sbd" => Plugin::None(
            "this plugin is not converted: give each node a `watchdog`, and the cluster a third vote (`witness`)".to_owned(),
        ),
        "null" | "ssh" | "external/ssh" | "suicide" | "external/null" => {
            Plugin::None("it cannot prove that an unreachable machine is off".to_owned())
        }
        _ => Plugin::None(format!(
            "`{}` is a legacy plugin: configure this device's fence agent under `fencing`, such as fence_apc_snmp for a PDU",
            name
        )),
    }
}

/// A device of `node` for `cluster.yaml`. A password is not copied; `password_file` replaces it.
pub(crate) fn device(
    node: &str,
    agent: &str,
    params: Vec<(String, Value)>,
    secret: bool,
    at: &Origin,
) -> Device {
    let mut all = vec![("agent".to_owned(), Value::from(agent))];
    all.extend(params);
    let (level, notes) = (None, Vec::new());
    Device { node: node.to_owned(), params: all, secret, level, at: at.clone(), notes, gone: None }
}

/// Assigns a separate password file to each device that has a password. The outlets of one device
/// share a file.
pub(crate) fn name_password_files(devices: &mut [Device]) {
    let mut names = Names::default();
    let mut files: HashMap<(Origin, String), String> = HashMap::new();
    for device in devices.iter_mut().filter(|device| device.secret) {
        let mut login = device.params.clone();
        login.retain(|(name, _)| !matches!(name.as_str(), "plug" | "port"));
        let file = files
            .entry((device.at.clone(), Value::Map(login).flow()))
            .or_insert_with(|| format!("/etc/crm/{}.password", names.free(&device.node)));
        device.params.push(("password_file".to_owned(), file.as_str().into()));
    }
}

/// Asks for the password files of the devices that are in service.
pub(crate) fn ask_for_passwords(devices: &mut [Device]) {
    let mut asked = HashSet::new();
    for device in devices.iter_mut().filter(|device| device.secret && device.gone.is_none()) {
        if let Some((_, Value::Text(file))) = device.params.last()
            && asked.insert(file.clone())
        {
            device.notes.push(device.at.to_fill_in(format!(
                "put the password of this device into {file}, of mode 0600, on every node"
            )));
        }
    }
}
