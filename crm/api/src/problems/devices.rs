//! Fencing devices that a node could not use now, those that are miswired, and watchdogs that
//! protect nothing.

use super::{ClusterProblem, ProblemInput, ProblemKind};
use crate::DeviceCheck;
use crate::node_history::UnusableDevice;
use crm_core::data::readiness::{NodeFindings, WatchdogFault};
use crm_core::data::status::{MiswiredDevice, NodeState};
use crm_core::model::SBD_AGENT;
use crm_core::types::id::NodeId;
use std::time::Duration;

pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let broken = seen.devices.iter().filter_map(|device| Some((device, device.problem.as_ref()?)));
    broken
        .map(|(device, problem)| {
            let node = &device.node;
            let kind =
                ProblemKind::DeviceFailed { node: node.clone(), agent: device.agent.clone() };
            let since = failing_since(device, seen);
            ClusterProblem::new(kind).node(node).since(since, seen.now).why(problem).next(repair(
                node,
                &device.agent,
                "here",
            ))
        })
        .chain(failed_elsewhere(seen))
        .chain(seen.status.miswired.iter().map(miswired))
        .chain(seen.status.readiness.iter().filter_map(watchdog))
        .collect()
}

/// The last successful check does not date the failure, because checks are minutes apart.
fn failing_since(device: &DeviceCheck, seen: ProblemInput<'_>) -> Option<Duration> {
    let history = seen.background.nodes.get(seen.status.node.as_ref()?)?;
    let mut unusable = history.unusable_devices.iter();
    unusable.find(|known| known.node == device.node && known.device == device.number())?.since
}

fn watchdog((node, findings): (&NodeId, &NodeFindings)) -> Option<ClusterProblem> {
    let kind = ProblemKind::WatchdogNotInEffect { node: node.clone() };
    let problem = ClusterProblem::new(kind).node(node);
    Some(match findings.watchdog.as_ref()? {
        WatchdogFault::Unusable(error) => problem.why(error).next(format!(
            "on {node}, load its driver now and at every boot, or correct `watchdog` in cluster.yaml; crmd then arms it by itself"
        )),
        WatchdogFault::TooFewVotes => problem
            .why("a watchdog proves a node dead only in a cluster with at least three votes")
            .next("add a witness, a third node or fencing devices"),
    })
}

fn repair(node: &NodeId, agent: &str, place: &str) -> String {
    // The sbd of a dead node fails its check too, and the message on the disk is still a proof.
    if agent == SBD_AGENT {
        return format!(
            "check the shared disk, and sbd if {node} is running, then `crm fence-drill {node}` {place}"
        );
    }
    format!(
        "repair the device, its network or its login, then `crm fence-drill {node}` {place}; until then it cannot prove {node} off for a takeover"
    )
}

/// A node never checks its own fencing device, so only the other nodes can report that the device
/// has failed.
fn failed_elsewhere(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let mut all: Vec<ClusterProblem> = Vec::new();
    let others = seen.status.nodes.iter().filter(|it| Some(&it.id) != seen.status.node.as_ref());
    for from in others.filter(|it| it.state == NodeState::Online).map(|it| &it.id) {
        let history = seen.background.nodes.get(from);
        for device in history.into_iter().flat_map(|it| &it.unusable_devices) {
            let UnusableDevice { node, agent, error, since, .. } = device;
            let fails_here = seen.devices.iter().any(|it| it.node == *node && it.problem.is_some());
            if fails_here || all.iter().any(|known| known.node.as_ref() == Some(node)) {
                continue;
            }
            let kind = ProblemKind::DeviceFailed { node: node.clone(), agent: agent.clone() };
            let problem = ClusterProblem::new(kind).node(node).why(error).next(repair(
                node,
                agent,
                &format!("on {from}"),
            ));
            let what =
                format!("the fencing device of node {node} ({agent}) cannot be used from {from}");
            all.push(ClusterProblem { what, ..problem }.since(*since, seen.now));
        }
    }
    all
}

fn miswired(device: &MiswiredDevice) -> ClusterProblem {
    let MiswiredDevice { node, number, agent, checkable } = device;
    let kind = ProblemKind::DeviceMiswired {
        node: node.clone(),
        number: number.clone(),
        agent: agent.clone(),
    };
    let problem = ClusterProblem::new(kind).node(node);
    if agent == SBD_AGENT {
        let what = format!("fencing device {number} ({agent}) cannot prove {node} off");
        return ClusterProblem { what, ..problem }
            .why(format!("its sbd did not react to a message while {node} was running"))
            .next(format!("start sbd on {node}, then `crm fence-drill {node}` on another node"));
    }

    let next = match checkable {
        true => format!(
            "correct its address, plug or cabling, or switch its outlet on, then `crm fence-drill {node}`"
        ),
        false => "repair the command, give it a `check` that reads the power, and run `crm apply`"
            .to_owned(),
    };
    problem.why(format!(
        "it reported \"off\" while {node} was running, so it controls another machine, or only one \
         of two power supplies. The cluster does not trust it until it reports \"on\""
    ))
    .next(next)
}
