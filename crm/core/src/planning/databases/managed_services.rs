//! Managed services in the next record: which node may be the primary, and which standby is in
//! sync.

use super::data_positions::{check_chosen_position, check_data_positions, replace_broken_primary};
use super::primary_report::note_primary_report;
use super::{CopyReports, Replicas, Situations};
use crate::consensus::View;
use crate::data::record::{GrantState, Record};
use crate::data::replication::{CopyReport, Data, Ledger, Progress, Server, Term};
use crate::data::status::event::{Event, EventData};
use crate::model::{Cluster, Service};
use crate::outbox::Outbox;
use crate::placement::NodeSituation;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::replication::primary_candidates::{Candidates, Election};
use crate::replication::sync_standby::note_interruptions;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crm_collections::SortedMap;

/// Brings the ledgers up to date, and returns for the group of each service which nodes may get it.
pub(crate) fn elect_primaries(
    scene: Scene<'_>,
    next: &mut Record,
    nodes: &Situations,
    to_reboot: &SortedMap<NodeId, String>,
    lagging: &Replicas,
    out: &mut Outbox<Effect>,
) -> SortedMap<GroupId, Election> {
    let view = scene.view;
    let nodes = &without_diverged_nodes(view, nodes);
    forget_dropped_ledgers(scene, next);
    drop_refused_restarts(scene, next);
    if !Rule::PromotionAwaitsProof.holds() {
        let lost = |owner: &NodeId| nodes.get(owner) == Some(&NodeSituation::Lost);
        next.grants
            .retain(|id, grant| scene.cluster.managed_by(id).is_none() || !lost(&grant.owner));
    }

    for (id, known) in scene.local.progress() {
        let recorded = next.ledgers.get_mut(&id).and_then(|ledger| ledger.progress.as_mut());
        if let Some(recorded) = recorded {
            recorded.merge(&known);
        }
    }
    note_grants(next, scene.cluster);

    let (mut elections, mut events) = (SortedMap::new(), Vec::new());
    for service in scene.cluster.managed() {
        let reports = scene.reports();
        let online = |node: &&NodeId| nodes.get(*node) == Some(&NodeSituation::Online);
        let copy = |node| reports.get(node).and_then(|report| report.copies.get(&service.id));
        let copies: CopyReports<'_> =
            service.nodes.iter().filter(online).map(|node| (node, copy(node))).collect();

        let mut notices = Vec::from_iter(note_rollback(next, service, &copies));
        note_republished(next, service, &copies);
        notices.extend(check_chosen_position(next, service, &copies));
        notices.extend(check_data_positions(next, service, &copies, nodes));
        unmark_only_primary(next, service, &copies);
        let reported = note_primary_report(next, service, &copies, nodes, lagging);
        if reported.is_some() {
            unmark_standbys(next, service);
        }
        if reported.is_some() {
            note_published(next, service, &copies);
        }
        if reported.is_some()
            && let Some(ledger) = next.ledgers.get_mut(&service.id)
        {
            note_interruptions(ledger, service, |node| *copies.get(node)?, next.stamp);
        }
        note_primary_stop(next, service, &copies);
        replace_broken_primary(next, service, &copies);
        note_last_report(view, next, service, &copies);
        notices.extend(reported.unwrap_or_default());
        events.extend(notices.into_iter().map(|data| Event::from(data).group(&service.group_id())));
        elections.insert(service.group_id(), elect(next, service, copies, nodes, to_reboot));
    }

    events.into_iter().for_each(|event| out.event(event));
    elections
}

/// A node whose cluster state has diverged runs no server and never joins, so nothing waits for it.
fn without_diverged_nodes(view: View<'_>, nodes: &Situations) -> Situations {
    let mut nodes = nodes.clone();
    for (name, situation) in nodes.iter_mut().filter(|(_, it)| **it == NodeSituation::Joining) {
        if view.is_refused_by(name) {
            *situation = NodeSituation::Lost;
        }
    }
    nodes
}

/// The ledger of a dropped service stays until the nodes have stopped its servers.
fn forget_dropped_ledgers(scene: Scene<'_>, next: &mut Record) {
    let Record { ledgers, retired, rollouts, .. } = next;
    let dropped = ledgers.extract_if(.., |id, _| {
        let group = GroupId::new(id.as_str());
        let is_renamed =
            rollouts.values().any(|rollout| rollout.renamed_from.as_ref() == Some(&group));
        // A rename does not wait for a silent standby.
        let mut reports =
            scene.reports().into_iter().filter(|(node, _)| !is_renamed || scene.is_reachable(node));
        scene.cluster.managed_by(&group).is_none()
            && !retired.contains_key(&group)
            && !reports.any(|(_, report)| report.copies.contains_key(id))
    });

    for (old, ledger) in Vec::from_iter(dropped) {
        for (new, rollout) in rollouts.iter_mut() {
            if rollout.renamed_from.take_if(|name| name.as_str() == old.as_str()).is_some() {
                ledgers.entry(new.as_str().into()).or_insert_with(|| ledger.clone());
            }
        }
    }
}

/// Whether the ledgers need a new record. Small advances of the log do not.
pub(crate) fn ledgers_differ(current: &Record, next: &Record) -> bool {
    let comparable = |(id, ledger): (&ServiceId, &Ledger)| {
        let milestone = ledger.progress.as_ref().map(Progress::milestone);
        (id.clone(), milestone, ledger.without_positions())
    };
    !current.ledgers.iter().map(comparable).eq(next.ledgers.iter().map(comparable))
}

/// A standby whose `validate` command has failed is not restarted, and not later either.
fn drop_refused_restarts(scene: Scene<'_>, next: &mut Record) {
    for (id, ledger) in &mut next.ledgers {
        ledger.restart.retain(|node, asked| {
            let report = scene.report_of(node).filter(|report| report.applied >= *asked);
            report.is_none_or(|report| report.refused_restart(&GroupId::new(id.as_str())).is_none())
        });
    }
}

/// R30: records that the primary's data went back in time, so that this outlasts the primary's
/// node.
fn note_rollback(
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
) -> Option<EventData> {
    let ledger = next.ledgers.get_mut(&service.id)?;
    let since = ledger.progress.as_ref()?.since;
    let copy = copies.get(&ledger.primary)?.filter(|copy| copy.under >= since)?;
    match (ledger.term(), copy.rollback) {
        // A rollback that has diverged stays. Any other follows the primary's report.
        (Term::RolledBack(known), _) if known.diverged => {}
        (Term::RolledBack(_), Some(rollback)) => ledger.roll_back(rollback),
        (Term::RolledBack(_), None) => ledger.end_rollback(),
        (_, Some(rollback)) => {
            ledger.roll_back(rollback);
            return Some(EventData::PrimaryRolledBack {
                node: ledger.primary.clone(),
                service: service.id.clone(),
                found: rollback.found.to_string(),
                expected: rollback.expected.to_string(),
            });
        }
        (_, None) => {}
    }
    None
}

/// R20: the recorded primary is no longer in doubt when every other copy is back and shows that it
/// has taken no writes since. Only a copy with timelines can show that.
fn unmark_only_primary(next: &mut Record, service: &Service, copies: &CopyReports<'_>) {
    let Some(ledger) = next.ledgers.get(&service.id) else { return };
    let (group, primary) = (service.group_id(), ledger.primary.clone());
    let copy_on = |node: &NodeId| copies.get(node).copied().flatten();
    let Some(timeline) = copy_on(&primary).and_then(|copy| copy.timeline) else { return };
    let is_older = |copy: &CopyReport| {
        copy.timeline.is_some_and(|theirs| theirs <= timeline)
            && (copy.data == Data::Standby || ledger.was_handed_over(copy))
    };
    let is_in_doubt = next.is_stale(&group, &primary) && !next.is_surely_stale(&group, &primary);
    let mut others = service.nodes.iter().filter(|node| **node != primary);
    if is_in_doubt && others.all(|node| copy_on(node).is_some_and(is_older)) {
        next.unmark(&group, &primary);
    }
}

/// R20: once a primary without a mark serves, its ledger shows which standbys may take over.
fn unmark_standbys(next: &mut Record, service: &Service) {
    let group = service.group_id();
    if next.owner(&group).is_none_or(|owner| next.is_stale(&group, owner)) {
        return;
    }
    for node in &service.nodes {
        if next.is_stale(&group, node) && !next.needs_full_resync(&group, node) {
            next.unmark(&group, node);
        }
    }
}

/// Records the first text that the primary publishes for its standbys.
fn note_published(next: &mut Record, service: &Service, copies: &CopyReports<'_>) {
    if let Some(ledger) = next.ledgers.get_mut(&service.id)
        && ledger.published.is_none()
    {
        ledger.published = copies.get(&ledger.primary).and_then(|copy| (*copy)?.published.clone());
    }
}

/// Records the text of a primary that has begun a new log. The data positions in the old log can no
/// longer be compared with its own.
fn note_republished(next: &mut Record, service: &Service, copies: &CopyReports<'_>) {
    let Some(ledger) = next.ledgers.get_mut(&service.id) else { return };
    let text = copies.get(&ledger.primary).and_then(|copy| (*copy)?.republished.as_ref());
    if text.zip(ledger.published.as_ref()).is_some_and(|(new, old)| new != old) {
        ledger.published = text.cloned();
        ledger.data_positions.clear();
    }
}

/// Records what the successor of a primary must have, so that only a failure can lose writes.
fn note_primary_stop(next: &mut Record, service: &Service, copies: &CopyReports<'_>) {
    let Some(ledger) = next.ledgers.get_mut(&service.id) else { return };
    let group = service.group_id();
    let state = next.grants.get(&group).map(|grant| grant.state);
    if !service.checks_final_position() || !ledger.has_opened() || state == Some(GrantState::Held) {
        return;
    }

    let copy_of = |node: &NodeId| copies.get(node).copied().flatten();
    let Some(primary) = copy_of(&ledger.primary) else { return };
    let has_failed =
        next.failures.get(&group).is_some_and(|nodes| nodes.contains_key(&ledger.primary));
    let is_planned = state == Some(GrantState::Ending) && !has_failed;
    // R30: a restore begins with an empty directory, and its last report may outlast the stop.
    let may_be_restoring =
        next.intents.stops(&group) || ledger.rollback().is_some() || ledger.is_outdated(primary);
    let unclean_end = primary.end.filter(|_| is_planned).map(|end| primary.point(end));
    match (ledger.defect(primary), primary.server, primary.shutdown_point().or(unclean_end)) {
        (Some(_), ..) if may_be_restoring => {}
        (Some(_), ..) | (None, Server::Primary, _) => ledger.forget_final_position(),
        (None, Server::Stopped, Some(end)) => ledger.note_final_position(end),
        (None, ..) => {}
    }

    // Without a position, an interrupted standby cannot show that it has everything.
    if is_planned {
        let has_position =
            |node: &NodeId| copy_of(node).is_some_and(|copy| copy.position.is_some());
        ledger
            .standbys
            .retain(|node, _| !ledger.interrupted.contains_key(node) || has_position(node));
    }
}

/// Records the state of a primary whose node leaves, because its report leaves with it.
fn note_last_report(
    view: View<'_>,
    next: &mut Record,
    service: &Service,
    copies: &CopyReports<'_>,
) {
    let Some(ledger) = next.ledgers.get_mut(&service.id) else { return };
    let stop_ordered = match next.grants.get(&service.group_id()) {
        Some(grant) => (grant.state == GrantState::Ending).then_some(grant.since),
        None => ledger.vacancy().map(|vacancy| vacancy.since),
    };
    let Some(primary) = copies.get(&ledger.primary).copied().flatten() else { return };
    if stop_ordered.is_none_or(|ordered| primary.under < ordered) {
        return;
    }

    let is_final = primary.server == Server::Stopped
        && ledger.defect(primary).is_none()
        && next.intents.leaving.contains(&ledger.primary);
    let is_unpromoted = primary.is_unpromoted() && view.all_upgraded();
    match is_final {
        true => ledger.keep_last_report(primary, is_unpromoted),
        false => ledger.forget_last_report(),
    }
}

/// R29: records the position for which a standby has just been chosen. Its node confirms that
/// position before the promotion. An incomplete last record does not count, because an ordinary
/// restart may discard it.
pub(crate) fn note_chosen_positions(scene: Scene<'_>, next: &mut Record) {
    for (id, ledger) in &mut next.ledgers {
        let owner = next.grants.get(&GroupId::new(id.as_str())).map(|grant| &grant.owner);
        let Some(chosen) = owner.filter(|owner| **owner != ledger.primary) else { continue };

        let copy = scene.report_of(chosen).and_then(|report| report.copies.get(id));
        let standby = copy.filter(|copy| copy.server == Server::Standby);
        // A Redis may be set to refuse all reads while it has no primary.
        let reported = standby.and_then(|copy| copy.data_position);
        ledger.expect_position(reported.or(ledger.data_positions.get(chosen).copied()));

        let standby = standby.filter(|copy| copy.log().is_some());
        let (Some(standby), Some(progress)) = (standby, &mut ledger.progress) else { continue };
        let Some(end) = standby.end.map(|end| standby.point(end)) else { continue };
        if standby.streams {
            // It may have received more than it has replayed.
            progress.note_acknowledged(chosen, end);
        } else {
            progress.acknowledged.insert(chosen.clone(), end);
        }
    }
}

/// Writes into each ledger the state of the grant of its primary.
pub(crate) fn note_grants(next: &mut Record, cluster: &Cluster) {
    for service in cluster.managed() {
        let Some(ledger) = next.ledgers.get_mut(&service.id) else { continue };
        match next.grants.get(&service.group_id()) {
            Some(grant) => ledger.grant(grant, service, next.stamp),
            None => ledger.vacate(next.stamp),
        }
    }
}

fn elect(
    next: &Record,
    service: &Service,
    copies: CopyReports<'_>,
    nodes: &Situations,
    to_reboot: &SortedMap<NodeId, String>,
) -> Election {
    let Some(ledger) = next.ledgers.get(&service.id) else { return Election::before_init(service) };
    let (group, intents) = (service.group_id(), &next.intents);
    let failed = |node| next.failures.get(&group).is_some_and(|nodes| nodes.contains_key(node));
    let usable = copies.keys().copied().filter(|node| {
        !failed(*node)
            && !intents.empties(node)
            && !to_reboot.contains_key(*node)
            && !next.needs_full_resync(&group, node)
    });
    let primary = nodes.get(&ledger.primary);
    let candidates = Candidates {
        service,
        ledger,
        held: next.grants.get(&group).is_some_and(|grant| grant.state == GrantState::Held),
        usable: usable.collect(),
        copies,
        primary_expected: matches!(primary, Some(NodeSituation::Joining | NodeSituation::Awaited)),
        migrates: intents.pins.get(&group).is_some_and(|node| *node != ledger.primary),
    };
    candidates.elect()
}
