//! Heartbeats and failure detection.

use crate::consensus::election_state::Leader;
use crate::consensus::record::GrantState;
use crate::node::{Node, whole};
use crate::protocol::packet::{Heartbeat, Leading, Message};
use crate::rules::{Rule, Rules};
use crate::status::event::EventData;
use crate::types::id::{LinkId, NodeId};
use crate::types::time::Span;
use crate::{Destination, Output};

impl<R: Rules> Node<R> {
    /// Sends a heartbeat on every link when it is due.
    pub(crate) fn send_heartbeats(&mut self) {
        if self.now < self.next_heartbeat {
            return;
        }
        // Count from now, not from the last due time, so that a late node does not send a burst.
        self.next_heartbeat = self.now + self.timing.keepalive;
        if self.store.newest.record.is_none() && self.joining {
            self.send_to_contact();
        }
        let names: Vec<NodeId> = self.peers.keys().cloned().collect();
        for name in names {
            self.send_heartbeat(&name);
        }
        self.resend_what_was_lost();
    }

    pub(crate) fn send_heartbeat(&mut self, to: &NodeId) {
        let now = self.now;
        if self.is_witness_store(to) {
            return;
        }
        // The peer orders heartbeats by their time. Two of one moment could be swapped, and look like a restored disk (H20).
        if self.peers.get_mut(to).is_none_or(|peer| peer.beat_sent.replace(now) == Some(now)) {
            return;
        }
        let leading = self.leading_for(to);
        if leading.as_ref().is_some_and(|leading| leading.committed.is_some()) {
            self.spend_proof(to);
        }
        let renews = leading.as_ref().is_some_and(|leading| leading.renews.is_some());
        let coordinator = self.coordinator();
        let taken = self.silence.taken_groups();
        let hears: Vec<NodeId> = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.alive)
            .map(|(name, _)| name.clone())
            .chain(self.reachable_store())
            .collect();
        let duplicate = self.duplicate_of(to, now);
        let to_coordinator = coordinator.as_ref() == Some(to);
        let receiving_you = if to_coordinator { self.nodes_that_receive(to) } else { Vec::new() };
        let Some(peer) = self.peers.get_mut(to) else { return };
        if renews {
            // The peer's report may have advanced `renewed` beyond the time of this heartbeat.
            peer.renewed = peer.renewed.max(peer.heartbeat_at);
        }
        let echo = peer.session.live();
        let mut beats = Vec::with_capacity(peer.links.len());
        for link in &mut peer.links {
            link.next_beat += 1;
            let heard = link.last_sent.map(|(sent, came)| (sent, now.since(came)));
            beats.push((link.next_beat, heard));
        }
        let report_seen = peer.report.as_ref().map_or(0, |report| report.number);
        for (number, (beat, heard)) in beats.into_iter().enumerate() {
            let heartbeat = Heartbeat {
                beat,
                sent: now,
                heard,
                epoch: self.store.durable().epoch,
                stamp: self.store.durable().stamp,
                obeyed: self.authority.obeyed.as_ref().map(|o| o.record.stamp).unwrap_or_default(),
                store: self.store.newest.store,
                writes: self.store.durable().writes,
                config: self.store.durable().config,
                coordinator: coordinator.clone(),
                leading: leading.clone(),
                report: self.local.report.number,
                report_seen,
                hears: hears.clone(),
                taken: taken.clone(),
                keys: Default::default(),
                miswired: self.fences.wiring.miswired(),
                duplicate: duplicate.clone(),
                receiving_you: receiving_you.clone(),
                progress: self.local.keepers.progress(),
                config_differs: self.draft.differs.is_some(),
            };
            let link = LinkId(u8::try_from(number).unwrap_or(u8::MAX));
            let destination = Destination::Link { node: to.clone(), link };
            self.send_to(destination, to, echo, Message::Heartbeat(heartbeat));
        }
    }

    fn leading_for(&self, to: &NodeId) -> Option<Leading> {
        let coordinator = self.coordinating()?;
        let left = self.coordinator_lease_left();
        let lease_holds = coordinator.committed.is_some() && left > Span::ZERO;
        let peer = self.peers.get(to)?;
        // R13 in its strict form: only for a node that has persisted the newest record.
        let newest = peer.heartbeat.as_ref().is_some_and(|heartbeat| {
            heartbeat.epoch == self.store.durable().epoch && heartbeat.stamp == self.stamp()
        });
        let may = newest || !R::holds(Rule::LeaseNeedsRecord);
        let renews = if lease_holds && may && !self.armed_by_another_instance(to) {
            peer.heartbeat.as_ref().map(|heartbeat| (heartbeat.sent, left))
        } else {
            None
        };
        // R12: a node gets no authority over a grant while an unspent proof says that it is dead.
        let committed = coordinator.committed.filter(|_| !self.withholds_authority(to));
        let (other_copies, reprobe) = (self.other_copies(to), coordinator.needs.reprobe.clone());
        let check_data = coordinator.data_checks.addressed_to(to);
        Some(Leading { lease_holds, committed, renews, other_copies, reprobe, check_data })
    }

    pub(crate) fn on_heartbeat(&mut self, link: LinkId, from: &NodeId, heartbeat: Heartbeat) {
        let answers = self.is_paced_by(from);
        self.take_heartbeat(link, from, heartbeat);
        if answers {
            self.answer_heartbeat();
        }
    }

    fn take_heartbeat(&mut self, link: LinkId, from: &NodeId, heartbeat: Heartbeat) {
        let now = self.now;
        let deadtime = self.timing.deadtime;
        self.standing.hear_of(heartbeat.epoch);
        self.compare_verdicts(from, &heartbeat);
        let settled = self.authority.obeyed.is_some() && heartbeat.obeyed != Default::default();
        let Some(peer) = self.peers.get_mut(from) else { return };
        if let Some(seen_on) = peer.links.get_mut(usize::from(link.0)) {
            seen_on.beat(now, (heartbeat.beat, heartbeat.sent), deadtime, settled);
            if let Some((sent, held)) = heartbeat.heard {
                seen_on.round_trip(now.since(sent).saturating_sub(held));
            }
        }
        let newer = peer.heartbeat.as_ref().is_none_or(|last| last.sent <= heartbeat.sent);
        let changed = peer.heartbeat.as_ref().is_none_or(|last| {
            last.stamp != heartbeat.stamp
                || last.obeyed != heartbeat.obeyed
                || last.epoch != heartbeat.epoch
                || last.taken != heartbeat.taken
                || last.receiving_you != heartbeat.receiving_you
        });
        // An earlier daemon instance used the same clock, but its heartbeats do not count.
        if let Some((sent, _)) = heartbeat.heard
            && sent >= self.started
            && sent <= now
        {
            peer.acknowledged = peer.acknowledged.max(Some(sent));
        }
        let mut restored = false;
        if newer {
            restored = peer.note_writes(heartbeat.store, heartbeat.writes);
            peer.heartbeat = Some(heartbeat.clone());
            peer.heartbeat_at = now;
        }
        let trusted = !peer.rolled_back;
        if restored {
            let message =
                crate::status::Warning::StateRolledBack { node: from.clone() }.to_string();
            self.event(EventData::RolledBack { node: from.clone(), message });
            self.coordinator_dirty();
        }
        if changed {
            self.coordinator_dirty();
        }
        self.remember_successors(from);
        self.note_own_admission(&heartbeat);
        self.on_taken(from, &heartbeat);
        if let Some((sent, _)) = heartbeat.heard
            && trusted
        {
            self.on_acknowledged_beat(from, &heartbeat, sent);
        }
        if trusted && newer && changed {
            self.renew_if_asked(from, &heartbeat);
        }
        // A heartbeat reports only durable state (H21), so it replaces a lost acknowledgement.
        if trusted {
            self.on_accepted(from, heartbeat.epoch, heartbeat.stamp, heartbeat.store);
        }
        let Some(leading) = &heartbeat.leading else { return };
        if heartbeat.epoch < self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            self.send(from, Message::Behind { epoch });
            return;
        }
        if leading.lease_holds {
            self.standing.follow(Leader {
                node: from.clone(),
                epoch: heartbeat.epoch,
                heard: now,
                report_seen: heartbeat.report_seen,
            });
            self.drop_asking();
        }
        if newer {
            self.on_copies_listed(from, &leading.other_copies);
            self.reprobe(&leading.reprobe);
            self.local.executor.check_data(now, &leading.check_data);
        }
        if let Some(committed) = leading.committed {
            self.on_committed(from, heartbeat.epoch, committed);
        }
        if let Some((sent, left)) = leading.renews {
            self.renew_lease(heartbeat.epoch, sent, left);
        }
    }

    /// Marks silent peers as late or lost.
    pub(crate) fn detect(&mut self) {
        let now = self.now;
        let timing = self.timing;
        let mut late = Vec::new();
        let mut dead = Vec::new();
        let mut links = Vec::new();
        for (name, peer) in &mut self.peers {
            if peer.dead_at(timing.deadtime).is_some_and(|at| at <= now) {
                peer.alive = false;
                dead.push((name.clone(), peer.silent_for(now).unwrap_or_default()));
            } else if peer.late_at(timing.warntime).is_some_and(|at| at <= now) {
                peer.late = true;
                late.push((name.clone(), peer.silent_for(now).unwrap_or_default()));
            }
            // While the peer is late on all links, no link is known to be better than another.
            if peer.alive && !peer.late && peer.links.len() > 1 {
                for (number, link) in peer.links.iter_mut().enumerate() {
                    let up = link.is_up(now, timing.deadtime);
                    let settled = now.since(peer.alive_since) > timing.deadtime;
                    if !up && !link.down_reported && settled {
                        link.down_reported = true;
                        links.push(EventData::LinkDown { node: name.clone(), link: number });
                    } else if up && link.down_reported {
                        link.down_reported = false;
                        links.push(EventData::LinkUp { node: name.clone(), link: number });
                    }
                }
            }
        }
        for (node, silent) in late {
            self.event(EventData::PeerLate { node, silent });
        }
        for event in links {
            self.event(event);
        }
        for (name, lasted) in dead {
            let owns_groups = self.record().is_some_and(|record| {
                record.grants.values().any(|g| g.owner == name && g.state == GrantState::Held)
            });
            let (node, deadtime) = (name.clone(), timing.deadtime);
            self.event(EventData::PeerLost { node, lasted, deadtime, owns_groups });
            self.on_lost(&name);
        }
    }

    pub(crate) fn on_lost(&mut self, name: &NodeId) {
        self.local.reconsider();
        self.coordinator_dirty();
        if self.standing.leader.as_ref().is_some_and(|leader| leader.node == *name) {
            self.standing.leader = None;
        }
        let none_leads = self.standing.leader.is_none() && self.coordinating().is_none();
        if none_leads && self.standing.stand_at.is_none() {
            self.standing.stand_at = Some(self.now + self.standing_delay());
        }
    }

    /// A peer that was late, but not yet lost, is sending again. Reports how close it came to the
    /// `deadtime`, and which value would leave enough room.
    pub(crate) fn report_near_miss(&mut self, name: &NodeId) {
        let (now, timing) = (self.now, self.timing);
        let Some(peer) = self.peers.get(name).filter(|peer| peer.late && peer.alive) else {
            return;
        };
        let lasted = whole(peer.silent_for(now).unwrap_or_default());
        let (node, deadtime, links) = (name.clone(), timing.deadtime, peer.links.len());
        let suggested = whole(lasted * 2 + timing.keepalive);
        self.event(EventData::NearMiss { node, lasted, deadtime, links, suggested });
    }

    /// A peer that counted as lost is reachable again.
    pub(crate) fn on_alive_again(&mut self, name: &NodeId) {
        self.local.reconsider();
        self.commands.forget_confirmation(Some(name));
        self.cancel_fences_of_reachable(name);
        self.coordinator_dirty();
        self.send_heartbeat(name);
    }

    /// Repeats whatever a lost packet would leave undone.
    fn resend_what_was_lost(&mut self) {
        self.resend_report();
        self.resend_election();
        self.resend_record();
    }

    /// The coordinator, as far as this node knows.
    pub(crate) fn coordinator(&self) -> Option<NodeId> {
        if self.coordinating().is_some() {
            return Some(self.id.clone());
        }
        self.live_leader().map(|leader| leader.node.clone())
    }

    /// The last coordinator that reported a valid lease, unless it has been silent for a deadtime.
    pub(crate) fn live_leader(&self) -> Option<&Leader> {
        self.standing.leader.as_ref().filter(|leader| {
            leader.epoch >= self.store.newest.epoch
                && self.now.since(leader.heard) < self.timing.deadtime
        })
    }

    pub(crate) fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }
}
