//! Announces running addresses again. An announcement may be lost, as while a switch blocks a port,
//! so it is repeated once a minute and whenever a link is heard again.
//!
//! With `fencing: none` two nodes may hold one address during a split, and each side's neighbours
//! learn their own holder. So the node that keeps the address announces it again when the nodes
//! meet, and after the other one has removed it.
//!
//! Only the coordinator gets the other node's reports. But every heartbeat has the number of its
//! sender's newest report, and each step of a stop changes that number. So this node announces
//! after each change, for as long as such a stop can take.

use super::LocalGroups;
use crate::consensus::View;
use crate::data::packet::{GroupPhase, Heartbeat};
use crate::env::Env;
use crate::model::{Cluster, Fencing, Group};
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// The shortest time between two announcements.
const PAUSE: Span = Span::secs(1);
const REFRESH: Span = Span::secs(60);

#[derive(Clone, Debug, Default)]
pub(crate) struct Reannounce {
    /// One entry for each reachable node.
    contacts: SortedMap<NodeId, Contact>,
    last_pass: Time,
    /// How many links to peers worked at the last pass.
    links_up: usize,
    next_refresh: Option<Time>,
}

#[derive(Clone, Debug)]
struct Contact {
    /// The peer may have taken groups on silence, according to its last heartbeat.
    took: bool,
    /// The groups whose addresses the peer may still hold, and until when.
    groups: SortedMap<GroupId, Time>,
    /// The number of the peer's report at the last announcement.
    announced: Option<u64>,
    not_before: Time,
}

impl LocalGroups {
    pub(super) fn refresh_announcements(&mut self, view: View<'_>) {
        let (now, state) = (view.env.now, &mut self.reannounce);
        let links = view.peers().values().flat_map(|peer| &peer.links);
        let links_up = links.filter(|link| link.is_up(now, view.env.timing.deadtime)).count();
        let is_link_back = std::mem::replace(&mut state.links_up, links_up) < links_up;

        let Some(cluster) = &view.env.config else { return };
        let groups = || cluster.groups.iter().map(|group| &group.id);
        let due = state.next_refresh.get_or_insert(now + REFRESH);
        if is_link_back && groups().any(|id| self.executor.phase(id) == GroupPhase::Running) {
            // After this pause, a node that has to give an address up has learnt that.
            *due = (now + PAUSE).min(*due);
        }

        if state.next_refresh.take_if(|due| *due <= now).is_some() {
            let held = Vec::from_iter(groups().filter(|id| self.executor.may_hold_address(id)));
            if !held.is_empty() {
                self.executor.announce(now, held);
            }
        }
    }

    pub(super) fn announce_after_split(&mut self, view: View<'_>) {
        let gap =
            view.env.now.since(std::mem::replace(&mut self.reannounce.last_pass, view.env.now));
        let Some(cluster) = view.env.config.clone().filter(|it| it.fencing == Fencing::None) else {
            return;
        };
        if gap >= view.env.timing.deadtime {
            // This node has stalled, so its peers have counted it as lost.
            self.reannounce.contacts.clear();
        }

        for node in &cluster.nodes {
            let peer = view.peers().get(&node.id).filter(|peer| peer.alive);
            let Some(beat) = peer.and_then(|peer| peer.heartbeat.as_ref()) else {
                self.reannounce.contacts.remove(&node.id);
                continue;
            };
            let (took, report) = (may_have_taken(view.env, beat), beat.report);
            if self.reannounce.contacts.get(&node.id).is_none_or(|known| took && !known.took) {
                let contact = self.new_contact(view.env, &cluster, beat);
                self.reannounce.contacts.insert(node.id.clone(), contact);
            }
            self.announce_if_due(view, &node.id, took, report);
        }
    }

    fn new_contact(&self, env: &Env, cluster: &Cluster, beat: &Heartbeat) -> Contact {
        let until = |group: &Group| {
            let stops = group.resources.iter().map(|resource| resource.timeouts.stop);
            stops.fold(env.now + env.timing.deadtime * 2, |time, stop| time + stop)
        };
        let groups = cluster.groups.iter();
        let groups = groups.filter(|group| self.executor.may_hold_address(&group.id));
        Contact {
            took: may_have_taken(env, beat),
            groups: groups.map(|group| (group.id.clone(), until(group))).collect(),
            announced: None,
            // By then this node knows whether it is the one that gives the group up.
            not_before: env.now + env.timing.keepalive * 2,
        }
    }

    fn announce_if_due(&mut self, view: View<'_>, node: &NodeId, took: bool, report: u64) {
        let (now, executor) = (view.env.now, &mut self.executor);
        let Some(contact) = self.reannounce.contacts.get_mut(node) else { return };
        contact.took = took;
        contact.groups.retain(|group, until| now <= *until && executor.may_hold_address(group));
        if contact.groups.is_empty()
            || now < contact.not_before
            || contact.announced == Some(report)
        {
            return;
        }
        (contact.announced, contact.not_before) = (Some(report), now + PAUSE);
        executor.announce(now, contact.groups.keys());
        let known = view.peers().get(node).and_then(|peer| peer.report.as_ref());
        if let Some(known) = known.filter(|known| known.number >= report) {
            let is_gone =
                |id: &GroupId| known.groups.get(id).is_some_and(|it| it.phase.is_stopped());
            contact.groups.retain(|group, _| !is_gone(group));
        }
    }
}

/// A takeover is not announced during its trial.
fn may_have_taken(env: &Env, beat: &Heartbeat) -> bool {
    !beat.taken.is_empty() || !beat.hears.contains(&env.id)
}
