//! Nodes that are silent, powered off, away, or reachable but not taking part in the cluster.

use super::advice::is_being_rebooted;
use super::{ClusterProblem, ProblemInput, ProblemKind, links, quorum, too_old};
use crate::formatting::left;
use crate::node_history::{Fenced, LastReport, NodeHistory};
use crm_core::data::status::event::{FenceCause, SilenceFinding};
use crm_core::data::status::{FencingResult, NodeState, NodeStatus, Protection, Warning};
use crm_core::types::id::NodeId;
use std::time::Duration;

const AWAIT_REBOOT: &str = "wait until `crm reboot` has brought it back";

/// How long an unexpected restart is shown.
const SHOWN: Duration = Duration::from_secs(3600);
/// An older `crm fence` does not explain a silence.
const FENCING_TAKES: Duration = Duration::from_secs(60);

pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let nodes = seen.status.nodes.iter();
    let of = |node| {
        let state = too_old::problem(node, seen.status).or_else(|| problem(node, seen));
        [state, refused_reload(node, seen), restarted(node, seen)]
    };
    let witness = seen.status.witness.as_ref().and_then(|it| too_old::problem(it, seen.status));
    nodes.flat_map(of).flatten().chain(witness).collect()
}

fn refused_reload(node: &NodeStatus, seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let id = &node.id;
    let refused = seen.background.refused_reloads.get(id);
    let refused = refused.filter(|_| node.state == NodeState::Online)?;
    let found = ClusterProblem::new(ProblemKind::ReloadRefused(id.clone()))
        .why(&refused.reason)
        .next(format!("fix the cause on {id}, then `systemctl reload crmd` there"));
    Some(found.node(id).since(Some(refused.at), seen.now))
}

fn problem(node: &NodeStatus, seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let id = &node.id;
    let silent = node.silent_for.map(|span| Duration::from_micros(span.as_micros()));
    let since = silent.map(|silent| seen.now.saturating_sub(silent));
    let new = |kind: fn(NodeId) -> ProblemKind| ClusterProblem::new(kind(id.clone()));
    let is_deaf = seen.status.one_way_links.iter().any(|it| it.to == *id && it.link.is_none());
    let was_fenced = history(node, seen).is_some_and(|it| it.fenced.is_some());
    let found = match node.state {
        // An isolated node receives no heartbeats at all, so it cannot judge its peers.
        NodeState::Lost | NodeState::Unseen if links::is_isolated(seen) => return None,
        _ if links::dropped_port(id, seen).is_some() => return None,
        NodeState::Lost | NodeState::Unseen if links::is_running(id, seen) => {
            new(ProblemKind::NodeSilent)
                .why("it is running, but this node cannot use its packets")
                .next("give both nodes the same authkeys and cluster name")
        }
        // A proof of death ends with its epoch, and a new daemon knows of none.
        NodeState::Lost | NodeState::Unseen if was_fenced && node.switched_off_in.is_none() => {
            off(new(ProblemKind::NodeSilent), node, since, seen)
        }
        NodeState::Dead if is_deaf => new(ProblemKind::NodeOff)
            .why(
                "it received no heartbeats, probably because of its firewall, and was fenced \
                 before it could fence the working nodes",
            )
            .next(
                "switch it on if it is still off, and correct its firewall; it rejoins by itself",
            ),
        NodeState::Lost if is_left_on(node, seen) => new(ProblemKind::NodeSilent)
            .why("it is in standby and runs nothing, so it has not been fenced")
            .next(
                "bring it back first: a command that changes the cluster, such as `crm apply`, \
                 would power it off",
            ),
        NodeState::Lost => {
            let mut lost = silent_node(new(ProblemKind::NodeSilent), node, seen);
            let failed = node.fencing_failure().is_some();
            let step = if failed {
                "fencing is tried again"
            } else {
                "its fencing device switches it off"
            };
            lost.awaits =
                node.switched_off_in.map(|span| format!("{step} in {}", left(span.as_micros())));
            lost
        }
        // A drill sends the same order as `crm fence`, and only to a node in standby.
        NodeState::Dead
            if node.standby && ran("fence", FENCING_TAKES, node, since, seen).is_some() =>
        {
            new(ProblemKind::NodeOff)
                .why(format!(
                    "{}, or a drill that does so",
                    ran("fence", FENCING_TAKES, node, since, seen).unwrap_or_default()
                ))
                .next(format!(
                    "switch it on unless the drill did; `crm online {id}` when it is back"
                ))
        }
        NodeState::Dead => off(new(ProblemKind::NodeOff), node, since, seen),
        NodeState::Unseen | NodeState::Left if node.switched_off_in.is_some() => {
            let mut absent = new(ProblemKind::NodeUnseen)
                .why("it had groups and may be booting, so they are not started elsewhere yet")
                .next(format!("wait, or run `crm fence {id}` to continue without it"));
            absent.awaits = node
                .switched_off_in
                .map(|span| format!("it is fenced in {}", left(span.as_micros())));
            absent
        }
        NodeState::Unseen => new(ProblemKind::NodeUnseen)
            .why(format!(
                "no heartbeat has arrived from it since this node's `crmd` started{}",
                links::finding(id, seen).map(|it| format!("; {it}")).unwrap_or_default()
            ))
            .next(
                "switch it on if it is off; otherwise `systemctl start crmd` there, or check its \
                 network",
            ),
        NodeState::Left if is_being_rebooted(seen.status, id) => {
            new(ProblemKind::NodeLeft).why("it is its turn in `crm reboot`").next(AWAIT_REBOOT)
        }
        NodeState::Left => new(ProblemKind::NodeLeft)
            .why(match seen.background.order("leave", id.as_str()) {
                Some(order) if order.by.contains('(') => {
                    format!("{} ran `crm leave` there; nothing failed", order.by)
                }
                _ => "its `crmd` was stopped cleanly, as at a shutdown; nothing failed".to_owned(),
            })
            .next(format!(
                "when the work on {id} is done, `systemctl start crmd` there brings it back{}",
                then_online(node)
            )),
        // The line about the quorum says what this node waits for.
        NodeState::Joining if Some(id) == seen.status.node.as_ref() && !seen.status.quorum => {
            return None;
        }
        NodeState::Joining => new(ProblemKind::NodeJoining)
            .next("if that lasts: `crm status` there shows what it waits for"),
        NodeState::Online if !node.voter && !node.never_votes && votes_elsewhere(seen) => {
            // With one of these warnings, waiting does not restore the node's vote. The warning has
            // its own line.
            let causes = [
                Warning::StateRolledBack { node: id.clone() },
                Warning::NotFollowing { node: id.clone() },
            ];
            if causes.iter().any(|it| seen.status.warning_details.contains(it)) {
                return node.standby.then(|| standby(node, seen));
            }
            new(ProblemKind::NodeNotVoting)
                .why("it gets its vote once it has been reachable for `rejoin_after`")
                .next("wait; no command is needed")
        }
        NodeState::Online if node.standby => return Some(standby(node, seen)),
        NodeState::Online => return None,
    };
    Some(found.node(id).since(since, seen.now))
}

/// R40: the idle node of a pair is not fenced for its silence.
fn is_left_on(node: &NodeStatus, seen: ProblemInput<'_>) -> bool {
    let status = seen.status;
    let is_pair = status.nodes.len() == 2 && status.witness.is_none();
    let owns = status.groups.iter().any(|group| group.owner.as_ref() == Some(&node.id));
    let is_due = node.switched_off_in.is_some() || node.fencing_failure().is_some();
    is_pair && node.standby && node.voter && status.fencing_times.is_some() && !owns && !is_due
}

fn standby(node: &NodeStatus, seen: ProblemInput<'_>) -> ClusterProblem {
    let id = &node.id;
    if is_being_rebooted(seen.status, id) {
        return ClusterProblem::new(ProblemKind::NodeStandby(id.clone()))
            .why("it is its turn in `crm reboot`")
            .next(AWAIT_REBOOT)
            .node(id);
    }

    let order = seen.background.order("standby", id.as_str());
    let by = order.map_or("an operator", |order| &order.by);
    let found = ClusterProblem::new(ProblemKind::NodeStandby(id.clone()));
    let mut groups = seen.status.groups.iter();
    let found = match groups.find(|group| group.owner.as_ref() == Some(id) && !group.ending) {
        Some(kept) => found
            .why(format!(
                "{by} ran `crm standby {id}`, but it still serves {}: {}",
                kept.id, kept.reason
            ))
            .next(format!("do not switch {id} off yet; `crm online {id}` calls the standby off")),
        None => found
            .why(format!(
                "{by} ran `crm standby {id}`, so it takes no groups; that does not end by itself"
            ))
            .next(format!("when the work on {id} is done: `crm online {id}`")),
    };
    found.node(id).since(order.map(|order| order.at), seen.now)
}

/// Who ran `crm VERB NODE`, if that was at most `ahead` before the node fell silent.
fn ran(
    verb: &str,
    ahead: Duration,
    node: &NodeStatus,
    silent_since: Option<Duration>,
    seen: ProblemInput<'_>,
) -> Option<String> {
    let id = &node.id;
    let order = seen.background.order(verb, id.as_str())?;
    // The node has already come back from the fencing that this command caused.
    let past = history(node, seen).and_then(|it| it.past_fencing);
    let is_spent = past.is_some_and(|(_, fenced)| fenced.at >= order.at);
    (!is_spent && order.at.saturating_add(ahead) >= silent_since.unwrap_or(seen.now))
        .then(|| format!("{} ran `crm {verb} {id}`", order.by))
}

fn history<'a>(node: &NodeStatus, seen: ProblemInput<'a>) -> Option<&'a NodeHistory> {
    seen.background.nodes.get(&node.id)
}

fn then_online(node: &NodeStatus) -> String {
    match node.standby {
        true => format!("; it is in standby, so then `crm online {}`", node.id),
        false => String::new(),
    }
}

/// A node that is back after a crash or a fencing.
fn restarted(node: &NodeStatus, seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let history = history(node, seen).filter(|_| node.state == NodeState::Online)?;
    let restart = history.restart.as_ref().filter(|it| seen.now.saturating_sub(it.at) < SHOWN)?;
    let fencing = history.past_fencing.filter(|(_, fenced)| fenced.at > restart.previous_start);
    let cause = match fencing {
        Some((Some(FenceCause::Operator), _)) => "an operator had it fenced",
        Some((Some(FenceCause::CannotServe), _)) => {
            "it was fenced because it had lost its network, or its writes stayed suspended"
        }
        Some((Some(FenceCause::StopFailed), _)) => "it was fenced because a stop failed",
        Some((_, Fenced { was_off: true, .. })) => "it was found without power",
        Some(_) => "it fell silent and was fenced",
        None if restart.kept_groups => {
            "its `crmd` crashed or was killed, and was started again; its groups kept running"
        }
        None => "its `crmd` or the whole machine ended unexpectedly",
    };
    let logs = if restart.kept_groups {
        "`journalctl -u crmd`"
    } else {
        "`journalctl -u crmd` and `journalctl -b -1`"
    };
    let report = restart.report.as_ref().map(|it| format!("; its last report was that {it}"));
    let found = ClusterProblem::new(ProblemKind::NodeRestarted(node.id.clone()))
        .why(format!("{cause}{}", report.unwrap_or_default()))
        .next(format!("no command is needed; {logs} on {} may show more", node.id));
    Some(found.node(&node.id).since(Some(restart.at), seen.now))
}

fn silent_node(found: ClusterProblem, node: &NodeStatus, seen: ProblemInput<'_>) -> ClusterProblem {
    let history = history(node, seen);
    let finding = links::finding(&node.id, seen);
    let answers = finding == Some(SilenceFinding::AnswersPing);
    let why = match history.and_then(NodeHistory::last_words) {
        Some(report) => format!("its last report was that {report}"),
        None if answers => "its machine still answers ping, so it is overloaded, its `crmd` has \
            ended or hangs, or its heartbeats are lost on the way"
            .to_owned(),
        None if node.fencing_failure().is_some() => "its fencing device fails too, so the machine \
            may have lost its power or network"
            .to_owned(),
        None if finding.is_some() && links::are_own_links_up(seen) => "it does not answer ping \
            either, while this node's own interfaces are up. Most likely it has lost power or \
            crashed; a fault of the network on its side looks the same"
            .to_owned(),
        None if finding.is_some() => "it does not answer ping either, so probably the machine is \
            off or hangs, or the network to it has failed"
            .to_owned(),
        None => "the machine, its `crmd` or the network between the two has failed, and this node \
            cannot tell which"
            .to_owned(),
    };
    found.why(why).next(match history.and_then(|it| it.last_report.as_ref()) {
        Some(LastReport::Exited { .. }) => format!("`systemctl start crmd` on {}", node.id),
        _ if answers => format!(
            "check the load and `systemctl status crmd` on {}, and `systemctl restart crmd` if it \
             has ended or hangs; otherwise check that its heartbeats can get here",
            node.id
        ),
        _ if quorum::is_minority(seen.status)
            && seen.devices.iter().any(|it| it.node == node.id && it.checkable) =>
        {
            format!(
                "`crm fence-drill {}` asks its fencing device whether it has power, and switches \
                 nothing. If it has, check its `crmd`, the network and the firewalls",
                node.id
            )
        }
        _ => {
            "check the machine and `systemctl status crmd` there; if `crmd` is running, check the \
             network and the firewalls of both nodes"
                .to_owned()
        }
    })
}

/// Why the node was fenced or counts as dead, and how to get it back.
fn off(
    found: ClusterProblem,
    node: &NodeStatus,
    silent_since: Option<Duration>,
    seen: ProblemInput<'_>,
) -> ClusterProblem {
    let history = history(node, seen).cloned().unwrap_or_default();
    let ran = |verb, ahead| ran(verb, ahead, node, silent_since, seen);
    let fence = ran("fence", FENCING_TAKES).or_else(|| {
        let asked = history.fence_cause == Some(FenceCause::Operator);
        asked.then(|| format!("an operator ran `crm fence {}`", node.id))
    });
    let by_device =
        history.fenced.is_some() || node.fencing_result == Some(FencingResult::ProvedDead);
    let proof = match seen.status.protection_kind {
        _ if by_device => "the cluster had it powered off",
        Some(Protection::Watchdogs) => "its watchdog has reset it",
        _ => "it is proved dead",
    };
    let stop_failed = history.fence_cause == Some(FenceCause::StopFailed)
        || matches!(history.last_report, Some(LastReport::StopFailed { .. }));
    let report = history.last_words();
    let logs = "read `journalctl -b -1` there to learn what happened";
    let confirmation = ran("confirm-dead", Duration::ZERO);
    let (why, then) = if let Some(order) = &confirmation {
        (format!("it fell silent, and {order}"), logs)
    } else if let Some(order) = fence {
        (order, "")
    } else if stop_failed {
        let report = report.map(|report| format!(": {report}")).unwrap_or_default();
        let then = "find out why the stop failed (`journalctl -b -1 -u crmd` there)";
        (format!("a stop failed there, so {proof} to protect the data{report}"), then)
    } else if let Some(Fenced { was_off: true, .. }) = history.fenced {
        let why = "it lost power or shut down: it fell silent, and its fencing device found it off";
        (why.to_owned(), "check its power supply and hardware")
    } else {
        let cause = match report {
            Some(report) => format!("its last report was that {report}"),
            None if history.answered_ping => {
                "its machine still answered ping, so it was overloaded, its `crmd` hung or ended, \
                 or its heartbeats were lost on the way"
                    .to_owned()
            }
            None => "it hung, crashed, or lost its network or power".to_owned(),
        };
        (format!("it stopped sending heartbeats, so {proof}; {cause}"), logs)
    };
    let mut powers = seen.devices.iter().filter(|it| it.node == node.id).map(|it| it.on).peekable();
    let is_on_again = by_device && powers.peek().is_some() && powers.all(|on| on == Some(true));
    let start = match is_on_again {
        true => "its power is on again, so wait for its boot or run `systemctl start crmd` there",
        false if history.powered_on => {
            "the cluster has asked its device to switch it on, so wait for its boot"
        }
        false => "switch it on (the cluster does not)",
    };
    let then = if then.is_empty() { String::new() } else { format!(", and {then}") };
    let rejoins = match confirmation {
        Some(_) => format!("`crm status` on {} then shows whether it needs a manual join", node.id),
        None => format!("{} rejoins by itself when `crmd` starts", node.id),
    };
    found.why(why).next(format!("{start}{then}; {rejoins}{}", then_online(node)))
}

/// If no node votes, the record is not known yet, which is a different problem.
fn votes_elsewhere(seen: ProblemInput<'_>) -> bool {
    seen.status.quorum && seen.status.nodes.iter().any(|node| node.voter)
}
