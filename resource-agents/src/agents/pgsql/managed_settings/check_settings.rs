//! The settings that a service may not have, because the cluster controls them or replication would stop working.

use crate::agents::pgsql::server::settings::is_enabled;
use crate::metadata::{SettingsCheck, SettingsFault, SettingsPlace};

pub(super) fn faults(check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
    let fault = |(name, value): (&String, &String)| {
        let (what, help) = match controlled(name) {
            Some(help) => (format!("the cluster controls `{name}`"), help),
            None => (
                format!("this value of `{name}` would break the service"),
                harmful(check, name, value)?,
            ),
        };
        Some(SettingsFault {
            place: SettingsPlace::Setting(name.clone()),
            what,
            help: help.to_owned(),
        })
    };
    check.settings.iter().filter_map(fault).collect()
}

/// Returns the alternative to suggest, if the cluster controls this setting.
pub(super) fn controlled(name: &str) -> Option<&'static str> {
    Some(match name {
        "port" => "use the service's parameter `port`",
        "data_directory" => "use the service's parameter `datadir`",
        "config_file" => "use the service's parameter `config`",
        "hba_file" | "ident_file" | "include" | "include_dir" | "include_if_exists" => {
            "write it into each node's postgresql.conf"
        }
        "synchronous_standby_names" | "synchronized_standby_slots" => "use `sync` of the service",
        "primary_conninfo" => {
            "use the service's parameters `replicator`, `passfile`, `peers` and `sslrootcert`"
        }
        "primary_slot_name" | "cluster_name" => {
            "remove it: the cluster names each standby and its slot"
        }
        "promote_trigger_file" => "remove it: only the cluster may promote a standby",
        "recovery_min_apply_delay" => "remove it: a delayed standby would delay every failover",
        _ if name.starts_with("recovery_target") => {
            "remove it: a recovery target would stop the standbys"
        }
        _ if name.starts_with("crm_init.") => "remove it: `crm service init` uses this prefix",
        _ => return None,
    })
}

/// Why this value is harmful.
fn harmful(check: &SettingsCheck<'_>, name: &str, value: &str) -> Option<&'static str> {
    let value = value.trim().to_ascii_lowercase();
    // PostgreSQL accepts any unique prefix of a boolean word.
    let is_off =
        !is_enabled(&value) || ["of", "f", "fa", "fal", "fals", "n"].contains(&value.as_str());
    Some(match name {
        "wal_level" if value == "minimal" => "a standby needs `replica` or `logical`",
        "hot_standby" if is_off => "the cluster has to query its standbys",
        "full_page_writes" if is_off => "pg_rewind and a base backup need full page writes",
        "max_wal_senders" | "max_replication_slots"
            if value.parse().is_ok_and(|it: i64| it < 4) =>
        {
            "the standbys and their base backups need at least 4"
        }
        "synchronous_commit"
            if check.is_synchronous && (is_off || value == "local" || value == "remote_write") =>
        {
            "commits would not wait for the standby's disk; use `on` or `remote_apply`, or write `sync: off`"
        }
        "listen_addresses" if check.params.contains_key("bind_address") => {
            "the parameter `bind_address` overrides it; keep one of the two"
        }
        "listen_addresses" if value.is_empty() || value == "localhost" => {
            "the other nodes could not connect; write `'*'`"
        }
        "unix_socket_directories" if value.is_empty() => "the agent connects over a Unix socket",
        "ssl" if is_off && super::check_hba::requires_tls(check) => {
            "replication uses TLS in this service"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_controlled_settings_and_harmful_values_are_refused() {
        let is_refused = |name: &str, value: &str, is_synchronous| {
            let (params, settings) = ([].into(), [(name.to_owned(), value.to_owned())].into());
            let check = SettingsCheck {
                params: &params,
                settings: &settings,
                hba: None,
                peers: "",
                is_synchronous,
            };
            !faults(&check).is_empty()
        };
        for (name, value, refused) in [
            ("recovery_target_time", "now", true),
            ("synchronous_standby_names", "", true),
            ("wal_level", "Minimal", true),
            ("wal_level", "logical", false),
            ("hot_standby", "f", true),
            ("hot_standby", "on", false),
            ("max_wal_senders", "0", true),
            ("max_wal_senders", "20", false),
            ("synchronous_commit", "local", true),
            ("synchronous_commit", "remote_apply", false),
            ("listen_addresses", "*", false),
            ("ssl", "off", false),
        ] {
            assert_eq!(is_refused(name, value, true), refused, "{name} = {value}");
        }
        assert!(!is_refused("synchronous_commit", "off", false));
    }
}
