//! The configurations that are enumerated.

use super::set::Set;

/// The most groups, and the most nodes, of a layout.
pub(super) const MAX: usize = 3;
/// The position of the primary's group, in a layout that has one.
pub(super) const PRIMARY: usize = 0;

#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) nodes: Set,
    /// A group names only groups that come before it.
    pub(super) groups: Vec<Spec>,
    pub(super) has_primary: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spec {
    pub(super) name: &'static str,
    pub(super) prefer: Option<usize>,
    pub(super) fails_back: bool,
    pub(super) runs_with: Set,
    /// Includes `requires`.
    pub(super) starts_after: Set,
    pub(super) requires: Set,
    pub(super) avoids: Set,
    pub(super) follows: Option<Follows>,
    pub(super) need: Option<OnNeedFailure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Follows {
    Primary,
    Standby,
    StandbyOtherwisePrimary,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnNeedFailure {
    Stay,
    Stop,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tie {
    None,
    RunsWith,
    StartsAfter,
    Requires,
    RunsWithAndRequires,
    Avoids,
}

const TIES: [Tie; 6] = [
    Tie::None,
    Tie::RunsWith,
    Tie::StartsAfter,
    Tie::Requires,
    Tie::RunsWithAndRequires,
    Tie::Avoids,
];

/// The preferred node, and whether the group fails back to it.
const PREFERENCES: [(Option<usize>, bool); 5] =
    [(None, false), (Some(0), false), (Some(0), true), (Some(1), false), (Some(1), true)];

const NEEDS: [Option<OnNeedFailure>; 3] =
    [None, Some(OnNeedFailure::Stay), Some(OnNeedFailure::Stop)];

impl Layout {
    fn new(nodes: usize, names: &[&'static str]) -> Layout {
        let groups = names.iter().map(|name| Spec { name, ..Spec::default() }).collect();
        Layout { nodes: Set::first(nodes), groups, has_primary: false }
    }

    pub(super) fn all(&self) -> Set {
        Set::first(self.groups.len())
    }

    pub(super) fn is_primary(&self, group: usize) -> bool {
        self.has_primary && group == PRIMARY
    }

    /// The groups that follow a role of this group's service.
    pub(super) fn followers(&self, group: usize) -> Set {
        self.all().filter(|it| self.is_primary(group) && self.groups[it].follows.is_some())
    }

    pub(super) fn avoided_by(&self, group: usize) -> Set {
        self.groups[group].avoids | self.all().filter(|it| self.groups[it].avoids.has(group))
    }

    /// `group`, and those among `members` that `runs_with` connects with it.
    pub(super) fn unit(&self, group: usize, members: Set) -> Set {
        self.connected(group, members, |spec| spec.runs_with)
    }

    /// `group`, and all groups that any tie connects with it.
    pub(super) fn family(&self, group: usize) -> Set {
        self.connected(group, self.all(), |spec| {
            let service = spec.follows.map_or(Set::EMPTY, |_| Set::of(PRIMARY));
            spec.runs_with | spec.starts_after | spec.avoids | service
        })
    }

    fn connected(&self, group: usize, members: Set, named: impl Fn(&Spec) -> Set) -> Set {
        let mut found = Set::of(group);
        for _ in 1..self.groups.len() {
            for member in members {
                let tied = (named(&self.groups[member]) & members) | Set::of(member);
                if tied.meets(found) {
                    found |= tied;
                }
            }
        }
        found
    }

    /// A configuration in which a group avoids one of its own unit is refused.
    fn is_valid(&self) -> bool {
        self.all().iter().all(|it| !self.unit(it, self.all()).meets(self.groups[it].avoids))
    }
}

impl Spec {
    fn tie(&mut self, tie: Tie, other: usize) {
        let other = Set::of(other);
        if matches!(tie, Tie::RunsWith | Tie::RunsWithAndRequires) {
            self.runs_with |= other;
        }
        if matches!(tie, Tie::Requires | Tie::RunsWithAndRequires) {
            self.requires |= other;
        }
        if tie == Tie::StartsAfter || self.requires.meets(other) {
            self.starts_after |= other;
        }
        if tie == Tie::Avoids {
            self.avoids |= other;
        }
    }
}

/// Each of `all`, changed by each of `options`.
pub(super) fn vary<T: Clone, O: Copy>(
    all: Vec<T>,
    options: &[O],
    change: impl Fn(&mut T, O),
) -> Vec<T> {
    let mut varied = Vec::new();
    for one in all {
        for option in options {
            let mut one = one.clone();
            change(&mut one, *option);
            varied.push(one);
        }
    }
    varied
}

fn with_preferences(layouts: Vec<Layout>, group: usize) -> Vec<Layout> {
    vary(layouts, &PREFERENCES, |layout, (prefer, fails_back)| {
        layout.groups[group] = Spec { prefer, fails_back, ..layout.groups[group] };
    })
}

fn on_two_nodes(names: &[&'static str]) -> Vec<Layout> {
    let mut layouts = vec![Layout::new(2, names)];
    for group in 0..names.len() {
        for other in 0..group {
            layouts = vary(layouts, &TIES, |layout, tie| layout.groups[group].tie(tie, other));
        }
    }
    layouts.retain(Layout::is_valid);
    (0..names.len()).fold(layouts, with_preferences)
}

/// Two groups on two nodes: 6 ties and 25 preferences.
pub(super) fn pairs() -> Vec<Layout> {
    on_two_nodes(&["a", "b"])
}

/// The same with a tie, while one group or both need a service. Of two layouts that differ only in
/// the names of the nodes, one is kept.
pub(super) fn pairs_with_a_need() -> Vec<Layout> {
    let mut layouts = pairs();
    layouts.retain(|it| it.family(0) == it.all());
    layouts.retain(|it| it.groups.iter().find_map(|spec| spec.prefer) != Some(1));
    for group in [0, 1] {
        layouts = vary(layouts, &NEEDS, |layout, need| layout.groups[group].need = need);
    }
    layouts.retain(|it| it.groups.iter().any(|spec| spec.need.is_some()));
    layouts
}

/// Three groups of one family on two nodes. Of two layouts that differ only in the names of the
/// nodes, one is kept.
pub(super) fn triples() -> Vec<Layout> {
    let mut layouts = on_two_nodes(&["a", "b", "c"]);
    layouts.retain(|it| it.family(0) == it.all());
    layouts.retain(|it| it.groups.iter().find_map(|spec| spec.prefer) != Some(1));
    layouts
}

/// A primary, and `b`, which follows it. `c` follows one of the roles, or only runs with `b`. Each
/// of the two may need a service.
pub(super) fn primaries(nodes: usize) -> Vec<Layout> {
    let mut layout = Layout { has_primary: true, ..Layout::new(nodes, &["pg", "b", "c"]) };
    layout.groups[1].follows = Some(Follows::Primary);

    let roles = [Follows::Primary, Follows::Standby, Follows::StandbyOtherwisePrimary].map(Some);
    let roles = [&roles[..], &[None]].concat();
    let mut layouts = vary(vec![layout], &roles, |it, role| it.groups[2].follows = role);
    layouts = vary(layouts, &TIES, |layout, tie| layout.groups[2].tie(tie, 1));
    layouts.retain(|layout| {
        let Spec { follows, runs_with, avoids, .. } = layout.groups[2];
        match follows {
            None => !runs_with.is_empty(),
            Some(Follows::Primary) => avoids.is_empty(),
            Some(_) => runs_with.is_empty(),
        }
    });

    for group in [1, 2] {
        layouts = vary(layouts, &NEEDS, |layout, need| layout.groups[group].need = need);
    }
    layouts = with_preferences(layouts, PRIMARY);
    layouts.retain(|it| it.groups[PRIMARY].prefer != Some(1));
    layouts
}
