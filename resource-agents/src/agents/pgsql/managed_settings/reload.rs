//! Applies `settings` and `hba` to a running server. A change is taken back if a login that worked before it fails.

use nix::sys::signal::Signal;

use super::hba_file::HbaFile;
use super::history::{History, Refusal};
use super::settings_file::SettingsFile;
use super::validation::Validation;
use super::{Settings, differences, fingerprint, take_from};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::queries::client::{APPLICATION, Answer};
use crate::agents::pgsql::queries::session::{self, Session};
use crate::agents::pgsql::replication::peers;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::launch::Launch;
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure, Outcome};
use crate::supervised::stop;

const LOAD_TIME: &str = "SELECT extract(epoch FROM pg_conf_load_time())";
const RELOAD_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Whether the files hold what the service asks for, and the server is known to work with it.
pub(crate) fn is_applied(call: &Call, instance: &Instance) -> bool {
    let (Ok(launch), roles) = (Launch::of(instance), &call.context.roles) else { return true };
    SettingsFile::of(instance, &launch).read() == roles.settings
        && History::load(instance).verified == roles.settings
        && HbaFile::of(instance, &launch).wanted(roles.hba.as_deref()).is_none()
}

/// Returns why parts of the change are not in force.
pub(crate) fn apply(session: &Session<'_>) -> Vec<String> {
    let instance = session.instance;
    let launch = match Launch::of(instance) {
        Ok(launch) => launch,
        Err(failure) => return vec![failure.reason],
    };
    let mut reload =
        Reload { session, launch: &launch, history: History::load(instance), faults: Vec::new() };
    // Rules for TLS need `ssl`, so the settings come first.
    let outcomes = [
        reload.undo_unfinished_trial(),
        reload.settings(),
        reload.hba(),
        reload.history.store(instance),
    ];
    reload.faults.extend(outcomes.into_iter().filter_map(|outcome| Some(outcome.err()?.reason)));
    reload.faults.dedup();
    reload.faults
}

/// Identifies what a trial of the settings depends on.
pub(super) fn settings_inputs(call: &Call, hba: &HbaFile<'_>) -> u64 {
    fingerprint((&call.context.roles.settings, hba.read()))
}

struct Reload<'a> {
    session: &'a Session<'a>,
    launch: &'a Launch<'a>,
    history: History,
    faults: Vec<String>,
}

/// The state of the server before a change.
struct Baseline {
    load_time: String,
    can_replicate: bool,
}

impl Reload<'_> {
    fn undo_unfinished_trial(&self) -> Outcome {
        if HbaFile::of(self.session.instance, self.launch).undo_trial()? {
            self.signal();
        }
        Ok(())
    }

    fn settings(&mut self) -> Outcome {
        let Session { call, instance, deadline, .. } = *self.session;
        let (file, wanted) =
            (SettingsFile::of(instance, self.launch), &call.context.roles.settings);
        let inputs = settings_inputs(call, &HbaFile::of(instance, self.launch));
        let history = &mut self.history;
        history.refused_settings.take_if(|refusal| refusal.inputs != inputs);
        history.failed_start.take_if(|failed| !failed.concerns(wanted));
        let validation = Validation { instance, launch: self.launch, deadline };
        let (mut target, invalid) = validation.accept(wanted, &history.verified)?;
        self.faults.extend(invalid);
        if let Some(refusal) = &history.refused_settings {
            self.faults.push(refusal.why.clone());
            target.clone_from(&history.verified);
        }
        if let Some(failed) = &history.failed_start {
            self.faults.push(failed.why.clone());
            failed
                .changes
                .iter()
                .for_each(|(name, _)| take_from(&history.started, name, &mut target));
        }
        if target == history.verified && target == file.read() {
            return Ok(());
        }
        self.try_settings(&file, target, inputs)
    }

    fn try_settings(&mut self, file: &SettingsFile<'_>, target: Settings, inputs: u64) -> Outcome {
        // A start, or a trial that was interrupted, has left settings under which no login may work.
        if file.read() != self.history.verified
            && matches!(self.session.answer(&[LOAD_TIME]), Answer::Refuses(_))
        {
            file.write(&self.history.verified)?;
            self.signal();
        }
        let baseline = self.baseline()?;
        file.write(&target)?;
        let Some(why) = self.reload(&baseline)? else {
            self.history.verified = target;
            return Ok(());
        };
        file.write(&self.history.verified)?;
        self.signal();
        let names: Vec<&str> =
            differences(&target, &self.history.verified).map(String::as_str).collect();
        let why = format!("the change of {} was taken back, because {why}", names.join(", "));
        self.faults.push(why.clone());
        self.history.refused_settings = Some(Refusal { inputs, why });
        Ok(())
    }

    fn hba(&mut self) -> Outcome {
        let Session { call, instance, .. } = *self.session;
        let file = HbaFile::of(instance, self.launch);
        let Some(content) = file.wanted(call.context.roles.hba.as_deref()) else {
            self.history.refused_hba = None;
            return Ok(());
        };
        let ssl = Launch::of(instance)?.config.get("ssl").map(str::to_owned);
        let inputs = fingerprint((&content, &self.history.verified, ssl));
        self.history.refused_hba.take_if(|refusal| refusal.inputs != inputs);
        if self.history.refused_hba.is_none() {
            let baseline = self.baseline()?;
            let tried =
                file.begin_trial(&content).and_then(|()| match self.invalid_rule(&content)? {
                    Some(why) => Ok(Some(why)),
                    None => self.reload(&baseline),
                });
            if matches!(tried, Ok(None)) {
                return file.end_trial();
            }
            self.undo_unfinished_trial()?;
            let why =
                tried?.map(|why| format!("hba: the former rules stay in force, because {why}"));
            self.history.refused_hba = why.map(|why| Refusal { inputs, why });
        }
        self.faults.extend(self.history.refused_hba.as_ref().map(|refusal| refusal.why.clone()));
        Ok(())
    }

    /// The view shows the file on the disk, which the server has not loaded yet.
    fn invalid_rule(&self, content: &[u8]) -> Result<Option<String>, Failure> {
        let row = self.session.ask(&[
            "SELECT line_number, coalesce(error, 'it is invalid') FROM pg_hba_file_rules \
             WHERE error IS NOT NULL OR type IS NULL LIMIT 1",
        ])?;
        let Some((number, error)) = row.split_once('|') else { return Ok(None) };
        let number = number.parse::<usize>().unwrap_or(1).saturating_sub(1);
        let rule =
            String::from_utf8_lossy(content).lines().nth(number).unwrap_or_default().to_owned();
        // The message may quote a part of the rule.
        let has_secret = rule.contains("passwd") || rule.contains("secret");
        let error = error
            .split(|letter| has_secret && matches!(letter, '"' | ':'))
            .next()
            .unwrap_or_default();
        Ok(Some(format!("rule {number} is invalid: {}", error.trim())))
    }

    fn baseline(&self) -> Result<Baseline, Failure> {
        Ok(Baseline {
            load_time: self.session.ask(&[LOAD_TIME])?,
            can_replicate: self.log_in_as_standby(self.time_for_login()).is_ok(),
        })
    }

    /// Reloads the files. Returns which login fails with them.
    ///
    /// # Errors
    /// The result is not known.
    fn reload(&self, baseline: &Baseline) -> Result<Option<String>, Failure> {
        self.signal();
        let (mut pause, until) = (Pause::slow(), self.session.deadline.at_most(RELOAD_TIMEOUT));
        loop {
            let load_time = match self.session.answer(&[LOAD_TIME]) {
                // The message is in the server's language, but the exhausted connections of a busy server are rare.
                Answer::Refuses(text) if !text.contains("too many clients") => {
                    return Ok(Some(format!("the agent could not log in: {text}")));
                }
                answer => session::rows(answer)?,
            };
            if load_time != baseline.load_time {
                break;
            }
            if !pause.sleep(until) {
                return Err(Failure::generic("the server does not reload its configuration files"));
            }
        }
        if !baseline.can_replicate {
            return Ok(None);
        }
        let until = self.time_for_login();
        match self.log_in_as_standby(until) {
            Ok(()) => Ok(None),
            Err(failure) if until.passed() => Err(failure),
            Err(failure) => Ok(Some(format!("a standby could not log in: {}", failure.reason))),
        }
    }

    /// Connects to this node's own address, in the way that another node would.
    fn log_in_as_standby(&self, deadline: Deadline) -> Outcome {
        let Session { call, instance, .. } = *self.session;
        Upstream::new(instance, peers::find(instance, &call.context.node)?, APPLICATION, deadline)
            .log_in()
    }

    /// A firewall may drop that connection, which must leave time for the change itself.
    fn time_for_login(&self) -> Deadline {
        self.session.deadline.at_most(self.session.deadline.remaining() / 2)
    }

    fn signal(&self) {
        stop::signal(&[self.session.pid], Signal::SIGHUP);
    }
}
