//! A node leaves the cluster cleanly: it asks the coordinator, waits for its groups to stop, and
//! exits (R14).

use crate::commands::Commands;
use crate::consensus::View;
use crate::data::packet::{GroupPhase, Message};
use crate::data::record::Record;
use crate::data::status::event::EventData;
use crate::local_groups::LocalGroups;
use crate::local_groups::shutdown::longest_stop;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::planning::served::holder;
use crate::types::hashing::hash_by;
use crate::types::id::{NodeId, RequestId};
use crate::types::time::{Span, Time};

/// Added to the time that the local groups may take to stop, one after another.
const MARGIN: Span = Span::secs(15);

/// R47: how long a group keeps serving here while another copy catches up. Together with the
/// longest stop, this stays within the 15 minutes that the daemon allows for a shutdown.
const LONGEST_WAIT_FOR_COPIES: Span = Span::secs(240);

/// Time between two requests to leave.
const ASK_EVERY: Span = Span::secs(1);

#[derive(Clone, Debug, Default)]
pub(crate) struct Leaving {
    /// When the daemon ends at the latest.
    until: Option<Time>,
    /// Set while the node has time to wait for other copies.
    waits_until: Option<Time>,
    asked: Option<Time>,
    /// How often the node has asked again.
    repeats: u64,
    leaderless_since: Option<Time>,
    /// Since when the node waits only for an update of the ledgers.
    agreed_since: Option<Time>,
}

hash_by!(Leaving: until waits_until asked leaderless_since agreed_since; without repeats);

/// The effects of leaving on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    Begun,
    /// Ask the coordinator to let this node leave.
    Ask(RequestId),
    /// The time to wait for other copies is over.
    StopWaiting,
    StepDown,
    Halt {
        reason: String,
        failed: bool,
    },
}

impl Leaving {
    /// Returns the number of the first request.
    fn begin(&mut self, now: Time, until: Time) -> RequestId {
        (self.until, self.asked) = (Some(until), Some(now));
        self.waits_until = Some(now + LONGEST_WAIT_FOR_COPIES);
        self.request()
    }

    fn has_begun(&self) -> bool {
        self.until.is_some()
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.until.into_iter().chain(self.waits_until).min()
    }

    /// The number of the last request. These numbers count down from the highest one, which no
    /// shell reaches.
    fn request(&self) -> RequestId {
        RequestId(u64::MAX - self.repeats)
    }

    /// A new number, if it is time. The coordinator would repeat its answer to the old one.
    fn ask_again(&mut self, now: Time) -> Option<RequestId> {
        if self.asked.is_some_and(|at| now.since(at) < ASK_EVERY) {
            return None;
        }
        (self.asked, self.repeats) = (Some(now), self.repeats + 1);
        Some(self.request())
    }

    /// For how long the node has known no coordinator.
    fn leaderless_for(&mut self, now: Time, has_coordinator: bool) -> Span {
        if has_coordinator {
            self.leaderless_since = None;
            return Span::ZERO;
        }
        now.since(*self.leaderless_since.get_or_insert(now))
    }

    pub(crate) fn begin_leaving(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        if self.has_begun() {
            return;
        }
        let request = self.begin(view.env.now, view.env.now + longest_stop(view) + MARGIN);
        out.push(Effect::Begun);
        out.event(EventData::Leaving);
        out.push(Effect::Ask(request));
    }

    pub(crate) fn leave_if_done(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        commands: &Commands,
        out: &mut Outbox<Effect>,
    ) {
        self.wait_for_copies(view, local, out);
        let Some(until) = self.until else { return };

        // A record without a configuration in force: which groups run here is not known (R14).
        let readable = view.env.config.is_some() || view.record().is_none();
        let stopped = readable && local.executor().everything_stopped();
        if view.env.now >= until {
            let reason = if stopped {
                "left without the cluster's agreement; the others may have to fence this node"
            } else {
                "left with something that did not stop in time; the others must fence this node"
            };
            out.push(Effect::Halt { reason: reason.to_owned(), failed: !stopped });
            return;
        }

        let hands_off = view.fork().is_none()
            && view.applied().is_some_and(|o| o.record.intents.maintenance.is_some());
        // An idle node leaves normally, because the other node of a pair needs its vote.
        let is_idle =
            stopped && view.record().is_some_and(|it| it.groups_run_by(&view.env.id) == 0);
        if hands_off && !is_idle {
            out.push(Effect::Halt {
                reason: "left during maintenance; what runs here keeps running".to_owned(),
                failed: false,
            });
            return;
        }

        self.ask_again_to_leave(view, commands, out);
        let can_own = view.fork().is_none()
            && view.env.config.as_ref().is_some_and(|c| c.node(&view.env.id).is_some());
        // During maintenance its services are left as they are.
        let is_at_rest = hands_off || local.services_are_at_rest();
        if !stopped || !is_at_rest {
            return;
        }

        // This leaving node cannot apply the others' decisions, and its reports do not count (R14).
        if view.unreadable_config().is_some() {
            out.push(Effect::Halt {
                reason: "left; it does not understand the newest configuration, and the others \
                         may have to fence this node"
                    .to_owned(),
                failed: false,
            });
            return;
        }
        if view.record().is_some() && !can_own {
            out.push(Effect::Halt {
                reason: "left; this node can own nothing".to_owned(),
                failed: false,
            });
            return;
        }

        if self.leaderless_for(view.env.now, view.coordinator().is_some())
            >= view.env.timing.deadtime * 2
        {
            let reason = "left; nobody coordinates, and nothing runs here".to_owned();
            out.push(Effect::Halt { reason, failed: false });
            return;
        }

        // A diverged node can take over neither groups nor the vote.
        let others =
            view.peers().iter().any(|(name, peer)| peer.alive && !view.is_refused_by(name));
        if !others || view.record().is_none() {
            out.push(Effect::Halt {
                reason: "left; this was the last node that was heard".to_owned(),
                failed: false,
            });
            return;
        }

        let agreed = view.applied().is_some_and(|applied| {
            let record = &applied.record;
            let owns = record.grants.values().any(|grant| grant.owner == view.env.id);

            // R14: of two voters, the one that stays must be able to continue alone.
            let votes = record.voters.contains_key(&view.env.id)
                || record.old_voters.contains_key(&view.env.id);
            let pair = record.voters.len().max(record.old_voters.len()) == 2;
            // With a witness the leaving node keeps its vote, and waits only if another node could
            // lead.
            let beside_witness = record.voters.keys().any(|name| name.as_str() == WITNESS);
            let mut nodes = applied.cluster.nodes.iter();
            let another_could_lead = nodes.any(|node| {
                node.voter
                    && !record.voters.contains_key(&node.id)
                    && view.peers().get(&node.id).is_some_and(|peer| peer.alive)
            });
            let bound_by_pair = votes && (!beside_witness || another_could_lead);

            // The only voter would leave no node that can decide, so it waits until another voter
            // is added.
            let sole = record.voters.len() == 1 && record.voters.contains_key(&view.env.id);
            let bound = owns
                || sole
                || (pair && bound_by_pair)
                || awaits_witness(view, record)
                || (votes && awaits_other_stops(view, record, until));

            // A proposal that only this node has would look like a divergence at its return.
            let is_proposing = view.coordinating().is_some() && record.stamp != view.stamp();
            record.intents.leaving.contains(&view.env.id) && !bound && !is_proposing
        });

        if agreed && !self.awaits_ledger(view, local) {
            out.push(Effect::StepDown);
            if view.coordinating().is_some() {
                let peers = view.peers().keys().filter(|name| !view.env.is_witness_store(name));
                peers.for_each(|name| out.send(name, Message::Farewell));
            }
            out.push(Effect::Halt { reason: "left in order".to_owned(), failed: false });
        }
    }

    /// The coordinator needs a last report of a primary, and would otherwise wait until this node
    /// counts as lost. If the promotion has not taken effect, that report lets the role go back to
    /// the former primary. It is awaited for a moment.
    fn awaits_ledger(&mut self, view: View<'_>, local: &LocalGroups) -> bool {
        let (me, now) = (&view.env.id, view.env.now);
        let mut ledgers = view.applied().into_iter().flat_map(|it| &it.record.ledgers);
        let is_awaited = ledgers.any(|(service, ledger)| {
            let copy = local.report().copies.get(service);
            let is_outdated = copy.is_some_and(|copy| ledger.is_outdated(copy));
            ledger.primary == *me && (ledger.former().is_some() || is_outdated)
        });
        is_awaited && now.since(*self.agreed_since.get_or_insert(now)) < view.env.timing.deadtime
    }

    /// R47: the time for which the coordinator keeps a group here does not count against its stop.
    /// Nor does the time for which a standby waits for its primary's stop (R14).
    fn wait_for_copies(&mut self, view: View<'_>, local: &LocalGroups, out: &mut Outbox<Effect>) {
        let (Some(limit), now) = (self.waits_until, view.env.now) else { return };
        let is_kept = view.applied().is_some_and(|applied| {
            applied.cluster.groups.iter().any(|group| {
                applied.cluster.has_data_copies(group)
                    && holder(&applied.record, &group.id) == Some(&view.env.id)
                    && local.executor().phase(&group.id) == GroupPhase::Running
            })
        });
        if is_kept || local.keeps_a_standby(view) {
            self.until = self.until.max(Some(now.min(limit) + longest_stop(view) + MARGIN));
        }

        if limit <= now {
            self.waits_until = None;
            out.push(Effect::StopWaiting);
        }
    }

    /// The request can be lost with a coordinator, or undone by an older report that arrives late.
    fn ask_again_to_leave(
        &mut self,
        view: View<'_>,
        commands: &Commands,
        out: &mut Outbox<Effect>,
    ) {
        let known = view
            .applied()
            .is_none_or(|applied| applied.record.intents.leaving.contains(&view.env.id));
        if known || commands.is_waiting(self.request()) {
            return;
        }
        if let Some(request) = self.ask_again(view.env.now) {
            out.push(Effect::Ask(request));
        }
    }
}

/// R14: when a whole site shuts down, an owner needs its quorum and the other copies of its data
/// until its groups have stopped. Otherwise its watchdog would reset it.
fn awaits_other_stops(view: View<'_>, record: &Record, until: Time) -> bool {
    let is_stopping = |node: &NodeId| {
        view.peers().get(node).is_some_and(|peer| peer.alive) && view.is_leaving(node)
    };
    view.env.now + view.env.timing.deadtime < until
        && record.grants.values().any(|grant| is_stopping(&grant.owner))
}

/// R14: a node of a pair stays until the other one has reached the witness, or the witness has lost
/// its vote. A store is asked only now and then, so an earlier answer does not count.
fn awaits_witness(view: View<'_>, record: &Record) -> bool {
    let parting = view.parting_pair(record).filter(|(leaves, _)| *leaves == view.env.id);
    let Some((leaves, stays)) = parting else { return false };
    let witness = NodeId::new(WITNESS);
    // The coordinator may have proposed the witness's removal already.
    let votes = |record: &Record| record.voters.contains_key(&witness);
    if !votes(record) || !view.record().is_some_and(votes) {
        return votes(record) || record.old_voters.contains_key(&witness);
    }

    let beat = view.peers().get(&stays).and_then(|peer| peer.heartbeat.as_ref());
    let store = beat.and_then(|beat| beat.witness_store.as_ref());
    !view.reaches_witness(&stays)
        || store.is_some_and(|it| !it.answered_since_leave.contains(&leaves))
}
