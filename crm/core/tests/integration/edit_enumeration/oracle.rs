//! Judges a case by the manual. It sees the agents' calls, the answers to commands, the previews
//! and the status, and shares no code with the core.

use super::agents::Instance;
use super::config::{Config, GROUPS};
use super::things::{Entry, Things};
use crm_core::data::packet::GroupPhase;
use crm_core::data::preview::{Impact, Preview};
use crm_core::data::status::Status;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// A thing is started while it still runs (I1, R34).
    RunsTwice,
    /// No obstacle is left, but the groups do not run their configured resources and nothing else.
    WaitNeverEnds,
    /// The command that would remove the obstacle is refused.
    RemedyIsRefused,
    RefusalChangesSomething,
    /// A working group stops, although the preview called it deferred (I12).
    StopsThoughDeferred,
    /// A working group stops, although the preview left it out or said that it keeps running.
    StopsUnannounced,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Excuse {
    /// limits.md: a preview holds "provided that every start and stop succeeds".
    PreviewAssumesSuccess,
    /// limits.md: a moved and changed resource whose old or new agent has no claims may be stopped
    /// by its new group, which takes it for a copy of its own.
    StopByNewGroup,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    Fault(Fault),
    Excused(Excuse),
}

#[derive(Clone)]
pub(super) struct Oracle {
    things: &'static Things,
    /// Every configuration that the cluster has accepted. The last is in force.
    configs: Vec<Config>,
    has_failed_stop: [bool; 2],
    step: Step,
}

/// What is known since the last command.
#[derive(Clone, Default)]
struct Step {
    previewed: [Impact; 2],
    /// The group worked when the command was given, and nothing of it has stopped since.
    works: [bool; 2],
    is_refused: bool,
    has_failed_call: bool,
}

impl Oracle {
    pub(super) fn new(things: &'static Things) -> Oracle {
        let configs = vec![Config::first()];
        Oracle { things, configs, has_failed_stop: [false; 2], step: Step::default() }
    }

    pub(super) fn config(&self) -> Config {
        *self.configs.last().expect("the first configuration")
    }

    pub(super) fn has_failed_stop(&self, group: usize) -> bool {
        self.has_failed_stop[group]
    }

    pub(super) fn on_command(&mut self, preview: &Preview, running: &[Instance]) {
        let previewed = GROUPS.map(|name| {
            let change = preview.groups.iter().find(|it| it.group.as_str() == name);
            change.map_or(Impact::KeepsRunning, |it| it.effect)
        });
        let works = [0, 1].map(|group| {
            !self.has_failed_stop[group]
                && self.configs.iter().any(|config| runs_exactly(config, group, running))
        });
        self.step = Step { previewed, works, ..Step::default() };
    }

    pub(super) fn on_accepted_edit(&mut self, config: Config) {
        self.configs.push(config);
    }

    pub(super) fn on_refusal(&mut self) {
        self.step.is_refused = true;
    }

    pub(super) fn on_failed_start(&mut self) {
        self.step.has_failed_call = true;
    }

    pub(super) fn on_failed_stop(&mut self, group: usize) {
        self.has_failed_stop[group] = true;
        self.step.has_failed_call = true;
    }

    /// `runs_already`: the same thing runs by some entry.
    pub(super) fn judge_start(&self, runs_already: bool) -> Option<Finding> {
        let needless = self.step.is_refused.then_some(Fault::RefusalChangesSomething);
        runs_already.then_some(Fault::RunsTwice).or(needless).map(Finding::Fault)
    }

    /// Judges the beginning of a stop of what runs by this entry. `caller` is the group for which
    /// the agent is called.
    pub(super) fn judge_stop(&mut self, stopped: Entry, caller: &str) -> Option<Finding> {
        let group = stopped.group;
        let entries = self.configs.iter().flat_map(|config| config.entries());
        let mut of_caller =
            entries.filter(|it| it.thing == stopped.thing && GROUPS[it.group] == caller);
        let is_external = |it: Entry| it.agent(self.things).starts_with("ocf:");
        let has_claims = !is_external(stopped) && !of_caller.any(is_external);
        let worked = std::mem::take(&mut self.step.works[group]);
        Some(match self.step.previewed[group] {
            _ if self.step.is_refused => Finding::Fault(Fault::RefusalChangesSomething),
            _ if !worked => return None,
            Impact::Restarts | Impact::Moves | Impact::Stops => return None,
            _ if self.step.has_failed_call => Finding::Excused(Excuse::PreviewAssumesSuccess),
            Impact::Deferred if !has_claims && caller != GROUPS[group] => {
                Finding::Excused(Excuse::StopByNewGroup)
            }
            Impact::Deferred => Finding::Fault(Fault::StopsThoughDeferred),
            _ => Finding::Fault(Fault::StopsUnannounced),
        })
    }

    /// Whether each group runs its configured resources and nothing else, and the status agrees.
    pub(super) fn is_finished(&self, running: &[Instance], status: &Status) -> bool {
        let config = self.config();
        let listed = status.groups.iter().map(|it| it.id.as_str());
        running.len() == config.entries().count()
            && config.groups().all(|group| runs_exactly(&config, group, running))
            && listed.eq(config.groups().map(|it| GROUPS[it]))
            && status.groups.iter().all(|it| it.phase == GroupPhase::Running && !it.change_waits)
    }
}

/// Whether one node runs the group as this configuration defines it.
fn runs_exactly(config: &Config, group: usize, running: &[Instance]) -> bool {
    let own = || running.iter().filter(|it| it.entry.group == group);
    let nodes = BTreeSet::from_iter(own().map(|it| &it.node));
    let entries = BTreeSet::from_iter(own().map(|it| it.entry));
    nodes.len() == 1 && entries.into_iter().eq(config.entries_of(group))
}
