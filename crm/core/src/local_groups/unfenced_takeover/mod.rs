//! Take-over on silence, for clusters with `fencing: none` (H36). A node gives itself a local,
//! uncommitted grant. It does so only for groups that the configuration exempts by name. The nodes
//! reconcile these grants when they meet again. After a boot the node waits for `initdead` first
//! (R24).

mod trial;

use super::repair_without_quorum::{is_stale, operator_forbids};
use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::output::Output;
use crate::data::packet::{GroupPhase, Heartbeat};
use crate::data::record::{GrantState, Record};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::execution::Want;
use crate::model::{Cluster, Fencing, Group};
use crate::outbox::Outbox;
use crate::placement::removed_resources::Leftovers;
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, Incarnation, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::hash::Hash;

/// After a stall, the node reads queued heartbeats for this long before it acts on a claim in them.
const CATCHES_UP: Span = Span::millis(20);
/// Linux repeats an unanswered ARP request this often. Until the next one, no heartbeat crosses a
/// link that has just returned.
const ARP_RETRY: Span = Span::secs(1);

#[derive(Clone, Debug, Default)]
pub(crate) struct Silence {
    /// Groups taken here while their owner was silent.
    taken: SortedMap<GroupId, Taken>,
    /// Groups dropped here because another node says that it took them.
    yielded: SortedMap<GroupId, NodeId>,
    /// After this node has stalled, groups that others may have taken are neither started nor
    /// stopped. The doubt ends when a peer that has received a newer heartbeat reports whether
    /// they were taken.
    doubt: Option<Doubt>,
    /// Until this time a peer's claim may be outdated, because a later heartbeat in the queue may
    /// withdraw it.
    catches_up_until: Option<Time>,
    /// When the tie-break address was pinged during this silence, and whether it answered.
    pinged: Option<(Time, bool)>,
    /// The groups that could not run here during this silence, and since when they can again.
    external_faults: SortedMap<GroupId, Option<Time>>,
}

#[derive(Clone, Debug, Hash)]
struct Taken {
    /// The silent owner. `None` if the group had no owner, or this node could not use its own
    /// grant.
    from: Option<NodeId>,
    /// The group failed here and has not run since, so its owner may still have it.
    failed: bool,
    /// For a group that was taken from no other node: since when a coordinator could have granted
    /// it.
    coordinated_since: Option<Time>,
    /// Set while it is unknown which of the two nodes is cut off: when the group was taken, and
    /// from which daemon instance. If the trial fails, that instance gets the group back.
    on_trial: Option<(Time, Incarnation)>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Doubt {
    since: Time,
    /// When the doubt ends if no peer answers.
    until: Time,
}

hash_by!(Silence: taken yielded doubt catches_up_until pinged external_faults);

impl Silence {
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.catches_up_until
    }

    /// The groups that this node announces as taken. The other nodes stop them.
    pub(crate) fn taken_groups(&self) -> Vec<GroupId> {
        let runs = self
            .taken
            .iter()
            .filter(|(_, taken)| taken.from.is_some() && !taken.failed && taken.on_trial.is_none());
        runs.map(|(group, _)| group.clone()).collect()
    }

    pub(crate) fn has_taken(&self, group: &GroupId) -> bool {
        self.taken.contains_key(group)
    }

    pub(crate) fn is_in_doubt(&self, now: Time) -> bool {
        self.doubt.is_some_and(|doubt| now < doubt.until)
    }

    /// A committed record decides again, unless it still names the owner that the group was taken
    /// from. A group without an owner keeps running until the coordinator has placed it, as after a
    /// `crm confirm-dead`.
    pub(crate) fn settle(&mut self, me: &NodeId, record: &Record) {
        self.taken.retain(|group, taken| match record.owner(group) {
            Some(owner) => taken.from.as_ref() == Some(owner),
            None => {
                taken.from = None;
                !record.intents.stopped.contains(group) && !record.intents.cluster_stopped
            }
        });
        self.yielded.retain(|group, _| record.owner(group) == Some(me));
    }
}

/// Whether no quorum can exist without this node, so that silence is handled by each node alone.
pub(crate) fn is_pair(record: &Record, cluster: &Cluster) -> bool {
    cluster.nodes.len() == 2 && record.voters.len().max(record.old_voters.len()) <= 2
}

impl LocalGroups {
    /// The wanted state of a group that silence affects: a taken group runs, a yielded group stops,
    /// and a group in doubt stays as it is.
    pub(super) fn silence_wants(&self, view: View<'_>, group: &Group) -> Option<Want> {
        let (record, cluster) = view.last_known_state()?;
        if cluster.fencing != Fencing::None || !record.moves_on_silence(group) {
            return None;
        }
        // Only while the node that took it is reachable. Otherwise the record decides.
        if let Some(taker) = self.silence.yielded.get(&group.id)
            && view.peers().get(taker).is_some_and(|peer| peer.alive)
        {
            return Some(Want::Stop);
        }
        if self.silence.taken.contains_key(&group.id) {
            return Some(if self.may_follow(view, group) { Want::Run } else { Want::Stop });
        }
        (self.silence.is_in_doubt(view.env.now) && cluster.nodes.len() > 1).then_some(Want::Hold)
    }

    /// Takes the groups of silent nodes that the configuration lets move on silence. A side with a
    /// quorum does this through its record (see `planning`), so this is for a side without one.
    pub(crate) fn take_on_silence(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        self.apply_claims_once_current(view, out);
        if view.last_known_state().is_none_or(|(_, cluster)| cluster.fencing != Fencing::None) {
            return;
        }
        if self.silence.doubt.is_some_and(|doubt| view.env.now >= doubt.until) {
            self.silence.doubt = None;
            self.reconsider();
        }

        if view.fork().is_some() {
            // The other side would stop its copy of a group that is announced as taken.
            self.silence.taken.clear();
        }
        self.end_trials(view, out);
        self.judge_taken(view, out);
        let Some((record, cluster)) = view.last_known_state().filter(|_| self.may_take_any(view))
        else {
            self.silence.pinged = None;
            self.silence.external_faults.clear();
            return;
        };
        for group in &cluster.groups {
            if self.has_external_fault(view, group) {
                self.silence.external_faults.insert(group.id.clone(), None);
            } else if let Some(ended) = self.silence.external_faults.get_mut(&group.id) {
                ended.get_or_insert(view.env.now);
            }
        }

        let takes: Vec<(GroupId, Option<NodeId>)> = cluster
            .groups
            .iter()
            .filter(|group| self.takes_at(view, group).is_some_and(|at| at <= view.env.now))
            .filter(|group| self.is_left_running(&group.id) || view.may_start_alone(group))
            .map(|group| {
                let from = record.owner(&group.id).filter(|owner| **owner != view.env.id);
                (group.id.clone(), from.cloned())
            })
            .collect();

        if takes.is_empty() {
            return;
        }
        let silent = other_node(view).map(ToString::to_string).unwrap_or_default();
        let address = cluster.tiebreak_ping.clone();
        if !self.tie_break_is_reached(view.env, address.as_deref(), out) {
            return;
        }

        for (group, from) in takes {
            let on_trial = from.as_ref().and_then(|it| self.begin_trial(view, &group, it, out));
            let taken = Taken { from, failed: false, coordinated_since: None, on_trial };
            self.silence.taken.insert(group.clone(), taken);
            self.silence.yielded.remove(&group);
            self.reconsider();
            out.event(EventData::TakenUnfenced { group, from: silent.clone() });
        }
    }

    /// Whether this node may take groups on silence. Only the last node of a pair may: in a larger
    /// cluster, a majority may exist elsewhere and decide.
    fn may_take_any(&self, view: View<'_>) -> bool {
        let Some((record, cluster)) = view.last_known_state() else { return false };
        cluster.fencing == Fencing::None
            && is_alone(view)
            && is_pair(record, cluster)
            && cluster.node(&view.env.id).is_some()
            && self.silence.doubt.is_none()
            && !view.members.is_refused()
            && view.fork().is_none()
            && view.unreadable_config().is_none()
            && view.env.startup_wait_is_over()
    }

    /// How long this node still waits for the other node of its pair before it starts the group.
    pub(crate) fn takes_in(&self, view: View<'_>, group: &Group, now: Time) -> Option<Span> {
        let at = self.may_take_any(view).then(|| self.takes_at(view, group))??;
        (at > now).then(|| at.since(now))
    }

    /// From when this node takes the group if the silence lasts. `None` if it does not take it.
    fn takes_at(&self, view: View<'_>, group: &Group) -> Option<Time> {
        let (record, cluster) = view.last_known_state()?;
        let id = &group.id;
        if !record.moves_on_silence(group) || !self.can_run(view, group, record) {
            return None;
        }

        // The fault may also have caused the silence, as a pulled cable does. The owner gets a few
        // heartbeats to show that it still has the group.
        let ended = self.silence.external_faults.get(id).copied().flatten();
        let pause = (ARP_RETRY + view.env.timing.keepalive * 3).min(view.env.timing.deadtime);
        let earliest = ended.map_or(view.env.now, |at| at + pause);

        let has_joined = view.applied().is_some();
        let held = record.grants.get(id).filter(|grant| grant.state == GrantState::Held);
        if has_joined && held.is_some_and(|grant| grant.owner != view.env.id) {
            let lacks_base = group.starts_after.iter().any(|base| record.intents.stops(base));
            return (!lacks_base && self.can_take_bases(view, group)).then_some(earliest);
        }

        // R24: this node has just started, or the other one fell silent in the middle of a move.
        let decides_by_record = view.reaches_a_quorum(record);
        let uses_own_grant = held.is_some_and(|grant| grant.owner == view.env.id)
            && self.established.contains_key(id)
            && !self.waits_for_other_copy(id);
        let runs = |base: &GroupId| self.executor.phase(base) == GroupPhase::Running;
        let has_bases = group.starts_after.iter().all(runs)
            && group.runs_with.iter().all(|base| runs(base) || self.silence.has_taken(base));
        if decides_by_record
            || uses_own_grant
            || !has_bases
            || view.has_diverged()
            || view.members.is_leaving()
            || cluster.managed_by(id).is_some()
            || Leftovers::default().may_run_elsewhere(cluster, id, record)
        {
            return None;
        }

        // The previous daemon took it, and has already waited for the other node.
        let waits = !has_joined && !self.is_left_running(id);
        let after_boot = view.env.started + view.env.timing.initdead;
        Some(if waits { after_boot.max(earliest) } else { earliest })
    }

    fn is_left_running(&self, id: &GroupId) -> bool {
        let phase = self.executor.phase(id);
        !self.first_since_boot && phase != GroupPhase::Unknown && !phase.is_stopped()
    }

    /// Whether all that the group must run with or start after is here, or can be taken too.
    fn can_take_bases(&self, view: View<'_>, group: &Group) -> bool {
        let Some((record, cluster)) = view.last_known_state() else { return false };
        // A group may run while one that it runs with still waits for its own start.
        let counts = |id: &&GroupId| record.owner(id).is_some() || record.intents.stops(id);
        let mut open = vec![(group, true)];
        let mut seen = vec![(&group.id, true)];
        while let Some((group, must_start)) = open.pop() {
            let beside = group.runs_with.iter().filter(counts).map(|id| (id, false));
            let before = group.starts_after.iter().filter(|_| must_start).map(|id| (id, true));
            for (id, must_start) in beside.chain(before) {
                let is_here = record.owner(id) == Some(&view.env.id) || self.silence.has_taken(id);
                let is_open = !is_here && !seen.contains(&(id, must_start));
                let Some(base) = cluster.group(id).filter(|_| is_open) else { continue };
                if !record.moves_on_silence(base) || !self.can_run(view, base, record) {
                    return false;
                }
                seen.push((id, must_start));
                open.push((base, must_start));
            }
        }
        true
    }

    /// Whether the group cannot run here either. The fault that silenced the owner may affect this
    /// node too.
    fn has_external_fault(&self, view: View<'_>, group: &Group) -> bool {
        self.report.eligible.get(&group.id).is_some_and(|answer| answer.eligible == Some(false))
            || !self.needs_allow_takeover(view, group)
    }

    fn can_run(&self, view: View<'_>, group: &Group, record: &Record) -> bool {
        let id = &group.id;
        let liked = !group.only_preferred || group.prefer.contains(&view.env.id);
        // A takeover on silence moves no address to a node that lacks the followed role (I7).
        liked
            && self.may_follow(view, group)
            && !self.has_external_fault(view, group)
            && !is_stale(view, group, record)
            && !operator_forbids(view.env, id, record)
            && !self.is_out_of_service(view)
            && !self.silence.has_taken(id)
    }

    /// A taken group that could not run here goes back to its owner as soon as any peer is
    /// reachable. A group that had no other owner is released once a coordinator has had a
    /// `deadtime` to grant it here, so that it can be placed elsewhere.
    fn judge_taken(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        if self.silence.taken.is_empty() {
            return;
        }
        let alone = is_alone(view);
        let has_coordinator =
            view.lease_holds() && view.record().is_some_and(|record| view.reaches_a_quorum(record));
        let (now, deadtime) = (view.env.now, view.env.timing.deadtime);
        let before = self.silence.taken.len();

        // A node that was cut off from its peer and from the router must not keep what it took
        // meanwhile.
        let lacking = self.groups_lacking_needs(view.env);
        let (executor, mut given_back) = (&self.executor, Vec::new());
        self.silence.taken.retain(|group, taken| {
            if executor.cannot_run(group) || lacking.contains(group) {
                taken.failed = true;
            } else if executor.phase(group) == GroupPhase::Running {
                taken.failed = false;
            }
            let Some(from) = &taken.from else {
                let since = has_coordinator.then(|| taken.coordinated_since.unwrap_or(now));
                taken.coordinated_since = since;
                return since.is_none_or(|since| now.since(since) < deadtime);
            };
            let gives_back = taken.failed && !alone;
            if gives_back {
                given_back.push((group.clone(), from.clone()));
            }
            !gives_back
        });

        if self.silence.taken.len() < before {
            self.reconsider();
        }
        for (group, to) in given_back {
            out.event(EventData::GivenBack { group, to });
        }
    }

    /// H36: if a tie-break address is set, only a side that reaches it takes groups: the other side
    /// may have lost its cable. The ping is repeated as long as the silence lasts.
    fn tie_break_is_reached(
        &mut self,
        env: &Env,
        address: Option<&str>,
        out: &mut Outbox<Effect>,
    ) -> bool {
        let Some(address) = address else { return true };
        match self.silence.pinged {
            Some((_, true)) => true,
            Some((at, false)) if env.now.since(at) < env.timing.deadtime => false,
            _ => {
                self.silence.pinged = Some((env.now, false));
                out.output(Output::Ping { address: address.to_owned() });
                false
            }
        }
    }

    pub(crate) fn on_silence_pinged(&mut self, answered: bool) {
        if let Some((_, known)) = &mut self.silence.pinged {
            *known |= answered;
        }
    }

    /// A node that has stalled may have lost such groups. It waits before it starts or stops them:
    /// a peer that took one reports that within a heartbeat, and if none did, a stop would be a
    /// needless outage.
    pub(crate) fn silence_after_stall(&mut self, env: &Env, now: Time, gap: Span) {
        if gap + env.timing.keepalive * 2 >= env.timing.deadtime {
            self.silence.doubt = Some(Doubt { since: now, until: now + env.timing.deadtime });
            self.silence.catches_up_until = Some(now + CATCHES_UP.min(env.timing.keepalive));
        }
    }

    fn apply_claims_once_current(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        let now = view.env.now;
        if self.silence.catches_up_until.take_if(|until| *until <= now).is_none() {
            return;
        }
        let heard = view.peers().iter().filter(|(_, peer)| peer.alive);
        let newest: Vec<(NodeId, Heartbeat)> = heard
            .filter_map(|(name, peer)| Some((name.clone(), peer.heartbeat.clone()?)))
            .collect();
        for (name, beat) in newest {
            self.on_taken(view, &name, &beat, out);
        }
    }

    /// The other side announces the groups that it took. The newer holder keeps them.
    pub(crate) fn on_taken(
        &mut self,
        view: View<'_>,
        from: &NodeId,
        beat: &Heartbeat,
        out: &mut Outbox<Effect>,
    ) {
        let Some(applied) = view.applied() else { return };
        if applied.cluster.fencing != Fencing::None {
            return;
        }

        let mut lost = Vec::new();
        let caught_up = self.silence.catches_up_until.is_none();
        for group in beat.taken.iter().filter(|_| caught_up) {
            let mine = applied.record.owner(group) == Some(&view.env.id)
                && !self.silence.taken.contains_key(group);
            if mine && self.silence.yielded.insert(group.clone(), from.clone()).is_none() {
                lost.push(group.clone());
            }
        }

        // A group stays yielded only while the other node still reports it as taken, or may have
        // applied a record that grants it the group and has not arrived here yet.
        if beat.applied <= applied.record.stamp {
            let before = self.silence.yielded.len();
            self.silence.yielded.retain(|group, to| to != from || beat.taken.contains(group));
            if before != self.silence.yielded.len() {
                self.reconsider();
            }
        }

        // Only a heartbeat sent after its sender received this node's again can end the doubt. In a
        // pair the other node takes groups itself. In a larger cluster the side with a quorum does,
        // in a record.
        let mine = applied.record.stamp;
        let fresh = self
            .silence
            .doubt
            .is_some_and(|doubt| beat.heard.is_some_and(|(sent, _)| sent >= doubt.since));
        let nothing_newer = beat.epoch <= view.durable().epoch && beat.stamp <= mine;
        let decides = applied.cluster.nodes.len() == 2
            || beat
                .leading
                .as_ref()
                .is_some_and(|leading| leading.lease_holds && leading.committed == Some(mine));
        if fresh && nothing_newer && decides && beat.taken.is_empty() {
            self.silence.doubt = None;
            self.reconsider();
        }

        for group in lost {
            self.reconsider();
            out.event(EventData::Yielded { group, to: from.clone() });
        }
    }

    /// Whether the group is this node's because it took it on silence, whatever the record says.
    pub(crate) fn runs_on_silence(&self, view: View<'_>, group: &Group) -> bool {
        self.silence.has_taken(&group.id) && self.silence_wants(view, group).is_some()
    }
}

/// The second node of a pair.
pub(crate) fn other_node<'a>(view: View<'a>) -> Option<&'a NodeId> {
    let (_, cluster) = view.last_known_state()?;
    cluster.nodes.iter().map(|node| &node.id).find(|node| **node != view.env.id)
}

fn is_alone(view: View<'_>) -> bool {
    view.peers().values().all(|peer| !peer.alive)
}
