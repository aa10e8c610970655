//! Logs each change of a grant, and remembers the last ones for `crm why`.

use super::Moves;
use super::evidence::evidence;
use crate::data::record::{Intents, Record};
use crate::data::status::Decision;
use crate::data::status::event::{EventData, GrantChange, MoveMotive};
use crate::outbox::Outbox;
use crate::placement::{Choice, Placement};
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::types::id::GroupId;

/// How many decisions are remembered for each group.
const DECISIONS_MAX: usize = 8;

impl Moves {
    pub(crate) fn decisions(&self, group: &GroupId) -> Vec<Decision> {
        self.decisions.get(group).into_iter().flatten().cloned().collect()
    }

    pub(crate) fn log_decisions(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        placement: &Placement,
        decided: Vec<(GroupId, GrantChange)>,
        out: &mut Outbox<Effect>,
    ) {
        for (group, change) in decided {
            let Some(choice) = placement.groups().get(&group) else { continue };
            let decision = Decision {
                stamp: next.stamp,
                change: change.to_string(),
                reasons: choice.reason.clone(),
                evidence: evidence(scene, &group),
            };
            self.remember(&group, decision);

            let (motive, reason) =
                (motive(&next.intents, &group, choice), choice.reason.to_string());
            out.event(EventData::Decided { group, change, motive, reason });
        }
    }

    pub(super) fn remember(&mut self, group: &GroupId, decision: Decision) {
        let decisions = self.decisions.entry(group.clone()).or_default();
        if decisions.len() == DECISIONS_MAX {
            decisions.pop_front();
        }
        decisions.push_back(decision);
    }
}

fn motive(intents: &Intents, group: &GroupId, choice: &Choice) -> MoveMotive {
    match &choice.node {
        None if intents.cluster_stopped || intents.stopped.contains(group) => {
            MoveMotive::OperatorStop
        }
        Some(node) if intents.pins.get(group) == Some(node) => MoveMotive::OperatorMove,
        _ => MoveMotive::Placement,
    }
}
