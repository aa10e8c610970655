//! Repeats the health checks that the core has ordered, and reports each change of a verdict.
//!
//! Each check is a task on the thread that runs agents. A check whose verdict stays the same never
//! wakes the event loop.

mod certificates;
mod full_proxy;
mod http_child;
mod network;

use self::certificates::ExpiringCertificates;
use self::full_proxy::FullProxy;
use self::http_child::HttpChild;
use crate::executor::{CallContext, CheckCommand, cancellation};
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::checks::{
    CheckFailure, CheckOrder, CheckRun, CheckSubject, Health, RiseAndFall,
};
use crm_core::model::{Check, Probe};
use crm_core::types::time::Time;
use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

/// The shortest time between two probes while a start waits for its first success.
const STARTING_PAUSE: Duration = Duration::from_millis(20);

/// The checks that run on this node.
#[derive(Debug)]
pub(crate) struct Checks {
    context: Rc<CallContext>,
    running: SortedMap<CheckRun, TaskHandle>,
    /// The HTTP checks own the child process, so the child ends with the last check.
    http: Weak<HttpChild>,
    /// The addresses that a planned move holds back.
    drained: Rc<RefCell<Vec<IpAddr>>>,
    certificates: Rc<ExpiringCertificates>,
}

#[derive(Debug)]
struct TaskHandle {
    stop: oneshot::Sender<()>,
    /// The newest request for a probe out of turn.
    reprobe: watch::Sender<Option<Time>>,
}

impl Checks {
    pub(crate) fn new(context: Rc<CallContext>) -> Checks {
        let (running, http, drained, certificates) = Default::default();
        Checks { context, running, http, drained, certificates }
    }

    pub(crate) fn note_drained(&self, addresses: &[String]) {
        self.drained.replace(addresses.iter().flat_map(|address| address.parse()).collect());
    }

    pub(crate) fn start(&mut self, order: CheckOrder) {
        let (stop, stopped) = oneshot::channel();
        let (reprobe, requests) = watch::channel(None);
        self.running.insert(order.run, TaskHandle { stop, reprobe });
        let (context, check) = (self.context.clone(), order.check.clone());
        let (timeout, drained) = (check.timeout, self.drained.clone());
        let http = matches!(check.probe, Probe::Http(_)).then(|| self.http_child());
        let (certificates, full_proxy) = (self.certificates.clone(), FullProxy::default());
        tokio::task::spawn_local(async move {
            let task = Task { context: &context, order: &order, drained, stopped, requests };
            match (&check.probe, http) {
                (Probe::Command { command, user }, _) => {
                    let mut command = CheckCommand::new(&context, &order, command, user.as_deref());
                    task.repeat(async |stopped| command.run(stopped).await).await;
                }
                (Probe::Http(probe), Some(child)) => {
                    let report = |news: Option<Input>| {
                        news.into_iter().for_each(|input| context.to_loop.input(input));
                    };
                    let probe = async || {
                        let (result, seen) = child.probe(probe, timeout, &full_proxy).await;
                        report(seen.and_then(|seen| certificates.note(&order, seen)));
                        result
                    };
                    task.repeat_until_stopped(probe).await;
                    report(certificates.forget(order.run));
                }
                (Probe::Http(_), None) => {}
                (Probe::Tcp { address }, _) => {
                    let probe = async || network::tcp(*address, timeout, &full_proxy).await;
                    task.repeat_until_stopped(probe).await;
                }
                (Probe::Ping { addresses }, _) => {
                    task.repeat_until_stopped(async || network::ping(addresses, timeout).await)
                        .await;
                }
            }
        });
    }

    pub(crate) fn stop(&mut self, run: CheckRun) {
        if let Some(task) = self.running.remove(&run) {
            let _ = task.stop.send(());
        }
    }

    pub(crate) fn reprobe(&self, run: CheckRun, request: Time) {
        if let Some(task) = self.running.get(&run) {
            task.reprobe.send_replace(Some(request));
        }
    }

    fn http_child(&mut self) -> Rc<HttpChild> {
        let new = || Rc::new(HttpChild::new(self.context.paths.agent_program.clone()));
        let child = self.http.upgrade().unwrap_or_else(new);
        self.http = Rc::downgrade(&child);
        child
    }
}

/// Tries a check that is not in force yet. A second probe confirms a failure. Returns `None` after
/// a cancellation.
pub(crate) async fn try_once(
    context: &CallContext,
    subject: CheckSubject,
    check: &Arc<Check>,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<Health> {
    // The core counts its own runs upwards from 1.
    static RUNS: AtomicU64 = AtomicU64::new(u64::MAX);
    let run = CheckRun(RUNS.fetch_sub(1, Ordering::Relaxed));
    let order = CheckOrder { run, subject, check: check.clone(), starting: false };

    let full_proxy = FullProxy::default();
    let mut probe = async || match &check.probe {
        Probe::Command { command, user } => {
            CheckCommand::new(context, &order, command, user.as_deref()).run(cancelled).await
        }
        Probe::Http(probe) => {
            let child = HttpChild::new(context.paths.agent_program.clone());
            Some(child.probe(probe, check.timeout, &full_proxy).await.0)
        }
        Probe::Tcp { address } => Some(network::tcp(*address, check.timeout, &full_proxy).await),
        Probe::Ping { addresses } => Some(network::ping(addresses, check.timeout).await),
    };
    match probe().await? {
        Health::Passing => Some(Health::Passing),
        _ => probe().await,
    }
}

/// A drain is no fault of any node (R43). A command may use a name for the address, so the timeout
/// of a command is excused too.
fn is_due_to_drain(order: &CheckOrder, result: &Health, drained: &[IpAddr]) -> bool {
    let probe = &order.check.probe;
    let Health::Failing(failure) = result else { return false };
    let may_be_held =
        matches!((probe, failure), (Probe::Command { .. }, CheckFailure::TimedOut { .. }));
    drained.iter().any(|address| may_be_held || probe.connects_to(*address))
}

struct Task<'a> {
    context: &'a CallContext,
    order: &'a CheckOrder,
    drained: Rc<RefCell<Vec<IpAddr>>>,
    stopped: oneshot::Receiver<()>,
    requests: watch::Receiver<Option<Time>>,
}

impl Task<'_> {
    /// Repeats a probe that has to clean up after a stop. A stopped probe returns `None`.
    async fn repeat(
        mut self,
        mut probe: impl AsyncFnMut(&mut oneshot::Receiver<()>) -> Option<Health>,
    ) {
        let interval = Duration::from_micros(self.order.check.interval.as_micros());
        let (mut verdict, first) = (RiseAndFall::new(self.order), Instant::now());
        let (mut request, mut has_passed) = (None, false);
        loop {
            let (begun, drained_before) = (Instant::now(), self.drained.borrow().clone());
            let Some(result) = probe(&mut self.stopped).await else { return };

            let drained = [drained_before, self.drained.borrow().clone()].concat();
            let is_excused = has_passed && is_due_to_drain(self.order, &result, &drained);
            has_passed |= result == Health::Passing;
            if let Some(input) = (!is_excused).then(|| verdict.count(result)).flatten() {
                self.context.to_loop.input(input);
            }
            if let Some(request) = request.take() {
                self.context.to_loop.input(Input::Reprobed { run: self.order.run, request });
            }
            // The wait for the first success adds at most a tenth to the time of a start.
            let next = match verdict.is_starting() {
                true => Instant::now() + (first.elapsed() / 10).max(STARTING_PAUSE).min(interval),
                false => begun + interval,
            };
            tokio::select! {
                biased;
                () = cancellation(&mut self.stopped) => return,
                Ok(()) = self.requests.changed() => request = *self.requests.borrow_and_update(),
                () = tokio::time::sleep_until(next) => {}
            }
        }
    }

    /// Repeats a probe that may be dropped at any moment.
    async fn repeat_until_stopped(self, probe: impl AsyncFn() -> Health) {
        self.repeat(async |stopped| {
            tokio::select! {
                () = cancellation(stopped) => None,
                result = probe() => Some(result),
            }
        })
        .await;
    }
}
