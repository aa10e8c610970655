//! Sets of `name=value` pairs, with Pacemaker's precedence, and the values that they hold.

use super::tree::Element;
use crate::finding::Origin;
use std::collections::{HashMap, HashSet};

/// Pacemaker's infinity.
pub(super) const INFINITY: i64 = 1_000_000;
/// Further pairs of one owner are not read, and so are reported.
const PAIRS_MAX: usize = 500;

/// The elements by their name and id, for `id-ref`.
pub(super) struct Index<'a>(HashMap<(&'a str, &'a str), &'a Element>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Pair<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
    element: &'a Element,
    /// It comes from `rsc_defaults`.
    is_default: bool,
}

/// The pairs that apply to something. The first one of a name counts.
#[derive(Clone, Debug, Default)]
pub(super) struct Pairs<'a> {
    pairs: Vec<Pair<'a>>,
    /// A set that is not among the pairs, because it has a rule or cannot be found.
    pub(super) skipped: Option<&'a Element>,
}

impl<'a> Index<'a> {
    pub(super) fn of(root: &'a Element) -> Index<'a> {
        let with_id = root.descendants().filter(|element| !element.id().is_empty());
        Index(with_id.map(|element| ((element.name.as_str(), element.id()), element)).collect())
    }

    pub(super) fn get(&self, name: &str, id: &str) -> Option<&'a Element> {
        self.0.get(&(name, id)).copied()
    }

    /// The element that `element` refers to with `id-ref`, or else itself.
    pub(super) fn resolve(&self, element: &'a Element) -> Option<&'a Element> {
        let Some(id) = element.peek("id-ref") else { return Some(element) };
        let original = self.get(&element.name, id)?;
        element.mark().take("id-ref");
        Some(original)
    }

    /// The pairs in the children of `owners` that are called `set`.
    pub(super) fn pairs(&self, owners: &[&'a Element], set: &'a str) -> Pairs<'a> {
        let mut pairs = Pairs::default();
        let mut sets = Vec::new();
        let is_default = owners.first().is_some_and(|owner| owner.name == "rsc_defaults");
        for set in owners.iter().flat_map(|owner| owner.named(set)).take(PAIRS_MAX) {
            match self.resolve(set) {
                Some(set) if set.named("rule").next().is_none() => sets.push(set.mark()),
                _ => pairs.skipped = Some(set),
            }
        }
        sets.sort_by_cached_key(|set| {
            let score = set.take("score").and_then(score).unwrap_or_default();
            (set.id() != "cib-bootstrap-options", -score)
        });
        for element in sets.into_iter().flat_map(|set| set.named("nvpair")).take(PAIRS_MAX) {
            let Some(original) = self.resolve(element) else { continue };
            let name = element.take("name").or_else(|| original.take("name"));
            let value = original.take("value").filter(|value| *value != "#default");
            if let Some((name, value)) = name.zip(value) {
                pairs.pairs.push(Pair { name, value, element: original, is_default });
            }
        }
        pairs
    }
}

impl Pair<'_> {
    pub(super) fn at(&self) -> Origin {
        self.element.at()
    }

    /// Marks the pair as used, and returns its position.
    pub(super) fn mark(&self) -> Origin {
        self.element.mark().at()
    }
}

impl<'a> Pairs<'a> {
    /// Appends `defaults` after these pairs.
    pub(super) fn or(mut self, defaults: &Pairs<'a>) -> Pairs<'a> {
        self.pairs.extend(&defaults.pairs);
        self.skipped = self.skipped.or(defaults.skipped);
        self
    }

    pub(super) fn peek(&self, name: &str) -> Option<Pair<'a>> {
        self.pairs.iter().find(|pair| pair.name == name).copied()
    }

    /// The pair that counts, which is marked as used.
    pub(super) fn take(&self, name: &str) -> Option<Pair<'a>> {
        let all = self.pairs.iter().filter(|pair| pair.name == name);
        all.for_each(|pair| pair.element.mark_overridden());
        self.peek(name).inspect(|pair| _ = pair.element.mark())
    }

    /// [`Pairs::take`], unless the pair is a default of the cluster.
    pub(super) fn take_own(&self, name: &str) -> Option<Pair<'a>> {
        self.peek(name).filter(|pair| !pair.is_default).and_then(|_| self.take(name))
    }

    /// The pair of the first of these names that is set.
    pub(super) fn take_any(&self, names: &[&str]) -> Option<Pair<'a>> {
        let pair = names.iter().find_map(|name| self.take(name));
        let all = self.pairs.iter().filter(|pair| names.contains(&pair.name));
        all.for_each(|pair| pair.element.mark_overridden());
        pair
    }

    /// Takes a pair only if `read` understands its value. Otherwise it is reported as unused.
    pub(super) fn read<T>(
        &self,
        name: &str,
        read: impl FnOnce(&'a str) -> Option<T>,
    ) -> Option<(T, Origin)> {
        let value = read(self.peek(name)?.value)?;
        Some((value, self.take(name)?.at()))
    }

    /// The position of a boolean option if it has this value.
    pub(super) fn is(&self, name: &str, wanted: bool) -> Option<Origin> {
        self.read(name, boolean).filter(|(value, _)| *value == wanted).map(|(_, at)| at)
    }

    /// The pairs that count, in order. They stay unmarked.
    pub(super) fn effective(&self) -> Vec<Pair<'a>> {
        let mut seen = HashSet::new();
        let (first, later): (Vec<Pair<'a>>, Vec<_>) =
            self.pairs.iter().copied().partition(|pair| seen.insert(pair.name));
        later.iter().for_each(|pair| pair.element.mark_overridden());
        first
    }
}

/// `INFINITY`, `-inf`, `100`, and the words of `crm configure`.
pub(super) fn score(text: &str) -> Option<i64> {
    let lower = text.to_lowercase();
    match lower.trim_start_matches('+') {
        "inf" | "infinity" | "mandatory" => Some(INFINITY),
        "-inf" | "-infinity" => Some(-INFINITY),
        "advisory" => Some(0),
        number => number.parse::<i64>().ok().map(|score| score.clamp(-INFINITY, INFINITY)),
    }
}

/// Infinity wins over all numbers, and minus infinity over infinity.
pub(super) fn sum(one: i64, other: i64) -> i64 {
    if one <= -INFINITY || other <= -INFINITY {
        -INFINITY
    } else if one >= INFINITY || other >= INFINITY {
        INFINITY
    } else {
        (one + other).clamp(-INFINITY, INFINITY)
    }
}

pub(super) fn boolean(value: &str) -> Option<bool> {
    match value.to_lowercase().as_str() {
        "true" | "yes" | "on" | "y" | "1" => Some(true),
        "false" | "no" | "off" | "n" | "0" => Some(false),
        _ => None,
    }
}

/// A time in our syntax, with its length in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Time {
    pub(super) micros: u64,
    pub(super) text: String,
}

pub(super) fn time(value: &str) -> Option<Time> {
    let text = crate::time::ours(value).ok()?;
    Some(Time { micros: crm_config::parse_duration(&text).ok()?.as_micros(), text })
}
