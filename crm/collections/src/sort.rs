//! One copy of the sorting code for all types of entries.

use std::cmp::Ordering;

/// Sorts the items. Of equal ones, the last is kept.
pub(crate) fn sort_unique<T>(items: &mut Vec<T>, compare: fn(&T, &T) -> Ordering) {
    let mut length = items.len();
    for (one, other) in swaps(&mut length, &|one, other| compare(&items[one], &items[other])) {
        items.swap(one, other);
    }
    items.truncate(length);
}

/// The swaps that sort `length` items and move the duplicates to the end. Reduces `length` by those.
#[inline(never)]
fn swaps(length: &mut usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    if (1..*length).all(|at| compare(at - 1, at).is_lt()) {
        return Vec::new();
    }

    let mut wanted = Vec::from_iter(0..*length);
    let mut position_of = wanted.clone();
    let mut item_at = wanted.clone();
    wanted.sort_unstable_by(|one, other| compare(*one, *other).then(other.cmp(one)));
    wanted.dedup_by(|one, other| compare(*one, *other).is_eq());
    *length = wanted.len();

    let swap = |(to, item): (usize, usize)| {
        let from = position_of[item];
        position_of.swap(item, item_at[to]);
        item_at.swap(from, to);
        (from, to)
    };
    wanted.into_iter().enumerate().map(swap).collect()
}
