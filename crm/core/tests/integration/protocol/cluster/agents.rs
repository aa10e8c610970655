//! What the agents do on a machine, and what they answer.

use super::Lab;
use crm_core::Input;
use crm_core::data::guard::EarlyTakeover;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::data::rollback::DataHistory;
use crm_core::types::id::NodeId;

/// What an operation acts on: a resource that has a name of its own is one thing, whichever group has it.
fn thing(op: &Operation) -> String {
    match op.resource.as_str() {
        "r" => op.group.to_string(),
        thing => thing.to_owned(),
    }
}

impl Lab {
    /// Carries out an operation and tells the node its result.
    pub(super) fn finish(&mut self, name: NodeId, op: &Operation) {
        if let Some(roles) = &op.word.roles {
            let result = self.call_database(&name, op, roles);
            return self.handle(&name, Input::Finished { op: op.op, result });
        }
        let now = self.now;
        let key = thing(op);
        let Some(machine) = self.machines.get_mut(&name) else { return };
        let own = (op.group.clone(), key.clone());
        let unseen = self.agents_know_their_own && !machine.begun.contains(&own);
        let unplugged = self.unplugged.contains(&name);
        let runs = machine.running.contains(&key);
        let taken = self.asks_first
            && self.machines.iter().any(|(at, m)| *at != name && m.running.contains(&key));
        let Some(machine) = self.machines.get_mut(&name) else { return };
        let outside = match op.action {
            Action::Start if unplugged => Some("no carrier"),
            Action::Start if taken && !runs => Some("another machine has it"),
            Action::Status if unplugged && runs => Some("no carrier"),
            _ => None,
        };
        // A resource named `typo` fails its checks and its start.
        let is_typo = op.validates.iter().any(|it| it.spec.id.as_str() == "typo")
            || (op.action == Action::Start && key == "typo");
        let outcome = match op.action {
            _ if self.without_agents.as_ref() == Some(&name) => OpOutcome::Missing,
            _ if is_typo => OpOutcome::Failed { code: 1 },
            _ if outside.is_some() => OpOutcome::Failed { code: 1 },
            Action::Start if self.refuses.contains(&name) => OpOutcome::Failed { code: 1 },
            _ if self.broken.as_ref() == Some(&name) => OpOutcome::Failed { code: 1 },
            Action::Start => {
                self.done.push(format!("start {key} on {name}"));
                machine.running.insert(key.clone());
                machine.begun.insert(own);
                let holders = self.holders(&key);
                if holders.len() > 1 {
                    self.twice.push(format!("{now} {key} on {holders:?}"));
                }
                OpOutcome::Done
            }
            Action::Stop if unseen => OpOutcome::Done,
            Action::Status if unseen => OpOutcome::NotRunning,
            Action::Stop if machine.stops_fail || self.stop_fails.as_ref() == Some(&name) => {
                OpOutcome::Failed { code: 1 }
            }
            Action::Stop
                if self.failing_stop == Some(op.group.as_str())
                    && machine.running.contains(&key) =>
            {
                OpOutcome::Failed { code: 1 }
            }
            Action::Stop => {
                machine.begun.remove(&own);
                if machine.running.remove(&key) {
                    self.done.push(format!("stop {key} on {name}"));
                }
                OpOutcome::Done
            }
            _ if machine.running.contains(&key) => OpOutcome::Done,
            _ => OpOutcome::NotRunning,
        };
        let mut result = OpResult::of(outcome);
        if op.spec.id.as_str() == "linbit" {
            result.attributes.extend(self.data_attributes.get(&name).cloned().unwrap_or_default());
        }
        if op.spec.observe_everywhere {
            let word = match self.without_copy.contains(&name) {
                _ if unplugged => "no no carrier",
                true => "no its disk is Diskless",
                false => "yes",
            };
            result.attributes.insert("eligible".into(), word.into());
            let attributes = self.data_attributes.get(&name).filter(|_| {
                runs || self.data_on_standbys
                    || op.action == Action::Start
                    || op.word.history == DataHistory::RolledBack
                    || op.word.early_takeover != EarlyTakeover::Off
            });
            result.attributes.extend(attributes.cloned().unwrap_or_default());
            if !runs && self.working_disks.contains(&name) {
                result.attributes.insert("disk_answers".into(), "yes".into());
                result.attributes.insert("peers".into(), "peer=current".into());
            }
        }
        if let Some(why) = outside {
            result.attributes.insert("outside".into(), why.into());
        }
        self.handle(&name, Input::Finished { op: op.op, result });
    }
}
