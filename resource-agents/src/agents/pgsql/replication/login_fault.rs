//! Explains a failed login at another node's server, and keeps the explanation for the status of a standby that does not stream.
//!
//! A status check does not try the login itself. If the primary were dead, that would delay the failover.

use std::fs;

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::settings;

/// What the operator should check, given the output of `psql`. libpq has no error codes for a failed connection.
pub(crate) fn advice(instance: &Instance, output: &str) -> String {
    if is_about_tls(output) {
        return "check the server's certificate and `ssl` there, and `sslrootcert`, `sslcert` and `sslkey` here".to_owned();
    }
    format!(
        "if the server refused the login, `pg_hba.conf` there must let {} in, also for `replication`, and `passfile` \
         here must hold the password",
        instance.replicator
    )
}

fn is_about_tls(output: &str) -> bool {
    ["certificate", "private key", "SSL error", "support SSL"].iter().any(|it| output.contains(it))
}

/// Records the result of a login at the primary. A primary that is merely away is not a fault of this standby.
pub(crate) fn note(instance: &Instance, failure: Option<&str>) {
    let side = SideDirectory::of(instance);
    let is_rejected = |why: &&str| {
        is_about_tls(why)
            || ["pg_hba.conf entry", "pg_hba.conf rejects", "authentication failed", "no password"]
                .iter()
                .any(|it| why.contains(it))
    };
    // Without the file the status only lacks the reason.
    let _ = match failure.filter(is_rejected) {
        Some(why) => {
            side.prepare().and_then(|()| settings::store_as_owner(instance, &side.join(FILE), why))
        }
        None => files::remove(instance, &side.join(FILE)),
    };
}

/// Why the last login failed, unless the standby streams by now.
pub(crate) fn of_standby(instance: &Instance, streams: bool) -> Option<String> {
    let path = SideDirectory::of(instance).join(FILE);
    let why =
        path.exists().then(|| settings::as_owner(instance, || fs::read_to_string(&path)).ok())?;
    if streams {
        note(instance, None);
    }
    why.filter(|_| !streams)
}

const FILE: &str = "login-fault";
