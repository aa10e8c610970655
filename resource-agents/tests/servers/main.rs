//! The server agents with Debian's real servers, in private namespaces.
//!
//! They need packages that the unit tests do not install, so they run only in the level
//! `namespaces`: `cargo test -p crm-agents --test servers -- --ignored`.

#[path = "../common/mod.rs"]
#[expect(dead_code, reason = "some helpers serve only the program `integration`")]
mod common;

mod apache;
mod conforms;
mod guarded;
mod mysql;
mod pgsql;
mod pgsql_archive;
mod pgsql_commit_waits;
mod pgsql_copies;
mod pgsql_failed_logins;
mod pgsql_links;
mod pgsql_managed_settings;
mod pgsql_other_slots;
mod pgsql_pair;
mod pgsql_programs;
mod pgsql_read_only;
mod pgsql_restore_command;
mod pgsql_role_changes;
mod pgsql_settings;
mod pgsql_slot_space;
mod pgsql_tls;
mod redis;
mod renamed;
mod samba;
mod systemd;

impl common::Resource {
    /// Whether its status finds that clients can connect at this address.
    fn serves_at(&self, address: &str) -> bool {
        let status = self.clone().with("client_addresses", address).run("status").ok();
        let is_doubt = |line: &String| {
            line.starts_with("attribute frozen")
                || (line.starts_with("attribute degraded") && line.contains(address))
        };
        !status.lines.iter().any(is_doubt)
    }
}
