//! What well-known OCF agents need of Pacemaker, as read from resource-agents 4.12.

/// The key of a resource or service that sets `OCF_RESOURCE_INSTANCE`.
pub const INSTANCE: &str = "ocf_instance";
/// The key that sets `OCF_CHECK_LEVEL` for the regular status checks.
pub const CHECK_LEVEL: &str = "ocf_check_level";
/// The key which declares that an agent with roles serves without a promotion.
pub const STANDALONE: &str = "ocf_standalone";

/// How an agent works without Pacemaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    Works,
    Unknown,
    /// The agent does not work. Holds the replacement.
    Replaced(&'static str),
}

const CHECK: &str = "write a check in `checks`, and list it in the group's `needs`";
const OWN_CLUSTER: &str = "it has cluster logic of its own: run it outside crm, and let an address follow it as an observed service";
const PGSQL: &str = "use the built-in agent `pgsql`";
const MYSQL: &str =
    "use the built-in agent `mysql`, as a managed service or on a volume that moves";
const DRBD: &str = "write `drbd`, the built-in agent, in a group";
const RESERVATION: &str = "write `promotable: {agent: ocf:PROVIDER:NAME, copies: …}` in a group";

/// What to use instead of an agent whose work depends on Pacemaker's attributes or Corosync's locks.
#[must_use]
pub fn replacement(provider: &str, name: &str) -> Option<&'static str> {
    Some(match (provider, name) {
        (_, "ethmonitor" | "ovsmonitor" | "pingd" | "storage-mon" | "diskd")
        | ("pacemaker", "ping") => CHECK,
        (_, "ClusterMon") => "use `crm web` or `alerts`",
        (_, "NodeUtilization" | "SysInfo" | "lxd-info" | "machine-info") => {
            "remove it: placement reads no attributes of nodes"
        }
        (_, "azure-events" | "azure-events-az") => "run `crm standby` before a scheduled event",
        (
            _,
            "openstack-info"
            | "openstack-cinder-volume"
            | "openstack-floating-ip"
            | "openstack-virtual-ip",
        ) => "call the `openstack` command from an agent of your own",
        (_, "rabbitmq-cluster" | "SAPHanaTopology") => OWN_CLUSTER,
        (
            _,
            "Evmsd" | "EvmsSCC" | "clvm" | "clvmd" | "cmirrord" | "controld" | "lvmlockd" | "o2cb",
        ) => "use the volume on one node at a time",
        ("pacemaker", "Dummy" | "Stateful") => return None,
        ("pacemaker", _) => "remove it, or write a check in `checks`",
        _ => return None,
    })
}

/// An agent with roles that is started and never promoted. `rep_mode` is a parameter of `pgsql`.
#[must_use]
pub fn unpromoted(provider: &str, name: &str, rep_mode: Option<&str>) -> Support {
    match (provider, name) {
        (_, "pgsql") if !matches!(rep_mode, None | Some("none" | "slave")) => Support::Replaced(
            "leave `rep_mode` out: then it runs one server on a volume that moves",
        ),
        (
            "heartbeat",
            "IPsrcaddr" | "SAPInstance" | "db2" | "mysql" | "pgsql" | "portblock" | "redis",
        ) => Support::Works,
        (_, "SAPInstance" | "db2" | "mysql" | "pgsql") => Support::Unknown,
        _ => match as_service(provider, name) {
            Support::Works => Support::Unknown,
            other => other,
        },
    }
}

/// An agent with roles as a managed service, in which the nodes share only `ID_REPL_INFO`.
#[must_use]
pub fn as_service(provider: &str, name: &str) -> Support {
    Support::Replaced(match (provider, name) {
        ("heartbeat" | "pacemaker", "Stateful" | "conntrackd" | "mysql" | "redis") => {
            return Support::Works;
        }
        (_, "galera") => {
            "it has several primaries: run it outside crm, and give the address a check in `needs`"
        }
        (_, "SAPHana" | "SAPHanaController" | "SAPInstance" | "db2" | "rabbitmq-server-ha") => {
            OWN_CLUSTER
        }
        (_, "pgsql" | "pgsqlms") => PGSQL,
        (_, "mariadb" | "mysql") => MYSQL,
        (_, "drbd") => DRBD,
        (_, "mpathpersist" | "sg_persist") => RESERVATION,
        _ => return Support::Unknown,
    })
}
