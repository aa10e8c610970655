//! `crm service restart`: chooses an order that works for the pending settings, asks for consent,
//! and follows the coordinator while that restarts the servers.
//!
//! A standby's limits, such as `max_connections`, may never be below its primary's. So the order is:
//!
//! 1. The standbys, which get raised limits and keep lowered ones. If one fails with the settings, the primary is left alone.
//! 2. The primary, by a switchover. With a lowered limit it restarts in place, because no standby could have that value yet.
//!    It also does if the switchover would drop a logical slot that is in use.
//! 3. The standbys again, if they have kept lowered limits.

use super::progress::POLL_INTERVAL;
use super::target::{Subject, agree};
use crate::args::{Consent, Restart};
use crate::output::{Failure, Output, say};
use crate::steps::apply_settings;
use crate::steps::wait::{Progress, wait};
use crm_api::Exit;
use crm_api::replication::{can_take_over, state};
use crm_api::server_settings::{notes, report};
use crm_core::data::command::Command;
use crm_core::data::replication::RestartMethod::{
    InPlace, Standby, StandbyAfterPrimary, Switchover,
};
use crm_core::data::replication::{RestartRun, Server, ServerRestart, SettingsReport};
use crm_core::data::status::ManagedStatus;
use crm_core::model::Failback;
use crm_core::types::id::{NodeId, Stamp};
use crm_core::types::time::Span;
use std::time::{Duration, Instant};

/// The coordinator ends a step that takes too long, and says why. This waits for that answer.
const ANSWER_MARGIN: Duration = Duration::from_secs(30);

pub(super) fn run(
    mut subject: Subject,
    args: &Restart,
    output: &mut Output,
) -> Result<(), Failure> {
    if run_of(&subject.managed()?).is_some_and(|run| run.present_step().is_some()) {
        say("an earlier restart is still under way");
        follow(&mut subject, None, args)?;
        if !args.pending {
            return output.line("the earlier restart is done, and no second one was begun");
        }
    }

    let (id, interval) =
        (subject.service.id.clone(), Duration::from_micros(subject.service.interval.as_micros()));
    let (seen, is_current) = apply_settings::fresh_reports(&mut subject.session, &id, interval)?;
    let primary =
        seen.ledger.as_ref().filter(|ledger| ledger.is_served()).map(|ledger| &ledger.primary);
    let Some(primary) = primary.filter(|node| is_current && runs(&seen, node)) else {
        let reason = format!("service {id} has no running primary, or a node does not report");
        return Err(Failure::refused(reason, format!("see `crm service status {id}`")));
    };
    let is_unchecked = |node: &&NodeId| runs(&seen, node) && report(&seen, node).is_none();
    if let Some(node) = seen.nodes.iter().find(is_unchecked) {
        let reason = format!("the settings on {node} are not known, so neither is the right order");
        return Err(Failure::refused(reason, format!("see `crm service status {id}`")));
    }

    // An automatic failback would be a second switchover.
    let fails_back = subject
        .cluster
        .group(&subject.service.group_id())
        .is_some_and(|it| it.failback == Failback::Auto);
    let steps = plan(&seen, primary, args.pending, !args.no_switchover && !fails_back);
    notes(&seen).iter().for_each(say);
    for node in seen.nodes.iter().filter(|node| !runs(&seen, node)) {
        say(format!("{node} is left out: {}", state(&seen, node)));
    }
    if steps.is_empty() {
        return output.line(format!("no server of service {id} needs a restart now"));
    }
    steps.iter().zip(1..).for_each(|(step, number)| say(format!("{number}. {step}")));
    agree(Consent { yes: args.yes, no_wait: false }, "restart in this order?")?;

    let group = subject.service.group_id();
    let timeout = Span::millis(args.timeout.as_millis() as u64);
    let earlier = run_of(&subject.managed()?).map(|run| run.began);
    say(subject.session.change(Command::RestartServers { group, steps, timeout })?);
    follow(&mut subject, earlier, args)?;

    let seen = subject.managed()?;
    notes(&seen).iter().for_each(say);
    for node in seen.nodes.iter().filter(|node| seen.is_ready(node)) {
        output.line(format!("{node} is a standby: {}", state(&seen, node)))?;
    }
    output.line(format!("service {id} was restarted"))
}

fn run_of(seen: &ManagedStatus) -> Option<&RestartRun> {
    seen.ledger.as_ref()?.restart_run.as_deref()
}

/// Waits for the end of the run that began after the `earlier` one.
fn follow(subject: &mut Subject, earlier: Option<Stamp>, args: &Restart) -> Result<(), Failure> {
    let id = subject.service.id.clone();
    let hint = format!("see `crm service status {id}`");
    let mut known = RestartRun::default();
    loop {
        let missing = match known.present_step() {
            Some(step) => format!("now: {step}"),
            None => "the first step has not begun".to_owned(),
        };
        let waited = wait(&mut subject.session, args.timeout + ANSWER_MARGIN, &hint, |status| {
            let service = status.services.iter().find(|service| service.id == id);
            match service.and_then(|service| run_of(service.managed.as_ref()?)) {
                Some(run) if Some(run.began) > earlier && run.since > known.since => {
                    known = run.clone();
                    Progress::Done
                }
                None if status.complete && known.present_step().is_some() => {
                    Progress::Failed("the restart has ended, and its result is not known".into())
                }
                _ => Progress::Waiting(missing.clone()),
            }
        });
        match waited {
            Err(failure) if failure.exit == Exit::NoDaemon => await_daemon(subject, failure)?,
            other => other?,
        }

        if let Some(reason) = known.failure {
            let exit = if known.has_timed_out { Exit::TimedOut } else { Exit::Failed };
            let hint = format!("no further server was restarted; {hint}, and repeat the command");
            return Err(Failure::new(exit, reason, hint));
        }
        if known != RestartRun::default() && known.steps.is_empty() {
            return Ok(());
        }
    }
}

/// The run outlasts a reload of this node's daemon.
fn await_daemon(subject: &mut Subject, mut failure: Failure) -> Result<(), Failure> {
    let began = Instant::now();
    while began.elapsed() < ANSWER_MARGIN {
        std::thread::sleep(POLL_INTERVAL);
        if subject.reconnect().is_ok() {
            return Ok(());
        }
    }
    let id = &subject.service.id;
    failure.hint = format!("the restart goes on; see `crm service status {id}` on another node");
    Err(failure)
}

fn runs(seen: &ManagedStatus, node: &NodeId) -> bool {
    seen.copies
        .get(node)
        .is_some_and(|copy| matches!(copy.server, Server::Primary | Server::Standby))
}

fn plan(
    seen: &ManagedStatus,
    primary: &NodeId,
    only_pending: bool,
    may_switch: bool,
) -> Vec<ServerRestart> {
    let nothing = SettingsReport::default();
    let of = |node: &NodeId| report(seen, node).unwrap_or(&nothing);
    let standbys = || seen.nodes.iter().filter(|node| *node != primary && runs(seen, node));
    let lowered = &of(primary).lowered;
    let restarts_later =
        |node: &&NodeId| !of(node).held.is_empty() && of(node).held.is_subset(lowered);
    let restarts_first = |node: &&NodeId| {
        !of(node).pending_restart.is_subset(&of(node).held)
            || !(only_pending || restarts_later(node))
    };
    let mut steps: Vec<ServerRestart> =
        standbys().filter(restarts_first).map(|node| Standby.on(node)).collect();
    if !only_pending || !of(primary).pending_restart.is_empty() {
        // Clients would not get the new value from a standby that overrides it.
        let pending = &of(primary).pending_restart;
        let keeps_slots = |node: &&NodeId| {
            let own = seen.copies.get(primary);
            own.is_none_or(|it| it.slots_missing_on(seen.copies.get(*node)).is_empty())
        };
        let successor = standbys()
            .filter(keeps_slots)
            .filter(|node| !of(node).overridden.keys().any(|name| pending.contains(name)))
            .find(|node| may_switch && lowered.is_empty() && can_take_over(seen, node));
        steps.push(match successor {
            Some(to) => Switchover(to.clone()).on(primary),
            None => InPlace.on(primary),
        });
    }
    steps.extend(standbys().filter(restarts_later).map(|node| StandbyAfterPrimary.on(node)));
    steps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::replication::{self, CopyReport, Ledger, SyncState};

    /// `a` is the primary, and both nodes have these changes pending.
    fn pair(raised: &[&str], lowered: &[&str]) -> ManagedStatus {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let copy = |server, held: &[&str]| {
            let (pending_restart, lowered, held) =
                (names(&[raised, lowered].concat()), names(lowered), names(held));
            let settings = Some(SettingsReport {
                pending_restart,
                lowered,
                held,
                ..SettingsReport::default()
            });
            CopyReport { server, settings, ..CopyReport::default() }
        };
        let mut ledger = Ledger::new("a".into(), "1");
        ledger.standbys.insert(
            "b".into(),
            replication::Standby { standing: SyncState::InSync, ..Default::default() },
        );
        let copies = [
            ("a".into(), copy(Server::Primary, &[])),
            ("b".into(), copy(Server::Standby, lowered)),
        ];
        ManagedStatus {
            nodes: vec!["a".into(), "b".into()],
            ledger: Some(ledger),
            copies: copies.into(),
            ..ManagedStatus::default()
        }
    }

    #[test]
    fn raised_and_lowered_limits_get_different_orders() {
        let (a, b) = (|| NodeId::new("a"), || NodeId::new("b"));
        let steps = |seen: &ManagedStatus| plan(seen, &a(), true, true);
        let rolling = [Standby.on(&b()), Switchover(b()).on(&a())];
        assert_eq!(steps(&pair(&[], &[])), []);
        assert_eq!(plan(&pair(&[], &[]), &a(), false, true), rolling);
        assert_eq!(steps(&pair(&["up"], &[])), rolling);
        assert_eq!(
            plan(&pair(&["up"], &[]), &a(), true, false),
            [Standby.on(&b()), InPlace.on(&a())]
        );
        assert_eq!(steps(&pair(&[], &["down"])), [InPlace.on(&a()), StandbyAfterPrimary.on(&b())]);
        let both = [Standby.on(&b()), InPlace.on(&a()), StandbyAfterPrimary.on(&b())];
        assert_eq!(steps(&pair(&["up"], &["down"])), both);
        let mut alone = pair(&["up"], &[]);
        alone.copies.remove(&b());
        assert_eq!(steps(&alone), [InPlace.on(&a())]);
    }

    #[test]
    fn a_primary_restarts_in_place_if_a_switchover_would_drop_a_logical_slot() {
        let (a, b, mut seen) = (NodeId::new("a"), NodeId::new("b"), pair(&["up"], &[]));
        for (node, expected) in [(&a, InPlace), (&b, Switchover(b.clone()))] {
            seen.copies.get_mut(node).unwrap().logical_slots.push("cdc".to_owned());
            assert_eq!(plan(&seen, &a, true, true).last(), Some(&expected.on(&a)));
        }
    }

    #[test]
    fn a_standby_that_overrides_a_pending_setting_does_not_become_the_primary() {
        let (a, b) = (NodeId::new("a"), NodeId::new("b"));
        for (name, expected) in [("up", InPlace), ("other", Switchover(b.clone()))] {
            let mut seen = pair(&["up"], &[]);
            let standby = seen.copies.get_mut(&b).and_then(|copy| copy.settings.as_mut()).unwrap();
            standby.overridden.insert(name.to_owned(), "postgresql.auto.conf".to_owned());
            assert_eq!(plan(&seen, &a, true, true).last(), Some(&expected.on(&a)));
        }
    }
}
