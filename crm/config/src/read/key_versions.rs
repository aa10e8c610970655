//! Finds the newest key of a configuration. `crm apply` refuses a key while any node is too old to know it.

use crate::keys::{AGENT_VERSIONS, VERSIONS};
use crate::yaml_tree::{Tree, Value, shorten};
use crm_core::model::Newer;

/// The paths that the first release does not know, each with the protocol version that added it.
/// `*` stands for any name and for any place in a list. A word in a list counts as a key.
fn newer_paths() -> Vec<(Vec<&'static str>, u8)> {
    let mut paths = Vec::new();
    for (places, keys) in VERSIONS.iter().chain(AGENT_VERSIONS) {
        for place in *places {
            for (key, minor) in *keys {
                paths.push((place.split_terminator('/').chain(key.split('/')).collect(), *minor));
            }
        }
    }
    paths
}

/// The part of a configuration that needs the newest program.
pub(super) fn newest(tree: &Tree) -> Option<Newer> {
    let mut newest = None;
    visit(tree, &mut Vec::new(), &newer_paths(), &mut newest);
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

    /// The keys that the first release knows in each part. Never change this list.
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

    /// The places of a part's keys.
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
                    let is_listed = newer_paths().iter().any(|(place, _)| place.join("/") == path);
                    assert!(is_listed, "the first release refuses `{path}`: it needs `since`");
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
