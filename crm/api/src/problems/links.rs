//! Faults of a node's own interfaces. A node that they cut off must not blame the others.

use super::advice::find_node;
use super::{ClusterProblem, Gravity, ProblemInput, ProblemKind, lost_quorum};
use crate::formatting::names;
use crm_collections::SortedSet;
use crm_core::data::readiness::ReadinessFault;
use crm_core::data::status::event::{LinkFault, SilenceFinding};
use crm_core::data::status::{NodeState, NodeStatus, Warning};
use crm_core::types::id::NodeId;

/// The faults that the node has reported, on links that are still silent.
fn faults<'a>(node: &NodeId, seen: ProblemInput<'a>) -> Vec<(u8, &'a LinkFault)> {
    let status = seen.status;
    let is_local = status.node.as_ref() == Some(node);
    let works = |link: u8| {
        let ends = status.nodes.iter().filter(|other| is_local || other.id == *node);
        ends.flat_map(|other| &other.links).any(|it| it.link == link && it.up)
    };
    let reported = seen.background.nodes.get(node).into_iter().flat_map(|it| &it.link_faults);
    let reported = reported.map(|(link, fault)| (*link, fault));
    // The only node of a cluster needs no link.
    reported.filter(|(link, _)| status.nodes.len() != 1 && !works(*link)).collect()
}

/// Whether this node has found no fault in its own interfaces.
pub(super) fn are_own_links_up(seen: ProblemInput<'_>) -> bool {
    seen.status.node.as_ref().is_some_and(|node| faults(node, seen).is_empty())
}

/// Whether local faults keep this node from receiving heartbeats from any peer.
pub(super) fn is_isolated(seen: ProblemInput<'_>) -> bool {
    let Some(node) = &seen.status.node else { return false };
    let links = seen.status.nodes.iter().map(|node| node.links.len()).max().unwrap_or(0);
    // A direct cable also loses its carrier when the other machine loses power.
    let is_own = |fault: &LinkFault| !matches!(fault, LinkFault::NoCarrier { offline: false, .. });
    links > 0 && faults(node, seen).iter().filter(|(_, fault)| is_own(fault)).count() >= links
}

pub(super) fn isolation(seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let node = seen.status.node.as_ref().filter(|_| is_isolated(seen))?;
    let faults: Vec<&LinkFault> = faults(node, seen).into_iter().map(|it| it.1).collect();
    let mut repairs: Vec<String> = faults.iter().map(|fault| repair(node, fault)).collect();
    repairs.dedup();
    let problem = ClusterProblem::new(ProblemKind::NodeIsolated(node.clone()))
        .node(node)
        .why(names(&faults, faults.len()))
        .next(format!(
            "{}. The other nodes may be well: `crm status` there shows what runs",
            repairs.join("; ")
        ));
    Some(as_grave_as_the_quorum(problem, seen))
}

/// The faults of this node, then those of the reachable others.
pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let local = seen.status.node.iter().filter(|_| !is_isolated(seen));
    let is_other = |node: &&NodeStatus| {
        node.state == NodeState::Online && Some(&node.id) != seen.status.node.as_ref()
    };
    let others = seen.status.nodes.iter().filter(is_other).map(|node| &node.id);
    let of = |node: &NodeId| {
        let problem = |(link, fault): (u8, &LinkFault)| {
            let kind = ProblemKind::LinkFault { node: node.clone(), link, fault: fault.clone() };
            let has_no_carrier = |other: &&NodeStatus| {
                let mut faults = faults(&other.id, seen).into_iter();
                faults.any(|(of, it)| of == link && matches!(it, LinkFault::NoCarrier { .. }))
            };
            let next = match (fault, seen.status.nodes.iter().filter(has_no_carrier).count()) {
                (LinkFault::NoCarrier { .. }, 2..) => format!(
                    "several nodes have lost the carrier of link {link}, so check the switch or the cable that they share"
                ),
                _ => repair(node, fault),
            };
            ClusterProblem::new(kind).node(node).why(fault.to_string()).next(next)
        };
        Vec::from_iter(faults(node, seen).into_iter().map(problem))
    };
    local.chain(others).flat_map(of).collect()
}

/// Whether this finding of the readiness checks repeats a problem that is already reported for a
/// link.
pub(super) fn repeats(problem: &ClusterProblem, seen: ProblemInput<'_>) -> bool {
    let ProblemKind::NodeUnfit { node, fault } = &problem.kind else { return false };
    matches!(fault, ReadinessFault::LinkAddressMissing { .. }) && !faults(node, seen).is_empty()
}

/// Completes the line of a silent link to a reachable node.
pub(super) fn silent_link(
    problem: ClusterProblem,
    node: &NodeId,
    link: u8,
    seen: ProblemInput<'_>,
) -> Option<ClusterProblem> {
    let ends = [seen.status.node.as_ref(), Some(node), seen.status.coordinator.as_ref()];
    let is_faulty = |end: &&NodeId| faults(end, seen).iter().any(|(of, _)| *of == link);
    Some(match ends.into_iter().flatten().find(is_faulty) {
        // The coordinator's view of this node's own fault.
        Some(_) if seen.status.node.as_ref() == Some(node) => return None,
        // Report this as a note, so that one fault raises only one alert.
        Some(end) => ClusterProblem { gravity: Gravity::Note, ..problem }.why(
            match ends.into_iter().flatten().filter(is_faulty).all(|it| it == end) {
                true => format!("that follows from the fault on {end}"),
                false => "that follows from the faults at both ends".to_owned(),
            },
        ),
        None => {
            let (from, place) = (reporter(node, link, seen), suspect(link, seen));
            // This node's own line has both ends already.
            if seen.status.node.as_ref() == Some(node)
                && from.is_some_and(|it| is_silent_here(it, link, seen))
            {
                return None;
            }
            let is_remote = from != seen.status.node.as_ref();
            let why = match from.filter(|_| is_remote) {
                Some(from) => format!("{from} reports that; the other links still work"),
                None => "the other links still work".to_owned(),
            };
            problem.why(why).next(format!("check {place}; `crm status --links` shows each link"))
        }
    })
}

fn is_silent_here(node: &NodeId, link: u8, seen: ProblemInput<'_>) -> bool {
    find_node(seen.status, node)
        .is_some_and(|node| node.links.iter().any(|it| it.link == link && !it.up))
}

/// The warnings are those of this node and of the coordinator, and the links are this node's.
fn reporter<'a>(node: &NodeId, link: u8, seen: ProblemInput<'a>) -> Option<&'a NodeId> {
    if is_silent_here(node, link, seen) { &seen.status.node } else { &seen.status.coordinator }
        .as_ref()
}

/// Where to look. If a link is silent between one node and several others, that node is at fault.
fn suspect(link: u8, seen: ProblemInput<'_>) -> String {
    let pairs = seen.status.warning_details.iter().filter_map(|warning| match warning {
        Warning::LinkDown { node, link: of, .. } if *of == link => {
            Some(SortedSet::from([node, reporter(node, link, seen)?]))
        }
        _ => None,
    });
    let common = pairs.reduce(|common, pair| &common & &pair).unwrap_or_default();
    match Vec::from_iter(common)[..] {
        [node] => format!("the switch port and the firewall of {node} on link {link}"),
        _ => "the switches and firewalls of that network".to_owned(),
    }
}

/// Whether this node receives something from a node that counts as silent.
pub(super) fn is_running(node: &NodeId, seen: ProblemInput<'_>) -> bool {
    let mut warnings = seen.status.warning_details.iter();
    warnings.any(|it| matches!(it, Warning::PacketsRejected { node: from } if from == node))
        || dropped_port(node, seen).is_some()
}

/// This node's finding about a peer whose heartbeats have stopped.
pub(super) fn finding(node: &NodeId, seen: ProblemInput<'_>) -> Option<SilenceFinding> {
    let state = find_node(seen.status, node)?.state;
    let own = seen.background.nodes.get(seen.status.node.as_ref()?)?;
    own.silent_nodes
        .get(node)
        .copied()
        .filter(|_| matches!(state, NodeState::Lost | NodeState::Unseen))
}

pub(super) fn dropped_port(node: &NodeId, seen: ProblemInput<'_>) -> Option<u16> {
    match finding(node, seen)? {
        // Packets for an address that this machine lacks are dropped too.
        SilenceFinding::DroppedHere { port } if !is_isolated(seen) => Some(port),
        _ => None,
    }
}

/// Heartbeats that reach this machine, and not its daemon.
pub(super) fn firewall(seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let node = seen.status.node.as_ref()?;
    let others = seen.status.nodes.iter().map(|it| &it.id);
    let from: Vec<NodeId> = others.filter(|it| dropped_port(it, seen).is_some()).cloned().collect();
    let port = dropped_port(from.first()?, seen)?;
    let problem = ClusterProblem::new(ProblemKind::HeartbeatsDropped { node: node.clone(), from, port })
        .node(node)
        .why("they reach this machine but not `crmd`, so their sender is running")
        .next(format!(
            "let UDP port {port} in on {node}; `nft list ruleset` or `iptables -S` shows the rules. If none drops them, check the routes and `rp_filter`"
        ));
    Some(as_grave_as_the_quorum(problem, seen))
}

/// The cause of a lost quorum must stand before it.
pub(super) fn as_grave_as_the_quorum(
    mut problem: ClusterProblem,
    seen: ProblemInput<'_>,
) -> ClusterProblem {
    if !seen.status.quorum && lost_quorum(seen.status).gravity() == Gravity::Down {
        problem.gravity = Gravity::Down;
    }
    problem
}

fn repair(node: &NodeId, fault: &LinkFault) -> String {
    match fault {
        LinkFault::AddressMissing { .. } => format!(
            "restore the address on {node} (`ip address` there shows what it has), or correct `links` in cluster.yaml and run `crm apply` on a node with a quorum"
        ),
        LinkFault::InterfaceDown { interface } => {
            format!("`ip link set {interface} up` on {node}")
        }
        LinkFault::NoCarrier { interface, .. } => {
            format!("check the cable of {interface} on {node}, and the port at its other end")
        }
        LinkFault::Unbound { .. } => {
            format!("fix that on {node}; `ss -ulpn` there shows which program has the port")
        }
    }
}
