//! Watches the machines and the client, tells the judge, and does what the status asks for.

use super::judge::{Event, Finding, Judge, Power};
use crate::campaign::failure::{Excuse, Failure};
use crate::campaign::node::NodeView;
use crate::campaign::site::{NAMES, Replication, Site};
use crate::campaign::state::Campaign;
use crm_collections::SortedSet;
use std::time::{Duration, Instant};

/// Reading a stopped copy starts a server, so the contents are kept for this long.
const CONTENTS_LAST: Duration = Duration::from_secs(8);

pub(super) struct Watch<'a, S> {
    pub(super) campaign: &'a mut Campaign<S>,
    pub(super) judge: Judge,
    /// Empty for a machine that is off.
    pub(super) views: [NodeView; 2],
    /// Clients are unserved, and no node that may run the group has every row.
    pub(super) lacks_good_copy: bool,
    contents: [Option<(Instant, Option<SortedSet<u64>>)>; 2],
    /// The commands that the status has named, and the operator has given, in this outage and
    /// since the last boot.
    followed: Vec<String>,
    repaired: Option<Instant>,
}

impl<'a, S: Site> Watch<'a, S> {
    pub(super) fn new(campaign: &'a mut Campaign<S>) -> Self {
        let is_asynchronous = campaign.site.replication() != Replication::Synchronous;
        Watch {
            judge: Judge::new(campaign.site.times(), is_asynchronous, Instant::now()),
            campaign,
            views: Default::default(),
            lacks_good_copy: false,
            contents: Default::default(),
            followed: Vec::new(),
            repaired: None,
        }
    }

    pub(super) fn record(&mut self, node: usize, event: Event) -> Result<(), Failure> {
        // The judge must know the earlier writes first.
        self.take_writes()?;
        if !matches!(event, Event::Joined | Event::AwaitsReboot) {
            self.campaign.log(&format!("  {}: {event:?}", NAMES[node]));
            self.lacks_good_copy = false;
        }
        self.judge.record(node, event, Instant::now()).map_or(Ok(()), Err)
    }

    pub(super) fn power_on(&mut self, node: usize) -> Result<(), Failure> {
        self.campaign.site.power_on(node);
        self.followed.clear();
        self.record(node, Event::Booted)
    }

    pub(super) fn power_off(&mut self, node: usize, event: Event) -> Result<(), Failure> {
        match event {
            Event::Halted => self.campaign.site.power_off(node),
            _ => self.campaign.cut_power(node),
        }
        self.views[node] = NodeView::default();
        self.record(node, event)
    }

    pub(super) fn is_whole(&self) -> bool {
        let is_there = |node| self.judge.power(node) == Power::On && !self.judge.in_standby(node);
        (0..2).all(|node| is_there(node) && self.views[node].is_clean())
    }

    /// Whether a node has to be emptied and joined anew, and the judge accepts the reason.
    pub(super) fn has_diverged(&self) -> bool {
        let reports = |node: usize| self.views[node].has_problem("histories-diverged");
        (0..2).any(|node| reports(node) && self.judge.may_have_diverged(node))
    }

    /// Checks everything once.
    pub(super) fn poll(&mut self) -> Result<(), Failure> {
        (0..2).try_for_each(|node| self.poll_machine(node))?;
        self.judge.set_whole(self.is_whole());
        self.take_writes()?;

        if !self.judge.is_served(Instant::now()) {
            return self.judge_outage();
        }
        self.lacks_good_copy = false;
        self.contents = Default::default();
        self.followed.clear();
        if self.judge.is_unverified {
            self.judge.is_unverified = !self.campaign.verify_rows(false)?;
        }
        self.repair();
        Ok(())
    }

    fn poll_machine(&mut self, node: usize) -> Result<(), Failure> {
        if self.judge.power(node) == Power::Off {
            return Ok(());
        }
        if !self.campaign.site.is_on(node) {
            self.campaign.report.count("nodes that were fenced while they were on", 1);
            return self.power_off(node, Event::SwitchedOff);
        }
        let Some(view) = NodeView::of(&mut self.campaign.site, node) else { return Ok(()) };
        let jobs = view.jobs_done.saturating_sub(self.views[node].jobs_done);
        self.campaign.report.count("backups and bulk loads that succeeded", jobs);

        if view.has_joined() {
            self.record(node, Event::Joined)?;
        }
        if view.owns_data() && self.judge.owner() != node {
            self.judge.note_takeover(node);
        }
        for awaited in (0..2).filter(|it| view.will_reboot(*it)) {
            self.record(awaited, Event::AwaitsReboot)?;
        }
        if view.is_leaving && self.judge.power(node) == Power::On {
            self.record(node, Event::ShutdownBegan)?;
        }
        if !view.has_halted {
            self.views[node] = view;
            return Ok(());
        }

        self.power_off(node, Event::Halted)?;
        if view.boots_again { self.power_on(node) } else { Ok(()) }
    }

    fn take_writes(&mut self) -> Result<(), Failure> {
        for write in self.campaign.take_writes() {
            let outage = self.judge.outage(write.at);
            self.campaign.report.longest_outage = self.campaign.report.longest_outage.max(outage);
            if write.node != self.judge.owner() || outage > self.campaign.site.times().detection {
                self.campaign.log(&format!("  {} serves after {outage:.1?}", NAMES[write.node]));
            }
            self.judge.acknowledge(write).map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    fn judge_outage(&mut self) -> Result<(), Failure> {
        let now = Instant::now();
        let is_good = |node: usize| {
            let known = &mut self.contents[node];
            known.take_if(|(read, _)| read.elapsed() > CONTENTS_LAST);
            let read = || {
                let rows = self.campaign.site.rows(node);
                (Instant::now(), rows)
            };
            let (_, copy) = known.get_or_insert_with(read);
            copy.as_ref().is_some_and(|copy| self.campaign.rows.missing(copy, now).is_empty())
        };
        let verdict = self.judge.judge_outage(now, is_good);

        let lacked = std::mem::replace(&mut self.lacks_good_copy, verdict == Finding::NoGoodCopy);
        if self.lacks_good_copy && !lacked {
            self.campaign.log("  no node that may run the group has every row");
            let is_left_behind = self.judge.is_left_behind();
            self.campaign
                .report
                .count("shutdowns that left a present copy behind", is_left_behind.into());
        }
        match verdict {
            Finding::Pending | Finding::NoGoodCopy => Ok(()),
            Finding::Excusable(node, excuses) => self.follow_advice(node, excuses),
            Finding::Failed(failure) => Err(failure),
        }
    }

    /// An excuse counts only if the status names a command, and the service is back after it.
    fn follow_advice(&mut self, node: usize, excuses: Vec<Excuse>) -> Result<(), Failure> {
        let is_new = |command: &str| !self.followed.iter().any(|it| it == command);
        let with_advice = |excuse: &Excuse| {
            let advice = self.views[node].advice(|it| excuse.is_settled_by(it, node) && is_new(it));
            Some((*excuse, advice?))
        };
        let Some((excuse, advice)) = excuses.iter().find_map(with_advice) else {
            let is_overdue = self.judge.is_overdue(Instant::now());
            return if is_overdue { Err(Failure::NoAdvice(node, excuses)) } else { Ok(()) };
        };

        let (verb, last) = advice.rsplit_once(' ').unwrap_or_default();
        let options = match excuse {
            Excuse::BootedAlone => format!("--i-am-certain {last}"),
            Excuse::PeerMayBeBooting => "--no-wait".to_owned(),
            _ if verb.starts_with("crm service") => "--no-wait --yes".to_owned(),
            _ => format!("--no-wait --i-am-certain {last}"),
        };
        self.campaign.command(node, &format!("{} {options}", advice.replace("NODE", NAMES[node])));
        self.followed.push(advice);
        self.campaign.report.count(format!("excuse {excuse:?}"), 1);
        self.record(node, Event::AdviceFollowed)
    }

    /// While clients are served, the operator repairs what the status asks for. The status
    /// gets some time to notice a repair.
    fn repair(&mut self) {
        let owner = self.judge.owner();
        let is_recent = |at: Instant| at.elapsed() < self.campaign.site.times().resources * 2;
        let is_away = |node| self.judge.power(node) != Power::On;
        if self.repaired.is_some_and(is_recent) || (0..2).any(is_away) {
            return;
        }
        for problem in Vec::from_iter(self.views[owner].problems().cloned()) {
            let command = match problem["code"].as_str() {
                Some("reboot-failed") => Some("crm reboot --cancel"),
                Some("failed-on-node") => Some("crm clear"),
                _ => None,
            };
            let done = command.filter(|command| self.campaign.command(owner, command) == Some(0));
            if let Some(repair) = done {
                self.campaign.log(&format!("  repaired: {}: {}", problem["what"], problem["why"]));
                self.campaign.report.count(format!("repair: {repair}"), 1);
                self.repaired = Some(Instant::now());
                return;
            }
        }
    }
}
