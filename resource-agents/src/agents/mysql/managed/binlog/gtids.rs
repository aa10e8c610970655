//! MariaDB's global transaction ids (GTIDs), written as `DOMAIN-SERVER-SEQUENCE`.

use crm_collections::SortedMap;
use std::fmt;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gtid {
    pub(crate) domain: u64,
    pub(crate) server: u64,
    pub(crate) sequence: u64,
}

impl Gtid {
    pub(crate) fn all_in(list: &str) -> impl Iterator<Item = Gtid> {
        list.split(',').filter_map(|text| {
            let parts = Vec::from_iter(text.trim().split('-').flat_map(str::parse));
            let [domain, server, sequence] = parts[..] else { return None };
            Some(Gtid { domain, server, sequence })
        })
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}-{}", self.domain, self.server, self.sequence)
    }
}

/// The last transaction in each replication domain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gtids(SortedMap<u64, Gtid>);

impl Gtids {
    pub(crate) fn parse(list: &str) -> Gtids {
        Gtid::all_in(list).collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Gtid> {
        self.0.values().copied()
    }

    pub(crate) fn last_in(&self, domain: u64) -> Option<Gtid> {
        self.0.get(&domain).copied()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn merged(&self, other: &Gtids) -> Gtids {
        self.iter().chain(other.iter()).collect()
    }

    pub(crate) fn ends_before(&self, gtid: Gtid) -> bool {
        self.last_in(gtid.domain).is_none_or(|last| last.sequence < gtid.sequence)
    }

    /// Whether it is ahead in any domain.
    pub(crate) fn is_ahead_of(&self, other: &Gtids) -> bool {
        self.iter().any(|gtid| other.ends_before(gtid))
    }

    pub(crate) fn count(&self) -> u64 {
        self.iter().fold(0, |sum, last| sum.saturating_add(last.sequence))
    }
}

/// Of two transactions with the same number, the first one stays.
impl FromIterator<Gtid> for Gtids {
    fn from_iter<T: IntoIterator<Item = Gtid>>(gtids: T) -> Gtids {
        let mut all = Gtids::default();
        for gtid in gtids {
            if all.ends_before(gtid) {
                all.0.insert(gtid.domain, gtid);
            }
        }
        all
    }
}

impl fmt::Display for Gtids {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&Vec::from_iter(self.iter().map(|it| it.to_string())).join(","))
    }
}
