//! A position in a database's log, as the agents' contract writes it.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Position(pub(crate) u64);

impl Position {
    /// Reads `16/B374D848`.
    pub(crate) fn parse(text: &str) -> Option<Position> {
        let (high, low) = text.trim().split_once('/')?;
        let high = u64::from(u32::from_str_radix(high, 16).ok()?);
        Some(Position(high << 32 | u64::from(u32::from_str_radix(low, 16).ok()?)))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:X}/{:X}", self.0 >> 32, self.0 & 0xffff_ffff)
    }
}
