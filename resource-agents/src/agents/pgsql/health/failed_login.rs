//! Tells a server that is too broken for a new session from one that refuses the agent's login.
//!
//! A restart cures neither a wrong password, nor a mistake in the settings, nor too many clients,
//! and it would end the sessions that still work. So in doubt the server counts as working.

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::queries::client::is_fault_of_the_server;
use crate::agents::pgsql::queries::login_probe::{self, Login, ServerError};
use crate::agents::pgsql::server::pid_file::PidFile;
use crate::contract::deadline::Deadline;

/// Out of memory, descriptors or connections. The load would follow to another server.
const OVERLOAD: [&str; 4] = ["53000", "53200", "53300", "53400"];
/// A shutdown, or an operator who ends the session.
const INTERVENTION: &str = "57";
/// Where the server checks a login, and loads the settings and the libraries that they name.
const CONFIGURATION_SOURCES: [&str; 4] = ["auth.c", "hba.c", "guc.c", "dfmgr.c"];
/// Where it opens its shared memory and its files. The codes of these errors are ambiguous: an
/// unreadable file has that of a missing privilege.
const STORAGE_SOURCES: [&str; 7] =
    ["dsa.c", "dsm.c", "dsm_impl.c", "fd.c", "md.c", "relmapper.c", "slru.c"];

/// The messages of such faults, and the causes that make them an overload.
const FAULT_WORDING: [&str; 10] = [
    "shared memory segment",
    "dynamic shared area",
    "dsa_area could not attach",
    "could not open file",
    "could not read file",
    "could not read block",
    "invalid page in block",
    "relation mapping file",
    "could not open critical system index",
    "cache lookup failed",
];
const OVERLOAD_WORDING: [&str; 3] =
    ["Too many open files", "Cannot allocate memory", "too many dynamic shared memory segments"];

/// Whether a login has failed for a fault of the server. `message` is what `psql` said.
pub(crate) fn is_server_broken(instance: &Instance, message: &str, deadline: Deadline) -> bool {
    let Ok(Some(PidFile { socket: Some(socket), .. })) = PidFile::read(instance) else {
        return false;
    };
    match login_probe::log_in(instance, &socket, deadline) {
        Ok(Login::Fails(error)) => is_fault(&error),
        Ok(Login::NeedsPassword) => reads_like_a_fault(message),
        Ok(Login::Succeeds) | Err(_) => false,
    }
}

fn is_fault(error: &ServerError) -> bool {
    let (state, source) = (error.sqlstate.as_str(), error.source_file.as_str());
    if OVERLOAD.contains(&state) || state.starts_with(INTERVENTION) {
        return false;
    }
    let is_configured = error.has_context || CONFIGURATION_SOURCES.contains(&source);
    !is_configured && (STORAGE_SOURCES.contains(&source) || is_fault_of_the_server(state))
}

fn reads_like_a_fault(message: &str) -> bool {
    let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| message.contains(phrase));
    has_any(&FAULT_WORDING) && !has_any(&OVERLOAD_WORDING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_of_the_server_itself_is_a_fault() {
        for (state, source, has_context, expected) in [
            ("28P01", "auth.c", false, false),
            ("53300", "proc.c", false, false),
            ("53000", "fd.c", false, false),
            ("57P01", "postgres.c", false, false),
            ("42501", "postinit.c", false, false),
            ("58P01", "dfmgr.c", false, false),
            ("XX000", "pl_exec.c", true, false),
            ("", "", false, false),
            ("42501", "relmapper.c", false, true),
            ("58P01", "dsm_impl.c", false, true),
            ("XX001", "bufmgr.c", false, true),
        ] {
            let (sqlstate, source_file) = (state.to_owned(), source.to_owned());
            let error = ServerError { sqlstate, source_file, has_context };
            assert_eq!(is_fault(&error), expected, "{error:?}");
        }
    }
}
