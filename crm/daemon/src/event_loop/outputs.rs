//! Carries out the core's outputs, in order.

use crate::control::Operators;
use crate::event_loop::{Daemon, address_probes};
use crate::executor::client_addresses::ClientAddresses;
use crate::log::timing::mark;
use crate::system::icmp::{self, PingError};
use crate::system::{clock, systemd_notify};
use crm_api::Reply;
use crm_core::data::status::Warning;
use crm_core::data::status::event::EventData;
use crm_core::model::Cluster;
use crm_core::types::id::{NodeId, OpId};
use crm_core::{Input, Output};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long to wait for the `tiebreak` address. A gateway normally answers within a millisecond.
const TIEBREAK_TIMEOUT: Duration = Duration::from_millis(800);

/// Whether the event loop continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    Continue,
    End,
}

impl Daemon {
    /// Carries out all pending outputs.
    ///
    /// # Errors
    /// The core halted because of a failure.
    pub(crate) fn process_outputs(&mut self) -> Result<Flow, String> {
        if self.node.applied_record().is_some_and(|record| self.parts.revisions.note(record)) {
            self.parts.files.revisions(&self.parts.revisions);
        }
        if let Some(texts) =
            self.node.applied_record().and_then(|it| self.parts.revisions.note_history(it))
        {
            self.parts.files.revision_job(texts);
        }
        if let Some(record) = self.node.applied_record() {
            self.parts.network.note_applied(record);
        }

        self.parts.processes.hold(self.node.held_addresses());
        self.parts.processes.note_drained(self.node.drained_addresses());
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Send { to, mut packet, minor } => {
                    self.parts.links.send(&to, &mut packet, minor);
                }
                Output::Write { write, stored } => {
                    mark(format_args!("write {write} begins"));
                    self.parts.writer.write(write, stored);
                }
                Output::StoreCounters(counters) => self.parts.counters.write(counters),
                Output::Run(mut operation) | Output::RunHook(mut operation) => {
                    self.client_addresses.add_to(&mut operation);
                    if let Some(operation) = self.parts.connections.before_call(operation) {
                        self.parts.processes.run(operation);
                    }
                }
                Output::MoveStep(order) => self.parts.processes.move_step(order),
                Output::Reboot(order) => self.parts.processes.reboot(order),
                Output::Cancel { op } => {
                    self.run_delayed_stop(op);
                    self.parts.processes.cancel(op);
                }
                Output::Unwatch { group, resource } => {
                    self.parts.watches.forget(&group, &resource);
                }
                Output::StartCheck(order) => self.parts.processes.start_check(order),
                Output::StopCheck { run } => self.parts.processes.stop_check(run),
                Output::Reprobe { run, request } => self.parts.processes.reprobe(run, request),
                Output::Fence { request, target, device, order } => {
                    self.parts.processes.fence(request, target, device, order);
                }
                Output::Acted { target, device, took } => {
                    self.parts.processes.acted(target, device, took);
                }
                Output::CheckDevices { target } => {
                    self.note_instance(&target);
                    self.parts.processes.check_devices(target);
                }
                Output::Miswired { target, device, miswired } => {
                    self.parts.processes.set_miswired(target, device, miswired);
                }
                Output::CancelFence { request } => self.parts.processes.cancel_fence(request),
                Output::WitnessStore(request) => {
                    self.parts.witness_store.start(*request, self.parts.links.keys());
                }
                // A failure shows in the state of the device.
                Output::PowerOn { target } => {
                    self.parts.processes.drill(target, true, tokio::sync::oneshot::channel().0)
                }
                Output::Ping { address } => self.ping(address),
                Output::ProbeAddresses { request, addresses } => {
                    let links = self.parts.links.report(&self.node.refused()).links;
                    let (survey, to_loop) =
                        (self.parts.network.survey(), self.parts.to_loop.clone());
                    address_probes::start(request, addresses, &links, survey, to_loop);
                }
                Output::Reply { request, outcome } => {
                    self.requests.answer(request, Reply::Outcome(outcome));
                }
                Output::Status { request, mut status } => {
                    for reason in self.parts.links.problems(clock::now()) {
                        status.warn(Warning::ConnectionFault { reason });
                    }
                    for node in self.parts.links.rejected_nodes(clock::now()) {
                        status.warn(Warning::PacketsRejected { node });
                    }
                    if !status.quorum {
                        // An interface can fail after its link is silent already.
                        self.check_own_links();
                    }
                    if let Some(problem) = &self.keys_refused {
                        let (node, reason) = (self.id.clone(), problem.replace('\n', "; "));
                        status.warn(Warning::KeyFileRefused { node, reason });
                    }
                    self.requests.answer(request, Reply::Status(status));
                }
                Output::DryRun { from, request, scenario } => {
                    let to_loop = self.parts.to_loop.clone();
                    self.dry_runs.start(&self.node, (from, request), *scenario, to_loop);
                }
                Output::Preview { request, preview } => {
                    self.requests.answer(request, Reply::Preview(preview));
                }
                Output::Precheck { from, request, tasks, limit } => {
                    self.readiness.begin_precheck(clock::now(), (from, request), tasks, limit);
                }
                Output::Prechecked { request, answer } => {
                    self.requests.answer(request, Reply::Precheck(answer))
                }
                Output::Event(event) => self.record(event),
                Output::Configured { cluster, text } => self.configured(&cluster, text)?,
                Output::Watchdog(duty) => self.parts.watchdog.apply(duty),
                Output::ChangeKeys { from, change } => self.parts.files.change_keys(from, change),
                Output::Halt { reason, failed } => return self.halted(reason, failed),
            }
        }
        Ok(if self.renamed { Flow::End } else { Flow::Continue })
    }

    pub(super) fn run_delayed_stop(&mut self, op: OpId) {
        if let Some(operation) = self.parts.connections.take_stop(op) {
            self.parts.processes.run(operation);
        }
    }

    fn ping(&self, address: String) {
        let to_loop = self.parts.to_loop.clone();
        let last_problem = self.ping_problem.clone();
        tokio::task::spawn_local(async move {
            let answer = tiebreak_answers(&address).await;
            // The ping repeats, so report each new problem only once.
            let problem = answer.as_ref().err().cloned();
            if let Some(text) = &problem
                && *last_problem.borrow() != problem
            {
                to_loop.event(EventData::PingFailed { message: text.clone() });
            }
            *last_problem.borrow_mut() = problem;
            to_loop.input(Input::Pinged { answered: answer.unwrap_or(false) });
        });
    }

    fn configured(&mut self, cluster: &Arc<Cluster>, text: Arc<str>) -> Result<(), String> {
        let now = clock::now();
        self.parts.shared.masking.configure(&text);
        self.parts.links.configure(now, cluster)?;
        self.parts.links.set_config_text(&text);
        // Needed if the configuration does not name this node: it is joining, or was removed.
        self.parts.links.bind_unconfigured(now, &self.unconfigured);
        self.check_own_links();
        let own = cluster.node(&self.id);
        // A joining node runs nothing and has no vote, so it can restart under the cluster's name
        // for it.
        let name = self.joins_as.as_ref().filter(|_| own.is_none());
        if let Some(name) = name.and_then(|own_name| own_name.in_cluster(cluster)) {
            self.record(EventData::Renamed { cluster: cluster.name.clone(), name });
            self.renamed = true;
        }
        let device = own.and_then(|node| node.watchdog.as_deref());
        self.parts.watchdog.configure(device);
        self.parts.processes.configure(&self.id, cluster);
        cluster.nodes.iter().for_each(|node| self.note_instance(&node.id));
        self.parts.connections.configure(cluster);
        self.parts.network.configure(cluster);
        self.parts.node_requests.configure(cluster);
        self.parts.witness_store.configure(cluster);
        self.stall_monitor.configure(&cluster.timing, &self.parts.to_loop);
        self.stale.configure(&self.id, cluster);
        self.silence_probes.get_mut().configure(&self.id, cluster, &self.parts.to_loop);
        *self.parts.shared.users.borrow_mut() = Rc::new(Operators::of(cluster));
        self.parts.files.in_force(&text);
        self.config = Some(text);
        self.client_addresses = ClientAddresses::of(cluster);
        systemd_notify::status(&format!("node {} of cluster {}", self.id, cluster.name));
        Ok(())
    }

    fn halted(&mut self, reason: String, failed: bool) -> Result<Flow, String> {
        if failed {
            self.parts.writer.abandon();
            return Err(reason);
        }
        self.record(EventData::DaemonEnded { message: reason });
        Ok(Flow::End)
    }

    fn note_instance(&self, node: &NodeId) {
        if let Some(instance) = self.node.instance_of(node) {
            self.parts.processes.note_instance(node.clone(), instance);
        }
    }
}

async fn tiebreak_answers(address: &str) -> Result<bool, String> {
    let ip = address.parse().map_err(|_| format!("{address:?} is not an IP address"))?;
    icmp::ping(ip, TIEBREAK_TIMEOUT).await.map_err(|error| match error {
        PingError::NoSocket(reason) => reason,
        PingError::NotSent(error) => format!("{address} cannot be pinged: {error}"),
    })
}
