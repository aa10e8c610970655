//! `crm confirm-dead`: the operator vouches that a silent node is off.

use super::confirm_power::needs_switching_off;
use crate::args::ConfirmDead;
use crate::daemon_client::Session;
use crate::output::{Failure, Output, done, say};
use crate::steps::confirm::question;
use crm_api::{Exit, ProblemKind, Snapshot};
use crm_core::data::command::Command;
use crm_core::data::status::{NodeState, NodeStatus, Status, Warning};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

/// R20: the operator sees when the node was last reachable and must type its name. Refused while the node is reachable.
pub(super) fn confirm_dead(
    session: &mut Session,
    args: ConfirmDead,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let (node, overrides) = (args.node.as_str(), args.override_quorum);
    let snapshot = session.snapshot()?;
    let status = &snapshot.status;
    let Some(found) =
        status.nodes.iter().chain(&status.witness).find(|found| found.id.as_str() == node)
    else {
        return Err(Failure::refused(format!("there is no node {node}"), "see `crm status`"));
    };
    if is_heard(found) {
        return Err(Failure::refused(
            format!("node {node} is still reachable, so it is not dead"),
            "power it off first; to only move its groups away, use `crm standby`",
        ));
    }

    let can_go_on = overrides || status.quorum || hears_half_of_the_voters(status);
    let switches_off = needs_switching_off(session, &found.id, &args, can_go_on)?;
    if !switches_off {
        check_signs_of_life(&snapshot, &found.id)?;
    }

    say(confirm_dead_risks(node, found.silent_for, status.quorum));
    if overrides && !status.quorum {
        say(override_risks(status));
    }
    let option = format!("--i-am-certain {node}");
    let typed = match args.i_am_certain {
        Some(typed) => typed,
        None if switches_off => question("type the node's name to switch it off: ", &option)?,
        None => question("type the node's name to confirm that it is powered off: ", &option)?,
    };
    if typed.trim() != node {
        return Err(Failure::refused("the name does not match", "nothing was changed"));
    }

    let node = NodeId::new(node);
    if switches_off {
        output.line(session.change(Command::SwitchOff { node: node.clone() })?)?;
    }
    // An outlet stays on after a BMC has switched its machine off.
    let message = match switches_off || args.ignore_device {
        true => session.confirm_despite_devices(node, overrides)?,
        false => session.change(Command::confirm_dead(node, overrides))?,
    };
    done(output, &message)
}

/// A node counts as silent although its packets arrive, if this node cannot use them.
fn check_signs_of_life(snapshot: &Snapshot, node: &NodeId) -> Result<(), Failure> {
    if snapshot.status.warning_details.contains(&Warning::PacketsRejected { node: node.clone() }) {
        return Err(Failure::refused(
            format!("node {node} still sends packets, which this node rejects, so it is not dead"),
            "`crm status` names the key or setting to correct. If you have just switched it off, try again in 15 s",
        ));
    }
    // This finding comes from the history, and may be outdated.
    for problem in snapshot.problems() {
        if matches!(&problem.kind, ProblemKind::HeartbeatsDropped { from, .. } if from.contains(node))
        {
            say(format!("warning: {}: {}", problem.what, problem.why));
        }
    }
    Ok(())
}

/// R20: the risks of confirming a node dead. With a coordinator, the cluster state is complete without the dead node. Without one, the confirmation
/// makes this side's cluster state authoritative.
fn confirm_dead_risks(node: &str, silent: Option<Span>, has_coordinator: bool) -> String {
    let heard = silent.map_or_else(
        || "has never been reachable from this daemon".to_owned(),
        |silent| format!("was last reachable {silent:#} ago"),
    );
    let lost = if has_coordinator {
        format!("Its groups will start elsewhere, without any data that only {node} has.")
    } else {
        format!(
            "There is no coordinator, so this node continues with its own data and cluster state.\n\
             If it had left, or is in a minority, its replicated data wait for a second command, \
             which `crm status` names.\n\
             If {node} fenced this node and went on, the writes and the configuration changes \
             since then may be lost.\n\
             Switch {node} on again only when it can reach this node, or it may start the groups \
             too."
        )
    };
    format!(
        "node {node} {heard}. If it still runs, two nodes will write to separate copies of the data.\n{lost}"
    )
}

/// R37: what it costs if a minority goes on.
fn override_risks(status: &Status) -> String {
    let silent = status.nodes.iter().chain(&status.witness).filter(|node| !is_heard(node));
    let silent = Vec::from_iter(silent.map(|node| node.id.as_str())).join(", ");
    format!(
        "This overrides the quorum. The silent nodes may have gone on without this side, so a \
         database or volume\n\
         that is not served here now waits for a second command. These must stay off: {silent}.\n\
         Switch them on later one at a time, and only while they can reach this node. Together they could start everything a second time."
    )
}

fn hears_half_of_the_voters(status: &Status) -> bool {
    let voters = status.nodes.iter().chain(&status.witness).filter(|node| node.voter);
    voters.clone().filter(|node| is_heard(node)).count() * 2 >= voters.count()
}

fn is_heard(node: &NodeStatus) -> bool {
    matches!(node.state, NodeState::Online | NodeState::Joining)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r20_confirm_dead_prints_its_risks() {
        let led = confirm_dead_risks("alpha", Some(Span::secs(90)), true);
        assert!(led.contains("alpha was last reachable 90s ago"), "{led}");
        assert!(led.contains("data that only alpha has") && !led.contains("may be lost"), "{led}");
        let alone = confirm_dead_risks("alpha", None, false);
        assert!(alone.contains("never been reachable"), "{alone}");
        assert!(alone.contains("no coordinator") && alone.contains("may be lost"), "{alone}");
    }
}
