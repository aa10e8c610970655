//! `crm service`: sets up a managed service, shows it, and repairs its copies.

mod adopt;
mod agent;
mod init;
mod progress;
mod restart;
mod target;

use self::target::{Subject, agree};
use crate::args::{Consent, NodePaths, ServiceCommand};
use crate::output::{Failure, Output, say};
use crate::render::services::managed;
use crate::steps::wait::{Progress, wait};
use crm_api::Exit;
use crm_api::replication::{rollback, state};
use crm_core::data::command::ServiceStep;
use crm_core::data::replication::PRIMARY;
use crm_core::data::stale_mark::mark_reason;
use std::time::Duration;

/// A standby replays all received changes before it becomes the primary.
const PROMOTION: Duration = Duration::from_secs(600);

pub(crate) fn run(
    place: &NodePaths,
    command: ServiceCommand,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let open = |name: &str| Subject::open(place, name);
    match command {
        ServiceCommand::Init { service, consent } => init::run(open(&service)?, consent, output),
        ServiceCommand::Status { service, json: true } => output.json(&open(&service)?.status()?),
        ServiceCommand::Status { service, json: false } => {
            let mut subject = open(&service)?;
            output.text(&managed(&subject.status()?, &subject.session.background()?))
        }
        ServiceCommand::Restart(args) => restart::run(open(&args.service)?, &args, output),
        ServiceCommand::Rejoin { service, node, consent } => {
            rejoin(open(&service)?, &node, consent, output)
        }
        ServiceCommand::Adopt { service, node, yes } => {
            adopt::run(open(&service)?, &node, Consent { yes, no_wait: true }, output)
        }
        ServiceCommand::Lost { service, node, export } => {
            lost(open(&service)?, node.as_deref(), export, output)
        }
        ServiceCommand::Promote { service, node, consent } => {
            promote(open(&service)?, &node, consent, output)
        }
    }?;
    Ok(Exit::Done)
}

fn rejoin(
    mut subject: Subject,
    node: &str,
    consent: Consent,
    output: &mut Output,
) -> Result<(), Failure> {
    subject.require_copying()?;
    let (node, seen) = (subject.node(node)?, subject.managed()?);
    say(format!("{node}: {}", state(&seen, &node)));
    if let Some(copy) = seen.copies.get(&node) {
        copy.problem.iter().for_each(|problem| say(format!("{node}: {problem}")));
        say(format!("transactions that are known to be only on {node}: {}", copy.lost));
    }
    say(format!(
        "{node} keeps its old data beside the new copy, and cannot take over until it has caught up"
    ));
    agree(consent, "take a new copy?")?;
    output.line(subject.change(&node, ServiceStep::Renew)?)?;
    if consent.no_wait { Ok(()) } else { progress::until_ready(&mut subject, &[node], output) }
}

fn lost(
    mut subject: Subject,
    node: Option<&str>,
    export: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    let node = node.map_or(Ok(subject.own.clone()), |node| subject.node(node))?;
    if node != subject.own {
        let count = subject.managed()?.copies.get(&node).map(|copy| copy.lost);
        let told = count.map(|count| format!(", and has {count} of them")).unwrap_or_default();
        return Err(Failure::refused(
            format!("node {node} keeps its lost transactions on its own disk{told}"),
            format!("run this command on {node}"),
        ));
    }
    if export {
        return agent::stream(&subject, "export");
    }
    let list = agent::ask(&subject, "lost")?;
    if list.is_empty() {
        return output.line(format!("node {node} keeps no lost transactions"));
    }
    output.text(&list)?;
    say(format!(
        "`crm service lost {} --export` prints the rows of listed transactions",
        subject.service.id
    ));
    Ok(())
}

fn promote(
    mut subject: Subject,
    node: &str,
    consent: Consent,
    output: &mut Output,
) -> Result<(), Failure> {
    let (node, seen, id) = (subject.node(node)?, subject.managed()?, subject.service.id.clone());
    let ledger = seen.ledger.as_ref().filter(|ledger| ledger.primary != node);
    let restored = seen.ledger.as_ref().is_some_and(|ledger| ledger.primary == node);
    if let Some((what, _)) = rollback(&id, &seen) {
        say(what);
        say(match restored {
            _ if subject.service.runs_ocf_agent() => {
                format!("clients get the data of {node}, and the other copies have to be replaced")
            }
            true => format!(
                "clients lose every commit that {node} lacks; the standbys keep their data aside and take a new copy"
            ),
            false => format!(
                "clients get the data of {node}; the restored node keeps its data aside and takes a new copy"
            ),
        });
        agree(consent, &format!("go on with the data of {node}?"))?;
    } else if let Some(old) = ledger.map(|ledger| &ledger.primary) {
        say(format!("{node}: {}", state(&seen, &node)));
        let fate =
            if agent::supports(&subject, "lost") { "keeps them aside" } else { "may discard them" };
        say(format!(
            "clients lose every commit that {old} has and {node} lacks; if {old} returns, it {fate}"
        ));
        agree(consent, "discard those commits?")?;
    } else if let Some(mark) = subject.stale_mark(&node)? {
        say(format!("{}; clients lose every commit that {node} lacks", mark_reason(&mark)));
        agree(consent, "discard those commits?")?;
    }
    output.line(subject.change(&node, ServiceStep::Promote)?)?;
    if consent.no_wait {
        return Ok(());
    }
    wait(&mut subject.session, PROMOTION, &format!("`crm why {id}`"), |status| {
        let service = status.services.iter().find(|service| service.id == id);
        let mut stopped = status.groups.iter().filter(|group| group.stopped_by_operator);
        match service.and_then(|service| service.roles.get(&node)) {
            // The choice takes effect when the operator starts the service.
            _ if status.cluster_stopped || stopped.any(|it| it.id.as_str() == id.as_str()) => {
                Progress::Done
            }
            Some(role) if role == PRIMARY => Progress::Done,
            _ => Progress::Waiting(format!("{node} is not the primary yet")),
        }
    })
}
