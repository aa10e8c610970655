//! The judge of availability. It is told what happens to the machines and what the client gets, and
//! it may read every copy. It has no clock, and runs no command.

#[cfg(test)]
mod tests;

use crate::campaign::failure::{Excuse, Failure};
use crate::campaign::site::{NAMES, Times, Write};
use std::time::{Duration, Instant};

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Booted,
    /// It has a quorum and a vote.
    Joined,
    ShutdownBegan,
    Halted,
    PowerCut,
    /// It is off, and the operator did not ask for that.
    SwitchedOff,
    Standby,
    Online,
    /// `crm reboot` has yet to finish with it.
    AwaitsReboot,
    /// The operator has given the command that its status named.
    AdviceFollowed,
}

/// What the judge makes of an outage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The cluster still has time.
    Pending,
    /// No node that may run the group has every row, so the operator has to go on.
    NoGoodCopy,
    /// This node could serve. Its status must name the command for one of these excuses.
    Excusable(usize, Vec<Excuse>),
    Failed(Failure),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Power {
    #[default]
    On,
    Leaving,
    Off,
}

#[derive(Clone, Debug, Default)]
struct History {
    power: Power,
    is_joining: bool,
    in_standby: bool,
    /// It has served, and has had no fault and no shutdown since.
    has_served: bool,
    /// Both nodes were in standby since it last served, so the operator has asked for the stop.
    was_dismissed: bool,
    /// The last time at which it had a reason to give the service up.
    released: Option<Instant>,
    /// The last time at which it went off without a shutdown.
    crashed: Option<Instant>,
    /// It last went off by a shutdown.
    has_halted: bool,
    /// It has announced a shutdown since it last joined, even if a power cut has ended that.
    has_left: bool,
    /// It has taken over, served, fenced or taken an operator's command while its peer was away.
    has_acted_alone: bool,
    /// Its peer may have changed the cluster state since they were last in contact.
    may_be_outdated: bool,
    /// It went down, and its peer cannot know which writes it had acknowledged by then.
    left_unknown_data: bool,
}

pub(super) struct Judge {
    times: Times,
    is_asynchronous: bool,
    nodes: [History; 2],
    latest: Option<Write>,
    /// When the operator or a machine last did something after which the cluster gets its time.
    changed: Instant,
    /// Both nodes are on, and their status promises a takeover.
    is_whole: bool,
    /// The service has started anew, and its rows have not been read yet.
    pub(super) is_unverified: bool,
}

impl Judge {
    pub(super) fn new(times: Times, is_asynchronous: bool, now: Instant) -> Judge {
        Judge {
            times,
            is_asynchronous,
            nodes: Default::default(),
            latest: None,
            changed: now,
            is_whole: false,
            is_unverified: false,
        }
    }

    pub(super) fn power(&self, node: usize) -> Power {
        self.nodes[node].power
    }

    pub(super) fn in_standby(&self, node: usize) -> bool {
        self.nodes[node].in_standby
    }

    /// The node that has acknowledged the latest row.
    pub(super) fn owner(&self) -> usize {
        self.latest.as_ref().map_or(0, |write| write.node)
    }

    /// Whether a row was acknowledged just now, and after the last change.
    pub(super) fn is_served(&self, now: Instant) -> bool {
        self.latest.as_ref().is_some_and(|write| {
            write.at > self.changed && now.duration_since(write.at) < self.times.poll * 2
        })
    }

    pub(super) fn set_whole(&mut self, is_whole: bool) {
        self.is_whole = is_whole;
    }

    pub(super) fn record(&mut self, node: usize, event: Event, now: Instant) -> Option<Failure> {
        let is_serving = self.owner() == node && self.nodes[node].has_served;
        match event {
            Event::Booted => {
                self.nodes[node].power = Power::On;
                self.nodes[node].is_joining = true;
            }
            Event::Joined => {
                // A peer that is shutting down hands its vote to this node.
                let is_new = self.nodes[node].is_joining;
                let peer = &mut self.nodes[1 - node];
                peer.may_be_outdated |= is_new && peer.power != Power::On;

                let own = &mut self.nodes[node];
                own.is_joining = false;
                own.has_left = own.power == Power::Leaving;
                own.may_be_outdated &= own.power == Power::Leaving;
            }
            Event::ShutdownBegan => self.begin_absence(node, Power::Leaving, now),
            Event::Halted => {
                let peer = &self.nodes[1 - node];
                let may_have_fenced = peer.power == Power::Off && !peer.has_halted;
                let own = &mut self.nodes[node];
                (own.power, own.has_served, own.has_halted) = (Power::Off, false, true);
                own.has_acted_alone |= may_have_fenced;
            }
            Event::PowerCut | Event::SwitchedOff => {
                self.begin_absence(node, Power::Off, now);
                let own = &mut self.nodes[node];
                own.left_unknown_data |= !self.is_whole;
                (own.crashed, own.has_served, own.has_halted) = (Some(now), false, false);
            }
            Event::Standby => {
                self.nodes[node].in_standby = true;
                self.stop_replica(node, now);
            }
            Event::Online => self.nodes[node].in_standby = false,
            Event::AdviceFollowed => {
                // A node that had left cannot know what its peer has acknowledged since.
                let own = &self.nodes[node];
                let was_left_out = own.has_left && own.may_be_outdated;
                self.nodes[1 - node].left_unknown_data |= was_left_out;
                self.note_change_by(node);
            }
            Event::AwaitsReboot => {}
        }

        if !matches!(event, Event::Joined | Event::AdviceFollowed) {
            self.nodes[node].released = Some(now);
        }
        if !matches!(event, Event::Joined | Event::AwaitsReboot) {
            self.changed = now;
            self.is_whole = false;
        }
        if self.nodes.iter().all(|it| it.in_standby) {
            self.nodes.iter_mut().for_each(|it| it.was_dismissed = true);
        }
        (event == Event::SwitchedOff && is_serving).then_some(Failure::ServingNodeSwitchedOff(node))
    }

    fn begin_absence(&mut self, node: usize, power: Power, now: Instant) {
        let has_just_crashed = self.has_just_crashed(1 - node, now);
        let peer = &self.nodes[1 - node];
        let is_watched = peer.power == Power::On && !peer.is_joining;
        let may_continue = peer.power != Power::Off || has_just_crashed;
        self.stop_replica(node, now);

        let own = &mut self.nodes[node];
        own.left_unknown_data |= !is_watched;
        own.may_be_outdated |= may_continue;
        own.has_left |= power == Power::Leaving;
        own.power = power;
    }

    /// The node will miss the end of its peer's shutdown, or an asynchronous replica will forget
    /// that it was connected when its primary died.
    fn stop_replica(&mut self, node: usize, now: Instant) {
        let forgets = self.is_asynchronous && self.has_just_crashed(1 - node, now);
        let peer = &mut self.nodes[1 - node];
        peer.left_unknown_data |= peer.power == Power::Leaving || forgets;
    }

    /// Whether the cluster may not have proved the node's death yet.
    fn has_just_crashed(&self, node: usize, now: Instant) -> bool {
        self.nodes[node].crashed.is_some_and(|at| now.duration_since(at) < self.times.detection)
    }

    pub(super) fn acknowledge(&mut self, write: Write) -> Option<Failure> {
        let both_in_standby = self.nodes.iter().all(|it| it.in_standby);
        let own = &mut self.nodes[write.node];
        if own.power != Power::Off && own.crashed.is_none_or(|crash| crash < write.at) {
            own.has_served = true;
            own.was_dismissed = both_in_standby;
            // While a node serves, it is known to have the newest data.
            own.left_unknown_data &= own.power == Power::Leaving;
            let peer = &mut self.nodes[1 - write.node];
            peer.left_unknown_data = false;
            let is_alone = peer.power == Power::Off || peer.is_joining;
            self.nodes[write.node].has_acted_alone = is_alone;
        }

        let before = self.latest.replace(write.clone())?;
        if (before.node, &before.instance) == (write.node, &write.instance) {
            return None;
        }
        self.is_unverified = true;
        (!self.was_released(&before)).then_some(Failure::ServingNodeStopped(before.node))
    }

    /// The node has changed the cluster state. The daemon of a peer that is shutting down may
    /// have ended already.
    pub(super) fn note_change_by(&mut self, node: usize) {
        let peer = &self.nodes[1 - node];
        self.nodes[node].has_acted_alone = peer.power != Power::On || peer.is_joining;
    }

    /// The node has taken over, and the client has not reached it yet. Other clients may have,
    /// and a peer in standby has no running replica that would know.
    pub(super) fn note_takeover(&mut self, node: usize) {
        self.note_change_by(node);
        self.nodes[node].left_unknown_data |= self.nodes[1 - node].in_standby;
    }

    /// A new daemon does not fence a peer that it has never met.
    pub(super) fn note_reload(&mut self, node: usize, now: Instant) {
        self.nodes[node].may_be_outdated |= self.has_just_crashed(1 - node, now);
    }

    /// Whether the node gets no quorum until its peer returns or is confirmed dead.
    pub(super) fn awaits_peer(&self, node: usize) -> bool {
        self.nodes[node].may_be_outdated
    }

    /// Whether the node can have changes of its own, which `crm confirm-dead` has given up. A
    /// node that lost its power may have been in the middle of a takeover.
    pub(super) fn may_have_diverged(&self, node: usize) -> bool {
        self.nodes[node].has_acted_alone || !self.nodes[node].has_halted
    }

    /// Whether the node had a reason to stop after this write. A move that has begun may finish
    /// although its reason has ended.
    fn was_released(&self, write: &Write) -> bool {
        let own = &self.nodes[write.node];
        own.in_standby
            || own.power != Power::On
            || own.released.is_some_and(|at| write.at.duration_since(at) < self.times.detection)
    }

    /// For how long clients have been unserved since the last change.
    pub(super) fn outage(&self, now: Instant) -> Duration {
        let served = self.latest.as_ref().map_or(self.changed, |write| write.at);
        now.duration_since(served.max(self.changed))
    }

    /// The documented time is that of a takeover, or that of a boot without the peer.
    pub(super) fn is_overdue(&self, now: Instant) -> bool {
        let Times { detection, initdead, resources, .. } = self.times;
        let is_joining = self.nodes.iter().any(|it| it.is_joining && it.power == Power::On);
        let wait = if is_joining { initdead } else { Duration::ZERO };
        self.outage(now) > wait + detection + resources
    }

    /// `is_good` tells whether a node's copy has every row.
    pub(super) fn judge_outage(
        &self,
        now: Instant,
        mut is_good: impl FnMut(usize) -> bool,
    ) -> Finding {
        if self.outage(now) < self.times.detection {
            return Finding::Pending;
        }

        let may_run = |node: usize| self.power(node) == Power::On && !self.in_standby(node);
        let good = (0..2).find(|node| may_run(*node) && is_good(*node)).or_else(|| {
            // The last good copy keeps serving until another can.
            let (owner, own) = (self.owner(), &self.nodes[self.owner()]);
            let is_kept = own.power == Power::On && own.has_served && !own.was_dismissed;
            (is_kept && is_good(owner) && !is_good(1 - owner)).then_some(owner)
        });

        let Some(node) = good else { return Finding::NoGoodCopy };
        let excuses = self.excuses(node);
        if !excuses.is_empty() {
            Finding::Excusable(node, excuses)
        } else if self.is_overdue(now) {
            Finding::Failed(Failure::DownBesideGoodCopy(node))
        } else {
            Finding::Pending
        }
    }

    /// Whether the owner has shut down while its peer was there, and could have caught up.
    pub(super) fn is_left_behind(&self) -> bool {
        let (owner, peer) = (&self.nodes[self.owner()], &self.nodes[1 - self.owner()]);
        let has_halted = owner.power == Power::Off && owner.has_halted;
        has_halted && !owner.left_unknown_data && peer.power == Power::On && !peer.in_standby
    }

    /// crm can find out everything while the peer is on.
    fn excuses(&self, node: usize) -> Vec<Excuse> {
        let (own, peer) = (&self.nodes[node], &self.nodes[1 - node]);
        let facts = [
            (Excuse::BootedAlone, own.may_be_outdated),
            (Excuse::PeerMayBeBooting, own.is_joining && own.has_left && peer.has_left),
            (Excuse::PeerMayHaveNewerData, peer.left_unknown_data),
        ];
        let holding = facts.into_iter().filter(|(_, holds)| *holds && peer.power == Power::Off);
        holding.map(|(excuse, _)| excuse).collect()
    }
}

impl Excuse {
    /// Whether this command of the status supplies the fact, so that `node` can serve.
    pub(super) fn is_settled_by(self, command: &str, node: usize) -> bool {
        let words = Vec::from_iter(command.split(' '));
        match (self, words.as_slice()) {
            (Excuse::BootedAlone, ["crm", "confirm-dead", peer]) => *peer != NAMES[node],
            (Excuse::PeerMayBeBooting, ["crm", "start", "--all"]) => true,
            (
                Excuse::PeerMayHaveNewerData,
                ["crm", "service", "promote", _, name] | ["crm", "promote", "--stale", name, _],
            ) => [NAMES[node], "NODE"].contains(name),
            _ => false,
        }
    }
}
