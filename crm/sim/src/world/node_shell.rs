//! The shell of a simulated node: carries out its outputs, as `crmd` does on a real machine.

use crate::clock::{MILLI, SECOND};
use crate::faults::Trigger;
use crate::faults::assumptions::Assumption;
use crate::models::agents::Child;
use crate::models::fence::Device;
use crate::models::machine::Daemon;
use crate::promises::invariants;
use crate::promises::observe;
use crate::queue::{Datagram, Origin, Seat, WorldEvent};
use crate::world::World;
use crate::world::planned_work::Work;
use crate::world::sealed_packets::Opened;
use crate::world::write_log::Entry;
use crm_config::{reads_power, unavoidable_wait};
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::data::packet::{Message, Packet};
use crm_core::data::record::Stored;
use crm_core::data::status::event::Severity;
use crm_core::model::WITNESS;
use crm_core::{Destination, Input, Order, Output, WatchdogDuty};
use std::sync::Arc;

impl World {
    pub(crate) fn play_output(&mut self, seat: Seat, output: Output) {
        if self.machines[seat].daemon.as_ref().is_some_and(|daemon| daemon.write_failed) {
            invariants::nothing_is_said_after_a_failed_write(self, seat, &output);
        }
        match output {
            Output::Send { to, packet, minor } => self.send(seat, &to, &packet, minor),
            Output::Write { write, stored } => self.write(seat, write, *stored),
            Output::Run(operation) if !operation.validates.is_empty() => {
                let result = self.validate(seat, &operation);
                self.give_later(seat, Input::Finished { op: operation.op, result });
            }
            Output::MoveStep(order) => match &mut self.planned_work {
                Some(work) => work.push((seat, Work::MoveStep(order.op))),
                None => self.give_later(
                    seat,
                    Input::Finished { op: order.op, result: OpResult::of(OpOutcome::Done) },
                ),
            },
            Output::Reboot(order) => match &mut self.planned_work {
                Some(work) => work.push((seat, Work::Reboot(order))),
                None => {
                    let ended = Input::RebootCommandEnded { since: order.since, error: None };
                    self.give_later(seat, ended);
                }
            },
            Output::Precheck { .. } | Output::Prechecked { .. } => {}
            Output::Run(operation) => self.begin(seat, &operation),
            // A hook touches no resource, and here it takes no time.
            Output::RunHook(hook) => {
                self.give_later(
                    seat,
                    Input::Finished { op: hook.op, result: OpResult::of(OpOutcome::Done) },
                );
            }
            Output::Cancel { op } => {
                let machine = &mut self.machines[seat];
                if let Some(child) = machine.agents.child_of(machine.run, op) {
                    if let Some(Child { key, action, .. }) = machine.agents.children().get(&child) {
                        let (who, action) = (machine.id.as_str(), action.as_str());
                        let what = format_args!("{action} {}/{}", key.0, key.1);
                        self.trace.line(self.now, who, "cancels", what);
                    }
                    machine.agents.mark_cancelled(child);
                    let at = self.now + machine.agents.kill_takes(&mut self.random.agents);
                    let boot = machine.boot;
                    self.queue.push(at, WorldEvent::ChildEnds { seat, boot, child, killed: true });
                }
            }
            Output::Fence { request, target, device, order: what } => {
                let Some(target) = self.seat_of(&target) else { return };
                let cuts = matches!(what, Order::Cut { .. });
                self.figures.fences += u64::from(cuts);
                // A fencing is judged by the peers that were reachable at its decision. A thawed
                // daemon decided before the freeze.
                if cuts && !self.machines[seat].is_thawing {
                    invariants::a_minority_fences_nobody(self, seat, target);
                }
                let run = self.machines[seat].run;
                if self.lacks(Assumption::Fencing) {
                    self.devices.moods.insert(target, Device::Lies);
                }
                let (order, course) = self.devices.take(
                    self.now,
                    &mut self.random.fence,
                    seat,
                    run,
                    request,
                    target,
                    &device,
                    what,
                );
                let course = self.by_its_wiring(target, &device, what, course);
                // The fence agent has sent its command to the BMC after half of the time. An agent
                // that is killed earlier sends nothing.
                let told = |at: u64| self.now + (at - self.now) / 2;
                let runs_to_its_end = device.agent != "command" && !reads_power(&device);
                let ends = match what {
                    Order::Cut { until: Some(until) } if !runs_to_its_end => {
                        self.machines[seat].clock.when(until)
                    }
                    _ => u64::MAX,
                };
                if let Some(at) = course.executes.filter(|at| told(*at) <= ends) {
                    self.queue.push(at, WorldEvent::FenceExecutes { order });
                } else if let Some(request) = self.devices.requests.get_mut(&order) {
                    request.executes = None;
                }
                let tells = cuts
                    || !self.devices.need_checks
                    || (device.can_be_asked()
                        && device.agent != crm_core::model::SBD_AGENT
                        && !crm_config::reports_paused_as_off(&device));
                let off = course.off && tells;
                let waits = if cuts && off { unavoidable_wait(&device).as_micros() } else { 0 };
                let reports = course.reports.max(self.now + waits);
                self.queue.push(reports, WorldEvent::FenceReports { order, off });
                self.trace.note(&[5, seat as u64, target as u64, self.now]);
                let (by, at) = (self.machines[seat].id.clone(), self.machines[target].id.clone());
                let word = if cuts { "fence" } else { "looks" };
                self.trace.line(self.now, by.as_str(), word, format_args!("{at} {request}"));
                if cuts {
                    self.moment(Trigger::FenceAsked, seat);
                }
            }
            Output::CancelFence { request } => {
                let run = self.machines[seat].run;
                self.devices.cancel(&mut self.random.fence, seat, run, request);
            }
            Output::PowerOn { target } => {
                if let Some(seat) = self.seat_of(&target) {
                    self.queue.push(self.now + SECOND, WorldEvent::PowerOn { seat });
                }
            }
            Output::Ping { .. } => {
                let run = self.machines[seat].run;
                let answered = !self.pings_fail;
                let at = self.now + if answered { MILLI } else { SECOND };
                self.queue.push(at, WorldEvent::PingEnds { seat, run, answered });
            }
            Output::ProbeAddresses { request, addresses } => {
                let finding = self.probe_addresses(seat, &addresses);
                self.give_later(seat, Input::AddressesProbed { request, finding });
            }
            Output::WitnessStore(request) => self.ask_store(seat, *request),
            Output::Reply { request, outcome } => self.answered(seat, request, outcome),
            Output::Event(event) => {
                let level = match event.severity {
                    Severity::Info => "event",
                    Severity::Warning => "warning",
                    Severity::Error => "error",
                };
                let id = self.machines[seat].id.clone();
                self.trace.line(self.now, id.as_str(), level, format_args!("{event}"));
            }
            Output::Watchdog(duty) => self.watchdog(seat, duty),
            Output::Halt { reason, failed } => self.halts(seat, &reason, failed),
            Output::Configured { .. } => self.devices_configured(seat),
            Output::CheckDevices { target } => {
                if let Some(target) = self.seat_of(&target) {
                    self.checks_soon(seat, target);
                }
            }
            Output::Miswired { target, device, miswired } => {
                self.stores_verdict(seat, target, device, miswired);
            }
            Output::StartCheck(order) => self.start_check(seat, *order),
            Output::Reprobe { run, request } => self.order_reprobe(seat, run, request),
            Output::StopCheck { run } => {
                if let Some(daemon) = &mut self.machines[seat].daemon {
                    daemon.probes.remove(&run);
                }
            }
            Output::StoreCounters(_)
            | Output::Unwatch { .. }
            | Output::Status { .. }
            | Output::Acted { .. } => {}
            Output::DryRun { from, request, scenario } => {
                let Some(daemon) = &self.machines[seat].daemon else { return };
                let preview = Box::new(daemon.node.clone().dry_run(*scenario));
                self.give_later(seat, Input::DryRunEnded { from, request, preview });
            }
            Output::Preview { preview, .. } => self.operator.preview = Some(*preview),
            // Simulated nodes have no key files.
            Output::ChangeKeys { .. } => {}
        }
    }

    fn send(&mut self, from: Seat, to: &Destination, packet: &Packet, minor: u8) {
        observe::packet(self, from, packet);
        self.diary.says(from, &self.machines[from].id, packet);
        let (target, link) = match to {
            Destination::Link { node, link } => (self.seat_of(node), Some(link.0)),
            Destination::Node(node) => (self.seat_of(node), None),
            Destination::Contact => ((0..self.machines.len()).find(|seat| *seat != from), None),
        };
        let Some(target) = target else { return };
        let rare = !matches!(packet.message, Message::Heartbeat(_) | Message::Hello);
        let id = self.machines[from].id.clone();
        let Some(daemon) = &mut self.machines[from].daemon else { return };
        let said = self.unsealed.then(|| {
            let (from, counter) = (id.clone(), packet.number);
            let incarnation = daemon.incarnation;
            Arc::new(Opened { from, incarnation, counter, packet: packet.clone() })
        });
        let sheets = match &said {
            Some(_) => vec![Arc::from([])],
            None => daemon.envelope.seal(packet, minor),
        };
        self.trace.note(&[6, from as u64, target as u64, self.now, sheets.len() as u64]);
        if rare && self.trace.wanted() {
            let (by, at) = (self.machines[from].id.clone(), self.machines[target].id.clone());
            let text = brief(&packet.message);
            self.trace.line(self.now, by.as_str(), "says", format_args!("to {at}: {text}"));
        }
        // Between a node and the witness every packet takes every path, as it does with `crmd`.
        let witness = self.machines[target].id.as_str() == WITNESS
            || self.machines[from].id.as_str() == WITNESS;
        let links = match link {
            Some(link) if !witness => link..link + 1,
            _ => 0..self.links,
        };
        let lost = self.network.loses(from, target, &packet.message);
        for link in links.filter(|_| !lost) {
            for bytes in &sheets {
                let bytes = bytes.clone();
                let origin = Origin::Genuine;
                let said = said.clone();
                let datagram =
                    Datagram { from, to: target, link, bytes, origin, damaged: false, said };
                self.figures.datagrams += 1;
                for (at, datagram) in self.network.send(self.now, datagram, rare) {
                    self.queue.push(at, WorldEvent::Arrives(datagram));
                }
            }
        }
        match &packet.message {
            Message::Vote { .. } => self.moment(Trigger::Votes, from),
            Message::Propose { .. } => self.moment(Trigger::Proposes, from),
            Message::Accepted { .. } => self.moment(Trigger::Accepts, from),
            Message::Committed { .. } => self.moment(Trigger::Commits, from),
            Message::VoteRequest { .. } => self.moment(Trigger::Stands, from),
            Message::Report(_) => self.moment(Trigger::Reports, from),
            _ => {}
        }
    }

    fn write(&mut self, seat: Seat, write: crm_core::types::id::WriteId, stored: Stored) {
        observe::write(self, seat, &stored);
        self.diary.note(seat, || Entry::Writes(write, Box::new(stored.clone())));
        let machine = &mut self.machines[seat];
        let run = machine.run;
        let failed = std::mem::take(&mut machine.disk.fails) || machine.disk.full;
        self.trace.note(&[7, seat as u64, self.now, stored.writes]);
        self.trace.line(
            self.now,
            machine.id.as_str(),
            "writes",
            format_args!(
                "epoch {} vote {} record {}",
                stored.epoch,
                stored.vote.as_ref().map_or("none", |id| id.as_str()),
                stored.stamp()
            ),
        );
        let at = machine.disk.write(self.now, &mut self.random.disk, write, stored);
        self.queue.push(at, WorldEvent::Synced { seat, run, write, failed });
        self.moment(Trigger::Writes, seat);
    }

    fn begin(&mut self, seat: Seat, operation: &Operation) {
        let fails = self.log_call(seat, operation);
        observe::call(self, seat, operation);
        self.note_call(seat, operation);
        self.mirror_call_begins(seat, operation);
        self.drbd_call_begins(seat, operation);

        let machine = &mut self.machines[seat];
        let (boot, run) = (machine.boot, machine.run);
        let course = machine.agents.begin(self.now, &mut self.random.agents, run, operation);
        let child = course.child;
        if fails {
            machine.agents.mark_misconfigured(child);
        }
        if let Some(at) = course.ends {
            self.queue.push(at, WorldEvent::ChildEnds { seat, boot, child, killed: false });
        }
        self.queue.push(course.times_out, WorldEvent::ChildTimesOut { seat, boot, child });
        self.truth.resources_moved = true;
        let Operation { group, resource, action, .. } = operation;
        self.trace.note(&[8, seat as u64, self.now, *action as u64]);
        if *action != Action::Status {
            self.trace.line(
                self.now,
                machine.id.as_str(),
                action.as_str(),
                format_args!("{group}/{resource}"),
            );
        }
        match action {
            Action::Start => {
                self.figures.starts += 1;
                self.moment(Trigger::Starts, seat);
            }
            Action::Stop => self.moment(Trigger::Stops, seat),
            _ => {}
        }
    }

    fn watchdog(&mut self, seat: Seat, duty: WatchdogDuty) {
        let machine = &mut self.machines[seat];
        let boot = machine.boot;
        match duty {
            WatchdogDuty::Feed { margin } => {
                let margin = margin.as_micros();
                if machine.watchdog.is_none() {
                    self.trace.line(
                        self.now,
                        machine.id.as_str(),
                        "watchdog",
                        format_args!("armed"),
                    );
                }
                if machine.watchdog.replace(self.now + margin).is_none() {
                    self.queue.push(self.now + margin, WorldEvent::WatchdogBites { seat, boot });
                }
                let daemon = machine.daemon.as_mut();
                if daemon.is_some_and(|daemon| !std::mem::replace(&mut daemon.watchdog_open, true))
                {
                    self.give_later(seat, Input::WatchdogArmed { armed: true });
                }
            }
            WatchdogDuty::Disarm => {
                self.trace.line(
                    self.now,
                    machine.id.as_str(),
                    "watchdog",
                    format_args!("disarmed"),
                );
                machine.watchdog = None;
                if let Some(daemon) = &mut machine.daemon {
                    daemon.watchdog_open = false;
                }
                self.give_later(seat, Input::WatchdogArmed { armed: false });
            }
        }
    }

    /// Queues an input that an output has caused, for delivery after the pending outputs.
    fn give_later(&mut self, seat: Seat, input: Input) {
        if let Some(daemon) = &mut self.machines[seat].daemon {
            daemon.later.push_back(input);
        }
    }

    fn halts(&mut self, seat: Seat, reason: &str, failed: bool) {
        let machine = &mut self.machines[seat];
        let told = machine.daemon.as_ref().is_some_and(|daemon: &Daemon| daemon.ending);
        machine.daemon_ended = told;
        let boot = machine.boot;
        let text = format!("halts: {reason}");
        self.end_daemon(seat, &text);
        if failed || !told {
            // systemd: Restart=on-failure.
            let at = self.now + self.random.power.between(SECOND, 3 * SECOND);
            let at = self.in_step(at, seat);
            self.queue.push(at, WorldEvent::DaemonStarts { seat, boot });
        }
    }
}

/// One line about a message.
fn brief(message: &Message) -> String {
    match message {
        Message::Propose { epoch, record } => {
            let grants: Vec<String> = record
                .grants
                .iter()
                .map(|(group, grant)| format!("{group}={}:{}", grant.owner, json(&grant.state)))
                .collect();
            let voters: Vec<_> = record.voters.keys().map(|id| id.as_str()).collect();
            format!(
                "propose {} in {epoch} voters {} {}",
                record.stamp,
                voters.join(","),
                grants.join(" ")
            )
        }
        Message::Vote { epoch, record, .. } => {
            let stamp = record.as_ref().map(|r| r.stamp).unwrap_or_default();
            format!("vote {epoch} with record {stamp}")
        }
        Message::Report(report) => {
            let groups: Vec<String> =
                report.groups.iter().map(|(id, g)| format!("{id}={}", json(&g.phase))).collect();
            format!("report {} applied {} {}", report.number, report.applied, groups.join(" "))
        }
        Message::Forward { request, command, .. } => {
            format!("forward {request} {}", crm_api::describe_command(command))
        }
        Message::StatusReply { .. } => "status".to_owned(),
        other => json(other),
    }
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default().trim_matches('"').to_owned()
}
