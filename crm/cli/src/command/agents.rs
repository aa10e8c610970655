//! `crm agents`: lists agents, shows their parameters, and tests them against the contract.

use crate::agent_catalog;
use crate::args::{Agents, AgentsCommand};
use crate::output::{Failure, Output, Tone};
use crm_agents::MetaData;
use crm_agents::conformance::{Agent, Options, run as conform};
use crm_agents::metadata::{Kind, Observe};
use crm_api::Exit;
use crm_config::{AgentCatalog, FenceClass, FenceTraits, Lookup, weakening_flags};
use crm_core::model::AgentClass;
use crm_core::types::time::Span;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// The longest that one action of an agent under test may take.
const ACTION_TIME: Duration = Duration::from_secs(60);

pub(crate) fn run(args: Agents, output: &mut Output) -> Result<Exit, Failure> {
    match args.command {
        AgentsCommand::List { json } => {
            let names = agent_catalog::all();
            if json {
                output.json(&names)?;
            } else {
                for name in names {
                    output.line(name)?;
                }
            }
            Ok(Exit::Done)
        }
        AgentsCommand::Info { agent, json } => info(&agent, json, output),
        AgentsCommand::Test { agent, params, json } => test(&agent, &params, json, output),
    }
}

fn info(name: &str, json: bool, output: &mut Output) -> Result<Exit, Failure> {
    if name.starts_with("fence_") {
        return fence_info(name, json, output);
    }
    let agent = agent_catalog::parse_name(name).map_err(|reason| Failure::usage(reason, ""))?;
    if let Lookup::Invalid(reason) = agent_catalog::Installed.lookup(&agent) {
        return Err(Failure::failed(format!("the meta-data of {name} are invalid: {reason}")));
    }
    let Some(description) = agent_catalog::describe(&agent) else {
        return Err(Failure::refused(
            format!("there is no agent {name} on this machine, or it does not describe itself"),
            "`crm agents list` shows the installed agents",
        ));
    };
    if json {
        output.json(&description)?;
    } else {
        output.text(&draw(name, &description, output))?;
    }
    Ok(Exit::Done)
}

/// Shows a fence agent's parameters and class.
fn fence_info(name: &str, json: bool, output: &mut Output) -> Result<Exit, Failure> {
    let Some(description) = agent_catalog::describe_fence(name) else {
        return Err(Failure::refused(
            format!(
                "there is no fence agent {name} on this machine, or it does not describe itself"
            ),
            crm_linux::distribution::Piece::FenceAgent(name).remedy(),
        ));
    };
    let traits = FenceTraits::of_agent(name);
    if json {
        let mut value = serde_json::json!(description);
        value["fence_class"] = class_words(traits.class).0.into();
        value["fence_class_reason"] = traits.reason.into();
        output.json(&value)?;
    } else {
        let mut text = introduction(name, &description, output);
        let actions: Vec<&str> = description.actions.iter().map(|a| a.name.as_str()).collect();
        text.push_str(&format!("\nactions: {}\n", actions.join(", ")));
        let class = class_words(traits.class).1;
        text.push_str(&format!("\nclass: {class}\n  {name} {}\n", traits.reason));
        for flag in weakening_flags(name) {
            let has_flag = description.parameters.iter().any(|it| flag.is_named(&it.name));
            if has_flag && flag.class < traits.class {
                let class = class_words(flag.class).1;
                text.push_str(&format!("  with `{}`: {class}\n", flag.name));
            }
        }
        output.text(&text)?;
    }
    Ok(Exit::Done)
}

/// A class's name in JSON, and its description.
fn class_words(class: FenceClass) -> (&'static str, &'static str) {
    match class {
        FenceClass::ReadsPower => ("reads-power", "reads the power"),
        FenceClass::CompletedOrder => ("completed-order", "only a completed power-off counts"),
        FenceClass::ProvesNothing => ("proves-nothing", "proves nothing, and is refused"),
    }
}

fn draw(name: &str, agent: &MetaData, output: &Output) -> String {
    let mut text = introduction(name, agent, output);
    text.push_str(if agent.stateless {
        "\nstateless: running two copies loses no data\n"
    } else {
        "\nassumed to hold data\n"
    });
    let timeout = |action| Span::millis(agent.timeout_ms(action).unwrap_or_default());
    let timeouts = ["start", "stop", "status"].map(|it| format!("{it} {}", timeout(it))).join(", ");
    let interval = Span::millis(agent.interval_ms());
    text.push_str(&format!("declared timeouts: {timeouts}; status interval {interval}\n"));
    if agent.observe == Observe::Everywhere {
        text.push_str("checked on every node that may run it\n");
    }
    if let Some(port) = agent.listens.as_ref().and_then(|listens| listens.default_port) {
        text.push_str(&format!("default port: {port}\n"));
    }
    if !agent.units.is_empty() {
        text.push_str(&format!("units that must be disabled: {}\n", agent.units.join(", ")));
    }
    text
}

/// The agent's description and parameters.
fn introduction(name: &str, agent: &MetaData, output: &Output) -> String {
    let mut text = format!("{}: {}\n", output.tone(Tone::Strong, name), agent.short_description);
    let about = agent.long_description.trim();
    if !about.is_empty() {
        text.push_str(&format!("\n{about}\n"));
    }
    text.push_str("\nparameters:\n");
    for parameter in &agent.parameters {
        let mut marks = Vec::new();
        if parameter.required {
            marks.push("required".to_owned());
        }
        if agent.primary.as_ref() == Some(&parameter.name) {
            marks.push("primary".to_owned());
        }
        if parameter.kind != Kind::String {
            marks.push(parameter.kind.word().to_owned());
        }
        if let Some(kind) = parameter.claim {
            marks.push(format!("exclusive {kind}"));
        } else if let Some(group) = &parameter.unique_group {
            marks.push(format!("unique within `{group}`"));
        } else if parameter.unique {
            marks.push("unique".to_owned());
        }
        if !parameter.values.is_empty() {
            marks.push(format!("one of {}", parameter.values.join("|")));
        }
        if let Some(default) = &parameter.default {
            marks.push(format!("default {default}"));
        }
        if parameter.deprecated {
            marks.push("deprecated".to_owned());
        }
        let marks =
            if marks.is_empty() { String::new() } else { format!(" ({})", marks.join(", ")) };
        let about = parameter.description.split_whitespace().collect::<Vec<_>>().join(" ");
        text.push_str(&format!("  {}{marks}\n      {about}\n", parameter.name));
    }
    text
}

fn test(name: &str, params: &[String], json: bool, output: &mut Output) -> Result<Exit, Failure> {
    let mut parameters = BTreeMap::new();
    for param in params {
        let Some((key, value)) = param.split_once('=') else {
            return Err(Failure::usage(
                format!("expected NAME=VALUE, found {param}"),
                format!("`crm agents info {name}` shows the parameters"),
            ));
        };
        parameters.insert(key.to_owned(), value.to_owned());
    }
    let own = OwnDirectory::new()?;
    let agent = under_test(name, &own)?;
    let state_dir = own.0.join("state");
    std::fs::create_dir(&state_dir)?;
    let report = conform(&agent, &Options { parameters, state_dir, timeout: ACTION_TIME });
    drop(own);
    if json {
        output.json(&report)?;
    } else {
        output.text(&report.to_string())?;
    }
    Ok(if report.passed() { Exit::Done } else { Exit::Failed })
}

/// `name` is the name of an installed agent, or the path of a program.
fn under_test(name: &str, own: &OwnDirectory) -> Result<Agent, Failure> {
    if name.contains('/') {
        return Ok(Agent::Executable(std::path::absolute(name)?));
    }
    let agent = agent_catalog::parse_name(name).map_err(|reason| Failure::usage(reason, ""))?;
    Ok(match (agent.class, agent_catalog::added_program(&agent.name)) {
        (AgentClass::Ocf { provider }, _) => {
            Agent::Ocf { root: agent_catalog::ocf_root().into(), provider, name: agent.name }
        }
        (_, Some(program)) => Agent::Executable(program),
        _ => Agent::Builtin { program: crate::multicall::agent_link(&own.0)?, name: agent.name },
    })
}

/// A new, private directory that is removed on drop.
struct OwnDirectory(PathBuf);

impl OwnDirectory {
    /// `mkdtemp` picks a random name, and never reuses an existing directory.
    fn new() -> std::io::Result<OwnDirectory> {
        let template = std::env::temp_dir().join("crm-agents-test-XXXXXX");
        Ok(OwnDirectory(nix::unistd::mkdtemp(&template)?))
    }
}

impl Drop for OwnDirectory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    /// Root runs the files that an agent leaves in the directory. A user who may write to the
    /// parent must not be able to create the directory in advance.
    #[test]
    fn test_directory_is_new_and_private() {
        let (one, other) = (OwnDirectory::new().expect("one"), OwnDirectory::new().expect("other"));
        let mode = std::fs::metadata(&one.0).expect("there").permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        assert_ne!(one.0, other.0);
    }
}
