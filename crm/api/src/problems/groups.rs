//! Groups that are not served, and groups that have no other node to go to.

use super::advice::{find_node, obstacles, ways_out};
use super::replicated_data::stuck_owner_advice;
use super::{ClusterProblem, Gravity, NAMED, ProblemInput, ProblemKind, degraded, links, quorum};
use crate::formatting::{left, names};
use crate::replication::{can_take_over, streams_and_can_take_over};
use crate::served::{is_left_broken, is_served, is_silent, reported};
use crate::{Annotations, Failing};
use crm_core::data::packet::GroupPhase;
use crm_core::data::served::database;
use crm_core::data::status::event::SilenceFinding;
use crm_core::data::status::{
    Exclusion, GroupStatus, NodeState, NodeStatus, Obstacle, Protection, Reason, Status, Verdict,
    WithoutQuorum,
};
use crm_core::model::Follow;
use crm_core::types::id::{GroupId, NodeId};
use std::time::Duration;

const FIX_AND_CLEAR: &str = "fix what the error names, then `crm clear GROUP` tries again at once";

/// The problem of one group. Groups with the same finding share a line.
struct Finding {
    kind: fn(Vec<GroupId>) -> ProblemKind,
    why: String,
    awaits: Option<String>,
    /// The operator should begin with `crm why`.
    see_why: bool,
    /// The group's clients are served despite the problem.
    is_served: bool,
    /// GROUP stands for its name, GROUPS for the names of all that share the line.
    next: String,
}

impl Finding {
    fn new(kind: fn(Vec<GroupId>) -> ProblemKind, why: String) -> Finding {
        Finding { kind, why, awaits: None, see_why: false, is_served: false, next: String::new() }
    }

    fn next(self, next: impl Into<String>) -> Finding {
        Finding { next: next.into(), ..self }
    }

    fn see_why(self) -> Finding {
        Finding { see_why: true, ..self }
    }
}

pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let status = seen.status;
    let wanted =
        |group: &&GroupStatus| group.phase == GroupPhase::StopFailed || !status.cluster_stopped;
    let mut lines: Vec<(Finding, Vec<GroupId>)> = Vec::new();
    for group in status.groups.iter().filter(wanted) {
        let Some(mut found) = finding(group, seen) else { continue };
        let retry = group.tries_again_in.filter(|_| group.phase != GroupPhase::Running);
        let retry = retry.map(|span| format!("tries again in {}", left(span.as_micros())));
        found.awaits = found.awaits.or(retry);
        found.is_served = is_served(group, status);
        let same = lines.iter_mut().find(|(first, _)| {
            (first.kind)(Vec::new()) == (found.kind)(Vec::new())
                && (&first.why, &first.next) == (&found.why, &found.next)
                && first.is_served == found.is_served
        });
        match same {
            Some((_, groups)) => groups.push(group.id.clone()),
            None => lines.push((found, vec![group.id.clone()])),
        }
    }
    let lines = lines.into_iter().map(|(finding, groups)| line(finding, groups, seen));
    lines.chain(degraded::problems(seen)).collect()
}

fn line(finding: Finding, groups: Vec<GroupId>, seen: ProblemInput<'_>) -> ClusterProblem {
    let advice = finding.next.replace("GROUPS", &names(&groups, NAMED));
    let next_for =
        |group: &GroupId| match (finding.see_why, advice.replace("GROUP", group.as_str())) {
            (false, next) => next,
            (true, next) if next.is_empty() => format!("`crm why {group}`"),
            (true, next) => format!("`crm why {group}`; {next}"),
        };
    let mut problem = ClusterProblem::new((finding.kind)(groups.clone())).why(finding.why);
    if finding.is_served && problem.gravity == Gravity::Down {
        problem.gravity = Gravity::Risk;
    }
    if let Some(first) = groups.first() {
        problem.next = next_for(first);
        problem.next_after_why = finding.see_why.then(|| advice.replace("GROUP", first.as_str()));
    }
    problem.next_by_group = groups.iter().map(|id| (id.clone(), next_for(id))).collect();
    let since = groups.iter().filter_map(|group| seen.down_since.get(group)).min().copied();
    let is_running = matches!(
        problem.kind,
        ProblemKind::GroupOutOfSight(_)
            | ProblemKind::NoOtherNode(_)
            | ProblemKind::FailedOnNode(_)
    );
    let since = since.filter(|_| !is_running && !finding.is_served);
    ClusterProblem { awaits: finding.awaits, groups, ..problem }.since(since, seen.now)
}

fn down(why: String) -> Finding {
    Finding::new(ProblemKind::GroupDown, why)
}

fn finding(group: &GroupStatus, seen: ProblemInput<'_>) -> Option<Finding> {
    let status = seen.status;
    let owner = group.owner.as_ref().and_then(|owner| status.nodes.iter().find(|n| n.id == *owner));
    let runs_elsewhere = status.other_copies(group).next().is_some();
    if group.stopped_by_operator && group.phase != GroupPhase::StopFailed {
        if runs_elsewhere {
            // The copy has a line of its own.
            return None;
        }
        let order = seen.background.order("stop", group.id.as_str());
        let by = order.map_or("an operator", |order| &order.by);
        let why = format!("{by} ran `crm stop`, which also lasts over reboots");
        let found = Finding::new(ProblemKind::GroupStopped, why);
        return Some(found.next("if it should run: `crm start GROUP`"));
    }
    if let Some(WithoutQuorum::StartsIn(wait)) = group.without_quorum {
        let why = "this node has just started, and gives the other one time to boot (`initdead`)"
            .to_owned();
        let awaits = Some(format!("it is started here in {}", left(wait.as_micros())));
        let found = Finding { awaits, ..Finding::new(ProblemKind::GroupMaybeDown, why) };
        return Some(found.next("wait, or bring the other node up"));
    }
    // A node that has left in order has reported its stop.
    let has_stopped = |node: &NodeStatus| {
        node.state == NodeState::Left
            && (group.phase.is_stopped() || group.phase == GroupPhase::StopFailed)
    };
    if let Some(owner) = owner.filter(|owner| is_silent(owner) && !has_stopped(owner)) {
        return Some(on_silent_node(owner, group, seen));
    }
    let on = owner.map_or("its node", |owner| owner.id.as_str());
    Some(match group.phase {
        GroupPhase::StopFailed => blocked(group, on, status),
        GroupPhase::Running | GroupPhase::Starting | GroupPhase::Stopping
            if group.frozen.is_some() =>
        {
            let why = format!("its clients wait on {on}{}", after(": ", group.frozen.as_deref()));
            if let Some(next) = owner.and_then(|it| stuck_owner_advice(group, &it.id)) {
                return Some(Finding::new(ProblemKind::GroupFrozen, why).next(next));
            }
            let is_database = group.follows.is_some()
                || status.services.iter().any(|it| it.id.as_str() == group.id.as_str());
            Finding::new(ProblemKind::GroupFrozen, why).next(match is_database {
                true => "remove that cause; if a standby is silent, bring it back",
                // A move waits until the copies can be compared again.
                false if !group.data.is_empty() => {
                    "`crm drbd status` on that node shows what the disk waits for; repair that. Do \
                     not stop GROUP while its I/O waits, because the stop would hang"
                }
                false => {
                    "repair that. If its I/O waits, do not stop or move GROUP, because the stop \
                     would hang"
                }
            })
        }
        _ if !status.in_maintenance(&group.id) && is_left_broken(group) => {
            let failure = group.owner.as_ref().and_then(|owner| group.failure_details.get(owner));
            let cause = failure.map_or("", |failure| failure.last().1);
            down(format!(
                "on {on} {cause}; with `on_fail: block` it is neither restarted nor moved"
            ))
            .next(format!("fix the cause on {on}, then `crm clear GROUP` restarts it"))
        }
        GroupPhase::Running if !is_left_broken(group) => {
            return without_another_node(group, status);
        }
        _ if status.interrupted.contains(&group.id) => {
            let of = if status.maintenance.is_some() { "" } else { " GROUP" };
            down("the maintenance began before its start or move was complete".to_owned())
                .next(format!("`crm maintenance off{of}` lets the cluster start it"))
        }
        _ if status.in_maintenance(&group.id) => {
            let failure =
                group.failed_last.as_ref().and_then(|node| group.failure_details.get(node));
            let failure =
                failure.or(group.failure_details.values().next()).filter(|_| owner.is_none());
            let why =
                reported(group).or(failure.map(|it| it.last().1)).unwrap_or("it does not run");
            let of = if status.maintenance.is_some() { "" } else { " GROUP" };
            down(format!("{why}, and the cluster restarts nothing during maintenance")).next(format!(
                "ask the operator who began the maintenance whether that is intended; if not, `crm maintenance off{of}` lets the cluster start it",
            ))
        }
        // Without a quorum the failure is not in the cluster state.
        GroupPhase::Failed if group.without_quorum.is_some() => {
            let cause = after(": ", reported(group));
            down(format!("it failed on {on}, which tries again after a pause{cause}"))
                .next(format!("fix the cause on {on}"))
        }
        _ if let Some(failing) = retried(group, seen) => {
            let Failing { node, error, .. } = failing;
            let awaits = Some("the cluster is trying again".to_owned());
            Finding { awaits, ..down(format!("on {node} {error}")) }.next(FIX_AND_CLEAR)
        }
        GroupPhase::Stopped | GroupPhase::Failed => nowhere(group, seen),
        GroupPhase::Unknown if runs_elsewhere => nowhere(group, seen),
        GroupPhase::Starting | GroupPhase::Running => starting(group, on, seen),
        GroupPhase::Stopping => {
            let step = after("; ", progress(group, seen.background).as_deref());
            Finding::new(ProblemKind::GroupStopping, format!("on {on}, {}{step}", group.reason))
                .next("wait: a stop ends within its timeout, and `crm events -f` shows how")
        }
        GroupPhase::Unknown => {
            let why = match reported(group) {
                Some(text) => format!("on {on} {text}"),
                None => format!("{on} has not reported yet"),
            };
            Finding::new(ProblemKind::GroupUnknown, why).see_why()
        }
    })
}

/// The last failure, while a retry has taken it off the cluster state.
fn retried<'a>(group: &GroupStatus, seen: ProblemInput<'a>) -> Option<&'a Failing> {
    let failing = seen.background.failing.get(&group.id)?;
    (failing.is_retried && group.owner.is_some() && seen.status.quorum).then_some(failing)
}

fn after(separator: &str, text: Option<&str>) -> String {
    text.map(|text| format!("{separator}{text}")).unwrap_or_default()
}

/// Advice for the case that the node with the other copy does not return.
fn stale_advice(group: &GroupStatus) -> Option<String> {
    let node = match Vec::from_iter(group.stale_marks.keys())[..] {
        [only] => only.as_str(),
        _ => "NODE",
    };
    let command = format!("`crm promote --stale {node} GROUP`");
    let advice = format!("only if the newer copy is lost for good, {command} serves the stale one");
    group.reasons.0.contains(&Reason::OnlyStaleCopies).then_some(advice)
}

fn exclusions(group: &GroupStatus) -> Vec<&Exclusion> {
    group.verdicts.iter().filter_map(|it| it.exclusion.as_ref()).collect()
}

fn starting(group: &GroupStatus, on: &str, seen: ProblemInput<'_>) -> Finding {
    let fault = group.reasons.0.iter().find_map(|reason| match reason {
        Reason::AwaitsExternalFault { fault } => Some(fault),
        _ => None,
    });
    if let Some(fault) = fault {
        let others = exclusions(group);
        let others = (!others.is_empty()).then(|| obstacles(&others, seen.status));
        let others = after("; no other node can take it, because ", others.as_deref());
        let found = down(format!("it cannot work on {on} now: {fault}{others}"));
        return match stale_advice(group) {
            Some(stale) => found.next(format!("bring the node with the other copy back; {stale}")),
            None => found.next("repair that fault; GROUP then starts by itself"),
        };
    }
    let step = progress(group, seen.background);
    let step = after(", ", step.as_deref().or(reported(group)));
    Finding::new(ProblemKind::GroupStarting, format!("on {on}{step}")).next(format!(
        "wait: a start that exceeds its timeout fails, and the cluster then tries another node. If it should not take so long, check on {on} what it waits for"
    ))
}

/// Whether a node may be running groups without this node's knowledge.
fn is_out_of_sight(node: &NodeStatus) -> bool {
    matches!(node.state, NodeState::Lost | NodeState::Unseen)
}

/// What the agent of a group that starts or stops is doing: `disk: checking /dev/drbd0`.
#[must_use]
pub fn progress(group: &GroupStatus, background: &Annotations) -> Option<String> {
    let remark = background.progress.get(&group.id)?;
    let busy = matches!(group.phase, GroupPhase::Starting | GroupPhase::Stopping);
    (busy && group.owner.as_ref() == Some(&remark.node))
        .then(|| format!("{}: {}", remark.resource, remark.text))
}

/// If nothing can prove the node dead, a clause that says so.
fn unprotected(node: &str, status: &Status) -> Option<String> {
    matches!(status.protection_kind, Some(Protection::None | Protection::WatchdogsNotArmed)).then(|| {
        format!("; no fencing device is configured to switch {node} off, so the cluster waits for you")
    })
}

/// A stop failed: which resource to stop where, and what `crm clear` does then.
fn blocked(group: &GroupStatus, on: &str, status: &Status) -> Finding {
    let failure = group.failure_details.get(&NodeId::new(on)).map(|it| it.last());
    let mut why =
        format!("a stop failed on {on}, so it may still run there and is started nowhere");
    why.extend(failure.map(|(_, cause)| format!("; {cause}")));
    why.extend(unprotected(on, status));
    let then = match group.stopped_by_operator || status.cluster_stopped {
        _ if group.removed => "GROUP is gone",
        true => "GROUP stays stopped until `crm start`",
        false => "the cluster starts GROUP again",
    };
    let resource = failure.map_or("what is left of GROUP", |(resource, _)| resource);
    Finding::new(ProblemKind::GroupBlocked, why).next(format!(
        "stop {resource} by hand on {on}, then `crm clear GROUP`: {on} repeats the stop, and if that succeeds {then}"
    ))
}

/// The group may still run on the silent node, so no other node may take it yet.
fn on_silent_node(owner: &NodeStatus, group: &GroupStatus, seen: ProblemInput<'_>) -> Finding {
    let (node, status) = (&owner.id, seen.status);
    let maybe_down = |why: String| Finding::new(ProblemKind::GroupMaybeDown, why);
    let silent = match links::finding(node, seen) {
        Some(SilenceFinding::AnswersPing) => {
            format!("{node} ran it and is silent, but answers ping and may still serve it")
        }
        _ => format!("{node} ran it and is silent"),
    };
    // If every silent node is off or has left, no fault of this node can hide a running group.
    let is_blind = quorum::is_own_fault(seen) || links::is_isolated(seen);
    if (is_blind && status.nodes.iter().any(is_out_of_sight))
        || (is_out_of_sight(owner) && links::is_running(node, seen))
    {
        let why = match links::is_running(node, seen) {
            true => format!(
                "it last ran on {node}, which is alive, but whose heartbeats this node cannot use"
            ),
            false => format!("it last ran on {node}, and the fault is on this node"),
        };
        return Finding::new(ProblemKind::GroupOutOfSight, why)
            .next(format!("`crm status` on {node} shows whether it runs"));
    }
    let is_dead = owner.state == NodeState::Dead;
    let found = if is_dead { down(format!("node {node} is off")) } else { maybe_down(silent) };
    let because = |found: Finding, clause: &str| Finding { why: found.why + clause, ..found };
    if quorum::is_minority(status) {
        return because(found, ", and too few nodes are left here to take it over")
            .next(quorum::next_step(seen));
    }
    if status.maintenance.is_some() && (status.quorum || owner.switched_off_in.is_none()) {
        let next = match status.quorum {
            true => "if this is not part of the maintenance, `crm maintenance off`".to_owned(),
            false => format!(
                "if its `crmd` was stopped, start it again. Only if {node} is dead: cut its power, \
                 then `crm confirm-dead {node}` and `crm maintenance off`"
            ),
        };
        return because(found, ", and nothing is fenced or taken over during maintenance")
            .next(format!("check {node}; {next}"));
    }
    if group.reasons.0.iter().any(|reason| matches!(reason, Reason::NoSuccessor { .. })) {
        let mut others = exclusions(group);
        others.retain(|it| it.node != *node);
        let ways = after("; or ", Some(ways_out(group, &others, status).as_str()));
        let clause = format!(", and no other node can run it: {}", obstacles(&others, status));
        return because(found, &clause).next(format!("bring {node} back{ways}"));
    }
    let stale =
        are_all_other_copies_stale(group, node).then_some("every other copy of its data is stale");
    let behind =
        lacks_standby(group, node, status).then_some("no standby is known to have all its commits");
    let without_successor = |found: Finding, why: &str| {
        because(found, &format!(", and {why}"))
            .next(format!("bring {node} back, because no other node will take over"))
    };
    if is_dead {
        return match stale.or(behind) {
            Some(why) => without_successor(found, why),
            None => because(found, ", and another node is about to take over")
                .next("wait; `crm events -f` shows the takeover"),
        };
    }
    let failed = owner.fencing_failure();
    let awaits = owner.switched_off_in.map(|span| match failed {
        Some(_) => format!("the device is tried again in {}", left(span.as_micros())),
        None => format!("{node} is switched off in {}", left(span.as_micros())),
    });
    let found = Finding { awaits, ..found };
    if status.one_way_links.iter().any(|it| it.from == *node && it.link.is_none()) {
        return found.next(format!(
            "repair the one-way link. {node} is alive and keeps what it runs, so nothing is taken over"
        ));
    }
    let failed = failed.map(|reason| format!("; the fencing device of {node} failed: {reason}"));
    match failed.or_else(|| unprotected(node.as_str(), status)) {
        Some(no_proof) => because(found, &no_proof).next(format!(
            "first check {node} (console, network). If it is running, repair its `crmd`, or the network or firewall of either node. \
             Only if it is dead: cut its power, then `crm confirm-dead {node}`, after which {} starts GROUPS. \
             DANGER: if {node} is in fact running, GROUPS will run on two nodes at once",
            successor(group, owner, status)
        )),
        None if let Some(why) = stale.or(behind) => without_successor(found, why),
        None if owner.switched_off_in.is_none() && is_fencing_out_of_reach(owner, seen) => {
            because(found, ", and nothing is taken over without a quorum")
                .next(quorum::next_step(seen))
        }
        None => found.next(format!(
            "wait: another node takes over when {node} is proved off; `crm events -f` shows it"
        )),
    }
}

/// Whether the group is a managed service, or follows one, that no other node may continue.
fn lacks_standby(group: &GroupStatus, owner: &NodeId, status: &Status) -> bool {
    let name = database(&group.id, group.follows.as_ref());
    let service = status.services.iter().find(|service| service.id.as_str() == name);
    service.and_then(|service| service.managed.as_ref()).is_some_and(|managed| {
        let is_primary = managed.ledger.as_ref().is_some_and(|ledger| ledger.primary == *owner);
        is_primary && !managed.nodes.iter().any(|it| it != owner && can_take_over(managed, it))
    })
}

/// Whether this node lacks a quorum for another reason than the missing proof of a death: it has
/// never heard the owner, or has had it fenced already.
fn is_fencing_out_of_reach(owner: &NodeStatus, seen: ProblemInput<'_>) -> bool {
    const ELECTION_TAKES: Duration = Duration::from_secs(5);
    let fenced = seen.background.nodes.get(&owner.id).and_then(|it| it.fenced);
    let was_fenced = fenced.is_some_and(|it| seen.now.saturating_sub(it.at) > ELECTION_TAKES);
    !seen.status.quorum && (was_fenced || owner.state == NodeState::Unseen)
}

fn are_all_other_copies_stale(group: &GroupStatus, owner: &NodeId) -> bool {
    let mut others = group.verdicts.iter().filter(|verdict| verdict.node != *owner);
    let is_stale = |verdict: &Verdict| group.stale_marks.contains_key(&verdict.node);
    let may_never_run_it = |verdict: &Verdict| {
        let obstacle = verdict.exclusion.as_ref().map(|exclusion| &exclusion.obstacle);
        matches!(obstacle, Some(Obstacle::NotPreferred { .. }))
    };
    others.clone().any(is_stale)
        && others.all(|verdict| is_stale(verdict) || may_never_run_it(verdict))
}

/// The node that would start a group once its silent owner is confirmed dead, as far as this node
/// can tell.
fn successor(group: &GroupStatus, owner: &NodeStatus, status: &Status) -> String {
    let able = |node: &&NodeStatus| {
        let against = |verdict: &Verdict| verdict.node == node.id && !verdict.possible;
        node.id != owner.id
            && node.state == NodeState::Online
            && !node.standby
            && !group.verdicts.iter().any(against)
    };
    let mut able = status.nodes.iter().filter(able);
    match (able.next(), able.next()) {
        (Some(only), None) => only.id.to_string(),
        _ => "another node".to_owned(),
    }
}

/// Explains why the group runs on no node.
fn nowhere(group: &GroupStatus, seen: ProblemInput<'_>) -> Finding {
    let status = seen.status;
    if !status.quorum && group.without_quorum.is_none() {
        let found = match status.nodes.iter().any(is_out_of_sight) {
            true => Finding::new(
                ProblemKind::GroupMaybeDown,
                "it does not run here, and without a quorum this node cannot tell whether it runs elsewhere".to_owned(),
            ),
            false => down("nothing is started without a quorum".to_owned()),
        };
        return found.next(quorum::next_step(seen));
    }
    if let Some(found) = group.reasons.0.iter().find_map(|it| awaits_group(it, status)) {
        return found;
    }
    if let Some(found) = after_failures(group, status) {
        return found;
    }
    if let Some(Follow { service, role, .. }) = unheld_role(group, status) {
        return down(format!("no node has role {role} of service {service}")).next(format!(
            "check the servers of {service}; GROUP starts by itself when one of them is {role}"
        ));
    }
    let excluded = exclusions(group);
    if !excluded.is_empty() && excluded.len() == group.verdicts.len() {
        let found = down(obstacles(&excluded, status));
        // A stale copy can only be repaired from a node that has the newer one.
        let mut usable = excluded.clone();
        if !group.stale_marks.is_empty() {
            usable.retain(|other| {
                !group.stale_marks.contains_key(&other.node)
                    && !matches!(other.obstacle, Obstacle::NotPreferred { .. })
            });
        }
        let next = match usable.is_empty() {
            false => ways_out(group, &usable, status),
            true => "bring the node with the newer copy back; `crm why GROUP` names it".to_owned(),
        };
        return found.next(next + &after("; ", stale_advice(group).as_deref()));
    }
    let is_heard = |id: &&NodeId| find_node(status, id).is_some_and(|node| !is_silent(node));
    let why = if let Some(node) = group.elsewhere.keys().find(is_heard) {
        format!("the start waits until node {node} reports that nothing of it runs there")
    } else if let Some(reason @ Reason::AwaitsNeed { .. }) = group.reasons.0.first() {
        reason.to_string()
    } else if let Some(owner) = group.owner.as_ref().filter(|_| !group.ending) {
        format!("node {owner} has not begun the start yet")
    } else if let Some(Reason::AwaitsPreferred { node }) = group.reasons.0.first() {
        return down(format!(
            "the cluster has just started, and gives its preferred node {node} time to boot"
        ))
        .next(format!(
            "start {node}, or wait: another node starts GROUP when that time (`initdead`) is over"
        ));
    } else if group.reason.is_empty() {
        "the coordinator has not placed it yet".to_owned()
    } else {
        group.reason.clone()
    };
    down(why).next("wait; if that lasts: `crm why GROUP`")
}

/// Explains a group that is down because a group that it needs is down.
fn awaits_group(reason: &Reason, status: &Status) -> Option<Finding> {
    let (Reason::ColocatedDown { group } | Reason::StartsAfter { group, .. }) = reason else {
        return None;
    };
    let is_stopped = status.groups.iter().any(|it| it.id == *group && it.stopped_by_operator);
    Some(match is_stopped {
        true => down(format!("{reason}; an operator stopped {group}"))
            .next(format!("`crm start {group}`, after which GROUP starts by itself")),
        false => down(reason.to_string())
            .next(format!("`crm why {group}`; GROUP starts by itself when {group} runs")),
    })
}

/// Explains a group that has failed on a node that could otherwise run it.
fn after_failures(group: &GroupStatus, status: &Status) -> Option<Finding> {
    let is_usable = |id: &NodeId| {
        find_node(status, id).is_some_and(|node| node.state == NodeState::Online && !node.standby)
    };
    let failures: Vec<_> = group.failure_details.iter().filter(|(id, _)| is_usable(id)).collect();
    let latest = failures.iter().find(|(id, _)| group.failed_last.as_ref() == Some(*id));
    let (node, last) = latest.or(failures.last())?;
    let nodes: Vec<&NodeId> = failures.iter().map(|(id, _)| *id).collect();
    let place = match (nodes.len(), latest) {
        (1, _) => format!("on {node} "),
        (_, Some(_)) => format!("it failed on {}, last on {node}: ", names(&nodes, NAMED)),
        (_, None) => format!("it failed on {}, on {node}: ", names(&nodes, NAMED)),
    };
    let mut others = exclusions(group);
    others.retain(|it| !nodes.contains(&&it.node));
    let (mut why, mut next) = (place + last.last().1, FIX_AND_CLEAR.to_owned());
    if !others.is_empty() {
        why += &format!("; {}", obstacles(&others, status));
        next += &format!("; or {}", ways_out(group, &others, status));
    }
    Some(down(why).next(next))
}

/// What the group follows, if that is a role of an observed service which no node has.
fn unheld_role<'a>(group: &'a GroupStatus, status: &Status) -> Option<&'a Follow> {
    let follow = group.follows.as_ref().filter(|_| status.complete)?;
    let service = status.services.iter().find(|service| service.id == follow.service)?;
    let fits = |role: &String| *role == follow.role || Some(role) == follow.otherwise.as_ref();
    (service.managed.is_none() && !service.roles.values().any(fits)).then_some(follow)
}

/// Reports a running group that would not survive the next fault of its node, or that has failed on
/// another node.
fn without_another_node(group: &GroupStatus, status: &Status) -> Option<Finding> {
    let service = status.services.iter().find(|it| it.id.as_str() == group.id.as_str());
    let managed = service.and_then(|it| it.managed.as_ref());
    let (mut excluded, mut has_successor) = (Vec::new(), false);
    for other in group.verdicts.iter().filter(|it| Some(&it.node) != group.owner.as_ref()) {
        match other.exclusion.as_ref().map(|it| (it, &it.obstacle)) {
            // The group goes to a node with another role when the roles change.
            None | Some((_, Obstacle::OtherRole { .. })) => has_successor = true,
            // A standby's backlog prevents only a switchover, and has a line of its own.
            Some((_, Obstacle::NotEligible { .. }))
                if managed.is_some_and(|it| streams_and_can_take_over(it, &other.node)) =>
            {
                has_successor = true;
            }
            // The operator configured it so.
            Some((_, Obstacle::NotPreferred { .. } | Obstacle::ServiceNotHere { .. })) => {}
            Some((_, obstacle)) if is_due_to_maintenance(obstacle, group, status) => {}
            Some((exclusion, _)) => excluded.push(exclusion),
        }
    }
    excluded.retain(|it| !has_successor || matches!(it.obstacle, Obstacle::Failed { .. }));
    let kind = if has_successor { ProblemKind::FailedOnNode } else { ProblemKind::NoOtherNode };
    let found = Finding::new(kind, obstacles(&excluded, status));
    (!excluded.is_empty()).then(|| found.next(ways_out(group, &excluded, status)))
}

/// Whether the maintenance of another group or service explains why a node cannot take this group.
fn is_due_to_maintenance(obstacle: &Obstacle, group: &GroupStatus, status: &Status) -> bool {
    match obstacle {
        Obstacle::Need { unmet, .. } => status.maintained.contains_key(&GroupId::new(&unmet.need)),
        // The status does not name the colocated groups, but they are on the same node.
        Obstacle::Colocation => {
            let mut neighbours = status.groups.iter().filter(|other| other.owner == group.owner);
            neighbours.any(|other| status.maintained.contains_key(&other.id))
        }
        _ => false,
    }
}
