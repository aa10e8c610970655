//! Takes a run of `crm service restart` from step to step.
//!
//! Each step is an ordinary command. The run is in the record, so it outlives the operator's
//! terminal and a change of the coordinator.

use super::execute::carry_out;
use super::restart_step::{Halt, Next, Step};
use super::{Commands, Effect};
use crate::consensus::View;
use crate::data::command::Outcome;
use crate::data::record::Record;
use crate::data::replication::RestartRun;
use crate::data::status::ManagedStatus;
use crate::data::status::event::EventData;
use crate::local_groups::LocalGroups;
use crate::maintenance::MaintenanceTimer;
use crate::outbox::Outbox;
use crate::planning::Planner;
use crate::types::id::{GroupId, ServiceId};
use crate::types::time::{Span, Time};
use crate::under_way::Progress;

const POLL: Span = Span::millis(500);
/// A new coordinator refuses commands until the nodes have reported to it.
const RETRIED_FOR: Span = Span::secs(10);
/// How long the status shows a run after its end.
const SHOWN_FOR: Span = Span::secs(30);

impl Commands {
    /// Returns when to look at this service's run again, if it has one.
    pub(crate) fn advance_restart_run(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        planner: &Planner,
        maintenance: &MaintenanceTimer,
        next: &mut Record,
        (service, servers): (&ServiceId, &ManagedStatus),
        out: &mut Outbox<Effect>,
    ) -> Option<Time> {
        let (now, cluster) = (view.env.now, view.env.config.as_deref()?);
        let ledger = next.ledgers.get(service)?;
        let mut run = ledger.restart_run.clone()?;
        let lasted = self.time_in_step(service, &run, now);
        let Some(restart) = run.present_step().cloned() else {
            next.ledgers.get_mut(service)?.restart_run = (lasted < SHOWN_FOR).then_some(run);
            return Some(now + POLL);
        };

        let group = &GroupId::new(service.as_str());
        let placement = planner.last().placement();
        let progress = Progress { view, local, record: next, cluster, placement };
        match (Step { group, restart: &restart, ledger, servers, progress }).judge(&run) {
            Ok(Next::Order(command)) => {
                match carry_out(view, local, planner, maintenance, next, command, out) {
                    Ok(_) => {
                        let streaming = servers.nodes.iter().filter(|node| servers.streams(node));
                        run.streaming = streaming.cloned().collect();
                        run.ordered = Some(next.stamp);
                    }
                    Err(Outcome::Refused { reason, .. }) if lasted >= RETRIED_FOR => {
                        run.failure = Some(reason);
                    }
                    Err(_) => {}
                }
            }
            Ok(Next::NextStep) => {
                run.steps.remove(0);
                (run.since, run.ordered) = (next.stamp, None);
            }
            Err(Halt::Waits(_)) if lasted < run.timeout => {}
            Err(Halt::Waits(why)) => {
                run.failure = Some(format!("after {}, {why}{}", run.timeout, problems(servers)));
                run.has_timed_out = true;
            }
            Err(Halt::Failed(why)) => run.failure = Some(why),
        }

        if let Some(reason) = run.failure.clone() {
            let (node, service) = (restart.node, service.clone());
            out.event(EventData::ServiceRestartAborted { node, service, reason });
            run.since = next.stamp;
        }
        next.ledgers.get_mut(service)?.restart_run = Some(run);
        Some(now + POLL)
    }

    /// For how long this node has seen the run in its present step.
    fn time_in_step(&mut self, service: &ServiceId, run: &RestartRun, now: Time) -> Span {
        let (since, seen) = self.restart_steps.entry(service.clone()).or_insert((run.since, now));
        if *since != run.since {
            (*since, *seen) = (run.since, now);
        }
        now.since(*seen)
    }
}

fn problems(servers: &ManagedStatus) -> String {
    let copies = servers.copies.iter();
    copies
        .filter_map(|(node, copy)| Some(format!("; {node}: {}", copy.problem.as_ref()?)))
        .collect()
}
