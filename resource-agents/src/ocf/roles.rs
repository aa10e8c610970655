//! Agents that know roles. Outside of `promotable` nothing promotes them, and a replica would count as running.

use std::collections::BTreeMap;

use crate::metadata::MetaData;

/// Those of the provider `heartbeat` that serve by themselves unless they are told of roles.
const ALONE: [&str; 5] = ["SAPInstance", "db2", "mysql", "pgsql", "redis"];

/// What serves in the place of an agent that would never be promoted; `None` if this one works without roles.
pub fn instead_of_roles(
    provider: &str,
    meta: &MetaData,
    parameters: &BTreeMap<String, String>,
) -> Option<&'static str> {
    let mode = parameters.get("rep_mode").map_or("none", String::as_str);
    let replicates = meta.name == "pgsql" && !matches!(mode, "none" | "slave");
    let alone = provider == "heartbeat" && ALONE.contains(&meta.name.as_str()) && !replicates;
    if !meta.roles || alone {
        return None;
    }
    Some(match meta.name.as_str() {
        "drbd" => "write `drbd`, our own agent, which promotes",
        "mariadb" | "galera" => {
            "write `mysql`, our own agent, for one server on a volume that moves"
        }
        "pgsql" => "leave `rep_mode` out: then it runs one server on a volume that moves",
        _ => {
            "write `promotable: {agent: ocf:PROVIDER:NAME, copies: …}`; see `crm agents info promotable`"
        }
    })
}

/// Whether the agent would have to find the best copy by attributes of other nodes, which our tools do not share.
pub fn compares_copies(name: &str, parameters: &BTreeMap<String, String>) -> bool {
    let replicates =
        parameters.get("copies").is_some_and(|copies| copies == super::promotable::EACH_NODE);
    replicates
        && ["db2", "galera", "mariadb", "mysql", "pgsql", "pgsqlms", "rabbitmq-server-ha", "redis"]
            .contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_that_needs_to_be_promoted_is_told_from_one_that_may() {
        let meta =
            |name: &str, roles| MetaData { name: name.to_owned(), roles, ..MetaData::usual() };
        let instead = |provider, name, roles, mode: Option<&str>| {
            let given =
                mode.map(|mode| ("rep_mode".to_owned(), mode.to_owned())).into_iter().collect();
            instead_of_roles(provider, &meta(name, roles), &given).unwrap_or_default()
        };
        assert_eq!(instead("heartbeat", "Dummy", false, None), "");
        assert_eq!(instead("heartbeat", "mysql", true, None), "");
        assert_eq!(instead("heartbeat", "pgsql", true, None), "");
        assert!(instead("heartbeat", "pgsql", true, Some("sync")).contains("rep_mode"));
        assert!(instead("linbit", "drbd", true, None).contains("our own agent"));
        assert!(instead("example", "mysql", true, None).contains("promotable"), "another's");
    }
}
