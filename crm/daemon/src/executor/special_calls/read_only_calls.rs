//! The agent calls of readiness checks. They change nothing, so the journal and the concurrency
//! limit treat them as status checks.

use super::batch_probe;
use crate::executor::launch::command_line::{self, Call};
use crate::executor::launch::concurrency_limit;
use crate::executor::results::exit_status::Convention;
use crate::executor::{CallContext, cancellation, launch_call};
use crm_agents::contract::absent_parts::{
    ABSENT_DEVICE, ABSENT_MOUNTS, DATA_OWNERS, LATER_SERVERS, NEW_RESOURCE, VOLUMES_PRESENT,
};
use crm_agents::metadata::CAN_STOP;
use crm_core::data::operation::{OpOutcome, OpResult, Operation};
use crm_core::data::readiness::ResourceOrder;
use crm_core::model::AgentClass;
use crm_core::types::id::OpId;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::oneshot;

/// Marks the operations of readiness checks. The core counts its own from 1.
pub(crate) const READINESS_OP: OpId = OpId(u64::MAX);

/// The attribute in which the results of these calls carry what the agent has printed.
pub(crate) const OUTPUT: &str = "output";

/// Parameters that an OCF agent's `validate-all` requires although its `start` does not. They are
/// used for that call if the resource does not set them.
const VALIDATE_DEFAULTS: &[(&str, &str, &str)] = &[("nginx", "status10url", "http://localhost/")];
/// Runs its arguments in a new network namespace, in which any address can be bound.
const BIND_ANYWHERE: &str = "exec unshare --net sh -c 'for file in /proc/sys/net/ipv[46]/ip_nonlocal_bind; \
    do echo 1 >$file; done; exec \"$@\"' sh \"$@\"";

/// Makes the tokens of these calls unique.
static CALLS: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy)]
pub(crate) struct ReadOnlyCalls<'a>(pub(crate) &'a CallContext);

/// The network that `validate` sees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Network {
    Own,
    /// An empty network namespace, in which the group's addresses can be bound.
    BindAnywhere,
}

/// The result of [`ReadOnlyCalls::validate`].
pub(crate) enum Validated {
    /// The agent is at none of these places.
    NoAgent {
        expected: Vec<PathBuf>,
        reason: String,
    },
    /// An init script lacks this file.
    NoDependency {
        file: PathBuf,
        reason: String,
    },
    /// No call was made, because the processes of an earlier one cannot be killed.
    StillHangs {
        reason: String,
    },
    Called {
        result: OpResult,
        is_built_in: bool,
    },
}

impl ReadOnlyCalls<'_> {
    /// Calls `validate` for the resource of a status operation. A script has no such action, and
    /// passes if the script and its dependencies are installed.
    pub(crate) async fn validate(
        self,
        status: &Operation,
        order: &ResourceOrder,
        network: Network,
        cancelled: &mut oneshot::Receiver<()>,
    ) -> Validated {
        let (mut operation, absent) = (status.clone(), &order.absent);
        let (paths, class) = (&self.0.paths, &status.spec.agent.class);
        if matches!(class, AgentClass::Lsb | AgentClass::Heartbeat) {
            // With a `check` command, a status call would not look for the script.
            Arc::make_mut(&mut operation.spec).params.clear();
        }
        let token = self.token();
        let mut call = match command_line::call(paths, &operation, &token) {
            Ok(call) => call,
            Err(reason) => {
                let expected = command_line::agent_files(paths, &operation.spec);
                return Validated::NoAgent { expected, reason };
            }
        };
        if let Some(missing) = command_line::missing_dependency(paths, &operation) {
            return Validated::NoDependency { reason: missing.reason(), file: missing.file };
        }
        if let Some(refused) = self.0.unkillable.refuse_call(&self.0.journal, &operation).await {
            return Validated::StillHangs { reason: refused.reason.unwrap_or_default() };
        }
        let is_built_in = call.own_name.is_some();
        if call.convention != Convention::Ocf {
            return Validated::Called { result: OpResult::of(OpOutcome::Done), is_built_in };
        }
        let word =
            if matches!(class, AgentClass::Ocf { .. }) { "validate-all" } else { "validate" };
        let names = call.environment.get_mut("OCF_RESKEY_CRM_meta_name").into_iter();
        for action in names.chain(call.arguments.last_mut()) {
            word.clone_into(action);
        }
        let defaults = VALIDATE_DEFAULTS.iter().filter(|it| it.0 == status.spec.agent.name);
        for (_, name, value) in defaults {
            call.environment.entry(format!("OCF_RESKEY_{name}")).or_insert((*value).to_owned());
        }
        if network == Network::BindAnywhere {
            // The only built-in agent that is called in this way just runs a command.
            if let Some(command) = status.spec.params.get("command").filter(|_| is_built_in) {
                (call.program, call.own_name) = (PathBuf::from("/bin/sh"), None);
                call.arguments = vec!["-c".to_owned(), command.clone()];
            }
            let agent = std::mem::replace(&mut call.program, PathBuf::from("/bin/sh"));
            let wrapper = ["-c", BIND_ANYWHERE, "sh", &agent.to_string_lossy()].map(str::to_owned);
            call.arguments.splice(..0, wrapper);
        }
        call.environment.insert(ABSENT_MOUNTS.to_owned(), absent.mount_points.join("\n"));
        call.environment.insert(DATA_OWNERS.to_owned(), absent.data_owners.clone());
        if order.is_new {
            call.environment.insert(NEW_RESOURCE.to_owned(), "yes".to_owned());
        }
        if order.replaces.is_some() {
            call.environment.insert(VOLUMES_PRESENT.to_owned(), "yes".to_owned());
        }
        if absent.device {
            call.environment.insert(ABSENT_DEVICE.to_owned(), "yes".to_owned());
        }

        // The routine checks come a few at a time, and would gain nothing.
        let is_valid = !order.is_routine
            && network == Network::Own
            && batch_probe::is_valid(self.0, &operation, &call.environment, &token).await;
        let result = match is_valid {
            true => OpResult::of(OpOutcome::Done),
            false => self.run(&operation, call, &token, cancelled).await,
        };
        Validated::Called { result, is_built_in }
    }

    /// Asks a built-in agent what would make its stop fail. Not every agent can find that out.
    pub(crate) async fn stop_blocker(
        self,
        status: &Operation,
        has_later_servers: bool,
        cancelled: &mut oneshot::Receiver<()>,
    ) -> Option<String> {
        let token = self.token();
        let call = command_line::call(&self.0.paths, status, &token).ok();
        let mut call = call.filter(|it| it.own_name.is_some())?;
        CAN_STOP.clone_into(call.arguments.last_mut()?);
        if has_later_servers {
            call.environment.insert(LATER_SERVERS.to_owned(), "yes".to_owned());
        }
        self.run(status, call, &token, cancelled).await.attributes.remove("in_use")
    }

    /// Calls an action of a planned move. It is journalled under a name of its own, so that a
    /// process that hangs does not make the resource's stop fail.
    pub(crate) async fn beside_status(
        self,
        status: &Operation,
        action: &str,
        cancelled: &mut oneshot::Receiver<()>,
    ) -> OpResult {
        let token = self.token();
        let Ok(mut call) = command_line::call(&self.0.paths, status, &token) else {
            return OpResult::of(OpOutcome::Missing);
        };
        call.arguments.pop();
        call.arguments.push(action.to_owned());
        let resource = format!("{}:{action}", status.resource).as_str().into();
        self.run(&Operation { resource, ..status.clone() }, call, &token, cancelled).await
    }

    /// Calls `status`. The result is only a hint, which the core confirms before it acts.
    pub(crate) async fn status(
        self,
        operation: &Operation,
        cancelled: &mut oneshot::Receiver<()>,
    ) -> OpResult {
        let (paths, token) = (&self.0.paths, self.token());
        let can_tell = command_line::knows_status(paths, &operation.spec)
            && command_line::missing_dependency(paths, operation).is_none()
            && self.0.unkillable.refuse_call(&self.0.journal, operation).await.is_none();
        if can_tell && let Some(absent) = batch_probe::answer(self.0, operation, &token).await {
            return absent;
        }
        match command_line::call(paths, operation, &token) {
            Ok(call) if can_tell => self.run(operation, call, &token, cancelled).await,
            _ => OpResult::of(OpOutcome::Missing),
        }
    }

    fn token(self) -> String {
        format!("{}.readiness{}", self.0.run, CALLS.fetch_add(1, Ordering::Relaxed))
    }

    /// Without real-time priority: no outage waits for these calls.
    async fn run(
        self,
        operation: &Operation,
        call: Call,
        token: &str,
        cancelled: &mut oneshot::Receiver<()>,
    ) -> OpResult {
        let context = self.0;
        if cancelled.is_terminated() {
            return OpResult::of(OpOutcome::Cancelled);
        }
        let slot = tokio::select! {
            biased;
            () = cancellation(cancelled) => return OpResult::of(OpOutcome::Cancelled),
            slot = context.slots.wait(operation.action) => slot,
        };
        let launched = Box::pin(launch_call(context, operation, call, token, None, cancelled));
        slot.during(concurrency_limit::busy_for(operation.action), launched).await.result
    }
}
