//! Chooses how an old copy of the data becomes a standby of the new primary. It does no I/O.

use crm_metadata::replica::Position;

/// The data on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalCopy {
    pub(crate) system: String,
    /// The newest timeline on which it has written or received anything.
    pub(crate) timeline: u32,
    pub(crate) reached: Position,
    /// The server was a standby when it stopped.
    pub(crate) standby: bool,
}

/// The primary that it is to follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) system: String,
    pub(crate) timeline: u32,
    /// Each older timeline of its history, and where the next one began.
    pub(crate) forks: Vec<(u32, Position)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RejoinMethod {
    /// The primary has everything that this copy has.
    Follow,
    /// This copy continued past the point where the primary's timeline began.
    Rewind { timeline: u32, fork: Position },
    /// No rewind can be trusted; the text says why.
    Copy(String),
    /// Another database: it is never overwritten.
    Refuse(String),
}

/// `beyond` says whether there is anything in the log of this timeline from this position on.
pub(crate) fn choose(
    own: &LocalCopy,
    source: &Source,
    beyond: impl FnOnce(u32, Position) -> bool,
) -> RejoinMethod {
    if own.system != source.system {
        return RejoinMethod::Refuse(format!(
            "expected a copy of the primary's database, found another one (system identifier {}, and {} there); \
             if this directory is meant for a copy, `crm service rejoin` sets the other database aside",
            own.system, source.system
        ));
    }
    let timeline = own.timeline;
    if timeline == source.timeline {
        // Two servers that were promoted independently get the same timeline number, and can have the same history.
        // `pg_rewind` cannot distinguish them.
        return match own.standby {
            true => RejoinMethod::Follow,
            false => {
                RejoinMethod::Copy(format!("both have been the primary of timeline {timeline}"))
            }
        };
    }
    let fork = source.forks.iter().find(|(old, _)| *old == timeline).map(|(_, fork)| *fork);
    match fork {
        None => {
            RejoinMethod::Copy(format!("timeline {timeline} is not in the history of the primary"))
        }
        Some(fork) if own.reached > fork || beyond(timeline, fork) => {
            RejoinMethod::Rewind { timeline, fork }
        }
        Some(_) => RejoinMethod::Follow,
    }
}

/// The lines of a history file: timeline, where it ended, why.
pub(crate) fn forks(history: &str) -> Vec<(u32, Position)> {
    let fork = |line: &str| {
        let mut fields = line.split_whitespace();
        Some((fields.next()?.parse().ok()?, Position::parse(fields.next()?)?))
    };
    history.lines().filter_map(fork).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn way(timeline: u32, reached: u64, standby: bool, beyond: bool) -> RejoinMethod {
        let own = LocalCopy { system: "7".into(), timeline, reached: Position(reached), standby };
        let forks = forks(
            "1\t0/100\tno recovery target specified\n\n2\t0/200\tno recovery target specified\n",
        );
        let source = Source { system: "7".into(), timeline: 3, forks };
        choose(&own, &source, |_, _| beyond)
    }

    #[test]
    fn what_the_primary_has_follows_without_a_copy() {
        // After a switchover nothing follows the shutdown checkpoint, at whose end the next timeline begins.
        assert_eq!(way(2, 0x1f0, false, false), RejoinMethod::Follow);
        assert_eq!(way(1, 0x100, true, false), RejoinMethod::Follow);
        assert_eq!(way(3, 0x900, true, true), RejoinMethod::Follow);
    }

    #[test]
    fn what_went_on_behind_the_fork_is_rewound() {
        let rewind = |timeline, fork| RejoinMethod::Rewind { timeline, fork: Position(fork) };
        // The control file of a killed server is older than its log.
        assert_eq!(way(2, 0x150, false, true), rewind(2, 0x200));
        assert_eq!(way(2, 0x201, false, false), rewind(2, 0x200));
        // A standby that had received more than the one that was promoted.
        assert_eq!(way(1, 0x90, true, true), rewind(1, 0x100));
    }

    #[test]
    fn a_parted_timeline_of_the_same_number_is_copied_whatever_pg_rewind_says() {
        assert!(matches!(way(3, 0x10, false, false), RejoinMethod::Copy(_)));
        assert!(matches!(way(4, 0x10, true, false), RejoinMethod::Copy(_)));
    }

    #[test]
    fn another_database_is_never_overwritten() {
        let own =
            LocalCopy { system: "8".into(), timeline: 1, reached: Position(0), standby: true };
        let source = Source { system: "7".into(), timeline: 1, forks: Vec::new() };
        assert!(matches!(choose(&own, &source, |_, _| false), RejoinMethod::Refuse(_)));
    }
}
