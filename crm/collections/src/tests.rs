//! Random operations, with the standard collections as the judge.

use crate::{SortedMap, SortedSet};
use fastrand::Rng;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

fn forms(value: &(impl Debug + Serialize)) -> (String, String, Vec<u8>) {
    let json = serde_json::to_string(value).unwrap();
    (format!("{value:?}"), json, postcard::to_vec(value).unwrap())
}

fn entries(random: &mut Rng) -> Vec<(u8, u8)> {
    (0..random.usize(..200)).map(|_| (random.u8(..60), random.u8(..))).collect()
}

/// Evaluates an expression for both collections, and compares the results and what is left.
macro_rules! compare {
    ($own:ident, $standard:ident, |$it:ident| $call:expr) => {{
        let $it = &mut $own;
        let result = format!("{:?}", $call);
        let $it = &mut $standard;
        assert_eq!(result, format!("{:?}", $call), "{}", stringify!($call));
        assert_eq!(forms(&$own), forms(&$standard), "{}", stringify!($call));
    }};
}

#[test]
fn the_map_behaves_like_the_standard_one() {
    for mut random in (0..200).map(Rng::with_seed) {
        let first = entries(&mut random);
        let mut own = SortedMap::from_iter(first.clone());
        let mut standard = BTreeMap::from_iter(first);

        for (key, value) in entries(&mut random).into_iter().take(30) {
            match random.u8(..9) {
                0 => compare!(own, standard, |it| it.insert(key, value)),
                1 => compare!(own, standard, |it| it.remove(&key)),
                2 => compare!(own, standard, |it| (it.get(&key), it.last_key_value())),
                3 => {
                    compare!(own, standard, |it| it.entry(key).and_modify(|v| *v /= 2).or_default())
                }
                4 => compare!(own, standard, |it| it.retain(|k, v| *k < key || *v < value)),
                5 => compare!(own, standard, |it| it.pop_first()),
                6 => compare!(own, standard, |it| Vec::from_iter(it.range(key / 2..=key))),
                7 => compare!(own, standard, |it| it.range(..key).next_back()),
                _ => compare!(own, standard, |it| it.extract_if(.., |_, v| *v > value).next()),
            }
        }
    }
}

#[test]
fn the_set_behaves_like_the_standard_one() {
    for mut random in (0..200).map(Rng::with_seed) {
        let (one, other): (Vec<u8>, Vec<u8>) = entries(&mut random).into_iter().unzip();
        let mut own = (SortedSet::from_iter(one.clone()), SortedSet::from_iter(other.clone()));
        let mut standard = (BTreeSet::from_iter(one), BTreeSet::from_iter(other));

        let item = random.u8(..60);
        compare!(own, standard, |it| (it.0.insert(item), it.1.remove(&item), it.0.pop_first()));
        compare!(own, standard, |it| (&it.0 | &it.1, &it.0 - &it.1, &it.0 & &it.1));
        compare!(own, standard, |it| Vec::from_iter(it.0.union(&it.1)));
        compare!(own, standard, |it| Vec::from_iter(it.0.intersection(&it.1)));
        compare!(own, standard, |it| (it.1.is_subset(&it.0), it.0.is_disjoint(&it.1)));
    }
}

#[test]
fn unsorted_input_with_duplicates_is_read_as_the_standard_types_read_it() {
    for mut random in (0..200).map(Rng::with_seed) {
        let bytes = postcard::to_vec(&entries(&mut random)).unwrap().repeat(2);
        let own: (SortedMap<u8, u8>, SortedSet<(u8, u8)>) = postcard::from_bytes(&bytes).unwrap();
        let standard: (BTreeMap<u8, u8>, BTreeSet<(u8, u8)>) =
            postcard::from_bytes(&bytes).unwrap();
        assert_eq!(forms(&own), forms(&standard));
    }
}
