//! Compares the preview of a step with what then happened.

use super::{Excuse, Judged, NO_HARM, PREVIEW, Step};
use crate::random_operator::draft::{Agent, Role, Tie, Unit};
use crate::random_operator::setup::{PRIMARY, STANDBY};
use crm_core::data::command::Command;
use crm_core::data::preview::{GroupChange, Impact, Preview};
use crm_core::data::status::Status;
use crm_core::types::id::{GroupId, NodeId};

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
        if self.has_fault {
            for promise in [PREVIEW, NO_HARM] {
                self.coverage.borrow_mut().count(promise, Some("a machine failed during the step"));
            }
            return Ok(());
        }
        if preview.is_some() != is_accepted {
            let excuse = self.has_failed_start().then_some("a retry may have begun meanwhile");
            let detail = format_args!("accepted: {is_accepted}, {preview:?}");
            return self.ensure(PREVIEW, false, excuse, detail);
        }

        let nothing = Preview::default();
        let preview = preview.unwrap_or(&nothing);
        self.judge_stop_order()?;
        self.healthy_groups().try_for_each(|it| self.judge_interruption(it, preview))?;
        self.judge_places(preview)?;
        self.judge_stops(Some(command))?;
        if matches!(command, Command::Apply { .. } | Command::Restart { .. }) {
            self.judge_rollouts()?;
        }

        for service in &self.before.draft.services {
            self.judge_copies(service, service.resources[0].id, preview)?;
        }
        self.before.draft.database.iter().try_for_each(|it| self.judge_copies(it, STANDBY, preview))
    }

    fn has_failed_start(&self) -> bool {
        self.calls.iter().any(|call| call.fails)
    }

    fn unpredictable(&self, group: &Unit, preview: &Preview) -> Excuse {
        let has_failed_back = self.influences(group).into_iter().any(|it| {
            let is_deferred = entry(preview, it).is_some_and(|it| it.effect == Impact::Deferred);
            it.id == PRIMARY && it.fails_back && is_deferred && self.was_stopped(it)
        });
        self.failed_start(group)
            .or(has_failed_back.then_some("a failback's delay ended during the step"))
            .or(self.unknown_link(group))
            .or(self.ended_resync(group))
            .or(self.reordered_rollout(group))
            .or(self.unseen_copy(group))
            .or(self.ended_probation(group))
            .or(self.race_with_a_service(group))
            .or(self.race_to_a_node(group))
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

    /// A rollout begins on the node where the fewest groups need the service.
    fn reordered_rollout(&self, group: &Unit) -> Excuse {
        let has_failing_user = |service: &Unit| {
            let mut users = self.units().filter(|it| it.ties.contains(&(Tie::Needs, service.id)));
            users.any(|it| self.failed_start(it).is_some())
        };
        let mut restarted = self.influences(group).into_iter().filter(|it| self.was_stopped(it));
        restarted.any(has_failing_user).then_some("a failed start changed the order of a rollout")
    }

    /// The preview does not know how long a service takes to start. That can decide which of two
    /// groups gives way, and whether the primary moves for its followers.
    fn race_with_a_service(&self, group: &Unit) -> Excuse {
        let influences = self.influences(group);
        let has_conflict =
            influences.iter().flat_map(|it| &it.ties).any(|(tie, _)| *tie == Tie::Avoids);
        let has_a_choice = has_conflict || influences.iter().any(|it| it.id == PRIMARY);
        let comes_up = |service: &&Unit| {
            let ran_on =
                |node| self.before.running.iter().any(|it| it.node == node && service.has(it));
            let is_primary_back =
                service.id == PRIMARY && self.before.place(service).is_none() && has_conflict;
            (self.after.draft.services.contains(service) || is_primary_back)
                && !self.after.places(service).into_iter().all(ran_on)
        };
        let has_moved = |it: &&Unit| {
            !self.after.draft.services.contains(it) && self.calls_of(it).next().is_some()
        };
        (has_a_choice && influences.iter().any(comes_up) && influences.iter().any(has_moved))
            .then_some("groups were placed while a service that they need came up")
    }

    /// Of two equal groups that avoid each other, the later one gives way. The preview does not
    /// know which of them stops faster.
    fn race_to_a_node(&self, group: &Unit) -> Excuse {
        let has_come = |unit: &Unit, node: &str| {
            let mut since =
                self.calls_of(unit).skip_while(|it| it.starts || it.instance.node == node);
            since.any(|it| it.starts && it.instance.node == node)
        };
        let has_raced = |one: &Unit, other: &Unit| {
            one.ties.contains(&(Tie::Avoids, other.id))
                && self.after.place(one) != self.after.place(other)
                && self
                    .after
                    .draft
                    .nodes()
                    .iter()
                    .any(|it| has_come(one, it) && has_come(other, it))
        };
        let influences = self.influences(group);
        influences
            .iter()
            .any(|one| influences.iter().any(|other| has_raced(one, other)))
            .then_some("two groups that avoid each other moved to one node, in either order")
    }

    /// The check before a move (R33) takes time, in which the reason for the move may go away.
    fn spared_detour(&self, group: &Unit, entry: Option<&GroupChange>) -> Excuse {
        let influences = self.influences(group);
        let has_disk =
            influences.iter().flat_map(|it| &it.resources).any(|it| it.agent == Agent::Disk);
        let other_has_moved =
            influences.iter().any(|it| self.before.place(it) != self.after.place(it));
        (entry?.effect == Impact::Restarts && has_disk && other_has_moved)
            .then_some("a move there and back became needless during the check of its data")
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
            status.groups.iter().find(|it| it.id.as_str() == unit.name).map(|it| it.bans.len())
        };
        let has_ended = |unit: &Unit| {
            marks(&self.before.status, unit) > Some(0) && marks(&self.after.status, unit) == Some(0)
        };
        self.influences(group)
            .into_iter()
            .any(has_ended)
            .then_some("a stale mark was lifted during the step")
    }

    /// The preview assumes that the primary is down until all its followers have had their turn to
    /// stop.
    fn quick_restart(&self, group: &Unit) -> Excuse {
        let primary = self.influences(group).into_iter().find(|it| it.id == PRIMARY)?;
        let is_back = self.before.place(primary) == self.after.place(primary);
        let has_waited_for_dependent = self
            .units()
            .any(|it| it.ties.contains(&(Tie::Requires, group.id)) && self.was_stopped(it));
        let has_standby_now = group.follows == Some(Role::Standby) && has_waited_for_dependent;
        (self.was_stopped(primary) && (is_back || has_standby_now))
            .then_some("the server was back before the group had to stop")
    }

    /// A reader beside a restarting primary leaves only if its dependent stops before that is back.
    fn reader_outwaited_restart(&self, group: &Unit) -> Excuse {
        let influences = self.influences(group);
        let primary = influences.iter().find(|it| it.id == PRIMARY && self.was_stopped(it))?;
        let node = self.after.place(primary).filter(|it| self.before.place(primary) == Some(it))?;
        let has_waited = |reader: &Unit| {
            let orders = [(Tie::Requires, reader.id), (Tie::StartsAfter, reader.id)];
            let mut later =
                self.units().filter(|it| orders.iter().any(|tie| it.ties.contains(tie)));
            self.after.place(reader) == Some(node) && later.any(|it| self.was_stopped(it))
        };
        influences
            .iter()
            .any(|it| it.follows == Some(Role::Standby) && has_waited(it))
            .then_some("the server was back before the group had to stop")
    }

    fn judge_interruption(&self, group: &Unit, preview: &Preview) -> Judged {
        let (name, entry) = (&group.name, entry(preview, group));
        if !self.was_stopped(group) {
            // After a maintenance, it may stop resources that it has lost meanwhile.
            let excuse = self
                .unpredictable(group, preview)
                .or(self.deferred_edit(group))
                .or(self.quick_restart(group))
                .or(self.spared_detour(group, entry));
            let detail = format_args!("{name} kept running: {entry:?}");
            return self.ensure(PREVIEW, !interrupts(preview, group), excuse, detail);
        }

        let is_announced =
            self.deferred_edits(group).chain([group]).any(|it| interrupts(preview, it));
        let detail = format_args!("{name} was stopped: {entry:?}");
        self.ensure(PREVIEW, is_announced, self.unpredictable(group, preview), detail)
    }

    pub(crate) fn judge_places(&self, preview: &Preview) -> Judged {
        for group in self.after.draft.placed() {
            let entry = entry(preview, group);
            let place = self.after.place(group);
            let expected = match entry {
                Some(entry) => entry.to.as_ref().map(NodeId::as_str),
                None => self.before.place(self.before.draft.unit(group.id).unwrap_or(group)),
            };

            let excuse = match (place, expected) {
                (Some(_), Some(_)) => {
                    self.unknown_load(group).or(self.placed_during_restart(group))
                }
                (Some(_), None) => self.deferred_edit(group).or(self.retried(group)),
                // The definition that runs is not the configured one, or was not.
                _ => self.deferred_edit(group),
            };
            let detail = format_args!("{} is on {place:?}: {entry:?}", group.name);
            self.ensure(
                PREVIEW,
                place == expected,
                self.unpredictable(group, preview)
                    .or(excuse)
                    .or(self.reader_outwaited_restart(group)),
                detail,
            )?;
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

    /// A group that is down, or without a service that it needs, goes where that service works
    /// first.
    fn placed_during_restart(&self, group: &Unit) -> Excuse {
        let mut services =
            self.after.draft.services.iter().filter(|it| group.ties.contains(&(Tie::Needs, it.id)));
        let place = self.before.place(group);
        services
            .any(|service| {
                let had_it =
                    self.before.running.iter().any(|it| service.has(it) && place == Some(&it.node));
                !had_it && self.calls_of(service).next().is_some()
            })
            .then_some("it lacked a service whose copies were starting")
    }

    /// A group without `prefer` starts on the node with the fewest groups.
    fn unknown_load(&self, group: &Unit) -> Excuse {
        let goes_by_load =
            |it: &Unit| it.prefer.is_empty() && self.calls_of(it).any(|call| call.starts);
        (self.has_failed_start() && self.influences(group).into_iter().any(goes_by_load))
            .then_some("it was placed by load while another start failed")
    }

    /// The cluster cannot tell which of two new names is the renamed service, and waits for both.
    fn failed_rival(&self, old: &Unit, new: &Unit) -> Excuse {
        let mut added =
            self.after.draft.services.iter().filter(|it| self.before.draft.unit(it.id).is_none());
        (old.name != new.name && added.any(|it| self.failed_start(it).is_some()))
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
