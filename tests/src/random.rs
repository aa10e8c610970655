//! Shorthands for drawing faults from a seeded generator.

use std::time::Duration;

pub use fastrand::Rng;

/// What the tests draw besides numbers.
pub trait Draw {
    /// A time of `from..=to` milliseconds.
    fn milliseconds(&mut self, from: u64, to: u64) -> Duration;

    /// One element of a slice, which must not be empty.
    fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T;
}

impl Draw for Rng {
    fn milliseconds(&mut self, from: u64, to: u64) -> Duration {
        Duration::from_millis(self.u64(from..=to))
    }

    fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T {
        &from[self.usize(..from.len())]
    }
}
