//! `oracle`: one instance of an Oracle database, identified by its SID.
//!
//! The exit code and output of `startup` and `shutdown` are never trusted. Only the instance's
//! background processes and the state that it reports count.

mod files_off_volume;
mod ipc;
mod processes;
mod sqlplus;
mod startup;

use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;

use self::processes::Processes;
use crate::agents::filesystem::check_on_mount;
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Action, Agent, Call, Failure, Outcome, Parameters, Watch};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::procfs;
use crate::supervised::environment;
use crate::supervised::stop::signal;
use crate::supervised::user::User;

pub(crate) struct Oracle;

impl Agent for Oracle {
    const NAME: &str = "oracle";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "An Oracle database instance".to_owned(),
            long_description: "Start opens the instance and stop shuts it down. Each is verified by the instance's \
             processes and the state that it reports."
                .to_owned(),
            primary: Some("sid".to_owned()),
            parameters: vec![
                Parameter::new("sid", Kind::String, "The instance").required().unique(),
                Parameter::new(
                    "environment_file",
                    Kind::String,
                    "A file of NAME=VALUE lines, including ORACLE_HOME, read for each action. It must \
                 exist, unless its path begins with `-`",
                )
                .default("/etc/sysconfig/oracle"),
                Parameter::new("home", Kind::Path, "ORACLE_HOME; by default from the environment file"),
                Parameter::new("user", Kind::String, "The owner of the instance").default("oracle"),
                Parameter::new("mount", Kind::Path, "A mount point that must be mounted for a start"),
                Parameter::new(
                    "end_backup",
                    Kind::Boolean,
                    "End backup mode at a start if the instance went down during a hot backup",
                )
                .default("true"),
            ],
            never_stateless: true,
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        sid(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        let sid = sid(&call.parameters)?;
        let user = User::find(call.parameters.required("user")?)?;
        if call.action == Action::Validate {
            return validate(call, sid, user);
        }
        // Stop and status do not need the environment file if nothing runs, and it may be unmounted
        // then.
        let home =
            home(&call.parameters, &environment(&call.parameters, &user).unwrap_or_default());
        let mut processes = Processes::of(&sid, &user, home.as_deref());
        let instance = Instance::new(&call.parameters, sid.clone(), user);
        if let Ok(instance) = &instance
            && processes.scan()?.is_empty()
        {
            processes.include_users_of(instance.segments_in_use(call.context.deadline.for_probe()));
        }
        let idle = processes.scan()?.is_empty();
        match (call.action, instance) {
            (Action::Start, instance) => instance?.start(call, &mut processes),
            (Action::Stop, Ok(instance)) => {
                if !idle || instance.answers(call) {
                    instance.end(call, &mut processes, true)?;
                }
                instance.clear_ipc(call);
                Ok(())
            }
            (Action::Stop, Err(_)) if idle => Ok(()),
            // A clean shutdown needs the instance's environment, so kill the instance instead.
            (Action::Stop, Err(failure)) => kill(call, &sid, &mut processes, &failure.reason),
            (_, instance) if idle && !instance.as_ref().is_ok_and(|it| it.answers(call)) => {
                Err(Failure::not_running(format!("no process of {sid} is here")))
            }
            (_, instance) => instance?.status(call, &processes),
        }
    }
}

fn validate(call: &Call, sid: String, user: User) -> Outcome {
    let file = call.checkable_file("environment_file");
    let environment = environment::from_file(file, Some(&user.credentials))?;
    let is_skipped = file != call.parameters.text("environment_file");
    match home(&call.parameters, &environment) {
        Some(home) if !call.can_check(home.join("bin/sqlplus")) => Ok(()),
        Some(home) => Instance { sid, user, home, environment }.sqlplus().map(|_| ()),
        None if is_skipped => Ok(()),
        None => Err(no_home()),
    }
}

fn no_home() -> Failure {
    Failure::configured("expected ORACLE_HOME in the environment file, or `home`, found neither")
}

/// The instance as configured.
struct Instance {
    sid: String,
    user: User,
    home: PathBuf,
    environment: Vec<(String, String)>,
}

fn environment(parameters: &Parameters, user: &User) -> Result<Vec<(String, String)>, Failure> {
    environment::from_file(parameters.text("environment_file"), Some(&user.credentials))
}

fn home(parameters: &Parameters, environment: &[(String, String)]) -> Option<PathBuf> {
    let from_file = environment.iter().rev().find(|(name, _)| name == "ORACLE_HOME");
    parameters.text("home").or(from_file.map(|(_, home)| home.as_str())).map(PathBuf::from)
}

fn sid(parameters: &Parameters) -> Result<String, Failure> {
    let sid = parameters.required("sid")?;
    let fits = |c: char| c.is_ascii_alphanumeric() || "_$#".contains(c);
    if sid.len() > MAX_SID_LENGTH || !sid.chars().all(fits) {
        return Err(Failure::configured(format!(
            "`sid` must be 1 to {MAX_SID_LENGTH} letters and digits, found {sid:?}"
        )));
    }
    Ok(sid.to_owned())
}

impl Instance {
    /// Reads the environment file, which must exist, for this action only.
    fn new(parameters: &Parameters, sid: String, user: User) -> Result<Instance, Failure> {
        let environment = environment(parameters, &user)?;
        let home = home(parameters, &environment).ok_or_else(no_home)?;
        Ok(Instance { sid, user, home, environment })
    }

    fn status(&self, call: &Call, processes: &Processes) -> Outcome {
        watch(call, processes);
        match self.probe(call.context.deadline) {
            Ok(state) if state == OPEN => {
                call.channel.attribute("state", "open");
                if let Some(mount) = call.parameters.text("mount")
                    && let Some(found) =
                        self.files_off_volume(Path::new(mount), call.context.deadline)
                {
                    call.channel.attribute("degraded", found);
                }
                Ok(())
            }
            Ok(state) => {
                call.channel.attribute("state", state.to_lowercase());
                Err(Failure::generic(format!("expected {} to be {OPEN}, found {state}", self.sid)))
            }
            Err(found) => Err(Failure::generic(format!(
                "processes of {} are here and it does not answer: {found}",
                self.sid
            ))),
        }
    }

    fn start(&self, call: &Call, processes: &mut Processes) -> Outcome {
        if let Some(mount) = call.parameters.text("mount") {
            check_on_mount(Path::new(mount), Path::new(mount))?;
        }
        let deadline = call.context.deadline;
        if !processes.scan()?.is_empty() {
            if self.probe(deadline).is_ok_and(|state| state == OPEN) {
                watch(call, processes);
                return Ok(());
            }
            call.channel.progress(format!("{} is half started; shutting it down first", self.sid));
            self.end(call, processes, false)?;
        }
        let output = self.startup(call)?;
        let mut found = "nothing".to_owned();
        let mut pause = Pause::slow();
        loop {
            match self.probe(deadline) {
                Ok(state) if state == OPEN => {
                    watch(call, processes);
                    return Ok(());
                }
                Ok(state) => found = state,
                // Keep the earlier result if this probe was cut short by the deadline.
                Err(words) if !deadline.passed() => found = words,
                Err(_) => {}
            }
            // With no process left, there is nothing to wait for.
            if processes.scan()?.is_empty() || !pause.sleep(deadline) {
                return Err(Failure::generic(format!(
                    "expected {} to be {OPEN} after `startup`, found {found}; sqlplus said: {output}",
                    self.sid
                )));
            }
        }
    }

    /// Tries `shutdown immediate` (if `graceful`), `shutdown abort` and SIGKILL, until no process
    /// is left.
    fn end(&self, call: &Call, processes: &mut Processes, graceful: bool) -> Outcome {
        let deadline = call.context.deadline;
        let share = |part: f64| deadline.at_most(deadline.remaining().mul_f64(part));
        if graceful {
            let until = share(0.6);
            let output = self.try_statement("shutdown immediate", until);
            if wait_until_gone(processes, until.at_most(EXIT_WAIT))? && !self.answers(call) {
                return Ok(());
            }
            call.channel.progress(format!("`shutdown immediate` did not stop it: {output}"));
        }
        let until = share(0.5);
        let output = self.try_statement("shutdown abort", until);
        if wait_until_gone(processes, until.at_most(EXIT_WAIT))? && !self.answers(call) {
            return Ok(());
        }
        kill(call, &self.sid, processes, &format!("`shutdown abort` did not stop it: {output}"))?;
        if self.answers(call) {
            return Err(Failure::generic(format!(
                "{} still answers after `shutdown abort`, but its processes cannot be found; stop it by hand",
                self.sid
            )));
        }
        Ok(())
    }

    /// An instance that reports a state runs, even if none of its processes was recognised.
    fn answers(&self, call: &Call) -> bool {
        self.probe(call.context.deadline.for_probe()).is_ok()
    }

    /// Runs a shutdown statement and returns its output or error. A failure leads to the kill.
    fn try_statement(&self, statement: &str, until: Deadline) -> String {
        self.ask(statement, until).unwrap_or_else(|failure| failure.reason)
    }
}

fn watch(call: &Call, processes: &Processes) {
    if let Some(monitor) = processes.monitor() {
        call.channel.watch(Watch::Process(monitor));
    }
}

/// The last resort: a crash, from which Oracle recovers at the next start.
fn kill(call: &Call, sid: &str, processes: &mut Processes, why: &str) -> Outcome {
    let left = processes.scan()?;
    call.channel.progress(format!("killing {}; {why}", procfs::describe_all(&left)));
    signal(&left, Signal::SIGKILL);
    if wait_until_gone(processes, call.context.deadline)? {
        return Ok(());
    }
    Err(Failure::generic(format!(
        "expected no process of {sid} after its shutdown, found {}",
        procfs::describe_all(&processes.scan()?)
    )))
}

fn wait_until_gone(processes: &mut Processes, deadline: Deadline) -> Result<bool, Failure> {
    let mut pause = Pause::new();
    loop {
        if processes.scan()?.is_empty() {
            return Ok(true);
        }
        if !pause.sleep(deadline) {
            return Ok(false);
        }
    }
}

const OPEN: &str = "OPEN";
const MAX_SID_LENGTH: usize = 30;
/// Once `sqlplus` has returned, the processes exit promptly or not at all.
const EXIT_WAIT: std::time::Duration = std::time::Duration::from_secs(5);
