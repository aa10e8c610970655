//! Compares the preview of a step with what then happened.
//!
//! A preview promises which groups may be interrupted, and which are served afterwards, if every
//! start succeeds. The node that it names is an expectation, whose hits are only counted.

use super::{Excuse, Judged, PREVIEW, Step};
use crate::random_operator::NODES;
use crate::random_operator::draft::{Role, Tie, Unit};
use crm_core::data::command::Command;
use crm_core::data::preview::{GroupChange, Impact, Preview};
use crm_core::data::status::Status;
use crm_core::types::id::{GroupId, NodeId};
use crm_sim::models::agent_log::{PRIMARY, STANDBY};

fn entry<'a>(preview: &'a Preview, group: &Unit) -> Option<&'a GroupChange> {
    let id = GroupId::new(&group.name);
    preview.groups.iter().find(|it| it.group == id || it.former_name.as_ref() == Some(&id))
}

fn interrupts(preview: &Preview, group: &Unit) -> bool {
    entry(preview, group).is_some_and(|it| it.effect.interrupts())
}

impl Step<'_> {
    /// `preview` is `None` if the dry run was refused.
    pub(crate) fn judge_command(
        &self,
        command: &Command,
        preview: Option<&Preview>,
        is_accepted: bool,
    ) -> Judged {
        if preview.is_some() != is_accepted {
            let excuse = self.has_failed_start().then_some("a retry may have begun meanwhile");
            let detail = format_args!("accepted: {is_accepted}, {preview:?}");
            return self.ensure(PREVIEW, false, excuse, detail);
        }

        let nothing = Preview::default();
        let preview = preview.unwrap_or(&nothing);
        self.judge_stop_order()?;
        self.healthy_groups().try_for_each(|it| self.judge_interruption(it, &[preview]))?;
        self.judge_places(preview)?;
        self.judge_stops(Some(command))?;
        self.judge_stop_counts(1)?;
        if matches!(command, Command::Apply { .. } | Command::Restart { .. }) {
            self.judge_rollouts()?;
        }

        for service in &self.before.draft.services {
            self.judge_copies(service, service.resources[0].id, preview)?;
        }
        self.before.draft.database.iter().try_for_each(|it| self.judge_copies(it, STANDBY, preview))
    }

    /// The second command was given while the first one was still being carried out.
    pub(crate) fn judge_overlapping_commands(&self, previews: &[&Preview]) -> Judged {
        self.healthy_groups().try_for_each(|it| self.judge_interruption(it, previews))?;
        self.judge_stop_counts(2)
    }

    fn has_failed_start(&self) -> bool {
        self.calls.iter().any(|call| call.fails)
    }

    /// Excuses the effects that no preview can know.
    fn unpredictable(&self, group: &Unit, previews: &[&Preview]) -> Excuse {
        let has_failed_back = self.influences(group).into_iter().any(|unit| {
            let mut entries = previews.iter().filter_map(|preview| entry(preview, unit));
            let is_deferred = entries.any(|entry| entry.effect == Impact::Deferred);
            unit.id == PRIMARY && unit.fails_back && is_deferred && self.was_stopped(unit)
        });
        has_failed_back
            .then_some("a failback's delay ended during the step")
            .or(self.unknown_link(group))
            .or(self.ended_resync(group))
            .or(self.unseen_copy(group))
            .or(self.ended_probation(group))
            .or(self.repeated_failback(group, previews))
    }

    /// A primary's failback that has failed is repeated once the failed group has worked for a
    /// minute on the other node.
    fn repeated_failback(&self, group: &Unit, previews: &[&Preview]) -> Excuse {
        let influences = self.influences(group);
        let is_unannounced = |unit: &Unit| previews.iter().all(|it| entry(it, unit).is_none());
        let has_failed_back = influences.iter().any(|unit| {
            unit.id == PRIMARY && unit.fails_back && is_unannounced(unit) && self.was_stopped(unit)
        });
        let has_failed_again = influences.iter().any(|unit| {
            self.before.place(unit).is_some() && self.calls_of(unit).any(|call| call.fails)
        });
        (has_failed_back && has_failed_again).then_some("a failback that had failed was repeated")
    }

    /// A node that was removed in a maintenance keeps its services, and reports to nobody.
    fn unseen_copy(&self, group: &Unit) -> Excuse {
        let (before, after) = (self.before.draft.nodes(), self.after.draft.nodes());
        let is_added = |node: &str| after.contains(&node) && !before.contains(&node);
        let mut unseen = self.before.running.iter().filter(|it| is_added(&it.node));
        unseen
            .any(|copy| self.influences(group).iter().any(|it| it.has(copy)))
            .then_some("a node that was added still ran a service")
    }

    /// A group that has failed everywhere displaces others only once it has worked for a while.
    fn ended_probation(&self, group: &Unit) -> Excuse {
        let influences = self.influences(group);
        let has_given_way = |one: &Unit, other: &Unit| {
            let avoids = |a: &Unit, b: &Unit| a.ties.contains(&(Tie::Avoids, b.id));
            let place = self.before.place(other).filter(|_| other.is_broken());
            (avoids(one, other) || avoids(other, one))
                && place.is_some()
                && self.before.place(one) == place
                && self.after.place(one) != self.after.place(other)
        };
        influences
            .iter()
            .any(|one| influences.iter().any(|other| has_given_way(one, other)))
            .then_some("a group that had failed may have regained its claim to a node")
    }

    /// Nothing shows that a stopped disk will write without its peer.
    fn unknown_link(&self, group: &Unit) -> Excuse {
        let mut newly_stale = self.after.stale.iter().filter(|it| !self.before.stale.contains(it));
        let influences = self.influences(group);
        (self.after.bad_link.is_some()
            && newly_stale.any(|copy| influences.iter().any(|it| it.has(copy))))
        .then_some("a disk was started while its link was down")
    }

    /// A preview keeps the stale marks.
    fn ended_resync(&self, group: &Unit) -> Excuse {
        let marks = |status: &Status, unit: &Unit| {
            status
                .groups
                .iter()
                .find(|it| it.id.as_str() == unit.name)
                .map(|it| it.stale_marks.len())
        };
        let has_ended = |unit: &Unit| {
            marks(&self.before.status, unit) > Some(0) && marks(&self.after.status, unit) == Some(0)
        };
        self.influences(group)
            .into_iter()
            .any(has_ended)
            .then_some("a stale mark was lifted during the step")
    }

    /// The second of two previews may be made while a node or a copy is about to catch up.
    fn was_catching_up(&self, group: &Unit, second: &Preview) -> Excuse {
        let added = &NODES[self.before.draft.nodes().len().min(self.after.draft.nodes().len())..];
        let is_on_new_node =
            |unit: &&Unit| self.after.place(unit).is_some_and(|it| added.contains(&it));
        let influences = self.influences(group);
        if influences.iter().any(is_on_new_node) {
            return Some("a new node had not joined yet during the second preview");
        }
        let is_deferred =
            |unit: &&Unit| entry(second, unit).is_some_and(|it| it.effect == Impact::Deferred);
        if influences.iter().any(is_deferred) {
            return Some("the second preview had deferred a move, and that wait ended");
        }
        self.met_new_standby(group).then_some("a standby was starting during the second preview")
    }

    /// The first command spared a group in maintenance, and the second one ended that too early.
    fn met_restart_of_base(&self, group: &Unit, first: &Preview) -> Excuse {
        let restarts = |base: &Unit| {
            group.ties.contains(&(Tie::Requires, base.id))
                && entry(first, base).is_some_and(|it| it.effect == Impact::Restarts)
        };
        let has_ended = self.before.is_maintained(group) && !self.after.is_maintained(group);
        (has_ended && self.units().any(restarts))
            .then_some("its maintenance ended while its base was restarting")
    }

    fn met_new_standby(&self, group: &Unit) -> bool {
        self.calls.iter().any(|call| call.starts && call.instance.resource == STANDBY)
            && self.influences(group).iter().any(|unit| unit.id == PRIMARY)
    }

    /// In a preview, a standby is up as soon as its primary is.
    fn started_on_otherwise_role(&self, group: &Unit) -> Excuse {
        let is_beside_primary = |unit: &&Unit| {
            let place = self.after.place(unit).filter(|_| unit.follows == Some(Role::Standby));
            place.is_some_and(|node| self.after.runs(node, PRIMARY, 0))
        };
        (self.met_new_standby(group) && self.influences(group).iter().any(is_beside_primary))
            .then_some("it started beside the primary, before the standby was up")
    }

    fn judge_interruption(&self, group: &Unit, previews: &[&Preview]) -> Judged {
        // The second of two previews knows a renamed group only by its new name.
        let new = self.after.draft.unit(group.id);
        let mut definitions = self.deferred_edits(group).chain([group]).chain(new);
        let is_announced =
            definitions.any(|unit| previews.iter().any(|preview| interrupts(preview, unit)));
        if is_announced && !self.was_stopped(group) {
            self.coverage.borrow_mut().count_cause(PREVIEW, "announced, and not interrupted");
        }

        let excuse = self
            .stopped_after_failed_start(group)
            .or(self.unpredictable(group, previews))
            .or(match previews {
                [first, second] => {
                    self.was_catching_up(group, second).or(self.met_restart_of_base(group, first))
                }
                _ => None,
            });
        let entries = Vec::from_iter(previews.iter().map(|preview| entry(preview, group)));
        let detail = format_args!("{} was stopped: {entries:?}", group.name);
        self.ensure(PREVIEW, is_announced || !self.was_stopped(group), excuse, detail)
    }

    pub(crate) fn judge_places(&self, preview: &Preview) -> Judged {
        for group in self.after.draft.placed() {
            // A rename with a change may be announced only as the stop of the old name.
            let old = self.before.draft.unit(group.id);
            let entry = entry(preview, group).or_else(|| entry(preview, old?));
            let place = self.after.place(group);
            let mut earlier_groups = self.before.draft.placed();
            let expected = match entry {
                Some(entry) => entry.to.as_ref().map(NodeId::as_str),
                // The resources that ran before belonged to another group.
                None if old.is_none() && earlier_groups.any(|it| it.shares_a_resource(group)) => {
                    None
                }
                None => self.before.place(old.unwrap_or(group)),
            };
            if entry.is_some() && place.is_some() && expected.is_some() {
                let cause = if place == expected { "on the named node" } else { "on another node" };
                self.coverage.borrow_mut().count_cause(PREVIEW, cause);
            }

            // In a maintenance, the definition that runs is not the configured one, or was not.
            let excuse = self
                .failed_start(group)
                .or(self.unpredictable(group, &[preview]))
                .or(self.deferred_edit(group))
                .or(place.and(self.retried(group).or(self.started_on_otherwise_role(group))));
            let detail = format_args!("{} is on {place:?}: {entry:?}", group.name);
            self.ensure(PREVIEW, place.is_some() == expected.is_some(), excuse, detail)?;
        }
        Ok(())
    }

    fn retried(&self, group: &Unit) -> Excuse {
        let is_retried = |it: &Unit| it.is_broken() && self.before.place(it).is_none();
        self.influences(group)
            .into_iter()
            .any(is_retried)
            .then_some("a retry may have begun meanwhile")
    }

    /// R34: the services that get new names follow one rollout from node to node.
    fn failed_rival(&self, old: &Unit, new: &Unit) -> Excuse {
        let has_new_name =
            |unit: &&Unit| self.before.draft.services.iter().all(|known| known.name != unit.name);
        let mut rivals = self.after.draft.services.iter().filter(has_new_name);
        let has_failed = |rival: &Unit| self.failed_start(rival).is_some();
        (old.name != new.name && rivals.any(has_failed))
            .then_some("a new service that may replace it has failed")
    }

    /// The copies of a service that ran before the step.
    fn judge_copies(&self, service: &Unit, resource: u64, preview: &Preview) -> Judged {
        let Some(new) = self.after.draft.unit(service.id) else { return Ok(()) };
        let names = [service.name.as_str(), &new.name];
        let ran = |node: &&&str| self.before.runs(node, resource, service.resources[0].version);

        let has_rollout = self.before.draft.database_version != self.after.draft.database_version
            || self.before.status.rollouts.keys().any(|id| id.as_str() == service.name);
        let mut primaries = self.calls_of(service).map(|it| it.instance.node.as_str());
        let has_switched = resource == STANDBY
            && has_rollout
            && primaries.any(|node| self.before.place(service) != Some(node));
        let was_idle = resource == STANDBY && self.before.place(service).is_none();
        let excuse = self
            .failed_start(service)
            .or(self.failed_rival(service, new))
            .or(was_idle.then_some("the standby had no primary, and served nobody"))
            .or(has_switched.then_some("a switchover met a rollout, in either order"));
        for node in self.after.draft.nodes().iter().filter(ran) {
            let is_announced = preview.services.iter().any(|it| {
                names.contains(&it.service.as_str())
                    && it.node.as_str() == *node
                    && matches!(it.effect, Impact::Stops | Impact::Restarts)
            });
            let mut stopped = self.calls.iter().filter(|it| !it.starts).map(|it| &it.instance);
            let was_stopped = stopped.any(|it| it.resource == resource && it.node == *node);
            let detail = format_args!("{} on {node}: {:?}", service.name, preview.services);
            let was_kept_for_a_group = !self.before.allowed(service).contains(node);
            let lost_its_user = (was_kept_for_a_group && self.has_failed_start())
                .then_some("a start failed, and it ran only for a group");
            self.ensure(PREVIEW, is_announced == was_stopped, excuse.or(lost_its_user), detail)?;
        }
        Ok(())
    }
}
