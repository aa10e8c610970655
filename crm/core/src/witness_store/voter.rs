//! Runs a witness's consensus on the stored value. There is no other voting logic for a store.

use crate::consensus::Consensus;
use crate::data::packet::Message;
use crate::data::record::Stored;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::WITNESS;
use crate::outbox::{Item, Outbox};
use crate::types::id::{Incarnation, NodeId, WriteId};
use crate::types::time::Time;

/// What a witness does with one message.
pub(super) struct Reaction {
    pub(super) stored: Stored,
    /// The replies are valid only once `stored` has been written to the store.
    pub(super) replies: Vec<Message>,
    /// The message holds a record that does not descend from the witness's committed one (H35).
    pub(super) diverged: bool,
}

/// Starts a witness from `stored`, and gives it one message. Its clock stands at zero, and it reads
/// no configuration.
pub(super) fn react(stored: &Stored, from: &NodeId, message: Message) -> Reaction {
    let env =
        &Env::new(Time(0), NodeId::new(WITNESS), Incarnation::default(), |_| Err(String::new()));
    let members = &Membership::new(env.now, false);
    let (mut witness, mut out) = (Consensus::new(stored.clone(), 0), Outbox::new());
    let all_writes = WriteId(u64::MAX);
    witness.load(env, members, &mut out);
    while witness.on_written(env, members, all_writes, &mut out) {}

    // Without a configuration, nothing is proved stopped.
    let nothing_runs = false;
    match message {
        Message::PreVote { epoch } => {
            witness.on_pre_vote(env, members, nothing_runs, from, epoch, &mut out)
        }
        Message::VoteRequest { epoch } => {
            witness.on_vote_request(env, members, nothing_runs, from, epoch, &mut out)
        }
        Message::Propose { epoch, record } => {
            witness.on_propose(env, members, from, epoch, *record, &mut out)
        }
        _ => {}
    }
    while witness.on_written(env, members, all_writes, &mut out) {}

    let replies = out.into_items().into_iter().filter_map(|item| match item {
        Item::Message(_, message) => Some(*message),
        Item::Output(_) | Item::Effect(_) => None,
    });
    let view = witness.view(env, members);
    Reaction {
        stored: Stored { writes: stored.writes, ..view.stored().clone() },
        replies: replies.collect(),
        diverged: view.fork().is_some(),
    }
}
