//! What a fence agent proves (AS3). The classes are data: `fence_agents.txt` has a line for each
//! known agent.

use crm_collections::SortedMap;
use crm_core::model::FenceDevice;

const TABLE: &str = include_str!("fence_agents.txt");

/// Which of an agent's results prove that a machine is off. Ordered from the weakest to the
/// strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FenceClass {
    /// The machine may go on running whatever the agent reports, so the agent is refused.
    ProvesNothing,
    /// Only a power-off that the agent carried out and completed. Its `status` and its "Already
    /// OFF" prove nothing.
    CompletedOrder,
    /// The agent's `status` reads the machine's power state.
    ReadsPower,
}

/// The kind of device that a fence agent controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceKind {
    /// The management controller inside the machine, which shares the machine's power supply.
    Bmc,
    /// The management module of a blade enclosure.
    Chassis,
    /// A switched outlet.
    Pdu,
    Hypervisor,
    Cloud,
    /// A shared disk, together with the target's watchdog.
    Sbd,
    /// Anything else, such as an unknown agent or the administrator's `command`.
    Other,
}

/// What is known about a fence agent with a given set of parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FenceTraits {
    pub class: FenceClass,
    pub kind: DeviceKind,
    /// Why it has this class; continues a sentence that begins with the agent's name.
    pub reason: &'static str,
    /// Whether the table lists the agent.
    pub is_known: bool,
    /// `name=seconds` for each wait whose default is longer than in the agents' library.
    defaults: &'static str,
}

/// A flag that lowers the class of an agent while it is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WeakeningFlag {
    /// `None`: every agent that has the flag.
    agent: Option<&'static str>,
    pub name: &'static str,
    pub class: FenceClass,
    pub reason: &'static str,
}

const FLAGS: [WeakeningFlag; 3] = [
    WeakeningFlag {
        agent: None,
        name: "missing_as_off",
        class: FenceClass::CompletedOrder,
        reason: "reports a machine that it cannot find as \"off\" with `missing_as_off`",
    },
    WeakeningFlag {
        agent: Some("fence_azure_arm"),
        name: "network_fencing",
        class: FenceClass::ProvesNothing,
        reason: "reports \"off\" when the network is cut with `network-fencing`",
    },
    WeakeningFlag {
        agent: Some("fence_gce"),
        name: "baremetalsolution",
        class: FenceClass::ProvesNothing,
        reason: "reports a fixed state instead of the power with `baremetalsolution`",
    },
];

const UNKNOWN: FenceTraits = FenceTraits {
    class: FenceClass::CompletedOrder,
    kind: DeviceKind::Other,
    reason: "is not known to read the power",
    is_known: false,
    defaults: "",
};

/// The administrator vouches for `check`: by its contract, exit code 2 means that the power is off.
const COMMAND: FenceTraits = FenceTraits {
    class: FenceClass::ReadsPower,
    kind: DeviceKind::Other,
    reason: "reads the power with its `check`",
    is_known: true,
    defaults: "",
};

impl FenceTraits {
    /// The traits of a configured device.
    #[must_use]
    pub fn of(device: &FenceDevice) -> FenceTraits {
        if device.agent == "command" {
            return match device.can_be_asked() {
                true => COMMAND,
                false => FenceTraits {
                    class: FenceClass::CompletedOrder,
                    reason: "has no `check`",
                    ..COMMAND
                },
            };
        }
        let traits = FenceTraits::of_agent(&device.agent);
        let set = weakening_flags(&device.agent).filter(|flag| flag.is_set(&device.params));
        match set.min_by_key(|flag| flag.class).filter(|flag| flag.class < traits.class) {
            Some(flag) => FenceTraits { class: flag.class, reason: flag.reason, ..traits },
            None => traits,
        }
    }

    /// The traits of a `fence_…` program while none of its [`weakening_flags`] is set.
    #[must_use]
    pub fn of_agent(agent: &str) -> FenceTraits {
        let rows = TABLE.lines().filter(|line| line.split(' ').next() == Some(agent));
        rows.filter_map(parse_row).next().unwrap_or(UNKNOWN)
    }

    /// The agent's own default for a wait, in seconds, if it is longer than the library's.
    #[must_use]
    pub fn default_wait(&self, name: &str) -> Option<u64> {
        let mut pairs = self.defaults.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.find(|(wait, _)| *wait == name)?.1.parse().ok()
    }
}

/// Whether the device's status can be trusted. If not, neither "off" nor "on" says anything about
/// the power.
#[must_use]
pub fn reads_power(device: &FenceDevice) -> bool {
    FenceTraits::of(device).class == FenceClass::ReadsPower
}

/// Whether the device's "off" may also mean a machine that is paused or being migrated.
#[must_use]
pub fn reports_paused_as_off(device: &FenceDevice) -> bool {
    ["fence_ibmz", "fence_lpar", "fence_nutanix_ahv"].contains(&device.agent.as_str())
}

/// The flags that would lower the class of this agent.
pub fn weakening_flags(agent: &str) -> impl Iterator<Item = &'static WeakeningFlag> {
    FLAGS.iter().filter(move |flag| flag.agent.is_none_or(|only| only == agent))
}

impl WeakeningFlag {
    /// Whether a parameter of this name is the flag. The agents accept `-` for `_`.
    #[must_use]
    pub fn is_named(&self, name: &str) -> bool {
        name.replace('-', "_") == self.name
    }

    /// Every value but a clear "no" counts.
    #[must_use]
    pub fn is_set(&self, params: &SortedMap<String, String>) -> bool {
        let is_no = |value: &str| {
            matches!(value.trim().to_lowercase().as_str(), "0" | "no" | "off" | "false")
        };
        params.iter().any(|(name, value)| self.is_named(name) && !is_no(value))
    }
}

fn parse_row(line: &'static str) -> Option<FenceTraits> {
    let mut cells = line.split('|').map(str::trim).skip(1);
    let class = match cells.next()? {
        "power" => FenceClass::ReadsPower,
        "order" => FenceClass::CompletedOrder,
        "nothing" => FenceClass::ProvesNothing,
        _ => return None,
    };
    let kind = match cells.next()? {
        "bmc" => DeviceKind::Bmc,
        "chassis" => DeviceKind::Chassis,
        "pdu" => DeviceKind::Pdu,
        "hypervisor" => DeviceKind::Hypervisor,
        "cloud" => DeviceKind::Cloud,
        "sbd" => DeviceKind::Sbd,
        "other" => DeviceKind::Other,
        _ => return None,
    };
    Some(FenceTraits {
        class,
        kind,
        defaults: cells.next()?,
        reason: cells.next()?,
        is_known: true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use FenceClass::{CompletedOrder, ProvesNothing, ReadsPower};
    use crm_core::types::time::Span;

    fn class(agent: &str, params: &[(&str, &str)]) -> FenceClass {
        let params = params.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let (agent, timeout) = (agent.to_owned(), Span::secs(20));
        FenceTraits::of(&FenceDevice {
            level: 1,
            agent,
            params: params.collect(),
            timeout,
            switches_machine: false,
        })
        .class
    }

    #[test]
    fn every_line_of_the_table_is_complete_and_names_its_agent_once() {
        let rows: Vec<&str> = TABLE.lines().filter(|line| !line.starts_with('#')).collect();
        let names: Vec<&str> = rows.iter().filter_map(|row| row.split(' ').next()).collect();
        assert!(names.is_sorted_by(|one, next| one < next), "sorted, without duplicates");
        for row in rows {
            let traits = parse_row(row).unwrap_or_else(|| panic!("{row}"));
            assert!(!traits.reason.is_empty(), "{row}");
            let waits =
                ["delay", "power_timeout", "power_wait"].map(|name| traits.default_wait(name));
            assert_eq!(waits.iter().flatten().count(), row.matches('=').count(), "{row}");
        }
    }

    #[test]
    fn as3_only_agents_known_to_read_the_power_are_trusted() {
        assert_eq!(class("fence_ipmilan", &[]), ReadsPower);
        for agent in ["fence_sbd", "fence_virsh", "fence_vmware_rest", "fence_ipmi", "command"] {
            assert_eq!(class(agent, &[]), CompletedOrder, "{agent}");
        }
        assert_eq!(class("command", &[("check", "true")]), ReadsPower);
        assert_eq!(class("fence_crosslink", &[]), ProvesNothing);
    }

    #[test]
    fn as3_a_flag_can_lower_the_class_and_never_raises_it() {
        assert_eq!(class("fence_azure_arm", &[("network-fencing", "false")]), ReadsPower);
        assert_eq!(class("fence_ipmilan", &[("network-fencing", "1")]), ReadsPower);
        for name in ["network-fencing", "network_fencing"] {
            assert_eq!(class("fence_azure_arm", &[(name, "True")]), ProvesNothing);
        }
        assert_eq!(class("fence_hpblade", &[("missing_as_off", "1")]), CompletedOrder);
        assert_eq!(class("fence_scsi", &[("missing_as_off", "1")]), ProvesNothing);
    }
}
