//! Follow-up of `crm apply`: waits until the servers have got changed `settings` or `hba`, and prints the result.

use crate::daemon_client::Session;
use crate::output::{Failure, Output, say};
use crm_api::Exit;
use crm_api::server_settings::{notes, reports};
use crm_core::data::replication::{CopyReport, Server, SettingsReport};
use crm_core::data::status::ManagedStatus;
use crm_core::model::Cluster;
use crm_core::types::id::ServiceId;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Beyond the service's interval.
const CHECK_TIME: Duration = Duration::from_secs(20);

/// With `is_strict` it fails if a server has refused a part of the change, or has not reported.
pub(crate) fn report(
    session: &mut Session,
    (old, new): (&Cluster, &Cluster),
    is_strict: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    for service in new.managed() {
        let id = &service.id;
        if old.service(id).is_none_or(|old| old.settings == service.settings) {
            continue;
        }
        let (seen, is_current) =
            fresh_reports(session, id, Duration::from_micros(service.interval.as_micros()))?;
        notes(&seen).iter().for_each(|note| say(format!("  {note}")));
        for node in seen.nodes.iter().filter(|node| !seen.copies.get(*node).is_some_and(runs)) {
            say(format!("  {node}: gets the settings when its server starts"));
        }
        let is_in_force = |(_, report): (_, &SettingsReport)| {
            report.fault.is_none() && report.overridden.is_empty()
        };
        // An agent that could not check the settings reports nothing about them.
        let is_unknown = seen.copies.values().any(|copy| runs(copy) && copy.settings.is_none());
        if seen.ledger.is_none() {
            output.line(format!("service {id}: `crm service init {id}` applies the settings"))?;
        } else if !is_current || is_unknown || !reports(&seen).all(is_in_force) {
            let what = format!("service {id}: not every server has confirmed all the settings");
            let hint = format!(
                "see `crm service status {id}`; `crm apply --rollback` restores the previous configuration"
            );
            if is_strict {
                return Err(Failure::new(Exit::Failed, what, hint));
            }
            say(format!("warning: {what}; {hint}"));
        } else if reports(&seen).any(|(_, report)| !report.pending_restart.is_empty()) {
            output.line(format!(
                "service {id}: reloaded; `crm service restart {id} --pending` applies the rest"
            ))?;
        } else if reports(&seen).next().is_some() {
            output.line(format!("service {id}: reloaded"))?;
        }
    }
    Ok(())
}

fn runs(copy: &CopyReport) -> bool {
    matches!(copy.server, Server::Primary | Server::Standby)
}

/// Waits until each running server has been checked under the present cluster state. False if one has not, in time.
pub(crate) fn fresh_reports(
    session: &mut Session,
    id: &ServiceId,
    interval: Duration,
) -> Result<(ManagedStatus, bool), Failure> {
    let (since, deadline) = (session.status()?.stamp, Instant::now() + interval + CHECK_TIME);
    loop {
        let service = session.status()?.services.into_iter().find(|service| service.id == *id);
        let seen = service.and_then(|service| service.managed).unwrap_or_default();
        let is_current = seen.copies.values().all(|copy| !runs(copy) || copy.under >= since);
        if is_current || seen.ledger.is_none() || Instant::now() >= deadline {
            return Ok((seen, is_current));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
