//! R30 for services that rank by score: a primary that starts again opens only if no standby has
//! newer data, because the standbys would otherwise copy its loss.
//!
//! Such a server may lose its last writes in any crash, and reports its data position only while it
//! runs. So the copies are compared with each other, and the position in the ledger stands in only
//! for a standby that cannot answer.

use super::{CopyReports, Situations};
use crate::data::record::{GrantState, Record};
use crate::data::replication::{
    CopyReport, Data, Ledger, LogPoint, Position, Rollback, SOME_DATA, Server, Term,
};
use crate::data::status::event::EventData;
use crate::model::{Service, SyncMode};
use crate::placement::NodeSituation;
use crate::planning::failures::forget_failures;
use crate::types::id::NodeId;

/// Takes in the data position of the primary. Returns an event if it went back in time.
pub(super) fn check_data_positions(
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
    nodes: &Situations,
) -> Option<EventData> {
    let ledger = next.ledgers.get_mut(&service.id).filter(|ledger| ledger.has_opened())?;
    ledger.data_positions.retain(|node, _| service.nodes.contains(node));
    let is_stopped = next.intents.stops(&service.group_id());
    if is_stopped && ledger.vacancy().is_some() && !ledger.data_positions.is_empty() {
        ledger.allow_for_restore();
    }
    if let Term::RolledBack(rollback) = ledger.term() {
        resolve_rollback(next, service, copies, rollback.found.position.0);
        return None;
    }

    let primary = copies.get(&ledger.primary).copied().flatten();
    ledger.expire_verification(primary);

    let primary = primary?;
    if !is_stopped && shows_replaced_data(ledger, primary) {
        let (expected, _) = newest_standby(ledger, copies).filter(|(it, _)| *it > SOME_DATA)?;
        ledger.allow_for_restore();
        return Some(note_rollback(ledger, service, SOME_DATA, expected));
    }

    let grant = next.grants.get(&service.group_id())?;
    if grant.state != GrantState::Held || primary.under < grant.since {
        return None;
    }
    let found = primary.data_position?;
    if primary.server == Server::Primary {
        remember(ledger, service, found);
    }
    if primary.server != Server::Standby || ledger.is_verified(found) {
        return None;
    }

    let will_answer = |node: &NodeId| match copies.get(node) {
        Some(copy) => !next.intents.empties(node) && copy.is_none_or(is_about_to_run),
        None => matches!(nodes.get(node), Some(NodeSituation::Joining | NodeSituation::Awaited)),
    };
    // A standby that takes a new copy needs an open primary, so it cannot answer first.
    let mut keeping_data =
        ledger.data_positions.keys().filter(|it| !ledger.renew.contains_key(*it));
    if keeping_data.any(will_answer) {
        return None;
    }

    let (expected, _) = newest_standby(ledger, copies)?;
    if found >= expected {
        ledger.verify(found);
        return None;
    }
    Some(note_rollback(ledger, service, found, expected))
}

/// R29: returns an event if the chosen standby has lost data before its promotion.
pub(super) fn check_chosen_position(
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
) -> Option<EventData> {
    let ledger = next.ledgers.get_mut(&service.id).filter(|ledger| ledger.rollback().is_none())?;
    let expected = ledger.chosen_position()?;
    let grant = next.grants.get(&service.group_id())?;
    let chosen = copies.get(&ledger.primary).copied().flatten()?;
    let is_current = chosen.server == Server::Standby && chosen.under >= grant.since;
    let found = chosen.data_position.filter(|found| is_current && *found < expected)?;
    Some(note_rollback(ledger, service, found, expected))
}

fn note_rollback(ledger: &mut Ledger, service: &Service, found: u64, expected: u64) -> EventData {
    let point = |at| LogPoint { position: Position(at), ..LogPoint::default() };
    ledger.roll_back(Rollback { found: point(found), expected: point(expected), diverged: false });
    EventData::PrimaryRolledBack {
        node: ledger.primary.clone(),
        service: service.id.clone(),
        found: found.to_string(),
        expected: expected.to_string(),
    }
}

/// Notes the position of a primary that serves for each standby that counts.
fn remember(ledger: &mut Ledger, service: &Service, position: u64) {
    // The primary may have opened with less, because no copy had more.
    ledger.data_positions.values_mut().for_each(|known| *known = position.min(*known));
    for node in service.nodes.iter().filter(|node| **node != ledger.primary) {
        ledger.data_positions.entry(node.clone()).or_insert(position.min(SOME_DATA));
    }
    for node in ledger.standbys.keys() {
        ledger.data_positions.insert(node.clone(), position);
    }
    ledger.forget_final_position();
}

/// A stopped primary reports a position only if its files are not those that it has served.
fn shows_replaced_data(ledger: &Ledger, primary: &CopyReport) -> bool {
    primary.server == Server::Stopped
        && primary.data_position == Some(SOME_DATA)
        && !ledger.is_outdated(primary)
}

fn is_about_to_run(copy: &CopyReport) -> bool {
    copy.data_position.is_none()
        && !matches!(copy.data, Data::Empty | Data::Rewinding)
        && copy.problem.is_none()
        && matches!(copy.server, Server::Stopped | Server::Starting)
}

/// The standby with the newest data.
fn newest_standby(ledger: &Ledger, copies: &CopyReports<'_>) -> Option<(u64, NodeId)> {
    let position = |(node, known): (&NodeId, &u64)| {
        let reported = copies.get(node).and_then(|copy| (*copy)?.data_position);
        (reported.unwrap_or(*known), node.clone())
    };
    ledger.data_positions.iter().map(position).max()
}

/// Ends a rollback to the data position `found`, unless an operator has to choose.
fn resolve_rollback(
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
    found: u64,
) -> Option<()> {
    let group = service.group_id();
    let ledger = next.ledgers.get(&service.id)?;
    let vacancy = ledger.vacancy()?;
    let (newest, node) = newest_standby(ledger, copies)?;

    // No crash explains these older data, so an operator may have restored them.
    let may_be_deliberate = found > 0 && vacancy.final_position.is_some();

    // The data of a stopped service may be replaced. Its next start compares them again.
    let chosen = if newest <= found || next.intents.stops(&group) {
        ledger.primary.clone()
    } else if can_take_over(next, service, copies, &node) && !may_be_deliberate {
        node
    } else {
        return None;
    };

    let ledger = next.ledgers.get_mut(&service.id)?;
    ledger.end_rollback();
    if chosen != ledger.primary {
        ledger.choose(&chosen, newest, service, next.stamp);
    }
    forget_failures(next, &group, &chosen);
    Some(())
}

/// With `sync: off`: a standby that has restarted too takes over from a primary that has crashed
/// and cannot start. Nothing shows that it has the last writes, which any failover may lose.
pub(super) fn replace_broken_primary(
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
) -> Option<()> {
    let ledger = next.ledgers.get(&service.id).filter(|it| it.has_opened())?;
    let Term::Vacant(vacancy) = ledger.term() else { return None };
    let primary = copies.get(&ledger.primary).copied().flatten()?;
    let is_broken = primary.server == Server::Stopped
        && ledger.is_final(primary)
        && (primary.unfit.is_some() || ledger.defect(primary).is_some());
    let has_crashed = service.sync == SyncMode::Off && vacancy.final_position.is_none();

    let (newest, node) = newest_standby(ledger, copies)?;
    let standby = copies.get(&node).copied().flatten()?;
    // A standby that has restarted is unfit without a fault. Any other needs no exception.
    let is_intact = standby.unfit.is_some()
        && standby.problem.is_none()
        && ledger.data_positions.get(&node).is_some_and(|known| newest >= *known);
    let is_wanted = !next.intents.stops(&service.group_id());
    if !(is_broken && has_crashed && is_intact && is_wanted) {
        return None;
    }

    can_take_over(next, service, copies, &node).then_some(())?;
    let ledger = next.ledgers.get_mut(&service.id)?;
    ledger.choose(&node, newest, service, next.stamp);
    forget_failures(next, &service.group_id(), &node);
    Some(())
}

/// Whether this standby counted until the primary's end, and has reported its data since.
fn can_take_over(
    next: &Record,
    service: &Service,
    copies: &CopyReports<'_>,
    node: &NodeId,
) -> bool {
    let Some(ledger) = next.ledgers.get(&service.id) else { return false };
    let has_answered = copies.get(node).copied().flatten().is_some_and(|copy| {
        let is_current = !ledger.is_outdated(copy) || copy.server == Server::Starting;
        copy.data_position.is_some() && is_current
    });
    has_answered
        && ledger.standing(node).is_some()
        && !service.policy.never_promote.contains(node)
        && !next.intents.empties(node)
        && !next.needs_full_resync(&service.group_id(), node)
}
