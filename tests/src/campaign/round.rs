//! A round leads from one rest to the next: a step, perhaps others that overlap it, and the repair.
//!
//! A wall clock cannot order overlapping faults. So only the rows and the return of the service are
//! judged after them, and the simulator judges their timing.

use super::account::Account;
use super::failure::{Failure, Verdict};
use super::site::{NAMES, Site};
use super::state::Campaign;
use super::step::{Outcome, Side, Step};
use crate::random::Draw;
use std::time::Duration;

impl<S: Site> Campaign<S> {
    /// Takes one step by itself, and judges all that comes of it.
    ///
    /// # Errors
    /// What a judge has found.
    pub fn take(&mut self, step: &Step<S>) -> Verdict {
        let account = Account::open(self);
        self.begin(step)?;
        self.await_outcome(step.outcome)?;
        self.rest()?;
        account.judge(self, step)?;
        self.forget_writes();
        Ok(())
    }

    /// Draws from the site's table until this cluster has taken so many steps. Each comes once
    /// before any comes again, and `deck` has those that are still to come.
    ///
    /// # Errors
    /// What a judge has found.
    pub fn take_rounds(&mut self, steps: u64, deck: &mut Vec<usize>) -> Verdict {
        let (table, wanted) = (self.site.steps(), std::env::var("CRM_STEP").unwrap_or_default());
        while self.report.steps < steps {
            if deck.is_empty() {
                deck.extend((0..table.len()).filter(|at| table[*at].name.contains(&wanted)));
                self.rng.shuffle(deck);
            }
            let first = deck.pop().expect("CRM_STEP matches a step");
            self.take_round(&table[first], &table)?;
        }
        Ok(())
    }

    /// Others of the table follow about half of the steps that allow it.
    fn take_round(&mut self, first: &Step<S>, table: &[Step<S>]) -> Verdict {
        if S::OVERLAPS == 0 || !first.overlaps || self.rng.bool() {
            return self.take(first);
        }
        self.begin(first)?;
        if self.rng.bool() {
            self.await_outcome(first.outcome)?;
        }

        for _ in 0..self.rng.usize(1..=S::OVERLAPS) {
            let longest = *self.rng.pick(&[200, 2000, 7000]);
            std::thread::sleep(self.rng.milliseconds(0, longest));
            self.take_writes();
            self.is_calm = false;
            let is_possible = |step: &&Step<S>| {
                step.overlaps && self.site.is_on(self.node_of(step)) && (step.is_possible)(self)
            };
            let possible = Vec::from_iter(table.iter().filter(is_possible));
            let Some(step) = self.rng.choice(possible) else { break };
            self.report.overlapping += 1;
            self.strike(step)?;
        }
        // The repair may come before, during or after the cluster's answer.
        let longest = self.site.times().detection.as_millis() as u64 * 2;
        std::thread::sleep(self.rng.milliseconds(0, longest));
        self.rest()?;
        self.forget_writes();
        Ok(())
    }

    fn begin(&mut self, step: &Step<S>) -> Verdict {
        self.is_calm = true;
        self.forget_writes();
        self.strike(step)
    }

    fn forget_writes(&mut self) {
        self.take_writes();
        self.writes.drain(..self.writes.len().saturating_sub(1));
    }

    fn node_of(&self, step: &Step<S>) -> usize {
        if step.side == Side::Owner { self.owner() } else { 1 - self.owner() }
    }

    fn strike(&mut self, step: &Step<S>) -> Verdict {
        let (node, number) = (self.node_of(step), self.report.steps);
        let remark = if self.is_calm { "" } else { ", overlapping" };
        self.log(&format!("{number}: {} ({}{remark})", step.name, NAMES[node]));
        self.report.steps += 1;
        self.report.count(format!("step: {}", step.name), 1);
        (step.action)(self, node)
    }

    fn await_outcome(&mut self, outcome: Outcome) -> Verdict {
        let before = self.writes[0].clone();
        match outcome {
            Outcome::MayWait => return Ok(()),
            Outcome::Serves => self.wait_write(Duration::ZERO)?,
            Outcome::TakesOver => {
                self.wait("the standby takes over", |it| it.owner() != before.node)?;
            }
            Outcome::Stays | Outcome::KeepsRunning => {
                self.wait_write(self.site.times().detection)?;
                let may_restart = outcome == Outcome::Stays;
                let is_kept = self.writes.iter().all(|write| {
                    write.node == before.node && (may_restart || write.instance == before.instance)
                });
                is_kept.ok_or(Failure::ServingNodeStopped(before.node))?;
            }
        }

        let has_stayed = self.writes.iter().all(|write| write.node == before.node);
        let mut verdict = Ok(false);
        self.wait("the rows can be read", |it| {
            verdict = it.verify_rows(has_stayed);
            verdict != Ok(false)
        })?;
        verdict.map(drop)
    }
}
