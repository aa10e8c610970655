//! `crm service restart`: restarts the servers one at a time, in an order that works for the pending settings.
//!
//! A standby's limits, such as `max_connections`, may never be below its primary's. So the order is:
//!
//! 1. The standbys, which get raised limits and keep lowered ones. If one fails with the settings, the primary is left alone.
//! 2. The primary, by a switchover. With a lowered limit it restarts in place, because no standby could have that value yet.
//! 3. The standbys again, if they have kept lowered limits.

use super::progress;
use super::target::{Subject, agree};
use crate::args::{Consent, Restart, Waiting};
use crate::output::{Failure, Output, say};
use crate::steps::wait::{Progress, wait};
use crate::steps::{apply_settings, group_change};
use crm_api::Exit;
use crm_api::replication::{can_take_over, state};
use crm_api::server_settings::{notes, report};
use crm_core::data::command::ServiceStep;
use crm_core::data::replication::{Server, SettingsReport};
use crm_core::data::status::ManagedStatus;
use crm_core::model::Failback;
use crm_core::types::id::NodeId;
use std::time::Duration;

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Standby(NodeId),
    /// A standby that has to see the primary's lowered limits first.
    StandbyAfterPrimary(NodeId),
    Switchover {
        from: NodeId,
        to: NodeId,
    },
    InPlace(NodeId),
}

impl std::fmt::Display for Step {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Step::Standby(node) => write!(out, "restart the standby on {node}"),
            Step::StandbyAfterPrimary(node) => {
                write!(out, "restart the standby on {node} with the lowered limits")
            }
            Step::Switchover { from, to } => {
                write!(out, "switch over to {to}; {from} restarts as a standby")
            }
            Step::InPlace(node) => {
                write!(out, "restart the primary on {node}, without a switchover")
            }
        }
    }
}

pub(super) fn run(
    mut subject: Subject,
    args: &Restart,
    output: &mut Output,
) -> Result<(), Failure> {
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
    let mut restart = Restarter { subject, timeout: args.timeout, output };
    steps.iter().try_for_each(|step| restart.carry_out(step))?;
    restart.output.line(format!("service {id} was restarted"))
}

fn runs(seen: &ManagedStatus, node: &NodeId) -> bool {
    seen.copies
        .get(node)
        .is_some_and(|copy| matches!(copy.server, Server::Primary | Server::Standby))
}

fn plan(seen: &ManagedStatus, primary: &NodeId, only_pending: bool, may_switch: bool) -> Vec<Step> {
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
    let mut steps: Vec<Step> =
        standbys().filter(restarts_first).cloned().map(Step::Standby).collect();
    if !only_pending || !of(primary).pending_restart.is_empty() {
        let successor =
            standbys().find(|node| may_switch && lowered.is_empty() && can_take_over(seen, node));
        steps.push(match successor {
            Some(to) => Step::Switchover { from: primary.clone(), to: to.clone() },
            None => Step::InPlace(primary.clone()),
        });
    }
    steps.extend(standbys().filter(restarts_later).cloned().map(Step::StandbyAfterPrimary));
    steps
}

struct Restarter<'a> {
    subject: Subject,
    timeout: Duration,
    output: &'a mut Output,
}

impl Restarter<'_> {
    fn carry_out(&mut self, step: &Step) -> Result<(), Failure> {
        let group = self.subject.service.group_id();
        let waiting = Waiting { no_wait: false, timeout: self.timeout, yes: true };
        let seen = self.subject.managed()?;
        let streaming: Vec<NodeId> = seen
            .copies
            .iter()
            .filter(|(_, copy)| copy.streams)
            .map(|(node, _)| node.clone())
            .collect();
        let primary = seen.ledger.map(|ledger| ledger.primary);
        match step {
            Step::Standby(node) => self.restart_standby(node),
            Step::StandbyAfterPrimary(node) => {
                self.until(&format!("{node} has not seen the primary's new limits yet"), |seen| {
                    report(seen, node).is_some_and(|report| report.held.is_empty())
                })?;
                self.restart_standby(node)
            }
            Step::Switchover { from: node, .. } | Step::InPlace(node)
                if primary.as_ref() != Some(node) =>
            {
                Err(Failure::new(
                    Exit::Failed,
                    format!("{node} is no longer the primary"),
                    self.hint(),
                ))
            }
            Step::Switchover { from, to } => {
                group_change::migrate(
                    &mut self.subject.session,
                    &group,
                    Some(to.clone()),
                    waiting,
                    self.output,
                )?;
                self.until_streams(from)?;
                self.confirm_settings(from)
            }
            Step::InPlace(node) => {
                group_change::restart(&mut self.subject.session, &group, waiting, self.output)?;
                self.until(
                    &format!("the new server on {node} has not been checked yet"),
                    |seen| {
                        seen.copies.get(node).is_some_and(|copy| {
                            copy.server == Server::Primary
                                && (copy.position.is_some() || copy.score.is_some())
                        })
                    },
                )?;
                streaming.iter().try_for_each(|standby| self.until_streams(standby))?;
                self.confirm_settings(node)
            }
        }
    }

    fn restart_standby(&mut self, node: &NodeId) -> Result<(), Failure> {
        say(self.subject.change(node, ServiceStep::Restart)?);
        self.until(&format!("the standby on {node} has not stopped yet"), |seen| {
            seen.ledger.as_ref().is_some_and(|ledger| !ledger.restart.contains_key(node))
        })?;
        let status = self.subject.session.status()?;
        let service = status.services.iter().find(|it| it.id == self.subject.service.id);
        if let Some(why) = service.and_then(|it| it.managed.as_ref()?.refused_restarts.get(node)) {
            let hint = self.hint();
            return Err(Failure::failed(format!("{node} keeps running: {why}; {hint}")));
        }
        self.until_streams(node)?;
        self.confirm_settings(node)
    }

    fn until_streams(&mut self, node: &NodeId) -> Result<(), Failure> {
        self.until(&format!("{node} does not stream yet"), |seen| {
            seen.copies.get(node).is_some_and(|copy| copy.streams)
        })?;
        progress::until_ready(&mut self.subject, std::slice::from_ref(node), self.output)
    }

    /// Fails if the restart has not applied the settings on this node.
    fn confirm_settings(&mut self, node: &NodeId) -> Result<(), Failure> {
        let unchecked = format!("the settings on {node} have not been checked yet");
        self.until(&unchecked, |seen| report(seen, node).is_some())?;
        let seen = self.subject.managed()?;
        let Some(report) = report(&seen, node) else {
            return Err(Failure::new(Exit::Failed, unchecked, self.hint()));
        };
        let left: Vec<&str> =
            report.pending_restart.difference(&report.held).map(String::as_str).collect();
        if left.is_empty() {
            return Ok(());
        }
        let why = report.fault.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        let reason = format!("the restart on {node} has not applied {}{why}", left.join(", "));
        Err(Failure::new(Exit::Failed, reason, self.hint()))
    }

    fn until(
        &mut self,
        missing: &str,
        is_done: impl Fn(&ManagedStatus) -> bool,
    ) -> Result<(), Failure> {
        let (id, hint) = (self.subject.service.id.clone(), self.hint());
        wait(&mut self.subject.session, self.timeout, &hint, |status| {
            let service = status.services.iter().find(|service| service.id == id);
            let seen = service.and_then(|service| service.managed.as_ref());
            let copies = seen.into_iter().flat_map(|seen| &seen.copies);
            let faults = copies
                .filter_map(|(node, copy)| Some(format!("; {node}: {}", copy.problem.as_ref()?)));
            match seen.is_some_and(&is_done) {
                true => Progress::Done,
                false => Progress::Waiting(missing.to_owned() + &faults.collect::<String>()),
            }
        })
    }

    fn hint(&self) -> String {
        let id = &self.subject.service.id;
        format!(
            "no further server was restarted; see `crm service status {id}`, and go on with `crm service restart {id} --pending`"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::replication::{CopyReport, Ledger, Standby, SyncState};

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
        ledger
            .standbys
            .insert("b".into(), Standby { standing: SyncState::InSync, ..Standby::default() });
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
        let rolling = [Step::Standby(b()), Step::Switchover { from: a(), to: b() }];
        assert_eq!(steps(&pair(&[], &[])), []);
        assert_eq!(plan(&pair(&[], &[]), &a(), false, true), rolling);
        assert_eq!(steps(&pair(&["up"], &[])), rolling);
        assert_eq!(
            plan(&pair(&["up"], &[]), &a(), true, false),
            [Step::Standby(b()), Step::InPlace(a())]
        );
        assert_eq!(
            steps(&pair(&[], &["down"])),
            [Step::InPlace(a()), Step::StandbyAfterPrimary(b())]
        );
        let both = [Step::Standby(b()), Step::InPlace(a()), Step::StandbyAfterPrimary(b())];
        assert_eq!(steps(&pair(&["up"], &["down"])), both);
        let mut alone = pair(&["up"], &[]);
        alone.copies.remove(&b());
        assert_eq!(steps(&alone), [Step::InPlace(a())]);
    }
}
