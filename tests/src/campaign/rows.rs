//! The judge of the rows. It has no clock, and runs no command.

use super::failure::{Failure, Verdict};
use super::site::{Replication, Write};
use crm_collections::{SortedMap, SortedSet};
use std::time::{Duration, Instant};

/// An acknowledgement may reach the client this long after the death of its server.
const IN_FLIGHT: Duration = Duration::from_millis(400);

pub(super) struct Rows {
    replication: Replication,
    /// The acknowledged rows, apart from those that asynchronous replication has lost.
    expected: SortedMap<u64, Write>,
    /// Both copies have shown the rows that were acknowledged until then.
    replicated: Option<Instant>,
    /// The last death of each node's server.
    deaths: [Option<Instant>; 2],
    pub(super) lost: usize,
}

impl Rows {
    pub(super) fn new(replication: Replication) -> Rows {
        let expected = SortedMap::new();
        Rows { replication, expected, replicated: None, deaths: [None; 2], lost: 0 }
    }

    pub(super) fn acknowledge(&mut self, write: &Write) {
        if self.replication != Replication::Stateless {
            self.expected.entry(write.row).or_insert_with(|| write.clone());
        }
    }

    pub(super) fn note_death(&mut self, node: usize, at: Instant) {
        self.deaths[node] = Some(at);
    }

    pub(super) fn note_replicated(&mut self, until: Instant) {
        self.replicated = Some(until);
    }

    /// The rows that were acknowledged until then, and that a copy lacks.
    pub(super) fn missing(&self, copy: &SortedSet<u64>, until: Instant) -> Vec<u64> {
        let due = self.expected.values().filter(|write| write.at <= until);
        due.map(|write| write.row).filter(|row| !copy.contains(row)).collect()
    }

    /// Judges the copy of the node that serves. It was read after `until`. `has_stayed` says that
    /// no other copy can have served since the last verdict.
    pub(super) fn verify(
        &mut self,
        node: usize,
        copy: &SortedSet<u64>,
        until: Instant,
        has_stayed: bool,
    ) -> Verdict {
        let may_be_lost = |write: &Write| {
            let Replication::Asynchronous { unlogged } = self.replication else { return false };
            let death = self.deaths[write.node].filter(|death| *death + IN_FLIGHT > write.at);
            let is_unlogged = |death| !unlogged.is_zero() && write.at + unlogged > death;
            death.is_some_and(|death| !has_stayed || is_unlogged(death))
                && Some(write.at) > self.replicated
        };
        let missing = self.missing(copy, until);
        if !missing.iter().all(|row| may_be_lost(&self.expected[row])) {
            return Err(Failure::RowsLost(node, missing.len()));
        }
        self.lost += missing.len();
        self.expected.retain(|row, _| !missing.contains(row));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_death_of_an_asynchronous_primary_loses_rows_and_only_unreplicated_ones() {
        let (began, second) = (Instant::now(), Duration::from_secs(1));
        let asynchronous = |secs| Replication::Asynchronous { unlogged: second * secs };
        // The row is written at 1 s, and the server may die at 4 s.
        let is_accepted = |replication, dies: bool, replicated: u32, has_stayed| {
            let mut rows = Rows::new(replication);
            rows.note_replicated(began + second * replicated);
            rows.acknowledge(&Write { row: 1, node: 0, instance: "".into(), at: began + second });
            dies.then(|| rows.note_death(0, began + second * 4));
            rows.verify(1, &SortedSet::new(), began + second * 9, has_stayed).is_ok()
        };
        assert!(is_accepted(asynchronous(0), true, 0, false));
        assert!(!is_accepted(Replication::Synchronous, true, 0, false));
        assert!(!is_accepted(asynchronous(0), false, 0, false), "it was shut down");
        assert!(!is_accepted(asynchronous(0), true, 2, false), "the replica has shown it");
        assert!(!is_accepted(asynchronous(2), true, 0, true), "its own log must have it");
        assert!(is_accepted(asynchronous(5), true, 0, true));
    }
}
