//! Builds the status from this node's view of itself and of the cluster.

mod needs;
mod replicated_data;
mod without_quorum;

use crate::compat::status as compat;
use crate::consensus::record::{Grant, GrantState, Record};
use crate::membership::peer::Peer;
use crate::model::{Fencing, Group, NodeSpec, WITNESS};
use crate::node::Node;
use crate::planning::removed_resources::Leftovers;
use crate::protocol::packet::GroupPhase;
use crate::rules::Rules;
use crate::status::event::EventData;
use crate::status::{
    GroupStatus, NodeState, NodeStatus, Protection, Reason, Reasons, Status, Warning,
};
use crate::types::id::{Digest, GroupId, NodeId};
use crate::types::time::Time;
use std::collections::{BTreeMap, BTreeSet};

impl<R: Rules> Node<R> {
    /// This node's own view; complete if it coordinates.
    #[must_use]
    #[inline(never)]
    pub fn status(&self, now: Time) -> Status {
        let now = now.max(self.now);
        let leads = self.coordinating().is_some_and(|c| c.committed.is_some());
        let record = self.record();
        let mut status = Status {
            cluster: self.config.as_ref().map(|c| c.name.clone()).unwrap_or_default(),
            node: Some(self.id.clone()),
            incarnation: self.incarnation,
            complete: leads,
            quorum: leads || self.live_leader().is_some(),
            coordinator: if leads { Some(self.id.clone()) } else { self.coordinator() },
            epoch: self.store.durable().epoch,
            stamp: self.store.durable().stamp,
            obeyed: self.authority.obeyed.as_ref().map(|o| o.record.stamp).unwrap_or_default(),
            config: record.map(|r| r.config.digest).unwrap_or_default(),
            draft_differs: self.draft.differs,
            protection: self.protection().map(compat::protection_text).unwrap_or_default(),
            protection_kind: self.protection(),
            warning_details: Vec::new(),
            warnings: Vec::new(),
            maintenance: self.describe_maintenance(now),
            cluster_stopped: record.is_some_and(|r| r.intents.cluster_stopped),
            nodes: self.node_statuses(now),
            witness: self.witness_status(now).or_else(|| self.witness_store_status(now)),
            groups: self.group_statuses(now),
            services: self.service_statuses(now),
            checks: self.check_statuses(),
            everywhere: self.everywhere_statuses(),
            versions: self.versions_of_members(),
            maintenance_left: self.maintenance_left(now),
            fencing_times: self.fencing_times(),
            duplicates: self.duplicates(now),
            one_way_links: self.one_way_links(now),
            miswired: self.miswired_devices(),
            readiness: self.node_findings(),
            config_risks: self.config.as_ref().map(|c| c.risks.clone()).unwrap_or_default(),
        };
        self.warnings(&status).into_iter().for_each(|warning| status.warn(warning));
        status
    }

    /// The coordinator's view with the facts that only this node knows: its links and its draft.
    pub(crate) fn merge_local(&self, mut status: Status) -> Status {
        compat::upgrade(&mut status);
        let local = self.status(self.now);
        status.draft_differs = local.draft_differs;
        for node in status.nodes.iter_mut().chain(&mut status.witness) {
            node.links = local
                .nodes
                .iter()
                .chain(&local.witness)
                .find(|other| other.id == node.id)
                .map(|other| other.links.clone())
                .unwrap_or_default();
        }
        for group in &mut status.groups {
            let Some(own) = local.groups.iter().find(|own| own.id == group.id) else { continue };
            if group.data.is_empty() {
                // An older coordinator does not pass these on.
                group.data.clone_from(&own.data);
            }
            if group.owner.as_ref() == Some(&self.id) {
                group.resources.clone_from(&own.resources);
                group.frozen.clone_from(&own.frozen);
            }
        }
        self.merge_readiness(&mut status);
        if status.versions.is_empty() {
            // An older coordinator does not report these.
            status.versions = local.versions;
        }
        status.fencing_times = status.fencing_times.or(local.fencing_times);
        // The coordinator may be an older version that does not know them.
        status.config_risks = local.config_risks;
        for device in local.miswired {
            if !status.miswired.contains(&device) {
                status.miswired.push(device);
            }
        }
        for duplicate in local.duplicates {
            if status.duplicates.iter().all(|known| known.node != duplicate.node) {
                status.duplicates.push(duplicate);
            }
        }
        for link in local.one_way_links {
            if !status.one_way_links.contains(&link) {
                status.one_way_links.push(link);
            }
        }
        local.warning_details.into_iter().for_each(|warning| status.warn(warning));
        status.node = local.node;
        status.incarnation = local.incarnation;
        status.obeyed = local.obeyed;
        status.stamp = local.stamp;
        status
    }

    fn node_statuses(&self, now: Time) -> Vec<NodeStatus> {
        let Some(cluster) = &self.config else { return Vec::new() };
        let record = self.record();
        let mut nodes: Vec<NodeStatus> = Vec::new();
        // An owner that is no longer configured is still shown.
        let owners = record.iter().flat_map(|record| record.grants.values());
        let removed: BTreeSet<&NodeId> = owners
            .map(|grant| &grant.owner)
            .filter(|owner| cluster.node(owner).is_none())
            .collect();
        let removed: Vec<NodeSpec> = removed
            .into_iter()
            .map(|id| NodeSpec { id: id.clone(), links: vec![], voter: false, watchdog: None })
            .collect();
        for spec in cluster.nodes.iter().chain(&removed) {
            nodes.push(self.node_status(spec, now));
        }
        nodes
    }

    /// The witness, where there is one: a voter like any other, with one link of all its paths.
    fn witness_status(&self, now: Time) -> Option<NodeStatus> {
        let address = self.config.as_ref()?.witness.as_ref()?.address.clone();
        let id = NodeId::new(WITNESS);
        let spec = NodeSpec { id, links: vec![address], voter: true, watchdog: None };
        Some(self.node_status(&spec, now))
    }

    pub(crate) fn node_status(&self, spec: &NodeSpec, now: Time) -> NodeStatus {
        let record = self.record();
        let intents = record.map(|r| &r.intents);
        let peer = self.peers.get(&spec.id);
        let state = if spec.id == self.id {
            let works = self.authority.obeyed.is_some() || self.maintains_any_group();
            if works { NodeState::Online } else { NodeState::Joining }
        } else {
            match peer {
                Some(peer) if peer.is_proved_dead() => NodeState::Dead,
                Some(peer) if peer.alive => {
                    let obeys = peer
                        .heartbeat
                        .as_ref()
                        .is_some_and(|beat| beat.obeyed != Default::default());
                    if obeys { NodeState::Online } else { NodeState::Joining }
                }
                Some(_) if intents.is_some_and(|i| i.leaving.contains(&spec.id)) => NodeState::Left,
                Some(peer) if peer.heard.is_some() => NodeState::Lost,
                _ => NodeState::Unseen,
            }
        };
        let links = peer.map_or_else(Vec::new, |peer| {
            peer.links
                .iter()
                .zip(&spec.links)
                .enumerate()
                .map(|(number, (link, address))| {
                    let number = u8::try_from(number).unwrap_or(u8::MAX);
                    link.status(now, number, address, self.timing.deadtime, self.timing.keepalive)
                })
                .collect()
        });
        NodeStatus {
            id: spec.id.clone(),
            state,
            // From the committed record, because a proposed one may still be lost. A new vote
            // counts fully only when the old voters have it too (H10).
            voter: self
                .authority
                .obeyed
                .as_ref()
                .map(|obeyed| obeyed.record.as_ref())
                .or(record)
                .is_some_and(|r| match r.voters.get(&spec.id) {
                    Some(store) if r.old_voters.get(&spec.id) != Some(store) => false,
                    // With another disk it is another voter (R18).
                    Some(store) => spec.id != self.id || *store == self.store.newest.store,
                    None => false,
                }),
            armed: spec
                .watchdog
                .is_some()
                .then(|| record.is_some_and(|r| r.armed.contains_key(&spec.id))),
            standby: intents.is_some_and(|i| i.standby.contains(&spec.id)),
            leaving: intents.is_some_and(|i| i.leaving.contains(&spec.id)),
            silent_for: peer.filter(|p| !p.alive).and_then(|p| p.silent_for(now)),
            incarnation: if spec.id == self.id {
                Some(self.incarnation)
            } else {
                peer.and_then(|p| p.session.live())
            },
            obeyed: if spec.id == self.id {
                self.authority.obeyed.as_ref().map(|o| o.record.stamp)
            } else {
                peer.and_then(|p| p.heartbeat.as_ref()).map(|beat| beat.obeyed)
            },
            fencing: self.fences.last.get(&spec.id).map(compat::fencing_text),
            fencing_result: self.fences.last.get(&spec.id).cloned(),
            links,
            switched_off_in: match state {
                NodeState::Lost => self.switches_off_in(&spec.id, now),
                _ => None,
            },
        }
    }

    fn group_statuses(&self, now: Time) -> Vec<GroupStatus> {
        let (Some(cluster), Some(record)) = (&self.config, self.record()) else {
            return Vec::new();
        };
        let leftovers = Leftovers::default();
        cluster.groups.iter().map(|spec| self.group_status(spec, record, &leftovers, now)).collect()
    }

    fn group_status(
        &self,
        spec: &Group,
        record: &Record,
        leftovers: &Leftovers,
        now: Time,
    ) -> GroupStatus {
        let id = &spec.id;
        let taken = self.runs_on_silence(spec).then(|| Grant::held(self.id.clone(), record.stamp));
        let grant = taken.as_ref().or(record.grants.get(id));
        let owner = grant.map(|grant| grant.owner.clone());
        let reported = |node: &NodeId| {
            let report = if *node == self.id {
                Some(&self.local.report)
            } else {
                self.peers.get(node).and_then(|peer| peer.report.as_ref())
            };
            report.and_then(|report| report.groups.get(id)).cloned()
        };
        let of_owner = grant.and_then(|grant| {
            reported(&grant.owner)
                .filter(|said| !(said.phase.is_stopped() && self.may_have_started(grant)))
        });
        let choice = self.coordinating().and_then(|c| c.placement.groups.get(id));
        let mut elsewhere = BTreeMap::new();
        for node in self.peers.keys().chain([&self.id]) {
            if Some(node) == owner.as_ref() || self.was_proved_off(node, grant) {
                continue;
            }
            if let Some(report) = reported(node)
                && !report.phase.is_stopped()
            {
                elsewhere.insert(node.clone(), report.phase);
            }
        }
        let placed = choice.map(|choice| choice.reason.0.clone()).unwrap_or_default();
        let mut reasons = self.reason_without_quorum(spec).map_or(placed, |reason| vec![reason]);
        let runs = of_owner.as_ref().is_some_and(|report| report.phase == GroupPhase::Running);
        let held = grant.filter(|grant| grant.state == GrantState::Held && taken.is_none());
        if let Some(grant) = held.filter(|_| choice.is_some() && !runs)
            && let Some(copy) = self.other_copy(id, &grant.owner)
            && (copy.is_known() || record.intents.maintenance.is_none())
        {
            reasons = vec![Reason::OtherCopy(copy)];
        }
        let successor = choice.and_then(|choice| choice.node.as_ref()).filter(|_| owner.is_none());
        if let Some(copy) = successor.and_then(|node| self.reported_copy(id, node)) {
            reasons = vec![Reason::OtherCopy(copy)];
        }
        let unmet_needs = self.unmet_on(spec, owner.as_ref());
        if held.is_some() && of_owner.as_ref().is_some_and(|it| it.phase == GroupPhase::Stopped) {
            reasons = needs::awaited_need(&unmet_needs).map_or(reasons, |reason| vec![reason]);
        }
        let unowned = self.config.as_ref().filter(|_| owner.is_none());
        if let Some((group, node)) = unowned.and_then(|it| leftovers.waits_for(it, spec, record)) {
            reasons = vec![Reason::AwaitsFormerGroup { node: node.clone(), group: group.clone() }];
        }
        if let Some(removal) = self.removal() {
            reasons = vec![Reason::NoCoordinator(removal)];
        }
        if let (Some(owner), Some(report)) = (&owner, &of_owner) {
            reasons.extend(report.reason.clone().map(|text| Reason::Reported { text }));
            if report.phase == GroupPhase::StopFailed {
                reasons.push(self.after_failed_stop(id, owner, record));
            }
        }
        if reasons.is_empty() {
            let confirm = self.useful_confirmations().filter(|_| self.coordinator().is_none());
            reasons.extend(owner.clone().map(|node| Reason::Granted { node }));
            if owner.is_none() || confirm.is_some() {
                reasons.push(Reason::NoCoordinator(self.why_no_coordinator()));
            }
            reasons.extend(confirm.map(|nodes| Reason::ConfirmDead { nodes }));
        }
        let reasons = Reasons(reasons);
        let decisions = self.coordinating().and_then(|c| c.decisions.get(id));
        let decisions: Vec<_> = decisions.into_iter().flatten().cloned().collect();
        let failures = record.failures.get(id).cloned().unwrap_or_default();
        GroupStatus {
            check_fault: of_owner.as_ref().and_then(|report| report.check_fault.clone()),
            frozen: of_owner.as_ref().and_then(|report| report.frozen.clone()),
            data: self.data_status(spec),
            readiness: self.readiness_for(spec, owner.as_ref()),
            in_use: of_owner.as_ref().and_then(|report| report.in_use.clone()),
            id: id.clone(),
            ending: grant.is_some_and(|grant| grant.state == GrantState::Ending),
            phase: match (&owner, of_owner) {
                (None, _) => GroupPhase::Stopped,
                (Some(_), Some(report)) => report.phase,
                (Some(_), None) => GroupPhase::Unknown,
            },
            owner,
            reason: reasons.to_string(),
            reasons,
            verdicts: choice.map(|choice| choice.verdicts.clone()).unwrap_or_default(),
            stopped_by_operator: record.intents.stopped.contains(id),
            pinned_to: record.intents.pins.get(id).cloned(),
            failures: failures
                .iter()
                .map(|(node, failures)| (node.clone(), compat::failures_text(id, failures)))
                .collect(),
            failure_details: failures,
            failed_last: self.failed_last(id),
            bans: record.bans.get(id).cloned().unwrap_or_default(),
            elsewhere,
            resources: self.local.executor.resources(id),
            decisions: decisions.iter().map(compat::decision_text).collect(),
            decision_details: decisions,
            tries_again_in: self
                .coordinating()
                .and_then(|c| c.retries.get(id)?.at)
                .map(|at| at.since(now)),
            follows: spec.follow.clone(),
            needs: spec.needs.clone(),
            unmet_needs,
            without_quorum: self.without_quorum(spec, now),
        }
    }

    /// A new coordinator sees all earlier failures at once, and does not know their order.
    fn failed_last(&self, group: &GroupId) -> Option<NodeId> {
        let all = self.coordinating()?.failing_since.iter().filter(|((of, _), _)| of == group);
        let latest = all.clone().map(|(_, since)| since).max()?;
        let mut nodes = all.filter(|(_, since)| *since == latest).map(|((_, node), _)| node);
        nodes.next().filter(|_| nodes.next().is_none()).cloned()
    }

    /// Whether the owner is silent, and this node has no report of it since the grant.
    fn may_have_started(&self, grant: &Grant) -> bool {
        let silent = self.peers.get(&grant.owner).filter(|peer| !peer.alive);
        silent
            .and_then(|peer| peer.report.as_ref())
            .is_some_and(|report| report.obeyed < grant.since)
    }

    /// R21: the node is fenced or reset, if possible. Otherwise only the operator can help.
    fn after_failed_stop(&self, group: &GroupId, owner: &NodeId, record: &Record) -> Reason {
        let device = self.config.as_ref().is_some_and(|cluster| cluster.has_device(owner));
        let another = *owner != self.id || self.peers.values().any(|peer| peer.alive);
        if record.intents.maintenance.is_none() && device && another {
            return Reason::OwnerIsFenced { node: owner.clone() };
        }
        if record.intents.maintenance.is_none() && !device && record.armed.contains_key(owner) {
            return Reason::OwnerIsReset { node: owner.clone() };
        }
        let failures = record.failures.get(group).and_then(|nodes| nodes.get(owner));
        let resource = compat::last_failure(&failures.cloned().unwrap_or_default()).0.to_owned();
        Reason::StopByHand { node: owner.clone(), group: group.clone(), resource }
    }

    /// Whether the last report of a node proves nothing any more: it is proved dead, or it is silent
    /// and the group was granted elsewhere since, which with devices takes a proof (R11). That proof
    /// itself is forgotten with its epoch.
    fn was_proved_off(&self, node: &NodeId, grant: Option<&Grant>) -> bool {
        let Some(peer) = self.peers.get(node) else { return false };
        let devices = self.config.as_ref().is_some_and(|cluster| cluster.fencing != Fencing::None);
        let older = peer
            .report
            .as_ref()
            .is_some_and(|report| grant.is_some_and(|grant| report.obeyed < grant.since));
        peer.is_proved_dead() || (devices && !peer.alive && older)
    }

    fn warnings(&self, status: &Status) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.histories_diverged());
        warnings.extend(self.config_unreadable());
        warnings.extend(self.store_warning());
        if let Some(excluded) = self.removal().or_else(|| self.outdated_by()) {
            warnings.push(excluded);
        } else if !status.quorum {
            warnings.push(self.why_no_coordinator());
            warnings.extend(self.votes_lost_with_disks());
            let voters = self.record().into_iter().flat_map(|record| record.voters.keys());
            let silent = voters.filter(|voter| self.peers.get(*voter).is_some_and(|p| !p.alive));
            let store = self.reachable_store();
            let nodes: Vec<NodeId> =
                silent.filter(|it| store.as_ref() != Some(*it)).cloned().collect();
            let mut wanted = status.groups.iter().filter(|group| !group.stopped_by_operator);
            let goes_on = !status.groups.is_empty() && wanted.all(|g| g.without_quorum.is_some());
            if !nodes.is_empty() && !self.tie_authority() && !goes_on {
                warnings.push(Warning::AwaitsNewerState { nodes });
            }
            let confirm = self.useful_confirmations();
            warnings.extend(confirm.map(|nodes| Warning::NeedsConfirmation { nodes }));
        }
        for group in status.groups.iter().filter(|group| group.phase == GroupPhase::StopFailed) {
            let (group, reason) = (group.id.clone(), group.reason.clone());
            warnings.push(Warning::StopFailed { group, reason });
        }
        for peer in &status.nodes {
            let node = || peer.id.clone();
            if peer.state == NodeState::Lost {
                warnings.push(Warning::NodeLost { node: node() });
            }
            // A failed fencing no longer matters once the node is back.
            let silent = matches!(peer.state, NodeState::Lost | NodeState::Unseen);
            if let Some(reason) = peer.fencing_failure().filter(|_| silent) {
                warnings.push(Warning::FencingFailed { node: node(), reason: reason.to_owned() });
            }
            for link in peer.links.iter().filter(|it| !it.up && peer.state == NodeState::Online) {
                let (link, address) = (link.link, link.address.clone());
                warnings.push(Warning::LinkDown { node: node(), link, address });
            }
        }
        warnings.extend(self.disputes());
        warnings.extend(self.unnamed());
        warnings.extend(self.not_following());
        let restored = self.peers.iter().filter(|(_, peer)| peer.rolled_back);
        warnings.extend(restored.map(|(node, _)| Warning::StateRolledBack { node: node.clone() }));
        warnings.extend(self.witness_warning(status));
        warnings.extend(self.witness_store_warnings(status.witness.as_ref()));
        if self.draft.differs.is_some() {
            warnings.push(Warning::ConfigNotApplied { node: self.id.clone() });
        }
        let edited = self.peers.iter().filter(|(_, peer)| {
            peer.alive && peer.heartbeat.as_ref().is_some_and(|beat| beat.config_differs)
        });
        warnings.extend(edited.map(|(node, _)| Warning::ConfigNotApplied { node: node.clone() }));
        if matches!(status.protection_kind, Some(Protection::None | Protection::WatchdogsNotArmed))
            && self.config.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1)
        {
            warnings.push(Warning::NoFencing);
        }
        warnings
    }

    pub(crate) fn histories_diverged(&self) -> Option<Warning> {
        self.authority.fork().map(|reason| Warning::HistoriesDiverged { reason: reason.clone() })
    }

    pub(crate) fn config_unreadable(&self) -> Option<Warning> {
        self.authority.misread.clone().map(|reason| Warning::ConfigUnreadable { reason })
    }

    /// The reachable peers that have accepted no record from this coordinator, although there was
    /// time. They may have a history of their own.
    fn not_following(&self) -> Vec<Warning> {
        let Some(coordinator) = self.coordinating().filter(|c| c.committed.is_some()) else {
            return Vec::new();
        };
        let patience = self.timing.deadtime * 3;
        let stays_behind = |peer: &&Peer<R>| {
            let since = coordinator.elected.max(peer.alive_since).max(peer.run_since);
            let apart = peer
                .heartbeat
                .as_ref()
                .is_some_and(|beat| beat.stamp.epoch < coordinator.epoch || beat.leading.is_some());
            peer.alive && apart && self.now.since(since) > patience
        };
        let behind = self.peers.iter().filter(|(_, peer)| stays_behind(peer));
        behind.map(|(node, _)| Warning::NotFollowing { node: node.clone() }).collect()
    }

    pub(crate) fn on_draft(&mut self, digest: Option<Digest>) {
        let differed = self.draft.differs.is_some();
        self.draft = Draft { seen: digest, follows: false, differs: None };
        self.judge_draft();
        if self.draft.differs.is_some() && !differed {
            self.event(EventData::ConfigUnapplied);
        }
    }

    /// After the file or the configuration in force has changed.
    pub(crate) fn judge_draft(&mut self) {
        let in_force = self.record().map(|record| record.config.file_digest());
        let (Some(seen), Some(in_force)) = (self.draft.seen, in_force) else { return };
        if seen == in_force {
            self.draft = Draft { seen: Some(seen), follows: true, differs: None };
        } else if !self.draft.follows {
            self.draft.differs = Some(seen);
        }
    }
}

/// The configuration file on this node, as the shell has reported it.
#[derive(Clone, Copy, Debug, Hash, Default)]
pub(crate) struct Draft {
    seen: Option<Digest>,
    /// The draft matched the configuration in force, so the shell rewrites it when that changes.
    follows: bool,
    pub(crate) differs: Option<Digest>,
}
