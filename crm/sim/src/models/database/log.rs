//! The write-ahead log of one copy: timelines that follow one another, and where the last one ends.

/// The identity of a timeline. Two timelines may have the same number, as in PostgreSQL.
pub(crate) type Line = u32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Log {
    /// Each timeline with the position at which it begins.
    lines: Vec<(Line, u64)>,
    pub(super) end: u64,
}

impl Log {
    /// A promotion begins a timeline.
    pub(super) fn fork(&mut self, line: Line) {
        self.lines.push((line, self.end));
        self.end += 1;
    }

    pub(super) fn timeline(&self) -> u32 {
        self.lines.len() as u32
    }

    /// The newest timeline, and where it begins.
    pub(super) fn last(&self) -> (Line, u64) {
        self.lines.last().copied().unwrap_or_default()
    }

    /// Whether the log contains that timeline up to that position.
    pub(super) fn has(&self, line: Line, position: u64) -> bool {
        let Some(at) = self.lines.iter().position(|(own, _)| *own == line) else { return false };
        position <= self.lines.get(at + 1).map_or(self.end, |(_, next)| *next)
    }

    /// A standby can stream only if the primary has all that the standby has.
    pub(super) fn can_follow(&self, primary: &Log) -> bool {
        primary.has(self.last().0, self.end)
    }

    /// The beginning of the log, up to that position.
    pub(super) fn until(&self, end: u64) -> Log {
        Log { lines: self.lines.iter().copied().filter(|(_, from)| *from < end).collect(), end }
    }
}
