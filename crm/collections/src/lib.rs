//! A map and a set in sorted vectors. They behave, print and serialise like `BTreeMap` and `BTreeSet`.
//!
//! The compiler generates a whole B-tree for each pair of key and value types, and the product has
//! hundreds of such pairs. These types need a fraction of that code.
//!
//! An insertion or a removal moves all later entries. Use the standard types for a collection that
//! grows to many thousands of entries in random order.

mod map;
mod set;
mod sort;
#[cfg(test)]
mod tests;

pub use map::{Entry, SortedMap};
pub use set::SortedSet;
