//! The coordinator's requests for the precheck of a move, and the nodes' answers (R36).

use super::effect::Effect;
use super::requests::{Question, Requests};
use super::scene::Scene;
use crate::outbox::Outbox;
use crate::placement::Objection;
use crate::types::id::{Epoch, NodeId};

#[derive(Clone, Debug, Hash)]
pub(crate) struct Prechecks(Requests);

impl Prechecks {
    pub(crate) fn new(epoch: Epoch) -> Prechecks {
        Prechecks(Requests::new(epoch))
    }

    pub(crate) fn requests(&self) -> &Requests {
        &self.0
    }

    /// Keeps exactly these questions open. A new one does not wait for the next heartbeat.
    pub(crate) fn ask(
        &mut self,
        scene: Scene<'_>,
        questions: Vec<Question>,
        out: &mut Outbox<Effect>,
    ) {
        let own = &scene.view.env.id;
        let asked = self.0.ask(questions);
        out.push(Effect::CheckMoves(self.0.addressed_to(own)));
        for node in asked {
            if node != *own && makes_prechecks(scene, &node) {
                out.push(Effect::SendHeartbeat(node));
            }
        }
    }

    /// What the asked node has found against the move, or that its answer is still missing.
    pub(crate) fn objection(&self, scene: Scene<'_>, question: &Question) -> Option<Objection> {
        let Question { asked, group, .. } = question;
        if !makes_prechecks(scene, asked) {
            return None;
        }
        let report = scene.last_report(asked)?;
        if report.groups.get(group).is_some_and(|state| state.held_edit().is_some()) {
            return Some(Objection::EditFails { group: group.clone() });
        }
        match report.readiness.as_ref()?.moves.get(group) {
            Some((_, Some(why))) => {
                Some(Objection::Found { node: asked.clone(), why: why.clone() })
            }
            Some((request, _)) if self.0.is_answered(question, Some(*request)) => None,
            _ => Some(Objection::Checking { node: asked.clone(), group: group.clone() }),
        }
    }
}

fn makes_prechecks(scene: Scene<'_>, node: &NodeId) -> bool {
    scene.last_report(node).is_some_and(|report| report.readiness.is_some())
}
