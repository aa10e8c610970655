//! Decides whether a unit runs. systemd's own state only says whether the command was started and
//! exited as expected. We need to know whether any part of the unit is running or could start.

use super::manager::{Manager, Unit};
use super::processes;
use super::related_units;
use crate::contract::Failure;
use crate::shared::procfs;
use crate::shared::tracked_processes::Process;

/// Our conclusion about a unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    Runs,
    /// Nothing of the unit is left, and nothing would restart it.
    Stopped(String),
    /// Neither running nor cleanly stopped: part of it remains, or is about to start.
    Indeterminate(String),
}

/// The facts about a unit. If systemd's state is conclusive, the other fields are left empty.
#[derive(Debug, Clone, Default)]
pub(super) struct UnitFacts {
    name: String,
    active: String,
    sub: String,
    /// A job is still pending after we have waited for it.
    has_job: bool,
    is_umbrella: bool,
    is_oneshot: bool,
    /// Whether the start left processes running, if that was recorded.
    left_processes: Option<bool>,
    processes: Vec<i32>,
    parts: Vec<Part>,
    /// The units that would start it again.
    starters: Vec<String>,
}

/// The state of a unit that is part of another.
#[derive(Debug, Clone, Default)]
struct Part {
    name: String,
    active: String,
    sub: String,
    /// systemd tried to start it, meaning that its conditions were met.
    was_tried: bool,
}

/// The facts about the unit that the caller already has.
#[derive(Debug, Clone, Copy)]
pub(super) struct KnownFacts<'a> {
    pub(super) parts: &'a [Unit],
    /// The unit's own cgroups, and those of its parts.
    pub(super) own: &'a [String],
    pub(super) of_parts: &'a [String],
    pub(super) left_processes: Option<bool>,
}

/// True if the unit is active and systemd itself watches its process, socket or mount.
pub(super) fn is_plainly_active(manager: &mut Manager, unit: &Unit) -> Result<bool, Failure> {
    let is_active = is_active(&manager.text(unit, "ActiveState")?);
    Ok(is_active && is_watched_by_systemd(&unit.name, &manager.text(unit, "SubState")?))
}

/// Collects the facts about a unit and its parts.
pub(super) fn facts(
    manager: &mut Manager,
    unit: &Unit,
    known: KnownFacts<'_>,
) -> Result<UnitFacts, Failure> {
    let mut facts = UnitFacts {
        name: unit.name.clone(),
        active: manager.text(unit, "ActiveState")?,
        sub: manager.text(unit, "SubState")?,
        has_job: manager.has_job(unit)?,
        left_processes: known.left_processes,
        ..UnitFacts::default()
    };
    if facts.is_plainly_active() {
        return Ok(facts);
    }
    facts.is_umbrella = related_units::is_umbrella(manager, unit);
    facts.is_oneshot = related_units::is_oneshot(manager, unit);
    let mut groups = known.own.to_vec();
    if !facts.is_active() {
        groups.extend_from_slice(known.of_parts);
    }
    let inside = processes::inside(&groups)?;
    facts.processes = inside.into_iter().map(|process: Process| process.pid).collect();
    for part in known.parts {
        facts.parts.push(Part {
            name: part.name.clone(),
            active: manager.text(part, "ActiveState")?,
            sub: manager.text(part, "SubState")?,
            was_tried: manager.number(part, "ConditionResult")? != 0,
        });
    }
    if !facts.is_active() {
        let mut all = vec![unit.clone()];
        all.extend_from_slice(known.parts);
        facts.starters = related_units::upholders(manager, unit)?;
        let triggers = related_units::triggers(manager, &all)?;
        facts.starters.extend(triggers.into_iter().map(|trigger| trigger.name));
    }
    Ok(facts)
}

impl UnitFacts {
    fn is_active(&self) -> bool {
        is_active(&self.active)
    }

    /// True if the unit is active and systemd itself watches its process, socket or mount.
    fn is_plainly_active(&self) -> bool {
        self.is_active() && is_watched_by_systemd(&self.name, &self.sub)
    }

    /// Derives the state from the facts.
    pub(super) fn state(&self) -> State {
        let name = &self.name;
        let indeterminate = |text: String| State::Indeterminate(format!("{name} {text}"));
        match self.active.as_str() {
            _ if self.is_plainly_active() => State::Runs,
            _ if self.is_active() => self.state_without_main_process(),
            "inactive" | "failed" => {
                let active = &self.active;
                let part = self.parts.iter().find(|part| !part.is_down());
                if self.has_job {
                    indeterminate(format!("is {active}, and systemd has a job for it"))
                } else if !self.processes.is_empty() {
                    let left = procfs::describe_all(&self.processes);
                    indeterminate(format!("is {active}, and processes of it still run: {left}"))
                } else if let Some(part) = part {
                    indeterminate(format!(
                        "is {active}, and its part {} is {}",
                        part.name, part.active
                    ))
                } else if !self.starters.is_empty() {
                    let starters = self.starters.join(", ");
                    indeterminate(format!("is {active}, and {starters} would start it again"))
                } else {
                    State::Stopped(format!("{name} is {active}"))
                }
            }
            other => indeterminate(format!("is {other}")),
        }
    }

    /// The state of a target or an `active (exited)` service, for which systemd watches no process.
    fn state_without_main_process(&self) -> State {
        let name = &self.name;
        let runs =
            |part: &&Part| is_active(&part.active) && is_watched_by_systemd(&part.name, &part.sub);
        let running = self.parts.iter().find(runs);
        let dead = self.parts.iter().find(|part| part.is_down() && part.was_tried);
        match (running, dead) {
            _ if !self.processes.is_empty() => State::Runs,
            (Some(_), None) => State::Runs,
            (Some(_), Some(dead)) => {
                State::Indeterminate(format!("{}, a part of {name}, is {}", dead.name, dead.active))
            }
            (None, Some(dead)) => State::Stopped(format!(
                "{name} is active and runs nothing itself; its part {} is {}",
                dead.name, dead.active
            )),
            (None, None) if self.left_processes == Some(true) => {
                State::Stopped(format!("{name} is active, and its processes have ended"))
            }
            (None, None) if self.is_umbrella && self.parts.iter().all(Part::is_down) => {
                State::Stopped(format!(
                    "{name} runs nothing itself, and nothing that it starts runs"
                ))
            }
            // For example, a unit that loads firewall rules.
            (None, None) if self.is_oneshot || self.is_umbrella => State::Runs,
            // Usually a unit generated from an init script.
            (None, None) if self.left_processes.is_none() => State::Indeterminate(format!(
                "{name} is active and runs no process; whether it should is not known"
            )),
            (None, None) => State::Runs,
        }
    }
}

impl Part {
    fn is_down(&self) -> bool {
        matches!(self.active.as_str(), "inactive" | "failed")
    }
}

fn is_active(state: &str) -> bool {
    matches!(state, "active" | "reloading" | "refreshing")
}

fn is_watched_by_systemd(name: &str, sub: &str) -> bool {
    sub != "exited" && !name.ends_with(".target")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(active: &str, sub: &str) -> UnitFacts {
        let (active, sub) = (active.to_owned(), sub.to_owned());
        UnitFacts { name: "shop.service".to_owned(), active, sub, ..UnitFacts::default() }
    }

    fn part(active: &str, sub: &str) -> Part {
        let (active, sub) = (active.to_owned(), sub.to_owned());
        Part { name: "shop@1.service".to_owned(), active, sub, was_tried: true }
    }

    #[test]
    fn an_inactive_unit_is_stopped_only_if_nothing_is_left() {
        let down = seen("inactive", "dead");
        assert_eq!(down.state(), State::Stopped("shop.service is inactive".to_owned()));
        assert!(matches!(seen("failed", "failed").state(), State::Stopped(_)));
        let own = i32::try_from(std::process::id()).expect("pid");
        for (facts, why) in [
            (UnitFacts { has_job: true, ..down.clone() }, "has a job"),
            (UnitFacts { processes: vec![own], ..down.clone() }, &format!("still run: {own}")),
            (UnitFacts { parts: vec![part("active", "running")], ..down.clone() }, "its part"),
            (
                UnitFacts { starters: vec!["shop.socket".to_owned()], ..down },
                "shop.socket would start",
            ),
            (seen("activating", "start"), "is activating"),
            (seen("deactivating", "stop-sigterm"), "is deactivating"),
            (seen("maintenance", "x"), "is maintenance"),
        ] {
            let state = facts.state();
            assert!(
                matches!(&state, State::Indeterminate(text) if text.contains(why)),
                "{state:?}"
            );
        }
    }

    #[test]
    fn an_exited_unit_runs_only_if_a_part_runs() {
        assert_eq!(seen("active", "running").state(), State::Runs);
        let exited = seen("active", "exited");
        let umbrella = UnitFacts { is_umbrella: true, is_oneshot: true, ..exited.clone() };
        let with = |parts: &[Part]| UnitFacts { parts: parts.to_vec(), ..umbrella.clone() }.state();
        let (running, dead) = (part("active", "running"), part("failed", "failed"));
        assert_eq!(with(std::slice::from_ref(&running)), State::Runs);
        assert!(matches!(with(std::slice::from_ref(&dead)), State::Stopped(_)));
        assert!(matches!(with(&[running.clone(), dead.clone()]), State::Indeterminate(_)));
        // A part that was skipped because of a condition has not failed.
        let skipped = Part { was_tried: false, ..dead };
        assert_eq!(with(&[running, skipped.clone()]), State::Runs);
        assert!(matches!(with(&[skipped]), State::Stopped(_)));
        assert!(matches!(with(&[]), State::Stopped(_)), "it stands for nothing");
    }

    #[test]
    fn a_unit_without_processes_is_compared_with_its_start() {
        let exited = seen("active", "exited");
        let after =
            |left, is_oneshot| UnitFacts { left_processes: left, is_oneshot, ..exited.clone() };
        assert!(matches!(after(Some(true), false).state(), State::Stopped(_)));
        assert!(matches!(after(Some(true), true).state(), State::Stopped(_)));
        assert_eq!(after(Some(false), false).state(), State::Runs);
        assert_eq!(after(None, true).state(), State::Runs, "a firewall");
        assert!(matches!(after(None, false).state(), State::Indeterminate(_)), "an init script");
    }
}
