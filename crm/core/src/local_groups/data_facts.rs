//! What the cluster tells the agents about each group's data (I8).

use crate::consensus::View;
use crate::data::guard::{EarlyTakeover, GuardedCopy};
use crate::data::operation::DataFacts;
use crate::data::record::{GrantState, Record};
use crate::data::rollback::DataHistory;
use crate::model::Group;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

pub(super) fn data_facts(view: View<'_>) -> SortedMap<GroupId, DataFacts> {
    let groups = view.last_known_state().into_iter().flat_map(|(_, cluster)| &cluster.groups);
    let all_facts = groups.map(|group| {
        let recorded = view.applied().map(|it| recorded_facts(view, group, &it.record));
        let mut facts = DataFacts { history: history(view, group), ..recorded.unwrap_or_default() };
        facts.freshest &= facts.history != DataHistory::RolledBack;
        if group.early_takeover && facts.early_takeover == EarlyTakeover::Off {
            facts.early_takeover = EarlyTakeover::On;
        }
        (group.id.clone(), facts)
    });
    all_facts.collect()
}

/// A node acts on its own rollback at once, without waiting for the stale mark (R39).
pub(super) fn history(view: View<'_>, group: &Group) -> DataHistory {
    match view.last_known_state() {
        Some((record, _)) if record.needs_full_resync(&group.id, &view.env.id) => {
            DataHistory::RolledBack
        }
        Some((_, cluster)) if cluster.is_replicated(group) => view.members.data_history(),
        _ => DataHistory::Intact,
    }
}

/// The facts that the applied record proves. That record is committed, and names this daemon
/// instance as the owner. The deaths were recorded with the grant, so no other node has since been
/// given anything that needs the grant. A node that is reachable again, with the same or a later
/// instance, no longer counts as dead.
fn recorded_facts(view: View<'_>, group: &Group, record: &Record) -> DataFacts {
    let is_stale = |node: &NodeId| record.is_stale(&group.id, node);
    let nodes = view.env.config.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.id);
    let mut others =
        nodes.filter(|node| **node != view.env.id).filter(|node| group.may_run_on(node)).peekable();
    let guard = record.guards.get(&group.id);
    let is_doubtful =
        guard.is_some_and(|guard| guard.copy == GuardedCopy::Doubtful && is_stale(&guard.standby));
    let freshest = !is_stale(&view.env.id)
        && !is_doubtful
        && others.peek().is_some()
        && others.all(|node| record.is_surely_stale(&group.id, node));
    let held = record
        .grants
        .get(&group.id)
        .filter(|grant| grant.owner == view.env.id && grant.state == GrantState::Held);
    let deaths = held.into_iter().flat_map(|grant| &grant.deaths);
    let peers_dead = deaths.filter(|(node, run)| {
        let peer = view.peers().get(*node);
        peer.is_some_and(|peer| !peer.alive && peer.session.live() == Some(**run))
    });
    let guard = guard
        .filter(|guard| held.is_some() && guard.is_of_former_owner() && guard.owner != view.env.id);
    DataFacts {
        freshest,
        early_takeover: guard.map_or(EarlyTakeover::Off, |guard| EarlyTakeover::FormerOwner {
            generation: guard.copy.generation().unwrap_or_default().to_owned(),
        }),
        peers_dead: peers_dead.map(|(node, _)| node.clone()).collect(),
        ..DataFacts::default()
    }
}
