//! Commands of Heartbeat, Pacemaker and their tools, each with the crm command to suggest instead.

/// Each command of another tool, and our equivalent. The longest match wins.
const WORDS: &[(&str, &str)] = &[
    ("cl_status", "crm status"),
    ("cleanup", "crm clear [GROUP]"),
    ("cluster destroy", "the steps in docs/how-to/back-up-and-uninstall.md"),
    ("cluster health", "crm status"),
    ("cluster init", "crm init"),
    ("cluster join", "crm join NODE"),
    ("cluster remove", "crm standby NODE, then take the node out of cluster.yaml and `crm apply`"),
    ("cluster setup", "crm init"),
    ("cluster standby", "crm standby NODE"),
    ("cluster start", "systemctl start crmd"),
    ("cluster status", "crm status"),
    ("cluster stop", "crm leave"),
    ("cluster unstandby", "crm online NODE"),
    ("cib", "crm config"),
    ("colocation", "`runs_with` of a group in cluster.yaml, then crm apply"),
    ("config show", "crm config"),
    ("configure", "an editor on /etc/crm/cluster.yaml, then crm apply"),
    ("configure show", "crm config"),
    ("configure verify", "crm check"),
    (
        "constraint",
        "`prefer`, `runs_with`, `starts_after` and `avoids` of a group in cluster.yaml, then crm apply",
    ),
    ("crm_mon", "crm status --watch"),
    ("crm_resource", "crm migrate, crm clear, crm why"),
    ("crm_simulate", "crm simulate"),
    ("crm_standby", "crm standby NODE, or crm online NODE to end it"),
    ("crm_verify", "crm check"),
    ("failcount", "crm why GROUP"),
    ("failover", "crm migrate GROUP [NODE]"),
    ("ha", "crm status"),
    ("hb_standby", "crm standby NODE"),
    ("hb_takeover", "crm migrate GROUP NODE"),
    ("history", "crm events"),
    ("mon", "crm status --watch"),
    ("monitor", "crm status --watch"),
    ("move", "crm migrate GROUP [NODE]"),
    ("node", "crm status"),
    ("node fence", "crm fence NODE"),
    ("node maintenance", "crm maintenance on GROUP, for each group of that node"),
    ("node online", "crm online NODE"),
    ("node ready", "crm maintenance off GROUP, for each group of that node"),
    ("node standby", "crm standby NODE"),
    ("node unstandby", "crm online NODE"),
    ("order", "`requires` or `starts_after` of a group in cluster.yaml, then crm apply"),
    ("property", "an editor on /etc/crm/cluster.yaml, then crm apply"),
    ("ra", "crm agents list"),
    ("ra info", "crm agents info AGENT"),
    ("ra list", "crm agents list"),
    ("refresh", "crm clear [GROUP]"),
    ("relocate", "crm migrate GROUP [NODE]"),
    ("reload", "crm apply"),
    ("report", "crm report"),
    ("resource", "crm status"),
    ("resource agents", "crm agents list"),
    ("resource ban", "`prefer` without that node and `only_preferred: true`, then crm apply"),
    ("resource cleanup", "crm clear [GROUP]"),
    ("resource clear", "crm clear GROUP"),
    ("resource constraints", "crm why GROUP"),
    ("resource create", "a group in cluster.yaml, then crm apply"),
    ("resource debug-start", "crm why GROUP, which shows why a start failed"),
    ("resource describe", "crm agents info AGENT"),
    ("resource disable", "crm stop GROUP"),
    ("resource enable", "crm start GROUP"),
    ("resource failcount", "crm why GROUP"),
    ("resource locate", "crm status"),
    ("resource maintenance", "crm maintenance on|off GROUP"),
    ("resource manage", "crm maintenance off GROUP"),
    ("resource migrate", "crm migrate GROUP [NODE]"),
    ("resource move", "crm migrate GROUP [NODE]"),
    ("resource refresh", "crm clear [GROUP]"),
    ("resource relocate", "crm migrate GROUP NODE"),
    ("resource restart", "crm restart GROUP"),
    ("resource start", "crm start GROUP"),
    ("resource status", "crm status"),
    ("resource stop", "crm stop GROUP"),
    ("resource unmanage", "crm maintenance on GROUP"),
    ("resource unmigrate", "crm clear GROUP"),
    ("resource unmove", "crm clear GROUP"),
    ("show", "crm config"),
    ("stonith", "crm fence-drill NODE"),
    ("stonith confirm", "crm confirm-dead NODE"),
    ("stonith fence", "crm fence NODE"),
    ("stonith history", "crm events"),
    ("stonith_admin", "crm fence-drill NODE to test a device, or crm events for its history"),
    ("switchover", "crm migrate GROUP [NODE]"),
    ("takeover", "crm migrate GROUP [NODE]"),
    ("unmigrate", "crm clear GROUP"),
    ("unmove", "crm clear GROUP"),
    ("unstandby", "crm online NODE"),
];

/// Looks up the words typed after `crm`. Returns the words that matched, and our equivalent.
pub(crate) fn ours(typed: &[String]) -> Option<(String, &'static str)> {
    let mut words: Vec<String> = typed
        .iter()
        .filter(|word| !word.starts_with('-'))
        .map(|word| word.to_lowercase())
        .collect();
    // `crm pcs status`: the other tool's name was pasted too.
    if words.len() > 1 && matches!(words.first().map(String::as_str), Some("pcs" | "crm" | "crmsh"))
    {
        words.remove(0);
        if words.first().is_some_and(|word| word == "status") {
            return Some((typed.join(" "), "crm status"));
        }
    }
    if let Some(found) = by_argument(typed, &words) {
        return Some(found);
    }
    (1..=words.len().min(2)).rev().find_map(|count| {
        let theirs = words.get(..count)?.join(" ");
        let known = |(word, _): &&(&str, &str)| *word == theirs;
        WORDS.iter().find(known).map(|(_, ours)| (theirs, *ours))
    })
}

/// The commands whose meaning depends on a value or an option.
fn by_argument(typed: &[String], words: &[String]) -> Option<(String, &'static str)> {
    let has = |word: &str| typed.iter().any(|it| it == word);
    if let Some(value) = words.iter().find_map(|it| it.strip_prefix("maintenance-mode")) {
        let ours = match value {
            "=true" | "=yes" | "=on" | "=1" => "crm maintenance on",
            "" if !has("unset") => "crm maintenance on|off",
            _ => "crm maintenance off",
        };
        return Some((words.first()?.clone(), ours));
    }

    let theirs = words.get(..2)?.join(" ");
    let ours = match theirs.as_str() {
        "cluster stop" if has("--all") => "crm stop --all, then systemctl stop crmd on each node",
        "cluster start" if has("--all") => {
            "systemctl start crmd on each node, then crm start --all"
        }
        "cluster stop" if words.len() > 2 => "crm leave, run on that node",
        _ => return None,
    };
    Some((theirs, ours))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_of_other_tools_map_to_ours() {
        for (typed, expected) in [
            ("resource move web beta", "crm migrate GROUP [NODE]"),
            ("resource", "crm status"),
            ("crm_mon -1", "crm status --watch"),
            ("cleanup web", "crm clear [GROUP]"),
            ("failover", "crm migrate GROUP [NODE]"),
            ("pcs status", "crm status"),
            ("pcs resource move web", "crm migrate GROUP [NODE]"),
            ("configure edit", "an editor on /etc/crm/cluster.yaml, then crm apply"),
            ("node standby alpha", "crm standby NODE"),
            ("configure property maintenance-mode=true", "crm maintenance on"),
            ("pcs property set maintenance-mode=false", "crm maintenance off"),
            ("property unset maintenance-mode", "crm maintenance off"),
            ("cluster stop --all", "crm stop --all, then systemctl stop crmd on each node"),
            ("cluster stop beta", "crm leave, run on that node"),
        ] {
            let words: Vec<String> = typed.split(' ').map(str::to_owned).collect();
            assert_eq!(ours(&words).map(|(_, ours)| ours), Some(expected), "{typed}");
        }
        assert_eq!(ours(&["frobnicate".to_owned()]), None);
        assert_eq!(ours(&[]), None);
    }
}
