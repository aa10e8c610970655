//! Builds the command line for an operation: where each class of agent is installed, which
//! arguments it takes, and how its result is interpreted.

use super::environment;
use crate::agent_program::AGENT_NAME;
use crate::executor::results::exit_status::Convention;
use crm_agents::init_script::InitScript;
use crm_agents::is_executable;
use crm_collections::SortedMap;
use crm_core::data::operation::{Action, Operation};
use crm_core::model::{AgentClass, Resource};
use std::path::{Path, PathBuf};

/// Where agents and their files are on this node.
#[derive(Clone, Debug)]
pub(crate) struct AgentPaths {
    pub(crate) node: String,
    pub(crate) agents_dir: PathBuf,
    pub(crate) ocf_root: PathBuf,
    pub(crate) agent_state_dir: PathBuf,
    pub(crate) control_socket: PathBuf,
    /// The program with the built-in agents, as a path below `/proc/self`.
    pub(crate) agent_program: PathBuf,
    pub(crate) lsb_dir: PathBuf,
    pub(crate) heartbeat_dir: PathBuf,
    /// The directories that are searched for `fence_…` programs.
    pub(crate) fence_dirs: Vec<PathBuf>,
    /// The file with the measurements of the fencing devices.
    pub(crate) device_times: PathBuf,
}

/// An agent call that is ready to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) program: PathBuf,
    /// The `argv[0]` to use, if it decides what the program does.
    pub(crate) own_name: Option<&'static str>,
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: SortedMap<String, String>,
    pub(crate) convention: Convention,
}

/// The parameter with a command that replaces a script's `status`.
const CHECK: &str = "check";

/// The command line of an operation.
///
/// # Errors
/// The agent is not installed; the message says where it was expected.
pub(crate) fn call(paths: &AgentPaths, operation: &Operation, token: &str) -> Result<Call, String> {
    let spec = &operation.spec;
    let name = spec.agent.name.as_str();
    if name.is_empty() || name.contains('/') && spec.agent.class != AgentClass::Systemd {
        return Err(format!("{:?} is not a valid agent name", spec.agent.to_string()));
    }
    let environment = environment::environment(paths, operation, token);
    let action = operation.action;
    let word = action.as_str().to_owned();
    let call = |program: PathBuf, arguments: Vec<String>, convention: Convention| Call {
        program,
        own_name: None,
        arguments,
        environment,
        convention,
    };
    let replacement = spec.agent.built_in_replacement();
    match &spec.agent.class {
        AgentClass::Own => {
            let file = paths.agents_dir.join(name);
            let builtin = crm_agents::is_builtin(name);
            // The package installs links to this program. Treat them as the built-in agent, which
            // alone may get real-time priority.
            if is_executable(&file) && !(builtin && links_to(&file, &paths.agent_program)) {
                Ok(call(file, vec![word], Convention::Ocf))
            } else if builtin {
                let mut call =
                    call(paths.agent_program.clone(), vec![name.to_owned(), word], Convention::Ocf);
                call.own_name = Some(AGENT_NAME);
                Ok(call)
            } else {
                Err(missing(&[&file], "it is not built in either"))
            }
        }
        AgentClass::Ocf { .. }
            if operation.word.roles.is_some()
                || (spec.options.is_managed && replacement.is_some()) =>
        {
            let agent = replacement.unwrap_or(crm_agents::agents::ocf::service::NAME);
            let arguments = vec![agent.to_owned(), word];
            let mut call = call(paths.agent_program.clone(), arguments, Convention::Ocf);
            call.own_name = Some(AGENT_NAME);
            call.environment.insert("CRM_AGENT".to_owned(), spec.agent.to_string());
            Ok(call)
        }
        AgentClass::Ocf { provider } => {
            if provider.contains('/') || provider.starts_with('.') {
                return Err(format!("{provider:?} is not a valid OCF provider name"));
            }
            let file = paths.ocf_root.join("resource.d").join(provider).join(name);
            if let Some(directory) = environment::clone_tools(paths, operation) {
                // Most agents report their role even without the tools; others say why not.
                let _ = crm_agents::ocf::link_tools(&directory, &paths.agent_program);
            }
            let word = if action == Action::Status { "monitor".to_owned() } else { word };
            require_executable(&file).map(|()| call(file, vec![word], Convention::Ocf))
        }
        // A script without `status` is checked by the operator's `check` command.
        AgentClass::Lsb | AgentClass::Heartbeat
            if action == Action::Status && spec.params.contains_key(CHECK) =>
        {
            let check = spec.params.get(CHECK).cloned().unwrap_or_default();
            let arguments = vec!["-c".to_owned(), check];
            Ok(call(PathBuf::from("/bin/sh"), arguments, Convention::Check))
        }
        AgentClass::Lsb => {
            let file = paths.lsb_dir.join(name);
            if let Some(unit) = replacing_unit(&file, &spec.args) {
                return Ok(systemd_call(call, word, &unit, paths));
            }
            let mut arguments = spec.args.clone();
            arguments.push(word);
            require_executable(&file).map(|()| call(file, arguments, Convention::Lsb))
        }
        AgentClass::Heartbeat => {
            let first = paths.heartbeat_dir.join(name);
            let second = paths.lsb_dir.join(name);
            let mut arguments = spec.args.clone();
            arguments.push(word);
            let Some(file) = [&first, &second].into_iter().find(|file| is_executable(file)) else {
                return Err(missing(&[&first, &second], "install the script"));
            };
            Ok(match replacing_unit(file, &spec.args) {
                Some(unit) => systemd_call(call, action.as_str().to_owned(), &unit, paths),
                None => call(file.clone(), arguments, Convention::Heartbeat),
            })
        }
        AgentClass::Systemd => Ok(systemd_call(call, word, name, paths)),
    }
}

/// A file that an init script needs. Such a script usually exits with 0 without it.
pub(in crate::executor) struct MissingDependency {
    script: PathBuf,
    pub(in crate::executor) file: PathBuf,
}

impl MissingDependency {
    pub(in crate::executor) fn reason(&self) -> String {
        format!("{} does nothing without {}", self.script.display(), self.file.display())
    }
}

pub(in crate::executor) fn missing_dependency(
    paths: &AgentPaths,
    operation: &Operation,
) -> Option<MissingDependency> {
    let spec = &operation.spec;
    let is_script = matches!(spec.agent.class, AgentClass::Lsb | AgentClass::Heartbeat);
    if !is_script || operation.action == Action::Status && spec.params.contains_key(CHECK) {
        return None;
    }
    let script = agent_files(paths, spec).into_iter().find(|file| is_executable(file))?;
    let file = InitScript::read(&script)?.lacks()?;
    Some(MissingDependency { script, file })
}

/// The search path of an agent that is not built in, in order.
pub(in crate::executor) fn agent_files(paths: &AgentPaths, spec: &Resource) -> Vec<PathBuf> {
    let directories = match &spec.agent.class {
        AgentClass::Own => vec![paths.agents_dir.clone()],
        AgentClass::Ocf { provider } => vec![paths.ocf_root.join("resource.d").join(provider)],
        AgentClass::Lsb => vec![paths.lsb_dir.clone()],
        AgentClass::Heartbeat => vec![paths.heartbeat_dir.clone(), paths.lsb_dir.clone()],
        AgentClass::Systemd => Vec::new(),
    };
    directories.into_iter().map(|directory| directory.join(&spec.agent.name)).collect()
}

/// The systemd unit that replaces an init script on this machine.
fn replacing_unit(file: &Path, arguments: &[String]) -> Option<String> {
    InitScript::read(file)?.unit(Path::new("/"), arguments)
}

/// Uses the built-in agent, which talks to systemd directly and gets exact results and states.
fn systemd_call(
    call: impl FnOnce(PathBuf, Vec<String>, Convention) -> Call,
    action: String,
    unit: &str,
    paths: &AgentPaths,
) -> Call {
    let agent = crm_agents::agents::systemd::NAME.to_owned();
    let mut call = call(paths.agent_program.clone(), vec![agent, action], Convention::Ocf);
    call.own_name = Some(AGENT_NAME);
    call.environment.insert("CRM_UNIT".to_owned(), unit.to_owned());
    call
}

/// Whether this resource has any status check.
pub(in crate::executor) fn knows_status(paths: &AgentPaths, spec: &Resource) -> bool {
    let script = || InitScript::read(&paths.lsb_dir.join(&spec.agent.name));
    spec.agent.class != AgentClass::Lsb
        || spec.params.contains_key(CHECK)
        || script().is_none_or(|script| script.knows_status())
}

fn require_executable(file: &Path) -> Result<(), String> {
    if is_executable(file) { Ok(()) } else { Err(missing(&[file], "install the agent")) }
}

/// Names the places where the agent was expected. The outcome already reports the agent as missing.
fn missing(files: &[&Path], hint: &str) -> String {
    let paths: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
    format!("expected an executable at {}; {hint}", paths.join(" or "))
}

fn links_to(link: &Path, program: &Path) -> bool {
    let Ok(own) = program.read_link().or_else(|_| program.canonicalize()) else { return false };
    // An upgrade may have replaced the file while this daemon keeps running.
    let own = own.to_string_lossy();
    let own = Path::new(own.strip_suffix(" (deleted)").unwrap_or(&own));
    link.canonicalize().is_ok_and(|file| file == own)
}

impl AgentPaths {
    /// The standard paths of a Linux distribution.
    pub(crate) fn new(options: &crate::options::Options, node: &str) -> Result<AgentPaths, String> {
        Ok(AgentPaths {
            node: node.to_owned(),
            agents_dir: options.agents_dir.clone(),
            ocf_root: options.ocf_root.clone(),
            agent_state_dir: options.agent_state_dir(),
            control_socket: options.socket(),
            agent_program: options.agent_program.open()?,
            lsb_dir: PathBuf::from("/etc/init.d"),
            heartbeat_dir: PathBuf::from("/etc/ha.d/resource.d"),
            fence_dirs: ["/usr/sbin", "/usr/local/sbin", "/sbin"].map(PathBuf::from).to_vec(),
            device_times: options.state.join("devices"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::{operation, paths};
    use crate::testing::script;
    use crm_test_support::TempDir;

    #[test]
    fn heartbeat_scripts_get_their_arguments_before_the_action() {
        let dir = TempDir::new();
        script(dir.path(), "oractl", "exit 0");
        let mut operation = operation("heartbeat:oractl", Action::Start);
        std::sync::Arc::make_mut(&mut operation.spec).args = vec!["TEST01".into(), "x y".into()];
        let call = call(&paths(dir.path()), &operation, "t").expect("found");
        assert_eq!(call.arguments, ["TEST01", "x y", "start"]);
        assert_eq!(call.convention, Convention::Heartbeat);
    }

    #[test]
    fn a_script_without_status_uses_its_check_command() {
        let dir = TempDir::new();
        script(dir.path(), "oractl", "exit 0");
        for class in ["lsb:oractl", "heartbeat:oractl"] {
            let of = |action| {
                let mut operation = operation(class, action);
                let spec = std::sync::Arc::make_mut(&mut operation.spec);
                spec.params.insert("check".into(), "pgrep -x ora".into());
                call(&paths(dir.path()), &operation, "t").expect("found")
            };
            let status = of(Action::Status);
            assert_eq!(status.program, Path::new("/bin/sh"));
            assert_eq!(status.arguments, ["-c", "pgrep -x ora"]);
            assert_eq!(status.convention, Convention::Check);
            assert_eq!(of(Action::Start).arguments, ["start"], "the script itself");
        }
    }

    #[test]
    fn a_unit_is_named_to_our_own_agent() {
        let dir = TempDir::new();
        let operation = operation("systemd:nginx", Action::Status);
        let call = call(&paths(dir.path()), &operation, "t").expect("built in");
        assert_eq!(call.arguments, ["systemd", "status"]);
        assert_eq!(call.own_name, Some(AGENT_NAME));
        assert_eq!(
            (call.environment["CRM_UNIT"].as_str(), call.convention),
            ("nginx", Convention::Ocf)
        );
    }

    #[test]
    fn a_link_to_this_program_is_the_agent_that_is_built_in() {
        let dir = TempDir::new();
        let program = std::env::current_exe().expect("a program");
        let link = dir.path().join("vip");
        std::os::unix::fs::symlink(program, &link).expect("link");
        let of = || call(&paths(dir.path()), &operation("vip", Action::Start), "t").expect("found");
        assert_eq!(
            (of().own_name, of().arguments),
            (Some(AGENT_NAME), vec!["vip".into(), "start".into()])
        );
        // An installed agent of the same name takes precedence.
        std::fs::remove_file(&link).expect("removed");
        script(dir.path(), "vip", "exit 0");
        assert_eq!((of().own_name, of().program), (None, link));
    }

    #[test]
    fn status_of_an_ocf_agent_is_called_monitor() {
        let dir = TempDir::new();
        let provider = dir.path().join("resource.d/heartbeat");
        std::fs::create_dir_all(&provider).expect("mkdir");
        script(&provider, "Dummy", "exit 0");
        let paths = paths(dir.path());
        let call = call(&paths, &operation("ocf:heartbeat:Dummy", Action::Status), "t");
        assert_eq!(call.expect("found").arguments, ["monitor"]);
    }

    #[test]
    fn a_missing_agent_names_where_it_was_looked_for() {
        let dir = TempDir::new();
        for agent in ["nosuch", "ocf:x:nosuch", "lsb:nosuch", "heartbeat:nosuch"] {
            let error = call(&paths(dir.path()), &operation(agent, Action::Start), "t")
                .expect_err("missing");
            assert!(error.contains(&dir.path().display().to_string()), "{agent}: {error}");
        }
    }

    #[test]
    fn an_agent_cannot_be_named_out_of_its_directory() {
        let dir = TempDir::new();
        script(dir.path(), "evil", "exit 0");
        for agent in ["../evil", "lsb:../evil", "ocf:../x:evil", "ocf:x:../evil"] {
            assert!(call(&paths(dir.path()), &operation(agent, Action::Start), "t").is_err());
        }
    }
}
