//! Passes the groups that the applied record wants here to the executor, and reports their state.

mod needs;
mod other_copies;
mod reannounce;
mod repair_without_quorum;
mod standby_hooks;

pub(crate) use needs::LocalNeeds;
pub(crate) use other_copies::{COPIES_REQUEST, OtherCopies};
pub(crate) use reannounce::Reannounce;
pub(crate) use standby_hooks::StandbyHookCalls;

use crate::Output;
use crate::consensus::record::{GrantState, Record};
use crate::execution::operation::DataWord;
use crate::execution::{ExecuteOutput, Want};
use crate::model::Group;
use crate::node::Node;
use crate::protocol::packet::{GroupPhase, Message, Report, RoleReport};
use crate::rules::{Rule, Rules};
use crate::status::event::EventData;
use crate::types::id::{GroupId, NodeId, ServiceId};
use std::collections::BTreeMap;

/// The most services whose roles are remembered.
const ROLES_MAX: usize = 256;
/// The most rounds between the executor and the replica controllers after one input.
const ROUNDS_MAX: usize = 8;

impl<R: Rules> Node<R> {
    /// Brings the executor up to date and carries out its requests.
    pub(crate) fn execute(&mut self) {
        let now = self.now;
        if self.authority.lease_until().is_some_and(|until| until <= now)
            && self.coordinating().is_none()
        {
            self.lapse_lease();
            self.event(match self.is_witness() {
                true => EventData::CoordinatorLost,
                false => EventData::LeaseLapsed { stops_groups: self.lease_protects() },
            });
        }
        self.update_repairs_alone();
        self.announce_after_split();
        self.update_needs();
        self.work_on_groups();
        // A controller answers some operations at once, and the executor then takes its next step.
        for _ in 0..ROUNDS_MAX {
            let needs_changed = self.update_needs();
            if !self.update_controllers() && !needs_changed {
                break;
            }
            self.work_on_groups();
        }
        if self.local.take_stale_report() {
            self.refresh_report();
            self.run_standby_hooks();
        }
        if self.local.report_pace.take(now, self.local.report.groups.len()) {
            self.publish_report();
        }
    }

    fn work_on_groups(&mut self) {
        let now = self.now;
        if self.local.take_stale_wants(self.shutdown_wants_stop()) {
            self.update_executor();
        }
        if self.local.executor.deadline().is_some_and(|at| at <= now) {
            self.local.executor.wake(now);
            self.local.report_again();
        }
        while let Some(output) = self.local.executor.poll_output() {
            self.local.report_again();
            if self.local.keepers.takes(&output) {
                continue;
            }
            let output = match output {
                ExecuteOutput::Run(operation) => Output::Run(operation),
                ExecuteOutput::Cancel { op } => Output::Cancel { op },
                ExecuteOutput::Unwatch { group, resource } => Output::Unwatch { group, resource },
                ExecuteOutput::StartCheck(order) => Output::StartCheck(order),
                ExecuteOutput::StopCheck { run } => Output::StopCheck { run },
                ExecuteOutput::Event(event) => Output::Event(event.node(&self.id)),
            };
            self.outputs.push_back(output);
        }
    }

    /// A service reports its role here, perhaps before the configuration that names it has arrived.
    pub(crate) fn on_role(&mut self, service: ServiceId, report: RoleReport) {
        if self.local.roles.len() >= ROLES_MAX && !self.local.roles.contains_key(&service) {
            return;
        }
        let report = self.local.checks.checked_role(&service, report);
        self.local.roles.insert(service, report);
        self.local.reconsider();
        self.local.report_again();
    }

    fn configured_roles(&self) -> BTreeMap<ServiceId, RoleReport> {
        let Some(cluster) = &self.config else { return BTreeMap::new() };
        let roles =
            self.local.roles.iter().filter(|(service, _)| cluster.service(service).is_some());
        roles.map(|(service, report)| (service.clone(), report.clone())).collect()
    }

    /// I7: a grant may be older than this node's knowledge of its own role. Unknown is never a
    /// role.
    pub(crate) fn holds_followed_role(&self, group: &Group) -> bool {
        let Some(follow) = &group.follow else { return true };
        let held = self.local.roles.get(&follow.service).and_then(|report| report.role.as_ref());
        let fits = |role: &String| *role == follow.role || Some(role) == follow.otherwise.as_ref();
        held.is_some_and(fits) || !R::holds(Rule::RoleIsFollowed)
    }

    /// Whether a stopped group must wait for one that it starts after, and that is also granted to
    /// this node. Normally the coordinator keeps the order. But a machine that reboots before it is
    /// declared dead still has all its grants, and must start everything again.
    fn waits_for_base(&self, group: &Group, record: &Record) -> bool {
        let runs = |id: &GroupId| self.local.executor.phase(id) == GroupPhase::Running;
        let down = matches!(
            self.local.executor.phase(&group.id),
            GroupPhase::Unknown | GroupPhase::Stopped
        );
        down && group.starts_after.iter().any(|base| {
            let here = record
                .grants
                .get(base)
                .is_some_and(|grant| grant.owner == self.id && grant.state == GrantState::Held);
            here && !runs(base)
        })
    }

    /// R17: before this daemon has applied a record it leaves every group as it is, except those
    /// that it repairs alone or has taken on silence.
    fn wants_before_joining(&self) -> BTreeMap<GroupId, Want> {
        // All groups known here, including those that only an earlier configuration names.
        let known = self.local.executor.reports().into_keys();
        let mut wants: BTreeMap<GroupId, Want> = known.map(|id| (id, Want::Hold)).collect();
        for group in self.config.iter().flat_map(|cluster| &cluster.groups) {
            let repair = || self.repairs_alone(group).then_some(Want::Run);
            if let Some(want) = self.silence_wants(group).or_else(repair) {
                wants.insert(group.id.clone(), want);
            }
        }
        wants
    }

    fn update_executor(&mut self) {
        let now = self.now;
        self.update_established();
        self.check_reports();
        let Some(obeyed) = self.authority.obeyed.clone() else {
            let mut wants = match &self.config {
                Some(cluster) if self.shutdown_wants_stop() => self.stop_in_turn(cluster),
                _ => self.wants_before_joining(),
            };
            self.local.needs.amend(&mut wants);
            self.hold_for_standby_hooks(&mut wants);
            self.local.executor.words(now, BTreeMap::new());
            self.local.executor.want(now, &wants);
            self.local.report_again();
            return;
        };
        let record = &obeyed.record;
        // R10: it has applied its newest persisted record, of its own epoch.
        let newest = record.stamp == self.stamp()
            && record.stamp == self.store.durable().stamp
            && record.stamp.epoch == self.store.newest.epoch;
        let may_start = (newest || !R::holds(Rule::Restamp))
            && self.lease_holds()
            && self.authority.fork().is_none();
        // R13, H18: a node whose watchdog the others rely on runs nothing without a lease.
        // Otherwise no node can take a running group without powering this machine off first.
        let lapsed = self.lease_protects() && !self.lease_holds();
        let ending = self.shutdown_wants_stop();
        let mut wants: BTreeMap<GroupId, Want> = BTreeMap::new();
        self.local.waits_for_base = false;
        for group in &obeyed.cluster.groups {
            let want = match record.grants.get(&group.id) {
                _ if self.stands_before_promotion(group, record) => Want::Stop,
                Some(grant) if grant.owner == self.id && grant.state == GrantState::Held => {
                    let cleared = may_start
                        && !self.is_banned(&group.id, record)
                        && !self.waits_for_other_copy(&group.id);
                    if cleared {
                        self.local.established.entry(group.id.clone()).or_insert(grant.since);
                    }
                    if (cleared && self.holds_followed_role(group)) || self.repairs_alone(group) {
                        let waits = self.waits_for_base(group, record);
                        self.local.waits_for_base |= waits;
                        if waits { Want::Hold } else { Want::Run }
                    } else if lapsed {
                        Want::Stop
                    } else {
                        Want::Hold
                    }
                }
                _ => Want::Stop,
            };
            let want = self.silence_wants(group).unwrap_or(want);
            wants.insert(group.id.clone(), want);
        }
        // A group that the configuration dropped stops when its turn has come, and not as soon as
        // its definition is gone.
        for (id, grant) in &record.grants {
            let dropped = obeyed.cluster.group(id).is_none();
            if dropped && grant.owner == self.id && grant.state == GrantState::Held && !lapsed {
                wants.insert(id.clone(), Want::Hold);
            }
        }
        if ending && lapsed {
            // The watchdog leaves no time to stop the groups one after another.
            wants.values_mut().for_each(|want| *want = Want::Stop);
        } else if ending {
            wants = self.stop_in_turn(&obeyed.cluster);
        }
        self.local.needs.amend(&mut wants);
        self.hold_for_standby_hooks(&mut wants);
        let told = obeyed.cluster.groups.iter();
        self.local.executor.words(
            now,
            told.map(|group| (group.id.clone(), self.data_word(group, record))).collect(),
        );
        // Begin maintenance before the new wanted states are set, and end it after them. Otherwise
        // the executor would act on the old ones.
        let maintenance = record.intents.maintenance.is_some();
        if maintenance {
            self.local.executor.maintenance(now, true);
        }
        self.local.executor.want(now, &wants);
        if self.local.executor.is_in_maintenance() {
            // Anything may be started by hand meanwhile, so the next start is a first one (R22).
            self.local.established.clear();
            self.local.maintenance_ended = (!maintenance).then_some((record.stamp, now));
            if !maintenance {
                self.local.reconsider();
            }
        }
        self.local.executor.maintenance(now, maintenance);
        self.local.executor.restarts(now, &record.intents.restarts);
        for group in record.intents.forget.difference(&self.local.forgotten) {
            self.local.executor.clear(now, Some(group));
        }
        self.local.forgotten.clone_from(&record.intents.forget);
        if let Some((incarnation, number)) = record.failures_counted.get(&self.id)
            && *incarnation == self.incarnation
        {
            // These failures were counted in a record that this node missed. Any that the present
            // record lacks were cleared in between. The record keeps nothing for a dropped group
            // without an owner, so their absence proves nothing there.
            let counted = self.local.executor.failures().iter().filter(|f| f.number <= *number);
            let kept = |group: &GroupId| {
                obeyed.cluster.group(group).is_some() || record.owner(group).is_some()
            };
            for group in counted.map(|failure| &failure.group).filter(|group| kept(group)) {
                if !self.local.failures_known.contains(group) {
                    self.local.failures_known.push(group.clone());
                }
            }
            self.local.executor.failures_counted(*number);
        }
        self.clear_executor(&record.failures.clone());
        self.local.report_again();
    }

    /// The facts about a group's data that are passed to its agents (I8). The record is committed,
    /// and has named this daemon instance as the owner. The deaths in the grant are as old as the
    /// grant, so nothing that needs it was given to another node since. A node that is reachable
    /// again, with the same or a later instance, no longer counts as dead.
    fn data_word(&self, group: &Group, record: &Record) -> DataWord {
        let is_banned = |node: &NodeId| record.is_stale(&group.id, node);
        let nodes = self.config.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.id);
        let mut others =
            nodes.filter(|node| **node != self.id).filter(|node| group.may_run_on(node)).peekable();
        let freshest = !is_banned(&self.id) && others.peek().is_some() && others.all(is_banned);
        let held = record
            .grants
            .get(&group.id)
            .filter(|grant| grant.owner == self.id && grant.state == GrantState::Held);
        let deaths = held.into_iter().flat_map(|grant| &grant.deaths);
        let peers_dead = deaths.filter(|(node, run)| {
            let peer = self.peers.get(*node);
            peer.is_some_and(|peer| !peer.alive && peer.session.live() == Some(**run))
        });
        DataWord {
            freshest,
            peers_dead: peers_dead.map(|(node, _)| node.clone()).collect(),
            roles: None,
        }
    }

    /// A failure that the record no longer knows was cleared or has expired: try again.
    fn clear_executor(
        &mut self,
        failures: &BTreeMap<GroupId, BTreeMap<NodeId, crate::consensus::record::Failures>>,
    ) {
        let now = self.now;
        let known: Vec<GroupId> = failures
            .iter()
            .filter(|(_, nodes)| nodes.contains_key(&self.id))
            .map(|(group, _)| group.clone())
            .collect();
        let cleared: Vec<GroupId> = self
            .local
            .failures_known
            .iter()
            .filter(|group| !known.contains(group))
            .cloned()
            .collect();
        for group in cleared {
            self.local.executor.clear(now, Some(&group));
        }
        self.local.failures_known = known;
    }

    /// Makes a new report when anything in it changed.
    fn refresh_report(&mut self) {
        // A node that cannot read the newest record reports that it has applied none, like a daemon
        // that has just started. It is given nothing new, and its reports prove no stop.
        let obeyed = self.authority.obeyed.as_ref().filter(|_| self.authority.misread.is_none());
        let report = Report {
            obeyed: obeyed.map(|o| o.record.stamp).unwrap_or_default(),
            number: self.local.report.number,
            groups: match &self.config {
                Some(cluster) => self.local.executor.reports_with_data(cluster, &self.id),
                None => self.local.executor.reports(),
            },
            services: self.configured_roles(),
            needs: self.local.needs.reports.clone(),
            reprobed: self.local.checks.reprobed(),
            armed: self.armed_times(),
            leaving: self.leaving.has_begun(),
            eligible: self.local.executor.eligibility(),
            failures: self.local.executor.failures().to_vec(),
            devices_act: self.local.devices_act,
            copies: self.local.keepers.copies().clone(),
            readiness: self.readiness.report.clone(),
        };
        if report == self.local.report {
            return;
        }
        self.report_stopped_copies(&report);
        let (id, roles) = (self.id.clone(), report.services.clone());
        self.local.report = Report { number: report.number + 1, ..report };
        self.note_roles(&id, &roles);
        self.update_established();
        self.local.report_pace.owe();
    }

    fn publish_report(&mut self) {
        self.coordinator_dirty();
        self.send_report();
        if self.coordinating().is_some() {
            // The coordinator's own report is evidence like any other, so act on it now.
            self.coordinate();
        }
    }

    fn send_report(&mut self) {
        if let Some(leader) = self.live_leader().map(|leader| leader.node.clone()) {
            let report = Box::new(self.local.report.clone());
            self.send(&leader, Message::Report(report));
        }
    }

    pub(crate) fn resend_report(&mut self) {
        self.recheck_copies();
        let lacks =
            self.live_leader().is_some_and(|leader| leader.report_seen < self.local.report.number);
        if lacks {
            self.send_report();
        }
    }

    pub(crate) fn on_report(&mut self, from: &NodeId, report: Report) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        let newer = peer.report.as_ref().is_none_or(|last| last.number < report.number);
        if newer {
            // R13: a lease given under a longer L follows the new times only once the peer has
            // applied them.
            if peer.report.as_ref().is_none_or(|last| last.armed != report.armed) {
                peer.renewed = self.now;
            }
            let roles = report.services.clone();
            peer.report = Some(report);
            self.note_roles(from, &roles);
            if self.coordinating().is_some() {
                self.local.reconsider();
            }
            self.coordinator_dirty();
        }
    }
}
