//! The agents on this machine: the built-in ones, those added to the agents' directory, and OCF agents.

use crate::resource_checks::{advice, objections, to_observing};
use crm_agents::agents::ocf::promotable;
use crm_agents::is_executable;
use crm_agents::metadata::{Parameter, SettingsCheck, SettingsFault};
use crm_agents::ocf::{OCF_ROOT, agent_path, parse_meta_data};
use crm_agents::{MetaData, builtin_names, meta_data};
use crm_collections::SortedMap;
use crm_config::{AgentCatalog, FenceAgent, FenceParameter, Lookup, Objection, Sbd, SbdTimes};
use crm_core::model::{AgentClass, AgentRef, Cluster};
use crm_linux::distribution::Piece;
use crm_linux::{child, deadline::Deadline};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// How long an agent may take to print its meta-data.
const META_DATA_TIME: Duration = Duration::from_secs(10);

/// Where fence agents are.
const FENCE_DIRECTORIES: [&str; 3] = ["/usr/sbin", "/usr/local/sbin", "/sbin"];

/// The daemon's default.
const AGENTS_DIR: &str = "/usr/lib/crm/agents";

/// The catalog of this machine.
pub(crate) struct Installed;

impl AgentCatalog for Installed {
    fn lookup(&self, agent: &AgentRef) -> Lookup {
        static ASKED: Mutex<SortedMap<AgentRef, Lookup>> = Mutex::new(SortedMap::new());
        let mut asked = ASKED.lock().unwrap_or_else(PoisonError::into_inner);
        asked.entry(agent.clone()).or_insert_with(|| ask(agent)).clone()
    }

    fn names(&self) -> Vec<String> {
        all()
    }

    fn objections(&self, agent: &AgentRef, params: &SortedMap<String, String>) -> Vec<Objection> {
        objections(agent, params)
    }

    fn advice(&self, resource: &crm_core::model::Resource) -> Vec<Objection> {
        advice(resource)
    }

    fn parameter_fault(
        &self,
        agent: &AgentRef,
        params: &SortedMap<String, String>,
    ) -> Option<String> {
        let is_built_in = agent.class == AgentClass::Own && added_program(&agent.name).is_none();
        is_built_in.then(|| crm_agents::parameter_fault(&agent.name, params)).flatten()
    }

    fn settings_faults(&self, agent: &AgentRef, check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
        match added_program(&agent.name) {
            None => crm_agents::settings_faults(&agent.name, check),
            Some(_) => Vec::new(),
        }
    }

    fn objections_to_observing(
        &self,
        agent: &AgentRef,
        params: &SortedMap<String, String>,
    ) -> Vec<Objection> {
        to_observing(agent, params).into_iter().collect()
    }

    fn fence_agent(&self, name: &str) -> FenceAgent {
        if fence_program(name).is_none() {
            return FenceAgent::Absent { remedy: Piece::FenceAgent(name).remedy() };
        }
        let Some(description) = describe_fence(name) else { return FenceAgent::Untold };
        let parameter = |parameter: Parameter| FenceParameter {
            required: parameter.required && !parameter.deprecated && parameter.default.is_none(),
            name: parameter.name,
            replaces: parameter.replaces,
            values: parameter.values,
        };
        FenceAgent::Told {
            parameters: description.parameters.into_iter().map(parameter).collect(),
            actions: description.actions.into_iter().map(|action| action.name).collect(),
        }
    }

    fn sbd_times(&self, sbd: &Sbd<'_>) -> Vec<SbdTimes> {
        // Checking a file must not run whatever program it names.
        if !Path::new(sbd.program).ends_with("sbd") {
            return Vec::new();
        }
        let dump = |disk: &&str| {
            let mut program = Command::new(sbd.program);
            program.args(["-d", disk, "dump"]);
            SbdTimes::parse(&output_of(program)?)
        };
        sbd.disks.iter().filter(|disk| Path::new(disk).exists()).filter_map(dump).collect()
    }
}

/// A `fence_…` program, where the daemon looks for it.
fn fence_program(name: &str) -> Option<PathBuf> {
    let plain = name.starts_with("fence_")
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-'));
    let mut files = FENCE_DIRECTORIES.iter().map(|directory| Path::new(directory).join(name));
    files.find(|file| plain && is_executable(file))
}

/// The meta-data of a fence agent.
pub(crate) fn describe_fence(name: &str) -> Option<MetaData> {
    let mut program = Command::new(fence_program(name)?);
    program.args(["-o", "metadata"]);
    parse_meta_data(&output_of(program)?).ok()
}

/// The program in the agents' directory that the daemon prefers to a built-in agent of that name.
pub(crate) fn added_program(name: &str) -> Option<PathBuf> {
    let file = agents_directory().join(name);
    // The package links the built-in agents there.
    let target = file.canonicalize().ok()?;
    let is_built_in = ["crm", "crmd", "crm-agent"].iter().any(|name| target.ends_with(name));
    (is_executable(&file) && !is_built_in).then_some(file)
}

fn ask(agent: &AgentRef) -> Lookup {
    let program = match &agent.class {
        AgentClass::Own => match added_program(&agent.name) {
            Some(program) => program,
            None if !crm_agents::is_builtin(&agent.name) => return Lookup::Absent,
            None => return meta_data(&agent.name).map_or(Lookup::Absent, Lookup::Described),
        },
        AgentClass::Ocf { provider } if Path::new(&ocf_root()).join("resource.d").is_dir() => {
            match agent_path(&ocf_root(), provider, &agent.name).filter(|it| is_executable(it)) {
                Some(program) => program,
                None => return Lookup::Absent,
            }
        }
        _ => return Lookup::CannotTell,
    };
    let text = ask_meta_data(&program).unwrap_or_default();
    let parsed = match agent.class {
        AgentClass::Own => MetaData::parse(&text),
        _ => parse_meta_data(&text),
    };
    match parsed {
        Ok(meta) => Lookup::Described(meta),
        Err(reason) if text.trim_start().starts_with(['{', '<']) => Lookup::Invalid(reason),
        Err(_) => Lookup::Silent,
    }
}

/// The meta-data of an installed agent.
pub(crate) fn describe(agent: &AgentRef) -> Option<MetaData> {
    match Installed.lookup(agent) {
        Lookup::Described(meta) => Some(meta),
        _ => None,
    }
}

/// Reads the text of a file that need not be in force, asking the installed agents only if it cannot be read without them.
pub(crate) fn read_cluster(text: &str) -> Option<Cluster> {
    let described = || crm_config::parse(&crm_config::with_meta_data(text, "", &Installed));
    crm_config::parse(text).or_else(|_| described()).ok()
}

/// `vip` or `ocf:PROVIDER:NAME`.
pub(crate) fn parse_name(text: &str) -> Result<AgentRef, String> {
    let agent = match text.split(':').collect::<Vec<_>>().as_slice() {
        [name] => AgentRef { class: AgentClass::Own, name: (*name).to_owned() },
        ["ocf", provider, name] => AgentRef {
            class: AgentClass::Ocf { provider: (*provider).to_owned() },
            name: (*name).to_owned(),
        },
        _ => return Err(format!("expected NAME or ocf:PROVIDER:NAME, found {text}")),
    };
    if agent.name.contains('/') || agent.name.is_empty() {
        return Err(format!("{text} does not name an agent"));
    }
    Ok(agent)
}

/// Every installed agent, the built-in ones first.
pub(crate) fn all() -> Vec<String> {
    let mut names: Vec<String> =
        builtin_names().iter().chain([&promotable::NAME]).map(ToString::to_string).collect();
    let added = entries(&agents_directory());
    let added = added.iter().filter(|path| is_executable(path)).map(|path| file_name(path));
    names.extend(added.filter(|name| !builtin_names().contains(&name.as_str())));
    let root = Path::new(&ocf_root()).join("resource.d");
    for provider in entries(&root) {
        let provider_name = file_name(&provider);
        for agent in entries(&provider).into_iter().filter(|path| is_executable(path)) {
            names.push(format!("ocf:{provider_name}:{}", file_name(&agent)));
        }
    }
    names
}

/// Where the daemon looks for agents that follow our contract.
fn agents_directory() -> PathBuf {
    std::env::var_os("CRM_AGENTS_DIR").map_or_else(|| AGENTS_DIR.into(), PathBuf::from)
}

/// The root directory of the OCF agents, from the same variable that the daemon reads.
pub(crate) fn ocf_root() -> String {
    std::env::var("OCF_ROOT").unwrap_or_else(|_| OCF_ROOT.to_owned())
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let Ok(read) = std::fs::read_dir(directory) else { return Vec::new() };
    let mut paths: Vec<PathBuf> = read.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| !file_name(path).starts_with('.'));
    paths.sort();
    paths
}

fn file_name(path: &Path) -> String {
    path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}

fn ask_meta_data(path: &Path) -> Option<String> {
    let mut program = Command::new(path);
    program.arg("meta-data").env("OCF_ROOT", ocf_root());
    output_of(program)
}

/// The output of a program, if it ends in time.
fn output_of(mut program: Command) -> Option<String> {
    let deadline = Deadline::after(META_DATA_TIME);
    let (finished, output) = child::run_for_output(&mut program, deadline, 1 << 20).ok()?;
    (!finished.timed_out).then_some(output)
}
