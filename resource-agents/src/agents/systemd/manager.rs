//! Queries unit properties and runs jobs through systemd's Manager interface.

use std::cell::OnceCell;
use std::time::Duration;

use super::dbus_connection::{Bus, CallError};
use super::dbus_message::Value;
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Exit, Failure};

/// A connection to systemd.
pub(super) struct Manager {
    bus: Bus,
    deadline: Deadline,
    /// The connection that keeps the first inactive unit loaded, once that has been tried.
    unit_ref: OnceCell<Option<Bus>>,
}

/// The system bus may hang, and everything also works without it.
const REF_TIMEOUT: Duration = Duration::from_secs(2);

/// systemd forgets a disabled, inactive unit after each query, and parses it and its dependencies
/// again for the next. That does not happen while the returned connection is open.
fn keep_loaded(unit: &Unit, deadline: Deadline) -> Option<Bus> {
    let mut bus = Bus::connect_named(deadline)?;
    let _ = bus.call(&unit.path, UNIT_INTERFACE, "Ref", SYSTEMD, &[], deadline);
    Some(bus)
}

/// A deadline for waiting that leaves time for a final check and its report.
pub(super) fn wait_deadline(deadline: Deadline) -> Deadline {
    let left = deadline.remaining();
    Deadline::after(left.saturating_sub(FINAL_CHECK_TIME.max(left / 10)))
}

/// A unit under its canonical name, even if it was requested by an alias.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unit {
    pub(super) name: String,
    path: String,
}

impl Manager {
    pub(super) fn connect(deadline: Deadline) -> Result<Manager, Failure> {
        Ok(Manager { bus: Bus::connect(deadline)?, deadline, unit_ref: OnceCell::new() })
    }

    pub(super) fn is_lost(&self) -> bool {
        self.bus.is_lost
    }

    /// An array of structures, of the type-specific interface or else of `Unit`.
    pub(super) fn rows(&mut self, unit: &Unit, property: &str) -> Vec<Vec<Value>> {
        match self.own(unit, property).or_else(|| self.get(unit, UNIT_INTERFACE, property).ok()) {
            Some(Value::Rows(rows)) => rows,
            _ => Vec::new(),
        }
    }

    /// Resets the count for `StartLimitBurst=`. If that fails, the start says what is wrong.
    pub(super) fn reset_start_limit(&mut self, unit: &Unit) {
        let _ =
            self.bus.call(&unit.path, UNIT_INTERFACE, "ResetFailed", SYSTEMD, &[], self.deadline);
    }

    /// Loads a unit. This also succeeds for a missing unit, whose `LoadState` is `not-found`.
    pub(super) fn unit(&mut self, name: &str) -> Result<Unit, Failure> {
        let loaded =
            self.bus.call(MANAGER, MANAGER_INTERFACE, "LoadUnit", SYSTEMD, &[name], self.deadline);
        let path = match loaded.map_err(|refused| failure("cannot load", name, refused))?.first() {
            Some(Value::Text(path)) => path.clone(),
            _ => {
                return Err(Failure::generic(format!(
                    "systemd returned no object path for {name}"
                )));
            }
        };
        let mut unit = Unit { name: name.to_owned(), path };
        unit.name = self.text(&unit, "Id")?;
        if self.unit_ref.get().is_none() && self.text(&unit, "ActiveState")? == "inactive" {
            self.unit_ref.get_or_init(|| keep_loaded(&unit, self.deadline.at_most(REF_TIMEOUT)));
        }
        Ok(unit)
    }

    /// A string property of the `Unit` interface.
    pub(super) fn text(&mut self, unit: &Unit, property: &str) -> Result<String, Failure> {
        match self.get(unit, UNIT_INTERFACE, property) {
            Ok(Value::Text(text)) => Ok(text),
            Ok(_) => Err(Failure::generic(format!("systemd returned no value for `{property}`"))),
            Err(refused) => Err(failure("cannot ask for the state of", &unit.name, refused)),
        }
    }

    /// A numeric or boolean property of the `Unit` interface.
    pub(super) fn number(&mut self, unit: &Unit, property: &str) -> Result<u32, Failure> {
        match self.get(unit, UNIT_INTERFACE, property) {
            Ok(Value::Number(number)) => Ok(number),
            Ok(_) => Err(Failure::generic(format!("systemd returned no value for `{property}`"))),
            Err(refused) => Err(failure("cannot ask for the state of", &unit.name, refused)),
        }
    }

    /// A timestamp of the `Unit` interface, counted from the Unix epoch.
    pub(super) fn time(&mut self, unit: &Unit, property: &str) -> Option<Duration> {
        match self.get(unit, UNIT_INTERFACE, property) {
            Ok(Value::Long(micros @ 1..)) => Some(Duration::from_micros(micros)),
            _ => None,
        }
    }

    /// The units that these dependency properties list. Skips those that an older systemd lacks.
    pub(super) fn related(
        &mut self,
        unit: &Unit,
        properties: &[&str],
    ) -> Result<Vec<String>, Failure> {
        let mut names = Vec::new();
        for property in properties {
            match self.get(unit, UNIT_INTERFACE, property) {
                Ok(Value::Texts(texts)) => names.extend(texts),
                Ok(_) => {}
                Err(CallError::ErrorReply(error, _)) if error.ends_with("UnknownProperty") => {}
                Err(refused) => {
                    return Err(failure("cannot query the dependencies of", &unit.name, refused));
                }
            }
        }
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// A property of the unit's type-specific interface, such as `Service`.
    pub(super) fn own(&mut self, unit: &Unit, property: &str) -> Option<Value> {
        let (_, kind) = unit.name.rsplit_once('.')?;
        let (first, rest) = kind.split_at_checked(1)?;
        let interface = format!("{SYSTEMD}.{}{rest}", first.to_ascii_uppercase());
        self.get(unit, &interface, property).ok()
    }

    pub(super) fn type_text(&mut self, unit: &Unit, property: &str) -> String {
        match self.own(unit, property) {
            Some(Value::Text(text)) => text,
            _ => String::new(),
        }
    }

    /// The cgroup under which systemd puts all others, usually the root.
    pub(super) fn root_cgroup(&mut self) -> String {
        let arguments = [MANAGER_INTERFACE, "ControlGroup"];
        let answer = self.bus.call(MANAGER, PROPERTIES, "Get", SYSTEMD, &arguments, self.deadline);
        match answer.ok().and_then(|values| values.into_iter().next()) {
            Some(Value::Text(text)) => text,
            _ => String::new(),
        }
    }

    fn get(&mut self, unit: &Unit, interface: &str, property: &str) -> Result<Value, CallError> {
        let arguments = [interface, property];
        let answer =
            self.bus.call(&unit.path, PROPERTIES, "Get", SYSTEMD, &arguments, self.deadline)?;
        let silent = || Failure::generic(format!("systemd returned no value for `{property}`"));
        answer.into_iter().next().ok_or_else(|| CallError::Failed(silent()))
    }

    /// Whether a job is queued for the unit.
    pub(super) fn has_job(&mut self, unit: &Unit) -> Result<bool, Failure> {
        Ok(self.number(unit, "Job")? != 0)
    }

    /// Waits until none of the units has a job, such as a restart by another program. Returns false
    /// at the deadline.
    pub(super) fn settle(&mut self, units: &[Unit], until: Deadline) -> Result<bool, Failure> {
        let mut pause = Pause::new();
        for unit in units {
            while self.has_job(unit)? {
                if !pause.sleep(until) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Queues a job and waits for its result.
    pub(super) fn job(&mut self, verb: &str, unit: &Unit) -> Result<(), Failure> {
        self.job_in_mode(verb, unit, IN_ORDER, self.deadline)
    }

    pub(super) fn job_in_mode(
        &mut self,
        verb: &str,
        unit: &Unit,
        mode: &str,
        until: Deadline,
    ) -> Result<(), Failure> {
        let name = &unit.name;
        let arguments = [name.as_str(), mode];
        let answer =
            self.bus.call(MANAGER, MANAGER_INTERFACE, verb, SYSTEMD, &arguments, self.deadline);
        let answer = answer.map_err(|refused| failure("systemd refuses", name, refused))?;
        let Some(Value::Text(job)) = answer.first().cloned() else {
            return Err(Failure::generic(format!("systemd gave no job for `{verb}`")));
        };
        loop {
            let signal = self.bus.signal(until).map_err(|error| {
                Failure::generic(format!(
                    "systemd's job for {name} did not end: {error}; see `systemctl list-jobs`"
                ))
            })?;
            // The arguments are the job id, job path, unit and result.
            if signal.member != "JobRemoved" {
                continue;
            }
            let [_, Value::Text(ended), _, Value::Text(result)] = signal.arguments.as_slice()
            else {
                continue;
            };
            if *ended != job {
                continue;
            }
            return match result.as_str() {
                "done" | "skipped" => Ok(()),
                other => {
                    let why = self.result(unit);
                    // `StartUnit` becomes `start`.
                    let action = verb.trim_end_matches("Unit").to_lowercase();
                    Err(Failure::generic(format!(
                        "{name} did not {action}: systemd reports `{other}` ({why}); see \
                         `systemctl status {name}`"
                    )))
                }
            };
        }
    }

    /// The `Result` property, which says why a service ended.
    pub(super) fn result(&mut self, unit: &Unit) -> String {
        match self.type_text(unit, "Result") {
            text if text.is_empty() => "no result".to_owned(),
            text => text,
        }
    }
}

fn failure(what: &str, unit: &str, refused: CallError) -> Failure {
    match refused {
        CallError::Failed(failure) => failure,
        CallError::ErrorReply(name, words) => {
            let reason = format!("{what} {unit}: {words} ({name})");
            let exit = match name.rsplit('.').next() {
                Some("AccessDenied") => Exit::Permission,
                // For example, a template without an instance.
                Some("InvalidArgs") => Exit::Configured,
                _ => Exit::Generic,
            };
            Failure::new(exit, reason)
        }
    }
}

/// The modes of a job: it waits for the jobs of related units, or does not.
pub(super) const IN_ORDER: &str = "replace";
pub(super) const AT_ONCE: &str = "ignore-dependencies";

pub(super) const SYSTEMD: &str = "org.freedesktop.systemd1";
pub(super) const MANAGER: &str = "/org/freedesktop/systemd1";
pub(super) const MANAGER_INTERFACE: &str = "org.freedesktop.systemd1.Manager";
const FINAL_CHECK_TIME: Duration = Duration::from_millis(200);
const UNIT_INTERFACE: &str = "org.freedesktop.systemd1.Unit";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
