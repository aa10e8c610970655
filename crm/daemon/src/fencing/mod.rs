//! Fencing: proves a node dead through a device, using child processes with a deadline (AS3).
//!
//! Success means that the target had no running CPU at some instant after the request. A device
//! that only accepted the request has proved nothing. Fence agents get their secrets on standard
//! input or from a file, never in arguments, the environment or the log.

mod command;
mod device;
mod device_history;
mod fence_agent;
mod routine_checks;
pub(crate) mod watchdog;
#[cfg(fuzzing)]
pub(crate) use fence_agent::fuzzing;
#[cfg(test)]
mod tests;

use crate::event_sender::{EventSender, Notice};
use crate::executor::CallContext;
use crm_api::DevicesReport;
use crm_collections::SortedMap;
use crm_core::model::{Cluster, FenceDevice, SBD_AGENT};
use crm_core::types::id::{Digest, FenceId, Incarnation, NodeId};
use crm_core::types::time::Span;
use crm_core::{FenceResult, Input, Order};
use routine_checks::{CheckIntervals, RoutineChecks};
use std::cell::RefCell;
use std::rc::Rc;
use tokio::sync::oneshot;

/// The fencing requests in progress, and the routine checks of the devices.
#[derive(Debug)]
pub(crate) struct Fencing {
    context: Rc<CallContext>,
    to_loop: EventSender<Notice>,
    open: Rc<RefCell<SortedMap<FenceId, oneshot::Sender<()>>>>,
    checks: RoutineChecks,
}

impl Fencing {
    pub(crate) fn new(context: Rc<CallContext>) -> Fencing {
        Fencing::at(context, CheckIntervals::DEFAULT)
    }

    fn at(context: Rc<CallContext>, intervals: CheckIntervals) -> Fencing {
        let checks = RoutineChecks::new(context.clone(), intervals);
        Fencing { to_loop: context.to_loop.clone(), context, open: Rc::default(), checks }
    }

    /// Sets the devices, which are checked periodically from now on.
    pub(crate) fn configure(&mut self, own: &NodeId, cluster: &Cluster) {
        self.checks.configure(own, cluster);
    }

    /// The latest status of the other nodes' devices.
    pub(crate) fn report(&self) -> DevicesReport {
        self.checks.report()
    }

    /// Checks one node's devices now, or powers it on. Calls `done` when all have answered.
    pub(crate) fn drill(&self, node: NodeId, on: bool, done: impl FnOnce() + 'static) {
        self.checks.drill(node, on, done);
    }

    /// Reads one node's power state now, without waiting long for a device. Then calls `done`.
    pub(crate) fn read_power(&self, node: &NodeId, done: impl FnOnce() + 'static) {
        self.checks.read_power(node, done);
    }

    /// Starts a request, which ends with [`Input::Fenced`].
    pub(crate) fn fence(
        &mut self,
        request: FenceId,
        target: NodeId,
        device: Box<FenceDevice>,
        order: Order,
    ) {
        let cuts = matches!(order, Order::Cut { .. });
        if !cuts && !device.can_be_asked() {
            let reason = "it cannot report the power state".to_owned();
            self.to_loop.input(Input::Fenced { request, result: FenceResult::Failed { reason } });
            return;
        }
        if cuts && device.agent == SBD_AGENT && !self.checks.has_reported_on(&target, &device) {
            // If the machine and its sbd run, this check lets the next attempt succeed.
            self.checks.check(&target);
            let reason = format!(
                "the sbd of {target} has not answered since crmd started there, so a message on the disk proves nothing"
            );
            self.to_loop.input(Input::Fenced { request, result: FenceResult::Failed { reason } });
            return;
        }

        let is_broken = self.checks.is_broken(&target, &device);
        // A device that has never reported "on" may be reporting "off" for another machine.
        let is_believed =
            cuts || device.agent == "command" || self.checks.has_reported_on(&target, &device);
        let (cancel, cancelled) = oneshot::channel();
        self.open.borrow_mut().insert(request, cancel);
        let (context, open) = (self.context.clone(), self.open.clone());
        let to_loop = self.to_loop.clone();
        self.checks.interrupted();
        self.checks.expect_power_off(&target);
        let busy = self.checks.busy.clone();
        busy.set(busy.get() + 1);
        let times = self.checks.times();
        tokio::task::spawn_local(async move {
            let begun = tokio::time::Instant::now();
            let fenced =
                device::prove(&context, request, &target, &device, order, is_broken, cancelled);
            let fenced = fenced.await;
            if fenced == Ok(device::PowerProof::ByCut) {
                times.learn(&target, &device, |times| times.off = Some(begun.elapsed()));
            }
            let result = match fenced {
                Ok(device::PowerProof::StillOn) => FenceResult::On,
                Ok(device::PowerProof::SeemsOff) => FenceResult::SeemsOff,
                Ok(_) if !is_believed && order == Order::ReadPower => FenceResult::SeemsOff,
                Ok(_) if !is_believed => FenceResult::Failed {
                    reason:
                        "it has never reported that machine as on, so it may control another one"
                            .to_owned(),
                },
                Ok(device::PowerProof::ByStatus) if cuts => FenceResult::AlreadyOff,
                Ok(_) => FenceResult::Off,
                Err(reason) => FenceResult::Failed { reason },
            };
            open.borrow_mut().remove(&request);
            busy.set(busy.get().saturating_sub(1));
            to_loop.input(Input::Fenced { request, result });
        });
    }

    /// Records that a node's heartbeats stopped this long after the power-off request.
    pub(crate) fn acted(&self, target: &NodeId, device: &FenceDevice, took: Span) {
        let took = std::time::Duration::from_micros(took.as_micros());
        self.checks.times().learn(target, device, |times| times.fell_silent(took));
    }

    /// Schedules an early check of one node's devices.
    pub(crate) fn check(&self, target: &NodeId) {
        self.checks.check(target);
    }

    /// Notes which daemon instance runs on a node.
    pub(crate) fn note_instance(&self, node: &NodeId, instance: Incarnation) {
        self.checks.note_instance(node, instance);
    }

    /// Stores whether the core found the device miswired.
    pub(crate) fn set_miswired(&self, target: &NodeId, device: Digest, miswired: bool) {
        self.checks.set_miswired(target, device, miswired);
    }

    /// Kills the device's program.
    pub(crate) fn cancel(&mut self, request: FenceId) {
        if let Some(cancel) = self.open.borrow_mut().remove(&request) {
            let _ = cancel.send(());
        }
    }
}
