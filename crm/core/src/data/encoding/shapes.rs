//! Lists the fields and kinds that each type has in version 2, and the version that added each
//! later one.
//!
//! Whatever version 2 lacks is of version 3, unless a line in [`LATER`] says otherwise. Version 3
//! is released, so every new field or kind needs such a line.

/// The first version whose structures can grow.
pub(super) const FIRST_GROWING: u8 = 3;

/// How many fields or kinds version 2 has: of a type, or of one kind of it that has fields. Never
/// changed. A type that is not here is newer.
pub(super) fn fixed(of: &str, kind: &str) -> usize {
    match (of, kind) {
        ("AgentClass", "") => 5,
        ("AgentClass", "Ocf") => 1,
        ("AgentRef", "") => 2,
        ("Armed", "") => 2,
        ("Command", "") => 18,
        ("Command", "apply") => 2,
        ("Command", "ban") => 4,
        ("Command", "clear") => 2,
        ("Command", "confirm-dead") => 1,
        ("Command", "fence") => 1,
        ("Command", "leave") => 1,
        ("Command", "lift-ban") => 3,
        ("Command", "maintenance") => 2,
        ("Command", "migrate") => 2,
        ("Command", "online") => 1,
        ("Command", "promote-stale") => 3,
        ("Command", "remove") => 1,
        ("Command", "restart") => 1,
        ("Command", "standby") => 1,
        ("Command", "start") => 1,
        ("Command", "stop") => 1,
        ("ConfigText", "") => 2,
        ("Eligibility", "") => 2,
        ("Failback", "") => 2,
        ("FailureKind", "") => 4,
        ("FailureReport", "") => 5,
        ("Failures", "") => 3,
        ("Follow", "") => 3,
        ("Grant", "") => 4,
        ("GrantState", "") => 2,
        ("Group", "") => 14,
        ("GroupPhase", "") => 7,
        ("GroupReport", "") => 4,
        ("GroupStatus", "") => 13,
        ("Heartbeat", "") => 15,
        ("Intents", "") => 7,
        ("Leading", "") => 3,
        ("LeaseTimes", "") => 3,
        ("LinkStatus", "") => 10,
        ("Maintenance", "") => 1,
        ("Message", "") => 18,
        ("Message", "Accepted") => 3,
        ("Message", "Behind") => 1,
        ("Message", "Committed") => 2,
        ("Message", "ConfigWanted") => 1,
        ("Message", "Forward") => 2,
        ("Message", "ForwardReply") => 2,
        ("Message", "Join") => 1,
        ("Message", "PreVote") => 1,
        ("Message", "PreVoteReply") => 3,
        ("Message", "Propose") => 2,
        ("Message", "Removed") => 1,
        ("Message", "StatusReply") => 2,
        ("Message", "StatusWanted") => 1,
        ("Message", "Vote") => 3,
        ("Message", "VoteRequest") => 1,
        ("NodeState", "") => 6,
        ("NodeStatus", "") => 11,
        ("OnDiskError", "") => 2,
        ("OnFail", "") => 4,
        ("Outcome", "") => 4,
        ("Outcome", "done") => 2,
        ("Outcome", "no-quorum") => 1,
        ("Outcome", "refused") => 2,
        ("Outcome", "unknown") => 1,
        ("Packet", "") => 7,
        ("Record", "") => 13,
        ("Report", "") => 8,
        ("Resource", "") => 9,
        ("ResourcePhase", "") => 7,
        ("ResourceStatus", "") => 6,
        ("RestartPolicy", "") => 2,
        ("RoleGrant", "") => 3,
        ("RoleReport", "") => 2,
        ("ServiceStatus", "") => 3,
        ("Stamp", "") => 2,
        ("Status", "") => 19,
        ("Stored", "") => 7,
        ("Timeouts", "") => 3,
        ("Verdict", "") => 3,
        // These are newer, but their fields are written in place too: they grow by new variants
        // only.
        ("Exclusion", "") => 3,
        (
            "CheckFailure" | "FencingResult" | "Health" | "Obstacle" | "Reason" | "Warning",
            variant,
        ) if !variant.is_empty() => usize::MAX,
        ("LinkFinding" | "Readiness" | "ReadinessFault", variant) if !variant.is_empty() => {
            usize::MAX
        }
        _ => 0,
    }
}

/// The first field or kind of a type, or of one of its kinds, that is newer than version 3, and its
/// version.
const LATER: &[(&str, &str, usize, u8)] = &[
    ("Message", "", 19, 4),
    ("Packet", "", 7, 4),
    ("NodeFindings", "", 2, 6),
    ("NodeFindings", "", 3, 7),
    ("NodeFindings", "", 4, 8),
    ("CheckFailure", "", 6, 8),
    ("ReadinessFault", "", 8, 6),
    ("ServiceStep", "", 3, 4),
    ("Ledger", "", 9, 4),
    ("Ledger", "", 16, 5),
    ("Ledger", "", 17, 6),
    ("Ledger", "", 19, 7),
    ("Ledger", "", 23, 8),
    ("Ledger", "", 24, 9),
    ("CopyReport", "", 17, 4),
    ("CopyReport", "", 22, 5),
    ("CopyReport", "", 24, 7),
    ("CopyReport", "", 26, 8),
    ("CopyReport", "", 27, 9),
    ("Stream", "", 8, 4),
    ("Stream", "", 10, 8),
    ("ManagedStatus", "", 6, 4),
    ("ManagedStatus", "", 9, 5),
    ("GroupStatus", "", 16, 4),
    ("Heartbeat", "", 16, 4),
    ("Heartbeat", "", 21, 5),
    ("StoreFault", "", 11, 5),
    ("Leading", "", 3, 4),
    ("Resource", "", 9, 4),
    ("NodeStatus", "", 12, 4),
    ("NodeStatus", "", 13, 5),
    ("Status", "", 22, 4),
    ("Verdict", "", 3, 4),
    ("Group", "", 14, 4),
    ("Intents", "", 8, 4),
    ("Report", "", 10, 4),
    ("GroupReport", "", 5, 4),
    ("RoleAnswer", "", 4, 4),
    ("Command", "", 19, 5),
    ("Intents", "", 9, 5),
    ("Intents", "", 10, 7),
    ("Message", "", 22, 5),
    ("Record", "", 17, 5),
    ("Status", "", 31, 5),
    ("Leading", "", 5, 5),
    ("GroupReport", "", 6, 5),
    ("GroupReport", "", 10, 6),
    ("GroupStatus", "", 25, 5),
    ("NeedReport", "", 4, 5),
    ("DataReport", "", 6, 6),
    ("Command", "", 21, 6),
    ("Command", "", 25, 7),
    ("Heartbeat", "", 22, 6),
    ("Heartbeat", "", 24, 7),
    ("Warning", "", 34, 7),
    ("Warning", "", 35, 9),
    ("Report", "", 13, 6),
    ("Record", "", 20, 6),
    ("Command", "apply", 2, 6),
    ("Message", "", 24, 6),
    ("Leading", "", 6, 6),
    ("Status", "", 33, 6),
    ("Status", "", 34, 7),
    ("GroupStatus", "", 30, 6),
    ("GroupStatus", "", 31, 7),
    ("ReadinessReport", "", 3, 6),
    ("Stored", "", 7, 7),
    ("Record", "", 23, 7),
    ("Record", "", 26, 8),
    ("Record", "", 27, 9),
    ("Handover", "", 2, 7),
    ("RolloutStatus", "", 4, 8),
    ("GroupStatus", "", 34, 8),
    ("Report", "", 15, 7),
    ("Report", "", 17, 8),
    ("GroupReport", "", 17, 7),
    ("RebootRun", "", 10, 7),
    ("Precheck", "", 3, 7),
    ("Leading", "", 7, 7),
    ("DataReport", "", 8, 7),
    ("ReadinessFault", "", 9, 7),
    ("Message", "Forward", 2, 7),
    ("DataReport", "", 11, 9),
    ("GroupStatus", "", 35, 9),
    ("Heartbeat", "", 25, 9),
    #[cfg(test)]
    ("Grown", "", 2, 4),
    #[cfg(test)]
    ("Word", "", 2, 4),
];

/// The number of a kind without content that an older node receives in place of one that it does
/// not know.
const INSTEAD: &[(&str, &str, u32)] = &[
    ("StoreFault", "two-copies", 10),
    #[cfg(test)]
    ("Word", "Third", 0),
];

/// `Record::revisions` and `Record::primaries`. An older node skips them and loses nothing that it
/// needs, so they count as version 3. Otherwise their first use would prevent a downgrade.
const SKIPPABLE: [(&str, usize); 2] = [("Record", 19), ("Record", 27)];

/// The version that a field or a kind came with.
pub(super) fn since(of: &str, kind: &str, number: usize) -> u8 {
    if number < fixed(of, kind) {
        return crate::data::packet::MINOR_LOWEST;
    }
    if SKIPPABLE.contains(&(of, number)) {
        return FIRST_GROWING;
    }
    let is_it = |row: &&(&str, &str, usize, u8)| row.0 == of && row.1 == kind && row.2 <= number;
    LATER.iter().filter(is_it).map(|row| row.3).max().unwrap_or(FIRST_GROWING)
}

/// The substitute that an older node receives for a kind.
pub(super) fn instead(of: &str, kind: &str) -> Option<u32> {
    INSTEAD.iter().find(|(name, part, _)| (*name, *part) == (of, kind)).map(|row| row.2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_types_of_version_2_have_fixed_fields() {
        assert_eq!((fixed("Stamp", ""), fixed("Message", "Vote"), fixed("New", "")), (2, 3, 0));
    }
}
