//! The readiness check of one group: `validate` and `status` of each resource, one call at a time.

use super::absent_parts::{absent_path, explains_failure, paths, tests_configuration};
use super::machine::has_address;
use super::mounted_disk;
use super::named_paths;
use crate::executor::external_mounts::unreadable_disk;
use crate::executor::{
    CallContext, Network, OUTPUT, READINESS_OP, ReadOnlyCalls, Validated, cancellation,
};
use crm_agents::contract::absent_parts::{CREATES, MAY_START, UNCHECKED, leads_below};
use crm_agents::metadata::ClaimKind;
use crm_core::data::operation::{
    Action, DataFacts, MISSING_INTERFACE, OpOutcome, OpResult, Operation,
};
use crm_core::data::readiness::{Findings, ReadinessFault, ResourceOrder};
use crm_core::model::AgentClass;
use crm_core::types::id::GroupId;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::oneshot;

/// A failed `validate` counts only if it fails again after this time, as with a failed `status`.
const CONFIRM_AFTER: Duration = Duration::from_millis(300);
/// The exit codes for a wrong call and for an unknown action.
const WRONG_CALL: i32 = 2;
const NO_SUCH_ACTION: i32 = 3;
/// Reports of hundreds of groups must stay small.
const REASON_CHARS_MAX: usize = 200;

#[derive(Debug, PartialEq)]
enum Verdict {
    Passed,
    Unverified(String),
    Failed(ReadinessFault),
}

/// The resources of one group that are to be checked.
#[derive(Clone, Copy)]
pub(super) struct GroupCheck<'a> {
    pub(super) group: &'a GroupId,
    pub(super) resources: &'a [ResourceOrder],
    pub(super) word: &'a DataFacts,
}

impl GroupCheck<'_> {
    pub(super) fn operation(self, resource: &ResourceOrder) -> Operation {
        Operation {
            op: READINESS_OP,
            group: self.group.clone(),
            resource: resource.spec.id.clone(),
            action: Action::Status,
            timeout: resource.spec.timeouts.status,
            spec: resource.spec.clone(),
            word: self.word.clone(),
            probe: true,
            validates: Vec::new(),
        }
    }
}

/// Returns `None` after a cancellation.
pub(super) async fn check(
    context: &CallContext,
    order: GroupCheck<'_>,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<Findings> {
    let mut findings = Findings::default();
    let calls = ReadOnlyCalls(context);
    // The paths that the earlier resources may create. They are treated like volumes.
    let mut created: Vec<String> = Vec::new();
    for resource in order.resources {
        let mut resource = resource.clone();
        resource.absent.mount_points.extend_from_slice(&created);
        let operation = order.operation(&resource);
        let started = context.journal.started_at(&operation);
        let paths = tokio::select! {
            () = cancellation(cancelled) => return None,
            paths = named_paths::examine(&resource, started) => paths,
        };
        created.extend(paths.may_create);

        let id = &resource.spec.id;
        // The first fault is enough, so skip the validation of later resources.
        if resource.may_run && findings.faults.is_empty() {
            let mut verdict = match resource.validate {
                true => validate(calls, &resource, &operation, &mut created, cancelled).await?,
                false => Verdict::Unverified("it is listed in `no_validate`".to_owned()),
            };
            if let Some(spec) =
                resource.spec.validator().filter(|_| !matches!(verdict, Verdict::Failed(_)))
            {
                let command = Operation { spec: spec.into(), ..operation.clone() };
                match validate(calls, &resource, &command, &mut created, cancelled).await? {
                    Verdict::Passed => {}
                    other => verdict = other,
                }
            }
            if let Some(fault) = paths
                .fault
                .or_else(|| super::changed_address::fault(&resource))
                .filter(|_| resource.validate && !matches!(verdict, Verdict::Failed(_)))
            {
                verdict = invalid(&resource, &fault);
            }
            if verdict == Verdict::Passed
                && !resource.absent.device
                && let Some(fault) = unreadable_disk(calls, &operation, cancelled).await
            {
                verdict = invalid(&resource, &fault);
            }
            match verdict {
                Verdict::Passed => {}
                Verdict::Unverified(reason) => _ = findings.unverified.insert(id.clone(), reason),
                Verdict::Failed(fault) => findings.faults.push(fault),
            }
        }
        if resource.probe && resource.is_new && resource.spec.claims_a(ClaimKind::Address) {
            // The agent would mistake the new address for the one that runs under the same name.
            let mut addresses = resource.spec.claimed(ClaimKind::Address);
            findings.running.extend(addresses.any(|it| has_address(&it)).then(|| id.clone()));
        } else if resource.probe {
            let status = calls.status(&operation, cancelled).await;
            match status.outcome {
                OpOutcome::Done | OpOutcome::RunningPromoted => findings.running.push(id.clone()),
                OpOutcome::Cancelled => return None,
                outcome => {
                    if outcome != OpOutcome::NotRunning {
                        findings.unclear.push(id.clone());
                    }
                    let fault = mounted_disk::find(calls, &operation, status, cancelled).await;
                    findings.faults.extend(fault);
                }
            }
        }
        // The cancellation may have come as a call ended.
        if cancelled.is_terminated() {
            return None;
        }
    }
    Some(findings)
}

/// Calls the resource's agent or its `validate` command. `None` if it was cancelled.
async fn validate(
    calls: ReadOnlyCalls<'_>,
    order: &ResourceOrder,
    operation: &Operation,
    created: &mut Vec<String>,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<Verdict> {
    let absent = &order.absent;
    let is_command = operation.spec.agent != order.spec.agent;
    let first = calls.validate(operation, order, Network::Own, cancelled).await;
    if let Validated::Called { result, is_built_in } = &first {
        let said = |name| result.attributes.get(name).map_or("", String::as_str);
        created.extend(paths(said(CREATES)).map(str::to_owned));

        // The server's configuration may name a path that no parameter does.
        let cannot_skip =
            !is_built_in && said(UNCHECKED).is_empty() && tests_configuration(&order.spec);
        if matches!(result.outcome, OpOutcome::Failed { .. })
            && (is_command || cannot_skip)
            && let Some(path) = absent_path(absent, said(OUTPUT)).or_else(|| {
                absent_path(absent, order.spec.options.validate.as_ref().filter(|_| is_command)?)
            })
        {
            return Some(Verdict::Unverified(shortened(&format!("its test needs {path}"))));
        }
    }
    let first = judge(order, first)?;
    if !matches!(first, Verdict::Failed(_)) {
        return Some(first);
    }
    tokio::select! {
        () = cancellation(cancelled) => return None,
        () = tokio::time::sleep(CONFIRM_AFTER) => {}
    }
    let second = calls.validate(operation, order, Network::Own, cancelled).await;
    // A server's test of its configuration, such as `nginx -t`, may bind the group's address.
    let may_need_address = !absent.addresses.is_empty()
        && matches!(&second, Validated::Called { result, is_built_in }
            if (is_command || !is_built_in) && matches!(result.outcome, OpOutcome::Failed { .. }));
    let verdict = judge(order, second)?;
    if may_need_address && matches!(verdict, Verdict::Failed(_)) {
        match calls.validate(operation, order, Network::BindAnywhere, cancelled).await {
            Validated::Called { result, .. } if result.outcome == OpOutcome::Cancelled => {
                return None;
            }
            Validated::Called { result, .. } if result.outcome == OpOutcome::Done => {
                return Some(Verdict::Unverified("it needs an address of the group".to_owned()));
            }
            _ => {}
        }
    }
    Some(verdict)
}

/// `None` if the call was cancelled.
fn judge(order: &ResourceOrder, validated: Validated) -> Option<Verdict> {
    // A script, or the program that it needs, may be a link into the volume.
    let is_absent = |file: &PathBuf| leads_below(file, &order.absent.mount_points);
    Some(match validated {
        Validated::NoAgent { expected, reason } if expected.iter().any(is_absent) => {
            Verdict::Unverified(shortened(&reason))
        }
        Validated::NoAgent { reason, .. } => {
            let (resource, reason) = (order.spec.id.clone(), shortened(&reason));
            Verdict::Failed(ReadinessFault::AgentMissing { resource, reason })
        }
        Validated::NoDependency { file, reason } if is_absent(&file) => {
            Verdict::Unverified(shortened(&reason))
        }
        Validated::NoDependency { reason, .. } | Validated::StillHangs { reason } => {
            invalid(order, &reason)
        }
        Validated::Called { result, is_built_in } => judge_call(order, &result, is_built_in)?,
    })
}

fn judge_call(order: &ResourceOrder, result: &OpResult, is_built_in: bool) -> Option<Verdict> {
    let spec = &order.spec;
    let unchecked = result.attributes.get(UNCHECKED);
    let no_action = || Verdict::Unverified("its agent has no `validate` action".to_owned());
    let (code, message) = match result.outcome {
        OpOutcome::Cancelled => return None,
        OpOutcome::Done | OpOutcome::RunningPromoted => {
            return Some(
                unchecked.map_or(Verdict::Passed, |it| Verdict::Unverified(shortened(it))),
            );
        }
        _ if !order.is_routine && result.attributes.contains_key(MAY_START) => {
            return Some(Verdict::Unverified(shortened(
                result.reason.as_deref().unwrap_or_default(),
            )));
        }
        // Not every agent has the action.
        OpOutcome::Failed { code: NO_SUCH_ACTION } => return Some(no_action()),
        OpOutcome::Failed { code: WRONG_CALL }
            if spec.agent.class == AgentClass::Own && !is_built_in =>
        {
            return Some(no_action());
        }
        OpOutcome::Failed { .. }
            if order.is_edited
                && is_built_in
                && !(order.absent.interface
                    && result.attributes.contains_key(MISSING_INTERFACE)) =>
        {
            (None, "validate failed".to_owned())
        }
        // The agent's `status` reports such a fault to placement, and does so at once.
        _ if spec.observe_everywhere && result.attributes.contains_key("outside") => {
            let missing = result.attributes.get(MISSING_INTERFACE);
            return Some(missing.map_or(Verdict::Passed, |it| {
                Verdict::Unverified(format!("there is no interface {it}"))
            }));
        }
        OpOutcome::Missing => (None, "it was not found".to_owned()),
        OpOutcome::Failed { code } => {
            (Some(code), format!("validate failed with exit code {code}"))
        }
        OpOutcome::NotRunning => (Some(7), "validate failed with exit code 7".to_owned()),
        OpOutcome::Signalled { signal } => (None, format!("signal {signal} ended validate")),
        OpOutcome::TimedOut => (None, format!("validate took over {}", spec.timeouts.status)),
    };
    let said = result.reason.as_deref().map(|it| it.trim_start_matches("ocf-exit-reason:"));
    let message = said.unwrap_or(&message);
    // An agent that skips what is absent fails only for a real fault.
    let skips_absent_parts = is_built_in || unchecked.is_some();
    Some(match code {
        Some(code)
            if !skips_absent_parts && explains_failure(&order.absent, spec, code, message) =>
        {
            Verdict::Unverified(shortened(message))
        }
        _ => invalid(order, message),
    })
}

fn invalid(order: &ResourceOrder, reason: &str) -> Verdict {
    let (resource, reason) = (order.spec.id.clone(), shortened(reason));
    Verdict::Failed(ReadinessFault::Invalid { resource, reason })
}

fn shortened(reason: &str) -> String {
    reason.trim_end_matches('.').chars().take(REASON_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::operation;
    use crm_core::data::readiness::AbsentParts;
    use std::sync::Arc;

    /// A resource after the mount of `/data1`.
    fn order(config: &str) -> ResourceOrder {
        let mut spec = operation("app", Action::Status).spec;
        Arc::make_mut(&mut spec).params.insert("config".to_owned(), config.to_owned());
        let absent = AbsentParts { mount_points: vec!["/data1".into()], ..AbsentParts::default() };
        ResourceOrder { absent, ..ResourceOrder::new(&spec) }
    }

    fn is_fault(config: &str, validated: Validated) -> bool {
        matches!(judge(&order(config), validated), Some(Verdict::Failed(_)))
    }

    fn called(outcome: OpOutcome, unchecked: bool, is_built_in: bool) -> Validated {
        let reason = Some("there is no user shop for /data1/app".to_owned());
        let attributes = unchecked.then(|| (UNCHECKED.to_owned(), "the data".to_owned()));
        let result = OpResult { outcome, reason, attributes: attributes.into_iter().collect() };
        Validated::Called { result, is_built_in }
    }

    #[test]
    fn a_message_that_names_the_volume_excuses_nothing() {
        let failed = OpOutcome::Failed { code: 5 };
        assert!(is_fault("/data1/app.conf", called(failed, false, true)));
        assert!(is_fault("/etc/app.conf", called(failed, false, false)));
        assert!(!is_fault("/data1/app.conf", called(failed, false, false)));
    }

    #[test]
    fn an_agent_that_reports_what_it_skips_is_judged_by_its_exit_code() {
        let passed = judge(&order("/data1/app.conf"), called(OpOutcome::Done, true, false));
        assert_eq!(passed, Some(Verdict::Unverified("the data".to_owned())));
        assert!(is_fault("/data1/app.conf", called(OpOutcome::Failed { code: 5 }, true, false)));
    }

    #[test]
    fn a_hang_is_always_a_fault_and_a_missing_file_is_one_unless_it_is_on_the_volume() {
        assert!(is_fault("/data1/app.conf", called(OpOutcome::TimedOut, false, false)));
        assert!(is_fault("/data1/app.conf", Validated::StillHangs { reason: String::new() }));
        for (file, expected) in [("/data1/bin/app", false), ("/usr/bin/app", true)] {
            let lacks = Validated::NoDependency { file: file.into(), reason: String::new() };
            assert_eq!(is_fault("", lacks), expected, "{file}");
        }
    }
}
