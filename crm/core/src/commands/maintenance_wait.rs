//! A maintenance begins when the starts, stops and moves that it would interrupt have ended.
//!
//! It is also the operator's emergency brake, so the wait is short, and a repeated command ends it.
//! The record keeps the groups that were interrupted after all, because their outage is not
//! intended.

use super::Commands;
use crate::data::command::{Command, Origin};
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::model::Cluster;
use crate::types::id::GroupId;
use crate::types::time::{Span, Time};
use crate::under_way::Progress;
use crm_collections::SortedSet;

/// The longest time that a maintenance waits for a step.
pub const MAINTENANCE_WAIT: Span = Span::secs(20);
/// A plan can end the wait without changing the record, and then no report follows.
const LOOK_AGAIN: Span = Span::millis(250);

/// A command that has not begun its maintenance yet.
#[derive(Clone, Debug, Hash)]
pub(super) struct HeldMaintenance {
    origin: Origin,
    command: Command,
    until: Time,
    /// All that has been under way since the command came.
    awaited: SortedSet<GroupId>,
}

impl Commands {
    /// Puts the held commands before all others, so that this plan judges them again.
    pub(crate) fn queue_held_commands(&mut self) {
        for held in self.held.iter().rev() {
            self.queue.push_front((held.origin.clone(), held.command.clone()));
        }
    }

    pub(crate) fn held_commands_due(&self, now: Time) -> Option<Time> {
        self.held.iter().map(|held| held.until.min(now + LOOK_AGAIN)).min()
    }

    /// `None` if the command has to wait. Otherwise the groups and services that it interrupts.
    pub(super) fn hold_maintenance(
        &mut self,
        progress: Progress<'_>,
        origin: &Origin,
        command: &Command,
    ) -> Option<SortedSet<GroupId>> {
        if !command.begins_maintenance() {
            return Some(SortedSet::new());
        }
        let now = progress.view.env.now;
        let known = self.held.extract_if(.., |held| held.origin == *origin).next();
        let mut held = known.unwrap_or_else(|| HeldMaintenance {
            origin: origin.clone(),
            command: command.clone(),
            until: now + MAINTENANCE_WAIT,
            awaited: SortedSet::new(),
        });

        let busy = awaited_by(progress, command);
        held.awaited.extend(busy.iter().cloned());
        let is_superseded = self.queue.iter().any(|(_, later)| scope(later) == scope(command));
        let is_urgent = scope(command) == Some(None) && is_fencing_near(progress);
        if (!busy.is_empty() || follows_a_change(progress, command))
            && now < held.until
            && !(is_superseded || is_urgent)
        {
            self.held.push(held);
            return None;
        }

        held.awaited.retain(|id| busy.contains(id) || is_left_down(progress, id));
        Some(held.awaited)
    }
}

/// The groups and services that this command would interrupt now.
pub(crate) fn awaited_by(progress: Progress<'_>, command: &Command) -> SortedSet<GroupId> {
    let mut busy = progress.under_way();
    if let Command::Maintain { group, .. } = command {
        let covered = SortedSet::from_iter(maintained_with(progress.cluster, group));
        busy.retain(|id| covered.contains(id));
    }
    busy
}

/// The groups that follow a service's roles share its maintenance, or work on the service would
/// stop them.
pub(super) fn maintained_with<'a>(
    cluster: &'a Cluster,
    id: &'a GroupId,
) -> impl Iterator<Item = &'a GroupId> {
    [id].into_iter().chain(cluster.followers(id.as_str()).map(|group| &group.id))
}

/// What a maintenance command is about: one group, or `Some(None)` for the cluster.
fn scope(command: &Command) -> Option<Option<&GroupId>> {
    match command {
        Command::Maintenance { .. } => Some(None),
        Command::Maintain { group, .. } => Some(Some(group)),
        _ => None,
    }
}

/// Whether an earlier command for the same record may begin a step that no plan has shown yet.
fn follows_a_change(progress: Progress<'_>, command: &Command) -> bool {
    let next = progress.record;
    let has_begun = match command {
        Command::Maintain { group, .. } => next.intents.in_maintenance(group),
        _ => next.intents.maintenance.is_some(),
    };
    let differs =
        |it: &Record| it.intents != next.intents || it.config.digest != next.config.digest;
    !has_begun && progress.view.record().is_some_and(differs)
}

/// An operator may begin a maintenance in order to prevent a fencing.
fn is_fencing_near(progress: Progress<'_>) -> bool {
    let Progress { view, record, .. } = progress;
    let mut silent = view.peers().iter().filter(|(_, peer)| !peer.alive && !peer.is_proved_dead());
    let has_failed_stop = record.grants.iter().any(|(id, grant)| {
        let state = progress.report(&grant.owner).and_then(|it| it.groups.get(id));
        state.is_some_and(|it| it.phase == GroupPhase::StopFailed)
    });
    has_failed_stop
        || silent.any(|(node, _)| record.groups_run_by(node) > 0 || view.is_tied_with(node))
}

/// A group that has no node although nothing has failed is down because of an earlier command.
fn is_left_down(progress: Progress<'_>, id: &GroupId) -> bool {
    let has_node = progress.choice(id).is_some_and(|choice| choice.node.is_some());
    (has_node || progress.record.failures.contains_key(id)) && is_missing(progress, id)
}

fn is_missing(progress: Progress<'_>, id: &GroupId) -> bool {
    progress.cluster.group(id).is_some() && !progress.record.intents.stops(id) && !progress.runs(id)
}

/// Notes in the record what the new maintenance has interrupted, and adds it to the answer.
pub(super) fn note_interrupted(
    next: &mut Record,
    interrupted: SortedSet<GroupId>,
    message: String,
) -> String {
    if interrupted.is_empty() {
        return message;
    }
    let names = Vec::from_iter(interrupted.iter().map(GroupId::as_str)).join(", ");
    next.intents.interrupted.extend(interrupted);
    format!(
        "{message}; but a start, stop or move has not been completed, so this may stay DOWN until \
         the maintenance ends: {names}"
    )
}

/// The interrupted groups that are still wanted, down and in maintenance.
pub(crate) fn still_interrupted(progress: Progress<'_>) -> SortedSet<GroupId> {
    let intents = &progress.record.intents;
    let all = intents.interrupted.iter();
    all.filter(|id| intents.in_maintenance(id) && is_missing(progress, id)).cloned().collect()
}
