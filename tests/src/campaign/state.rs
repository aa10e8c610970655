//! The work with one cluster, and what a step can do with it.

use super::failure::{Failure, Verdict};
use super::node::{NodeView, SHUT_DOWN};
use super::report::Report;
use super::rows::Rows;
use super::site::{NAMES, Site, Write};
use crate::random::Rng;
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};

pub struct Campaign<S> {
    pub site: S,
    pub rng: Rng,
    /// The step at hand has met a healthy pair.
    pub(super) is_calm: bool,
    pub(super) rows: Rows,
    pub(super) report: Report,
    /// Those since the last rest, and the last one before it.
    pub(super) writes: Vec<Write>,
    label: String,
    diary: String,
}

impl<S: Site> Campaign<S> {
    pub(super) fn new(site: S, rng: Rng, label: String) -> Self {
        let (rows, (report, writes, diary)) = (Rows::new(site.replication()), Default::default());
        Campaign { site, rng, is_calm: true, rows, report, writes, label, diary }
    }

    pub fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// The node that has acknowledged the latest row.
    pub fn owner(&self) -> usize {
        self.writes.last().map_or(0, |write| write.node)
    }

    pub fn log(&mut self, text: &str) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let line = format!("{} {}: {text}\n", crm_api::rfc3339(now), self.label);
        print!("{line}");
        self.diary.push_str(&line);
    }

    /// Runs a command, and returns its exit code unless the machine is off.
    pub fn command(&mut self, node: usize, command: &str) -> Option<i32> {
        let (code, output) = self.site.run(node, &format!("timeout 30 {command} 2>&1"))?;
        let remark = if code == 0 { "" } else { output.trim() };
        self.log(&format!("  `{command}` on {}: {code} {remark}", NAMES[node]));
        Some(code)
    }

    /// # Errors
    /// If the command fails although nothing else has happened to the pair.
    pub fn order(&mut self, node: usize, command: &str) -> Verdict {
        let is_accepted = self.command(node, command) == Some(0) || !self.is_calm;
        is_accepted.ok_or_else(|| Failure::CommandFailed(command.to_owned()))
    }

    /// `Null` if the daemon does not answer.
    pub fn status(&mut self, node: usize) -> Value {
        NodeView::of(&mut self.site, node).unwrap_or_default().status
    }

    pub fn power_on(&mut self, node: usize) {
        self.log(&format!("  {} boots", NAMES[node]));
        self.site.power_on(node);
    }

    pub fn cut_power(&mut self, node: usize) {
        self.site.power_off(node);
        self.note_death(node);
    }

    /// The node's server has just ended without a shutdown.
    pub fn note_death(&mut self, node: usize) {
        self.rows.note_death(node, Instant::now());
    }

    pub fn begin_shutdown(&mut self, node: usize) {
        self.site.run(node, SHUT_DOWN);
    }

    pub fn has_halted(&mut self, node: usize) -> bool {
        NodeView::of(&mut self.site, node).is_some_and(|view| view.has_halted)
    }

    /// The operator cuts the power if other faults block the shutdown.
    ///
    /// # Errors
    /// If the shutdown of a healthy pair does not end.
    pub fn shut_down(&mut self, node: usize) -> Verdict {
        let (began, patience) = (Instant::now(), self.site.times().resources * 5);
        self.begin_shutdown(node);
        let mut has_halted = false;
        self.wait("the shutdown ends", |it| {
            has_halted = it.has_halted(node);
            has_halted || !it.site.is_on(node) || !it.is_calm && began.elapsed() > patience
        })?;
        match has_halted {
            true => self.site.power_off(node),
            false => self.cut_power(node),
        }
        Ok(())
    }

    /// The time limit of every wait.
    pub(super) fn limit(&self) -> Duration {
        self.site.times().resources * 6
    }

    /// # Errors
    /// If the condition does not come true.
    pub fn wait(&mut self, what: &str, is_met: impl FnMut(&mut Self) -> bool) -> Verdict {
        self.wait_at_most(self.limit(), what, is_met)
    }

    /// # Errors
    /// If the condition does not come true in this time.
    pub fn wait_at_most(
        &mut self,
        limit: Duration,
        what: &str,
        mut is_met: impl FnMut(&mut Self) -> bool,
    ) -> Verdict {
        let deadline = Instant::now() + limit;
        loop {
            self.take_writes();
            if is_met(self) {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Failure::Overdue(what.to_owned()));
            }
            std::thread::sleep(self.site.times().poll);
        }
    }

    /// Waits for a row that is acknowledged at least this long from now.
    ///
    /// # Errors
    /// If none is.
    pub fn wait_write(&mut self, after: Duration) -> Verdict {
        // An earlier acknowledgement may still be on its way.
        let since = Instant::now() + after.max(self.site.times().poll);
        self.wait("clients are served", |it| it.writes.last().is_some_and(|last| last.at > since))
    }

    /// Returns the new ones.
    pub(super) fn take_writes(&mut self) -> Vec<Write> {
        let (new, others) = (self.site.take_writes(), self.site.take_other_rows());
        new.iter().chain(&others).for_each(|write| self.rows.acknowledge(write));
        self.report.count("rows acknowledged", new.len());
        self.report.count("rows that others have read or written", others.len());
        self.writes.extend_from_slice(&new);
        new
    }

    /// Judges the rows of the node that serves. Returns false if they cannot be read just now.
    pub(super) fn verify_rows(&mut self, has_stayed: bool) -> Verdict<bool> {
        let (owner, until) = (self.owner(), self.writes.last().map(|write| write.at));
        let Some((copy, until)) = self.site.rows(owner).zip(until) else { return Ok(false) };
        self.rows.verify(owner, &copy, until, has_stayed).map(|()| true)
    }

    /// Ends the work with this cluster. After a failure, a file keeps everything that explains it.
    pub(super) fn finish(mut self, result: Verdict) -> Report {
        self.report.count("rows lost by asynchronous replication", self.rows.lost);
        let failure = match result {
            Ok(()) => return self.report,
            Err(Failure::Diverged) => {
                self.report.count("repair: a new cluster after a divergence", 1);
                return self.report;
            }
            Err(failure) => failure,
        };

        let name = format!("crm-campaign-{}.log", self.label.replace(' ', "-"));
        let path = crm_test_support::scratch_root().join(name);
        let line = format!("{failure}; see {}", path.display());
        self.log(&format!("FAILED: {line}"));
        let mut text = self.diary.clone();
        for (node, name) in NAMES.iter().enumerate() {
            let why = String::from_iter(S::GROUPS.iter().map(|it| format!("crm why {it}; ")));
            let script =
                format!("exec 2>&1; crm status; {why}crm events --since 15m; crm status --json");
            let (_, status) = self.site.run(node, &format!("({script})")).unwrap_or_default();
            text += &format!("---- {name}: status\n{status}\n---- {name}: log\n");
            text += &self.site.log(node);
        }
        std::fs::write(&path, text).expect("the file for the logs");

        self.report.failures.push(line);
        self.report
    }
}
