//! The `drbd` agent, DRBD's handler, and what the other agents of a group notice of DRBD.

use super::volume::{Disk, Link, Side};
use crate::clock::{MILLI, Micros};
use crate::models::agents::{Child, Key, State};
use crate::queue::Seat;
use crate::world::World;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::guard::EarlyTakeover;
use crm_core::data::operation::{Action, DataFacts, OpOutcome, OpResult, Operation};
use crm_core::rules::Rule;
use crm_core::types::id::RequestId;

const RETRY: Micros = 300 * MILLI;

/// What the agent and the handler of one copy remember until the next boot.
#[derive(Clone, Debug, Default)]
pub(super) struct AgentState {
    has_disconnected: bool,
    /// The loss of the connection for which the handler was called.
    loss: u32,
    /// The handler's open request, with the daemon instance that received it.
    request: Option<(RequestId, u32)>,
    next_request: Micros,
}

/// How far the handler is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Open,
    Marked,
    Refused,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Waits,
    Done,
    Failed,
}

impl World {
    /// The resource and the side.
    fn copy_of(&self, seat: Seat, key: &Key) -> Option<(usize, usize)> {
        let at = self.drbd.resources.iter().position(|resource| resource.key == *key)?;
        Some((at, self.drbd.resources[at].side_of(seat)?))
    }

    fn side(&mut self, (at, own): (usize, usize)) -> &mut Side {
        &mut self.drbd.resources[at].volume.sides[own]
    }

    pub(crate) fn drbd_call_begins(&mut self, seat: Seat, operation: &Operation) {
        if self.drbd.resources.is_empty() {
            return;
        }
        let key = (operation.group.clone(), operation.resource.clone());
        let copy = self.copy_of(seat, &key);
        self.drbd.calls.insert((seat, key), operation.word.clone());
        let Some((at, own)) = copy else { return };

        let resource = &mut self.drbd.resources[at];
        let (side, agent) = (&mut resource.volume.sides[own], &mut resource.agents[own]);
        agent.request.take_if(|_| !side.is_primary);
        if !std::mem::replace(&mut side.is_up, true) {
            side.attach();
            side.link = Link::Connecting;
        }
        // A former owner that is still Primary reconnects only after it has stopped.
        let may_connect = !side.is_primary || !side.is_suspended;
        let is_needed = agent.has_disconnected && awaited(&operation.word).is_some();
        if operation.action == Action::Status
            && side.link == Link::StandAlone
            && !is_needed
            && may_connect
        {
            (side.link, agent.has_disconnected) = (Link::Connecting, false);
        }
    }

    /// Takes the steps of a call whose time is over. Returns whether the call must still wait.
    pub(crate) fn drbd_call_waits(&mut self, seat: Seat, number: u64) -> bool {
        let Some(child) = self.machines[seat].agents.children().get(&number) else { return false };
        let (key, action) = (child.key.clone(), child.action);
        let Some(facts) = self.drbd.calls.get(&(seat, key.clone())).cloned() else { return false };
        let group = self.cluster.group(&key.0).filter(|group| self.drbd.has_volume(&group.id));
        let spec = group.and_then(|group| group.resources.iter().find(|it| it.id == key.1));
        let Some(is_address) = spec.map(|spec| spec.is_like_an_address()) else { return false };

        let progress = match (action, self.copy_of(seat, &key)) {
            (Action::Start, Some(copy)) => self.promote(copy, &facts),
            (Action::Start, None) if is_address && self.is_answered_elsewhere(seat, &key) => {
                Progress::Failed
            }
            (Action::Stop, _) if !is_address && self.is_blocked(seat, &key) => Progress::Waits,
            _ => Progress::Done,
        };
        if progress == Progress::Failed {
            self.machines[seat].agents.mark_external_fault(number);
        }
        progress == Progress::Waits
    }

    fn is_answered_elsewhere(&self, seat: Seat, key: &Key) -> bool {
        let mut others = (0..self.machines.len()).filter(|it| *it != seat && self.is_running(*it));
        others.any(|other| self.machines[other].agents.state(key).holds())
    }

    /// Whether stopping this resource needs a write that cannot complete.
    fn is_blocked(&self, seat: Seat, key: &Key) -> bool {
        let is_disk = self.copy_of(seat, key).is_some();
        let mut below = self
            .drbd
            .resources
            .iter()
            .filter(|resource| resource.key.0 == key.0 && (!is_disk || resource.key == *key));
        self.machines[seat].agents.state(key).holds()
            && below.any(|it| it.side_of(seat).is_some_and(|own| it.volume.sides[own].is_blocked()))
    }

    fn promote(&mut self, (at, own): (usize, usize), facts: &DataFacts) -> Progress {
        if self.side((at, own)).is_primary {
            return Progress::Done;
        }
        let is_promoting = self.drbd.resources[at].agents[own].request.is_some();
        match awaited(facts) {
            Some(generation) if !self.cut_off((at, own), generation) => return Progress::Failed,
            None if !is_promoting && !is_eligible(self.side((at, own)), facts.freshest) => {
                return Progress::Failed;
            }
            None if !facts.peers_dead.is_empty() => self.disconnect((at, own)),
            _ => {}
        }

        let is_open = self.is_link_open(at);
        let sides = &self.drbd.resources[at].volume.sides;
        let (side, peer) = (&sides[own], &sides[1 - own]);
        if !side.is_attached || side.disk == Disk::Inconsistent {
            return Progress::Failed;
        }
        let is_connected = side.link == Link::Connected;
        if is_connected && (peer.is_primary || peer.link != Link::Connected || !is_open) {
            return Progress::Failed;
        }

        // DRBD calls the handler for an unknown copy, and the agent for one that is behind.
        let calls_handler = match side.peer_is_behind {
            true => !facts.freshest && Rule::PromotionMarksOutdatedPeer.holds(),
            false => !is_connected,
        };
        if calls_handler {
            match self.ask_handler(at, own) {
                Answer::Open => return Progress::Waits,
                Answer::Refused => return Progress::Failed,
                Answer::Marked => {}
            }
        }
        if !is_connected {
            self.drbd.resources[at].volume.go_on_alone(own);
        }

        let side = self.side((at, own));
        (side.is_primary, side.disk) = (true, Disk::UpToDate);
        (side.is_unverified, side.awaits_promotion) = (false, false);
        let resource = &self.drbd.resources[at];
        self.drbd.promoted.insert(resource.key.0.clone(), resource.seats[own]);
        Progress::Done
    }

    /// Returns whether each copy is of the expected generation.
    fn cut_off(&mut self, (first, own): (usize, usize), generation: &str) -> bool {
        let group = self.drbd.resources[first].key.0.clone();
        for at in 0..self.drbd.resources.len() {
            let (of, id) = self.drbd.resources[at].key.clone();
            let is_meant = of == group && (at == first || Rule::AllVolumesAreCutOff.holds());
            if !is_meant || self.side((at, own)).is_primary {
                continue;
            }

            self.disconnect((at, own));
            let found = self.side((at, own)).generation().map(|text| format!("{id}/{text}"));
            let is_expected = generation.split(' ').any(|word| Some(word) == found.as_deref());
            if !is_expected && (found.is_none() || Rule::GuardNamesGeneration.holds()) {
                return false;
            }
            if Rule::GenerationPrecedesMark.holds() {
                self.drbd.resources[at].volume.begin_generation(own);
                self.side((at, own)).awaits_promotion = true;
            }
        }
        true
    }

    fn disconnect(&mut self, (at, own): (usize, usize)) {
        let resource = &mut self.drbd.resources[at];
        resource.agents[own].has_disconnected = true;
        resource.volume.disconnect(own, Link::StandAlone);
    }

    /// One step of `crm-fence-peer`. Each loss of the connection needs a commit of its own.
    pub(super) fn ask_handler(&mut self, at: usize, own: usize) -> Answer {
        let resource = &mut self.drbd.resources[at];
        let (seat, loss) = (resource.seats[own], resource.volume.sides[own].losses);
        let (agent, machine) = (&mut resource.agents[own], &self.machines[seat]);
        if std::mem::replace(&mut agent.loss, loss) != loss {
            agent.request = None;
        }
        if let Some((request, run)) = agent.request {
            let outcome = self.operator.answer(request);
            if outcome.is_none() && machine.runs(run) {
                return Answer::Open;
            }
            (agent.request, agent.next_request) = (None, self.now + RETRY);
            return match outcome {
                Some(Outcome::Done { .. }) => Answer::Marked,
                Some(Outcome::Refused { .. }) => Answer::Refused,
                _ => Answer::Open,
            };
        }

        if self.now >= agent.next_request {
            let (by, node) =
                (machine.id.clone(), self.machines[resource.seats[1 - own]].id.clone());
            let (group, reason) = (resource.key.0.clone(), "its connection is lost".to_owned());
            let run = machine.run;
            let request =
                self.submit_from_handler(seat, Command::MarkStale { group, node, by, reason });
            self.drbd.resources[at].agents[own].request = request.map(|request| (request, run));
        }
        Answer::Open
    }

    pub(crate) fn drbd_call_ends(&mut self, seat: Seat, child: &Child, result: &mut OpResult) {
        let Some(facts) = self.drbd.calls.remove(&(seat, child.key.clone())) else { return };
        let Some((at, own)) = self.copy_of(seat, &child.key) else { return };
        let was_primary = self.side((at, own)).is_primary;
        self.follow_role(at, own);
        let side = self.side((at, own)).clone();
        let is_check = child.action == Action::Status;
        match result.outcome {
            OpOutcome::Done | OpOutcome::NotRunning if is_check => {
                result.outcome =
                    if side.is_primary { OpOutcome::Done } else { OpOutcome::NotRunning };
            }
            OpOutcome::Done => {}
            _ => return drop(result.attributes.remove("eligible")),
        }

        let is_connected = side.link == Link::Connected && !side.has_open_write;
        let copy = match side.is_up_to_date() {
            true if is_connected && !side.peer_is_behind => "current",
            true if was_primary && side.peer_is_behind && !side.is_suspended => "behind",
            _ => "unknown",
        };
        let peer = &self.machines[self.drbd.resources[at].seats[1 - own]].id;
        let is_cut_off = awaited(&facts).is_some() && side.link == Link::StandAlone;
        let may_serve = is_eligible(&side, facts.freshest || is_cut_off);
        let is_whole = side.is_attached && side.disk != Disk::Inconsistent;
        let incomplete = match is_whole {
            true => side.is_unverified.then_some("unverified"),
            false => Some("yes"),
        };
        let is_fit = is_check && !side.is_unverified && !side.is_unsafe;
        let generation = side.generation().filter(|_| is_fit);
        let progress = self.drbd.resources[at].volume.resync_progress();

        let attributes = [
            ("recheck_ms", progress.is_some().then(|| "3000".to_owned())),
            ("resync_progress", progress),
            ("peers", Some(format!("{peer}={copy}"))),
            (
                "eligible",
                Some(if may_serve { "yes" } else { "no its copy may lack writes" }.into()),
            ),
            ("incomplete", incomplete.map(str::to_owned)),
            ("generation", generation.map(|text| format!("{}/{text}", child.key.1))),
        ];
        let known = attributes.into_iter().filter_map(|(name, it)| Some((name.to_owned(), it?)));
        result.attributes.extend(known);
    }

    /// The general model of resources can stop the volume or let it die. Otherwise DRBD's role
    /// decides the resource's state.
    pub(super) fn follow_role(&mut self, at: usize, own: usize) {
        let resource = &mut self.drbd.resources[at];
        let (key, side) = (&resource.key, &mut resource.volume.sides[own]);
        let agents = &mut self.machines[resource.seats[own]].agents;
        let state = agents.state(key);
        if matches!(state, State::Starting | State::Stopping) {
            return;
        }
        side.is_primary &= state != State::Stopped || side.is_blocked();
        agents.set(key, if side.is_primary { State::Running } else { State::Stopped });
    }
}

fn awaited(facts: &DataFacts) -> Option<&str> {
    match &facts.early_takeover {
        EarlyTakeover::FormerOwner { generation } if !generation.is_empty() => Some(generation),
        _ => None,
    }
}

fn is_eligible(side: &Side, is_freshest: bool) -> bool {
    let is_known = !side.is_unverified && (side.is_primary || side.link != Link::StandAlone);
    match is_freshest {
        true => side.is_attached && side.disk != Disk::Inconsistent,
        false => side.is_up_to_date() && is_known,
    }
}
