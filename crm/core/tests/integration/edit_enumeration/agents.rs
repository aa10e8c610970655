//! The agents: what runs on each node, and what a call does to it.

use super::config::GROUPS;
use super::things::{Entry, TYPO, Things, mount_point, parameters};
use crm_core::data::operation::{Action, INVALID, OpOutcome, OpResult, Operation};
use crm_core::model::Resource;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;

const QUICK_CALL: Span = Span::millis(20);
const SLOW_STOP: Span = Span::secs(2);

/// A thing that runs, with the entry that has started it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Instance {
    pub(super) node: NodeId,
    pub(super) entry: Entry,
}

#[derive(Clone)]
pub(super) struct Agents {
    things: &'static Things,
    /// A thing counts as running from the beginning of its start to the end of its stop.
    pub(super) running: Vec<Instance>,
    /// Only one group is slow, because two equally slow stops would hide a start that did not wait.
    pub(super) slow_group: Option<usize>,
    /// The group whose stops fail and leave everything running.
    pub(super) failing_group: Option<usize>,
}

/// What a call does, apart from answering.
pub(super) enum Effect {
    None,
    Starts(Instance),
    Stops(Instance),
    FailsToStart(usize),
    FailsToStop(Instance),
}

impl Agents {
    pub(super) fn new(things: &'static Things) -> Agents {
        Agents { things, running: Vec::new(), slow_group: None, failing_group: None }
    }

    /// Decides what a call does, and how long it takes.
    pub(super) fn plan(&self, node: &NodeId, call: &Operation) -> (Effect, Span) {
        let group = group_number(&call.group);
        let found = self.find(node, &call.group, &call.spec).cloned();
        let effect = match (call.action, self.entry(&call.group, &call.spec), found) {
            _ if !call.validates.is_empty() => Effect::None,
            (Action::Start, None, _) => Effect::FailsToStart(group),
            (Action::Start, Some(entry), _) => {
                Effect::Starts(Instance { node: node.clone(), entry })
            }
            (Action::Stop, _, Some(it)) if self.failing_group == Some(it.entry.group) => {
                Effect::FailsToStop(it)
            }
            (Action::Stop, _, Some(it)) => Effect::Stops(it),
            _ => Effect::None,
        };
        let is_slow = matches!(effect, Effect::Stops(_)) && self.slow_group == Some(group);
        (effect, if is_slow { SLOW_STOP } else { QUICK_CALL })
    }

    /// The answer at the end of a call that has not failed.
    pub(super) fn answer(&self, node: &NodeId, call: &Operation) -> OpResult {
        let mut result = OpResult::of(OpOutcome::Done);
        if call.validates.iter().any(|it| it.spec.id.as_str() == TYPO.0) {
            result.outcome = OpOutcome::Failed { code: 1 };
            result.attributes.insert(INVALID.into(), TYPO.0.into());
        } else if call.validates.is_empty()
            && call.action == Action::Status
            && self.find(node, &call.group, &call.spec).is_none()
        {
            result.outcome = OpOutcome::NotRunning;
        }
        if call.spec.observe_everywhere {
            result.attributes.insert("eligible".into(), "yes".into());
        }
        result
    }

    /// The instance that the agent of this resource takes for its own.
    pub(super) fn find(
        &self,
        node: &NodeId,
        group: &GroupId,
        resource: &Resource,
    ) -> Option<&Instance> {
        let entry = self.entry(group, resource)?;
        self.running.iter().find(|it| it.node == *node && self.recognises(entry, it.entry))
    }

    /// `process` finds only what it has started under the same names. The other agents examine the
    /// machine, where a mount at another directory is not theirs.
    pub(super) fn recognises(&self, asked: Entry, runs: Entry) -> bool {
        let at = |it: Entry| mount_point(it.definition(self.things));
        asked.thing == runs.thing
            && match asked.agent(self.things) {
                "process" => (asked.group, asked.is_renamed) == (runs.group, runs.is_renamed),
                _ => at(asked) == at(runs),
            }
    }

    /// `None` for [`TYPO`].
    fn entry(&self, group: &GroupId, resource: &Resource) -> Option<Entry> {
        let name = resource.id.as_str();
        let thing = self.things.iter().position(|it| it.names.contains(&name))?;
        let first = parameters(self.things[thing].definitions[0]);
        let first = first.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Some(Entry {
            group: group_number(group),
            thing,
            is_renamed: name != self.things[thing].names[0],
            is_changed: resource.params != first,
        })
    }
}

fn group_number(group: &GroupId) -> usize {
    GROUPS.iter().position(|it| *it == group.as_str()).expect("one of the two groups")
}
