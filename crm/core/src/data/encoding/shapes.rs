//! The layout of each type: which of its members are written in place, and which are newer than the
//! lowest version. Types go by their Rust names, and members by their positions.

use super::{MINOR_HIGHEST, MINOR_LOWEST, MINOR_UNTAGGED};

/// How many fields or kinds the untagged form has: of a type, or of one kind of it that has fields.
/// Never changed. A type that is not here has only tagged fields.
#[must_use]
pub fn fixed(of: &str, kind: &str) -> usize {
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

/// The first member of a type that only the highest version knows. `Record::primaries` is not
/// listed: a node that skips it loses nothing that it needs, so it does not prevent a downgrade.
const NEWER: &[(&str, &str, usize)] = &[
    ("CopyReport", "", 27),
    ("DataReport", "", 11),
    ("GroupStatus", "", 35),
    ("Heartbeat", "", 25),
    ("Ledger", "", 24),
    ("Record", "", 28),
    ("Warning", "", 35),
    #[cfg(test)]
    ("Grown", "", 2),
    #[cfg(test)]
    ("Word", "", 2),
];

/// The lowest version that can hold a field or a kind.
#[must_use]
pub fn since(of: &str, kind: &str, number: usize) -> u8 {
    if number < fixed(of, kind) {
        MINOR_UNTAGGED
    } else if NEWER.iter().any(|row| row.0 == of && row.1 == kind && row.2 <= number) {
        MINOR_HIGHEST
    } else {
        MINOR_LOWEST
    }
}
