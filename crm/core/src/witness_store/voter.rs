//! Runs the core of a witness on the stored value. There is no other voting logic for a store.

use crate::Output;
use crate::consensus::record::Stored;
use crate::membership::peer::Peer;
use crate::membership::session::Session;
use crate::model::WITNESS;
use crate::node::{Node, Start};
use crate::protocol::packet::Message;
use crate::rules::Rules;
use crate::types::id::{Incarnation, NodeId, WriteId};
use crate::types::time::Time;

/// What a witness does with one message.
pub(super) struct Reaction {
    pub(super) stored: Stored,
    /// They are true only once `stored` is in the store.
    pub(super) replies: Vec<Message>,
    /// The message holds a record that does not descend from the witness's committed one (H35).
    pub(super) diverged: bool,
}

/// Starts a witness from `stored`, and gives it one message. Its clock stands at zero, and it reads
/// no configuration.
pub(super) fn react<R: Rules>(stored: &Stored, from: &NodeId, message: Message) -> Reaction {
    let (now, all_writes) = (Time(0), WriteId(u64::MAX));
    let start = Start {
        id: NodeId::new(WITNESS),
        incarnation: Incarnation::default(),
        seed: 0,
        stored: stored.clone(),
        parse: |_| Err(String::new()),
        joining: false,
        watchdog_left_armed: false,
        first_since_boot: false,
        maintenance_seen: None,
    };
    let mut witness = Node::<R>::new(now, start);
    let session = Session::with_live(Incarnation::default());
    witness.peers.insert(from.clone(), Peer { session, ..Peer::new(now, 0) });
    witness.on_written(all_writes);
    match message {
        Message::PreVote { epoch } => witness.on_pre_vote(from, epoch),
        Message::VoteRequest { epoch } => witness.on_vote_request(from, epoch),
        Message::Propose { epoch, record } => witness.on_propose(from, epoch, *record),
        _ => {}
    }
    witness.on_written(all_writes);
    let sent = witness.outputs.into_iter().filter_map(|output| match output {
        Output::Send { packet, .. } => Some(packet.message),
        _ => None,
    });
    Reaction {
        stored: Stored { writes: stored.writes, ..witness.store.newest },
        replies: sent.collect(),
        diverged: witness.authority.fork().is_some(),
    }
}
