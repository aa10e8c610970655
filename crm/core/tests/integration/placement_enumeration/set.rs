//! A set of at most eight groups or nodes, by their position in the file.

use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Set(u8);

impl Set {
    pub(super) const EMPTY: Set = Set(0);

    pub(super) fn of(member: usize) -> Set {
        Set(1 << member)
    }

    pub(super) fn has(self, member: usize) -> bool {
        self.0 & (1 << member) != 0
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) fn includes(self, other: Set) -> bool {
        other.0 & !self.0 == 0
    }

    pub(super) fn meets(self, other: Set) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn filter(self, test: impl Fn(usize) -> bool) -> Set {
        let mut found = Set::EMPTY;
        for member in self {
            found.0 |= u8::from(test(member)) << member;
        }
        found
    }

    /// The first `count` positions.
    pub(super) fn first(count: usize) -> Set {
        Set(((1_u16 << count) - 1) as u8)
    }

    pub(super) fn iter(self) -> Members {
        Members(self.0)
    }
}

pub(super) struct Members(u8);

impl Iterator for Members {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        if self.0 == 0 {
            return None;
        }
        let member = self.0.trailing_zeros() as usize;
        self.0 &= self.0 - 1;
        Some(member)
    }
}

impl IntoIterator for Set {
    type Item = usize;
    type IntoIter = Members;

    fn into_iter(self) -> Members {
        self.iter()
    }
}

impl BitOr for Set {
    type Output = Set;

    fn bitor(self, other: Set) -> Set {
        Set(self.0 | other.0)
    }
}

impl BitOrAssign for Set {
    fn bitor_assign(&mut self, other: Set) {
        self.0 |= other.0;
    }
}

impl BitAnd for Set {
    type Output = Set;

    fn bitand(self, other: Set) -> Set {
        Set(self.0 & other.0)
    }
}

impl Sub for Set {
    type Output = Set;

    fn sub(self, other: Set) -> Set {
        Set(self.0 & !other.0)
    }
}
