//! Positions in a database's log.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A position in the log, in bytes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Position(pub u64);

impl Position {
    /// Reads `16/B374D848`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Position> {
        let (high, low) = text.trim().split_once('/')?;
        let half = |half: &str| u32::from_str_radix(half, 16).ok().map(u64::from);
        Some(Position(half(high)? << 32 | half(low)?))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:X}/{:X}", self.0 >> 32, self.0 & 0xffff_ffff)
    }
}

/// Where the log of a server ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogEnd {
    At(Position),
    /// It counts as later than every position, so no other copy can show that it has reached it.
    Unknown,
}

impl LogEnd {
    /// The position that the contract and the packets have for it.
    #[must_use]
    pub fn position(self) -> Position {
        match self {
            LogEnd::At(position) => position,
            LogEnd::Unknown => Position(u64::MAX),
        }
    }
}

impl From<Position> for LogEnd {
    fn from(position: Position) -> LogEnd {
        if position == LogEnd::Unknown.position() { LogEnd::Unknown } else { LogEnd::At(position) }
    }
}

impl fmt::Display for LogEnd {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.position().fmt(out)
    }
}
