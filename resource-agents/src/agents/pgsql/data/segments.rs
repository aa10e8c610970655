//! The names of the files in `pg_wal`.

use crm_metadata::replica::Position;

/// The size of a database's WAL segments, in bytes. It is never zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Segments(u64);

impl Segments {
    pub(crate) fn of_size(bytes: u64) -> Option<Segments> {
        (bytes > 0).then_some(Segments(bytes))
    }

    pub(crate) fn bytes(self) -> u64 {
        self.0
    }

    /// Where the segment with this position begins.
    pub(crate) fn start(self, at: Position) -> Position {
        Position(at.0 - at.0 % self.0)
    }

    /// Where the segment with this position ends.
    pub(crate) fn end(self, at: Position) -> Position {
        Position(self.start(at).0.saturating_add(self.0))
    }

    pub(crate) fn name(self, timeline: u32, at: Position) -> String {
        format!("{timeline:08X}{:08X}{:08X}", at.0 >> 32, (at.0 & 0xffff_ffff) / self.0)
    }

    /// The timeline and the start of a segment; `None` for another file.
    pub(crate) fn parse(self, name: &str) -> Option<(u32, Position)> {
        let part = |at: usize| u32::from_str_radix(name.get(at..at + 8)?, 16).ok();
        let low = u64::from(part(16).filter(|_| name.len() == 24)?).checked_mul(self.0)?;
        Some((part(0)?, Position(u64::from(part(8)?) << 32 | low)))
    }

    /// The name under which a recovery looks for the segment with this position. `forks` lists where each timeline
    /// ended. A segment belongs to the timeline that completed it; `None` if none of these did.
    pub(crate) fn name_in(self, forks: &[(u32, Position)], at: Position) -> Option<String> {
        let (timeline, _) = forks.iter().find(|(_, end)| self.end(at) <= *end)?;
        Some(self.name(*timeline, at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_with_a_fork_belongs_to_the_later_timeline() {
        let segments = Segments(0x100_0000);
        let forks = [(1, Position(0x280_0000)), (3, Position(0x1_0100_0000))];
        let name = |at| segments.name_in(&forks, Position(at));
        assert_eq!(name(0x1ff_ffff).as_deref(), Some("000000010000000000000001"));
        assert_eq!(name(0x200_0000).as_deref(), Some("000000030000000000000002"));
        assert_eq!(name(0x1_0000_0000).as_deref(), Some("000000030000000100000000"));
        assert_eq!(name(0x1_0100_0000), None);
        assert_eq!(segments.parse("0000000A00000001000000FF"), Some((10, Position(0x1_ff00_0000))));
        for other in ["00000002.history", "000000010000000000000002.partial", ""] {
            assert_eq!(segments.parse(other), None, "{other}");
        }
    }
}
