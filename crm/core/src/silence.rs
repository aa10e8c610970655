//! Take-over on silence, for clusters with `fencing: none` (H36). A node gives itself a local,
//! uncommitted grant. It does so only for groups that the configuration exempts by name. The nodes
//! reconcile these grants when they meet again.

use crate::Output;
use crate::event::Event;
use crate::execute::Want;
use crate::hashing::hash_by;
use crate::id::{GroupId, NodeId};
use crate::model::{Cluster, Fencing, Group};
use crate::node::Node;
use crate::packet::{GroupPhase, Heartbeat};
use crate::record::{Grant, GrantState, Record};
use crate::rules::{Rule, Rules};
use crate::state::Obeyed;
use crate::time::{Span, Time};
use std::collections::BTreeMap;

/// After a stall, the node reads the heartbeats that have queued up for so long before it heeds a claim in them.
const CATCHES_UP: Span = Span::millis(20);

#[derive(Clone, Debug, Default)]
pub(crate) struct Silence {
    /// Groups taken here while their owner was silent.
    taken: BTreeMap<GroupId, Taken>,
    /// Groups dropped here because another node says that it took them.
    yielded: BTreeMap<GroupId, NodeId>,
    /// After an own stall, groups that others may have taken are neither started nor stopped until
    /// a peer that has heard this node since says whether they are.
    doubt: Option<Doubt>,
    /// Until then a claim may be an old one, which a later heartbeat in the queue withdraws.
    catches_up_until: Option<Time>,
    /// The tie-break address was asked during this silence: when, and whether it answered.
    pinged: Option<(Time, bool)>,
}

#[derive(Clone, Debug, Hash)]
struct Taken {
    from: NodeId,
    /// It could not be run here, and has not been since: its owner may have it all the while.
    failed: bool,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Doubt {
    since: Time,
    /// Nobody says anything: it ends.
    until: Time,
}

hash_by!(Silence: taken yielded doubt catches_up_until pinged);

impl Silence {
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.catches_up_until
    }

    /// The groups that this node announces as taken. The other nodes stop them.
    pub(crate) fn taken_groups(&self) -> Vec<GroupId> {
        let runs = self.taken.iter().filter(|(_, taken)| !taken.failed);
        runs.map(|(group, _)| group.clone()).collect()
    }
    /// A committed record that names another owner decides again.
    pub(crate) fn settle(&mut self, me: &NodeId, record: &Record) {
        self.taken.retain(|group, taken| record.owner(group) == Some(&taken.from));
        self.yielded.retain(|group, _| record.owner(group) == Some(me));
    }
}

impl<R: Rules> Node<R> {
    /// The wanted state of a group that silence affects: a taken group runs, a yielded group stops,
    /// and a group in doubt stays as it is.
    pub(crate) fn silence_wants(&self, group: &Group, cluster: &Cluster) -> Option<Want> {
        let exempt = |obeyed: &Obeyed| obeyed.record.moves_on_silence(group);
        if cluster.fencing != Fencing::None || !self.authority.obeyed.as_ref().is_some_and(exempt) {
            return None;
        }
        // Only while the taker is there: alone again, the record counts.
        if let Some(taker) = self.silence.yielded.get(&group.id)
            && self.peers.get(taker).is_some_and(|peer| peer.alive)
        {
            return Some(Want::Stop);
        }
        if self.silence.taken.contains_key(&group.id) {
            return Some(if self.holds_followed_role(group) { Want::Run } else { Want::Stop });
        }
        let doubted = self.silence.doubt.is_some_and(|doubt| self.now < doubt.until);
        (doubted && cluster.nodes.len() > 1).then_some(Want::Hold)
    }

    /// Takes the groups of silent nodes that the configuration lets move on silence. A side with
    /// a quorum does this through its record (see `plan`), so this is for a side without one.
    pub(crate) fn take_on_silence(&mut self) {
        self.heed_claims_once_caught_up();
        let Some(obeyed) = self.authority.obeyed.clone() else { return };
        let cluster = &obeyed.cluster;
        if cluster.fencing != Fencing::None {
            return;
        }
        if self.silence.doubt.is_some_and(|doubt| self.now >= doubt.until) {
            self.silence.doubt = None;
            self.local.reconsider();
        }
        // Where a majority may live elsewhere, it decides; only the last one heard takes.
        let alone = self.peers.values().all(|peer| !peer.alive);
        self.judge_taken(alone);
        let doubted = self.silence.doubt.is_some();
        let record = &obeyed.record;
        let pair =
            cluster.nodes.len() == 2 && record.voters.len().max(record.old_voters.len()) <= 2;
        let knows = self.authority.misread.is_none();
        if !alone || doubted || !pair || !knows || !self.listened_long_enough() {
            self.silence.pinged = None;
            return;
        }
        let takes: Vec<&Group> = cluster
            .groups
            .iter()
            .filter(|group| record.moves_on_silence(group) && self.may_take(group, record))
            .collect();
        if takes.is_empty() || !self.tie_break_is_reached(cluster.tiebreak_ping.as_deref()) {
            return;
        }
        for group in takes {
            let Some(grant) = obeyed.record.grants.get(&group.id) else { continue };
            let taken = Taken { from: grant.owner.clone(), failed: false };
            self.silence.taken.insert(group.id.clone(), taken);
            self.silence.yielded.remove(&group.id);
            self.local.reconsider();
            self.event(
                Event::warning(
                    "taken-on-silence",
                    format!(
                        "group {} is started here because node {} is silent; nothing proves that it stopped there (fencing: none)",
                        group.id, grant.owner
                    ),
                )
                .group(&group.id),
            );
        }
    }

    fn may_take(&self, group: &Group, record: &Record) -> bool {
        let intents = &record.intents;
        let down = intents.stopped.contains(&group.id)
            || intents.cluster_stopped
            || intents.maintenance.is_some()
            || intents.standby.contains(&self.id);
        let banned = R::holds(Rule::BanIsHeeded)
            && record.bans.get(&group.id).is_some_and(|nodes| nodes.contains_key(&self.id));
        let held = record
            .grants
            .get(&group.id)
            .is_some_and(|grant| grant.owner != self.id && grant.state == GrantState::Held);
        let liked = !group.only_preferred || group.prefer.contains(&self.id);
        let again = self.silence.taken.contains_key(&group.id);
        // Its owner may be silent for the same cause that keeps it from running here.
        let word = self.local.report.eligible.get(&group.id).and_then(|word| word.eligible);
        // I7: silence moves no address to a node without its role.
        held && liked
            && self.holds_followed_role(group)
            && word != Some(false)
            && !(banned || down || again)
    }

    /// A group that was taken and could not be run here is still its owner's, as soon as anybody is
    /// heard again.
    fn judge_taken(&mut self, alone: bool) {
        for (group, taken) in &mut self.silence.taken {
            if self.local.executor.cannot_run(group) {
                taken.failed = true;
            } else if self.local.executor.phase(group) == GroupPhase::Running {
                taken.failed = false;
            }
        }
        let back = |(group, taken): (&GroupId, &Taken)| {
            (taken.failed && !alone).then(|| (group.clone(), taken.from.clone()))
        };
        let given_back: Vec<(GroupId, NodeId)> =
            self.silence.taken.iter().filter_map(back).collect();
        for (group, from) in given_back {
            self.silence.taken.remove(&group);
            self.local.reconsider();
            let text = format!(
                "group {group} could not be run here while node {from} was silent, and is left to it"
            );
            self.event(Event::info("given-back", text).group(&group));
        }
    }

    /// H36: where a tie-break address is set, the side that reaches it takes; the other may be the
    /// one whose cable is out. Asked again as long as the silence lasts.
    fn tie_break_is_reached(&mut self, address: Option<&str>) -> bool {
        let Some(address) = address else { return true };
        match self.silence.pinged {
            Some((_, true)) => true,
            Some((at, false)) if self.now.since(at) < self.timing.deadtime => false,
            _ => {
                self.silence.pinged = Some((self.now, false));
                self.push(Output::Ping { address: address.to_owned() });
                false
            }
        }
    }

    pub(crate) fn on_silence_pinged(&mut self, answered: bool) {
        if let Some((_, known)) = &mut self.silence.pinged {
            *known |= answered;
        }
    }

    /// A node that did not run may have lost such groups. It listens before it starts or stops
    /// them: a peer that took one says so within a heartbeat, and where nobody did, a stop would be
    /// an outage for nothing.
    pub(crate) fn silence_after_stall(&mut self, now: Time, gap: Span) {
        if gap + self.timing.keepalive * 2 >= self.timing.deadtime {
            self.silence.doubt = Some(Doubt { since: now, until: now + self.timing.deadtime });
            self.silence.catches_up_until = Some(now + CATCHES_UP.min(self.timing.keepalive));
        }
    }

    fn heed_claims_once_caught_up(&mut self) {
        let now = self.now;
        if self.silence.catches_up_until.take_if(|until| *until <= now).is_none() {
            return;
        }
        let heard = self.peers.iter().filter(|(_, peer)| peer.alive);
        let newest: Vec<(NodeId, Heartbeat)> = heard
            .filter_map(|(name, peer)| Some((name.clone(), peer.heartbeat.clone()?)))
            .collect();
        for (name, beat) in newest {
            self.on_taken(&name, &beat);
        }
    }

    /// The other side announces the groups that it took. The newer holder keeps them.
    pub(crate) fn on_taken(&mut self, from: &NodeId, beat: &Heartbeat) {
        let Some(obeyed) = &self.authority.obeyed else { return };
        if obeyed.cluster.fencing != Fencing::None {
            return;
        }
        let mut lost = Vec::new();
        let caught_up = self.silence.catches_up_until.is_none();
        for group in beat.taken.iter().filter(|_| caught_up) {
            let mine = obeyed.record.owner(group) == Some(&self.id)
                && !self.silence.taken.contains_key(group);
            if mine && self.silence.yielded.insert(group.clone(), from.clone()).is_none() {
                lost.push(group.clone());
            }
        }
        // A yield lasts only while the other still says that it took the group, or may obey a
        // record that gives it the group and that is on its way here.
        if beat.obeyed <= obeyed.record.stamp {
            let before = self.silence.yielded.len();
            self.silence.yielded.retain(|group, to| to != from || beat.taken.contains(group));
            if before != self.silence.yielded.len() {
                self.local.reconsider();
            }
        }
        // A heartbeat that was sent before its sender heard this node again says nothing of later
        // events. Of two nodes the other one takes; of more, those with a quorum do, by a record.
        let mine = obeyed.record.stamp;
        let fresh = self
            .silence
            .doubt
            .is_some_and(|doubt| beat.heard.is_some_and(|(sent, _)| sent >= doubt.since));
        let nothing_newer = beat.epoch <= self.store.durable().epoch && beat.stamp <= mine;
        let decides = obeyed.cluster.nodes.len() == 2
            || beat
                .leading
                .as_ref()
                .is_some_and(|leading| leading.lease_holds && leading.committed == Some(mine));
        if fresh && nothing_newer && decides && beat.taken.is_empty() {
            self.silence.doubt = None;
            self.local.reconsider();
        }
        for group in lost {
            self.local.reconsider();
            self.event(
                Event::warning(
                    "yielded",
                    format!("group {group} is stopped here: node {from} took it while this node was silent"),
                )
                .group(&group),
            );
        }
    }

    /// When the nodes meet again, a group that was taken on silence becomes a grant like any other:
    /// the newer holder keeps it.
    pub(crate) fn reconcile_taken(&self, next: &mut Record, cluster: &Cluster) {
        if cluster.fencing != Fencing::None || !self.hears_a_quorum(next) {
            return;
        }
        let stamp = next.stamp;
        let mut taken: Vec<(GroupId, NodeId)> =
            self.silence.taken_groups().into_iter().map(|group| (group, self.id.clone())).collect();
        for (name, peer) in self.peers.iter().filter(|(_, peer)| peer.alive) {
            let Some(beat) = &peer.heartbeat else { continue };
            // A grant that is newer than the record that the taker obeyed has settled the matter
            // already.
            let open = beat.taken.iter().filter(|group| {
                next.grants.get(*group).is_some_and(|grant| grant.since <= beat.obeyed)
            });
            taken.extend(open.map(|group| (group.clone(), name.clone())));
        }
        for (group, node) in taken {
            let exempt = cluster.group(&group).is_some_and(|spec| next.moves_on_silence(spec));
            if exempt && next.owner(&group).is_some_and(|owner| *owner != node) {
                next.grants.insert(group, Grant::held(node, stamp));
            }
        }
    }
}
