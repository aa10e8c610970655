//! `crm service init`: checks both sides, names this node as the first primary, and waits for its standbys.

use super::target::{Subject, agree};
use super::{agent, progress};
use crate::args::Consent;
use crate::output::{Failure, Output, say};
use crm_core::data::command::ServiceStep;
use crm_core::data::replication::{Data, Server};
use crm_core::data::status::ManagedStatus;
use crm_core::types::id::NodeId;
use std::time::{Duration, Instant};

pub(super) fn run(
    mut subject: Subject,
    consent: Consent,
    output: &mut Output,
) -> Result<(), Failure> {
    let own = subject.node(subject.own.clone().as_str())?;
    let others: Vec<NodeId> =
        subject.service.nodes.iter().filter(|node| **node != own).cloned().collect();
    if subject.managed()?.ledger.is_none() {
        let mut faults = check_here(&subject, consent, true)?;
        faults.extend(check_others(&mut subject, &others)?);
        // An agent with a score has no inspection, so only its status shows a fault on this node.
        let copy =
            subject.managed()?.copies.remove(&own).filter(|_| subject.service.ranks_by_score);
        faults.extend(copy.and_then(|copy| copy.unfit).map(|why| format!("{own}: {why}")));
        refuse(&faults, "the cluster has not taken the server over")?;
    }
    let seen = subject.managed()?;
    let system = |node: &NodeId| seen.copies.get(node).and_then(|copy| copy.system.as_ref());
    let differs = |node: &&NodeId| system(node).zip(system(&own)).is_some_and(|(a, b)| a != b);
    let foreign: Vec<&NodeId> = others.iter().filter(differs).collect();
    for node in &foreign {
        say(format!(
            "{node} has a different database in its data directory; it will be kept beside the new copy"
        ));
        agree(consent, "set it aside?")?;
    }
    if seen.ledger.is_none() {
        for node in others.iter().filter(|node| has_own_data(&seen, node, &own)) {
            let id = &subject.service.id;
            let here =
                if is_empty(&seen, &own) { format!(", and {own} has none") } else { String::new() };
            say(format!("{node} has data{here}; they will be set aside for a copy from {own}"));
            say(format!("to serve them instead, run `crm service init {id}` on {node}"));
            agree(consent, &format!("replace the data on {node}?"))?;
        }
    }
    output.line(subject.change(&own, ServiceStep::Init)?)?;
    for node in foreign {
        output.line(subject.change(node, ServiceStep::Renew)?)?;
    }
    if consent.no_wait {
        return Ok(());
    }
    progress::until_ready(&mut subject, &others, output)?;
    // The login can only be tested now that the other nodes run servers.
    let faults = check_here(&subject, consent, false)?;
    refuse(&faults, "the service runs, but this node could not become a standby")
}

/// Whether an agent whose copies all have one `system` reports data that may not come from `own`.
/// A replica that runs is taken for a copy, unless `own` is empty.
fn has_own_data(seen: &ManagedStatus, node: &NodeId, own: &NodeId) -> bool {
    seen.copies.get(node).is_some_and(|copy| {
        copy.data_position > Some(0) && (copy.server == Server::Stopped || is_empty(seen, own))
    })
}

fn is_empty(seen: &ManagedStatus, node: &NodeId) -> bool {
    seen.copies.get(node).is_some_and(|copy| copy.data_position == Some(0))
}

/// Offers the settings that the agent proposes. Returns what the operator has to fix.
fn check_here(subject: &Subject, consent: Consent, first: bool) -> Result<Vec<String>, Failure> {
    if !agent::supports(subject, "inspect") {
        return Ok(Vec::new());
    }
    let of = |found: &str, kind: &str| -> Vec<String> {
        found.lines().filter_map(|line| line.strip_prefix(kind)).map(str::to_owned).collect()
    };
    let mut found = agent::ask(subject, "inspect")?;
    let settings = of(&found, "set: ");
    if first && !settings.is_empty() {
        say("the server needs these settings; a new standby gets them with its copy:");
        settings.iter().for_each(|setting| say(format!("  {setting}")));
        agree(consent, "change these settings now?")?;
        agent::ask(subject, "adjust")?;
        say("they are set");
        found = agent::ask(subject, "inspect")?;
    }
    of(&found, "note: ").iter().filter(|_| first).for_each(|note| say(format!("note: {note}")));
    Ok(of(&found, "fix: ").iter().map(|fault| format!("{}: {fault}", subject.own)).collect())
}

/// A report may be older than what the operator has just fixed, so a fault counts only if the next status check still finds it.
fn check_others(subject: &mut Subject, others: &[NodeId]) -> Result<Vec<String>, Failure> {
    let interval = Duration::from_micros(subject.service.interval.as_micros());
    let deadline = Instant::now() + interval + STATUS_CHECK_TIME;
    loop {
        let seen = subject.managed()?;
        let fault = |node| Some(format!("{node}: {}", fault_of(&seen, node)?));
        let faults: Vec<String> = others.iter().filter_map(fault).collect();
        let known = seen.copies.get(&subject.own).is_some_and(|copy| copy.data == Data::Primary);
        if (known && faults.is_empty()) || Instant::now() >= deadline {
            return Ok(faults);
        }
        std::thread::sleep(progress::POLL_INTERVAL);
    }
}

fn fault_of<'a>(seen: &'a ManagedStatus, node: &NodeId) -> Option<&'a str> {
    match seen.copies.get(node) {
        None => Some("the node has not reported; start crmd there"),
        Some(copy) if copy.server == Server::Primary => {
            Some("a writable server runs there; stop it")
        }
        Some(copy) => copy.unfit.as_deref().or(copy.problem.as_deref()),
    }
}

fn refuse(faults: &[String], reason: &str) -> Result<(), Failure> {
    faults.iter().for_each(say);
    match faults {
        [] => Ok(()),
        _ => Err(Failure::refused(reason, "fix what is listed above, then run this command again")),
    }
}

/// Time allowed for one status check on a node.
const STATUS_CHECK_TIME: Duration = Duration::from_secs(3);
