//! The shell command of a health check.
//!
//! A check runs far more often than an agent. The command therefore gets no cgroup, and all runs
//! share one entry in the journal. The session and the token identify its processes.

use crate::agent_program::AGENT_NAME;
use crate::executor::cleanup::process_tree::{KILL_TIMEOUT, ProcessTree};
use crate::executor::launch::concurrency_limit;
use crate::executor::output::redact::read_secret_files;
use crate::executor::{
    CallContext, CallKind, ExitReason, JournalEntry, Launch, Redactor, cancellation,
    clean_environment, last_line,
};
use crm_agents::health_checks::as_user::{NOT_EXECUTABLE, SUBCOMMAND};
use crm_agents::health_checks::http::is_local_shortage;
use crm_core::data::checks::{CheckFailure, CheckOrder, CheckSubject, Health};
use crm_core::data::operation::Action;
use crm_core::types::time::Span;
use nix::sys::signal::killpg;
use nix::unistd::Pid;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;
use tokio::sync::oneshot;

/// The shell's exit code for a command that does not exist.
const NOT_FOUND: i32 = 127;
/// How much of the command's last line is reported.
const OUTPUT_CHARS_MAX: usize = 200;

pub(crate) struct CheckCommand<'a> {
    context: &'a CallContext,
    launch: Launch,
    timeout: Span,
    command: String,
    is_running: bool,
    is_named: bool,
    has_passed: bool,
    /// An earlier run that hangs in the kernel. No other is started while it lasts.
    unkillable: Option<ProcessTree>,
}

impl<'a> CheckCommand<'a> {
    pub(crate) fn new(
        context: &'a CallContext,
        order: &CheckOrder,
        command: &str,
        user: Option<&str>,
    ) -> CheckCommand<'a> {
        let token = format!("{}.check{}", context.run, order.run.0);
        let mut environment = clean_environment(&token);
        let mut set = |name: &str, value: &str| environment.insert(name.into(), value.into());
        set("CRM_NODE", &context.paths.node);
        match &order.subject {
            CheckSubject::Named(id) => set("CRM_CHECK", id.as_str()),
            CheckSubject::Service(id) => set("CRM_GROUP", id.as_str()),
            CheckSubject::Resource { group, resource } => {
                set("CRM_GROUP", group.as_str());
                set("CRM_RESOURCE", resource.as_str())
            }
        };
        let (program, own_name, arguments) = match user {
            Some(user) => {
                let program = context.paths.agent_program.clone();
                (program, Some(AGENT_NAME), vec![SUBCOMMAND, user, command])
            }
            None => match plain_words(command) {
                Some((program, arguments)) => (program.into(), None, arguments),
                None => ("/bin/sh".into(), None, vec!["-c", command]),
            },
        };
        // A full run directory is no reason not to check.
        let entry = JournalEntry {
            token: token.clone(),
            cgroup: None,
            leader: None,
            what: CallKind::Check,
        };
        let _ = context.journal.begin(&entry);
        let launch = Launch {
            program,
            own_name,
            arguments: arguments.into_iter().map(str::to_owned).collect(),
            environment,
            input: None,
            token,
            cgroup: None,
            priority: None,
        };
        CheckCommand {
            context,
            launch,
            timeout: order.check.timeout,
            command: command.to_owned(),
            is_running: false,
            is_named: matches!(order.subject, CheckSubject::Named(_)),
            has_passed: false,
            unkillable: None,
        }
    }

    /// Runs the command once. `None` if the check was stopped meanwhile.
    pub(crate) async fn run(&mut self, stopped: &mut oneshot::Receiver<()>) -> Option<Health> {
        if let Some(tree) = &self.unkillable
            && !tree.is_empty().await
        {
            return Some(Health::Failing(CheckFailure::TimedOut { after: self.timeout }));
        }
        self.unkillable = None;
        let context = self.context;
        let slot = tokio::select! {
            biased;
            () = cancellation(stopped) => return None,
            slot = context.slots.wait(Action::Status) => slot,
        };
        self.is_running = true;
        // Boxed, so that a check holds no buffers between its runs.
        let run = Box::pin(self.run_now(stopped));
        let result = slot.during(concurrency_limit::busy_for(Action::Status), run).await;
        self.is_running = false;
        self.has_passed |= result.as_ref().is_some_and(Health::is_passing);
        result
    }

    /// A misspelt or missing script proves nothing about a service, and must not take the service
    /// down. But if a named check has passed before, this node has lost something, such as the
    /// script's disk. Such a failure restarts nothing, and lets groups leave the node.
    fn fails_if_missing(&self) -> bool {
        self.is_named && self.has_passed
    }

    async fn run_now(&mut self, stopped: &mut oneshot::Receiver<()>) -> Option<Health> {
        let unknown = |reason: String| Some(Health::Unknown { reason });
        let mut running = match self.launch.clone().start(&self.context.awaited) {
            Ok(running) => running,
            Err(error) => return unknown(format!("no process can be started: {error}")),
        };
        let timeout = Duration::from_micros(self.timeout.as_micros());
        let ended = running.wait(timeout, cancellation(stopped)).await;
        let is_stuck = ended.as_ref().is_ok_and(|ended| ended.left.is_some());
        let tree = &running.tree;
        // A search of /proc after every run would cost more than the command, and grows with the
        // number of services.
        let has_leftovers = killpg(Pid::from_raw(tree.leader), None).is_ok();
        if is_stuck || (has_leftovers && tree.end(KILL_TIMEOUT).await.is_err()) {
            self.unkillable = Some(tree.clone());
        }
        let status = match ended.map(|ended| ended.end) {
            Ok(ExitReason::Exited(status)) => status,
            Ok(ExitReason::Cancelled) => return None,
            Ok(ExitReason::TimedOut) => {
                return Some(Health::Failing(CheckFailure::TimedOut { after: self.timeout }));
            }
            Ok(ExitReason::NotExecuted(number)) => {
                let error = std::io::Error::from_raw_os_error(number);
                let output =
                    format!("{} cannot be executed: {error}", self.launch.program.display());
                if !self.fails_if_missing() || is_local_shortage(&error) {
                    return unknown(output);
                }
                let code = if number == nix::libc::ENOENT { NOT_FOUND } else { NOT_EXECUTABLE };
                return Some(Health::Failing(CheckFailure::Exited { code, output }));
            }
            Err(error) => return unknown(format!("its exit status cannot be read: {error}")),
        };
        if status.success() {
            return Some(Health::Passing);
        }
        read_secret_files(&Default::default(), &self.context.masking).await;
        let output = &mut running.output;
        let text = output.fd3.reason.take().unwrap_or_else(|| output.tail.text());
        let raw_line = last_line(&text).unwrap_or_default();
        let redactor = Redactor::of_command(&self.command, &self.context.masking);
        let text = last_line(&redactor.redact(text, output.tail.dropped() > 0));
        let output: String = text.unwrap_or_default().chars().take(OUTPUT_CHARS_MAX).collect();
        Some(match status.code() {
            Some(code) if crate::executor::results::exit_status::is_shortage(code, &raw_line) => {
                Health::Unknown { reason: output }
            }
            Some(code @ (NOT_EXECUTABLE | NOT_FOUND)) if !self.fails_if_missing() => {
                Health::Unknown { reason: CheckFailure::Exited { code, output }.to_string() }
            }
            Some(code) => Health::Failing(CheckFailure::Exited { code, output }),
            None => {
                let signal = status.signal().unwrap_or_default();
                Health::Failing(CheckFailure::Signalled { signal })
            }
        })
    }
}

impl Drop for CheckCommand<'_> {
    fn drop(&mut self) {
        // When the daemon exits in the middle of a run, the entry stays for its successor.
        if !self.is_running && self.unkillable.is_none() {
            self.context.journal.end(&self.launch.token);
        }
    }
}

/// The program and its arguments, if a shell would do nothing but execute them. That saves one
/// `exec` for each run.
fn plain_words(command: &str) -> Option<(&str, Vec<&str>)> {
    let is_plain =
        command.bytes().all(|it| it.is_ascii_alphanumeric() || b" /._-+:,@=".contains(&it));
    let mut words = command.split_whitespace();
    let program = words.next().filter(|program| is_plain && program.starts_with('/'))?;
    Some((program, words.collect()))
}

#[cfg(test)]
mod tests {
    use super::plain_words;

    #[test]
    fn only_a_command_without_shell_syntax_is_executed_directly() {
        assert_eq!(plain_words("/bin/x  -a --b=1"), Some(("/bin/x", vec!["-a", "--b=1"])));
        for command in
            ["true", "A=1 /bin/x", "/bin/x $A", "/bin/x 'a b'", "/bin/x\n/bin/y", "/bin/x *"]
        {
            assert_eq!(plain_words(command), None, "{command}");
        }
    }
}
