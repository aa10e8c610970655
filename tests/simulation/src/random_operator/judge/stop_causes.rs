//! I12: each stop of a healthy group has a cause. It is found from the configuration, the commands
//! and the agents' calls, never from the cluster's own reasons.

use super::{Excuse, FEW_STOPS, Judged, NO_HARM, RETRY, Step, reachable};
use crate::random_operator::Call;
use crate::random_operator::draft::{Agent, Resource, Role, Tie, Unit};
use crm_core::data::command::Command;
use crm_sim::models::agent_log::{PRIMARY, STANDBY};

type Cause = Option<&'static str>;

impl Step<'_> {
    /// `command` is `None` if only a link has changed.
    pub(crate) fn judge_stops(&self, command: Option<&Command>) -> Judged {
        use Command::{Clear, Migrate, Online, Start};
        // These force nothing, so each move that follows is optional.
        let is_optional = command.is_none_or(|it| {
            matches!(it, Migrate { .. } | Online { .. } | Clear { .. } | Start { .. })
        });

        for group in self.healthy_groups().filter(|it| self.was_stopped(it)) {
            let name = &group.name;
            let cause = self.cause_of_stop(group);
            self.ensure(
                NO_HARM,
                cause.is_some(),
                None,
                format_args!("{name} was stopped without a cause"),
            )?;
            self.coverage.borrow_mut().count_cause(NO_HARM, cause.unwrap_or_default());

            let Some(new) = self.after.draft.unit(group.id) else { continue };
            if self.after.is_maintained(new) {
                let detail = format_args!("{name} was stopped in its maintenance");
                self.ensure(NO_HARM, false, self.deferred_edit(group), detail)?;
            }
            if is_optional && !self.was_due_to_leave(group) && self.after.place(new).is_none() {
                let detail = format_args!("{name} was left down");
                self.ensure(
                    NO_HARM,
                    false,
                    self.failed_start(group).or(self.forced_switchover(group)),
                    detail,
                )?;
            }
        }
        Ok(())
    }

    /// A machine has failed during the step. A group that had nothing to do with it still needs a
    /// cause to stop.
    pub(crate) fn judge_bystanders(&self, victim: &str) -> Judged {
        let was_there = |unit: &&Unit| {
            let called = self.calls.iter().map(|call| &call.instance);
            let mut instances = self.before.running.iter().chain(called);
            instances.any(|instance| instance.node == victim && unit.has(instance))
        };
        let is_service = |unit: &Unit| self.after.draft.services.iter().any(|it| it.id == unit.id);

        for group in self.healthy_groups() {
            let mut tied = self.influences(group).into_iter().filter(|unit| !is_service(unit));
            let is_taken_along = self.bases(group).iter().any(|base| {
                self.colocated(base).iter().any(|mate| self.after.requested.contains(&mate.id))
            });
            let excuse = tied
                .find(was_there)
                .map(|_| "a tied group was on a machine that failed")
                .or(is_taken_along
                    .then_some("a machine failed while an operator moved it or its base"));
            let holds = !self.was_stopped(group) || self.cause_of_stop(group).is_some();
            let detail = format_args!("{} was stopped while {victim} failed", group.name);
            self.ensure(NO_HARM, holds, excuse, detail)?;
        }
        Ok(())
    }

    /// A command may force a stop, and then make one optional move possible. Each stop of a server
    /// that the group depends on can cost it one more.
    pub(super) fn judge_stop_counts(&self, commands: usize) -> Judged {
        const COUNTS: [&str; 4] = ["not stopped", "stopped once", "stopped twice", "more often"];
        for group in self.healthy_groups() {
            // An edit may give a resource to another group, whose stops are its own.
            let is_given_away = |resource: &&Resource| {
                let mut others = self.after.draft.placed().filter(|other| other.id != group.id);
                others.any(|other| other.resources.iter().any(|own| own.id == resource.id))
            };
            let Some(first) = group.resources.iter().find(|it| !is_given_away(it)) else {
                continue;
            };
            let first = first.id;
            let stops = self.stops(group).filter(|call| call.instance.resource == first).count();

            let influences = self.influences(group);
            let is_database_used = influences.iter().any(|unit| unit.id == PRIMARY);
            let is_server = |call: &&Call| {
                let mut services =
                    self.before.draft.services.iter().chain(&self.after.draft.services);
                services.any(|it| it.has(&call.instance) && influences.contains(&it))
                    || (is_database_used && call.instance.resource == STANDBY)
            };
            // A stuck rollout may run a definition that neither draft has. Its successor counts.
            let (server_starts, server_stops): (Vec<&Call>, Vec<&Call>) =
                self.calls.iter().filter(is_server).partition(|call| call.starts);
            let has_rollout = !self.before.status.rollouts.is_empty();
            let server_stops =
                server_stops.len().max(if has_rollout { server_starts.len() } else { 0 });

            // The primary's restart for an edit is a demotion, which is no call of a standby.
            let is_edited = self.before.draft.database_version != self.after.draft.database_version;
            let is_demotion = |call: &Call| !call.starts && call.instance.resource == PRIMARY;
            let restarts = is_database_used && is_edited && self.calls.iter().any(is_demotion);
            let server_stops = server_stops + usize::from(restarts);

            self.coverage.borrow_mut().count_cause(FEW_STOPS, COUNTS[stops.min(3)]);
            let holds = stops <= 2 * commands + server_stops;
            let detail = format_args!("{} was stopped {stops} times", group.name);
            self.ensure(FEW_STOPS, holds, self.failed_start(group), detail)?;
        }
        Ok(())
    }

    /// Only a group that works on some nodes is worth another move, when its failure has expired.
    pub(crate) fn judge_idle(&self) -> Judged {
        for group in self.healthy_groups() {
            let may_work = |it: &&Unit| it.is_broken() && self.before.place(it).is_some();
            let may_move = self.influences(group).iter().any(may_work);
            let holds =
                !self.was_stopped(group) || (may_move && self.cause_of_stop(group).is_some());
            self.ensure(RETRY, holds, None, format_args!("{} was stopped", group.name))?;
        }
        Ok(())
    }

    /// An earlier command has emptied its node, and the move had to wait.
    fn was_due_to_leave(&self, group: &Unit) -> bool {
        let is_due = |it: &Unit| {
            self.before.place(it).is_some_and(|node| !self.before.allowed(it).contains(&node))
        };
        self.influences(group).into_iter().any(is_due)
    }

    /// `crm migrate` of a primary announces the stop of what cannot follow, and does not refuse.
    fn forced_switchover(&self, group: &Unit) -> Excuse {
        let follows =
            group.id != PRIMARY && self.influences(group).iter().any(|it| it.id == PRIMARY);
        (follows && self.after.requested.contains(&PRIMARY))
            .then_some("an operator moved the primary to where it cannot follow")
    }

    fn cause_of_stop(&self, old: &Unit) -> Cause {
        let from = self.before.place(old)?;
        let Some(new) = self.after.draft.unit(old.id) else { return Some("it was removed") };

        let survives_rename = new.resources == old.resources
            && old.resources.iter().all(|it| it.agent == Agent::Script);
        let keeps_name = new.name == old.name || survives_rename;
        let keeps_resources = new.resources.starts_with(&old.resources);
        if !keeps_name || !keeps_resources || self.deferred_edit(old).is_some() {
            return Some("its resources were edited");
        }

        let mates = self.colocated(new);
        let mut others = mates.iter().filter(|it| it.id != new.id);
        self.cause_to_leave(new, from)
            .or_else(|| self.lost_base(new))
            .or_else(|| self.fails_back(new, &mates, from))
            .or_else(|| self.gives_way(new, &mates, from))
            .or_else(|| others.find_map(|mate| self.follows_mate(new, mate, from)))
    }

    /// Why this very group cannot stay on the node.
    fn cause_to_leave(&self, group: &Unit, node: &str) -> Cause {
        let after = self.after;
        let is_stale = group.id != PRIMARY && self.before.is_stale(group, node);
        let lacks_service = self.tied(group, Tie::Needs).any(|service| {
            let was_interrupted = self.calls_of(service).any(|it| it.instance.node == node);
            was_interrupted || !service.may_run_on(node) || !after.places(service).contains(&node)
        });

        let is_pinned_elsewhere = self.before.status.groups.iter().any(|it| {
            let pin = it.pinned_to.as_ref().filter(|pin| pin.as_str() != node);
            it.id.as_str() == group.name && it.owner.is_none() && pin.is_some()
        });

        let causes = [
            (after.requested.contains(&group.id), "an operator moved or restarted it"),
            (is_pinned_elsewhere, "it was down, and an earlier move of an operator still held"),
            (!after.allowed(group).contains(&node), "it was stopped, or barred from its node"),
            (group.fails_on(node), "a new resource fails on its node"),
            (is_stale, "one of its disks was stale on its node"),
            (lacks_service, "a service that it needs was down on its node"),
            (group.needs_uplink && after.bad_link == Some(node), "a check that it needs fails"),
            (self.lost_role(group, node), "the role that it follows left its node"),
        ];
        causes.into_iter().find_map(|(holds, cause)| holds.then_some(cause))
    }

    fn lost_base(&self, group: &Unit) -> Cause {
        let is_down = |base: &Unit| self.after.place(base).is_none();
        let was_interrupted = |base: &Unit| {
            let versions = self.units().chain(&self.before.earlier).filter(|it| it.id == base.id);
            versions.flat_map(|it| self.calls_of(it)).next().is_some()
        };

        if self.tied(group, Tie::Requires).any(|base| is_down(base) || was_interrupted(base)) {
            return Some("a group that it requires stopped");
        }
        if self.tied(group, Tie::RunsWith).any(is_down) {
            return Some("a group that it runs with is down");
        }
        let old = self.before.draft.unit(group.id);
        let is_new_and_was_down = |base: &Unit| {
            old.is_some_and(|old| !old.ties.contains(&(Tie::RunsWith, base.id)))
                && self.before.draft.unit(base.id).is_some_and(|it| self.before.place(it).is_none())
        };
        if self.tied(group, Tie::RunsWith).any(is_new_and_was_down) {
            return Some("an edit tied it to a group that was down");
        }

        let was_sent_away = |base: &Unit| {
            let Some(old) = self.before.draft.unit(base.id) else { return false };
            self.before.place(old).is_some_and(|from| self.has_left(base, from))
                && self.cause_of_stop(old).is_some()
        };
        if self.tied(group, Tie::Requires).any(was_sent_away) {
            return Some("a failed start called off the move of a group that it requires");
        }

        // The role may be back before that base has had its turn to stop.
        self.bases(group)
            .into_iter()
            .any(|base| {
                let started_on = self.calls_of(base).next().map(|it| it.instance.node.as_str());
                self.before
                    .place(base)
                    .or(started_on)
                    .is_some_and(|node| self.lost_role(base, node))
            })
            .then_some("a group that it depends on lost its role")
    }

    fn lost_role(&self, group: &Unit, node: &str) -> bool {
        let mut stopped = self.calls.iter().filter(|it| !it.starts).map(|it| &it.instance);
        let server_stopped =
            stopped.any(|it| [PRIMARY, STANDBY].contains(&it.resource) && it.node == node);
        group.follows.is_some()
            && (server_stopped
                || [self.before, self.after].iter().any(|it| !it.has_role(group, node)))
    }

    fn fails_back(&self, group: &Unit, mates: &[&Unit], from: &str) -> Cause {
        let prefers = |mate: &&Unit| {
            let mut better = mate.prefer.iter().take_while(|node| **node != from);
            better.any(|node| self.went_to(group, mates, node))
        };
        (mates.iter().any(|it| it.fails_back) && mates.iter().any(prefers))
            .then_some("it failed back")
    }

    /// Whether the group started on the node, or would have but for the failed start of a colocated
    /// group.
    fn went_to(&self, group: &Unit, mates: &[&Unit], node: &str) -> bool {
        let mut calls = mates.iter().flat_map(|it| self.calls_of(it));
        calls.any(|it| {
            it.starts && it.instance.node == node && (it.fails || group.has(&it.instance))
        })
    }

    /// The other group has worked on the node.
    fn gives_way(&self, group: &Unit, mates: &[&Unit], from: &str) -> Cause {
        let avoids = |one: &Unit, other: &Unit| one.ties.contains(&(Tie::Avoids, other.id));
        let is_avoided =
            |other: &&Unit| mates.iter().any(|it| avoids(it, other) || avoids(other, it));
        let takes_the_node = |other: &Unit| {
            let mut calls = self.calls_of(other).filter(|it| it.instance.node == from);
            let ran_there = calls.clone().next().is_some() && !calls.any(|it| it.fails);
            let awaits_edit_there =
                self.deferred_edits(other).any(|it| self.after.place(it) == Some(from));
            self.after.place(other) == Some(from) || ran_there || awaits_edit_there
        };

        let mut avoided = self.after.draft.placed().filter(is_avoided);
        (self.has_left(group, from) && avoided.any(takes_the_node))
            .then_some("it gave way to a group that it avoids")
    }

    /// Two groups that move together are no cause for each other: the mate needs one of its own.
    fn follows_mate(&self, group: &Unit, mate: &Unit, from: &str) -> Cause {
        let was_elsewhere =
            self.before.running.iter().any(|it| {
                it.node != from && self.units().any(|old| old.id == mate.id && old.has(it))
            });
        // Its owner starts it as soon as the maintenance ends.
        let resumes_elsewhere = self.before.is_maintained(mate)
            && self.before.status.groups.iter().any(|it| {
                let owner = it.owner.as_ref().filter(|owner| owner.as_str() != from);
                it.id.as_str() == mate.name && owner.is_some()
            });
        let has_cause = was_elsewhere
            || resumes_elsewhere
            || (self.cause_to_leave(mate, from).is_some()
                && (self.has_left(mate, from) || self.maintenance(mate).is_some()));
        // Two resyncs may end a moment apart, and the second one calls the move off.
        let may_turn_back = mate.id != PRIMARY && self.before.is_stale(mate, from);
        let has_moved =
            self.has_left(group, from) || self.after.place(group).is_none() || may_turn_back;
        (has_cause && has_moved).then_some("it moved with a colocated group")
    }

    /// Whether it runs on another node now, or was sent to one.
    fn has_left(&self, group: &Unit, from: &str) -> bool {
        let mates = self.colocated(group);
        let mut others = self.after.draft.nodes().iter().filter(|node| **node != from);
        others
            .any(|node| self.after.place(group) == Some(node) || self.went_to(group, &mates, node))
    }

    fn tied<'s>(&'s self, group: &'s Unit, tie: Tie) -> impl Iterator<Item = &'s Unit> {
        self.after.draft.units().filter(move |other| group.ties.contains(&(tie, other.id)))
    }

    /// The group, and all that it runs with or requires, directly or not.
    fn bases(&self, group: &Unit) -> Vec<&Unit> {
        let mut edges = Vec::new();
        for one in &self.after.draft.groups {
            let bases = self.tied(one, Tie::RunsWith).chain(self.tied(one, Tie::Requires));
            edges.extend(bases.map(|base| (one.id, base.id)));
        }
        let ids = reachable(group.id, &edges).into_iter();
        ids.filter_map(|id| self.units().find(|unit| unit.id == id)).collect()
    }

    /// The group, and all that must share its node.
    fn colocated(&self, group: &Unit) -> Vec<&Unit> {
        let mut edges = Vec::new();
        for one in self.after.draft.placed() {
            let primary = (one.follows == Some(Role::Primary)).then_some(PRIMARY);
            let bases = self.tied(one, Tie::RunsWith).map(|it| it.id).chain(primary);
            edges.extend(bases.flat_map(|base| [(one.id, base), (base, one.id)]));
        }
        let ids = reachable(group.id, &edges);
        self.after.draft.placed().filter(|it| ids.contains(&it.id)).collect()
    }
}
