//! A node that takes a stateless group over may be the one that has lost its packets. The owner
//! then still serves its clients, and must not be made to yield. So the takeover is announced only
//! when this node has reached its uplinks since, or else after the tolerated pause.

use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::status::event::EventData;
use crate::local_groups::{Effect, LocalGroups};
use crate::outbox::Outbox;
use crate::types::id::{GroupId, Incarnation, NodeId};
use crate::types::time::Time;

impl LocalGroups {
    /// `None` if the takeover is final at once.
    pub(super) fn begin_trial(
        &mut self,
        view: View<'_>,
        id: &GroupId,
        owner: &NodeId,
        out: &mut Outbox<Effect>,
    ) -> Option<(Time, Incarnation)> {
        let (_, cluster) = view.last_known_state()?;
        let group = cluster.group(id).filter(|it| it.is_stateless() && it.follow.is_none())?;
        let instance = view.live_instance(owner).filter(|_| cluster.tiebreak_ping.is_none())?;

        let now = view.env.now;
        self.reprobe(&cluster.uplinks_of(group).map(|it| (it.id.to_string(), now)).collect(), out);
        (!self.has_passed_trial(view, id, now)).then_some((now, instance))
    }

    pub(super) fn end_trials(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        let trials = self.silence.taken.iter();
        let trials =
            trials.filter_map(|(id, it)| Some((id.clone(), it.from.clone()?, it.on_trial?)));
        for (group, owner, (since, instance)) in Vec::from_iter(trials) {
            let has_restarted = view.live_instance(&owner) != Some(instance);
            if !has_restarted && view.members.is_reachable(view.env, &owner) {
                self.silence.taken.remove(&group);
                self.reconsider();
                out.event(EventData::GivenBackEarly { group, to: owner });
            } else if has_restarted || self.has_passed_trial(view, &group, since) {
                self.silence.taken.entry(group).and_modify(|it| it.on_trial = None);
            }
        }
    }

    fn has_passed_trial(&self, view: View<'_>, id: &GroupId, since: Time) -> bool {
        let Some((_, cluster)) = view.last_known_state() else { return true };
        let uplinks = cluster.group(id).into_iter().flat_map(|it| cluster.uplinks_of(it));
        match uplinks.map(|it| self.checks.passes_anew(&it.id)).min() {
            // An address does not start while its owner answers for it.
            Some(has_passed) => has_passed && self.executor.phase(id) == GroupPhase::Running,
            None => view.env.now.since(since) >= cluster.timing.tolerated_pause,
        }
    }
}
