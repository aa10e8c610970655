//! One request to one fencing device: runs its programs in sequence under a single deadline.

mod sbd;
#[cfg(test)]
mod tests;

use super::{command, fence_agent};
use crate::executor::spawn_retry::{self, SpawnError};
use crate::executor::{
    CallContext, CallKind, CgroupParent, ExitReason, JournalEntry, Launch, Redactor, cancellation,
    clean_environment, last_line,
};
use crate::masking::Masking;
use crate::system::{clock, random};
use crm_collections::SortedMap;
use crm_config::{FenceTraits, Sbd, reads_power};
use crm_core::Order;
use crm_core::model::FenceDevice;
use crm_core::types::id::{FenceId, NodeId};
use crm_core::types::time::{Span, Time};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Short, because a failover may wait for the result, and a volume may hang until then.
const SECRET_FILES_TIMEOUT: Duration = Duration::from_millis(100);

/// Why a program has no result.
#[derive(Debug)]
enum RunError {
    Cancelled,
    Failed(String),
}

impl From<RunError> for String {
    fn from(error: RunError) -> String {
        match error {
            RunError::Cancelled => "cancelled".to_owned(),
            RunError::Failed(reason) => reason,
        }
    }
}

/// Why a device has not reported the power state.
#[derive(Debug)]
pub(super) struct CheckError {
    pub(super) reason: String,
    /// For an unanswered `sbd ping`: when the answer was due.
    pub(super) overdue_at: Option<Time>,
}

impl From<String> for CheckError {
    fn from(reason: String) -> CheckError {
        CheckError { reason, overdue_at: None }
    }
}

impl From<CheckError> for String {
    fn from(error: CheckError) -> String {
        error.reason
    }
}

/// A program to run for a device.
#[derive(Debug)]
pub(super) struct Program {
    pub(super) file: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) variables: SortedMap<String, String>,
    pub(super) input: Option<Vec<u8>>,
}

/// The result of a program that ended on its own.
#[derive(Debug)]
pub(super) struct ProgramResult {
    pub(super) code: Option<i32>,
    pub(super) output: String,
    /// The beginning of the output was dropped.
    is_cut: bool,
    redactor: Redactor,
    masking: Masking,
}

impl ProgramResult {
    /// Removes the device's secrets from the summary, because some programs echo them.
    pub(super) fn redact_secrets(mut self, secrets: &SortedMap<String, String>) -> ProgramResult {
        self.redactor = Redactor::of(secrets, &self.masking);
        self
    }

    /// The exit code and the last line of output, for messages.
    pub(super) fn summary(&self) -> String {
        let output = self.redactor.redact(self.output.clone(), self.is_cut);
        let detail = last_line(&output).map(|line| format!(": {line}")).unwrap_or_default();
        match self.code {
            Some(code) => format!("exit {code}{detail}"),
            None => format!("killed by a signal{detail}"),
        }
    }
}

/// Runs the programs of one request.
#[derive(Debug)]
pub(super) struct DeviceRequest<'a> {
    context: &'a CallContext,
    target: &'a NodeId,
    token: String,
    deadline: Instant,
    /// End of this node's turn in a tie, when the power-off program is killed (R6).
    turn_ends: Option<Instant>,
    cancelled: oneshot::Receiver<()>,
    programs: u32,
    /// When the most recent program started.
    last_began: Instant,
    /// The device reported that the machine was already off.
    pub(super) was_off: bool,
}

/// How a machine was proved off, or that it is still on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PowerProof {
    /// The device cut the power, and the elapsed time measures how fast it is.
    ByCut,
    /// The device cut the power, but most of the elapsed time was spent on something else.
    ByUntimedCut,
    ByStatus,
    /// Only the status was read, and it is "on".
    StillOn,
    /// Only the status was read. It is "off", which proves nothing with this agent.
    SeemsOff,
}

/// Proves that `target` is off, first powering it off if `order` says so. `is_broken`: the status
/// reports that the device fails its routine checks.
pub(super) async fn prove(
    context: &CallContext,
    request: FenceId,
    target: &NodeId,
    device: &FenceDevice,
    order: Order,
    is_broken: bool,
    cancelled: oneshot::Receiver<()>,
) -> Result<PowerProof, String> {
    let timeout = Duration::from_micros(device.timeout.as_micros());
    let name = format!("fence{request}");
    let mut request = DeviceRequest::new(context, target, &name, timeout, cancelled);
    if let Order::Cut { until: Some(until) } = order {
        let left = until.since(clock::now()).as_micros();
        request.turn_ends = Some(Instant::now() + Duration::from_micros(left));
    }
    let is_cut = matches!(order, Order::Cut { .. });
    let sbd = Sbd::of(device, target.as_str());
    if !is_cut && !reads_power(device) {
        // This device's "off" proves nothing, but its "on" is still evidence. SBD is skipped: it
        // would only answer after waiting in vain for a dead node.
        if sbd.is_none() && check(&mut request, target, device).await? {
            return Ok(PowerProof::StillOn);
        }
        if sbd.is_none() && order == Order::ReadPower && !crm_config::reports_paused_as_off(device)
        {
            return Ok(PowerProof::SeemsOff);
        }
        let reason = FenceTraits::of(device).reason;
        return Err(format!("{} {reason}, so its status proves nothing", device.agent));
    }
    if let Some(disk) = sbd {
        // Most of the time is a fixed wait, which does not show when the machine stopped.
        return sbd::power_off(&mut request, device, &disk)
            .await
            .map(|()| PowerProof::ByUntimedCut);
    }
    let is_command = device.agent == "command";
    if !is_cut {
        let is_on = match is_command {
            true => command::check(&mut request, device).await?,
            false => fence_agent::is_on(&mut request, device).await?,
        };
        if is_on {
            return Ok(PowerProof::StillOn);
        }
    }
    // A fence agent must answer a status call for every proof, but a command need not.
    if is_cut && is_command && is_broken {
        let checked = command::check(&mut request, device).await;
        checked
            .map_err(|error| format!("its `check` keeps failing, so it proves nothing: {error}"))?;
    }
    match (order, is_command) {
        // Only exit code 0 of the command is a proof, and it cannot harm a machine that is off.
        (Order::Cut { .. } | Order::Confirm, true) => {
            command::power_off(&mut request, device).await?
        }
        (Order::Cut { .. }, false) => fence_agent::power_off(&mut request, device).await?,
        (Order::ReadPower, _) | (Order::Confirm, false) => {}
    }
    Ok(match (is_cut, request.was_off) {
        (true, false) => PowerProof::ByCut,
        // The machine was switched on so that the power-off could be repeated.
        (true, true) if !reads_power(device) => PowerProof::ByUntimedCut,
        _ => PowerProof::ByStatus,
    })
}

/// The power state that a device reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PowerReading {
    pub(super) on: bool,
    /// Duration of the status call alone, without the meta-data call that may precede it.
    pub(super) took: Duration,
}

/// Reads the power state of `target` without changing it.
///
/// # Errors
/// The device is unreachable or does not know the state.
pub(super) async fn read_power(
    context: &CallContext,
    target: &NodeId,
    device: &FenceDevice,
    limit: Duration,
    cancelled: oneshot::Receiver<()>,
) -> Result<PowerReading, CheckError> {
    let name = format!("look{:x}", random::bits()?);
    let mut request = DeviceRequest::new(context, target, &name, limit, cancelled);
    let on = check(&mut request, target, device).await?;
    Ok(PowerReading { on, took: request.last_began.elapsed() })
}

/// Switches `target` on and waits until the device confirms it. A `command` device and SBD can only
/// power off, so their status is read instead.
///
/// # Errors
/// The machine is not on in time.
pub(super) async fn power_on(
    context: &CallContext,
    target: &NodeId,
    device: &FenceDevice,
    limit: Duration,
    cancelled: oneshot::Receiver<()>,
) -> Result<bool, String> {
    let name = format!("on{:x}", random::bits()?);
    let mut request = DeviceRequest::new(context, target, &name, limit, cancelled);
    if device.agent == "command" || Sbd::of(device, target.as_str()).is_some() {
        return Ok(check(&mut request, target, device).await?);
    }
    fence_agent::power_on(&mut request, device).await.map(|()| true)
}

async fn check(
    request: &mut DeviceRequest<'_>,
    target: &NodeId,
    device: &FenceDevice,
) -> Result<bool, CheckError> {
    match Sbd::of(device, target.as_str()) {
        Some(disk) => sbd::check(request, device, &disk).await,
        None if device.agent == "command" => Ok(command::check(request, device).await?),
        None => Ok(fence_agent::check(request, device).await?),
    }
}

impl<'a> DeviceRequest<'a> {
    fn new(
        context: &'a CallContext,
        target: &'a NodeId,
        name: &str,
        limit: Duration,
        cancelled: oneshot::Receiver<()>,
    ) -> DeviceRequest<'a> {
        DeviceRequest {
            context,
            target,
            token: format!("{}.{name}", context.run),
            deadline: Instant::now() + limit,
            turn_ends: None,
            cancelled,
            programs: 0,
            last_began: Instant::now(),
            was_off: false,
        }
    }
}

impl DeviceRequest<'_> {
    pub(super) fn target(&self) -> &str {
        self.target.as_str()
    }

    /// The directories that are searched for `fence_…` programs.
    pub(super) fn fence_dirs(&self) -> &[PathBuf] {
        &self.context.paths.fence_dirs
    }

    /// Time until the deadline.
    pub(super) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Waits, unless the request is cancelled.
    pub(super) async fn sleep(&mut self, length: Span) -> Result<(), String> {
        if length == Span::ZERO {
            return Ok(());
        }
        let length = Duration::from_micros(length.as_micros());
        if length > self.left() {
            return Err("the device's timeout is too short for its required wait".to_owned());
        }
        tokio::select! {
            () = cancellation(&mut self.cancelled) => Err(RunError::Cancelled.into()),
            () = tokio::time::sleep(length) => Ok(()),
        }
    }

    /// Checks that this node's turn is not over. Call it before an order that must run to
    /// completion to prove anything.
    pub(super) fn may_begin_order(&self) -> Result<(), String> {
        match self.turn_ends {
            Some(ends) if ends <= Instant::now() => {
                Err("this node's fencing turn ended before the request was sent".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Runs the power-off program within this node's turn. Returns `None` if the turn ended before
    /// it started or while it ran; it is killed then.
    ///
    /// # Errors
    /// As [`DeviceRequest::run`].
    pub(super) async fn run_in_turn(
        &mut self,
        program: Program,
    ) -> Result<Option<ProgramResult>, String> {
        let Some(ends) = self.turn_ends.filter(|ends| *ends < self.deadline) else {
            return self.run(program).await.map(Some);
        };
        if ends <= Instant::now() {
            return Ok(None);
        }
        let deadline = std::mem::replace(&mut self.deadline, ends);
        let answer = self.execute(program).await;
        self.deadline = deadline;
        match answer {
            Err(RunError::Failed(_)) if Instant::now() >= ends => Ok(None),
            answer => Ok(Some(answer?)),
        }
    }

    /// Runs one program to completion, then kills any processes that it left.
    ///
    /// # Errors
    /// It could not be started, timed out or was cancelled.
    pub(super) async fn run(&mut self, program: Program) -> Result<ProgramResult, String> {
        Ok(self.execute(program).await?)
    }

    async fn execute(&mut self, program: Program) -> Result<ProgramResult, RunError> {
        let _running = self.context.fence_programs.clone();
        self.programs += 1;
        self.last_began = Instant::now();
        let token = format!("{}.{}", self.token, self.programs);
        let name = program.file.display().to_string();
        let cgroup = self.context.cgroups.as_ref().and_then(|p: &CgroupParent| p.make(&token).ok());
        let entry = JournalEntry {
            token: token.clone(),
            cgroup: cgroup.as_ref().map(|cgroup| cgroup.path().to_owned()),
            leader: None,
            what: CallKind::Fence { target: self.target.to_string() },
        };
        // Continue if the journal is full. If the daemon is killed now, the program may power off
        // late (H27), but not fencing at all would leave the groups down.
        let _ = self.context.journal.begin(&entry);
        let mut environment = clean_environment(&token);
        environment.extend(program.variables);
        let launch = Launch {
            program: program.file,
            own_name: None,
            arguments: program.arguments,
            environment,
            input: program.input,
            token: token.clone(),
            cgroup,
            priority: None,
        };
        let limit = self.left();
        let (awaited, cancelled) = (&self.context.awaited, &mut self.cancelled);
        let start = || launch.clone().start(awaited);
        let (mut running, left) =
            match spawn_retry::wait_for(limit, cancellation(cancelled), start).await {
                Ok(made) => made,
                Err(refused) => {
                    self.context.journal.end(&token);
                    return Err(match refused {
                        SpawnError::Cancelled => RunError::Cancelled,
                        SpawnError::Error(error) => {
                            RunError::Failed(format!("cannot start {name}: {error}"))
                        }
                    });
                }
            };
        // The failover waits for this program, so it must not wait for the services or their
        // agents. Real-time priority would let a program that spins stall the machine.
        let _ = crm_linux::syscall::highest_ordinary_priority(running.tree.leader);
        let ended = running.wait(left, cancellation(cancelled));
        let ended = ended.await.map_err(|error| RunError::Failed(format!("{name}: {error}")));
        let leftover = running.tree.end(Duration::from_secs(10)).await;
        running.tree.remove_cgroup();
        if leftover.is_ok() {
            self.context.journal.end(&token);
        }
        match ended?.end {
            ExitReason::NotExecuted(number) => {
                let error = std::io::Error::from_raw_os_error(number);
                Err(RunError::Failed(format!("{name} cannot be executed: {error}")))
            }
            ExitReason::TimedOut => {
                Err(RunError::Failed(format!("{name} did not finish in time and was killed")))
            }
            ExitReason::Cancelled => Err(RunError::Cancelled),
            ExitReason::Exited(status) => {
                let masking = &self.context.masking;
                if !status.success() {
                    masking.read_files(Vec::new(), SECRET_FILES_TIMEOUT).await;
                }
                let tail = &mut running.output.tail;
                Ok(ProgramResult {
                    code: status.code(),
                    output: tail.text(),
                    is_cut: tail.dropped() > 0,
                    redactor: Redactor::of(&SortedMap::new(), masking),
                    masking: masking.clone(),
                })
            }
        }
    }
}
