//! A node writes state to its disk before it sends it to other nodes (AS1, R2, R3, R4, R8, R9).
//!
//! Every change of the store is one write. An action that depends on the write waits here and is
//! done when the shell says `Written`. A later write covers the earlier ones.

use super::stored_state::After;
use super::{Consensus, Effect};
use crate::data::output::Output;
use crate::data::packet::Message;
use crate::data::record::Record;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::Timing;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::WriteId;

impl Consensus {
    /// Writes the store; `after` is done once it is durable.
    pub(super) fn persist(
        &mut self,
        env: &Env,
        members: &Membership,
        after: After,
        out: &mut Outbox<Effect>,
    ) {
        let before = self.store.durable();
        let at_once = match &after {
            After::Vote { .. } => !Rule::VoteIsPersisted.holds(),
            After::Accepted { .. } => !Rule::RecordIsPersisted.holds(),
            _ => false,
        };
        let write =
            self.store.begin_write(env.now, if at_once { After::Nothing } else { after.clone() });
        let mut stored = Box::new(self.store.newest.clone());
        if !Rule::EpochIsPersisted.holds() && matches!(after, After::Accepted { .. }) {
            stored.epoch = before.epoch;
        }
        out.output(Output::Write { write, stored });
        if at_once {
            self.store.believe_too_early();
            self.follow_up(env, members, after, out);
        }
    }

    /// Writes why this node must not act, so that a restart does not erase it (H35, R27).
    pub(crate) fn persist_faults(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let (fork, refused_for) = (self.authority.fork(), members.refused_for());
        let stored = &self.store.newest;
        if (fork, refused_for) == (stored.fork.as_ref(), stored.refused_for) {
            return;
        }

        self.store.newest.fork = fork.cloned();
        self.store.newest.refused_for = refused_for;
        self.persist(env, members, After::Nothing, out);
    }

    /// Ends the oldest open write if `write` covers it. Call it until it returns false.
    pub(crate) fn on_written(
        &mut self,
        env: &Env,
        members: &Membership,
        write: WriteId,
        out: &mut Outbox<Effect>,
    ) -> bool {
        let Some((after, given)) = self.store.end_write(write) else { return false };
        self.store_answers(env.now.since(given), out);
        self.follow_up(env, members, after, out);
        true
    }

    fn follow_up(
        &mut self,
        env: &Env,
        members: &Membership,
        after: After,
        out: &mut Outbox<Effect>,
    ) {
        match after {
            After::Nothing => {}
            After::Vote { to, epoch } => self.send_vote(&to, epoch, out),
            After::Stand { epoch } => self.ask_for_votes(env, members, epoch, out),
            After::Learnt => self.apply_if_committed(env, members, out),
            After::Proposed { stamp } => self.on_own_record_written(env, members, stamp, out),
            After::Accepted { to, epoch, stamp } => {
                // If a higher epoch was adopted meanwhile, this acknowledgement would be false.
                if epoch == self.store.newest.epoch && self.stamp() == stamp {
                    let store = self.store.newest.store;
                    self.ask_for_renewal(env, &to, out);
                    out.send(&to, Message::Accepted { epoch, stamp, store });
                    out.push(Effect::ApplyIfCommitted);
                }
            }
        }
    }

    /// Makes the newest record's configuration the one in use for addresses and timing. Returns
    /// that timing, which the caller's `env` does not have yet.
    pub(super) fn use_newest_config(&mut self, env: &Env, out: &mut Outbox<Effect>) -> Timing {
        let Some(record) = &self.store.newest.record else { return env.timing };
        let text = record.config.text.clone();
        match env.parser.parse(&text) {
            Ok(cluster) => {
                let timing = cluster.timing;
                self.authority.unreadable_config = None;
                self.forget_successors(&cluster);
                out.push(Effect::Configured { cluster, text });
                timing
            }
            Err(reason) => {
                let reason = format!(
                    "this node cannot read the cluster's configuration: {reason}. It starts and \
                     stops nothing and cannot be the coordinator. Check whether it runs an older \
                     version of crm"
                );
                out.event(EventData::ConfigUnreadable { message: reason.clone() });
                // A witness has no use for the groups in the configuration.
                self.authority.unreadable_config = (!env.is_witness()).then_some(reason);
                env.timing
            }
        }
    }

    /// Makes this the newest record. Returns whether its configuration is another one.
    pub(super) fn replace_record(
        &mut self,
        env: &Env,
        record: Record,
        out: &mut Outbox<Effect>,
    ) -> bool {
        // Only a node that votes alone commits records that no other node has.
        let before_shutdown = self.store.newest.before_shutdown_with(&env.id, &record);
        self.store.newest.before_shutdown = before_shutdown.filter(|_| self.votes_alone(env));

        let new_config = self.record().is_none_or(|own| own.config.digest != record.config.digest);
        out.push(Effect::RecordReplaced { needs: record.needs });
        self.store.newest.record = Some(record);
        new_config
    }
}
