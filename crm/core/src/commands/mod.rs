//! Operators' commands: forwarded to the coordinator, carried out in a record, answered when it is
//! committed (I5).

mod apply;
mod chosen_primary;
mod clear;
mod cut_off_owner;
mod everywhere;
pub(crate) mod execute;
pub(crate) mod maintenance_wait;
mod promote_stale;
mod reachability;
mod reboot;
mod restart_run;
mod restart_step;
pub(crate) mod revisions;
mod service;
mod stale_data;
mod stale_marks;

use crate::consensus::{OVERRIDE_HOLDS, View};
use crate::data::command::{Command, Origin, Outcome, refused};
use crate::data::output::Output;
use crate::data::packet::Message;
use crate::data::status::Warning;
use crate::local_groups::LocalGroups;
use crate::outbox::Outbox;
use crate::types::id::{Epoch, GroupId, Incarnation, NodeId, RequestId, ServiceId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use maintenance_wait::{HeldMaintenance, MAINTENANCE_WAIT};
use std::collections::VecDeque;
use std::hash::Hash;

/// How long a command waits for a coordinator.
const WAIT: Span = Span::secs(10);

/// How long a status waits for the coordinator's view.
const STATUS_WAIT: Span = Span::millis(500);
/// Answers remembered for repeated requests of other nodes.
const ANSWERED_MAX: usize = 256;
/// The most commands of local operators that may be in progress.
const WAITING_MAX: usize = 256;
/// How often a forwarded command is repeated.
const RESEND: Span = Span::millis(300);
/// The most commands that may wait for the next record.
const QUEUE_MAX: usize = 256;

#[derive(Clone, Debug, Hash, Default)]
pub(crate) struct Commands {
    waiting: SortedMap<RequestId, Waiting>,
    statuses: SortedMap<RequestId, Time>,
    answered: VecDeque<(NodeId, Incarnation, u64, Option<Outcome>)>,
    /// On the coordinator: the commands that wait for the next record.
    queue: VecDeque<(Origin, Command)>,
    /// On the coordinator: the maintenance commands that wait for a step to end.
    held: Vec<HeldMaintenance>,
    /// The first and the last time that a stale mark of each group had to wait (R41).
    withheld: SortedMap<GroupId, (Time, Time)>,
    /// On the coordinator: the present step of each `crm service restart`, and when it was seen.
    restart_steps: SortedMap<ServiceId, (Stamp, Time)>,
}

#[derive(Clone, Debug, Hash)]
struct Waiting {
    command: Command,
    until: Time,
    queued: bool,
    /// The coordinator that it was last sent to, and that coordinator's epoch.
    forwarded: Option<(NodeId, Epoch)>,
    again: Time,
    /// For a confirmation of a death, or a fencing: it overrides the quorum (R37).
    overrides: bool,
    /// This node has taken that confirmation for its own candidacy.
    is_noted: bool,
}

impl Waiting {
    /// The coordinator may hold a maintenance back before it answers.
    fn expires(&self) -> Time {
        let may_be_held = self.command.begins_maintenance() && self.forwarded.is_some();
        if may_be_held { self.until + MAINTENANCE_WAIT } else { self.until }
    }
}

/// The effects of commands on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Queue this command, once the effects before it have shown whether this node still leads.
    Queue(Origin, Command),
    /// An operator has confirmed a death on a side without a coordinator (R20).
    StandWithout(NodeId),
    /// The same, and this side may go on as a minority (R37).
    OverrideQuorum(NodeId),
    /// An operator has confirmed a death to the coordinator.
    ConfirmedDead(NodeId),
    Fence(NodeId, Origin),
    /// The coordinator is to be fenced, so this node stands for election in its place.
    ReplaceCoordinator,
    /// This coordinator is to be fenced, so another node has to lead.
    GiveWay,
    /// This owner can neither serve nor stop (R41).
    FenceOwner(NodeId),
    ResetRetries(Option<GroupId>),
    /// Answer this request with the node's own status.
    OwnStatus(RequestId),
}

impl Commands {
    pub(crate) fn is_waiting(&self, request: RequestId) -> bool {
        self.waiting.contains_key(&request)
    }

    /// The commands that were given on this node, and have no answer yet.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Command> {
        self.waiting.values().map(|waiting| &waiting.command)
    }

    pub(crate) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Whether an operator's confirmation of this node's death waits for the next record.
    pub(crate) fn has_confirmation(&self, dead: &NodeId) -> bool {
        let confirms = |it: &Command| matches!(it, Command::ConfirmDead { node } if node == dead);
        self.queue.iter().any(|(_, command)| confirms(command))
    }

    pub(crate) fn next_queued(&mut self) -> Option<(Origin, Command)> {
        self.queue.pop_front()
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        let commands = self
            .waiting
            .values()
            .filter(|waiting| !waiting.queued)
            .map(|waiting| waiting.again.min(waiting.expires()));
        commands.chain(self.statuses.values().copied()).min()
    }

    pub(crate) fn on_operator(
        &mut self,
        view: View<'_>,
        request: RequestId,
        command: Command,
        out: &mut Outbox<Effect>,
    ) {
        if self.waiting.len() >= WAITING_MAX {
            let reason = format!("{WAITING_MAX} commands are already waiting on this node");
            let hint = "try again when they are done".to_owned();
            out.output(Output::Reply { request, outcome: Outcome::Refused { reason, hint } });
            return;
        }

        let overrides =
            matches!(command, Command::OverrideQuorum { .. } | Command::SwitchOff { .. });
        let command = match command {
            Command::OverrideQuorum { node } => Command::ConfirmDead { node },
            Command::SwitchOff { node } => Command::Fence { node },
            other => other,
        };

        // The fencing of the coordinator has to wait for an election first.
        let timing = view.env.timing;
        let election = match view.coordinator() {
            Some(leader) if fences(&command, &leader) => timing.deadtime + timing.election,
            _ => Span::ZERO,
        };
        let waiting = Waiting {
            command,
            until: view.env.now + election + WAIT,
            queued: false,
            forwarded: None,
            again: view.env.now,
            overrides,
            is_noted: false,
        };
        self.waiting.insert(request, waiting);
    }

    /// Without a coordinator, a confirmation serves this node's candidacy. The coordinator may have
    /// stepped down only after the command was given.
    fn note_confirmations(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        self.waiting.retain(|request, waiting| {
            let Command::ConfirmDead { node } = &waiting.command else { return true };
            if view.coordinator().is_some() || std::mem::replace(&mut waiting.is_noted, true) {
                return true;
            }
            let Some(outcome) = take_confirmation(view, node, waiting.overrides, out) else {
                return true;
            };
            out.output(Output::Reply { request: *request, outcome });
            false
        });
    }

    /// An operator's fencing needs no coordinator before an override (R37), or in a tie with the
    /// target, which may have been the coordinator.
    fn fence_without_coordinator(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        self.waiting.retain(|request, waiting| {
            let Command::Fence { node } = &waiting.command else { return true };
            let is_allowed = waiting.overrides || view.is_tied_with(node);
            if !is_allowed || waiting.queued || view.coordinator().is_some() {
                return true;
            }
            match may_switch_off(view, node) {
                Ok(()) => {
                    waiting.queued = true;
                    out.push(Effect::Fence(node.clone(), Origin::Local(*request)));
                }
                Err(outcome) => out.output(Output::Reply { request: *request, outcome }),
            }
            waiting.queued
        });
    }

    pub(crate) fn settle(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        self.note_confirmations(view, out);
        self.fence_without_coordinator(view, out);

        let now = view.env.now;
        let leads = view.leads();
        let leader = view.live_leader().map(|leader| (leader.node.clone(), leader.epoch));

        let mut expired = Vec::new();
        let mut unsure = Vec::new();
        let mut forward = Vec::new();
        let mut queue = Vec::new();
        for (request, waiting) in &mut self.waiting {
            if waiting.queued {
                continue;
            }
            // The previous coordinator may have written it into a record without answering. But it
            // has not fenced itself.
            let asked =
                waiting.forwarded.as_ref().is_some_and(|(to, _)| !fences(&waiting.command, to));
            let moved_on = leads || (leader.is_some() && waiting.forwarded != leader);
            if asked && moved_on && waiting.command.is_done_twice_if_asked_twice() {
                unsure.push(*request);
            } else if leads {
                waiting.queued = true;
                queue.push((*request, waiting.command.clone()));
            } else if now >= waiting.until
                && (waiting.forwarded != leader || now >= waiting.expires())
            {
                expired.push((*request, asked));
            } else if now >= waiting.again {
                waiting.again = now + RESEND;
                if let Some(leader) = &leader {
                    waiting.forwarded = Some(leader.clone());
                    forward.push((leader.clone(), *request, waiting.command.clone()));
                }
            }
        }

        for (request, command) in queue {
            out.push(Effect::Queue(Origin::Local(request), command));
        }
        for ((leader, epoch), request, command) in forward {
            if fences(&command, &leader) && has_device(view, &leader) && view.can_replace_leader() {
                out.push(Effect::ReplaceCoordinator);
                continue;
            }
            let (request, command) = (request.0, Box::new(command));
            out.send(&leader, Message::Forward { request, epoch: Some(epoch), command });
        }

        for request in unsure {
            let reason = "the coordinator was replaced before it answered; see `crm status` \
                          before you ask again";
            self.answer(
                view,
                &Origin::Local(request),
                Outcome::Unknown { reason: reason.to_owned() },
                out,
            );
        }
        for (request, forwarded) in expired {
            let outcome = if forwarded {
                let reason = "the coordinator did not answer in time".to_owned();
                Outcome::Unknown { reason }
            } else {
                Outcome::NoQuorum { reason: view.why_no_coordinator().to_string() }
            };
            self.answer(view, &Origin::Local(request), outcome, out);
        }

        let late: Vec<RequestId> =
            self.statuses.iter().filter(|(_, at)| **at <= now).map(|(r, _)| *r).collect();
        for request in late {
            self.statuses.remove(&request);
            out.push(Effect::OwnStatus(request));
        }
    }

    pub(crate) fn queue(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        origin: Origin,
        command: Command,
        out: &mut Outbox<Effect>,
    ) {
        // A node without a vote cannot replace this coordinator. It repeats the command for the
        // next one.
        if fences(&command, &view.env.id)
            && matches!(origin, Origin::Remote { .. })
            && may_yield(view)
        {
            let reason = format!("node {} lets another node coordinate", view.env.id);
            self.answer(view, &origin, Outcome::NoQuorum { reason }, out);
            out.push(Effect::GiveWay);
            return;
        }

        if view.coordinating().is_none() {
            let reason = view.why_no_coordinator().to_string();
            return self.answer(view, &origin, Outcome::NoQuorum { reason }, out);
        }
        if let Some(outcome) = self.withhold_mark(view, local, &command, out) {
            return self.answer(view, &origin, outcome, out);
        }
        if self.queue.len() >= QUEUE_MAX {
            let outcome =
                refused("too many commands wait for the coordinator".to_owned(), "try again");
            self.answer(view, &origin, outcome, out);
            return;
        }

        self.queue.push_back((origin, command));
    }

    pub(crate) fn answer(
        &mut self,
        view: View<'_>,
        origin: &Origin,
        outcome: Outcome,
        out: &mut Outbox<Effect>,
    ) {
        match origin {
            Origin::Local(request) => {
                // The coordinator stepped down before proposing it. The next one may carry it out.
                if let Outcome::NoQuorum { .. } = outcome
                    && let Some(waiting) = self.waiting.get_mut(request)
                    && waiting.queued
                    && view.env.now < waiting.until
                {
                    waiting.queued = false;
                    return;
                }
                if self.waiting.remove(request).is_some() {
                    out.output(Output::Reply { request: *request, outcome });
                }
            }
            Origin::Remote { node, incarnation, request } => {
                let is_it = |(n, i, r, _): &(NodeId, Incarnation, u64, Option<Outcome>)| {
                    n == node && i == incarnation && r == request
                };
                let answered = &mut self.answered;
                if matches!(outcome, Outcome::NoQuorum { .. }) {
                    // The command is in no record. If this node is elected again, a repeated
                    // request counts as new.
                    answered.retain(|known| !is_it(known));
                } else if let Some(known) = answered.iter_mut().find(|known| is_it(known)) {
                    known.3 = Some(outcome.clone());
                }
                if view.peers().get(node).and_then(|p| p.session.live()) == Some(*incarnation) {
                    out.send(node, Message::ForwardReply { request: *request, outcome });
                }
            }
        }
    }

    pub(crate) fn on_forward(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        from: &NodeId,
        (request, epoch): (u64, Option<Epoch>),
        command: Command,
        out: &mut Outbox<Effect>,
    ) {
        let Some(incarnation) = view.peers().get(from).and_then(|p| p.session.live()) else {
            return;
        };

        let known = self
            .answered
            .iter()
            .find(|(n, i, r, _)| n == from && *i == incarnation && *r == request)
            .map(|(_, _, _, outcome)| outcome.clone());
        match known {
            Some(Some(outcome)) => {
                out.send(from, Message::ForwardReply { request, outcome });
                return;
            }
            Some(None) => return,
            None => {}
        }

        // Another coordinator may have carried out a request to an earlier epoch. Repeating it now
        // could undo a later command.
        let coordinator = view.coordinating().filter(|it| epoch.is_none_or(|e| e == it.epoch));
        if coordinator.is_none_or(|it| it.committed.is_none()) {
            let outcome = Outcome::NoQuorum { reason: "this node does not coordinate".to_owned() };
            out.send(from, Message::ForwardReply { request, outcome });
            return;
        }

        if self.answered.len() >= ANSWERED_MAX {
            self.answered.pop_front();
        }
        self.answered.push_back((from.clone(), incarnation, request, None));
        self.queue(
            view,
            local,
            Origin::Remote { node: from.clone(), incarnation, request },
            command,
            out,
        );
    }

    pub(crate) fn on_forward_reply(
        &mut self,
        view: View<'_>,
        request: u64,
        outcome: Outcome,
        out: &mut Outbox<Effect>,
    ) {
        let request = RequestId(request);
        if matches!(outcome, Outcome::NoQuorum { .. }) {
            return; // asked the wrong node: it is repeated until its time is over
        }
        self.answer(view, &Origin::Local(request), outcome, out);
    }

    pub(crate) fn on_status_wanted(
        &mut self,
        view: View<'_>,
        request: RequestId,
        out: &mut Outbox<Effect>,
    ) {
        let leader = view.live_leader().map(|leader| leader.node.clone());
        match leader {
            Some(leader) if view.coordinating().is_none() => {
                self.statuses.insert(request, view.env.now + STATUS_WAIT);
                out.send(&leader, Message::StatusWanted { request: request.0 });
            }
            _ => out.push(Effect::OwnStatus(request)),
        }
    }

    /// The coordinator has stepped down before it proposed the queued commands.
    pub(crate) fn drop_queue(&mut self, view: View<'_>, why: &str, out: &mut Outbox<Effect>) {
        self.queue_held_commands();
        self.held.clear();
        self.restart_steps.clear();
        while let Some((origin, _)) = self.next_queued() {
            self.answer(view, &origin, Outcome::NoQuorum { reason: why.to_owned() }, out);
        }
    }

    /// The coordinator's status has arrived. Returns whether the request still waits for it.
    pub(crate) fn take_status_request(&mut self, request: RequestId) -> bool {
        self.statuses.remove(&request).is_some()
    }
}

/// R20: a confirmation applies to one silent node and one candidacy.
fn take_confirmation(
    view: View<'_>,
    node: &NodeId,
    overrides: bool,
    out: &mut Outbox<Effect>,
) -> Option<Outcome> {
    if let Err(refusal) = may_go_on(view) {
        return Some(refusal);
    }
    match view.peers().get(node) {
        Some(_) if view.must_be_silent(node).is_ok() && overrides => {
            out.push(Effect::OverrideQuorum(node.clone()));
            let other = view.not_yet_overridden().into_iter().find(|other| other != node)?;
            Some(Outcome::NoQuorum {
                reason: format!(
                    "the confirmation for {node} is accepted, but {other} is silent too and needs \
                     one as well: if it is off, run `crm confirm-dead {other} --override-quorum` \
                     on this node within {OVERRIDE_HOLDS}"
                ),
            })
        }
        Some(_) if view.must_be_silent(node).is_ok() => {
            out.push(Effect::StandWithout(node.clone()));
            None
        }
        Some(_) => Some(refused(
            format!("node {node} is reachable, or has not been silent for long enough"),
            "power it off first, and wait until it is silent",
        )),
        None => Some(refused(format!("there is no node {node}"), "see `crm status`")),
    }
}

/// Refuses on a node that no confirmation can make the coordinator.
fn may_go_on(view: View<'_>) -> Result<(), Outcome> {
    if let Some(removal) = view.removal() {
        return Err(refused(removal.to_string(), "run this command on a node of the cluster"));
    }
    if let Some(outdated @ Warning::Outdated { by }) = &view.outdated_by() {
        return Err(refused(outdated.to_string(), &format!("run this command on node {by}")));
    }
    Ok(())
}

fn may_switch_off(view: View<'_>, node: &NodeId) -> Result<(), Outcome> {
    may_go_on(view)?;
    if !has_device(view, node) {
        return Err(refused(format!("node {node} has no fencing device"), "cut its power by hand"));
    }
    view.must_be_silent(node)
}

/// Whether this coordinator has a successor that could fence it.
fn may_yield(view: View<'_>) -> bool {
    view.coordinating().is_some()
        && has_device(view, &view.env.id)
        && view.another_can_lead(view.stamp())
}

fn fences(command: &Command, target: &NodeId) -> bool {
    matches!(command, Command::Fence { node } if node == target)
}

fn has_device(view: View<'_>, node: &NodeId) -> bool {
    view.env.config.as_ref().is_some_and(|cluster| cluster.has_device(node))
}
