//! When each readiness check of this node is due, and for how long its result counts.

use super::Effect;
use super::assess::data_faults;
use super::data_owners::SharedOwners;
use super::moves::MoveChecks;
use super::same_files::{OtherFiles, send_digests};
use super::stray::on_found_running;
use crate::consensus::View;
use crate::data::certificate::ExpiringCertificate;
use crate::data::packet::GroupPhase;
use crate::data::readiness::{
    Findings, GroupFindings, LinkFinding, NodeFindings, ReadinessFault, ReadinessInput,
    ReadinessOrder, ReadinessReport, ResourceOrder, SetupFault, Subject, WatchdogFault,
    compared_files, service_commands, validate_commands,
};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::local_groups::LocalGroups;
use crate::local_groups::known_groups::groups_of;
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::types::id::{GroupId, ResourceId};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// The first check of a group waits this long, to leave the processors to a start or a move.
const SETTLE: Span = Span::secs(1);
/// A failed check is repeated this soon, so that a repair shows quickly. Each further failed check
/// adds a little, which bounds the load of hundreds of them.
const RETRY: Span = Span::secs(3);
const RETRY_FOR_EACH: Span = Span::millis(100);
/// Files are always read this often, because the owner does not know who waits for its digests.
const FILES_INTERVAL: Span = Span::secs(10);
/// The shortest time without a result that counts as a fault.
const OVERDUE_AFTER: Span = Span::secs(60);
/// The time between two reviews, and the least one while results come in.
const REVIEW: Span = Span::millis(500);
const REVIEW_SOON: Span = Span::millis(100);

/// The readiness checks of this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadinessChecks {
    /// `None` while the shell makes no checks.
    pub(super) report: Option<ReadinessReport>,
    /// The configuration that the checks belong to.
    cluster: Option<Arc<Cluster>>,
    checks: SortedMap<Subject, Check>,
    links: SortedSet<LinkFinding>,
    watchdog_error: Option<String>,
    certificates: SortedSet<ExpiringCertificate>,
    pub(super) other_files: OtherFiles,
    pub(super) shared_owners: SharedOwners,
    pub(super) moves: MoveChecks,
    /// The groups that this node owned at the last review.
    owned: SortedSet<GroupId>,
    review_at: Time,
}

#[derive(Clone, Debug)]
struct Check {
    due: Time,
    /// When the last result expires. Without a result: since when one has been missing.
    expires: Time,
    last: Option<Findings>,
    /// The owners of the data, as they were known for the last result.
    data_owners: SortedMap<ResourceId, String>,
}

impl Check {
    fn new(now: Time, subject: &Subject) -> Check {
        let wait = if subject.group().is_some() { SETTLE } else { Span::ZERO };
        Check { due: now + wait, expires: now, last: None, data_owners: SortedMap::new() }
    }

    /// The last result, if it is recent. A fault counts until a check has passed.
    fn current(&self, now: Time) -> Option<&Findings> {
        self.last.as_ref().filter(|last| now < self.expires || !last.faults.is_empty())
    }

    fn is_overdue(&self, now: Time, interval: Span) -> bool {
        self.current(now).is_none() && now.since(self.expires) > interval.max(OVERDUE_AFTER)
    }

    fn second_copy(&self) -> Option<&ReadinessFault> {
        self.last.as_ref()?.faults.iter().find(|fault| fault.is_copy_left_running())
    }

    fn has_failed(&self) -> bool {
        self.last.as_ref().is_some_and(|last| !last.faults.is_empty())
    }
}

impl ReadinessChecks {
    pub(crate) fn report(&self) -> Option<&ReadinessReport> {
        self.report.as_ref()
    }

    /// See [`crate::Node::readiness_due`].
    pub(crate) fn readiness_due(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        now: Time,
        can_begin: impl Fn(&Subject) -> bool,
    ) -> Option<ReadinessOrder> {
        let cluster = self.cluster.as_ref().filter(|_| !view.members.is_leaving())?;
        if let Some(order) = self.moves.due(self, view, local, now, &can_begin) {
            return Some(order);
        }

        let is_at_rest = |subject: &Subject| match subject {
            Subject::Group(id) => local.executor().phase(id).is_stopped() && !view.owns(id),
            Subject::Owned(id) => local.executor().phase(id) == GroupPhase::Running,
            _ => true,
        };

        let data_owners = |subject: &Subject| {
            let Subject::Group(id) = subject else { return None };
            self.shared_owners.of(view, local, id).filter(|owners| !owners.is_empty())
        };

        let checks = self.checks.iter().filter(|(subject, check)| {
            check.due <= now || data_owners(subject).is_some_and(|it| *it != check.data_owners)
        });
        let (subject, check) = checks
            .filter(|(subject, _)| can_begin(subject) && is_at_rest(subject))
            .min_by_key(|(_, check)| check.due)?;
        let mut order = ReadinessOrder::new(subject.clone(), now, cluster);
        match subject {
            Subject::Node => order.setup_of = self.owned.clone(),
            Subject::Start(_) | Subject::Stop(_) => {}
            Subject::Owned(id) => {
                let commands = validate_commands(cluster, cluster.group(id)?, &view.env.id);
                order.resources = commands.map(|command| ResourceOrder::new(&command)).collect();
            }
            Subject::Files => {
                let groups = cluster.groups.iter().filter(|group| group.may_run_on(&view.env.id));
                order.files = groups.flat_map(|it| compared_files(cluster, it)).cloned().collect();
            }
            Subject::Group(id) => {
                let (group, probes) = (cluster.group(id)?, check.last.is_some());
                order = ReadinessOrder::of_group(now, cluster, group, &view.env.id, probes);
                order.expect_data_owners(data_owners(subject).unwrap_or(&check.data_owners));
                order.resources.iter_mut().for_each(|it| it.is_routine = true);
            }
        }
        Some(order)
    }

    /// Adds to a standby's precheck what its routine checks know, and the precheck cannot find out.
    pub(super) fn share_knowledge(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        group: &Group,
        order: &mut ReadinessOrder,
    ) {
        let last_owners = self.checks.get(&Subject::Group(group.id.clone()));
        let owners = self.shared_owners.of(view, local, &group.id).filter(|it| !it.is_empty());
        if let Some(owners) = owners.or(last_owners.map(|it| &it.data_owners)) {
            order.expect_data_owners(owners);
        }

        let of_node = self.report.iter().flat_map(|it| &it.node.faults);
        let files = self.checks.get(&Subject::Files).and_then(|it| it.current(view.env.now));
        let of_files =
            self.compare_files(view.env, &order.cluster, group, files.map(|it| &it.files));
        let report = local.report_of(view, &view.env.id);
        let of_data = report.into_iter().flat_map(|it| data_faults(it, &group.id));
        // A late routine check is no fault of this fresh one.
        order.known_faults = (of_node.filter(|it| **it != ReadinessFault::Overdue).cloned())
            .chain(of_files.unwrap_or_default())
            .chain(of_data)
            .collect();
    }

    pub(crate) fn on_input(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        input: ReadinessInput,
        out: &mut Outbox<Effect>,
    ) {
        match input {
            ReadinessInput::Enabled => {
                self.report.get_or_insert_default();
                out.push(Effect::Enabled);
                out.push(Effect::ReportChanged);
            }
            ReadinessInput::Checked { order, findings } => {
                self.on_result(view, local, &order, findings, out)
            }
            ReadinessInput::Links(links) => self.on_link_findings(links, out),
            ReadinessInput::Watchdog(error) => self.watchdog_error = error,
            ReadinessInput::Certificates(certificates) => self.certificates = certificates,
        }
        self.review_at = self.review_at.min(view.env.now + REVIEW_SOON);
    }

    fn on_link_findings(&mut self, links: SortedSet<LinkFinding>, out: &mut Outbox<Effect>) {
        let before = std::mem::replace(&mut self.links, links.clone());
        for finding in links.difference(&before).cloned() {
            if let LinkFinding::LargeDatagramsLost { from, to, link } = finding {
                out.event(EventData::LargeDatagramsLost { from, to, link });
            }
        }
    }

    fn on_result(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        order: &ReadinessOrder,
        mut findings: Findings,
        out: &mut Outbox<Effect>,
    ) {
        let Some(cluster) = self.cluster.clone() else { return };
        let subject = &order.subject;
        if let Subject::Start(id) | Subject::Stop(id) = subject {
            self.review_at = view.env.now;
            return self.moves.note(view.env.now, id, order.at, findings);
        }
        if !self.checks.contains_key(subject) || differs(subject, &order.cluster, &cluster) {
            return;
        }
        if let Subject::Group(id) = subject {
            let found = on_found_running(view, local, &cluster, id, &findings.running, out);
            // A status check that hangs or fails does not show that a known copy has stopped.
            let known = self.checks.get(subject).and_then(Check::second_copy).filter(|fault| {
                matches!(fault, ReadinessFault::SecondCopy { resource: Some(it) }
                    if findings.unclear.contains(it))
            });
            findings.faults.extend(found.or(known.cloned()));
        }

        let interval = cluster.readiness.interval;
        // The next result should be there before this one expires.
        let mut pause = Span(interval.0 / 6 * 5);
        if *subject == Subject::Files {
            pause = pause.min(FILES_INTERVAL);
            send_digests(view, &cluster, &findings.files, out);
        }

        let mut due = order.at + pause;
        if !findings.faults.is_empty() || !findings.setup.is_empty() {
            let failed = self.checks.values().filter(|check| check.has_failed()).count();
            due = view.env.now + pause.min(RETRY + RETRY_FOR_EACH * failed as u64);
        }
        let is_outdated = order.setup_of != self.owned || !Arc::ptr_eq(&order.cluster, &cluster);
        if *subject == Subject::Node && is_outdated {
            due = view.env.now;
        }
        let check = Check {
            due,
            expires: order.at + interval,
            last: Some(findings),
            data_owners: order.data_owners.clone(),
        };
        self.checks.insert(subject.clone(), check);
    }

    /// Follows the configuration and the grants, and reports the results that still count. It needs
    /// no deadline, because every heartbeat leads here.
    pub(crate) fn review(&mut self, view: View<'_>, local: &LocalGroups, out: &mut Outbox<Effect>) {
        if self.report.is_none() {
            return;
        }
        let applied = view.applied().map(|applied| &applied.cluster);
        let Some(cluster) = applied.or(view.env.config.as_ref()).cloned() else { return };
        let is_known = self.cluster.as_ref().is_some_and(|it| Arc::ptr_eq(it, &cluster));
        if is_known && view.env.now < self.review_at {
            return;
        }

        self.review_at = view.env.now + REVIEW;
        let former = self.cluster.replace(cluster.clone());
        let former = former.filter(|former| !is_known && **former != *cluster);
        let mut before = std::mem::take(&mut self.checks);
        for subject in subjects(view, &cluster) {
            let is_edited = former.as_ref().is_some_and(|it| differs(&subject, it, &cluster));
            let check = match before.remove(&subject) {
                Some(known) if !is_edited => known,
                known => {
                    // An edit does not stop a second copy, so only the next check ends that fault.
                    let faults = Vec::from_iter(known.and_then(|it| it.second_copy().cloned()));
                    let last =
                        (!faults.is_empty()).then(|| Findings { faults, ..Findings::default() });
                    Check { last, ..Check::new(view.env.now, &subject) }
                }
            };
            self.checks.insert(subject, check);
        }

        // The set-up of a group is checked as soon as the group has come here, or was edited.
        let ids = cluster.groups.iter().map(|group| &group.id);
        let owned = SortedSet::from_iter(ids.filter(|id| view.owns(id)).cloned());
        let is_edited =
            former.is_some_and(|old| !owned.is_empty() || old.fencing != cluster.fencing);
        if (is_edited || owned != self.owned)
            && let Some(check) = self.checks.get_mut(&Subject::Node)
        {
            check.due = check.due.min(view.env.now + SETTLE);
        }
        self.owned = owned;

        self.shared_owners.send_if_due(view, local, out);
        self.note_file_owners(view, &cluster);
        let mut report = self.summary(view.env, &cluster);
        if let Some(reason) = local.needs_reboot().cloned() {
            report.node.faults.insert(0, ReadinessFault::NeedsReboot { reason });
        }
        if let Some(before) = self.report.replace(report.clone())
            && before != report
        {
            announce_changes(&before, &report, out);
            out.push(Effect::ReportChanged);
        }
    }

    /// A watchdog that has not been tried yet is no fault, so a start-up raises no alarm.
    fn watchdog_fault(&self, env: &Env, cluster: &Cluster) -> Option<WatchdogFault> {
        cluster.node(&env.id)?.watchdog.as_ref()?;
        if let Some(error) = &self.watchdog_error {
            return Some(WatchdogFault::Unusable(error.clone()));
        }
        let voters = cluster.nodes.iter().filter(|node| node.voter).count();
        let votes = voters + usize::from(cluster.has_witness());
        let is_needed = cluster.nodes.len() > 1 && !cluster.has_device(&env.id);
        (is_needed && votes < 3).then_some(WatchdogFault::TooFewVotes)
    }

    /// A fault counts until a check has passed. A group that runs here is left alone, but the
    /// operator must learn that it would not start again.
    fn setup_faults(&self) -> Vec<SetupFault> {
        let mut all = Vec::new();
        for (subject, check) in &self.checks {
            let Some(last) = &check.last else { continue };
            all.extend(last.setup.iter().cloned());
            let Subject::Owned(group) = subject else { continue };
            for fault in &last.faults {
                let ReadinessFault::Invalid { resource, .. } = fault else { continue };
                all.push(SetupFault {
                    resource: Some((group.clone(), resource.clone())),
                    reason: fault.to_string(),
                    help: format!("correct that, or {resource} will fail at its next start"),
                });
            }
        }
        all
    }

    fn summary(&self, env: &Env, cluster: &Cluster) -> ReadinessReport {
        let overdue = Findings { faults: vec![ReadinessFault::Overdue], ..Findings::default() };
        let result = |subject: &Subject| {
            let check = self.checks.get(subject)?;
            let is_overdue = check.is_overdue(env.now, cluster.readiness.interval);
            check.current(env.now).or(is_overdue.then_some(&overdue))
        };
        let (node, files) = (result(&Subject::Node), result(&Subject::Files));
        let mut faults: Vec<_> =
            node.iter().chain(&files).flat_map(|it| it.faults.clone()).collect();
        faults.dedup();

        let groups = cluster.groups.iter().filter_map(|group| {
            let subject = Subject::Group(group.id.clone());
            let compared = match group.may_run_on(&env.id) {
                _ if !self.checks.contains_key(&subject) => return None,
                true => self.compare_files(env, cluster, group, files.map(|it| &it.files)),
                false => Some(Vec::new()),
            };
            let found = result(&subject);
            let is_complete = found.is_some() && compared.is_some();
            let Findings { mut faults, unverified, .. } = found.cloned().unwrap_or_default();
            faults.extend(compared.unwrap_or_default());
            (is_complete || !faults.is_empty())
                .then(|| (group.id.clone(), GroupFindings { faults, unverified }))
        });

        ReadinessReport {
            node: NodeFindings {
                faults,
                links: self.links.clone(),
                watchdog: self.watchdog_fault(env, cluster),
                certificates: self.certificates.clone(),
                setup: self.setup_faults(),
            },
            node_checked: node.is_some(),
            groups: groups.collect(),
            moves: self.moves.answers(),
        }
    }
}

/// An agent's message may change with each call, so only the first fault is an event.
fn announce_changes(before: &ReadinessReport, now: &ReadinessReport, out: &mut Outbox<Effect>) {
    match (before.node.faults.first(), now.node.faults.first().cloned()) {
        (None, Some(fault)) => out.event(EventData::NodeUnfit { fault }),
        (Some(_), Some(fault)) if now.needs_reboot() != before.needs_reboot() => {
            out.event(EventData::NodeUnfit { fault });
        }
        (Some(_), None) if now.node_checked => out.event(EventData::NodeFitAgain),
        _ => {}
    }
    for (id, findings) in &now.groups {
        let had_failed = before.groups.get(id).is_some_and(|it| !it.faults.is_empty());
        let group = id.clone();
        match (had_failed, findings.faults.first().cloned()) {
            (false, Some(fault)) => out.event(EventData::NotReady { group, fault }),
            (true, None) => out.event(EventData::ReadyAgain { group }),
            _ => {}
        }
    }
}

fn subjects(view: View<'_>, cluster: &Arc<Cluster>) -> Vec<Subject> {
    if cluster.node(&view.env.id).is_none() {
        return Vec::new();
    }
    let files = (!cluster.readiness.same_files.is_empty()).then_some(Subject::Files);
    // A group cannot be checked while a former group may still run its resources.
    let record = view.record().filter(|it| !it.retired.is_empty());
    let known = record.map(|record| groups_of(cluster, record, &view.env.id));
    let is_known = |id| known.as_ref().is_none_or(|it| it.group(id).is_some());
    let groups = cluster.groups.iter().filter(|it| !view.owns(&it.id) && is_known(&it.id));
    let groups = groups.map(|group| Subject::Group(group.id.clone()));
    let has_commands = |group| validate_commands(cluster, group, &view.env.id).next().is_some();
    let owned = cluster.groups.iter().filter(|group| view.owns(&group.id) && has_commands(*group));
    let owned = owned.map(|group| Subject::Owned(group.id.clone()));
    [Subject::Node].into_iter().chain(files).chain(groups).chain(owned).collect()
}

/// Whether a result under one configuration is invalid under the other.
pub(super) fn differs<'a>(subject: &Subject, old: &'a Arc<Cluster>, new: &'a Arc<Cluster>) -> bool {
    if Arc::ptr_eq(old, new) {
        return false;
    }
    old.readiness != new.readiness
        || match subject {
            Subject::Node => old.nodes != new.nodes,
            Subject::Files => old.groups != new.groups,
            Subject::Group(id) | Subject::Owned(id) | Subject::Start(id) | Subject::Stop(id) => {
                let same_commands = |before, after| {
                    new.nodes.iter().all(|node| {
                        service_commands(old, before, &node.id)
                            .eq(service_commands(new, after, &node.id))
                    })
                };
                let same = |(old, new): (&'a Group, &'a Group)| {
                    old.resources == new.resources
                        && same_commands(old, new)
                        && (&old.runs_with, &old.starts_after)
                            == (&new.runs_with, &new.starts_after)
                        && (old.only_preferred, &old.prefer) == (new.only_preferred, &new.prefer)
                };
                !old.group(id).zip(new.group(id)).is_some_and(same)
            }
        }
}
