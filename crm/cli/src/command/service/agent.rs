//! Calls the service's agent on this node, with the rights of the operator.

use super::target::Subject;
use crate::agent_catalog::{added_program, describe};
use crate::output::Failure;
use crm_core::data::operation::RoleOrder;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Whether the agent's meta-data list this optional action.
pub(super) fn supports(subject: &Subject, action: &str) -> bool {
    let agent = &subject.service.agent;
    let meta = agent.built_in_replacement().map_or_else(|| describe(agent), crm_agents::meta_data);
    meta.is_some_and(|meta| meta.action(action).is_some())
}

/// Returns the agent's output.
pub(super) fn ask(subject: &Subject, action: &str) -> Result<String, Failure> {
    call(subject, action, Stdio::piped(), Duration::from_secs(60))
}

/// Lets the agent print by itself. It may have to recover a large database first.
pub(super) fn stream(subject: &Subject, action: &str) -> Result<(), Failure> {
    call(subject, action, Stdio::inherit(), Duration::from_secs(24 * 3600)).map(|_| ())
}

fn call(subject: &Subject, action: &str, out: Stdio, limit: Duration) -> Result<String, Failure> {
    let Subject { service, cluster, own, .. } = subject;
    if !supports(subject, action) {
        return Err(Failure::refused(
            format!("the agent {} on this node has no action `{action}`", service.agent),
            "an agent must list the action in its meta-data",
        ));
    }
    if !nix::unistd::geteuid().is_root() {
        return Err(Failure::refused("only root may read the files of the database", "use sudo"));
    }
    let failed =
        |error| Failure::failed(format!("cannot call the agent {}: {error}", service.agent));
    let name = service.agent.built_in_replacement().unwrap_or(&service.agent.name);
    let mut command = match added_program(name) {
        Some(program) => Command::new(program),
        None => {
            let mut command = Command::new(std::env::current_exe().map_err(failed)?);
            command.arg0("crm-agent").arg(name);
            command
        }
    };
    command.arg(action).stdout(out);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    for (name, value) in &service.params {
        command.env(format!("OCF_RESKEY_{name}"), value);
        command.env(format!("CRM_{}", name.to_ascii_uppercase().replace('-', "_")), value);
    }
    let (peers, settings) = (cluster.peers_of(service), service.settings.clone());
    command.envs(RoleOrder { peers, settings, ..RoleOrder::default() }.variables());
    command.env("CRM_NODE", own.as_str()).env("CRM_TIMEOUT_MS", limit.as_millis().to_string());
    let ended = command.output().map_err(failed)?;
    match ended.status.success() {
        true => Ok(String::from_utf8_lossy(&ended.stdout).into_owned()),
        false => Err(Failure::failed(String::from_utf8_lossy(&ended.stderr).trim())),
    }
}
