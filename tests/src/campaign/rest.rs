//! Ends all faults as an operator would, and waits until the pair is whole. The operator never
//! promotes a copy, and never removes a stale mark.

use super::account;
use super::failure::{Failure, Verdict};
use super::node::{NodeView, items};
use super::site::{NAMES, Site};
use super::state::Campaign;
use serde_json::Value;
use std::time::Instant;

impl<S: Site> Campaign<S> {
    /// # Errors
    /// If the pair does not become whole, or rows are lost.
    pub fn rest(&mut self) -> Verdict {
        self.site.heal();
        let (healed, mut told) = (Instant::now(), String::new());
        // The status may be older than the fault. A new row on both copies shows that it is over.
        let mut fresh = None;
        loop {
            let obstacle = match self.obstacle_to_service(healed) {
                Some(obstacle) => obstacle,
                None if !self.verify_rows(false)? => "the rows cannot be read".to_owned(),
                None => {
                    let until = *fresh.get_or_insert(self.writes[self.writes.len() - 1].at);
                    match self.obstacle_to_rest(until) {
                        Some(obstacle) => obstacle,
                        None => return Ok(()),
                    }
                }
            };
            if healed.elapsed() > self.limit() {
                return Err(Failure::NoRest(obstacle));
            }
            if obstacle != told {
                self.log(&format!("  {obstacle}"));
                told = obstacle;
            }
            std::thread::sleep(self.site.times().poll * 2);
        }
    }

    /// Repairs what it can.
    fn obstacle_to_service(&mut self, healed: Instant) -> Option<String> {
        for node in 0..2 {
            if !self.site.is_on(node) {
                self.power_on(node);
            }
        }
        self.take_writes();
        let owner = self.owner();
        let view = NodeView::of(&mut self.site, owner).unwrap_or_default();
        // The cluster first gets the time to try again by itself.
        let is_served = self.writes.last().is_some_and(|it| it.at > healed);
        let may_clear = is_served || healed.elapsed() > self.limit() / 2;
        let commands = pending_commands(&view.status, may_clear);
        if view.has_joined() {
            commands.iter().for_each(|command| _ = self.command(owner, command));
        }
        let repaired = self.site.repair(owner, &view.status);

        self.take_writes();
        let recent = self.site.times().poll * 4;
        let last = self.writes.last().filter(|it| it.at > healed && it.at.elapsed() < recent);
        let unserved = last.is_none().then(|| "clients are not served".to_owned());
        unserved.or_else(|| self.flaw(&view)).or(repaired.err())
    }

    fn obstacle_to_rest(&mut self, until: Instant) -> Option<String> {
        let owner = self.owner();
        if S::HAS_READABLE_STANDBY {
            // In this order, so that a row in flight is on the owner by then.
            let (own, all) = (self.site.rows(1 - owner), self.site.rows(owner));
            let Some((own, all)) = own.zip(all) else { return Some("a copy is unreadable".into()) };
            let (missing, extra) = (self.rows.missing(&own, until), &own - &all);
            if !missing.is_empty() || !extra.is_empty() {
                let [missing, extra] = [missing.first(), extra.iter().next()];
                return Some(format!("the copies differ: no {missing:?}, and an extra {extra:?}"));
            }
            self.rows.note_replicated(until);
        }

        let views = [0, 1].map(|node| NodeView::of(&mut self.site, node).unwrap_or_default());
        let flaw = views.iter().find_map(|view| self.flaw(view));
        flaw.or_else(|| account::obstacle(self, &views))
    }

    /// What keeps a status from promising a takeover.
    fn flaw(&self, view: &NodeView) -> Option<String> {
        let status = &view.status;
        if !view.has_joined() {
            return Some("a node has not joined".to_owned());
        }
        if let Some(problem) = view.serious_problems().find(|it| !self.site.expects(it)) {
            return Some(format!("the status has {}", problem["code"]));
        }

        if let Some(command) = pending_commands(status, true).first() {
            return Some(format!("`{command}` is needed"));
        }

        let is_member = |it: &Value| it["state"] == "online" && it["voter"] == true;
        let is_settled = |group: &Value| {
            let verdicts = group["verdicts"].to_string();
            (group["id"] != S::GROUPS[0] || group["owner"] == NAMES[self.owner()])
                && group["phase"] == "running"
                && group["ending"] == false
                && is_empty(&group["bans"])
                && !group["readiness"].to_string().contains("pending")
                && (group["id"] != S::GROUPS[0] || !verdicts.contains("\"possible\":false"))
        };
        let unsettled = items(&status["groups"]).find(|group| !is_settled(group));
        let absent = items(&status["nodes"]).find(|node| !is_member(node));
        unsettled.or(absent).map(|it| format!("{} has not settled", it["id"]))
    }
}

/// The commands that end maintenance, standby, failures and postponed moves.
fn pending_commands(status: &Value, may_clear: bool) -> Vec<String> {
    let standbys = items(&status["nodes"]).filter(|node| node["standby"] == true);
    let mut commands = Vec::from_iter(standbys.map(|node| format!("crm online {}", node["id"])));
    if !status["maintenance"].is_null() {
        commands.push("crm maintenance off".to_owned());
    }
    let is_held = |group: &Value| !is_empty(&group["failures"]) || !group["pinned_to"].is_null();
    let held = items(&status["groups"]).filter(|it| may_clear && is_held(it));
    commands.extend(held.map(|group| format!("crm clear {}", group["id"])));
    commands
}

fn is_empty(map: &Value) -> bool {
    map.as_object().is_none_or(serde_json::Map::is_empty)
}
