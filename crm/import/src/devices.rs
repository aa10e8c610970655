//! Fencing devices, which Heartbeat and Pacemaker name in the same two ways.

use crate::draft::Device;
use crate::finding::Origin;
use crate::yaml::Value;

/// What a plugin of the old kind (`stonith`, `external/…`) is here: a fence agent with its parameters, or why there is none.
pub(crate) enum Plugin {
    Agent(&'static str, Vec<(String, Value)>),
    None(String),
}

/// Translates a plugin by its parameters.
pub(crate) fn plugin(name: &str, params: &[(String, String)]) -> Plugin {
    let of = |wanted: &[&str]| {
        params
            .iter()
            .find(|(name, _)| wanted.contains(&name.as_str()))
            .map(|(_, value)| value.clone())
    };
    let named = |pairs: &[(&str, &[&str])]| {
        let found =
            |(ours, theirs): &(&str, &[&str])| Some(((*ours).to_owned(), Value::Text(of(theirs)?)));
        pairs.iter().filter_map(found).collect::<Vec<_>>()
    };
    match name {
        "external/ipmi" | "ipmilan" => {
            let mut ours = named(&[("ip", &["ipaddr"]), ("username", &["userid", "user"])]);
            if of(&["interface"]).as_deref() == Some("lanplus") {
                ours.push(("lanplus".to_owned(), "1".into()));
            }
            Plugin::Agent("fence_ipmilan", ours)
        }
        "external/riloe" => Plugin::Agent(
            "fence_ilo",
            named(&[("ip", &["ilo_hostname"]), ("username", &["ilo_user"])]),
        ),
        "external/vcenter" | "external/libvirt" | "external/xen0" => Plugin::None(
            "name the fence agent of this hypervisor under `fencing` (`fence_vmware_rest`, `fence_virsh`, `fence_xenapi`)".to_owned(),
        ),
        "meatware" => Plugin::None("a person answers with `crm confirm-dead NODE`, which needs no device".to_owned()),
        "external/sbd" => Plugin::None(
            "no disk tells a node to die here: give each node a `watchdog`, and the cluster a third vote (`witness`)".to_owned(),
        ),
        "null" | "ssh" | "external/ssh" | "suicide" | "external/null" => {
            Plugin::None("it proves nothing: a silent machine does not answer".to_owned())
        }
        _ => Plugin::None(format!(
            "`{}` is of the old kind: name the fence agent of this device under `fencing`, such as fence_apc_snmp for a power bar",
            name
        )),
    }
}

/// A device of `node` as `cluster.yaml` has it. A password stays where it is, and a file stands for it.
pub(crate) fn device(
    node: &str,
    agent: &str,
    params: Vec<(String, Value)>,
    secret: bool,
    at: &Origin,
) -> Device {
    let mut all = vec![("agent".to_owned(), Value::from(agent))];
    all.extend(params);
    let mut notes = Vec::new();
    if secret {
        let file = format!("/etc/crm/{node}.password");
        notes.push(at.to_fill_in(format!(
            "put the password of this device into {file}, of mode 0600, on every node"
        )));
        all.push(("password_file".to_owned(), file.into()));
    }
    Device { node: node.to_owned(), params: all, at: at.clone(), notes, gone: None }
}
