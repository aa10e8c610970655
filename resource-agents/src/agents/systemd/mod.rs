//! `systemd:UNIT`: starts and stops a unit through systemd jobs, and derives its status from what
//! actually runs.
//!
//! The daemon calls this agent for the class `systemd:`, so its name is not used in `cluster.yaml`.
//! It uses D-Bus directly, because the exit code of `systemctl` reveals neither a job's result nor
//! a unit's state.

mod alias;
mod dbus_connection;
pub mod dbus_message;
mod journal;
mod manager;
mod processes;
mod related_units;
pub mod shutdown_order;
mod start;
mod state;
mod status;
mod stop;
mod timeouts;
mod unit_checks;
mod unit_name;
mod upkeep;
mod validate;

pub use timeouts::review_timeouts;
pub use unit_checks::{Objection, review};
pub(crate) use unit_name::UNIT as NOTED_UNIT;

use crate::contract::deadline::Pause;
use crate::contract::{Action, Agent, Call, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use manager::Manager;

/// The agent's name in the multi-call program.
pub const NAME: &str = "systemd";

/// The sockets to try, each with whether it is a message bus or a direct connection.
pub const SOCKETS: [(&str, bool); 2] =
    [("/run/systemd/private", false), ("/run/dbus/system_bus_socket", true)];

/// The maximum length of systemd's authentication reply, in bytes.
pub const GREETING_MAX: usize = 4096;

/// A method call that sets up a connection.
#[derive(Debug, Clone, Copy)]
pub struct Opening {
    /// The object.
    pub path: &'static str,
    /// Its interface.
    pub interface: &'static str,
    /// The method.
    pub member: &'static str,
    /// The service that receives the call.
    pub destination: &'static str,
    /// The string arguments.
    pub arguments: &'static [&'static str],
}

/// The authentication request. The reply is a line that begins with `OK `. Send no call before that
/// reply, because systemd does not process a call that arrives together with `BEGIN`.
pub fn greeting() -> Vec<u8> {
    let user = nix::unistd::geteuid().as_raw().to_string();
    let hex: String = user.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("\0AUTH EXTERNAL {hex}\r\nBEGIN\r\n").into_bytes()
}

/// The calls after authentication, which subscribe to signals about units and jobs.
pub fn opening(is_bus: bool) -> impl Iterator<Item = Opening> {
    let bus = |member, arguments| Opening {
        path: "/org/freedesktop/DBus",
        interface: "org.freedesktop.DBus",
        member,
        destination: "org.freedesktop.DBus",
        arguments,
    };
    let subscribe = Opening {
        path: manager::MANAGER,
        interface: manager::MANAGER_INTERFACE,
        member: "Subscribe",
        destination: manager::SYSTEMD,
        arguments: &[],
    };
    let first =
        [bus("Hello", &[]), bus("AddMatch", &["type='signal',sender='org.freedesktop.systemd1'"])];
    first.into_iter().filter(move |_| is_bus).chain([subscribe])
}

/// Appends `.service` to a name without a unit type.
pub fn full_name(unit: &str) -> String {
    const TYPES: [&str; 11] = [
        ".service",
        ".socket",
        ".device",
        ".mount",
        ".automount",
        ".swap",
        ".target",
        ".path",
        ".timer",
        ".slice",
        ".scope",
    ];
    match TYPES.iter().any(|ending| unit.ends_with(ending)) {
        true => unit.to_owned(),
        false => format!("{unit}.service"),
    }
}

/// The D-Bus object path of a unit. Escapes a leading digit and all non-alphanumeric bytes.
pub fn object_path(unit: &str) -> String {
    let mut path = String::from("/org/freedesktop/systemd1/unit/");
    for (at, byte) in full_name(unit).bytes().enumerate() {
        if byte.is_ascii_alphabetic() || (byte.is_ascii_digit() && at > 0) {
            path.push(char::from(byte));
        } else {
            path.push_str(&format!("_{byte:02x}"));
        }
    }
    path
}

pub(crate) struct Systemd;

impl Agent for Systemd {
    const NAME: &str = NAME;
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        MetaData {
            name: NAME.to_owned(),
            short_description: "A systemd unit".to_owned(),
            long_description:
                "Start and stop run as systemd jobs, whose results are checked. Status reports \
             whether any part of the unit runs."
                    .to_owned(),
            primary: Some("unit".to_owned()),
            parameters: vec![
                Parameter::new("unit", Kind::String, "The unit; `.service` may be left out")
                    .required(),
            ],
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        let name = full_name(call.parameters.required("unit")?);

        // During `daemon-reexec`, systemd drops all connections and accepts none. Every action may
        // be repeated.
        let (mut pause, until) = (Pause::slow(), manager::wait_deadline(call.context.deadline));
        loop {
            let (outcome, is_away) = match Manager::connect(call.context.deadline) {
                Ok(mut manager) => (act(call, &mut manager, &name), manager.is_lost()),
                Err(failure) => (Err(failure), std::path::Path::new(SOCKETS[0].0).exists()),
            };
            if !is_away || !pause.sleep(until) {
                return outcome;
            }
        }
    }
}

fn act(call: &Call, manager: &mut Manager, name: &str) -> Outcome {
    match call.action {
        Action::MetaData => Ok(()),
        Action::Start => start::start(call, manager, name),
        Action::Status => status::status(call, manager, name),
        Action::Stop => stop::stop(call, manager, name),
        Action::Validate => validate::validate(call, manager, name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_have_the_names_and_objects_that_systemd_gives_them() {
        let object = |unit| object_path(unit).rsplit('/').next().map(str::to_owned);
        assert_eq!(object("nginx").as_deref(), Some("nginx_2eservice"));
        assert_eq!(object("a-b@c.socket").as_deref(), Some("a_2db_40c_2esocket"));
        assert_eq!(object("2x.mount").as_deref(), Some("_32x_2emount"));
        assert_eq!(full_name("web.v2"), "web.v2.service");
    }
}
