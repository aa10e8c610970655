//! `power_on_after_fencing`: switches a fenced machine on again, so that redundancy returns.

use super::attempt::Attempt;
use super::{Fences, Why};
use crate::consensus::View;
use crate::data::output::Output;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};

/// A machine that has to be fenced again within this time needs a person.
const ONCE_IN: Span = Span::secs(24 * 3600);

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct PowerOn {
    due: SortedSet<NodeId>,
    last: SortedMap<NodeId, Time>,
}

impl PowerOn {
    /// A machine that was off already, or that an operator has fenced, is meant to be off.
    pub(super) fn note(&mut self, env: &Env, target: &NodeId, attempt: &Attempt) {
        let is_wanted = env.config.as_ref().is_some_and(|it| it.power_on_after_fencing);
        let is_first = self.last.get(target).is_none_or(|at| env.now.since(*at) >= ONCE_IN);
        if is_wanted && is_first && attempt.switched && !matches!(attempt.why, Why::Operator(_)) {
            self.due.insert(target.clone());
        }
    }
}

impl Fences {
    /// For a coordinator whose plan has changed nothing. `runs`: that node runs that group.
    pub(crate) fn power_on_after_takeover(
        &mut self,
        view: View<'_>,
        runs: impl Fn(&NodeId, &GroupId) -> bool,
        out: &mut Outbox<super::Effect>,
    ) {
        let PowerOn { due, last } = &mut self.power_on;
        due.retain(|node| view.peers().get(node).is_some_and(|peer| peer.is_proved_dead()));
        let Some(record) = view.record().filter(|_| !due.is_empty()) else { return };

        let mut grants = record.grants.iter();
        if grants.all(|(id, it)| !due.contains(&it.owner) && runs(&it.owner, id)) {
            for node in std::mem::take(due) {
                last.insert(node.clone(), view.env.now);
                out.event(EventData::PoweringOn { node: node.clone() });
                out.output(Output::PowerOn { target: node });
            }
        }
    }
}
