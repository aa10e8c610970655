//! The copies of a managed service in plain words.

use crate::Annotations;
use crm_core::data::replication::{CopyReport, Data, Ledger, Rollback, Server, Stream, SyncState};
use crm_core::data::status::ManagedStatus;
use crm_core::model::SyncMode;
use crm_core::types::id::{GroupId, NodeId, ServiceId};

/// `512 B`, `3.4 MiB`.
#[must_use]
pub fn bytes(count: u64) -> String {
    let units = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match units.into_iter().find(|(size, _)| count >= *size) {
        Some((size, unit)) => format!("{:.1} {unit}", count as f64 / size as f64),
        None => format!("{count} B"),
    }
}

/// The primary's report about its stream to this node.
#[must_use]
pub fn stream<'a>(service: &'a ManagedStatus, node: &NodeId) -> Option<&'a Stream> {
    service.copies.get(&service.ledger.as_ref()?.primary)?.standbys.get(node)
}

/// Whether this node's standby runs and the record lets it take over. If commits wait for one of
/// several standbys, the one with the most log takes over.
#[must_use]
pub fn can_take_over(service: &ManagedStatus, node: &NodeId) -> bool {
    service.is_current(node)
        && !service.never_promote.contains(node)
        && blocking_holder(service).is_none()
}

/// Whether this standby receives the log and may take over, however much it has yet to apply.
#[must_use]
pub fn streams_and_can_take_over(service: &ManagedStatus, node: &NodeId) -> bool {
    can_take_over(service, node) && service.copies.get(node).is_some_and(|copy| copy.streams)
}

/// Whether the agent can replace a node's data with a new copy.
#[must_use]
pub fn can_copy(service: &ManagedStatus) -> bool {
    service.copies.values().all(CopyReport::can_be_renewed)
}

/// R32: a standby that may be the only one with some commits, and that a failover could not use.
#[must_use]
pub fn blocking_holder(service: &ManagedStatus) -> Option<&NodeId> {
    let ledger = service.ledger.as_ref()?;
    let blocks = |node: &&NodeId| {
        !service.is_fit(node) || ledger.has_rejoined(node) || service.never_promote.contains(node)
    };
    ledger.holders().into_iter().find(blocks)
}

/// If the primary's data went back in time: what was found, and the operator's two choices.
#[must_use]
pub fn rollback(id: &ServiceId, service: &ManagedStatus) -> Option<(String, String)> {
    let ledger = service.ledger.as_ref()?;
    let (Rollback { found, expected, .. }, primary) = (ledger.rollback()?, &ledger.primary);
    if ledger.chosen_position().is_some() {
        return Some(lost_before_promotion(id, ledger));
    }
    if !ledger.data_positions.is_empty() {
        return Some(older_than_standby(id, service, ledger));
    }
    let what = format!(
        "the data on {primary} went back in time, as after a restore from a backup: its log \
         position is {found}, but was already {expected}"
    );
    let log =
        |node: &NodeId| service.copies.get(node)?.log().map(|log| (log.timeline, log.position));
    let others = service
        .nodes
        .iter()
        .filter(|node| *node != primary && !service.never_promote.contains(node));
    let undo = others.max_by_key(|node| log(node)).map(|other| {
        let reach =
            log(other).map_or("position unknown".to_owned(), |(_, at)| format!("position {at}"));
        format!("to keep the later commits, run `crm service promote {id} {other}` ({reach}); ")
    });
    let choices = format!(
        "{}only if you want the older data, run `crm service promote {id} {primary}`",
        undo.unwrap_or_default()
    );
    Some((what, choices))
}

/// Like [`rollback`], for a node that is to be promoted. The former primary is stopped, so its data
/// are unknown.
fn lost_before_promotion(id: &ServiceId, ledger: &Ledger) -> (String, String) {
    let (chosen, former) = (&ledger.primary, ledger.former().map_or("NODE", NodeId::as_str));
    let what = format!("the server on {chosen} lacks data that it had to have for its promotion");
    let choices = format!(
        "check what {former} still has on disk; `crm service promote {id} {former}` goes on with \
         that, and `crm service promote {id} {chosen}` gives it up"
    );
    (what, choices)
}

/// Like [`rollback`], for a service whose copies are compared by their data positions.
fn older_than_standby(
    id: &ServiceId,
    service: &ManagedStatus,
    ledger: &Ledger,
) -> (String, String) {
    let reported = |node: &NodeId| service.copies.get(node)?.data_position;
    let known = ledger.data_positions.iter();
    let newest = known.max_by_key(|(node, known)| reported(node).unwrap_or(**known));
    let (primary, other) = (&ledger.primary, newest.map_or("NODE", |(node, _)| node.as_str()));
    let what = format!(
        "the data on {primary} are older than those on {other}, as after a restore from a backup \
         or the loss of its files"
    );
    let choices = format!(
        "`crm service promote {id} {other}` goes on with the newer data; `crm service promote \
         {id} {primary}` keeps the older data and gives up the later writes"
    );
    (what, choices)
}

/// Like [`state`]. A standby with a score reports a new copy itself, as the progress of its start.
#[must_use]
pub fn state_with_progress(
    id: &ServiceId,
    service: &ManagedStatus,
    node: &NodeId,
    background: &Annotations,
) -> String {
    let starts = service
        .copies
        .get(node)
        .is_some_and(|it| it.score.is_some() && it.server == Server::Starting);
    let remark = background.progress.get(&GroupId::new(id.as_str()));
    match remark.filter(|it| starts && it.node == *node) {
        Some(remark) => remark.text.clone(),
        None => state(service, node),
    }
}

/// Describes the state of this node's server in one clause.
#[must_use]
pub fn state(service: &ManagedStatus, node: &NodeId) -> String {
    let Some(copy) = service.copies.get(node) else { return "the node has not reported".into() };
    let named = service.ledger.as_ref().filter(|ledger| ledger.primary == *node);
    match (copy.server, named) {
        (Server::Unknown, _) => "the server does not answer".to_owned(),
        (Server::Stopped, _) if copy.data == Data::Empty => "stopped, without data".to_owned(),
        (Server::Stopped, _) => "stopped".to_owned(),
        (Server::Starting, Some(_)) => "starting".to_owned(),
        (Server::Starting, None) => match stream(service, node).filter(|one| one.to_copy > 0) {
            Some(one) => {
                format!("copies the data, {} of {}", bytes(one.copied), bytes(one.to_copy))
            }
            None => "starting as a standby".to_owned(),
        },
        (Server::Primary, None) => match &service.ledger {
            None => "runs as a primary, and is not managed until `crm service init`".to_owned(),
            Some(ledger) => {
                format!("runs as a primary, although the cluster has chosen {}", ledger.primary)
            }
        },
        (Server::Primary, Some(ledger)) => {
            let awaited: Vec<String> = ledger.awaited().keys().map(NodeId::to_string).collect();
            match awaited.is_empty() {
                true => "no synchronous standby".to_owned(),
                false if ledger.waits_for_one() => {
                    format!("synchronous standby: {}", awaited.join(" or "))
                }
                false => format!("synchronous standby: {}", awaited.join(" and ")),
            }
        }
        (Server::Standby, _) => standby(service, node, copy),
    }
}

fn standby(service: &ManagedStatus, node: &NodeId, copy: &CopyReport) -> String {
    let sync_state = service.ledger.as_ref().and_then(|ledger| ledger.standing(node));
    let is_in_sync = sync_state == Some(SyncState::InSync) && !copy.behind;
    let standing = match sync_state {
        _ if copy.behind => "not in sync, lacks acknowledged commits",
        Some(SyncState::InSync) => "in sync",
        Some(SyncState::Joining) => "not in sync yet",
        Some(SyncState::Near) => "asynchronous",
        None if service.asynchronous.contains(node) => "asynchronous",
        None if copy.score.is_some() => "not ready",
        None if service.sync == SyncMode::Off && !copy.streams => "not ready",
        None if service.sync == SyncMode::Off => "too far behind",
        None => "not in sync",
    };
    let never = if service.never_promote.contains(node) { ", never promoted" } else { "" };
    let is_measured = copy.lag_bytes.is_some() || copy.position.is_some();
    if let Some(score) = copy.score.filter(|_| copy.streams && !is_measured) {
        return format!("{standing}{never}, score {score}, lag unknown");
    }
    let primary = service.ledger.as_ref().and_then(|it| service.copies.get(&it.primary));
    let unsent = match copy.score {
        None => stream(service, node).and_then(|stream| stream.lag_bytes),
        Some(_) if copy.lag_bytes.is_some() => None,
        // The two checks are of different times, so this is an estimate.
        Some(_) => {
            let positions = primary.and_then(|it| it.position).zip(copy.position);
            Some(positions.map_or(0, |(written, received)| written.0.saturating_sub(received.0)))
        }
    };
    let age = copy.lag_age.filter(|age| age.0 > 0).map(|age| format!(" and {age:#}"));
    match copy.lag_bytes.max(unsent).filter(|_| copy.streams) {
        Some(lag) => format!("{standing}{never}, lag {}{}", bytes(lag), age.unwrap_or_default()),
        None if copy.streams => format!("{standing}{never}, streaming"),
        None if is_in_sync => {
            format!("standby with all confirmed commits{never}, but not streaming from the primary")
        }
        None => format!("{standing}{never}, not streaming from the primary"),
    }
}
