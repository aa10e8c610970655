//! Takes a serving primary's report into its ledger: the promotion, and the standbys that count.

use super::{CopyReports, Replicas, Situations};
use crate::data::record::{GrantState, Record};
use crate::data::replication::{CopyReport, Ledger, Progress, Server, Stream, SyncState, Term};
use crate::data::status::event::EventData;
use crate::model::{Service, SyncMode};
use crate::placement::NodeSituation;
use crate::planning::failures::forget_failures;
use crate::replication::sync_standby::{Evidence, is_far_behind, self_reported, settle};
use crate::rules::Rule;
use crate::types::id::{NodeId, Stamp};

/// Takes in the report of a primary that holds its grant; `None` if there is none.
pub(super) fn note_primary_report(
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
    nodes: &Situations,
    lagging: &Replicas,
) -> Option<Vec<EventData>> {
    let group = service.group_id();
    let grant = next.grants.get(&group).filter(|grant| grant.state == GrantState::Held)?;
    let ledger = next.ledgers.get_mut(&service.id).filter(|ledger| ledger.rollback().is_none())?;
    let copy_of = |node: &NodeId| copies.get(node).copied().flatten();
    let primary = copy_of(&ledger.primary)
        .filter(|copy| copy.server == Server::Primary && copy.under >= grant.since)?;

    let mut events = Vec::new();
    if ledger.term() == Term::Opening {
        events.push(note_promotion(ledger, service, copies, primary, next.stamp)?);
    }
    if ledger.progress.is_none() {
        ledger.progress = primary.log().map(|written| Progress::new(next.stamp, written));
    }

    let runs = |copy: &CopyReport| matches!(copy.server, Server::Standby | Server::Unknown);
    let names_standbys = Rule::StandbyIsIdentified.holds();
    if names_standbys {
        for node in &service.nodes {
            // A standby that runs under its node's name is not restarted just for a new one.
            if !copy_of(node).is_none_or(runs) {
                ledger.names.entry(node.clone()).or_insert(next.stamp);
            }
        }
    }

    ledger.names.retain(|node, _| service.nodes.contains(node));
    ledger.standbys.retain(|node, _| service.nodes.contains(node));
    ledger.restart.retain(|node, asked| {
        let done = copy_of(node).is_some_and(|copy| copy.restarted == Some(*asked));
        service.nodes.contains(node) && *node != ledger.primary && !done
    });
    ledger.renew.retain(|node, asked| {
        let done = copy_of(node)
            .is_some_and(|copy| !copy.can_be_renewed() || copy.renewed == Some(asked.to_string()));
        service.nodes.contains(node) && !done
    });

    let is_absent =
        |node: &NodeId| matches!(nodes.get(node), Some(NodeSituation::Lost | NodeSituation::Gone));
    let is_away = |ledger: &Ledger, node: &NodeId| {
        is_absent(node) || ledger.renew.contains_key(node) || !copy_of(node).is_none_or(runs)
    };
    let is_asynchronous = |node: &NodeId| service.policy.asynchronous.contains(node);
    let mut streams = primary.standbys.clone();
    if primary.standbys_report_themselves() {
        for node in service.nodes.iter().filter(|node| **node != ledger.primary) {
            let copy = copy_of(node);
            let has_fallen_back = copy.is_some_and(|copy| ledger.has_fallen_back(node, copy));
            let is_catching_up = ledger.standing(node).is_none()
                && copy.is_some_and(|copy| is_far_behind(copy, primary, service));
            let lags = is_catching_up || lagging.contains(&(service.id.clone(), node.clone()));
            let is_unready = is_away(ledger, node) || has_fallen_back || lags;
            streams.insert(
                node.clone(),
                self_reported(copy, primary.standbys.get(node), is_unready, service),
            );
        }
    }

    // R14: a primary that shuts down without a successor is about to stop. Its last commits would
    // gain little by not waiting, and a standby that stays in sync can return alone.
    let is_ending = next.intents.leaving.contains(&ledger.primary)
        && service.nodes.iter().all(|node| is_absent(node) || next.intents.empties(node));

    let mut recovered = Vec::new();
    for (node, stream) in streams.iter().filter(|(node, _)| service.nodes.contains(node)) {
        let replaced = ledger.standbys.keys().any(|other| {
            let streams = primary.standbys.get(other).is_some_and(|stream| stream.streams);
            other != node && streams && !is_asynchronous(other) && !is_away(ledger, other)
        });
        let (copy, away) = (copy_of(node), is_away(ledger, node));
        let is_disconnected = copy.is_none_or(|copy| !copy.streams)
            && ledger.interrupted.get(node).is_some_and(|since| primary.under >= *since);
        let stream = Stream { missing: stream.missing || is_disconnected, ..*stream };
        let evidence = Evidence { stream, copy, away, replaced };
        let is_current = ledger.names.get(node).is_none_or(|since| primary.under >= *since);
        if names_standbys && is_current && evidence.has_impostor() {
            ledger.names.insert(node.clone(), next.stamp);
        }

        let is_kept = is_ending && ledger.standing(node) == Some(SyncState::InSync);
        let sync = match service.sync {
            SyncMode::On if is_kept => SyncMode::Required,
            configured => configured,
        };
        let known = ledger.standbys.remove(node);
        let settled = settle(sync, known, evidence, next.stamp).filter(|_| !is_asynchronous(node));
        if let Some(standby) = settled {
            ledger.standbys.insert(node.clone(), standby);
        }

        // These events tell whether a standby can take over.
        let counts = |state| matches!(state, SyncState::InSync | SyncState::Near);
        let counted_before = known.is_some_and(|standby| counts(standby.standing));
        let counts_now = settled.is_some_and(|standby| counts(standby.standing));
        if counts_now != counted_before && !service.policy.never_promote.contains(node) {
            events.push(change_of_sync(service, node, counts_now));
        }
        if counts_now && !counted_before {
            recovered.push(node);
        }
    }

    ledger.require_a_standby(service, next.stamp);
    ledger.update_quorum(service.policy.wait_for, &primary.standbys, next.stamp);
    recovered.into_iter().for_each(|node| forget_failures(next, &group, node));
    Some(events)
}

/// Opens the ledger for a new primary. `None` while its report lacks the timeline or the system.
fn note_promotion(
    ledger: &mut Ledger,
    service: &Service,
    copies: &CopyReports<'_>,
    primary: &CopyReport,
    stamp: Stamp,
) -> Option<EventData> {
    let timeline = primary.timeline_after(ledger.promotions.last())?;
    if ledger.system.is_empty() {
        ledger.system = primary.system.clone()?;
    }

    if ledger.is_timeline_taken(timeline) {
        // A standby cannot tell the two timelines apart, and would mix their WAL.
        for node in &service.nodes {
            let own_timeline = copies.get(node).copied().flatten().and_then(|copy| copy.timeline);
            let is_on_earlier_timeline = own_timeline.is_some_and(|own| own < timeline);
            if !is_on_earlier_timeline && *node != ledger.primary {
                ledger.renew.entry(node.clone()).or_insert(stamp);
                ledger.names.entry(node.clone()).and_modify(|since| *since = stamp);
            }
        }
    }

    ledger.open(timeline, primary.fork);
    let (node, position) = (ledger.primary.clone(), primary.fork.map(|fork| fork.to_string()));
    Some(EventData::Promoted { node, service: service.id.clone(), timeline, position })
}

fn change_of_sync(service: &Service, node: &NodeId, counts: bool) -> EventData {
    let (node, synchronous) = (node.clone(), service.sync != SyncMode::Off);
    let service = service.id.clone();
    match counts {
        true => EventData::StandbyInSync { node, service, synchronous },
        false => EventData::StandbyOutOfSync { node, service, synchronous },
    }
}
