//! Creates, advances and drops a standby's copies of the primary's physical slots.
//!
//! Each statement is safe to repeat, and does nothing once the server has been promoted.

use std::time::Duration;

use super::followed;
use super::slot::{self, Slot};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::peers::SLOT_PREFIX;
use crate::agents::pgsql::replication::upstream::Upstream;
use crm_metadata::replica::Position;

/// A standby that is away must not delay a planned move for long.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Makes the local standby's copies match the primary's slots. A failure shows in the warnings.
pub(super) fn update(session: &Session<'_>, originals: &[Slot]) {
    let instance = session.instance;
    let Some(own) = slot::of_server(session) else { return };
    let known = followed::load(instance);
    // A copy that a tool uses without its original has become the standby's own slot.
    let mut orphans = Vec::from_iter(slot::physical(&own).filter(|copy| {
        known.contains(&copy.name)
            && !copy.is_in_use
            && slot::physical(originals).all(|original| original.name != copy.name)
    }));
    orphans.retain(|orphan| session.ask(&[drop_copy(&orphan.name)]).is_err());
    followed::store(instance, slot::physical(originals).chain(orphans));

    for original in slot::physical(originals) {
        let statements = steps(instance, original, slot::find(&own, &original.name));
        if !statements.is_empty() {
            let _ = session.ask(&statements);
        }
    }
}

/// On a primary before a planned move: gives the standbys the slots that they have not seen yet.
pub(crate) fn hand_over(session: &Session<'_>) {
    let (instance, node) = (session.instance, &session.call.context.node);
    let own = slot::of_server(session).unwrap_or_default();
    let statements = Vec::from_iter(slot::physical(&own).map(|slot| create(instance, slot)));
    if statements.is_empty() {
        return;
    }
    for peer in instance.peers.iter().filter(|peer| peer.node != *node) {
        let deadline = session.deadline.at_most(HAND_OVER_TIMEOUT);
        let _ = Upstream::new(instance, peer, node, deadline).ask(&statements.join("; "));
    }
}

fn steps(instance: &Instance, original: &Slot, copy: Option<&Slot>) -> Vec<String> {
    let advance = |to| advance(&original.name, to);
    let anew = || [create(instance, original)].into_iter().chain(original.keeps_from.map(advance));
    match copy {
        None => anew().collect(),
        Some(copy) if copy.is_in_use || !copy.is_physical => Vec::new(),
        Some(copy) if needs_replacing(original, copy) => {
            [drop_copy(&copy.name)].into_iter().chain(anew()).collect()
        }
        Some(copy) => Vec::from_iter(
            original.keeps_from.filter(|to| Some(*to) > copy.keeps_from).map(advance),
        ),
    }
}

/// A slot cannot be told to begin or to stop keeping WAL. And the `xmin` from this node's time as
/// the primary would hold back the new primary's vacuum for ever.
fn needs_replacing(original: &Slot, copy: &Slot) -> bool {
    copy.is_lost || copy.has_xmin || copy.keeps_from.is_some() != original.keeps_from.is_some()
}

/// Leaves room for the slots that the other nodes need after a promotion.
fn create(instance: &Instance, original: &Slot) -> String {
    let (name, keeps_wal) = (&original.name, original.keeps_from.is_some());
    format!(
        "SELECT pg_create_physical_replication_slot('{name}', {keeps_wal}) WHERE pg_is_in_recovery() \
         AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{name}') \
         AND (SELECT count(*) FROM pg_replication_slots WHERE NOT starts_with(slot_name, '{SLOT_PREFIX}')) \
           + {} <= current_setting('max_replication_slots')::int",
        instance.peers.len()
    )
}

/// A slot cannot move back, or past what the standby has replayed.
fn advance(name: &str, to: Position) -> String {
    let target = format!("least('{to}', pg_last_wal_replay_lsn())");
    format!(
        "SELECT pg_replication_slot_advance(slot_name, {target}) {} AND restart_lsn < {target}",
        idle_copy(name)
    )
}

fn drop_copy(name: &str) -> String {
    format!("SELECT pg_drop_replication_slot(slot_name) {}", idle_copy(name))
}

fn idle_copy(name: &str) -> String {
    format!(
        "FROM pg_replication_slots WHERE slot_name = '{name}' AND NOT active AND pg_is_in_recovery()"
    )
}
