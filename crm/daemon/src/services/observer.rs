//! Observes one service on this node with checks and agent events, and reports its role.

use super::debounce::{Debouncer, RoleAnswer};
use super::was_primary::WasPrimary;
use super::{role_answer, working_definition};
use crate::executor::{Attribute, CallContext, Redactor, call_agent, listen};
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::config_change::OUTDATED_ATTRIBUTE;
use crm_core::data::operation::{Action, Operation};
use crm_core::data::packet::RoleReport;
use crm_core::data::primary_history::WAS_PRIMARY_ATTRIBUTE;
use crm_core::data::status::event::EventData;
use crm_core::model::{OnFail, Resource, Service};
use crm_core::types::id::{GroupId, OpId, ResourceId};
use crm_core::types::time::Span;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// The minimum time between two checks, and the maximum while a new role awaits confirmation.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const CONFIRM_INTERVAL: Duration = Duration::from_millis(100);
/// Minimum time between two reports that differ only in the lag.
const LAG_EVERY: Duration = Duration::from_secs(10);
/// How often a changed definition that has failed is tried again, while the earlier one works.
const TRIAL_EVERY: Duration = Duration::from_secs(5);
/// Back-off before the event stream is reconnected. A successful check shortens it.
const RECONNECT_FIRST: Duration = Duration::from_secs(1);
const RECONNECT_MAX: Duration = Duration::from_secs(60);
/// The first operation id of these calls, far above the core's ids.
const FIRST_CALL: u64 = 1 << 62;

thread_local! {
    static CALLS: Cell<u64> = const { Cell::new(FIRST_CALL) };
}

/// The known state of a service on this node.
#[derive(Debug, Default)]
pub(super) struct Observer {
    debouncer: Debouncer,
    /// Why the last check found no role.
    problem: Option<String>,
    lag: Option<String>,
    /// Set while an earlier definition is used: why the new one fails, if it has been tried.
    outdated: Option<String>,
    was_primary: Option<WasPrimary>,
    reported: Option<(RoleReport, Instant)>,
}

/// What an agent reports between checks.
enum AgentUpdate {
    Attribute(Attribute),
    /// The event stream broke, so its last report may be outdated.
    Broken,
}

impl Observer {
    /// Runs until `ended`, and cancels any check in progress before it returns.
    pub(super) async fn observe(
        &mut self,
        context: &Rc<CallContext>,
        service: &Service,
        mut ended: oneshot::Receiver<()>,
    ) {
        if let Some(earlier) = working_definition::other_than(context, service) {
            self.outdated = Some(String::new());
            self.report(context, service, false);
            if !self.check_repeatedly(context, &earlier, Some(service), &mut ended).await {
                return;
            }
        }
        self.outdated = None;
        self.check_repeatedly(context, service, None, &mut ended).await;
    }

    /// Returns true once `successor` has found a role, and false if observation has ended.
    async fn check_repeatedly(
        &mut self,
        context: &Rc<CallContext>,
        service: &Service,
        successor: Option<&Service>,
        ended: &mut oneshot::Receiver<()>,
    ) -> bool {
        let (updates, mut events) = unbounded_channel();
        let succeeded = Rc::new(Notify::new());
        let _listener = Listener::start(context, service, &updates, &succeeded);
        let (mut next_trial, mut is_saved) = (Instant::now(), successor.is_some());
        loop {
            // After a reload the role comes first, because the new definition may hang.
            if let Some(successor) = successor
                && self.debouncer.is_settled()
                && (self.problem.is_some() || next_trial <= Instant::now())
            {
                // The events of the earlier definition wait meanwhile.
                let (_, mut no_events) = unbounded_channel();
                match self.check_once(context, successor, &mut no_events, ended).await.flatten() {
                    None => return false,
                    Some(Ok(_)) => return true,
                    Some(Err(why)) => self.outdated = Some(why),
                }
                next_trial = Instant::now() + TRIAL_EVERY;
            }

            let begun = Instant::now();
            let Some(answer) = self.check_once(context, service, &mut events, ended).await else {
                return false;
            };
            if let Some(answer) = answer {
                if answer.is_ok() {
                    succeeded.notify_waiters();
                    if !std::mem::replace(&mut is_saved, true) {
                        working_definition::save(context, service);
                    }
                }
                let changed = self.debouncer.record_check(service, &answer);
                let had_answered = self.problem.is_none() && self.debouncer.role().is_some();
                self.problem = answer.err();
                if let Some(why) = self.problem.as_ref().filter(|_| had_answered) {
                    let reason = format!("its role cannot be checked, and is kept for now: {why}");
                    let service = service.id.clone();
                    context.to_loop.event(EventData::ServiceFailed { service, reason });
                }
                self.report(context, service, changed);
            }

            let interval = Duration::from_micros(service.interval.as_micros());
            let pause = if self.debouncer.is_in_doubt() {
                interval.min(CONFIRM_INTERVAL)
            } else {
                interval
            };
            let next = (begun + pause).max(Instant::now() + PAUSE_MIN);
            if !self.wait(context, service, &mut events, ended, next).await {
                return false;
            }
        }
    }

    /// Returns `None` if observation has ended, and `Some(None)` if a newer event arrived
    /// meanwhile.
    async fn check_once(
        &mut self,
        context: &Rc<CallContext>,
        service: &Service,
        events: &mut UnboundedReceiver<AgentUpdate>,
        ended: &mut oneshot::Receiver<()>,
    ) -> Option<Option<RoleAnswer>> {
        let operation = operation(service);
        let (cancel, cancelled) = oneshot::channel();
        let check = call_agent(context, &operation, cancelled);
        tokio::pin!(check);
        let mut overtaken = false;
        let (result, _) = loop {
            tokio::select! {
                done = &mut check => break done,
                Some(update) = events.recv() => {
                    overtaken |= self.apply_update(context, service, update);
                }
                _ = &mut *ended => {
                    let _ = cancel.send(());
                    check.await;
                    return None;
                }
            }
        };
        // The role is read from unmasked output, which the error may quote.
        let answer = role_answer::of(service, &result)
            .map_err(|why| Redactor::of(&service.params, &context.masking).redact(why, false));
        if answer.is_ok() {
            self.lag = result.attributes.get("lag").cloned();
        }
        Some((!overtaken).then_some(answer))
    }

    /// Waits until the next check is due. Returns false if observation has ended.
    async fn wait(
        &mut self,
        context: &Rc<CallContext>,
        service: &Service,
        events: &mut UnboundedReceiver<AgentUpdate>,
        ended: &mut oneshot::Receiver<()>,
        next: Instant,
    ) -> bool {
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(next) => return true,
                _ = &mut *ended => return false,
                Some(update) = events.recv() => {
                    let broken = matches!(update, AgentUpdate::Broken);
                    // Check at once after a change or a broken stream.
                    if self.apply_update(context, service, update) || broken {
                        return true;
                    }
                }
            }
        }
    }

    /// Returns whether the update contained a role.
    fn apply_update(
        &mut self,
        context: &CallContext,
        service: &Service,
        update: AgentUpdate,
    ) -> bool {
        let AgentUpdate::Attribute((name, value)) = update else { return false };
        if name == "lag" {
            self.lag = Some(value);
            return false;
        }
        if name != "role" && name != "said" {
            return false;
        }
        // Leave a value that is not understood to the next check.
        let Ok(role) = role_answer::role_of_word(service, &value) else { return false };
        let changed = self.debouncer.event(&role);
        self.problem = None;
        self.report(context, service, changed);
        true
    }

    /// Reports to the core, and raises an event if the role changed. A steady state is silent.
    fn report(&mut self, context: &CallContext, service: &Service, changed: bool) {
        if !self.debouncer.is_settled() {
            return;
        }
        let before = self.reported.as_ref().and_then(|(report, _)| report.role.clone());
        if changed {
            context.to_loop.event(self.event(service, before.as_deref()));
        }
        let mut attributes = SortedMap::new();
        // Where neither definition finds a role, nothing depends on the earlier one.
        let outdated = self.outdated.clone().filter(|_| self.debouncer.role().is_some());
        let facts =
            [("lag", &self.lag), ("problem", &self.problem), (OUTDATED_ATTRIBUTE, &outdated)];
        for (name, value) in facts {
            if let Some(value) = value {
                attributes.insert(name.to_owned(), value.clone());
            }
        }
        let memory = self.was_primary.get_or_insert_with(|| WasPrimary::load(context, &service.id));
        if memory.update(self.debouncer.role()) {
            attributes.insert(WAS_PRIMARY_ATTRIBUTE.to_owned(), String::new());
        }
        let report = RoleReport { role: self.debouncer.role().map(str::to_owned), attributes };
        let worth_it = self.reported.as_ref().is_none_or(|(last, at)| {
            let fails = |report: &RoleReport| report.attributes.contains_key("problem");
            let trial =
                |it: &RoleReport| it.attributes.get(OUTDATED_ATTRIBUTE).map(String::is_empty);
            let same = last.role == report.role
                && fails(last) == fails(&report)
                && trial(last) == trial(&report);
            !same || (*last != report && at.elapsed() >= LAG_EVERY)
        });
        if worth_it {
            self.reported = Some((report.clone(), Instant::now()));
            context.to_loop.input(Input::RoleSeen { service: service.id.clone(), report });
        }
    }

    fn event(&self, service: &Service, before: Option<&str>) -> EventData {
        let (service, before) = (service.id.clone(), before.map(str::to_owned));
        match self.debouncer.role() {
            Some(role) => EventData::RoleChanged { service, role: role.to_string(), before },
            None => {
                let reason = self.problem.as_deref().unwrap_or("its answers contradict each other");
                EventData::RoleUnknown { service, reason: reason.to_owned(), before }
            }
        }
    }
}

/// The agent call for one check. The service id can serve as group id, since they never collide.
fn operation(service: &Service) -> Operation {
    let number = CALLS.with(|calls| calls.replace(calls.get() + 1));
    Operation {
        op: OpId(number),
        group: GroupId::new(service.id.as_str()),
        resource: ResourceId::new("role"),
        action: Action::Status,
        timeout: service.timeouts.status,
        spec: Arc::new(Resource {
            id: ResourceId::new("role"),
            agent: service.agent.clone(),
            params: service.params.clone(),
            args: Vec::new(),
            timeouts: service.timeouts,
            interval: service.interval.max(Span::millis(1)),
            may_rest: false,
            options: Default::default(),
            check: None,
            described_claims: Vec::new(),
            on_fail: OnFail::Ignore,
            stateless: true,
            observe_everywhere: true,
        }),
        word: Default::default(),
        probe: false,
        validates: Vec::new(),
    }
}

/// Runs the agent's event stream, if it has one, until this is dropped.
struct Listener(Option<oneshot::Sender<()>>);

impl Listener {
    fn start(
        context: &Rc<CallContext>,
        service: &Service,
        updates: &UnboundedSender<AgentUpdate>,
        succeeded: &Rc<Notify>,
    ) -> Listener {
        if !service.has_events {
            return Listener(None);
        }
        let (end, ended) = oneshot::channel();
        let (context, service) = (context.clone(), service.clone());
        let (updates, succeeded) = (updates.clone(), succeeded.clone());
        tokio::task::spawn_local(async move {
            keep_listening(&context, &service, &updates, &succeeded, ended).await;
        });
        Listener(Some(end))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Some(end) = self.0.take() {
            let _ = end.send(());
        }
    }
}

async fn keep_listening(
    context: &CallContext,
    service: &Service,
    updates: &UnboundedSender<AgentUpdate>,
    succeeded: &Notify,
    mut ended: oneshot::Receiver<()>,
) {
    let mut pause = RECONNECT_FIRST;
    loop {
        let begun = Instant::now();
        let update = updates.clone();
        let on_attribute = move |attribute: Attribute| {
            let _ = update.send(AgentUpdate::Attribute(attribute));
        };
        if !listen(context, &operation(service), Box::new(on_attribute), &mut ended).await {
            return;
        }
        if begun.elapsed() > RECONNECT_MAX {
            pause = RECONNECT_FIRST;
        }
        let _ = updates.send(AgentUpdate::Broken);
        let earliest = Instant::now() + RECONNECT_FIRST;
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = async { succeeded.notified().await; tokio::time::sleep_until(earliest).await } => {}
            _ = &mut ended => return,
        }
        pause = (pause * 2).min(RECONNECT_MAX);
    }
}
