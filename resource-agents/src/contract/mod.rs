//! The agent's side of the contract: actions, exit codes, parameters and the context of a call.

pub mod absent_parts;
mod agent;
pub(crate) mod fd3_line;
pub(crate) mod fd3_writer;
pub(crate) mod roles;
pub(crate) mod silence;

pub(crate) use crm_linux::deadline;

use crm_collections::{SortedMap, SortedSet};
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use nix::libc::{EDQUOT, EMFILE, ENFILE, ENOBUFS, ENOMEM, ENOSPC};

pub(crate) use crate::contract::agent::Agent;
pub use crate::contract::fd3_line::{Line, Watch};
pub use crate::contract::roles::DAEMON_SOCKET;

use crate::contract::absent_parts::AbsentParts;
use crate::contract::deadline::Deadline;
use crate::contract::fd3_writer::Channel;
use crate::contract::roles::Roles;
use crate::contract::silence::Silent;
use crate::metadata::{MetaData, Problem, parse_address, parse_boolean};

/// The action that an agent is asked to perform.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Print the description.
    MetaData,
    /// Start the resource. Succeeds if it is already running.
    Start,
    /// Check the resource: success if it runs, [`Exit::NotRunning`] if not, or an error.
    Status,
    /// Stop the resource. Succeeds if it is already stopped.
    Stop,
    /// Check the parameters, and that everything required is installed.
    Validate,
}

impl Action {
    /// Parses an action's name. Also accepts OCF's `monitor` and `validate-all`.
    pub fn parse(word: &str) -> Option<Action> {
        match word {
            "meta-data" => Some(Action::MetaData),
            "start" => Some(Action::Start),
            "status" | "monitor" => Some(Action::Status),
            "stop" => Some(Action::Stop),
            "validate" | "validate-all" => Some(Action::Validate),
            _ => None,
        }
    }
}

/// Exit codes; the numbers are OCF's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Success. For `status`: the resource is running.
    Ok = 0,
    /// Failure. For `status`: the resource is unhealthy.
    Generic = 1,
    /// The agent was called with invalid arguments.
    Arguments = 2,
    /// The agent does not know this action.
    Unimplemented = 3,
    /// Permission was denied.
    Permission = 4,
    /// Something that is needed is not installed.
    Installed = 5,
    /// A parameter is missing or wrong.
    Configured = 6,
    /// It does not run.
    NotRunning = 7,
}

impl Exit {
    /// The numeric exit code.
    pub fn code(self) -> i32 {
        self as i32
    }

    /// Converts a numeric exit code, if it is a known one.
    pub fn from_code(code: i32) -> Option<Exit> {
        Some(match code {
            0 => Exit::Ok,
            1 => Exit::Generic,
            2 => Exit::Arguments,
            3 => Exit::Unimplemented,
            4 => Exit::Permission,
            5 => Exit::Installed,
            6 => Exit::Configured,
            7 => Exit::NotRunning,
            _ => return None,
        })
    }
}

/// Why an action did not succeed: one exit code, one reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// The message: the expected and the actual state, and advice.
    pub reason: String,
    /// An external fault: the cause is outside the resource and this node, so it is not counted as
    /// a failure.
    pub outside: bool,
    /// The machine is short of memory, descriptors or disk space.
    pub(crate) shortage: bool,
    /// Nothing has failed, but an answer did not come in time.
    pub(crate) silent: Option<Silent>,
}

impl Failure {
    pub(crate) fn new(exit: Exit, reason: impl Into<String>) -> Failure {
        Failure { exit, reason: reason.into(), outside: false, shortage: false, silent: None }
    }

    pub(crate) fn generic(reason: impl Into<String>) -> Failure {
        Failure::new(Exit::Generic, reason)
    }

    pub(crate) fn configured(reason: impl Into<String>) -> Failure {
        Failure::new(Exit::Configured, reason)
    }

    pub(crate) fn installed(reason: impl Into<String>) -> Failure {
        Failure::new(Exit::Installed, reason)
    }

    pub(crate) fn not_running(reason: impl Into<String>) -> Failure {
        Failure::new(Exit::NotRunning, reason)
    }

    /// Marks this as an external fault, such as a lost carrier or an unreachable server.
    pub(crate) fn outside(self) -> Failure {
        Failure { outside: true, ..self }
    }

    /// Wraps an operating system error. "Permission denied" gets its own exit code.
    pub(crate) fn system(what: impl fmt::Display, error: &std::io::Error) -> Failure {
        let exit = match error.kind() {
            std::io::ErrorKind::PermissionDenied => Exit::Permission,
            _ => Exit::Generic,
        };
        // Not EAGAIN, which is also the error of a socket's timeout.
        let shortage = matches!(
            error.raw_os_error(),
            Some(EMFILE | ENFILE | ENOMEM | ENOBUFS | ENOSPC | EDQUOT)
        );
        Failure { shortage, ..Failure::new(exit, format!("{what}: {error}")) }
    }
}

impl From<crm_linux::procfs::Unreadable> for Failure {
    fn from(unreadable: crm_linux::procfs::Unreadable) -> Failure {
        Failure::system(format!("cannot read {}", unreadable.path.display()), &unreadable.error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.reason)
    }
}

impl std::error::Error for Failure {}

/// The result of a built-in agent's action.
pub(crate) type Outcome = Result<(), Failure>;

/// One call of a built-in agent.
pub(crate) struct Call {
    pub(crate) action: Action,
    pub(crate) parameters: Parameters,
    pub(crate) context: Context,
    pub(crate) channel: Channel,
}

impl Call {
    /// Reports that long work has advanced, and returns the same call with its whole time again.
    pub(crate) fn advanced(&self, text: &str) -> Call {
        self.channel.advance(text);
        let deadline = Deadline::from_timeout(self.context.timeout);
        Call {
            action: self.action,
            parameters: self.parameters.clone(),
            context: Context { deadline, ..self.context.clone() },
            channel: self.channel.duplicate(),
        }
    }

    /// The same call for one of several programs that make up the resource, with its own state
    /// files.
    pub(crate) fn part(&self, name: &str) -> Call {
        let instance = format!("{}.{name}", self.context.instance);
        Call {
            action: self.action,
            parameters: self.parameters.clone(),
            context: Context { instance, is_part: true, ..self.context.clone() },
            channel: self.channel.duplicate(),
        }
    }
}

/// The context of a call, from `CRM_GROUP` and related variables.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    /// The base name of this resource's state files: letters, digits, `_`, `-`, `.` and `%`.
    pub(crate) instance: String,
    /// True in a call for one part of the resource: see [`Call::part`].
    pub(crate) is_part: bool,
    /// The names of the group and the resource, for messages and child processes.
    pub(crate) group: String,
    pub(crate) resource: String,
    pub(crate) node: String,
    pub(crate) deadline: Deadline,
    pub(crate) timeout: Duration,
    /// See [`Context::probe_deadline`].
    pub(crate) was_slow: bool,
    pub(crate) state_dir: PathBuf,
    /// This stop belongs to a planned move, a restart or an edit.
    pub(crate) is_planned_stop: bool,
    /// The cluster state marks every other copy of the group's data as stale.
    pub(crate) freshest: bool,
    pub(crate) data_history: DataHistory,
    pub(crate) successor: Option<Successor>,
    pub(crate) early_takeover: EarlyTakeover,
    /// The addresses at which clients expect this server itself.
    pub(crate) client_addresses: Vec<IpAddr>,
    /// Nodes that the cluster has proved dead.
    pub(crate) peers_dead: SortedSet<String>,
    pub(crate) roles: Roles,
    pub(crate) absent: AbsentParts,
}

/// Whether this node's copy of the data went back in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataHistory {
    Intact,
    /// The daemon has just started, and has not asked the other nodes yet.
    Unchecked,
    RolledBack,
}

/// The group is frozen here, and a node whose disk works could take it over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Successor {
    Ready,
    /// The group is also wanted there, as after `crm migrate`.
    Ordered,
}

/// Whether the group has `early_takeover`, and how far a takeover has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EarlyTakeover {
    Off,
    On,
    /// The former owner may still run the group. Until it is cut off, `generation` has the words
    /// that the group's copies on this node have reported.
    FormerOwner {
        generation: Option<String>,
    },
}

impl Context {
    /// `variable` reads the environment. Without a resource name, the state files are named by a
    /// hash of `seed`.
    pub(crate) fn read(
        agent: &str,
        variable: impl Fn(&str) -> Option<String>,
        seed: &SortedMap<String, String>,
    ) -> Result<Context, Failure> {
        let timeout = match variable("CRM_TIMEOUT_MS") {
            None => DEFAULT_TIMEOUT,
            Some(text) => text.parse().map(Duration::from_millis).map_err(|_| {
                Failure::new(
                    Exit::Arguments,
                    format!("CRM_TIMEOUT_MS must be milliseconds, found {text:?}"),
                )
            })?,
        };
        let group = variable("CRM_GROUP").unwrap_or_default();
        let resource = variable("CRM_RESOURCE")
            .or_else(|| variable("OCF_RESOURCE_INSTANCE"))
            .unwrap_or_default();
        let instance = if resource.is_empty() {
            format!("{agent}.{:016x}", fingerprint(seed))
        } else {
            instance_of(&group, &resource)
        };
        Ok(Context {
            instance,
            is_part: false,
            group,
            resource,
            node: variable("CRM_NODE").unwrap_or_default(),
            deadline: Deadline::from_timeout(timeout),
            timeout,
            was_slow: false,
            is_planned_stop: variable("CRM_PLANNED_STOP").as_deref() == Some("yes"),
            state_dir: variable("CRM_STATE_DIR")
                .map_or_else(|| PathBuf::from(DEFAULT_STATE_DIR), PathBuf::from),
            client_addresses: variable("CRM_CLIENT_ADDRESSES")
                .iter()
                .flat_map(|all| all.split(' ').flat_map(str::parse))
                .collect(),
            freshest: variable("CRM_DATA").as_deref() == Some("freshest"),
            data_history: match variable("CRM_DATA_HISTORY").as_deref() {
                Some("unchecked") => DataHistory::Unchecked,
                Some("rolled-back") => DataHistory::RolledBack,
                _ => DataHistory::Intact,
            },
            successor: match variable("CRM_DATA_SUCCESSOR").as_deref() {
                Some("ready") => Some(Successor::Ready),
                Some("ordered") => Some(Successor::Ordered),
                _ => None,
            },
            early_takeover: match variable("CRM_DATA_TAKEOVER").as_deref() {
                Some("early") => EarlyTakeover::On,
                Some("former-owner") => EarlyTakeover::FormerOwner {
                    generation: variable("CRM_DATA_GENERATION").filter(|text| !text.is_empty()),
                },
                _ => EarlyTakeover::Off,
            },
            peers_dead: variable("CRM_PEERS_DEAD")
                .iter()
                .flat_map(|names| names.split(','))
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            absent: AbsentParts::read(&variable),
            roles: Roles::read(variable),
        })
    }

    /// The same context for another resource.
    pub(crate) fn of_resource(&self, group: &str, resource: &str) -> Context {
        let instance = instance_of(group, resource);
        Context { instance, group: group.to_owned(), resource: resource.to_owned(), ..self.clone() }
    }
}

fn instance_of(group: &str, resource: &str) -> String {
    format!("{}.{}", file_name(group), file_name(resource))
}

/// The parameters of a call, already checked against the meta-data.
#[derive(Debug, Clone)]
pub(crate) struct Parameters {
    given: SortedMap<String, String>,
    defaults: SortedMap<String, String>,
}

impl Parameters {
    /// Reads `CRM_<NAME>`, or else `OCF_RESKEY_<name>`. An empty value counts as unset.
    pub(crate) fn read(
        meta: &MetaData,
        variable: impl Fn(&str) -> Option<String>,
    ) -> SortedMap<String, String> {
        let mut given = SortedMap::new();
        for parameter in &meta.parameters {
            let ours = format!("CRM_{}", parameter.name.to_ascii_uppercase());
            let theirs = format!("OCF_RESKEY_{}", parameter.name);
            let value = variable(&ours).or_else(|| variable(&theirs));
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                given.insert(parameter.name.clone(), value);
            }
        }
        given
    }

    /// # Errors
    /// A configuration error (exit code 6) that lists all problems.
    pub(crate) fn checked(
        meta: &MetaData,
        given: SortedMap<String, String>,
    ) -> Result<Parameters, Failure> {
        let problems: Vec<String> = meta.check(&given).iter().map(Problem::to_string).collect();
        if !problems.is_empty() {
            return Err(Failure::configured(problems.join("; ")));
        }
        let defaults = meta
            .parameters
            .iter()
            .filter_map(|p| Some((p.name.clone(), p.default.clone()?)))
            .collect();
        Ok(Parameters { given, defaults })
    }

    /// The value given, or the default of the meta-data.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.given.get(name).or_else(|| self.defaults.get(name)).map(String::as_str)
    }

    /// Whether the parameter was set explicitly.
    pub(crate) fn is_given(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// The value of a parameter that is required or has a default.
    pub(crate) fn required(&self, name: &str) -> Result<&str, Failure> {
        self.text(name).ok_or_else(|| Failure::configured(format!("`{name}` is required")))
    }

    pub(crate) fn boolean(&self, name: &str) -> bool {
        self.text(name).and_then(parse_boolean).unwrap_or(false)
    }

    pub(crate) fn duration(&self, name: &str) -> Duration {
        self.text(name).and_then(|text| crate::parse_duration(text).ok()).unwrap_or_default()
    }

    pub(crate) fn integer(&self, name: &str) -> Option<i64> {
        self.text(name).and_then(|text| text.parse().ok())
    }

    pub(crate) fn address(&self, name: &str) -> Result<(IpAddr, Option<u8>), Failure> {
        let text = self.required(name)?;
        parse_address(text)
            .ok_or_else(|| Failure::configured(format!("`{name}` is not an IP address: {text:?}")))
    }
}

/// Escapes text for use as a file name. Different texts never collide.
fn file_name(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-' {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02x}"));
        }
    }
    out
}

/// FNV-1a, which is stable across runs, unlike the standard library's hashes.
pub(crate) fn fingerprint(values: &SortedMap<String, String>) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for (name, value) in values {
        for byte in name.bytes().chain([0]).chain(value.bytes()).chain([0]) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
    hash
}

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
const DEFAULT_STATE_DIR: &str = "/run/crm/agents";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Kind, Parameter};

    #[test]
    fn crm_variables_win_over_ocf_and_empty_is_unset() {
        let parameters =
            ["address", "interface", "prefix"].map(|name| Parameter::new(name, Kind::String, ""));
        let meta = MetaData { parameters: parameters.into(), ..MetaData::default() };
        let given = Parameters::read(&meta, |name| match name {
            "CRM_ADDRESS" => Some("192.0.2.1".to_owned()),
            "OCF_RESKEY_address" => Some("192.0.2.2".to_owned()),
            "OCF_RESKEY_interface" => Some("eth0".to_owned()),
            "CRM_PREFIX" => Some(String::new()),
            _ => None,
        });
        assert_eq!(given.get("address").map(String::as_str), Some("192.0.2.1"));
        assert_eq!(given.get("interface").map(String::as_str), Some("eth0"));
        assert_eq!(given.get("prefix"), None);
    }

    #[test]
    fn file_names_stay_apart_and_inside_the_directory() {
        assert_eq!(file_name("db-1"), "db-1");
        assert_eq!(file_name("../x"), "%2e%2e%2fx");
        assert_ne!(file_name("a.b"), file_name("a%2eb"));
    }

    #[test]
    fn a_timeout_that_is_no_number_is_an_argument_error() {
        let read = Context::read(
            "vip",
            |name| (name == "CRM_TIMEOUT_MS").then(|| "soon".to_owned()),
            &SortedMap::new(),
        );
        assert_eq!(read.expect_err("refused").exit, Exit::Arguments);
    }

    #[test]
    fn exit_codes_are_ocfs() {
        for code in 0..=7 {
            assert_eq!(Exit::from_code(code).map(Exit::code), Some(code));
        }
        assert_eq!(Exit::from_code(8), None);
    }
}
