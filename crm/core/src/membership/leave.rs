//! A daemon ends in one of two ways: it leaves the cluster cleanly (R14), or it leaves all groups
//! running for an upgrade.

use crate::Shutdown;
use crate::commands::operator::Command;
use crate::execution::Want;
use crate::model::{Cluster, WITNESS};
use crate::node::Node;
use crate::placement::stop_order;
use crate::protocol::packet::GroupPhase;
use crate::rules::Rules;
use crate::status::event::EventData;
use crate::types::id::GroupId;
use crate::types::time::Span;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Added to the time that the local groups may take to stop, one after another.
const MARGIN: Span = Span::secs(15);

impl<R: Rules> Node<R> {
    pub(crate) fn on_shutdown(&mut self, how: Shutdown) {
        match how {
            Shutdown::Keep => {
                self.step_down("the daemon is being upgraded");
                self.halt("stopped; what runs here keeps running".to_owned(), false);
            }
            Shutdown::Leave => {
                if self.leaving.has_begun() {
                    return;
                }
                let until = self.now + self.longest_stop() + MARGIN;
                let request = self.leaving.begin(self.now, until);
                self.local.report_again();
                self.local.reconsider();
                self.event(EventData::Leaving);
                self.on_operator(request, Command::Leave { node: self.id.clone() });
            }
        }
    }

    /// How long the groups may take to stop, including dropped ones. They stop in reverse start
    /// order.
    fn longest_stop(&self) -> Span {
        let Some(cluster) = &self.config else { return Span::ZERO };
        let cluster = &self.known_groups(cluster);
        let mut begins: BTreeMap<GroupId, Span> = BTreeMap::new();
        let mut longest = Span::ZERO;
        for group in stop_order(cluster).iter().filter_map(|id| cluster.group(id)) {
            let own = group.resources.iter().fold(Span::ZERO, |sum, r| sum + r.timeouts.stop);
            let stopped = begins.get(&group.id).copied().unwrap_or_default() + own;
            longest = longest.max(stopped);
            for base in &group.starts_after {
                let begin = begins.entry(base.clone()).or_default();
                *begin = stopped.max(*begin);
            }
        }
        let services = cluster.everywhere.iter().flat_map(|service| &service.resources);
        let last = services.map(|resource| resource.timeouts.stop).max().unwrap_or_default();
        (longest + last).min(Span::secs(600))
    }

    /// A leaving node stops its groups by itself if there is no coordinator to move them, if it
    /// cannot read the configuration, or if another machine has its name (R27).
    pub(crate) fn shutdown_wants_stop(&self) -> bool {
        let on_its_own = || {
            self.coordinator().is_none()
                || self.store.newest.record.is_none()
                || self.authority.misread.is_some()
        };
        self.is_refused() || (self.leaving.has_begun() && on_its_own())
    }

    /// All groups must stop, including dropped ones. A group is held until the groups that start
    /// after it have stopped. A failed stop delays no other group.
    pub(crate) fn stop_in_turn(&self, cluster: &Arc<Cluster>) -> BTreeMap<GroupId, Want> {
        let cluster = &self.known_groups(cluster);
        let reports = self.local.executor.reports();
        let mut held: BTreeSet<GroupId> = BTreeSet::new();
        let mut wants = BTreeMap::new();
        for group in stop_order(cluster).iter().filter_map(|id| cluster.group(id)) {
            let want = if held.contains(&group.id) { Want::Hold } else { Want::Stop };
            wants.insert(group.id.clone(), want);
            let goes_on = reports.get(&group.id).is_some_and(|report| {
                !report.phase.is_stopped() && report.phase != GroupPhase::StopFailed
            });
            if goes_on {
                held.extend(group.starts_after.iter().cloned());
            }
        }
        wants
    }

    pub(crate) fn leave_if_done(&mut self) {
        let Some(until) = self.leaving.until() else { return };
        // A record without a configuration in force: which groups run here is not known (R14).
        let readable = self.config.is_some() || self.store.newest.record.is_none();
        let stopped = readable && self.local.executor.everything_stopped();
        if self.now >= until {
            let reason = if stopped {
                "left without the cluster's agreement; the others may have to fence this node"
            } else {
                "left with something that did not stop in time; the others must fence this node"
            };
            self.halt(reason.to_owned(), !stopped);
            return;
        }
        let hands_off =
            self.authority.obeyed.as_ref().is_some_and(|o| o.record.intents.maintenance.is_some());
        // An idle node leaves normally, because the other node of a pair needs its vote.
        let is_idle = stopped && self.record().is_some_and(|it| it.groups_run_by(&self.id) == 0);
        if hands_off && !is_idle {
            self.halt("left during maintenance; what runs here keeps running".to_owned(), false);
            return;
        }
        self.ask_again_to_leave();
        let can_own = self.config.as_ref().is_some_and(|c| c.node(&self.id).is_some());
        // During maintenance its services are left as they are.
        let is_at_rest =
            hands_off || (self.local.keepers.are_at_rest() && self.services_are_at_rest());
        if !stopped || !is_at_rest {
            return;
        }
        // This leaving node cannot apply the others' decisions, and its reports do not count (R14).
        if self.authority.misread.is_some() {
            self.halt("left; it does not understand the newest configuration, and the others may have to fence this node".to_owned(), false);
            return;
        }
        if self.store.newest.record.is_some() && !can_own {
            self.halt("left; this node can own nothing".to_owned(), false);
            return;
        }
        if self.leaving.leaderless_for(self.now, self.coordinator().is_some())
            >= self.timing.deadtime * 2
        {
            let reason = "left; nobody coordinates, and nothing runs here".to_owned();
            self.halt(reason, false);
            return;
        }
        let others = self.peers.values().any(|peer| peer.alive);
        if !others || self.store.newest.record.is_none() {
            self.halt("left; this was the last node that was heard".to_owned(), false);
            return;
        }
        let agreed = self.authority.obeyed.as_ref().is_some_and(|obeyed| {
            let record = &obeyed.record;
            let owns = record.grants.values().any(|grant| grant.owner == self.id);
            // R14: of two voters, the one that stays must be able to continue alone.
            let votes =
                record.voters.contains_key(&self.id) || record.old_voters.contains_key(&self.id);
            let pair = record.voters.len().max(record.old_voters.len()) == 2;
            // With a witness the leaving node keeps its vote, and waits only if another node could
            // lead.
            let beside_witness = record.voters.keys().any(|name| name.as_str() == WITNESS);
            let mut nodes = obeyed.cluster.nodes.iter();
            let another_could_lead = nodes.any(|node| {
                node.voter
                    && !record.voters.contains_key(&node.id)
                    && self.peers.get(&node.id).is_some_and(|peer| peer.alive)
            });
            let bound_by_pair = votes && (!beside_witness || another_could_lead);
            // The only voter would leave no node that can decide, so it waits until another voter
            // is added.
            let sole = record.voters.len() == 1 && record.voters.contains_key(&self.id);
            let bound = owns || sole || (pair && bound_by_pair);
            record.intents.leaving.contains(&self.id) && !bound
        });
        if agreed {
            self.step_down("it leaves");
            self.halt("left in order".to_owned(), false);
        }
    }

    /// The request can be lost with a coordinator, or undone by an older report that arrives late.
    fn ask_again_to_leave(&mut self) {
        let known = self
            .authority
            .obeyed
            .as_ref()
            .is_none_or(|obeyed| obeyed.record.intents.leaving.contains(&self.id));
        if known || self.commands.is_waiting(self.leaving.request()) {
            return;
        }
        if let Some(request) = self.leaving.ask_again(self.now) {
            self.on_operator(request, Command::Leave { node: self.id.clone() });
        }
    }
}
