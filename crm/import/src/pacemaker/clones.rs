//! What runs on several nodes at once has no place in a group. Why, and what does its work.

use super::model::{Cib, Clone};

pub(super) fn why(cib: &Cib, clone: &Clone) -> &'static str {
    let kind = cib.primitive(&clone.child).map_or("", |primitive| primitive.kind.as_str());
    match kind {
        "ping" | "pingd" | "ethmonitor" | "HealthCPU" | "HealthSMART" => {
            "a `vip` watches its network card itself, and in a tie `tiebreak` asks an address"
        }
        "controld" | "o2cb" | "clvm" | "clvmd" | "lvmlockd" | "gfs2" => {
            "a volume is mounted on one node at a time, so nothing has to share locks"
        }
        "pgsql" | "pgsqlms" | "mysql" | "galera" | "redis" | "mariadb" if clone.promotable => {
            "a group has no roles; `services` in docs/configuration.md says what can hold one"
        }
        _ if clone.promotable => {
            "write it into its group by hand as `promotable`; docs/ocf-agents.md says which agents can run so"
        }
        _ => {
            "what runs on every node is started there by systemd (`systemctl enable`); or write one group for each node, with `only_preferred`"
        }
    }
}
