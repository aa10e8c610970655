//! The protocol version that introduced each key. `crm apply` refuses a key while any node is too old to know it.

use crate::yaml_tree::{Tree, Value, shorten};
use crm_core::model::Newer;

/// Keys that the first release does not know, by their place, each with the version of the protocol
/// (`crm_core::protocol::packet::MINOR_HIGHEST`) that came with it. `*` stands for any name and for any place in a list; a word in a list
/// counts as a key, so `groups/*/resources/*/pgsql` is an agent, and `groups/*/resources/*/vip/label` a parameter.
const NEWER: &[(&str, u8)] = &[
    ("alerts", 3),
    ("operate_only", 3),
    ("groups/*/resources/*/pgsql", 3),
    ("groups/*/resources/*/promotable", 3),
    ("groups/*/after_start", 3),
    ("groups/*/before_stop", 3),
    ("services/*/observe", 3),
    ("services/*/on_stale", 3),
    ("services/*/roles", 3),
    ("services/*/rise", 3),
    ("services/*/fall", 3),
    ("services/*/sync", 3),
    ("groups/*/resources/*/oracle/end_backup", 4),
    ("groups/*/resources/*/oracle/params/end_backup", 4),
    ("groups/*/reset_connections", 4),
    ("groups/*/max_outage", 4),
    ("services/*/copy_command", 4),
    ("services/*/params/copy_command", 4),
    ("services/*/copy_rate", 4),
    ("services/*/params/copy_rate", 4),
    ("services/*/keep_lost", 4),
    ("services/*/params/keep_lost", 4),
    ("services/*/waldir", 4),
    ("services/*/params/waldir", 4),
    ("services/*/db_password_file", 4),
    ("services/*/params/db_password_file", 4),
    ("services/*/events_interval", 4),
    ("services/*/params/events_interval", 4),
    ("services/*/prefer", 4),
    ("services/*/failback", 4),
    ("services/*/failback_delay", 4),
    ("services/*/wait_for", 4),
    ("services/*/asynchronous", 4),
    ("services/*/never_promote", 4),
    ("services/*/settings", 4),
    ("services/*/hba", 4),
    ("services/*/sslmode", 4),
    ("services/*/params/sslmode", 4),
    ("services/*/sslrootcert", 4),
    ("services/*/params/sslrootcert", 4),
    ("services/*/sslcrl", 4),
    ("services/*/params/sslcrl", 4),
    ("services/*/sslcert", 4),
    ("services/*/params/sslcert", 4),
    ("services/*/sslkey", 4),
    ("services/*/params/sslkey", 4),
    ("checks", 4),
    ("groups/*/on_standby", 4),
    ("groups/*/on_fault", 4),
    ("groups/*/needs", 4),
    ("groups/*/on_need_failure", 4),
    ("groups/*/failback_delay", 4),
    // With a single value, `check` is a parameter of the agent.
    ("groups/*/resources/*/*/check/*", 4),
    ("services/*/check/*", 4),
    ("readiness", 4),
    ("witness/etcd", 4),
    ("witness/s3", 4),
    ("groups/*/same_files", 4),
    // With the agent, because a device may have a parameter that is called `all`.
    ("fencing/*/all/*/agent", 4),
    ("fencing/*/*/all/*/agent", 4),
];

/// The part of a configuration that needs the newest program.
pub(super) fn newest(tree: &Tree) -> Option<Newer> {
    let table: Vec<(Vec<&str>, u8)> =
        NEWER.iter().map(|(place, minor)| (place.split('/').collect(), *minor)).collect();
    let mut newest = None;
    if !table.is_empty() {
        visit(tree, &mut Vec::new(), &table, &mut newest);
    }
    newest
}

fn visit<'t>(
    tree: &'t Tree,
    path: &mut Vec<&'t str>,
    table: &[(Vec<&str>, u8)],
    newest: &mut Option<Newer>,
) {
    match &tree.value {
        Value::Map(entries) => {
            for entry in entries {
                path.push(&entry.key);
                note(path, table, newest);
                visit(&entry.value, path, table, newest);
                path.pop();
            }
        }
        Value::List(items) => {
            for item in items {
                path.push("-");
                if let Value::Scalar(word) = &item.value {
                    path.push(word);
                    note(path, table, newest);
                    path.pop();
                }
                visit(item, path, table, newest);
                path.pop();
            }
        }
        Value::Scalar(_) | Value::Empty => {}
    }
}

fn note(path: &[&str], table: &[(Vec<&str>, u8)], newest: &mut Option<Newer>) {
    let fits = |place: &[&str]| {
        place.len() == path.len()
            && place.iter().zip(path).all(|(wanted, found)| *wanted == "*" || wanted == found)
    };
    for (_, minor) in table.iter().filter(|(place, _)| fits(place)) {
        if newest.as_ref().is_none_or(|newest| newest.minor < *minor) {
            let what = path.iter().filter(|word| **word != "-").copied().collect::<Vec<_>>();
            *newest = Some(Newer { what: shorten(&what.join("/")), minor: *minor });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnostic::Findings;

    fn newest_of(text: &str) -> Option<(String, u8)> {
        let mut findings = Findings::new("cluster.yaml", text);
        let tree = crate::yaml_parser::read(text, &mut findings).expect("it is a map");
        let table = [
            ("groups/*/resources/*/vip/label", 3),
            ("groups/*/resources/*/pgsql", 4),
            ("operators", 3),
        ];
        let table: Vec<_> = table.map(|(place, minor)| (place.split('/').collect(), minor)).into();
        let mut newest = None;
        visit(&tree, &mut Vec::new(), &table, &mut newest);
        newest.map(|newest| (newest.what, newest.minor))
    }

    /// What the first release knows of each part; never changed.
    const FIRST: &[(&str, &str)] = &[
        (
            "top",
            "cluster nodes witness heartbeat fencing fencing_delay tiebreak operators groups services",
        ),
        ("node", "links voter watchdog"),
        (
            "heartbeat",
            "keepalive warntime deadtime initdead lease stop_margin watchdog election rejoin_after port",
        ),
        ("device", "agent timeout"),
        ("witness", "address"),
        ("tiebreak", "ping"),
        (
            "group",
            "prefer only_preferred failback on_disk_error resources runs_with avoids starts_after follow otherwise priority \
             restarts restart_window failure_expiry unsafe_failover",
        ),
        ("resource", "name timeouts on_fail interval args stateless params"),
        ("timeouts", "start stop status"),
        ("service", "agent nodes kind timeouts interval max_lag max_lag_age params"),
    ];

    /// The places of a part's keys, as `NEWER` writes them.
    fn prefixes(part: &str) -> &'static [&'static str] {
        match part {
            "top" => &[""],
            "node" => &["nodes/*/"],
            "heartbeat" => &["heartbeat/"],
            "device" => &["fencing/*/", "fencing/*/*/"],
            "witness" => &["witness/"],
            "tiebreak" => &["tiebreak/"],
            "group" => &["groups/*/"],
            "resource" => &["groups/*/resources/*/*/"],
            "timeouts" => &["groups/*/resources/*/*/timeouts/", "services/*/timeouts/"],
            "service" => &["services/*/"],
            _ => panic!("the place of `{part}` is not known"),
        }
    }

    #[test]
    fn every_newer_key_has_a_protocol_version() {
        for (part, first) in FIRST {
            let found = crate::KEYS.iter().find(|(name, _)| name == part);
            let (_, keys) = found.unwrap_or_else(|| panic!("there is no `{part}` any more"));
            for known in first.split_whitespace() {
                assert!(keys.contains(&known), "`{known}` of `{part}` no longer works");
            }
            for key in keys.iter().filter(|key| !first.split_whitespace().any(|one| one == **key)) {
                for prefix in prefixes(part) {
                    let path = format!("{prefix}{key}");
                    let is_listed = NEWER.iter().any(|(place, _)| *place == path);
                    assert!(is_listed, "the first release refuses `{path}`: add it to NEWER");
                }
            }
        }
    }

    #[test]
    fn the_newest_key_of_a_configuration_is_named_with_its_place() {
        assert_eq!(newest_of("cluster: x\nnodes: {operators: {}}\n"), None);
        assert_eq!(newest_of("operators: [a]\n"), Some(("operators".to_owned(), 3)));
        let group =
            |resource: &str| format!("groups:\n  web:\n    resources:\n      - {resource}\n");
        assert_eq!(newest_of(&group("vip: 192.0.2.1/24")), None);
        let label = newest_of(&group("vip: {label: a}"));
        assert_eq!(label, Some(("groups/web/resources/vip/label".to_owned(), 3)));
        for agent in ["pgsql", "pgsql: {datadir: /x}"] {
            let found = newest_of(&format!("operators: [a]\n{}", group(agent)));
            assert_eq!(found, Some(("groups/web/resources/pgsql".to_owned(), 4)));
        }
    }
}
