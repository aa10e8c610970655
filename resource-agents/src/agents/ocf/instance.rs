//! Calls an OCF agent as an instance of a promotable clone, with the variables and tools that Pacemaker gives it.

use crm_collections::SortedMap;
use std::path::PathBuf;
use std::process::Command;

use crate::contract::{Call, Exit, Failure, Outcome};
use crate::ocf::clone::{clone_variables, link_tools, meta};
use crate::ocf::{OCF_ROOT, agent_path, environment, tools};
use crate::shared::child::{self, Finished};
use crate::shared::state_files;

/// A non-zero interval tells an agent that a `monitor` is not the initial probe.
const INTERVAL_MS: &str = "10000";

/// Pacemaker's `INFINITY`.
const SCORE_MAX: f64 = 1_000_000.0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Stopped,
    Replica,
    Promoted,
}

pub(super) struct Instance<'a> {
    call: &'a Call,
    pub(super) agent: &'a str,
    program: PathBuf,
    variables: SortedMap<String, String>,
    /// Holds the tools and their attributes.
    pub(super) directory: PathBuf,
    /// `OCF_RESOURCE_INSTANCE`.
    pub(super) name: String,
}

impl<'a> Instance<'a> {
    pub(super) fn new(call: &'a Call) -> Result<Instance<'a>, Failure> {
        let agent = call.parameters.required("agent")?;
        let root = std::env::var("OCF_ROOT").unwrap_or_else(|_| OCF_ROOT.to_owned());
        let wrong =
            || Failure::configured(format!("`agent`: expected ocf:PROVIDER:NAME, found {agent:?}"));
        let (provider, name) =
            agent.strip_prefix("ocf:").and_then(|rest| rest.split_once(':')).ok_or_else(wrong)?;
        let program = agent_path(&root, provider, name).ok_or_else(wrong)?;
        if !program.is_file() {
            return Err(Failure::installed(format!(
                "expected an executable at {}; install the agent",
                program.display()
            )));
        }
        let directory = state_files::path(&call.context, "ocf")
            .and_then(|directory| {
                link_tools(&directory, "/proc/self/exe".as_ref()).map(|()| directory)
            })
            .map_err(|error| Failure::system("cannot prepare the agent's tools", &error))?;
        let named = std::env::var("OCF_RESKEY_ocf_instance").ok().filter(|name| !name.is_empty());
        let instance = named.unwrap_or_else(|| call.context.instance.clone());
        // The agent inherits its parameters from this process.
        let variables = environment(&root, provider, name, &instance, 0, &SortedMap::new());
        Ok(Instance { call, agent, program, variables, directory, name: instance })
    }

    /// A file that exists from the first start in this boot until a successful stop.
    pub(super) fn started_file(&self) -> PathBuf {
        self.directory.join("started")
    }

    /// An attribute that the agent has set with Pacemaker's tools.
    pub(super) fn attribute(&self, name: &str) -> Option<String> {
        state_files::load(&tools::file(&self.directory, name)).ok().flatten()
    }

    /// The name of an attribute that agents derive from their instance, such as `ID_REPL_INFO`.
    pub(super) fn own_attribute(&self, suffix: &str) -> String {
        format!("{}_{suffix}", self.name.split(':').next().unwrap_or_default())
    }

    /// The value of the agent's last `crm_master`; 0 if that allows no promotion here.
    pub(super) fn score(&self) -> u64 {
        // `INFINITY` also parses as a number.
        let score = self.attribute(tools::SCORE).and_then(|score| score.trim().parse::<f64>().ok());
        score.map_or(0, |score| score.clamp(0.0, SCORE_MAX) as u64)
    }

    /// Interprets the result of `monitor`.
    pub(super) fn role_of(&self, finished: &Finished) -> Result<Role, Failure> {
        if matches!(finished.code, Some(190 | 191)) {
            self.call.channel.attribute("degraded", finished.summary());
        }
        match finished.code {
            Some(0 | 190) => Ok(Role::Replica),
            Some(7) => Ok(Role::Stopped),
            Some(8 | 191) => Ok(Role::Promoted),
            _ => Err(self.failure("monitor", finished)),
        }
    }

    pub(super) fn monitor(&self) -> Result<Finished, Failure> {
        let interval = if self.started_file().exists() { INTERVAL_MS } else { "0" };
        let level = std::env::var("OCF_RESKEY_ocf_check_level").ok().filter(|_| interval != "0");
        let level = level.map(|it| ("OCF_CHECK_LEVEL", it));
        self.run(self.command("monitor").env(meta("interval"), interval).envs(level))
    }

    /// Runs an action that must succeed.
    pub(super) fn act(&self, action: &str) -> Outcome {
        let finished = self.run(&mut self.command(action))?;
        if finished.succeeded() { Ok(()) } else { Err(self.failure(action, &finished)) }
    }

    /// Runs a role change with its `pre` and `post` notifications. Only a running instance is
    /// notified.
    pub(super) fn change(&self, action: &str) -> Outcome {
        self.step(action, &[action])
    }

    /// Like `change`, for a failed instance. Agents recover from a crash only if the notification
    /// announces a restart.
    pub(super) fn recover(&self, action: &str) -> Outcome {
        self.step(action, &["demote", "stop", "start", "promote"])
    }

    fn step(&self, action: &str, planned: &[&str]) -> Outcome {
        self.call.channel.progress(format!("{action} of {}", self.agent));
        if action != "start" {
            self.notify("pre", action, planned);
        }
        self.act(action)?;
        if action != "stop" {
            self.notify("post", action, planned);
        }
        Ok(())
    }

    pub(super) fn failure(&self, action: &str, finished: &Finished) -> Failure {
        let exit = finished.code.and_then(Exit::from_code);
        let exit = exit.filter(|exit| !matches!(exit, Exit::Ok | Exit::NotRunning));
        Failure::new(
            exit.unwrap_or(Exit::Generic),
            format!("{action} of {}: {}", self.agent, finished.summary()),
        )
    }

    /// Notifies a running replica of another node's action. This is how agents learn whom to follow,
    /// so a failure counts.
    pub(super) fn announce(&self, when: &str, action: &str, node: &str) -> Outcome {
        let mut command = self.notification(when, action);
        self.list(&mut command, &[action], &[node]);
        let finished = self.run(&mut command)?;
        match finished.succeeded() || finished.code == Some(Exit::Unimplemented.code()) {
            true => Ok(()),
            false => Err(self.failure("notify", &finished)),
        }
    }

    /// Sends a notification about this node. OCF ignores its result.
    pub(super) fn notify(&self, when: &str, action: &str, planned: &[&str]) {
        let mut command = self.notification(when, action);
        self.list(&mut command, planned, &[&tools::host()]);
        let _ = self.run(&mut command);
    }

    fn notification(&self, when: &str, action: &str) -> Command {
        let mut command = self.command("notify");
        command.env(meta("notify_type"), when).env(meta("notify_operation"), action);
        if action != "start" {
            let host = tools::host();
            let role =
                if action == "demote" { ["master", "promoted"] } else { ["slave", "unpromoted"] };
            self.list(&mut command, &role, &[&host]);
            let active: Vec<&str> =
                self.call.context.other_primary().into_iter().chain([host.as_str()]).collect();
            self.list(&mut command, &["active"], &active);
        }
        command
    }

    /// Sets Pacemaker's lists of the instances that have a role or undergo an action.
    fn list(&self, command: &mut Command, lists: &[&str], nodes: &[&str]) {
        let instances = vec![self.name.as_str(); nodes.len()].join(" ");
        for list in lists {
            command.env(meta(&format!("notify_{list}_uname")), nodes.join(" "));
            command.env(meta(&format!("notify_{list}_resource")), &instances);
        }
    }

    fn command(&self, action: &str) -> Command {
        let path =
            std::env::var("PATH").unwrap_or_else(|_| "/usr/sbin:/usr/bin:/sbin:/bin".to_owned());
        let mut command = Command::new(&self.program);
        command
            .arg(action)
            .envs(&self.variables)
            .envs(clone_variables(&self.directory, &path))
            .env(meta("name"), action)
            .env(meta("on_node"), tools::host())
            .env(meta("timeout"), self.call.context.deadline.remaining().as_millis().to_string());
        if let count @ 1.. = self.call.context.roles.links().count() {
            // The agents' library calls `crm_mon` through `$SHELL`, with bash's syntax.
            command.env(meta("clone_max"), count.to_string()).env("SHELL", "/bin/bash");
        }
        if let Some(primary) = self.call.context.other_primary() {
            self.list(&mut command, &["active", "master", "promoted"], &[primary]);
            command.env(tools::PRIMARY, primary);
        }
        command
    }

    fn run(&self, command: &mut Command) -> Result<Finished, Failure> {
        child::run(command, self.call.context.deadline)
            .map_err(|error| Failure::system(format!("cannot run {}", self.agent), &error))
    }
}
