//! `crm fence-drill`: tests a node's fencing devices. It only queries the power state, unless `--cycle` is given.

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::{Failure, Output};
use crate::render;
use crate::setup_checks::fence_wiring::{DrillMarker, miswiring};
use crate::steps::confirm::agreed;
use crm_api::{DeviceCheck, Exit, Reply, Request};
use crm_config::{DeviceKind, FenceTraits};
use crm_core::data::command::Command;
use crm_core::data::status::{NodeState, Status};
use crm_core::types::id::NodeId;
use std::time::{Duration, Instant};

pub(super) fn run(
    place: &NodePaths,
    session: &mut Session,
    node: &str,
    cycle: bool,
    yes: bool,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let status = session.status()?;
    let target = NodeId::new(node);
    if cycle {
        may_be_cycled(&status, &target)?;
    }
    let checks = ask(session, &status, &target, false)?;
    output.text(&render::devices::draw(&checks, &Status::default(), output))?;
    if let Some(failed) = checks.iter().find(|check| check.problem.is_some()) {
        let problem = failed.problem.clone().unwrap_or_default();
        return Err(Failure::failed(format!(
            "device {} of node {node} cannot be used from here: {problem}",
            failed.number()
        )));
    }
    let asked: Vec<&DeviceCheck> = checks.iter().filter(|check| check.checkable).collect();
    if asked.is_empty() {
        return Err(Failure::refused(
            format!("the device of node {node} has no way to report its power state"),
            "add a `check` next to the `command`: it must exit with 0 for on and 2 for off",
        ));
    }
    let heard = status.nodes.iter().any(|n| n.id == target && n.state == NodeState::Online);
    if heard && let Some(off) = asked.iter().find(|check| check.on == Some(false)) {
        return Err(Failure::failed(format!(
            "device {} reports that node {node} is off, but the node still answers: that device powers another machine, or only one of two power supplies",
            off.number()
        )));
    }
    let cluster = session.config()?.and_then(|text| crm_config::parse(&text).ok());
    if let Some((cluster, me)) = cluster.as_ref().zip(status.node.as_ref())
        && let Some((what, help)) = miswiring(&place.state, cluster, me, &target)
    {
        return Err(Failure::new(Exit::Failed, what, help));
    }
    if !cycle {
        return Ok(Exit::Done);
    }
    let only_powers_off = |check: &DeviceCheck| {
        check.agent == "command" || FenceTraits::of_agent(&check.agent).kind == DeviceKind::Sbd
    };
    let by_hand = checks.iter().all(only_powers_off);
    let then = if by_hand { "until you switch it on by hand" } else { "and on again" };
    if !yes && !agreed(&format!("power node {node} off {then}? It runs no groups."))? {
        return Err(Failure::refused("not confirmed", "pass --yes to confirm"));
    }

    // Check again: a group may have moved there while the prompt was open.
    may_be_cycled(&session.status()?, &target)?;
    let marker = cluster.map(|cluster| DrillMarker::write(&place.state, &cluster, &target));
    let said = match session.change(Command::Fence { node: target.clone() }) {
        Err(failure) if failure.exit == Exit::TimedOut => {
            output.line(format!("waiting for the devices of node {node}"))?;
            wait_until_dead(session, &target)?.ok_or(failure)?
        }
        other => other?,
    };
    drop(marker);
    output.line(said)?;

    let checks = ask(session, &status, &target, true)?;
    if is_switched_on(&checks) {
        if checks.iter().any(|check| check.problem.is_some()) {
            output.text(&render::devices::draw(&checks, &Status::default(), output))?;
        }
        output.line(format!("node {node} is switched on; `crm online {node}` when it is back"))?;
        output.line(format!("then `crm status` on {node} shows whether another drill is due"))?;
        return Ok(Exit::Done);
    }
    let is_left_off = |check: &DeviceCheck| only_powers_off(check) && check.on != Some(true);
    if checks.iter().any(is_left_off) && checks.iter().all(|check| check.problem.is_none()) {
        output.line(format!(
            "a `command` or `fence_sbd` only powers off: switch node {node} on by hand, then `crm online {node}`"
        ))?;
        return Ok(Exit::Done);
    }
    output.text(&render::devices::draw(&checks, &Status::default(), output))?;
    Err(Failure::failed(format!(
        "node {node} is confirmed off, but no device has switched it on again"
    )))
}

/// Whether all devices of some level report "on", and no device reports "off".
fn is_switched_on(checks: &[DeviceCheck]) -> bool {
    let reports = |check: &DeviceCheck, on| check.on == Some(on) && check.problem.is_none();
    let mut levels = checks.chunk_by(|one, next| one.level == next.level);
    levels.any(|level| level.iter().all(|check| reports(check, true)))
        && !checks.iter().any(|check| reports(check, false))
}

/// Waits for a fencing that outlasts the command's timeout, as with a cloud or SBD. Returns `None` once the devices' timeouts have passed.
fn wait_until_dead(session: &mut Session, node: &NodeId) -> Result<Option<String>, Failure> {
    let cluster = session.config()?.and_then(|text| crm_config::parse(&text).ok());
    let longest = cluster.map(|cluster| cluster.fencing.longest(node)).unwrap_or_default();
    let until = Instant::now() + Duration::from_micros(longest.as_micros());
    while Instant::now() < until {
        let nodes = session.status()?.nodes;
        if nodes.iter().any(|found| found.id == *node && found.state == NodeState::Dead) {
            return Ok(Some(format!("node {node} is off")));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(None)
}

/// A node may be power-cycled only if it is in standby and runs no group.
fn may_be_cycled(status: &Status, node: &NodeId) -> Result<(), Failure> {
    let Some(found) = status.nodes.iter().find(|found| found.id == *node) else {
        return Err(Failure::refused(format!("there is no node {node}"), "see `crm status`"));
    };
    if !found.standby {
        return Err(Failure::refused(
            format!("node {node} is not in standby, so groups may run or start there"),
            format!("`crm standby {node}` first"),
        ));
    }
    if let Some(group) = status.groups.iter().find(|group| group.owner.as_ref() == Some(node)) {
        return Err(Failure::refused(
            format!("group {} may still be running on node {node}", group.id),
            "wait until `crm status` shows no group there",
        ));
    }
    Ok(())
}

fn ask(
    session: &mut Session,
    status: &Status,
    node: &NodeId,
    on: bool,
) -> Result<Vec<DeviceCheck>, Failure> {
    let Reply::Devices(report) = session.ask(Request::FenceDrill { node: node.clone(), on })?
    else {
        return Err(Failure::failed("the daemon sent no report of its fencing devices"));
    };
    let checks: Vec<DeviceCheck> =
        report.devices.into_iter().filter(|check| check.node == *node).collect();
    if !checks.is_empty() {
        return Ok(checks);
    }
    if status.node.as_ref() == Some(node) {
        return Err(Failure::refused(
            format!("this is node {node}, and a node cannot fence itself"),
            "run this command on another node",
        ));
    }
    Err(Failure::refused(
        format!("node {node} has no fencing device"),
        "the nodes and their devices are listed under `nodes` and `fencing` in the configuration",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::NodeStatus;

    #[test]
    fn only_a_standby_node_that_owns_nothing_is_cycled() {
        let node = |standby| NodeStatus {
            standby,
            ..NodeStatus::new(NodeId::new("beta"), NodeState::Online)
        };
        let start = crm_core::Start {
            id: NodeId::new("alpha"),
            incarnation: crm_core::types::id::Incarnation(1),
            seed: 1,
            stored: crm_core::data::record::Stored::new(crm_core::types::id::StoreId(1)),
            parse: crm_config::parse_for_core,
            joining: true,
            watchdog_left_armed: false,
            first_since_boot: true,
            maintenance_seen: None,
        };
        let now = crm_core::types::time::Time(1);
        let mut status = crm_core::Node::new(now, start).status(now);
        status.nodes = vec![node(false)];
        let beta = NodeId::new("beta");
        assert!(may_be_cycled(&status, &beta).is_err());
        assert!(may_be_cycled(&status, &NodeId::new("nobody")).is_err());
        status.nodes = vec![node(true)];
        assert!(may_be_cycled(&status, &beta).is_ok());
    }
}
