//! Node `a` fences node `b`, and the test answers for the devices.

use crate::consensus::View;
use crate::consensus::tests::fixture::Voter;
use crate::fencing::{Effect, Fences, Why};
use crate::model::{FenceDevice, Fencing};
use crate::outbox::{Item, Outbox};
use crate::types::id::{FenceId, NodeId};
use crate::types::time::{Span, Time};
use crate::{FenceResult, Order, Output};
use crm_collections::SortedMap;
use std::sync::Arc;

pub(super) const TIMEOUT: Span = Span::secs(10);
pub(super) const CUT: Order = Order::Cut { until: None };

pub(super) struct Rack {
    pub(super) a: Voter,
    pub(super) fences: Fences,
    /// Whether `b` has been proved dead.
    pub(super) proved: bool,
    pub(super) plan_at: Option<Time>,
    requests: SortedMap<FenceId, (String, Order)>,
}

/// A device named `bmc…` switches the machine itself. Any other is an outlet.
pub(super) fn device(name: &str) -> FenceDevice {
    let (agent, switches_machine) = (name.to_owned(), name.starts_with("bmc"));
    FenceDevice { level: 1, agent, params: SortedMap::new(), timeout: TIMEOUT, switches_machine }
}

pub(super) fn no_answer() -> FenceResult {
    FenceResult::Failed { reason: "timed out".to_owned() }
}

impl Rack {
    /// `b` is silent. `levels` names its devices, as in `left right | bmc`.
    pub(super) fn new(levels: &str) -> Rack {
        let mut a = Voter::new("device a b c");
        a.peer("b").alive = false;
        let mut rack = Rack {
            a,
            fences: Fences::default(),
            proved: false,
            plan_at: None,
            requests: SortedMap::new(),
        };
        rack.configure(levels);
        rack
    }

    /// The same, after the first level has got its order.
    pub(super) fn ordered(levels: &str) -> Rack {
        let mut rack = Rack::new(levels);
        rack.fence(Why::Lost);
        rack
    }

    pub(super) fn configure(&mut self, levels: &str) {
        let all = (1..).zip(levels.split('|')).flat_map(|(level, names)| {
            names.split_whitespace().map(move |name| FenceDevice { level, ..device(name) })
        });
        let cluster = Arc::make_mut(self.a.env.config.as_mut().unwrap());
        let Fencing::Devices { devices, .. } = &mut cluster.fencing else { unreachable!() };
        devices.insert("b".into(), all.collect());
    }

    /// Makes a call about `b`, and notes its requests and proofs.
    pub(super) fn call(
        &mut self,
        call: impl FnOnce(&mut Fences, View<'_>, &NodeId, &mut Outbox<Effect>),
    ) {
        let mut out = Outbox::new();
        call(&mut self.fences, self.a.view(), &"b".into(), &mut out);
        for item in out.into_items() {
            match item {
                Item::Output(Output::Fence { request, device, order, .. }) => {
                    self.requests.insert(request, (device.agent, order));
                }
                Item::Output(Output::CancelFence { request }) => {
                    self.requests.remove(&request);
                }
                Item::Effect(Effect::Proved(..)) => self.proved = true,
                Item::Effect(Effect::PlanAt(at)) => self.plan_at = Some(at),
                _ => {}
            }
        }
    }

    pub(super) fn fence(&mut self, why: Why) {
        self.call(|fences, view, b, out| fences.want_fence(view, b, why, out));
    }

    #[track_caller]
    pub(super) fn answer(&mut self, device: &str, result: FenceResult) {
        let request = self.requests.extract_if(.., |_, (name, _)| name == device).next();
        let (id, _) = request.expect("the device has been asked");
        self.call(|fences, view, _, out| fences.on_fenced(view, id, result, out));
    }

    pub(super) fn wait(&mut self, span: Span) {
        self.a.env.now += span;
        self.call(|fences, view, b, out| fences.advance_attempt(view, b, out));
    }

    /// The requests that are neither answered nor cancelled.
    pub(super) fn asked(&self) -> Vec<(&str, Order)> {
        self.requests.values().map(|(device, order)| (device.as_str(), *order)).collect()
    }

    /// The time until the next timer.
    pub(super) fn wakes_in(&self) -> Option<Span> {
        self.fences.deadline(self.a.env.now).map(|at| at.since(self.a.env.now))
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.proved && self.fences.targets().is_empty()
    }
}
