//! Fence agents that cut something else than the power: a machine that has lost its disk or its network goes on running.

use std::collections::BTreeMap;

/// What each of them does instead. Their `status` answers "off" as soon as that is done, so it proves nothing (AS3).
const OTHERS: [(&str, &str); 16] = [
    ("fence_ack_manual", "asks a person"),
    ("fence_aws_vpc", "takes the network away from a machine"),
    ("fence_aws_vpc_net", "takes the network away from a machine"),
    ("fence_azure_arm_network", "takes the network away from a machine"),
    ("fence_brocade", "closes a port of the storage network"),
    ("fence_cisco_mds", "closes a port of the storage network"),
    ("fence_compute", "tells OpenStack that a host is down"),
    ("fence_dummy", "pretends"),
    ("fence_evacuate", "tells OpenStack to move virtual machines"),
    ("fence_heuristics_ping", "asks whether this node reaches the network"),
    ("fence_heuristics_resource", "asks whether a resource runs"),
    ("fence_ifmib", "closes a port of a network switch"),
    ("fence_kdump", "waits for a message of a machine that has crashed"),
    ("fence_mpath", "takes the right to write to a disk away"),
    ("fence_sanbox2", "closes a port of the storage network"),
    ("fence_scsi", "takes the right to write to a disk away"),
];

/// Parameters with which an agent is content when the network is cut, though it can cut the power.
const NETWORK: [(&str, &str); 1] = [("fence_azure_arm", "network-fencing")];

/// What the agent of this name, with these parameters, does instead of switching a machine off; `None` if it is not known
/// to do anything else.
#[must_use]
pub fn does_instead_of_power_off(agent: &str, params: &BTreeMap<String, String>) -> Option<String> {
    if let Some((_, what)) = OTHERS.iter().find(|(name, _)| *name == agent) {
        return Some((*what).to_owned());
    }
    // The agents take `_` for `-`, and these words for "yes".
    let yes = |value: &str| matches!(value.to_lowercase().as_str(), "1" | "yes" | "on" | "true");
    let given = |wanted: &str| {
        params.iter().any(|(name, value)| name.replace('_', "-") == wanted && yes(value.trim()))
    };
    let (_, parameter) = NETWORK.iter().find(|(name, wanted)| *name == agent && given(wanted))?;
    Some(format!("is content with `{parameter}` when the network is cut"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as3_an_agent_that_may_cut_the_network_or_the_power_is_judged_by_its_parameters() {
        let does = |agent: &str, name: &str, value: &str| {
            does_instead_of_power_off(agent, &[(name.to_owned(), value.to_owned())].into())
        };
        assert_eq!(does("fence_azure_arm", "network-fencing", "false"), None);
        assert_eq!(does("fence_ipmilan", "network-fencing", "1"), None);
        for name in ["network-fencing", "network_fencing"] {
            assert!(
                does("fence_azure_arm", name, "True").is_some_and(|what| what.contains("network"))
            );
        }
        assert!(
            does("fence_scsi", "devices", "/dev/sdb").is_some_and(|what| what.contains("disk"))
        );
    }
}
