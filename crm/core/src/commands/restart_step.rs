//! One step of `crm service restart`: the command that begins it, and when it is done.

use crate::data::command::{Command, ServiceStep};
use crate::data::record::GrantState;
use crate::data::replication::{Ledger, RestartMethod, RestartRun, Server, ServerRestart};
use crate::data::status::ManagedStatus;
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::under_way::Progress;

/// Why the run does not go on now.
pub(super) enum Halt {
    Waits(String),
    Failed(String),
}

/// What the run does next.
pub(super) enum Next {
    Order(Command),
    NextStep,
}

#[derive(Clone, Copy)]
pub(super) struct Step<'a> {
    pub(super) group: &'a GroupId,
    pub(super) restart: &'a ServerRestart,
    pub(super) ledger: &'a Ledger,
    pub(super) servers: &'a ManagedStatus,
    pub(super) progress: Progress<'a>,
}

impl Step<'_> {
    pub(super) fn judge(self, run: &RestartRun) -> Result<Next, Halt> {
        let (node, intents) = (&self.restart.node, &self.progress.record.intents);
        if intents.stops(self.group) || intents.in_maintenance(self.group) {
            let reason = "an operator has stopped the service, or begun a maintenance";
            return Err(Halt::Failed(reason.to_owned()));
        }
        if intents.empties(node) || !self.servers.nodes.contains(node) {
            return Err(Halt::Failed(format!("{node} was taken out of service")));
        }
        let Some(ordered) = run.ordered else { return self.command().map(Next::Order) };

        let report = self.progress.report(node).filter(|report| report.applied >= ordered);
        await_that(report.is_some(), format!("{node} does not report"))?;
        match &self.restart.method {
            RestartMethod::Standby | RestartMethod::StandbyAfterPrimary => {
                let has_stopped = !self.ledger.restart.contains_key(node);
                await_that(has_stopped, format!("the standby on {node} has not stopped yet"))?;
                self.check_validation()?;
                self.await_standby(node)?;
            }
            RestartMethod::Switchover(to) => {
                self.await_switchover(to)?;
                self.await_standby(node)?;
            }
            RestartMethod::InPlace => {
                self.await_primary(ordered)?;
                run.streaming.iter().try_for_each(|standby| self.await_standby(standby))?;
            }
        }
        self.check_settings().map(|()| Next::NextStep)
    }

    fn command(self) -> Result<Command, Halt> {
        let (group, node) = (self.group.clone(), self.restart.node.clone());
        match &self.restart.method {
            RestartMethod::Standby => {}
            RestartMethod::StandbyAfterPrimary => {
                let copy = self.servers.copies.get(&node);
                let settings = copy.and_then(|copy| copy.settings.as_ref());
                let has_seen = settings.is_some_and(|settings| settings.held.is_empty());
                await_that(has_seen, format!("{node} has not seen the primary's new limits yet"))?;
            }
            RestartMethod::Switchover(to) => {
                self.check_primary()?;
                let Progress { view, local, .. } = self.progress;
                local.move_loss(view, &group, to).map_or(Ok(()), |loss| Err(Halt::Waits(loss)))?;
                return Ok(Command::Migrate { group, to: Some(to.clone()) });
            }
            RestartMethod::InPlace => {
                self.check_primary()?;
                return Ok(Command::Restart { group });
            }
        }
        Ok(Command::Service { group, node, step: ServiceStep::Restart })
    }

    fn check_primary(self) -> Result<(), Halt> {
        let node = &self.restart.node;
        if self.ledger.primary != *node {
            return Err(Halt::Failed(format!("{node} is no longer the primary")));
        }
        Ok(())
    }

    fn check_validation(self) -> Result<(), Halt> {
        let node = &self.restart.node;
        match self.servers.refused_restarts.get(node) {
            Some(why) => Err(Halt::Failed(format!("{node} keeps running: {why}"))),
            None => Ok(()),
        }
    }

    fn await_standby(self, node: &NodeId) -> Result<(), Halt> {
        if self.ledger.primary == *node {
            return Err(Halt::Failed(format!("{node} has become the primary")));
        }
        await_that(self.servers.streams(node), format!("{node} does not stream yet"))?;
        await_that(self.servers.is_ready(node), format!("{node} has not caught up yet"))
    }

    fn await_switchover(self, to: &NodeId) -> Result<(), Halt> {
        let (record, group) = (self.progress.record, self.group);
        let grant = record.grants.get(group).filter(|grant| grant.state == GrantState::Held);
        let owner = grant.map(|grant| &grant.owner).filter(|_| self.progress.runs(group));
        match owner {
            Some(owner) if owner == to => Ok(()),
            // The pin ends when the move has failed.
            Some(owner) if record.intents.pins.get(group) != Some(to) => Err(Halt::Failed(
                format!("the primary runs on {owner} instead of {to}; see `crm why {group}`"),
            )),
            _ => Err(Halt::Waits(format!("{to} is not the primary yet"))),
        }
    }

    fn await_primary(self, ordered: Stamp) -> Result<(), Halt> {
        self.check_primary()?;
        let node = &self.restart.node;
        let state = self.progress.report(node).and_then(|report| report.groups.get(self.group));
        let asked = self.progress.record.intents.restarts.get(self.group).copied();
        let has_stopped = state.map(|state| state.restarts_done) >= asked;
        await_that(has_stopped, format!("the primary on {node} has not stopped yet"))?;
        self.check_validation()?;

        let is_checked = self.servers.copies.get(node).is_some_and(|copy| {
            copy.server == Server::Primary && copy.under >= ordered && copy.rank().is_some()
        });
        let serves = is_checked && self.progress.runs(self.group);
        await_that(serves, format!("the new server on {node} has not been checked yet"))
    }

    /// Fails if the restart has not applied the settings.
    fn check_settings(self) -> Result<(), Halt> {
        let node = &self.restart.node;
        let copy = self.servers.copies.get(node);
        let Some(settings) = copy.and_then(|copy| copy.settings.as_ref()) else {
            return Err(Halt::Waits(format!("the settings on {node} have not been checked yet")));
        };

        let left = settings.pending_restart.difference(&settings.held);
        let names = Vec::from_iter(left.map(String::as_str)).join(", ");
        if names.is_empty() {
            return Ok(());
        }
        let why = settings.fault.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        Err(Halt::Failed(format!("the restart on {node} has not applied {names}{why}")))
    }
}

fn await_that(is_so: bool, otherwise: String) -> Result<(), Halt> {
    if is_so { Ok(()) } else { Err(Halt::Waits(otherwise)) }
}
