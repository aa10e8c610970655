//! The environment of an agent. It is built from scratch, so nothing leaks from the daemon's.

use super::command_line::AgentPaths;
use crm_collections::SortedMap;
use crm_core::data::data_report::Successor;
use crm_core::data::guard::EarlyTakeover;
use crm_core::data::operation::{Action, Operation, RoleOrder};
use crm_core::data::rollback::DataHistory;
use crm_core::model::AgentClass;
use crm_core::types::id::NodeId;
use std::path::PathBuf;

/// Marks every process of one call, so that a restarted daemon can find what is left (H15).
pub(crate) const TOKEN: &str = "CRM_OPERATION";

/// `freshest`: every other copy of the group's data is recorded as stale (I8).
const DATA: &str = "CRM_DATA";
/// Set while this node's copy has gone back in time, or may have (R39).
const DATA_HISTORY: &str = "CRM_DATA_HISTORY";
/// Set while the group is frozen here, and a node with a working disk could take it over (R45).
const DATA_SUCCESSOR: &str = "CRM_DATA_SUCCESSOR";
/// Set in a group with `early_takeover` (R46).
const DATA_TAKEOVER: &str = "CRM_DATA_TAKEOVER";
/// The generation that this copy must have, until the former owner is cut off.
const DATA_GENERATION: &str = "CRM_DATA_GENERATION";
/// The nodes that are proved dead, separated by commas.
const PEERS_DEAD: &str = "CRM_PEERS_DEAD";

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The variables that every child of the daemon gets.
pub(crate) fn clean(token: &str) -> SortedMap<String, String> {
    [("PATH", PATH), ("LC_ALL", "C"), (TOKEN, token)]
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// The variables that an agent gets.
pub(crate) fn environment(
    paths: &AgentPaths,
    operation: &Operation,
    token: &str,
) -> SortedMap<String, String> {
    let spec = &operation.spec;
    let mut all = SortedMap::new();
    for (name, value) in &spec.params {
        all.insert(format!("OCF_RESKEY_{name}"), value.clone());
        let plain: String = name
            .chars()
            .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' })
            .collect();
        all.insert(format!("CRM_{plain}"), value.clone());
    }
    // Only the cluster may set these variables. A parameter must not supply one that the cluster
    // leaves unset.
    all.remove(DATA);
    all.remove(DATA_HISTORY);
    all.remove(DATA_SUCCESSOR);
    all.remove(DATA_TAKEOVER);
    all.remove(DATA_GENERATION);
    all.remove(PEERS_DEAD);
    let timeout = operation.timeout.as_millis().to_string();
    let named = spec.params.get(crm_config::ocf_agents::INSTANCE).filter(|name| !name.is_empty());
    let instance =
        named.cloned().unwrap_or_else(|| format!("{}.{}", operation.group, operation.resource));
    let mut set = |name: &str, value: &str| all.insert(name.to_owned(), value.to_owned());
    if let AgentClass::Ocf { provider } = &spec.agent.class {
        let is_check = operation.action == Action::Status;
        set("OCF_RA_VERSION_MAJOR", "1");
        set("OCF_RA_VERSION_MINOR", "0");
        set("OCF_RESOURCE_INSTANCE", &instance);
        set("OCF_RESOURCE_TYPE", &spec.agent.name);
        set("OCF_RESOURCE_PROVIDER", provider);

        set("OCF_RESKEY_CRM_meta_timeout", &timeout);
        set(
            "OCF_RESKEY_CRM_meta_name",
            if is_check { "monitor" } else { operation.action.as_str() },
        );
        // Interval 0 marks a probe, in which many agents skip their readiness checks.
        let polls = is_check && !operation.probe;
        let interval = if polls { spec.interval.as_millis() } else { 0 };
        set("OCF_RESKEY_CRM_meta_interval", &interval.to_string());
        let level = spec.params.get(crm_config::ocf_agents::CHECK_LEVEL).filter(|_| polls);
        set("OCF_CHECK_LEVEL", level.map_or("0", String::as_str));
        set("OCF_RESKEY_CRM_meta_on_node", &paths.node);
    }
    // An agent of any class may call OCF agents.
    set("OCF_ROOT", &paths.ocf_root.display().to_string());
    // LVM would warn of descriptor 3, and that would be taken for the reason of a failure.
    set("LVM_SUPPRESS_FD_WARNINGS", "1");
    set("CRM_GROUP", operation.group.as_str());
    set("CRM_RESOURCE", operation.resource.as_str());
    set("CRM_NODE", &paths.node);
    set("CRM_TIMEOUT_MS", &timeout);
    set("CRM_STATE_DIR", &paths.agent_state_dir.display().to_string());
    if matches!(operation.action, Action::Stop | Action::Demote) {
        set("CRM_PLANNED_STOP", if operation.word.stage.is_some() { "yes" } else { "no" });
    }
    if operation.word.freshest {
        set(DATA, "freshest");
    }
    match operation.word.history {
        DataHistory::Intact => None,
        DataHistory::Unchecked => set(DATA_HISTORY, "unchecked"),
        DataHistory::RolledBack => set(DATA_HISTORY, "rolled-back"),
    };
    match operation.word.successor {
        None => None,
        Some(Successor::Ready) => set(DATA_SUCCESSOR, "ready"),
        Some(Successor::Ordered) => set(DATA_SUCCESSOR, "ordered"),
    };
    match &operation.word.early_takeover {
        EarlyTakeover::Off => None,
        EarlyTakeover::On => set(DATA_TAKEOVER, "early"),
        EarlyTakeover::FormerOwner { generation } => {
            set(DATA_GENERATION, generation);
            set(DATA_TAKEOVER, "former-owner")
        }
    };
    if !operation.word.peers_dead.is_empty() {
        let names: Vec<&str> = operation.word.peers_dead.iter().map(NodeId::as_str).collect();
        set(PEERS_DEAD, &names.join(","));
    }
    if !operation.word.client_addresses.is_empty() {
        set("CRM_CLIENT_ADDRESSES", &operation.word.client_addresses.join(" "));
    }
    if operation.word.roles.is_some() {
        set(crm_agents::contract::DAEMON_SOCKET, &paths.control_socket.display().to_string());
    }
    all.extend(operation.word.roles.iter().flat_map(RoleOrder::variables));
    // Set these last, so that no parameter can override them.
    all.extend(clean(token));
    if let Some(directory) = clone_tools(paths, operation) {
        all.extend(crm_agents::ocf::clone_variables(&directory, PATH));
    }
    // A variable cannot contain a zero byte. The configuration refuses it, and so would exec.
    all.retain(|name, value| !name.contains(['=', '\0']) && !value.contains('\0'));
    all
}

/// The directory of Pacemaker's tools, if this call asks an OCF agent for the role of an observed
/// service. Those are the only OCF agents that are checked on every node.
pub(super) fn clone_tools(paths: &AgentPaths, operation: &Operation) -> Option<PathBuf> {
    let spec = &operation.spec;
    let is_observed = spec.observe_everywhere && matches!(spec.agent.class, AgentClass::Ocf { .. });
    let name = || format!("{}.{}.ocf", operation.group, operation.resource);
    is_observed.then(|| paths.agent_state_dir.join(name()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::{operation, paths};
    use crm_test_support::TempDir;

    #[test]
    fn an_ocf_agent_finds_the_whole_ocf_environment() {
        let dir = TempDir::new();
        let mut operation = operation("ocf:heartbeat:IPaddr2", Action::Status);
        let spec = std::sync::Arc::make_mut(&mut operation.spec);
        spec.params.insert("ip".into(), "192.0.2.1".into());
        let all = environment(&paths(dir.path()), &operation, "token");
        for (name, value) in [
            ("OCF_RESKEY_ip", "192.0.2.1"),
            ("CRM_IP", "192.0.2.1"),
            ("OCF_RESOURCE_TYPE", "IPaddr2"),
            ("OCF_RESOURCE_PROVIDER", "heartbeat"),
            ("OCF_RESOURCE_INSTANCE", "g.r"),
            ("OCF_RA_VERSION_MAJOR", "1"),
            ("OCF_RESKEY_CRM_meta_name", "monitor"),
            ("OCF_RESKEY_CRM_meta_timeout", "5000"),
            ("LC_ALL", "C"),
            ("CRM_OPERATION", "token"),
            ("OCF_RESKEY_CRM_meta_interval", "10000"),
        ] {
            assert_eq!(all.get(name).map(String::as_str), Some(value), "{name}");
        }
        operation.probe = true;
        let all = environment(&paths(dir.path()), &operation, "token");
        assert_eq!(all["OCF_RESKEY_CRM_meta_interval"], "0", "a first look");
        assert!(
            !all.contains_key("OCF_RESKEY_CRM_meta_promotable"),
            "a plain resource is no clone"
        );
        std::sync::Arc::make_mut(&mut operation.spec).observe_everywhere = true;
        let all = environment(&paths(dir.path()), &operation, "token");
        assert_eq!(all["OCF_RESKEY_CRM_meta_promotable"], "true", "an observed service");
        let spec = std::sync::Arc::make_mut(&mut operation.spec);
        spec.params.insert("ocf_instance".into(), "lun1".into());
        spec.params.insert("ocf_check_level".into(), "20".into());
        let all = environment(&paths(dir.path()), &operation, "token");
        assert_eq!(all["OCF_RESOURCE_INSTANCE"], "lun1");
        assert_eq!(all["OCF_CHECK_LEVEL"], "0", "a standby must not test the disk");
        operation.probe = false;
        assert_eq!(environment(&paths(dir.path()), &operation, "token")["OCF_CHECK_LEVEL"], "20");
    }

    #[test]
    fn i8_an_agent_gets_the_freshness_of_its_data_and_the_dead_peers() {
        let dir = TempDir::new();
        let mut operation = operation("drbd", Action::Start);
        operation.word.freshest = true;
        operation.word.peers_dead = ["beta", "gamma"].map(NodeId::new).into();
        let all = environment(&paths(dir.path()), &operation, "token");
        assert_eq!(all["CRM_DATA"], "freshest");
        assert_eq!(all["CRM_PEERS_DEAD"], "beta,gamma");
    }

    #[test]
    fn a_parameter_cannot_override_the_daemons_variables() {
        let dir = TempDir::new();
        let mut operation = operation("process", Action::Start);
        let spec = std::sync::Arc::make_mut(&mut operation.spec);
        spec.params.insert("operation".into(), "mine".into());
        spec.params.insert("node".into(), "mine".into());
        spec.params.insert("a=b".into(), "mine".into());
        spec.params.insert("peers_dead".into(), "beta".into());
        spec.params.insert("data".into(), "freshest".into());
        let all = environment(&paths(dir.path()), &operation, "token");
        assert!(!all.contains_key("CRM_PEERS_DEAD") && !all.contains_key("CRM_DATA"), "{all:?}");
        assert_eq!(all["CRM_OPERATION"], "token");
        assert_eq!(all["CRM_NODE"], "alpha");
        assert!(!all.keys().any(|name| name.contains('=')));
    }
}
