//! The effect of each event on the simulated world.

use crate::clock::{MILLI, SECOND};
use crate::faults::Trigger;
use crate::faults::assumptions::Assumption;
use crate::models::fence::Request;
use crate::models::machine::Mail;
use crate::promises::ground_truth::Belief;
use crate::promises::invariants;
use crate::promises::observe;
use crate::queue::{Datagram, Origin, Seat, WorldEvent};
use crate::world::World;
use crate::world::sealed_packets::Opened;
use crate::world::write_log::Entry;
use crm_core::data::operation::{Action, OpOutcome};
use crm_core::types::id::LinkId;
use crm_core::{FenceResult, Input, Order};

impl World {
    pub fn handle_event(&mut self, what: WorldEvent) {
        if let Some(later) = self.postponed_until(&what) {
            self.queue.push(later, what);
            return;
        }
        if let WorldEvent::Synced { seat, .. } | WorldEvent::DaemonStarts { seat, .. } = &what {
            let disk = &mut self.machines[*seat].disk;
            if disk.hangs {
                disk.waiting.push(what);
                return;
            }
        }
        match what {
            WorldEvent::Wake { seat, run } => {
                let machine = &mut self.machines[seat];
                if machine.run != run || machine.frozen_until.is_some() {
                    return;
                }
                let Some(daemon) = &mut machine.daemon else { return };
                if daemon.wakes_at == Some(self.now) {
                    daemon.wakes_at = None;
                    self.give(seat, Input::Wake);
                }
            }
            WorldEvent::CloneWakes => self.give_clone(Input::Wake),
            WorldEvent::Arrives(datagram) => {
                self.deliver_to_clone(&datagram);
                self.arrives(datagram);
            }
            WorldEvent::Synced { seat, run, write, failed } => {
                if !self.machines[seat].runs(run) {
                    return;
                }
                if failed {
                    self.give(seat, Input::WriteFailed { reason: "no space left".to_owned() });
                    return;
                }
                self.machines[seat].disk.synced(write);
                self.diary.note(seat, || Entry::Synced(write));
                observe::durable(self, seat);
                self.give(seat, Input::Written { write });
            }
            WorldEvent::ChildEnds { seat, boot, child, killed } => {
                self.child_ends(seat, boot, child, killed)
            }
            WorldEvent::ChildTimesOut { seat, boot, child } => {
                let machine = &mut self.machines[seat];
                if machine.boot == boot && machine.powered && machine.agents.mark_timed_out(child) {
                    let at = self.now + machine.agents.kill_takes(&mut self.random.agents);
                    self.queue.push(at, WorldEvent::ChildEnds { seat, boot, child, killed: true });
                }
            }
            WorldEvent::Changed { seat, boot, group, resource } => {
                if self.machines[seat].boot == boot {
                    let what = "changed".to_owned();
                    self.give(seat, Input::Changed { group, resource, what });
                }
            }
            WorldEvent::FenceExecutes { order } => self.fence_executes(order),
            WorldEvent::FenceReports { order, off } => self.fence_reports(order, off),
            WorldEvent::PowerAsked { seat, target } => self.power_asked(seat, target),
            WorldEvent::PowerRead { seat, run, target, device, on, asked } => {
                if self.machines[seat].runs(run) {
                    let target = self.machines[target].id.clone();
                    self.give(seat, Input::PowerRead { target, device, on, asked });
                }
            }
            WorldEvent::PingEnds { seat, run, answered } => {
                if self.machines[seat].runs(run) {
                    self.give(seat, Input::Pinged { answered });
                }
            }
            WorldEvent::StoreExecutes { seat, run, id, action } => {
                self.store_executes(seat, run, id, &action);
            }
            WorldEvent::StoreAnswers { seat, run, id, answer } => {
                self.store_answers(seat, run, id, std::sync::Arc::unwrap_or_clone(answer));
            }
            WorldEvent::WatchdogBites { seat, boot } => {
                let machine = &self.machines[seat];
                if machine.boot != boot || !machine.powered || self.lacks(Assumption::Watchdog) {
                    return;
                }
                match machine.watchdog {
                    Some(_) if self.drbd.is_watchdog_stuck(seat) => {
                        self.queue
                            .push(self.now + SECOND, WorldEvent::WatchdogBites { seat, boot });
                    }
                    Some(at) if at <= self.now => {
                        self.power_off(seat, "the watchdog bites");
                        self.queue.push(self.now + 4 * SECOND, WorldEvent::PowerOn { seat });
                    }
                    Some(at) => self.queue.push(at, WorldEvent::WatchdogBites { seat, boot }),
                    None => {}
                }
            }
            WorldEvent::RolesTurn => self.roles_turn(),
            WorldEvent::Probe { seat, run, check, ends } => self.probe(seat, run, check, ends),
            WorldEvent::Reprobe { seat, run, check, request } => {
                self.reprobe(seat, run, check, request);
            }
            WorldEvent::ReadinessTurn => self.readiness_turn(),
            WorldEvent::DatabasesTurn => self.databases_turn(),
            WorldEvent::DrbdTurn => self.drbd_turn(),
            WorldEvent::PowerOn { seat } => self.boot(seat),
            WorldEvent::DaemonStarts { seat, boot } => {
                if self.machines[seat].boot == boot {
                    self.start_daemon(seat);
                }
            }
            WorldEvent::DaemonDies { seat, run } => {
                if self.machines[seat].runs(run) {
                    self.end_daemon(seat, "killed: it did not end in time");
                    self.machines[seat].daemon_ended = true;
                }
            }
            WorldEvent::Thaws { seat } => self.thaws(seat),
            WorldEvent::Resumes { seat } => self.resumes(seat),
            WorldEvent::FaultBegins { fault } => self.inject(fault),
            WorldEvent::FaultEnds { fault } => self.fault_ends(fault),
            WorldEvent::OperatorActs { act } => self.operator_acts(act),
            WorldEvent::ReleaseHeld { from, to } => {
                for (at, datagram) in self.network.release_held(self.now, from, to) {
                    self.queue.push(at, WorldEvent::Arrives(datagram));
                }
            }
            WorldEvent::Heals => self.heals(),
            WorldEvent::TidiesUp => self.tidies_up(),
            WorldEvent::Phase => self.phase(),
            WorldEvent::MemoryCheck => {
                invariants::memory_is_bounded(self);
                self.devices.forget_old(self.now);
                self.truth.forget_old();
                self.queue.push(self.now + 20 * SECOND, WorldEvent::MemoryCheck);
            }
        }
    }

    fn arrives(&mut self, datagram: Datagram) {
        let machine = &mut self.machines[datagram.to];
        if machine.daemon.is_none() {
            return;
        }
        if machine.frozen_until.is_some() {
            machine.keep(Mail::Datagram(datagram));
            return;
        }
        self.reads(datagram);
    }

    /// The daemon takes a datagram from its socket.
    fn reads(&mut self, datagram: Datagram) {
        let seat = datagram.to;
        let Some(daemon) = &mut self.machines[seat].daemon else { return };
        if datagram.origin == Origin::Forged || datagram.damaged {
            self.figures.coverage.count("no_forged_packet_is_opened", None);
        }
        let opened = match &datagram.said {
            Some(said) => Some(Opened::clone(said)),
            None => daemon.envelope.open(self.now, &datagram.bytes),
        };
        let Some(opened) = opened else { return };
        let packet = opened.packet;
        self.trace.note(&[9, seat as u64, self.now, opened.counter]);
        if datagram.origin == Origin::Forged || datagram.damaged {
            invariants::no_forged_packet_is_opened(self, &datagram);
            return;
        }
        let input = Input::Packet {
            link: LinkId(datagram.link),
            from: opened.from,
            incarnation: opened.incarnation,
            counter: opened.counter,
            packet,
        };
        // An attacker who replays a lost packet has only delayed that packet.
        if datagram.origin == Origin::Replayed && observe::came_before(self, seat, &input) {
            self.give_replayed(seat, input);
            return;
        }
        // The packet is lost, so it must not count as delivered.
        if self.is_from_ended_clone(&input) {
            return;
        }
        observe::arrival(self, seat, &input);
        if let Input::Packet { packet, .. } = &input {
            observe::delivery(self, seat, datagram.from, packet);
        }
        self.give(seat, input);
    }

    /// Checks that a replayed packet changes nothing (I9). The node first does all that is due, so
    /// that any further change comes from the packet.
    fn give_replayed(&mut self, seat: Seat, input: Input) {
        for _ in 0..3 {
            self.give(seat, Input::Wake);
        }
        let machine = &mut self.machines[seat];
        let Some(daemon) = &mut machine.daemon else { return };
        let local = machine.clock.read(self.now);
        let before = daemon.node.status(local);
        let text = format!("{input:?}");
        daemon.node.handle(local, input);
        let after = daemon.node.status(local);
        let mut outputs = Vec::new();
        while let Some(output) = daemon.node.poll_output() {
            outputs.push(output);
        }
        invariants::no_replayed_packet_changes_state(self, seat, &before, &after, &outputs, &text);
        for output in outputs {
            self.play_output(seat, output);
        }
        self.drain(seat);
    }

    fn child_ends(&mut self, seat: Seat, boot: u32, child: u64, killed: bool) {
        if self.machines[seat].boot != boot || !self.machines[seat].powered {
            return;
        }
        if !killed && self.drbd_call_waits(seat, child) {
            let again = WorldEvent::ChildEnds { seat, boot, child, killed };
            return self.queue.push(self.now + 50 * MILLI, again);
        }
        let machine = &mut self.machines[seat];
        let Some((child, mut result)) = machine.agents.end(&mut self.random.agents, child, killed)
        else {
            return;
        };
        self.truth.resources_moved = true;
        self.database_call_ends(seat, &child, &mut result);
        self.mirror_call_ends(seat, &child, &mut result);
        self.drbd_call_ends(seat, &child, &mut result);
        let machine = &self.machines[seat];
        let state = machine.agents.state(&child.key);
        let (group, resource) = child.key.clone();
        self.trace.note(&[10, seat as u64, self.now, state as u64, child.action as u64]);
        let is_routine = child.action == Action::Status && result.outcome == OpOutcome::Done;
        if self.trace.wanted() && !is_routine {
            self.trace.line(
                self.now,
                machine.id.as_str(),
                "ended",
                format_args!(
                    "{} {group}/{resource}: {}, is {}",
                    child.action.as_str(),
                    crm_api::describe_outcome(result.outcome),
                    state.word()
                ),
            );
        }

        let key = self.identity(seat, &child.key);
        if !state.holds() {
            self.truth.started_on.remove(&key);
        }
        if machine.run != child.run || machine.daemon.is_none() {
            return;
        }

        let before = self.truth.beliefs.get(&key).copied().unwrap_or(Belief::Unknown);
        let belief = match (child.action, result.outcome) {
            (Action::Start, OpOutcome::Done) => Belief::Running,
            (Action::Stop, OpOutcome::Done) => Belief::Stopped,
            (Action::Status, OpOutcome::Done | OpOutcome::RunningPromoted) => Belief::Running,
            (Action::Status, OpOutcome::NotRunning) => Belief::Stopped,
            // A resource that was not started since the boot is stopped, even if its status check
            // fails (AS6).
            (Action::Status, _) if !machine.agents.was_started(&child.key) => Belief::Stopped,
            // A check that fails does not undo a successful stop.
            (Action::Status, _) if before == Belief::Stopped => before,
            // An interrupted status check gives no new information.
            (Action::Status, OpOutcome::TimedOut | OpOutcome::Cancelled) => before,
            _ => Belief::Doubtful,
        };
        self.truth.beliefs.insert(key, belief);
        self.give(seat, Input::Finished { op: child.op, result });
    }

    fn fence_executes(&mut self, order: u64) {
        let Some(request) = self.devices.requests.get_mut(&order) else { return };
        if request.cancelled {
            return;
        }
        let (target, by, device) = (request.target, request.by, request.device.clone());
        let Some(switched) = self.reports_on(target, &device) else { return };
        let ends = self.cuts(target, &device);
        let was_on = ends && self.machines[target].powered;
        if let Some(request) = self.devices.requests.get_mut(&order) {
            (request.executed, request.ended, request.switched) =
                (Some(self.now), was_on, switched);
        }
        if ends {
            self.power_off(target, "fenced");
        }
        let machine = &self.machines[target];
        if was_on && !machine.lost {
            let wait = if machine.boots_fast {
                self.random.power.between(MILLI, 300 * MILLI)
            } else {
                self.random.power.spread(4 * SECOND, 40 * SECOND)
            };
            self.queue.push(self.now + wait, WorldEvent::PowerOn { seat: target });
        }
        self.moment(Trigger::FenceExecuted, by);
    }

    fn fence_reports(&mut self, order: u64, off: bool) {
        let Some(request) = self.devices.requests.get_mut(&order) else { return };
        if std::mem::replace(&mut request.reported, true) {
            return;
        }
        let Request { by, run, id, target, device, lie, executed, switched, .. } = request.clone();
        let cuts = matches!(request.order, Order::Cut { .. });
        let silent = FenceResult::Failed { reason: "no answer from the device".to_owned() };
        let result = match (off, cuts) {
            (false, _) => silent,
            (true, _) if lie => {
                self.misleads(target, &device);
                FenceResult::Off
            }
            (true, true) if executed.is_none() => silent,
            // A `command` device does not report whether the machine was on.
            (true, true) if switched || device.agent == "command" => FenceResult::Off,
            (true, true) => FenceResult::AlreadyOff,
            (true, false) => match self.reports_on(target, &device) {
                Some(true) => FenceResult::On,
                Some(false) if self.devices.need_checks && !crm_config::reads_power(&device) => {
                    FenceResult::SeemsOff
                }
                Some(false) => FenceResult::Off,
                None => silent,
            },
        };
        let off = matches!(result, FenceResult::Off | FenceResult::AlreadyOff);
        if let Some(request) =
            self.devices.requests.get_mut(&order).filter(|_| off && !cuts && !lie)
        {
            request.executed = Some(self.now);
        }
        self.trace.note(&[11, by as u64, self.now, u64::from(off)]);
        if self.machines[by].runs(run) {
            let name = self.machines[by].id.clone();
            let answer = match &result {
                FenceResult::Off => "off",
                FenceResult::AlreadyOff => "already off",
                FenceResult::SeemsOff => "seems off",
                FenceResult::On => "on",
                FenceResult::Failed { reason } => &format!("failed: {reason}"),
            };
            self.trace.line(self.now, name.as_str(), "fenced", format_args!("{id}: {answer}"));
            self.give(by, Input::Fenced { request: id, result });
            self.moment(Trigger::FenceReported, by);
        }
    }

    fn thaws(&mut self, seat: Seat) {
        let machine = &mut self.machines[seat];
        if machine.frozen_until.is_none_or(|until| until > self.now) {
            return;
        }
        machine.frozen_until = None;
        self.trace.line(self.now, machine.id.as_str(), "thaws", format_args!(""));
        let backlog = std::mem::take(&mut machine.backlog);
        let clock_first = self.random.daemon.chance(500);
        self.machines[seat].is_thawing = true;
        self.drain(seat);
        self.machines[seat].is_thawing = false;
        if clock_first {
            self.give(seat, Input::Wake);
        }
        for mail in backlog {
            match mail {
                Mail::Input(input) => self.give(seat, input),
                Mail::Datagram(datagram) => self.arrives(datagram),
            }
        }
        self.give(seat, Input::Wake);
    }
}
