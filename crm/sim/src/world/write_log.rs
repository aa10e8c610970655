//! Logs a daemon's disk writes and the claims that it sent meanwhile, in order. The log is replayed
//! on a real store, with a power cut at every step.

use crate::queue::Seat;
use crm_core::data::packet::{Message, Packet};
use crm_core::data::record::Stored;
use crm_core::types::id::{Epoch, NodeId, Stamp, WriteId};

/// One thing that a daemon did with its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A daemon starts, and reads this state.
    Starts(Box<Stored>),
    Writes(WriteId, Box<Stored>),
    /// Everything up to this write is on the disk, and the daemon knows.
    Synced(WriteId),
    /// The daemon sends a claim that its disk must not forget.
    Says(Claim),
}

/// The facts in a message on which other nodes may rely from now on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The kind of the message.
    pub what: &'static str,
    pub epoch: Epoch,
    /// The candidate for which the node votes in this epoch, if the message names one.
    pub vote: Option<NodeId>,
    /// The node has this record, or a newer one.
    pub stamp: Stamp,
    /// The number of writes to the node's store.
    pub writes: u64,
}

/// The log of all machines. A world keeps it only on request.
#[derive(Clone, Debug, Default)]
pub struct Diary(Option<Vec<(Seat, Entry)>>);

impl Diary {
    /// Starts logging.
    pub fn open(&mut self) {
        self.0.get_or_insert_default();
    }

    /// The entries of one machine.
    #[must_use]
    pub fn of(&self, seat: Seat) -> Vec<Entry> {
        let all = self.0.iter().flatten();
        all.filter(|(at, _)| *at == seat).map(|(_, entry)| entry.clone()).collect()
    }

    pub(crate) fn note(&mut self, seat: Seat, entry: impl FnOnce() -> Entry) {
        if let Some(entries) = &mut self.0 {
            entries.push((seat, entry()));
        }
    }

    pub(crate) fn says(&mut self, seat: Seat, own: &NodeId, packet: &Packet) {
        if let Some(entries) = &mut self.0
            && let Some(claim) = claim(own, packet)
        {
            entries.push((seat, Entry::Says(claim)));
        }
    }
}

fn claim(own: &NodeId, packet: &Packet) -> Option<Claim> {
    let claim = |what, epoch: &Epoch, vote: Option<&NodeId>, stamp: Stamp| Claim {
        what,
        epoch: *epoch,
        vote: vote.cloned(),
        stamp,
        writes: 0,
    };
    Some(match &packet.message {
        Message::Heartbeat(beat) => {
            Claim { writes: beat.writes, ..claim("heartbeat", &beat.epoch, None, beat.stamp) }
        }
        Message::VoteRequest { epoch } => {
            claim("request for votes", epoch, Some(own), Stamp::default())
        }
        // A vote's record is offered to the candidate, and may be ahead of the disk. No node counts
        // that record as persisted by the voter.
        Message::Vote { epoch, .. } => claim("vote", epoch, Some(&packet.to), Stamp::default()),
        Message::Propose { epoch, record } => claim("proposal", epoch, Some(own), record.stamp),
        Message::Accepted { epoch, stamp, .. } => claim("acknowledgement", epoch, None, *stamp),
        Message::Committed { epoch, stamp } => claim("commit", epoch, Some(own), *stamp),
        _ => return None,
    })
}
