//! Removes what a crashed server left behind, on this machine or on the one that had the volume before.

use std::path::PathBuf;
use std::process::Command;

use super::Instance;
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Failure, Outcome};
use crate::shared::child;
use crate::supervised::user::User;
use crate::supervised::{open_handles, stale_sockets};

/// Call this only when no server uses the data directory.
pub(super) fn remove(instance: &Instance, deadline: Deadline) -> Outcome {
    if open_handles::listener_at(&instance.socket).is_ok() {
        return Err(Failure::generic(format!(
            "the socket {} is in use by a server of another data directory; give each instance \
             its own `socket`",
            instance.socket.display()
        )));
    }
    let owner = User::find(&instance.user)?.credentials;
    if stale_sockets::is_abandoned(&instance.socket) {
        // The server replaces whatever is at this path, socket or not.
        stale_sockets::remove(&instance.socket, &owner)?;
    }
    stale_sockets::free_socket(&instance.socket, &owner)?;
    if let Some(socket) = x_plugin_socket(instance, deadline) {
        stale_sockets::free_socket(&socket, &owner)?;
    }
    stale_sockets::free_sockets_in(&instance.datadir, &owner)?;
    stale_sockets::remove(&instance.pid_file, &owner)
}

/// The socket of MySQL 8's X plugin, if an option names one. With a stale lock there the server starts
/// without that socket.
fn x_plugin_socket(instance: &Instance, deadline: Deadline) -> Option<PathBuf> {
    // Only MySQL 8 and later have this file.
    instance.datadir.join("mysql.ibd").metadata().ok()?;
    // Have the server print the options from its option files, and exit.
    let mut command = Command::new(instance.program().ok()?);
    command.args(instance.defaults_file()).arg("--print-defaults");
    let printed = child::run_for_output(&mut command, deadline.at_most(PROBE_TIMEOUT), MAX_OUTPUT);
    let printed = printed.map(|(_, output)| output).unwrap_or_default();
    let options = printed.split_whitespace().chain(instance.options.iter().map(String::as_str));
    Some(instance.datadir.join(last_x_socket(options)?))
}

fn last_x_socket<'a>(options: impl DoubleEndedIterator<Item = &'a str>) -> Option<&'a str> {
    options.rev().find_map(|option| {
        let (name, value) = option.split_once('=')?;
        let name = name.replace('_', "-");
        (matches!(name.as_str(), "--mysqlx-socket" | "--loose-mysqlx-socket") && !value.is_empty())
            .then_some(value)
    })
}

const MAX_OUTPUT: u64 = 256 * 1024;

#[cfg(test)]
mod tests {
    use super::last_x_socket;

    #[test]
    fn the_last_option_names_the_socket_of_the_x_plugin() {
        let of = |text: &'static str| last_x_socket(text.split(' '));
        assert_eq!(of("--mysqlx_socket=/a --port=1"), Some("/a"));
        assert_eq!(of("--mysqlx-socket=/a --loose_mysqlx_socket=/b"), Some("/b"));
        assert_eq!(of("--socket=/a --mysqlx=0"), None);
    }
}
