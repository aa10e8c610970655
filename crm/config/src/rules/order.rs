//! Detects cycles in the start order and in `runs_with`, and conflicts between `runs_with` and `avoids`.

use super::Rulebook;
use crate::yaml_tree::shorten;
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::Group;
use crm_core::types::id::GroupId;

impl Rulebook<'_> {
    pub(super) fn order(&mut self) {
        let order = |group: &Group| [&group.starts_after[..], &group.requires].concat();
        self.cycle(&["starts_after", "requires"], order, "none of them could ever start");
        self.cycle(&["runs_with"], |it| it.runs_with.clone(), "groups cannot follow each other");
        self.together_and_apart();
    }

    fn cycle(&mut self, keys: &[&str], next: impl Fn(&Group) -> Vec<GroupId>, harm: &str) {
        let edges: SortedMap<&GroupId, Vec<GroupId>> =
            self.cluster.groups.iter().map(|group| (&group.id, next(group))).collect();
        let mut settled: SortedSet<&GroupId> = SortedSet::new();
        for group in &self.cluster.groups {
            let Some(round) = find_cycle(&group.id, &edges, &mut settled) else { continue };
            let names: Vec<&str> = round.iter().map(|id| id.as_str()).collect();
            if names.len() < 2 {
                continue; // A group that names itself has been reported.
            }
            let first = names.first().copied().unwrap_or_default();
            let is_given = |key: &&&str| self.places.has(&format!("groups/{first}/{key}"));
            let key = keys.iter().find(is_given).copied().unwrap_or_default();
            self.findings
                .error(
                    self.places.find(&format!("groups/{first}/{key}")),
                    format!("`{key}` forms a cycle"),
                )
                .label(format!("{} -> {first}", shorten(&names.join(" -> "))))
                .help(format!("{harm}: remove one of these"));
        }
    }

    /// Groups connected by `runs_with`, in either direction and transitively, must not avoid one another.
    fn together_and_apart(&mut self) {
        let mut team: SortedMap<&GroupId, &GroupId> =
            self.cluster.groups.iter().map(|group| (&group.id, &group.id)).collect();
        for group in &self.cluster.groups {
            for other in &group.runs_with {
                let (Some(&mine), Some(&theirs)) = (team.get(&group.id), team.get(other)) else {
                    continue;
                };
                for leader in team.values_mut().filter(|leader| **leader == theirs) {
                    *leader = mine;
                }
            }
        }
        for group in &self.cluster.groups {
            for (index, other) in group.avoids.iter().enumerate() {
                let same = team.get(&group.id).is_some_and(|mine| team.get(other) == Some(mine));
                if same && other != &group.id {
                    self.findings
                        .error(
                            self.places.find(&format!("groups/{}/avoids/{index}", group.id)),
                            format!("`{}` must run with `{other}` and avoid it", group.id),
                        )
                        .label("`runs_with` ties these two together")
                        .help("remove one of the two");
                }
            }
        }
    }
}

/// A cycle reachable from `start`, with each group listed once. Fully explored groups are added to `settled`. Iterative, because the input determines
/// the depth.
fn find_cycle<'a>(
    start: &'a GroupId,
    edges: &'a SortedMap<&'a GroupId, Vec<GroupId>>,
    settled: &mut SortedSet<&'a GroupId>,
) -> Option<Vec<&'a GroupId>> {
    let mut path: Vec<(&GroupId, usize)> = vec![(start, 0)];
    let mut found = None;
    while let Some((group, index)) = path.pop() {
        if settled.contains(group) {
            continue;
        }
        let next = edges.get(group).and_then(|next| next.get(index));
        let Some(next) = next else {
            settled.insert(group);
            continue;
        };
        path.push((group, index + 1));
        if let Some(begin) = path.iter().position(|(on_path, _)| *on_path == next) {
            if found.is_none() {
                found = Some(path.iter().skip(begin).map(|(group, _)| *group).collect());
            }
        } else if edges.contains_key(next) {
            path.push((next, 0));
        }
    }
    found
}
