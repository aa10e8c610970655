//! The cards of the nodes and of their fencing devices.

use super::{Badge, Tone};
use crm_api::formatting::lasting;
use crm_api::{DeviceCheck, Snapshot};
use crm_core::data::status::{LinkStatus, NodeState, NodeStatus, Status};
use crm_core::model::{Cluster, Fencing};
use serde::Serialize;
use std::time::Duration;

#[derive(Debug, Serialize)]
pub(super) struct Card {
    name: String,
    state: Option<Badge>,
    lines: Vec<Badge>,
}

pub(super) fn cards(status: &Status) -> Vec<Card> {
    let card = |node: &NodeStatus| Card {
        name: node.id.to_string(),
        state: Some(state(node, status)),
        lines: node.links.iter().map(link).collect(),
    };
    status.nodes.iter().chain(&status.witness).map(card).collect()
}

fn state(node: &NodeStatus, status: &Status) -> Badge {
    let (tone, label) = match node.state {
        NodeState::Online if node.standby => (Tone::Warn, "standby"),
        NodeState::Online if node.leaving => (Tone::Warn, "leaving"),
        NodeState::Online => (Tone::Good, "online"),
        NodeState::Joining => (Tone::Warn, "joining"),
        NodeState::Lost => (Tone::Bad, "lost"),
        NodeState::Dead => (Tone::Bad, "proved dead"),
        NodeState::Unseen => (Tone::Warn, "not seen yet"),
        NodeState::Left => (Tone::Idle, "left"),
    };
    let id = Some(&node.id);
    let groups = status.groups.iter().filter(|group| group.owner.as_ref() == id).count();
    let silent = node.silent_for.filter(|_| tone == Tone::Bad);
    let silent = silent.map(|span| lasting(Duration::from_micros(span.as_micros())));
    let facts = [
        silent.map(|time| format!("silent for {time}")),
        (groups > 0).then(|| format!("{groups} group{}", if groups == 1 { "" } else { "s" })),
        (status.quorum && status.coordinator.as_ref() == id).then(|| "coordinator".to_owned()),
        (!node.voter).then(|| "does not vote".to_owned()),
        (status.node.as_ref() == id).then(|| "serves this page".to_owned()),
    ];
    tone.badge(label, facts.into_iter().flatten().collect::<Vec<_>>().join(" · "))
}

fn link(link: &LinkStatus) -> Badge {
    if !link.up {
        return Tone::Bad.badge(&link.address, "silent");
    }
    let trip = link.round_trip.map(|span| format!("{:.1} ms, ", span.as_secs_f64() * 1000.0));
    let loss = f64::from(link.loss_per_mille) / 10.0;
    let tone = if loss >= 1.0 { Tone::Warn } else { Tone::Good };
    tone.badge(&link.address, format!("{}{loss} % lost", trip.unwrap_or_default()))
}

/// One card for each node that has a device or a watchdog.
pub(super) fn fencing(snapshot: &Snapshot, cluster: Option<&Cluster>) -> Vec<Card> {
    let status = &snapshot.status;
    let card = |node: &NodeStatus| {
        let checks = snapshot.devices.iter().filter(|check| check.node == node.id);
        let mut lines: Vec<Badge> = checks.map(|check| device(check, node, status)).collect();
        // A node does not check its own devices.
        if let Some(Fencing::Devices { devices, .. }) = cluster.map(|cluster| &cluster.fencing)
            && lines.is_empty()
        {
            let own = devices.get(&node.id).into_iter().flatten();
            lines.extend(own.map(|it| Tone::Idle.badge(&it.agent, "checked by the other nodes")));
        }
        lines.extend(node.armed.map(|armed| match armed {
            true => Tone::Good.badge("watchdog", "armed"),
            false => Tone::Warn.badge("watchdog", "not armed"),
        }));
        lines.extend(node.fencing_failure().map(|why| Tone::Bad.badge("last fencing", why)));
        Card { name: node.id.to_string(), state: None, lines }
    };
    status.nodes.iter().map(card).filter(|card| !card.lines.is_empty()).collect()
}

fn device(check: &DeviceCheck, node: &NodeStatus, status: &Status) -> Badge {
    let mut miswired = status.miswired.iter();
    let is_miswired = miswired.any(|it| it.node == check.node && it.number == check.number());
    let power = match (check.on, node.state) {
        (Some(true), NodeState::Online | NodeState::Joining) => "power on, ",
        (Some(false), NodeState::Dead) => "power off, ",
        // The node's state may have changed since the check.
        (Some(true), _) => "power was on, ",
        (Some(false), _) => "power was off, ",
        (None, _) => "",
    };
    let (tone, detail) = match (&check.problem, check.proved_secs) {
        _ if is_miswired => (Tone::Bad, "miswired".to_owned()),
        (Some(problem), _) => (Tone::Bad, problem.clone()),
        (None, Some(secs)) => {
            (Tone::Good, format!("{power}checked {} ago", lasting(Duration::from_secs(secs))))
        }
        (None, None) if check.checkable => (Tone::Idle, "not checked yet".to_owned()),
        (None, None) => (Tone::Idle, "no check is configured".to_owned()),
    };
    tone.badge(&check.agent, detail)
}
