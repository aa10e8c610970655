//! One number for the content of a record, the same from every version of the program (H35).
//!
//! This module spells out the hash input field by field, so it depends on no derived text or
//! format. A field is its tag and its value. A number is eight or sixteen bytes, least significant
//! first. A text, a list or a map is its length and its parts in order. An optional value has a
//! byte, 0 or 1, before it. A field that a later version adds is hashed only where it is not empty,
//! so that two versions agree on records that do without it.

use crate::data::record::{
    Failures, Grant, GrantState, Intents, Maintenance, Record, RoleGrant, Voters,
};
use crate::data::replication::Ledger;
use crate::types::id::{NodeId, Stamp};
use crm_collections::{SortedMap, SortedSet};

impl Record {
    /// Covers everything that operators and placement decide. It omits the history, the counters,
    /// the armed instances and the remains of earlier configurations.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint_with(self.stamp)
    }

    /// The last version with a change that this node would miss after its return. An election
    /// changes only the stamp, and the node's request to leave ends when it returns.
    pub(crate) fn last_change_for(&self, node: &NodeId) -> Stamp {
        let mut returned = self.clone();
        returned.intents.leaving.remove(node);

        let is_alike = |(stamp, known): &&(Stamp, u64)| {
            [self, &returned].iter().any(|it| it.fingerprint_with(*stamp) == *known)
        };
        let oldest_alike = self.history.iter().rev().take_while(is_alike).last();
        oldest_alike.map_or(self.stamp, |(stamp, _)| *stamp)
    }

    fn fingerprint_with(&self, stamp: Stamp) -> u64 {
        // Named one by one: the author of a new field must decide here whether it is hashed.
        let Record {
            stamp: _,
            voters,
            old_voters,
            config,
            intents,
            failures,
            failures_counted: _,
            stale_marks,
            grants,
            roles,
            armed: _,
            retired: _,
            history: _,
            needs: _,
            seal: _,
            tie_wait: _,
            ledgers,
            rollouts: _,
            handovers: _,
            revisions: _,
            probation: _,
            moves: _,
            reboot: _,
            second_copies: _,
            last_ran: _,
            guards: _,
            complete_copies: _,
            primaries: _,
        } = self;
        let mut all = Fnv::default();
        all.tag(1).stamp(stamp);
        all.tag(2).voters(voters);
        all.tag(3).voters(old_voters);
        all.tag(4).wide(config.digest.0);
        all.tag(5).intents(intents);
        all.tag(6).map(failures, |all, nodes| all.map(nodes, Fnv::failures));
        all.tag(7).map(stale_marks, |all, nodes| all.map(nodes, |all, reason| all.text(reason)));
        all.tag(8).map(grants, Fnv::grant);
        all.tag(9).map(roles, |all, nodes| all.map(nodes, Fnv::role));
        if !ledgers.is_empty() {
            all.tag(10).map(ledgers, Fnv::ledger);
        }
        all.0
    }
}

/// 64-bit FNV-1a.
struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Fnv {
        Fnv(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv {
    fn bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }

    fn tag(&mut self, tag: u8) -> &mut Fnv {
        self.bytes(&[tag]);
        self
    }

    fn flag(&mut self, flag: bool) {
        self.bytes(&[u8::from(flag)]);
    }

    fn number(&mut self, number: u64) {
        self.bytes(&number.to_le_bytes());
    }

    fn wide(&mut self, number: u128) {
        self.bytes(&number.to_le_bytes());
    }

    fn length(&mut self, length: usize) {
        self.number(length as u64);
    }

    fn text(&mut self, text: &str) {
        self.length(text.len());
        self.bytes(text.as_bytes());
    }

    fn stamp(&mut self, stamp: Stamp) {
        self.number(stamp.epoch.0);
        self.number(stamp.version);
    }

    fn map<K: AsName, V>(&mut self, map: &SortedMap<K, V>, mut value: impl FnMut(&mut Fnv, &V)) {
        self.length(map.len());
        for (key, of) in map {
            self.text(key.name());
            value(self, of);
        }
    }

    fn names<K: AsName>(&mut self, names: &SortedSet<K>) {
        self.length(names.len());
        names.iter().for_each(|name| self.text(name.name()));
    }

    fn voters(&mut self, voters: &Voters) {
        self.map(voters, |all, store| all.wide(store.0));
    }

    fn intents(&mut self, intents: &Intents) {
        let Intents {
            stopped,
            standby,
            maintenance,
            pins,
            leaving,
            cluster_stopped,
            restarts,
            forget,
            rolling,
            maintained,
            interrupted: _,
        } = intents;
        self.names(stopped);
        self.names(standby);
        self.flag(maintenance.is_some());
        if let Some(Maintenance { lasts }) = maintenance {
            self.flag(lasts.is_some());
            self.number(lasts.map_or(0, |lasts| lasts.0));
        }
        self.map(pins, |all, node| all.text(node.as_str()));
        self.names(leaving);
        self.flag(*cluster_stopped);
        self.map(restarts, |all, count| all.number(*count));
        if !forget.is_empty() {
            self.names(forget);
        }
        if !maintained.is_empty() {
            self.tag(12).map(maintained, |all, it| all.number(it.lasts.map_or(0, |it| it.0)));
        }
        if !rolling.is_empty() {
            self.tag(11).map(rolling, |all, restart| {
                all.number(restart.step as u64);
                restart.nodes.iter().for_each(|node| all.text(node.as_str()));
            });
        }
    }

    fn failures(&mut self, failures: &Failures) {
        let Failures { count, reason, stop_failed } = failures;
        self.number(u64::from(*count));
        self.text(reason);
        self.flag(*stop_failed);
    }

    fn state(&mut self, state: GrantState) {
        let number = match state {
            GrantState::Held => 0,
            GrantState::Ending => 1,
        };
        self.bytes(&[number]);
    }

    fn grant(&mut self, grant: &Grant) {
        let Grant { owner, state, since, deaths } = grant;
        self.text(owner.as_str());
        self.state(*state);
        self.stamp(*since);
        self.map(deaths, |all, run| all.wide(run.0));
    }

    fn ledger(&mut self, ledger: &Ledger) {
        self.text(ledger.primary.as_str());
        self.map(&ledger.standbys, |all, standby| {
            all.number(standby.standing as u64);
            all.stamp(standby.since);
        });
        self.map(&ledger.renew, |all, asked| all.stamp(*asked));
    }

    fn role(&mut self, grant: &RoleGrant) {
        let RoleGrant { role, state, since } = grant;
        self.text(role);
        self.state(*state);
        self.stamp(*since);
    }
}

/// A key of the record's maps.
trait AsName {
    fn name(&self) -> &str;
}

macro_rules! as_name {
    ($($key:ty)+) => {
        $(impl AsName for $key {
            fn name(&self) -> &str {
                self.as_str()
            }
        })+
    };
}
as_name!(NodeId crate::types::id::GroupId crate::types::id::ServiceId);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::id::{Epoch, GroupId, Incarnation, StoreId};
    use crate::types::time::Span;

    fn full() -> Record {
        let (a, b) = (NodeId::new("alpha"), NodeId::new("beta"));
        let db = GroupId::new("db");
        let mut record = Record::founding("cluster: shop\n", &a, StoreId(7));
        record.stamp = Stamp { epoch: Epoch(3), version: 14 };
        record.old_voters.insert(b.clone(), StoreId(u128::MAX));
        record.intents.stopped.insert("web".into());
        record.intents.standby.insert(b.clone());
        record.intents.maintenance = Some(Maintenance { lasts: Some(Span::secs(60)) });
        record.intents.pins.insert(db.clone(), b.clone());
        record.intents.leaving.insert(b.clone());
        record.intents.restarts.insert(db.clone(), 2);
        let failures = Failures { count: 1, reason: "ü".into(), stop_failed: true };
        record.failures.insert(db.clone(), [(b.clone(), failures)].into());
        record.stale_marks.insert(db.clone(), [(b.clone(), "stale".into())].into());
        let since = Stamp { epoch: Epoch(2), version: 9 };
        let mut grant = Grant::held(a.clone(), since);
        grant.deaths.insert(b, Incarnation(5));
        record.grants.insert(db, grant);
        let role = RoleGrant { role: "primary".into(), state: GrantState::Ending, since };
        record.roles.insert("pg".into(), [(a, role)].into());
        record
    }

    /// These values must never change: nodes with different encodings would report false
    /// divergences.
    #[test]
    fn h35_a_fingerprint_is_the_same_in_every_version() {
        assert_eq!(Record::default().fingerprint(), 17_634_353_354_294_409_100);
        assert_eq!(full().fingerprint(), 6_300_843_676_418_758_027);
    }

    #[test]
    fn h35_every_part_of_a_record_counts() {
        let changes: [fn(&mut Record); 20] = [
            |r| r.stamp.epoch.0 += 1,
            |r| r.stamp.version += 1,
            |r| r.voters.clear(),
            |r| r.old_voters.clear(),
            |r| r.config.digest.0 += 1,
            |r| r.intents.stopped.clear(),
            |r| r.intents.standby.clear(),
            |r| r.intents.maintenance = None,
            |r| r.intents.maintenance = Some(Maintenance { lasts: None }),
            |r| r.intents.pins.clear(),
            |r| r.intents.leaving.clear(),
            |r| r.intents.cluster_stopped = true,
            |r| r.intents.restarts.clear(),
            |r| r.intents.rolling = [("db".into(), Default::default())].into(),
            |r| r.intents.forget = SortedSet::from(["db".into()]),
            |r| r.failures.clear(),
            |r| r.stale_marks.clear(),
            |r| r.grants.values_mut().for_each(|grant| grant.state = GrantState::Ending),
            |r| r.grants.values_mut().for_each(|grant| grant.deaths.clear()),
            |r| r.roles.clear(),
        ];
        let mut seen = SortedSet::from([full().fingerprint()]);
        for change in changes {
            let mut record = full();
            change(&mut record);
            assert!(seen.insert(record.fingerprint()), "{record:?}");
        }
        // Moving a name from one set to the other changes the fingerprint, too.
        let mut record = full();
        let (stopped, leaving) = (SortedSet::from(["x".into()]), SortedSet::new());
        (record.intents.stopped, record.intents.leaving) = (stopped, leaving);
        assert!(seen.insert(record.fingerprint()));
    }
}
