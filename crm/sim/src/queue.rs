//! The queue of future events, ordered by time and then by arrival.

use crate::clock::Micros;
use crate::world::sealed_packets::Opened;
use crm_core::data::witness_store::{StoreAction, StoreAnswer};
use crm_core::types::id::{Digest, GroupId, ResourceId, WriteId};
use crm_core::types::time::Time;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::Arc;

/// Position of a machine in its layout.
pub type Seat = usize;

/// Where a datagram on the wire comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Sent by a node, and delivered (perhaps late, perhaps twice, perhaps damaged).
    Genuine,
    /// Recorded by an attacker on the network, and sent again (I9).
    Replayed,
    /// Made by an attacker without this cluster's key, or by another cluster (I9).
    Forged,
}

/// A datagram under way.
#[derive(Clone, Debug)]
pub struct Datagram {
    pub from: Seat,
    pub to: Seat,
    pub link: u8,
    pub bytes: Arc<[u8]>,
    pub origin: Origin,
    pub damaged: bool,
    /// The content, in a world that seals no packets. The datagram then has no bytes.
    pub said: Option<Arc<Opened>>,
}

/// An event. Events of an earlier boot, daemon instance or child are ignored.
#[derive(Clone, Debug)]
pub enum WorldEvent {
    /// A node's own deadline.
    Wake {
        seat: Seat,
        run: u32,
    },
    /// The deadline of the node that runs on a cloned machine.
    CloneWakes,
    Arrives(Datagram),
    Synced {
        seat: Seat,
        run: u32,
        write: WriteId,
        failed: bool,
    },
    /// A child of a daemon ends: by itself, or because it was killed.
    ChildEnds {
        seat: Seat,
        boot: u32,
        child: u64,
        killed: bool,
    },
    /// A child's time is over: the shell kills it.
    ChildTimesOut {
        seat: Seat,
        boot: u32,
        child: u64,
    },
    /// The kernel's notification of a change reaches the daemon.
    Changed {
        seat: Seat,
        boot: u32,
        group: GroupId,
        resource: ResourceId,
    },
    FenceExecutes {
        order: u64,
    },
    FenceReports {
        order: u64,
        off: bool,
    },
    /// A daemon's routine check of the devices of `target` begins.
    PowerAsked {
        seat: Seat,
        target: Seat,
    },
    /// One device answers it.
    PowerRead {
        seat: Seat,
        run: u32,
        target: Seat,
        device: Digest,
        on: bool,
        asked: Time,
    },
    PingEnds {
        seat: Seat,
        run: u32,
        answered: bool,
    },
    /// A request reaches the witness's store.
    StoreExecutes {
        seat: Seat,
        run: u32,
        id: u64,
        action: Arc<StoreAction>,
    },
    StoreAnswers {
        seat: Seat,
        run: u32,
        id: u64,
        answer: Arc<StoreAnswer>,
    },
    /// A probe of a health check begins, or `ends`: whether it passed, and when it began.
    Probe {
        seat: Seat,
        run: u32,
        check: crm_core::data::checks::CheckRun,
        ends: Option<(bool, Micros)>,
    },
    /// A probe that the coordinator has requested.
    Reprobe {
        seat: Seat,
        run: u32,
        check: crm_core::data::checks::CheckRun,
        request: Time,
    },
    ReadinessTurn,
    WatchdogBites {
        seat: Seat,
        boot: u32,
    },
    PowerOn {
        seat: Seat,
    },
    DaemonStarts {
        seat: Seat,
        boot: u32,
    },
    DaemonDies {
        seat: Seat,
        run: u32,
    },
    Thaws {
        seat: Seat,
    },
    /// A machine that stood still goes on.
    Resumes {
        seat: Seat,
    },
    /// The fault, operator or step of the plan with this number.
    FaultBegins {
        fault: usize,
    },
    FaultEnds {
        fault: usize,
    },
    OperatorActs {
        act: usize,
    },
    /// Packets held back on a path are let go.
    ReleaseHeld {
        from: Seat,
        to: Seat,
    },
    /// Everything heals now.
    Heals,
    /// The operator checks whether the healed cluster needs any commands.
    TidiesUp,
    /// A step of the phases after healing.
    Phase,
    /// The external manager of the roles checks them and decides.
    RolesTurn,
    /// Clients write to the managed databases, and standbys receive.
    DatabasesTurn,
    /// Primaries write, and DRBD notices what has changed.
    DrbdTurn,
    /// The regular check of the memory bounds.
    MemoryCheck,
}

#[derive(Clone, Debug)]
struct Entry {
    at: Micros,
    number: u64,
    what: WorldEvent,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.number == other.number
    }
}
impl Eq for Entry {}
impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Entry) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Entry {
    // Reversed: the heap's greatest is the earliest.
    fn cmp(&self, other: &Entry) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

/// The future events.
#[derive(Clone, Debug, Default)]
pub struct Queue {
    heap: BinaryHeap<Entry>,
    number: u64,
}

impl Queue {
    pub fn push(&mut self, at: Micros, what: WorldEvent) {
        self.number += 1;
        self.heap.push(Entry { at, number: self.number, what });
    }

    pub fn pop(&mut self) -> Option<(Micros, WorldEvent)> {
        self.heap.pop().map(|entry| (entry.at, entry.what))
    }

    #[must_use]
    pub fn next_at(&self) -> Option<Micros> {
        self.heap.peek().map(|entry| entry.at)
    }

    /// What happens next, and when.
    #[must_use]
    pub fn peek(&self) -> Option<(Micros, &WorldEvent)> {
        self.heap.peek().map(|entry| (entry.at, &entry.what))
    }

    /// Everything to come, in order.
    #[must_use]
    pub fn in_order(&self) -> Vec<(Micros, &WorldEvent)> {
        let mut entries: Vec<&Entry> = self.heap.iter().collect();
        entries.sort_unstable_by_key(|entry| (entry.at, entry.number));
        entries.into_iter().map(|entry| (entry.at, &entry.what)).collect()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.heap.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_then_by_arrival() {
        let mut queue = Queue::default();
        for (at, seat) in [(5, 0), (1, 1), (5, 2), (1, 3)] {
            queue.push(at, WorldEvent::Thaws { seat });
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.pop())
            .map(|(at, what)| match what {
                WorldEvent::Thaws { seat } => (at, seat),
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(order, [(1, 1), (1, 3), (5, 0), (5, 2)]);
    }
}
