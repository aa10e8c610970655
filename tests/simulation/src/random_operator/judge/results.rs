//! What must run after a step, and in which order things may stop.

use super::{Excuse, Judged, ONLY_ONCE, REQUIRES, ROLLOUT, RUNS, SHOWN, Step};
use crate::random_operator::draft::Unit;
use crate::random_operator::{Call, Instance, Setup};
use crm_sim::models::agent_log::STANDBY;
use crm_sim::promises::invariants::groups::UNFENCED;

impl Step<'_> {
    /// Checks the promises that hold after every step, even with a fault.
    pub(crate) fn judge_result(&self) -> Judged {
        self.judge_single_instances()?;
        self.judge_groups()?;
        self.judge_services()?;
        self.judge_old_definitions()
    }

    fn judge_single_instances(&self) -> Judged {
        let excuse = (self.has_fault && self.after.draft.setup == Setup::Proxy).then_some(UNFENCED);
        for Call { instance, others, .. } in self.calls.iter().filter(|call| call.starts) {
            let mut groups = self.before.draft.placed().chain(self.after.draft.placed());
            let is_exclusive = groups.any(|it| it.has(instance));
            let is_second = others.iter().any(|node| is_exclusive || *node == instance.node);
            self.ensure(
                ONLY_ONCE,
                !is_second,
                excuse,
                format_args!("{instance:?} beside {others:?}"),
            )?;
        }
        Ok(())
    }

    fn judge_groups(&self) -> Judged {
        let after = self.after;
        for group in after.draft.placed().filter(|group| after.can_run(group)) {
            let status = after.status.groups.iter().find(|it| it.id.as_str() == group.name);
            let detail = format_args!("{}: {:?}", group.name, status.map(|it| &it.reason));
            self.ensure(RUNS, after.place(group).is_some(), self.maintenance(group), detail)?;
        }

        for (group, base) in after.draft.requirements().filter(|it| after.place(it.0).is_some()) {
            let detail = format_args!("{} runs without {}", group.name, base.name);
            self.ensure(REQUIRES, after.place(base).is_some(), self.maintenance(group), detail)?;
        }
        Ok(())
    }

    fn judge_services(&self) -> Judged {
        let after = self.after;
        for service in after.draft.services.iter().filter(|service| !service.is_broken()) {
            let places = after.places(service);
            for node in after.allowed(service) {
                let excuse = self.maintenance(service).or(self.stuck_rollout(service, node));
                let detail = format_args!("{} is only on {places:?}", service.name);
                self.ensure(RUNS, places.contains(&node), excuse, detail)?;
            }
        }

        let Some(database) = &after.draft.database else { return Ok(()) };
        let Some(primary) = after.place(database) else { return Ok(()) };
        for node in after.allowed(database).into_iter().filter(|node| *node != primary) {
            let detail = format_args!("{node} has no standby");
            self.ensure(RUNS, after.runs(node, STANDBY, 0), self.maintenance(database), detail)?;
        }
        Ok(())
    }

    /// R34: an added service does not start beside a removed one. The removed one
    /// stays on the nodes that the rollout has not reached, while another added one is broken.
    fn stuck_rollout(&self, service: &Unit, node: &str) -> Excuse {
        let after = self.after;
        let mut outdated = after.status.rollouts.values().flat_map(|rollout| &rollout.outdated);
        let mut broken = after.draft.services.iter().filter(|other| other.is_broken());
        let is_removed = |instance: &Instance| {
            let mut configured = after.draft.units().flat_map(|unit| &unit.resources);
            !configured.any(|it| (it.id, it.version) == (instance.resource, instance.version))
        };
        // A rename alone also makes a removal for an agent that knows its service by name.
        let is_kept = |other: &Unit| {
            let mut here = after.running.iter().filter(|instance| instance.node == node);
            here.any(|instance| is_removed(instance) || other.has(instance))
        };
        let is_stuck = outdated.any(|outdated| outdated.as_str() == node)
            && broken.any(|it| it.id != service.id && is_kept(it));
        is_stuck.then_some("a stuck rollout keeps a removed service on that node")
    }

    fn judge_old_definitions(&self) -> Judged {
        let after = self.after;
        let running = after.running.iter().filter(|it| it.resource != STANDBY);
        for instance in running.filter(|it| after.draft.nodes().contains(&it.node.as_str())) {
            let mut configured = after.draft.units().flat_map(|unit| &unit.resources);
            let mut outdated = after.status.rollouts.values().flat_map(|it| &it.outdated);
            let is_known = configured
                .any(|it| (it.id, it.version) == (instance.resource, instance.version))
                || outdated.any(|node| node.as_str() == instance.node);
            let is_deferred = after.earlier.iter().any(|old| old.has(instance));
            let excuse = is_deferred.then_some("it was edited in a maintenance");
            self.ensure(SHOWN, is_known, excuse, format_args!("{instance:?}"))?;
        }
        Ok(())
    }

    /// R38, for the requirements that hold before and after the step.
    pub(super) fn judge_stop_order(&self) -> Judged {
        for (group, base) in self.before.draft.requirements() {
            let mut later = self.after.draft.requirements();
            if !later.any(|(one, other)| one == group && other.id == base.id) {
                continue;
            }
            let excuse = self.maintenance(group);
            let excuse = excuse.or(self.deferred_edit(group)).or(self.deferred_edit(base));

            let mut given_away = Vec::new();
            let mut running = Vec::from_iter(self.before.running.iter().filter(|it| group.has(it)));
            for Call { starts, instance, .. } in self.calls.iter().filter(|it| !it.is_incomplete) {
                running.retain(|it| *it != instance);
                running.extend((*starts && group.has(instance)).then_some(instance));
                // A resource that the edit gives to another group counts as the base's, until that
                // group starts it.
                let is_kept = self.after.draft.unit(base.id).is_some_and(|it| it.has(instance));
                given_away.extend((*starts && !is_kept).then_some(instance.resource));
                if !starts && base.has(instance) && !given_away.contains(&instance.resource) {
                    let detail =
                        format_args!("{} stopped {instance:?} under {running:?}", base.name);
                    self.ensure(REQUIRES, running.is_empty(), excuse, detail)?;
                }
            }
        }
        Ok(())
    }

    /// R35, after an edit or a restart.
    pub(super) fn judge_rollouts(&self) -> Judged {
        for service in &self.before.draft.services {
            let Some(new) = self.after.draft.unit(service.id) else { continue };
            let places = self.before.places(service);
            if self.after.allowed(new).iter().filter(|node| places.contains(node)).count() < 2 {
                continue;
            }
            for call in self.stops(service) {
                let detail = format_args!("{} lost its last copy: {call:?}", service.name);
                let excuse = self.awaited_removal(service, new);
                self.ensure(ROLLOUT, !call.others.is_empty(), excuse, detail)?;
            }
        }
        Ok(())
    }

    /// R34: a service that is renamed and changed counts as removed. It stops on all nodes before a
    /// group starts what the same edit gives it.
    fn awaited_removal(&self, old: &Unit, new: &Unit) -> Excuse {
        let gains = |group: &Unit| {
            let earlier = self.before.draft.groups.iter().find(|it| it.name == group.name);
            group.resources.iter().any(|it| !earlier.is_some_and(|old| old.resources.contains(it)))
        };
        let is_removed = old.name != new.name && old.resources != new.resources;
        (is_removed && self.after.draft.groups.iter().any(gains))
            .then_some("it counts as removed, and a group waits for its stop")
    }
}
