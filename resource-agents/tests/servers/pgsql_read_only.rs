//! `pgsql`: a primary that is read-only by default is reported, and counts as running.

use crate::common::isolated;
use crate::pgsql_managed_settings::optional;
use crate::pgsql_pair::Pair;

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_primary_is_degraded_if_the_server_or_all_its_databases_are_read_only() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        pair.sql("a", "CREATE DATABASE shop");
        pair.sql("a", "CREATE DATABASE archive");
        pair.sql("a", "CREATE ROLE reports");
        for (subject, value, remedy) in [
            ("ROLE reports", "on", None),
            ("DATABASE archive", "true", None),
            ("DATABASE shop", "on", Some("ALTER DATABASE")),
            ("DATABASE shop", "off", None),
            // From here on, the agent's own session does not show the server's setting.
            ("ROLE postgres", "off", None),
            ("SYSTEM", "on", Some("ALTER SYSTEM")),
            ("SYSTEM", "off", None),
        ] {
            pair.sql("a", &format!("ALTER {subject} SET default_transaction_read_only = {value}"));
            pair.sql("a", "SELECT pg_reload_conf()");
            let status = pair.node("a", "a").run("status").ok();
            let degraded = optional(&status, "degraded");
            let is_right = remedy.map_or(degraded.is_empty(), |remedy| degraded.contains(remedy));
            assert!(is_right, "{subject} {value}: {degraded}");
        }
    });
}
