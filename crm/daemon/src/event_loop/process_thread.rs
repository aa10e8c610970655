//! The thread that runs agents, health checks and fencing devices, and reaps their orphans.
//!
//! Spawning a process, reading /proc and writing the journal each take about a millisecond, and a
//! change to many groups causes hundreds of calls at once. That would delay heartbeats, so the
//! event loop only submits jobs to this thread and receives their results.

use crate::checks::Checks;
use crate::event_loop::loop_event::{LoopEvent, LoopSender};
use crate::executor::{
    AgentCalls, AgentPaths, AwaitedChildren, CallContext, CgroupParent, ConcurrencyLimit, Journal,
    Reaped, Reaper, Unkillable, clean_up_orphaned_calls,
};
use crate::fencing::Fencing;
use crate::masking::Masking;
use crate::options::Options;
use crate::planned_work::held_addresses::HeldAddresses;
use crate::planned_work::move_steps;
use crate::planned_work::reboot_commands::RebootCommands;
use crate::readiness::machine::{BmcSettings, Machine};
use crate::readiness::{ReadinessChecked, orders};
use crate::realtime;
use crate::services::{Services, stale_primary};
use crate::startup::reload::successor;
use crm_api::Reply;
use crm_core::Order;
use crm_core::data::checks::{CheckOrder, CheckRun};
use crm_core::data::operation::Operation;
use crm_core::data::planned_move::{HeldAddress, MoveOrder};
use crm_core::data::readiness::ReadinessOrder;
use crm_core::data::reboot::RebootOrder;
use crm_core::data::status::event::Event;
use crm_core::model::{Cluster, FenceDevice};
use crm_core::types::id::{Digest, FenceId, Incarnation, NodeId, OpId};
use crm_core::types::time::{Span, Time};
use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

/// Only the pages that are touched use memory.
const STACK_BYTES: usize = 2 * 1024 * 1024;
/// Time between two sweeps for empty cgroups.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// Time between two liveness pings of the thread, and how many may go unanswered. Together they
/// match the systemd watchdog of the whole daemon.
const PING_INTERVAL: Span = Span::secs(5);
const UNANSWERED_MAX: u64 = 2;
/// When to reap again if an awaited child hid other exited children.
const REAP_AGAIN: Duration = Duration::from_millis(10);
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// A request from the event loop to the thread.
#[derive(Debug)]
enum Job {
    Run(Box<Operation>),
    RunHook(Box<Operation>),
    CheckSuccessor,
    MoveStep(Box<MoveOrder>),
    Hold(Vec<HeldAddress>),
    Drained(Vec<String>),
    Reboot(Box<RebootOrder>),
    CheckReadiness(Box<ReadinessOrder>),
    Cancel(OpId),
    StartCheck(Box<CheckOrder>),
    StopCheck(CheckRun),
    Reprobe(CheckRun, Time),
    Fence {
        request: FenceId,
        target: NodeId,
        device: Box<FenceDevice>,
        order: Order,
    },
    CancelFence(FenceId),
    CheckDevices(NodeId),
    Instance(NodeId, Incarnation),
    Miswired {
        target: NodeId,
        device: Digest,
        miswired: bool,
    },
    /// A device powered its machine off within this time.
    Acted {
        target: NodeId,
        device: Box<FenceDevice>,
        took: Span,
    },
    /// Sets the devices to check periodically and the services to observe.
    Configure {
        own: NodeId,
        cluster: Arc<Cluster>,
    },
    Devices(oneshot::Sender<Reply>),
    ReadPower(NodeId, oneshot::Sender<Reply>),
    Drill {
        node: NodeId,
        on: bool,
        answer: oneshot::Sender<Reply>,
    },
    /// A liveness ping; the thread echoes the number.
    Ping(u64),
}

/// The event loop's handle to the thread.
#[derive(Debug)]
pub(crate) struct ProcessThread {
    jobs: UnboundedSender<Job>,
    ended: oneshot::Receiver<()>,
    pings_sent: u64,
    answered: Arc<AtomicU64>,
    next_ping: Time,
    held: Vec<HeldAddress>,
    drained: Vec<String>,
}

/// What the thread needs to start.
struct Setup {
    paths: AgentPaths,
    journal: PathBuf,
    machine: Machine,
    cgroups: String,
    priority: Option<i32>,
    run: String,
    masking: Masking,
    to_loop: LoopSender,
    reboot: RebootCommands,
}

impl ProcessThread {
    /// Starts the thread and waits until the previous daemon's unfinished calls are cleaned up.
    ///
    /// # Errors
    /// The state of this node's resources cannot be trusted, so the daemon must not start.
    pub(crate) async fn start(
        options: &Options,
        id: &NodeId,
        incarnation: Incarnation,
        priority: Option<i32>,
        masking: Masking,
        to_loop: LoopSender,
    ) -> Result<(ProcessThread, Vec<Event>), String> {
        let setup = Setup {
            paths: AgentPaths::new(options, id.as_str())?,
            journal: options.journal_dir(),
            reboot: RebootCommands {
                node: id.clone(),
                run_dir: options.run.clone(),
                state_dir: options.state.clone(),
            },
            machine: Machine {
                node: id.clone(),
                state: options.state.clone(),
                run: options.run.clone(),
            },
            cgroups: format!(
                "crm-{}",
                crm_core::types::digest::digest(options.run.as_os_str().as_encoded_bytes())
            ),
            priority,
            run: format!("{:032x}", incarnation.0),
            masking,
            to_loop,
        };
        let (jobs, inbox) = unbounded_channel();
        let (settled_sender, settled) = oneshot::channel();
        let (ended_sender, ended) = oneshot::channel();
        let answered = Arc::new(AtomicU64::new(0));
        let answers = answered.clone();
        std::thread::Builder::new()
            .name("crmd-processes".to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || {
                work(setup, inbox, settled_sender, &answers);
                let _ = ended_sender.send(());
            })
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        let settled = settled.await.unwrap_or_else(|_| Err(ENDED.to_owned()))?;
        let next_ping = crate::system::clock::now() + PING_INTERVAL;
        Ok((
            ProcessThread {
                jobs,
                ended,
                pings_sent: 0,
                answered,
                next_ping,
                held: Vec::new(),
                drained: Vec::new(),
            },
            settled,
        ))
    }

    fn submit(&self, job: Job) {
        // If the thread has exited, the next ping reports it.
        let _ = self.jobs.send(job);
    }

    /// Starts an agent call, which ends with a `LoopEvent::Finished`.
    pub(crate) fn run(&self, operation: Box<Operation>) {
        self.submit(Job::Run(operation));
    }

    /// Starts a call that the core does not know about. Its result is reported as an event.
    pub(crate) fn run_hook(&self, operation: Box<Operation>) {
        self.submit(Job::RunHook(operation));
    }

    /// Runs `crmd --check` with the program on disk; ends with `LoopEvent::SuccessorChecked`.
    pub(crate) fn check_successor(&self) {
        self.submit(Job::CheckSuccessor);
    }

    /// Starts a check, which ends with a `LoopEvent::ReadinessChecked`.
    pub(crate) fn check_readiness(&self, order: Box<ReadinessOrder>) {
        self.submit(Job::CheckReadiness(order));
    }

    pub(crate) fn move_step(&self, order: Box<MoveOrder>) {
        self.submit(Job::MoveStep(order));
    }

    /// Replaces the addresses whose new connections have to wait.
    pub(crate) fn hold(&mut self, addresses: Vec<HeldAddress>) {
        if addresses != self.held {
            self.held.clone_from(&addresses);
            self.submit(Job::Hold(addresses));
        }
    }

    /// Replaces the addresses that any node holds back.
    pub(crate) fn note_drained(&mut self, addresses: Vec<String>) {
        if addresses != self.drained {
            self.drained.clone_from(&addresses);
            self.submit(Job::Drained(addresses));
        }
    }

    pub(crate) fn reboot(&self, order: Box<RebootOrder>) {
        self.submit(Job::Reboot(order));
    }

    /// Kills a call. Its result is still reported.
    pub(crate) fn cancel(&self, op: OpId) {
        self.submit(Job::Cancel(op));
    }

    /// Repeats a health check. Each new verdict is an [`crm_core::Input::Checked`].
    pub(crate) fn start_check(&self, order: Box<CheckOrder>) {
        self.submit(Job::StartCheck(order));
    }

    pub(crate) fn stop_check(&self, run: CheckRun) {
        self.submit(Job::StopCheck(run));
    }

    pub(crate) fn reprobe(&self, run: CheckRun, request: Time) {
        self.submit(Job::Reprobe(run, request));
    }

    /// Starts a fencing request, which ends with [`crm_core::Input::Fenced`].
    pub(crate) fn fence(
        &self,
        request: FenceId,
        target: NodeId,
        device: Box<FenceDevice>,
        order: Order,
    ) {
        self.submit(Job::Fence { request, target, device, order });
    }

    /// Records how long a device took to power off.
    pub(crate) fn acted(&self, target: NodeId, device: Box<FenceDevice>, took: Span) {
        self.submit(Job::Acted { target, device, took });
    }

    /// Schedules an early status check of one node's devices.
    pub(crate) fn check_devices(&self, target: NodeId) {
        self.submit(Job::CheckDevices(target));
    }

    /// Passes a node's daemon instance on to the checks of its devices.
    pub(crate) fn note_instance(&self, node: NodeId, instance: Incarnation) {
        self.submit(Job::Instance(node, instance));
    }

    /// Stores whether a device is miswired.
    pub(crate) fn set_miswired(&self, target: NodeId, device: Digest, miswired: bool) {
        self.submit(Job::Miswired { target, device, miswired });
    }

    pub(crate) fn cancel_fence(&self, request: FenceId) {
        self.submit(Job::CancelFence(request));
    }

    /// Sets the fencing devices and the observed services.
    pub(crate) fn configure(&self, own: &NodeId, cluster: &Arc<Cluster>) {
        self.submit(Job::Configure { own: own.clone(), cluster: cluster.clone() });
    }

    /// Replies with the latest status of each device.
    pub(crate) fn devices(&self, answer: oneshot::Sender<Reply>) {
        self.submit(Job::Devices(answer));
    }

    /// Reads one node's power state now. Replies like [`ProcessThread::devices`].
    pub(crate) fn read_power(&self, node: NodeId, answer: oneshot::Sender<Reply>) {
        self.submit(Job::ReadPower(node, answer));
    }

    /// Checks one node's devices now, or powers it on. Replies like [`ProcessThread::devices`].
    pub(crate) fn drill(&self, node: NodeId, on: bool, answer: oneshot::Sender<Reply>) {
        self.submit(Job::Drill { node, on, answer });
    }

    /// When [`ProcessThread::check_alive`] is next due.
    pub(crate) fn deadline(&self) -> Time {
        self.next_ping
    }

    /// Pings the thread. Unanswered pings are counted instead of elapsed time, so that a machine
    /// that was paused does not fail the check.
    ///
    /// # Errors
    /// The thread hangs. A node that can neither start nor stop anything must not look healthy.
    pub(crate) fn check_alive(&mut self, now: Time) -> Result<(), String> {
        if now < self.next_ping {
            return Ok(());
        }
        self.next_ping = now + PING_INTERVAL;
        if self.pings_sent.saturating_sub(self.answered.load(Ordering::Relaxed)) >= UNANSWERED_MAX {
            return Err("the thread that runs agents hangs; resources keep running".to_owned());
        }
        self.pings_sent += 1;
        self.jobs.send(Job::Ping(self.pings_sent)).map_err(|_| ENDED.to_owned())
    }

    /// Stops the thread. Running calls continue; the next daemon finds them in the journal.
    pub(crate) async fn end(self) {
        drop(self.jobs);
        let _ = tokio::time::timeout(EXIT_TIMEOUT, self.ended).await;
    }
}

const ENDED: &str = "the thread that runs agents has exited";

fn work(
    setup: Setup,
    inbox: UnboundedReceiver<Job>,
    settled: oneshot::Sender<Result<Vec<Event>, String>>,
    answered: &AtomicU64,
) {
    realtime::set_thread_priority();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _ =
                settled.send(Err(format!("cannot create the runtime for agent calls: {error}")));
            return;
        }
    };
    let local = tokio::task::LocalSet::new();
    local.block_on(&runtime, async {
        match Worker::settled(setup).await {
            Ok((worker, events)) => {
                let _ = settled.send(Ok(events));
                worker.serve(inbox, answered).await;
            }
            Err(problem) => {
                let _ = settled.send(Err(problem));
            }
        }
    });
    runtime.shutdown_background();
}

/// The state owned by the thread.
struct Worker {
    context: Rc<CallContext>,
    executor: AgentCalls,
    fencing: Rc<RefCell<Fencing>>,
    services: Services,
    checks: Checks,
    reaper: Reaper,
    machine: Machine,
    bmc: Rc<BmcSettings>,
    held: Rc<HeldAddresses>,
    reboot: RebootCommands,
    to_loop: LoopSender,
}

impl Worker {
    /// Cleans up unfinished calls first: until then no resource state may be reported (H15, R17).
    async fn settled(setup: Setup) -> Result<(Worker, Vec<Event>), String> {
        let awaited = AwaitedChildren::default();
        let reaper = Reaper::adopt_orphans(awaited.clone())
            .map_err(|error| format!("cannot become a child subreaper: {error}"))?;
        let context = Rc::new(CallContext {
            paths: setup.paths,
            journal: Journal::open(&setup.journal)
                .map_err(|error| format!("{}: {error}", setup.journal.display()))?,
            cgroups: CgroupParent::find_in_time(&setup.cgroups).await,
            awaited,
            slots: ConcurrencyLimit::default(),
            batch_probe: Default::default(),
            unkillable: Unkillable::default(),
            priority: setup.priority,
            fence_programs: Rc::default(),
            run: setup.run,
            masking: setup.masking,
            to_loop: setup.to_loop.narrow(),
        });
        let events = clean_up_orphaned_calls(&context).await?;
        let executor = AgentCalls::new(context.clone(), setup.to_loop.narrow());
        let fencing = Rc::new(RefCell::new(Fencing::new(context.clone())));
        let services = Services::new(context.clone());
        let checks = Checks::new(context.clone());
        setup.reboot.watch_updates(setup.to_loop.narrow());
        Ok((
            Worker {
                held: HeldAddresses::start(context.clone()),
                reboot: setup.reboot,
                context,
                executor,
                checks,
                fencing,
                services,
                reaper,
                machine: setup.machine,
                bmc: Rc::default(),
                to_loop: setup.to_loop,
            },
            events,
        ))
    }

    /// Runs until the event loop drops its handle.
    async fn serve(mut self, mut inbox: UnboundedReceiver<Job>, answered: &AtomicU64) {
        let Ok(mut children) = signal(SignalKind::child()) else { return };
        // Some children may have exited before the signal handler was installed.
        let mut reaped = self.reaper.reap();
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            tokio::select! {
                job = inbox.recv() => match job {
                    Some(Job::Ping(number)) => answered.store(number, Ordering::Relaxed),
                    Some(job) => self.handle(job),
                    None => break,
                },
                _ = children.recv() => reaped = self.reaper.reap(),
                () = tokio::time::sleep(REAP_AGAIN), if reaped == Reaped::UpToAwaited => {
                    reaped = self.reaper.reap();
                }
                _ = sweep.tick() => self.sweep(),
            }
        }
        self.sweep();
    }

    fn sweep(&self) {
        if let Some(cgroups) = &self.context.cgroups {
            cgroups.sweep();
        }
    }

    fn run(&mut self, operation: Operation) {
        if operation.validates.is_empty() {
            return self.executor.run(operation);
        }
        self.executor.run_other(operation.op, async move |context, cancelled| {
            orders::before_restart(&context, &operation, cancelled).await
        });
    }

    fn check_readiness(&mut self, order: Box<ReadinessOrder>) {
        let to_loop = self.to_loop.narrow::<ReadinessChecked>();
        match order.subject.group().cloned() {
            Some(group) => {
                self.executor.run_readiness_check(group, async move |context, mut cancelled| {
                    let findings = orders::carry_out(&context, &order, &mut cancelled).await;
                    to_loop.send(ReadinessChecked { order, findings });
                });
            }
            None => {
                let (context, bmc) = (self.context.clone(), self.bmc.clone());
                let (machine, held) = (self.machine.clone(), self.held.clone());
                tokio::task::spawn_local(machine.check(order, context, bmc, held, to_loop));
            }
        }
    }

    fn handle(&mut self, job: Job) {
        match job {
            Job::Run(operation) => self.run(*operation),
            Job::RunHook(hook) => {
                let (context, requests) = (self.context.clone(), self.to_loop.narrow());
                tokio::task::spawn_local(stale_primary::run(context, hook, requests));
            }
            Job::CheckSuccessor => {
                let (context, to_loop) = (self.context.clone(), self.to_loop.clone());
                tokio::task::spawn_local(async move {
                    to_loop.send(LoopEvent::SuccessorChecked(successor::check(&context).await));
                });
            }
            Job::StartCheck(order) => self.checks.start(*order),
            Job::StopCheck(run) => self.checks.stop(run),
            Job::Reprobe(run, request) => self.checks.reprobe(run, request),
            Job::CheckReadiness(order) => self.check_readiness(order),
            Job::MoveStep(order) => {
                let held = self.held.clone();
                self.executor.run_other(order.op, async move |context, cancelled| {
                    move_steps::carry_out(context, &held, *order, cancelled).await
                });
            }
            Job::Hold(addresses) => self.held.set(&addresses),
            Job::Drained(addresses) => self.checks.note_drained(&addresses),
            Job::Reboot(order) => {
                tokio::task::spawn_local(self.reboot.clone().run(order, self.to_loop.narrow()));
            }
            Job::Cancel(op) => self.executor.cancel(op),
            Job::Fence { request, target, device, order } => {
                self.fencing.borrow_mut().fence(request, target, device, order);
            }
            Job::Acted { target, device, took } => {
                self.fencing.borrow().acted(&target, &device, took);
            }
            Job::CheckDevices(target) => self.fencing.borrow().check(&target),
            Job::Instance(node, instance) => self.fencing.borrow().note_instance(&node, instance),
            Job::Miswired { target, device, miswired } => {
                self.fencing.borrow().set_miswired(&target, device, miswired);
            }
            Job::CancelFence(request) => self.fencing.borrow_mut().cancel(request),
            Job::Configure { own, cluster } => {
                self.fencing.borrow_mut().configure(&own, &cluster);
                self.services.configure(&own, &cluster);
                if !cluster.planned.drains.is_empty() {
                    self.held.review();
                }
            }
            Job::Devices(answer) => {
                let _ = answer.send(Reply::Devices(self.fencing.borrow().report()));
            }
            Job::ReadPower(node, answer) => {
                let fencing = self.fencing.clone();
                self.fencing.borrow().read_power(&node, move || {
                    let _ = answer.send(Reply::Devices(fencing.borrow().report()));
                });
            }
            Job::Drill { node, on, answer } => {
                let fencing = self.fencing.clone();
                self.fencing.borrow().drill(node, on, move || {
                    let _ = answer.send(Reply::Devices(fencing.borrow().report()));
                });
            }
            Job::Ping(_) => {}
        }
    }
}
