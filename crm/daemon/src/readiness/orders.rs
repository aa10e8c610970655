//! Carries out a readiness order about a group, for a routine check or for a precheck.

use super::group::{self, GroupCheck};
use crate::executor::external_mounts::as_built_in;
use crate::executor::{CallContext, ReadOnlyCalls, cancellation};
use crate::setup_checks::group_faults;
use crm_agents::metadata::ClaimKind;
use crm_core::data::checks::{CheckSubject, Health};
use crm_core::data::operation::{INVALID, OpOutcome, OpResult, Operation};
use crm_core::data::readiness::{
    Findings, ReadinessFault, ReadinessOrder, ResourceOrder, SetupFault, Subject,
};
use tokio::sync::oneshot;

/// A node runs groups with a full state directory, whose space is reserved, or without one link.
fn blocks_start(context: &CallContext, fault: &ReadinessFault) -> bool {
    match fault {
        ReadinessFault::NotWritable { directory, .. } => {
            context.paths.agent_state_dir.starts_with(directory)
        }
        ReadinessFault::LinkAddressMissing { .. } => false,
        _ => true,
    }
}

/// Returns `None` after a cancellation.
pub(crate) async fn carry_out(
    context: &CallContext,
    order: &ReadinessOrder,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<Findings> {
    let group = order.subject.group()?;
    let check = GroupCheck { group, resources: &order.resources, word: &order.word };
    if matches!(order.subject, Subject::Stop(_)) {
        let has_mates = order.cluster.groups.iter().any(|it| it.runs_with.contains(group));
        let in_use = stop_blocker(context, check, has_mates, cancelled).await;
        return (!cancelled.is_terminated()).then(|| Findings { in_use, ..Findings::default() });
    }

    let mut findings = group::check(context, check, cancelled).await?;
    findings.faults.extend(tokio::select! {
        () = cancellation(cancelled) => return None,
        fault = setup_fault(order) => fault,
    });
    findings
        .faults
        .extend(order.known_faults.iter().filter(|it| blocks_start(context, it)).cloned());
    for (resource, check) in &order.health_checks {
        let subject = CheckSubject::Resource { group: group.clone(), resource: resource.clone() };
        let health = crate::checks::try_once(context, subject, check, cancelled).await?;
        if health != Health::Passing {
            let reason = format!("its new check ({}) {health}", check.probe);
            findings.faults.push(ReadinessFault::Invalid { resource: resource.clone(), reason });
        }
    }
    Some(findings)
}

/// Checks the group's set-up on a separate thread, because a filesystem may hang. A check that
/// gives no answer, for example because the thread cannot start, has not passed.
async fn setup_fault(order: &ReadinessOrder) -> Option<ReadinessFault> {
    let (cluster, id) = (order.cluster.clone(), order.setup_of.iter().next()?.clone());
    let (answer, found) = oneshot::channel();
    let thread = std::thread::Builder::new().name("crmd-readiness".to_owned());
    let _ = crate::realtime::spawn(thread, move || {
        let _ = answer.send(group_faults(&cluster, cluster.group(&id)).pop());
    });

    let Ok(fault) = found.await else { return Some(ReadinessFault::Overdue) };
    let SetupFault { resource, reason, help } = fault?;
    Some(ReadinessFault::Invalid { resource: resource?.1, reason: format!("{reason}; {help}") })
}

async fn stop_blocker(
    context: &CallContext,
    check: GroupCheck<'_>,
    has_mates: bool,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<String> {
    let is_server = |it: &ResourceOrder| !it.spec.claims_a(ClaimKind::Address);
    for (at, resource) in check.resources.iter().enumerate().filter(|it| it.1.spec.is_storage()) {
        let has_servers = has_mates || check.resources[at + 1..].iter().any(is_server);
        let operation = check.operation(resource);
        let operation = as_built_in(&operation).unwrap_or(operation);
        let blocker = ReadOnlyCalls(context).stop_blocker(&operation, has_servers, cancelled).await;
        if blocker.is_some() {
            return blocker;
        }
    }
    None
}

/// Makes the checks of [`Operation::validates`].
pub(crate) async fn before_restart(
    context: &CallContext,
    operation: &Operation,
    mut cancelled: oneshot::Receiver<()>,
) -> OpResult {
    let Operation { group, validates, word, .. } = operation;
    let check = GroupCheck { group, resources: validates, word };
    let Some(findings) = group::check(context, check, &mut cancelled).await else {
        return OpResult::of(OpOutcome::Cancelled);
    };
    let Some(fault) = findings.faults.first() else { return OpResult::of(OpOutcome::Done) };

    let mut result = OpResult::of(OpOutcome::Failed { code: 1 });
    result.reason = Some(fault.to_string());
    if let ReadinessFault::Invalid { resource, .. }
    | ReadinessFault::AgentMissing { resource, .. } = fault
    {
        result.attributes.insert(INVALID.to_owned(), resource.to_string());
    }
    result
}
