//! One thread for each recipient, so that a recipient that does not answer delays no other.

use crate::conditions::QUORUM;
use crate::deliver::reach;
use crate::marks::Mark;
use crate::truth::{self, Truth, Verdict};
use crate::{Alert, State, deliver, delivery_test, redelivery};
use crm_api::{Request, alert_note};
use crm_collections::SortedMap;
use crm_config::{AlertSpec, HookFormat};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

/// The most alerts that may wait for one recipient. Further ones are left to the redelivery.
const WAITING_MAX: usize = 100;
/// The pauses before this node's own retries. They must end before the redelivery begins.
const PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];
const RETRIES_END: Duration = Duration::from_secs(10);
/// A recipient that answers later was not reachable at first.
const PROMPT: Duration = Duration::from_millis(900);
/// A node whose network has returned hears the others within this time.
const HEARS_WITHIN: Duration = Duration::from_secs(5);
/// An attempt that has waited for longer may fall into another node's turn.
const EXTRA_WAITS_MAX: Duration = Duration::from_secs(10);

/// Writes a note into the history.
pub(crate) type Note = Arc<dyn Fn(Request) + Send + Sync>;
/// The service renews it at each check.
pub(crate) type SharedTruth = Arc<RwLock<Truth>>;

pub(crate) struct Queue {
    pub(crate) spec: AlertSpec,
    recipient: Arc<Recipient>,
    jobs: Sender<Job>,
}

struct Recipient {
    spec: AlertSpec,
    /// For the history, without secrets.
    name: String,
    note: Note,
    truth: SharedTruth,
    /// New alerts that wait.
    waiting: AtomicUsize,
    /// Likewise for single attempts.
    extra: AtomicUsize,
}

/// The alerts that were outdated before their turn, by their keys. Their resolutions follow.
type Missed = SortedMap<String, Alert>;

enum Job {
    /// An alert to deliver, and its file in the spool.
    Deliver(Alert, Option<PathBuf>),
    /// Both results are noted. With the file for a command's output.
    Test(Alert, PathBuf),
    /// One attempt, whose failure is not reported. `settles` is its id as an undelivered alert.
    Attempt { alert: Alert, settles: Option<String>, queued: Instant },
}

impl Queue {
    /// `number` counts the recipients from 1. The thread ends after the queue is dropped, once the
    /// waiting alerts are tried.
    pub(crate) fn start(
        spec: AlertSpec,
        number: usize,
        note: Note,
        truth: SharedTruth,
    ) -> std::io::Result<Queue> {
        let (jobs, next) = channel();
        let name = redelivery::name(&spec, number);
        let (waiting, extra) = Default::default();
        let recipient =
            Arc::new(Recipient { spec: spec.clone(), name, note, truth, waiting, extra });
        let (theirs, mut missed) = (recipient.clone(), Missed::new());
        let work = move || next.into_iter().for_each(|job| theirs.work(job, &mut missed));
        std::thread::Builder::new().name("recipient".to_owned()).spawn(work)?;
        Ok(Queue { spec, recipient, jobs })
    }

    pub(crate) fn is_busy(&self) -> bool {
        let Recipient { waiting, extra, .. } = &*self.recipient;
        waiting.load(Ordering::Relaxed) + extra.load(Ordering::Relaxed) > 0
    }

    pub(crate) fn put(&self, alert: &Alert, file: Option<PathBuf>) {
        if self.recipient.waiting.load(Ordering::Relaxed) >= WAITING_MAX {
            let _ = file.map(std::fs::remove_file);
            return self
                .recipient
                .note_failure(alert, format!("{WAITING_MAX} alerts wait already"));
        }
        self.recipient.waiting.fetch_add(1, Ordering::Relaxed);
        // The thread lives as long as the queue.
        let _ = self.jobs.send(Job::Deliver(alert.clone(), file));
    }

    pub(crate) fn test(&self, alert: &Alert, output: PathBuf) {
        let _ = self.jobs.send(Job::Test(alert.clone(), output));
    }

    /// Sends an open alert again, to a recipient that expects that.
    pub(crate) fn repeat(&self, alert: &Alert) {
        if self.spec.hook.format == HookFormat::Alertmanager && alert.is_for(&self.spec) {
            self.attempt(alert.clone(), None);
        }
    }

    /// Tries an alert that is noted as undelivered.
    pub(crate) fn redeliver(&self, id: String, alert: Alert) {
        self.attempt(alert, Some(id));
    }

    fn attempt(&self, alert: Alert, settles: Option<String>) {
        if self.recipient.extra.load(Ordering::Relaxed) < WAITING_MAX {
            self.recipient.extra.fetch_add(1, Ordering::Relaxed);
            let _ = self.jobs.send(Job::Attempt { alert, settles, queued: Instant::now() });
        }
    }
}

impl Recipient {
    fn work(&self, job: Job, missed: &mut Missed) {
        match job {
            Job::Deliver(alert, file) => {
                let alert = match missed.remove(&alert.key) {
                    Some(earlier) => truth::instead_of(&earlier, alert),
                    None => alert,
                };
                let result = self.attempt(&alert, true);
                let result = result.map_err(|reason| self.note_failure(&alert, reason));
                // From here on the history has it.
                let _ = file.map(std::fs::remove_file);
                match result {
                    Ok(false) if matches!(alert.state, State::Firing(_)) => {
                        missed.insert(alert.key.clone(), alert);
                    }
                    Ok(_) => {}
                    Err(()) => self.retry(&alert),
                }
                if self.waiting.fetch_sub(1, Ordering::Relaxed) == 1 {
                    missed.clear();
                }
            }
            Job::Test(alert, file) => match deliver(&self.spec, &alert) {
                Ok(()) => self.note_success(&alert),
                Err(failure) => {
                    let _ = delivery_test::keep_output(&file, &failure.output);
                    self.note_failure(&alert, failure.reason);
                }
            },
            Job::Attempt { alert, settles, queued } => {
                let is_due =
                    self.waiting.load(Ordering::Relaxed) == 0 && queued.elapsed() < EXTRA_WAITS_MAX;
                if is_due
                    && self.attempt(&alert, false) == Ok(true)
                    && let Some(id) = settles
                {
                    self.settle(id, &alert);
                }
                self.extra.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// Delivers what is true now. Returns false if that is nothing.
    fn attempt(&self, alert: &Alert, is_first: bool) -> Result<bool, String> {
        let truth = || self.truth.read().unwrap_or_else(PoisonError::into_inner);
        if alert.key == QUORUM && matches!(alert.state, State::Firing(_)) {
            // The way to the recipient and the way to the other nodes often return together.
            let began = Instant::now();
            reach(&self.spec)?;
            if !is_first || began.elapsed() > PROMPT {
                std::thread::sleep(HEARS_WITHIN);
            }
        }
        let verdict = truth().about(alert, &self.spec);
        match verdict {
            Verdict::True(present) => deliver(&self.spec, &present).map_err(|it| it.reason)?,
            Verdict::Unknown => return Err("it waits until it is known to be true".to_owned()),
            Verdict::Outdated => return Ok(false),
        }

        if truth().may_have_overtaken(alert) {
            let message = format!("{} has got `{}`", self.name, alert.subject());
            let text = alert_note(&message, &[Mark::Told(&alert.key).to_string()]);
            (self.note)(Request::Alerted { text, failed: false });
        }
        Ok(true)
    }

    fn retry(&self, alert: &Alert) {
        let began = Instant::now();
        for pause in PAUSES.into_iter().take_while(|it| began.elapsed() + *it <= RETRIES_END) {
            std::thread::sleep(pause);
            match self.attempt(alert, false) {
                Ok(true) => return self.note_success(alert),
                Ok(false) => return,
                Err(_) => {}
            }
        }
    }

    fn note_failure(&self, alert: &Alert, reason: String) {
        let (recipient, subject) = (self.name.clone(), alert.subject());
        eprintln!("crm alerts: {recipient} did not get `{subject}`: {reason}");
        let (id, alert) = (redelivery::id(&self.spec, alert), redelivery::packed(alert));
        (self.note)(Request::AlertUndelivered { id, recipient, subject, reason, alert });
    }

    fn note_success(&self, alert: &Alert) {
        self.settle(redelivery::id(&self.spec, alert), alert);
    }

    fn settle(&self, id: String, alert: &Alert) {
        let message = format!("{} has now got `{}`", self.name, alert.subject());
        (self.note)(Request::AlertSettled { id, message });
    }
}
