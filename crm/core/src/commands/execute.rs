//! The coordinator writes each command into the next record, or refuses it with a reason.

use super::chosen_primary::ChosenPrimary;
use super::clear::clear;
use super::everywhere::command_for_service;
use super::maintenance_wait::{maintained_with, note_interrupted};
use super::promote_stale::promote_stale;
use super::revisions::apply_with_options;
use super::service::{begin_restart_run, change_service, check_copies_again};
use super::stale_data::dropped_data_in_use;
use super::stale_marks;
use super::{Commands, Effect, has_device};
use crate::consensus::View;
use crate::data::command::{Command, Origin, Outcome, refused};
use crate::data::record::{Maintenance, Record};
use crate::local_groups::LocalGroups;
use crate::maintenance::MaintenanceTimer;
use crate::model::{Cluster, WITNESS};
use crate::outbox::Outbox;
use crate::placement::{Refusal, Situation, why_not_move};
use crate::planning::Planner;
use crate::planning::runs::update_node;
use crate::types::id::{GroupId, NodeId};
use crate::under_way::Progress;

impl Commands {
    /// Applies a command to the next record. A refusal is answered at once. Otherwise returns the
    /// reply for when the record is committed.
    pub(crate) fn execute(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        planner: &Planner,
        maintenance: &MaintenanceTimer,
        next: &mut Record,
        origin: Origin,
        command: Command,
        out: &mut Outbox<Effect>,
    ) -> Option<(Origin, String)> {
        if let Command::Fence { node } = command {
            match may_fence(view, &node) {
                Ok(()) => out.push(Effect::Fence(node, origin)),
                Err(outcome) => self.answer(view, &origin, outcome, out),
            }
            return None;
        }

        if let Command::LiftStaleMark { group, node, .. } = &command
            && next.is_stale(group, node)
            && !stale_marks::may_confirm(next, group, origin.node(&view.env.id))
        {
            let message = format!("the mark of {node} goes when the owner has checked the copy");
            return Some((origin, message));
        }

        let interrupted = match view.env.config.as_deref() {
            Some(cluster) => {
                let placement = planner.last().placement();
                let progress = Progress { view, local, record: next, cluster, placement };
                self.hold_maintenance(progress, &origin, &command)?
            }
            None => Default::default(),
        };

        match carry_out(view, local, planner, maintenance, next, command, out) {
            Ok(message) => Some((origin, note_interrupted(next, interrupted, message))),
            Err(outcome) => {
                self.answer(view, &origin, outcome, out);
                None
            }
        }
    }
}

/// A maintenance would keep a removed disk running, and no copy of it gets a stale mark (R33).
fn may_begin_maintenance(
    cluster: &Cluster,
    next: &Record,
    command: &Command,
) -> Result<(), Outcome> {
    let would_cover = |id: &GroupId| match command {
        Command::Maintenance { on, .. } => *on,
        Command::Maintain { group, on, .. } => *on && group == id,
        _ => false,
    };
    let is_new = |id: &GroupId| would_cover(id) && !next.intents.in_maintenance(id);
    match dropped_data_in_use(cluster, next, is_new) {
        Some(group) => Err(refused(
            format!(
                "group {group} still writes replicated data that an edit has removed, and a copy \
                 that falls behind during the maintenance would not be marked as stale"
            ),
            "wait until the edit has taken effect, or undo it with `crm apply --rollback`",
        )),
        None => Ok(()),
    }
}

fn may_fence(view: View<'_>, node: &NodeId) -> Result<(), Outcome> {
    if !has_device(view, node) {
        return Err(refused(
            format!("node {node} has no fencing device"),
            "name one under `fencing:` in cluster.yaml",
        ));
    }

    if *node == view.env.id {
        return Err(refused(
            format!("node {node} coordinates and cannot fence itself"),
            "run this command on another node that has a vote; or power it off by hand",
        ));
    }

    if view.peers().get(node).is_some_and(|peer| peer.is_proved_dead()) {
        return Err(refused(format!("node {node} is already proved dead"), "see `crm status`"));
    }
    Ok(())
}

pub(crate) fn carry_out(
    view: View<'_>,
    local: &LocalGroups,
    planner: &Planner,
    maintenance: &MaintenanceTimer,
    next: &mut Record,
    command: Command,
    out: &mut Outbox<Effect>,
) -> Result<String, Outcome> {
    let Some(cluster) = view.env.config.clone() else {
        return Err(refused("there is no configuration yet".to_owned(), "see `crm init`"));
    };
    if let Some(outcome) = command_for_service(view, local, next, &cluster, &command) {
        return outcome;
    }
    may_begin_maintenance(&cluster, next, &command)?;

    match command {
        Command::Start { group } => {
            known_group(&cluster, &group)?;
            if next.intents.stopped.remove(&group) {
                check_copies_again(next);
            }
            Ok(format!("the start of group {group} is requested"))
        }
        Command::Stop { group } => {
            known_group(&cluster, &group)?;
            next.intents.pins.remove(&group);
            next.intents.stopped.insert(group.clone());
            Ok(format!("the stop of group {group} is requested; it stays down until `crm start`"))
        }
        Command::Restart { group } => {
            known_group(&cluster, &group)?;
            not_in_maintenance(next, &group, &format!("group {group} is not restarted now"))?;
            if next.intents.stopped.contains(&group) {
                return Err(refused(
                    format!("group {group} is stopped by an operator"),
                    &format!("`crm start {group}` starts it"),
                ));
            }
            if let Some(nodes) = next.failures.get_mut(&group) {
                nodes.retain(|_, failures| !failures.is_blocked());
            }
            next.failures.retain(|_, nodes| !nodes.is_empty());
            if let Some(primary) = next.owner(&group).cloned() {
                update_node(next, &group, &primary);
            }
            *next.intents.restarts.entry(group.clone()).or_default() += 1;
            Ok(format!("group {group} is to restart where it is"))
        }
        Command::Migrate { group, to } => {
            let chosen = to
                .as_ref()
                .and_then(|to| ChosenPrimary::of(view, local, next, &cluster, (&group, to)));
            let message = migrate(planner, next, &cluster, group, to, chosen.as_ref())?;
            Ok(message + &chosen.map(|it| it.record(next)).unwrap_or_default())
        }
        Command::Standby { node } => {
            known_node(&cluster, &node)?;
            next.intents.standby.insert(node.clone());
            if let Some(run) = next.reboot.as_mut().filter(|it| it.node() == Some(&node)) {
                run.owns_standby = false;
            }
            Ok(format!("node {node} is in standby; its groups will move away"))
        }
        Command::Online { node } => {
            known_node(&cluster, &node)?;
            next.intents.standby.remove(&node);
            Ok(format!("node {node} may run groups"))
        }
        Command::Maintenance { on, lasts } => {
            next.intents.maintenance = on.then(|| maintenance.begin_maintenance(None, lasts));
            Ok(if on {
                "maintenance is on: nothing is started, stopped, moved or fenced".to_owned()
            } else if let Some(id) = next.intents.maintained.keys().next() {
                format!(
                    "maintenance of the cluster is over; `crm maintenance off {id}` ends that of {id}"
                )
            } else {
                "maintenance is over".to_owned()
            })
        }
        Command::Maintain { group, on, lasts } => {
            maintain(maintenance, next, &cluster, &group, on.then_some(Maintenance { lasts }))
        }
        Command::Clear { group, node } => {
            // What the configuration has dropped can still have a failed stop.
            let is_known = |id: &GroupId| {
                cluster.service_group(id).is_some()
                    || cluster.service(&id.as_str().into()).is_some()
                    || next.owner(id).is_some()
                    || next.rollouts.contains_key(id)
            };
            group.iter().filter(|id| !is_known(id)).try_for_each(|id| known_group(&cluster, id))?;
            node.iter()
                .filter(|id| next.groups_run_by(id) == 0)
                .try_for_each(|id| known_node(&cluster, id))?;

            Ok(clear(next, &cluster, group.as_ref(), node.as_ref(), out))
        }
        Command::MarkStale { group, node, by, reason } => {
            known_group(&cluster, &group)?;
            known_node(&cluster, &node)?;
            stale_marks::mark(view, local, next, (&group, &node), &by, &reason)
        }
        Command::LiftStaleMark { group, node, mark } => {
            stale_marks::lift(next, &group, &node, &mark)
        }
        Command::Resynced { group, node } => {
            known_group(&cluster, &group)?;
            known_node(&cluster, &node)?;
            stale_marks::confirm_full_resync(view, local, next, &cluster, &group, &node)
        }
        Command::PromoteStale { group, node, mark } => {
            promote_stale(view, local, next, &cluster, (group, node), mark.as_deref())
        }
        Command::Service { group, node, step } => {
            not_in_maintenance(next, &group, &format!("service {group} is not changed now"))?;
            change_service(view, local, next, &cluster, (&group, &node), step)
        }
        Command::RestartServers { group, steps, timeout } => {
            not_in_maintenance(next, &group, &format!("service {group} is not restarted now"))?;
            begin_restart_run(next, &cluster, &group, steps, timeout)
        }
        Command::ConfirmDead { node } | Command::OverrideQuorum { node } => {
            // A node that was removed from the configuration may still own a group.
            let is_witness = node.as_str() == WITNESS && cluster.has_witness();
            if !is_witness && !next.grants.values().any(|grant| grant.owner == node) {
                known_node(&cluster, &node)?;
            }
            view.must_be_silent(&node)?;
            out.push(Effect::ConfirmedDead(node.clone()));
            Ok(format!("node {node} counts as dead: an operator confirmed that it is off"))
        }
        Command::Apply { text, base, options } => {
            let options = *options.unwrap_or_default();
            apply_with_options(view, local, planner, next, &cluster, (&text, base), options)
        }
        Command::Reboot { node } => {
            node.iter().try_for_each(|it| known_node(&cluster, it))?;
            super::reboot::begin(view, planner, next, &cluster, node)
        }
        Command::CancelReboot => Ok(super::reboot::cancel(next, out).to_owned()),
        Command::StopCluster => {
            next.intents.cluster_stopped = true;
            Ok("every group is to stop; the cluster stays down until it is started".to_owned())
        }
        Command::StartCluster => {
            if std::mem::take(&mut next.intents.cluster_stopped) {
                check_copies_again(next);
            }
            Ok("the cluster may run".to_owned())
        }
        Command::Remove { node } => Err(refused(
            format!("node {node} is removed by applying a configuration without it"),
            "delete it from cluster.yaml and run `crm apply`",
        )),
        Command::Leave { node } => {
            known_node(&cluster, &node)?;
            next.intents.leaving.insert(node.clone());
            Ok(format!("node {node} is leaving"))
        }
        Command::Fence { node } | Command::SwitchOff { node } => {
            Err(refused(format!("node {node} cannot be fenced here"), ""))
        }
    }
}

fn migrate(
    planner: &Planner,
    next: &mut Record,
    cluster: &Cluster,
    group: GroupId,
    to: Option<NodeId>,
    chosen_primary: Option<&ChosenPrimary>,
) -> Result<String, Outcome> {
    known_group(cluster, &group)?;
    if let Some(node) = &to {
        known_node(cluster, node)?;
    }
    if next.intents.stopped.contains(&group) {
        return Err(refused(
            format!("group {group} is stopped by an operator"),
            &format!("`crm start {group}` first"),
        ));
    }
    not_in_maintenance(next, &group, &format!("group {group} does not move now"))?;

    let owner = next.owner(&group).cloned();
    if to.is_some() && to == owner {
        // The operator cancels a move that has not begun. A pin to the present owner stays.
        if next.intents.pins.get(&group) != owner.as_ref() {
            next.intents.pins.remove(&group);
        }
        return Ok(format!("group {group} is already there"));
    }

    let verdicts =
        planner.last().choice(&group).map(|it| it.verdicts.as_slice()).unwrap_or_default();
    let situation = planner.last().situation(next, cluster);
    let roles = situation.as_ref().zip(chosen_primary).map(|(now, it)| it.roles_after(now.roles));
    let situation =
        situation.map(|it| Situation { roles: roles.as_ref().unwrap_or(it.roles), ..it });
    let refusal = |node: &NodeId| why_not_move(situation.as_ref()?, &group, node);
    let hint = format!("`crm why {group}` shows every node");
    let target = match to {
        Some(node) => {
            let verdict = verdicts.iter().find(|it| it.node == node && !it.possible);
            if let Some(verdict) = verdict.filter(|_| chosen_primary.is_none()) {
                let why = format!("group {group} cannot run on node {node}: {}", verdict.reason);
                return Err(refused(why, &hint));
            }
            node
        }
        None => {
            let others = verdicts.iter().filter(|it| Some(&it.node) != owner.as_ref());
            let possible = others.clone().filter(|verdict| verdict.possible);
            let mut possible = Vec::from_iter(possible.map(|verdict| &verdict.node));

            // A group that is about to get a node leaves that one, as it would a moment later.
            let chosen = planner.last().choice(&group).and_then(|choice| choice.node.as_ref());
            possible.sort_by_key(|node| owner.is_none() && Some(*node) == chosen);
            let admitted = possible.iter().find(|node| refusal(node).is_none());
            let Some(&other) = admitted.or(possible.first()) else {
                let why: String = others
                    .filter(|_| cluster.managed_by(&group).is_some())
                    .filter_map(|one| Some(format!("; node {}", one.exclusion.as_ref()?)))
                    .collect();
                return Err(refused(format!("no other node can run group {group}{why}"), &hint));
            };
            other.clone()
        }
    };

    match refusal(&target) {
        None => {}
        Some(why @ Refusal::Excluded(_)) => {
            return Err(refused(format!("group {group} does not move: {why}"), &hint));
        }
        Some(ref why @ Refusal::Avoids { group: ref other }) => {
            return Err(refused(
                format!("group {group} cannot go to node {target}: {why}"),
                &format!("move or stop {other} first, or empty a node with `crm standby`"),
            ));
        }
        Some(why) => {
            let hint = format!("change that first; to take it down anyway, use `crm stop {group}`");
            return Err(refused(format!("group {group} does not move: {why}"), &hint));
        }
    }

    // The newest request counts for all groups that must share a node.
    let colocated = cluster.colocated(&group);
    next.intents.pins.retain(|other, node| *node == target || !colocated.contains(other));
    next.intents.pins.insert(group.clone(), target.clone());
    Ok(format!("group {group} is to move to node {target}"))
}

/// Refuses a one-time command during maintenance: the operator means it for now, not for when
/// maintenance ends.
fn not_in_maintenance(next: &Record, id: &GroupId, what: &str) -> Result<(), Outcome> {
    let hint = match next.intents.maintenance {
        Some(_) => "`crm maintenance off` first".to_owned(),
        None if next.intents.in_maintenance(id) => format!("`crm maintenance off {id}` first"),
        None => return Ok(()),
    };
    Err(refused(format!("maintenance is on: {what}"), &hint))
}

fn maintain(
    timer: &MaintenanceTimer,
    next: &mut Record,
    cluster: &Cluster,
    id: &GroupId,
    setting: Option<Maintenance>,
) -> Result<String, Outcome> {
    if cluster.service_group(id).is_none() && cluster.service(&id.as_str().into()).is_none() {
        known_group(cluster, id)?;
    }
    let mut names = Vec::new();
    for id in maintained_with(cluster, id) {
        match setting.map(|it| timer.begin_maintenance(Some(id), it.lasts)) {
            Some(setting) => next.intents.maintained.insert(id.clone(), setting),
            None => next.intents.maintained.remove(id),
        };
        names.push(id.as_str());
    }
    let names = names.join(", ");
    Ok(match setting {
        Some(_) => format!("maintenance is on for {names}; all other groups stay protected"),
        None => format!("maintenance of {names} is over"),
    })
}

/// Only the node that serves the data knows which copies are stale. So two nodes can never mark each
/// other.
pub(super) fn known_group(cluster: &Cluster, group: &GroupId) -> Result<(), Outcome> {
    if cluster.group(group).is_some() {
        return Ok(());
    }
    let names: Vec<&str> = cluster.groups.iter().map(|g| g.id.as_str()).collect();
    let hint = match names[..] {
        [] => "no group is in force yet; run `crm apply` after editing cluster.yaml".to_owned(),
        _ => format!("groups: {}", names.join(", ")),
    };
    Err(refused(format!("there is no group {group}"), &hint))
}

pub(super) fn known_node(cluster: &Cluster, node: &NodeId) -> Result<(), Outcome> {
    if cluster.node(node).is_some() {
        return Ok(());
    }
    let names: Vec<&str> = cluster.nodes.iter().map(|n| n.id.as_str()).collect();
    Err(refused(format!("there is no node {node}"), &format!("nodes: {}", names.join(", "))))
}
