//! Finds the groups that an edit or a move affects.

use super::{Cluster, Group};
use crate::types::id::GroupId;
use crm_collections::SortedSet;

impl Cluster {
    /// The group, and all that `runs_with` connects with it.
    pub(crate) fn colocated(&self, id: &GroupId) -> SortedSet<&GroupId> {
        self.connected(id, |one, other| one.runs_with.contains(other))
    }

    /// The group, and all that `runs_with` and `starts_after` connect with it.
    pub(crate) fn tied_to(&self, id: &GroupId) -> SortedSet<&GroupId> {
        self.connected(id, |one, other| {
            one.runs_with.contains(other) || one.starts_after.contains(other)
        })
    }

    /// The same for the group and for its followers, if it is the primary of a managed service.
    pub(crate) fn tied_to_with_followers(&self, id: &GroupId) -> SortedSet<&GroupId> {
        let mut all = self.tied_to(id);
        all.extend(self.followers(id.as_str()).flat_map(|follower| self.tied_to(&follower.id)));
        all
    }

    /// Follows a tie in both directions.
    fn connected(&self, id: &GroupId, names: fn(&Group, &GroupId) -> bool) -> SortedSet<&GroupId> {
        let (mut found, mut open) = (SortedSet::new(), Vec::from_iter(self.group(id)));
        while let Some(one) = open.pop() {
            if found.insert(&one.id) {
                let is_tied = |other: &&Group| names(one, &other.id) || names(other, &one.id);
                open.extend(self.groups.iter().filter(is_tied));
            }
        }
        found
    }

    /// The names of the groups, services and checks that the edit from `old` changes, and of all
    /// groups that are tied to those before or after it.
    #[must_use]
    pub fn affected_since<'a>(&'a self, old: &'a Cluster) -> SortedSet<&'a str> {
        let both = || old.all_groups().chain(self.all_groups());
        let changes_all = (&old.nodes, &old.timing, &old.fencing, &old.tiebreak_ping)
            != (&self.nodes, &self.timing, &self.fencing, &self.tiebreak_ping)
            || (&old.witness, &old.witness_store) != (&self.witness, &self.witness_store);
        if changes_all {
            return both().map(|group| group.id.as_str()).collect();
        }

        let mut affected = SortedSet::new();
        for (one, other) in [(old, self), (self, old)] {
            let groups = one.all_groups().filter(|group| other.all_groups().all(|it| it != *group));
            affected.extend(groups.map(|group| group.id.as_str()));
            let services = one.services.iter().filter(|service| !other.services.contains(service));
            affected.extend(services.map(|service| service.id.as_str()));
            let checks = one.checks.iter().filter(|check| !other.checks.contains(check));
            affected.extend(checks.map(|check| check.id.as_str()));
        }

        loop {
            let count = affected.len();
            for group in both() {
                let mut related = named_by(group).chain(group.needs.iter().map(String::as_str));
                if affected.contains(group.id.as_str()) || related.any(|it| affected.contains(it)) {
                    affected.extend(named_by(group).chain([group.id.as_str()]));
                }
            }
            if affected.len() == count {
                return affected;
            }
        }
    }
}

fn named_by(group: &Group) -> impl Iterator<Item = &str> {
    let named = group.runs_with.iter().chain(&group.starts_after).chain(&group.avoids);
    let followed = group.follow.iter().map(|follow| follow.service.as_str());
    named.map(|id| id.as_str()).chain(followed)
}
