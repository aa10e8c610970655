//! When each readiness check of this node is due, and for how long its result counts.

use super::order::compared_files;
use super::same_files::OtherFiles;
use super::{
    Findings, GroupFindings, LinkFinding, NodeFindings, ReadinessFault, ReadinessInput,
    ReadinessOrder, ReadinessReport, Subject,
};
use crate::model::{Cluster, Group};
use crate::node::Node;
use crate::rules::Rules;
use crate::status::event::EventData;
use crate::types::time::{Span, Time};
use std::collections::{BTreeMap, BTreeSet};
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
    pub(crate) report: Option<ReadinessReport>,
    /// The configuration that the checks belong to.
    cluster: Option<Arc<Cluster>>,
    checks: BTreeMap<Subject, Check>,
    links: BTreeSet<LinkFinding>,
    pub(super) other_files: OtherFiles,
    review_at: Time,
}

#[derive(Clone, Debug)]
struct Check {
    due: Time,
    /// The last result counts until then. Without one: since when it is missing.
    expires: Time,
    last: Option<Findings>,
}

impl Check {
    fn new(now: Time, subject: &Subject) -> Check {
        let wait = if matches!(subject, Subject::Group(_)) { SETTLE } else { Span::ZERO };
        Check { due: now + wait, expires: now, last: None }
    }

    /// The last result, if it is recent. A fault counts until a check has passed.
    fn current(&self, now: Time) -> Option<&Findings> {
        self.last.as_ref().filter(|last| now < self.expires || !last.faults.is_empty())
    }

    fn is_overdue(&self, now: Time, interval: Span) -> bool {
        self.current(now).is_none() && now.since(self.expires) > interval.max(OVERDUE_AFTER)
    }

    fn has_failed(&self) -> bool {
        self.last.as_ref().is_some_and(|last| !last.faults.is_empty())
    }
}

impl<R: Rules> Node<R> {
    /// The check that has been due for longest, of those that the shell can begin now. It stays
    /// due until the shell answers it.
    #[must_use]
    pub fn readiness_due(
        &self,
        now: Time,
        can_begin: impl Fn(&Subject) -> bool,
    ) -> Option<ReadinessOrder> {
        let cluster = self.readiness.cluster.as_ref().filter(|_| !self.leaving.has_begun())?;
        let is_at_rest = |subject: &Subject| match subject {
            Subject::Group(id) => self.local.executor.phase(id).is_stopped() && !self.owns(id),
            Subject::Node | Subject::Files => true,
        };
        let checks = self.readiness.checks.iter().filter(|(_, check)| check.due <= now);
        let (subject, check) = checks
            .filter(|(subject, _)| can_begin(subject) && is_at_rest(subject))
            .min_by_key(|(_, check)| check.due)?;
        let mut order = ReadinessOrder::new(subject.clone(), now, cluster);
        match subject {
            Subject::Node => {}
            Subject::Files => {
                let groups = cluster.groups.iter().filter(|group| group.may_run_on(&self.id));
                order.files = groups.flat_map(|it| compared_files(cluster, it)).cloned().collect();
            }
            Subject::Group(id) => {
                let (group, probes) = (cluster.group(id)?, check.last.is_some());
                order = ReadinessOrder::of_group(now, cluster, group, &self.id, probes);
            }
        }
        Some(order)
    }

    pub(crate) fn on_readiness(&mut self, input: ReadinessInput) {
        match input {
            ReadinessInput::Enabled => {
                self.readiness.report.get_or_insert_default();
                self.local.report_again();
            }
            ReadinessInput::Checked { order, findings } => self.on_result(&order, findings),
            ReadinessInput::Links(links) => self.on_link_findings(links),
        }
        self.readiness.review_at = self.readiness.review_at.min(self.now + REVIEW_SOON);
    }

    fn on_link_findings(&mut self, links: BTreeSet<LinkFinding>) {
        let before = std::mem::replace(&mut self.readiness.links, links.clone());
        for finding in links.difference(&before).cloned() {
            if let LinkFinding::LargeDatagramsLost { from, to, link } = finding {
                self.event(EventData::LargeDatagramsLost { from, to, link });
            }
        }
    }

    fn on_result(&mut self, order: &ReadinessOrder, mut findings: Findings) {
        let Some(cluster) = self.readiness.cluster.clone() else { return };
        let subject = &order.subject;
        if !self.readiness.checks.contains_key(subject)
            || differs(subject, &order.cluster, &cluster)
        {
            return;
        }
        if let Subject::Group(id) = subject {
            findings.faults.extend(self.on_found_running(&cluster, id, &findings.running));
        }
        let interval = cluster.readiness.interval;
        // The next result should be there before this one expires.
        let mut pause = Span(interval.0 / 6 * 5);
        if *subject == Subject::Files {
            pause = pause.min(FILES_INTERVAL);
            self.send_digests(&cluster, &findings.files);
        }
        let mut due = order.at + pause;
        if !findings.faults.is_empty() {
            let failed = self.readiness.checks.values().filter(|check| check.has_failed()).count();
            due = self.now + pause.min(RETRY + RETRY_FOR_EACH * failed as u64);
        }
        let check = Check { due, expires: order.at + interval, last: Some(findings) };
        self.readiness.checks.insert(subject.clone(), check);
    }

    /// Follows the configuration and the grants, and reports the results that still count. It needs
    /// no deadline, because every heartbeat leads here.
    pub(crate) fn review_readiness(&mut self) {
        if self.readiness.report.is_none() {
            return;
        }
        let obeyed = self.authority.obeyed.as_ref().map(|obeyed| &obeyed.cluster);
        let Some(cluster) = obeyed.or(self.config.as_ref()).cloned() else { return };
        let is_known = self.readiness.cluster.as_ref().is_some_and(|it| Arc::ptr_eq(it, &cluster));
        if is_known && self.now < self.readiness.review_at {
            return;
        }
        self.readiness.review_at = self.now + REVIEW;
        let former = self.readiness.cluster.replace(cluster.clone());
        let former = former.filter(|former| !is_known && **former != *cluster);
        let mut before = std::mem::take(&mut self.readiness.checks);
        for subject in self.subjects(&cluster) {
            let known = before.remove(&subject).filter(|_| {
                former.as_ref().is_none_or(|former| !differs(&subject, former, &cluster))
            });
            let check = known.unwrap_or_else(|| Check::new(self.now, &subject));
            self.readiness.checks.insert(subject, check);
        }
        self.note_file_owners(&cluster);
        let report = self.summary(&cluster);
        if let Some(before) = self.readiness.report.replace(report.clone())
            && before != report
        {
            self.announce_changes(&before, &report);
            self.local.report_again();
        }
    }

    fn summary(&self, cluster: &Cluster) -> ReadinessReport {
        let overdue = Findings { faults: vec![ReadinessFault::Overdue], ..Findings::default() };
        let result = |subject: &Subject| {
            let check = self.readiness.checks.get(subject)?;
            let is_overdue = check.is_overdue(self.now, cluster.readiness.interval);
            check.current(self.now).or(is_overdue.then_some(&overdue))
        };
        let (node, files) = (result(&Subject::Node), result(&Subject::Files));
        let mut faults: Vec<_> =
            node.iter().chain(&files).flat_map(|it| it.faults.clone()).collect();
        faults.dedup();
        let groups = cluster.groups.iter().filter_map(|group| {
            let subject = Subject::Group(group.id.clone());
            let compared = match group.may_run_on(&self.id) {
                _ if !self.readiness.checks.contains_key(&subject) => return None,
                true => self.compare_files(cluster, group, files.map(|it| &it.files)),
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
            node: NodeFindings { faults, links: self.readiness.links.clone() },
            node_checked: node.is_some(),
            groups: groups.collect(),
        }
    }

    /// An agent's message may change with each call, so only the first fault is an event.
    fn announce_changes(&mut self, before: &ReadinessReport, now: &ReadinessReport) {
        match (before.node.faults.first(), now.node.faults.first().cloned()) {
            (None, Some(fault)) => self.event(EventData::NodeUnfit { fault }),
            (Some(_), None) if now.node_checked => self.event(EventData::NodeFitAgain),
            _ => {}
        }
        for (id, findings) in &now.groups {
            let had_failed = before.groups.get(id).is_some_and(|it| !it.faults.is_empty());
            let group = id.clone();
            match (had_failed, findings.faults.first().cloned()) {
                (false, Some(fault)) => self.event(EventData::NotReady { group, fault }),
                (true, None) => self.event(EventData::ReadyAgain { group }),
                _ => {}
            }
        }
    }

    fn subjects(&self, cluster: &Cluster) -> Vec<Subject> {
        if cluster.node(&self.id).is_none() {
            return Vec::new();
        }
        let files = (!cluster.readiness.same_files.is_empty()).then_some(Subject::Files);
        let groups = cluster.groups.iter().filter(|it| !self.owns(&it.id));
        let groups = groups.map(|group| Subject::Group(group.id.clone()));
        [Subject::Node].into_iter().chain(files).chain(groups).collect()
    }
}

/// Whether a result under one configuration says nothing about the other.
fn differs(subject: &Subject, old: &Arc<Cluster>, new: &Arc<Cluster>) -> bool {
    if Arc::ptr_eq(old, new) {
        return false;
    }
    old.readiness != new.readiness
        || match subject {
            Subject::Node => old.nodes != new.nodes,
            Subject::Files => old.groups != new.groups,
            Subject::Group(id) => {
                let same = |(old, new): (&Group, &Group)| {
                    old.resources == new.resources
                        && (&old.runs_with, &old.starts_after)
                            == (&new.runs_with, &new.starts_after)
                        && (old.only_preferred, &old.prefer) == (new.only_preferred, &new.prefer)
                };
                !old.group(id).zip(new.group(id)).is_some_and(same)
            }
        }
}
