//! Reads a resource's state from a script's output, which was written for people.

/// The state that the output reports as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReportedState {
    Running,
    Stopped,
    /// The output reports neither state, both states, or a state with a condition.
    Unclear,
}

/// `isn't` is split into `isn` and `t`.
const NOT: [&str; 2] = ["not", "t"];
/// Words that negate too, but often only a part: `no jobs running`, `0 stopped`.
const NONE: [&str; 5] = ["no", "none", "nothing", "never", "0"];
/// Words that may follow `not running` or `stopped` without changing their meaning. Any other word
/// may turn them into a health report: `not running properly`, `stopped responding`.
const FILLERS: [&str; 18] = [
    "any",
    "anymore",
    "at",
    "cleanly",
    "currently",
    "here",
    "host",
    "machine",
    "moment",
    "more",
    "node",
    "now",
    "on",
    "present",
    "server",
    "system",
    "the",
    "this",
];
/// Words which suggest that something is present, is changing, or could not be checked.
const DOUBTS: [&str; 30] = [
    "active",
    "alive",
    "assuming",
    "connected",
    "denied",
    "hung",
    "listening",
    "maybe",
    "online",
    "partially",
    "partly",
    "paused",
    "perhaps",
    "permitted",
    "probably",
    "ready",
    "recovering",
    "responding",
    "restarting",
    "serving",
    "shutting",
    "starting",
    "still",
    "stopping",
    "suspended",
    "timed",
    "timeout",
    "unknown",
    "up",
    "zombie",
];
/// Words that begin a new clause.
const CONJUNCTIONS: [&str; 3] = ["but", "and", "because"];
/// Words that turn a later state word into a question.
const CONDITIONS: [&str; 5] = ["if", "whether", "unless", "until", "cannot"];
/// Words that make the next state word a wish (`should be`), past, or still in progress.
const HEDGES: [&str; 5] = ["be", "was", "were", "being", "stopped"];
/// `seems to be running` counts as `is running`.
const SEEMS: [&str; 4] = ["seems", "seem", "appears", "appear"];
/// What programs print when the machine is out of processes, memory or descriptors.
const OUT_OF_RESOURCES: [&str; 5] = [
    "cannot fork",
    "can't fork",
    "resource temporarily unavailable",
    "cannot allocate memory",
    "too many open files",
];

/// Finds Heartbeat's keywords (`running`, `ok`, `stopped`), also in a sentence. `Stopped` lets
/// another node start the resource, so it needs a plain statement that nothing contradicts.
pub(super) fn state(output: &str) -> ReportedState {
    let output = output.to_lowercase();
    let mut found = Vec::new();
    for line in output.lines() {
        let words = tokens(line);
        for (at, word) in words.iter().enumerate() {
            if matches!(*word, "running" | "ok" | "stopped") {
                let (before, rest) = words.split_at(at);
                found.push(meaning(line, before, word, rest.get(1..).unwrap_or_default()));
            }
        }
    }
    match found.first() {
        Some(first) if found.iter().any(|other| other != first) => ReportedState::Unclear,
        Some(ReportedState::Stopped) if output.lines().any(casts_doubt) => ReportedState::Unclear,
        Some(first) => *first,
        None => ReportedState::Unclear,
    }
}

/// The meaning of one state word, given the other tokens of its line.
fn meaning(line: &str, before: &[&str], word: &str, after: &[&str]) -> ReportedState {
    let has = |words: &[&str], any: &[&str]| words.iter().any(|word| any.contains(word));
    let clause = before.rsplit(|token| ends_clause(token)).next().unwrap_or_default();
    let rest = after.split(|token| ends_clause(token)).next().unwrap_or_default();
    let is_hedged = clause.last().is_some_and(|last| HEDGES.contains(last)) && !has(clause, &SEEMS);
    if line.contains('?') || before.first() == Some(&"is") || has(before, &CONDITIONS) || is_hedged
    {
        return ReportedState::Unclear;
    }
    let is_denied = has(clause, &NOT) || has(clause, &NONE);
    // `Running: no` is an answer; `running: no errors` is a remark.
    if let [":" | "=", answer, more @ ..] | [answer, more @ ..] = after
        && matches!(*answer, "no" | "false" | "none" | "0")
        && more.first().is_none_or(|next| ends_clause(next))
    {
        // `Slave_IO_Running: No` is about a part of something that runs.
        let is_plain = word == "running" && !is_denied && !line.contains("_running");
        let is_no = matches!(*answer, "no" | "false") && matches!(more, [] | ["."]);
        return if is_plain && is_no { ReportedState::Stopped } else { ReportedState::Unclear };
    }
    let is_unqualified = matches!(rest, ["since" | "by", ..] | ["on", _])
        || rest.iter().all(|word| FILLERS.contains(word));
    let is_not =
        clause.last().is_some_and(|last| NOT.contains(last)) || clause.ends_with(&["no", "longer"]);
    match word {
        "running" if is_not && is_unqualified => ReportedState::Stopped,
        _ if is_denied => ReportedState::Unclear,
        "stopped" if !clause.is_empty() && (has(before, &NOT) || has(before, &NONE)) => {
            ReportedState::Unclear
        }
        "stopped" if is_unqualified && !is_count(clause) => ReportedState::Stopped,
        "stopped" => ReportedState::Unclear,
        _ => ReportedState::Running,
    }
}

/// `2 stopped` and `3 workers stopped` count parts.
fn is_count(clause: &[&str]) -> bool {
    clause.first().is_some_and(|first| first.bytes().all(|byte| byte.is_ascii_digit()))
}

fn casts_doubt(line: &str) -> bool {
    let words = tokens(line);
    let names_a_process = words.windows(2).any(|pair| match pair {
        ["pid", number] => number.bytes().all(|byte| byte.is_ascii_digit()),
        _ => false,
    });
    let is_gone = words.iter().any(|word| matches!(*word, "stale" | "dead" | "last" | "old"));
    let doubts = |clause: &[&str]| {
        // `not active` agrees with `stopped`; `not responding` does not.
        let is_denied = clause.iter().any(|word| NOT.contains(word) || NONE.contains(word));
        let agrees = |word: &str| is_denied && matches!(word, "active" | "alive" | "online" | "up");
        clause.iter().any(|word| DOUBTS.contains(word) && !agrees(word))
    };
    // A missing `pgrep` finds nothing.
    let lacks_a_tool = line.ends_with("command not found") || line.ends_with(": not found");
    (names_a_process && !is_gone) || lacks_a_tool || words.split(|it| ends_clause(it)).any(doubts)
}

/// The words of a line and the punctuation between its clauses.
fn tokens(line: &str) -> Vec<&str> {
    let mut all = Vec::new();
    for piece in line.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let mark = piece.get(word.len()..).unwrap_or_default();
        // A hyphen separates clauses only if it does not follow a word.
        let separates = ends_clause(mark) && (mark != "-" || word.is_empty());
        all.extend(
            [word, if separates { mark } else { "" }].into_iter().filter(|it| !it.is_empty()),
        );
    }
    all
}

fn ends_clause(token: &str) -> bool {
    matches!(token, "," | ";" | ":" | "=" | "." | "!" | "(" | ")" | "[" | "]" | "|" | "-")
        || CONJUNCTIONS.contains(&token)
}

/// Whether the output states in a sentence that the service runs. Scripts that signal bad health by
/// exit code do that. `systemctl status` is excluded, because it only quotes a log.
pub(super) fn says_running(output: &str) -> bool {
    let text = output.to_lowercase();
    !text.contains("active:")
        && ["is running", "still running", "running but", "running, but"]
            .iter()
            .any(|it| text.contains(it))
        && state(output) == ReportedState::Running
}

/// Whether the script ran out of resources. What it did not find may then still exist.
pub(super) fn reports_resource_shortage(output: &str) -> bool {
    let output = output.to_lowercase();
    OUT_OF_RESOURCES.iter().any(|words| output.contains(words))
}

/// Whether the script printed its usage because it did not know the action.
pub(super) fn is_usage_text(output: &str) -> bool {
    let output = output.to_lowercase();
    output.lines().any(|line| {
        let explains = line.trim_start().starts_with("usage") || line.contains("usage:");
        let names_both = |start, stop| line.contains(start) && line.contains(stop);
        explains && names_both("start", "stop") || line.contains("start|stop")
    })
}

/// Whether systemd reports a unit between two states; `systemctl` exits with 3 then, as if stopped.
pub(super) fn reports_transition(output: &str) -> bool {
    let output = output.to_lowercase();
    // Use only the `Active:` line, because the unit's log below it may contain anything.
    let state = output.lines().find_map(|line| line.trim_start().strip_prefix("active:"));
    let mut words = split(state.unwrap_or(&output)).into_iter();
    words.any(|word| matches!(word, "activating" | "deactivating" | "reloading"))
}

fn split(line: &str) -> Vec<&str> {
    line.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_words_count_also_in_a_longer_sentence() {
        for (text, said) in [
            ("/data1 is mounted (running)", ReportedState::Running),
            ("httpd (pid 4711) is running...", ReportedState::Running),
            ("MySQL running (4711)", ReportedState::Running),
            ("Checking for database: running", ReportedState::Running),
            ("[ OK ]", ReportedState::Running),
            ("/data1 is unmounted (stopped)", ReportedState::Stopped),
            ("httpd is not running", ReportedState::Stopped),
            ("httpd isn't running", ReportedState::Stopped),
            ("Running: no\nStopped", ReportedState::Stopped),
            ("No process found, so it has stopped", ReportedState::Unclear),
            ("r0 is running, r1 is stopped", ReportedState::Unclear),
            ("it is not stopped", ReportedState::Unclear),
            ("it is not currently running", ReportedState::Unclear),
            ("no server is running", ReportedState::Unclear),
            ("the replica is not OK", ReportedState::Unclear),
            ("Connection refused. Is the server running on that host?", ReportedState::Unclear),
            ("cannot tell whether it is running", ReportedState::Unclear),
            ("it should be running on one node", ReportedState::Unclear),
            ("it was running at noon", ReportedState::Unclear),
            ("the database is being stopped", ReportedState::Unclear),
            ("the listener stopped running", ReportedState::Unclear),
            ("up since 12 May, 0 errors, running", ReportedState::Running),
            ("it seems to be running", ReportedState::Running),
            ("broken", ReportedState::Unclear),
            ("", ReportedState::Unclear),
        ] {
            assert_eq!(state(text), said, "{text:?}");
        }
    }

    #[test]
    fn a_report_of_health_is_never_read_as_stopped() {
        for text in [
            "shop is running, no errors",
            "running; no backup yet",
            "running (no clients)",
            "running - no errors",
            "running: no errors",
            "errors: no, running",
            "no errors, running",
            "Running OK",
        ] {
            assert_eq!(state(text), ReportedState::Running, "{text:?}");
        }
        for text in [
            "database is NOT OK: too many connections",
            "shop is not running properly",
            "shop is not running as master",
            "shop is not running on port 80",
            "shop is not running yet",
            "shop stopped responding",
            "shop has stopped accepting connections",
            "shop is up, replication stopped",
            "shop is alive but the scheduler is not running",
            "shop is listening\nbackup: not running",
            "shop (pid 4711) is stopped",
            "shop is not responding (stopped)",
            "shop is starting, not running",
            "3 workers, 1 stopped",
            "stopped: no",
            "stopped: 0",
            "running: 0",
            "Running: no (paused)",
            "backups: none running",
            "Slave_IO_Running: No",
            "kill: Operation not permitted\nshop is not running",
            "/etc/init.d/shop: 7: pgrep: not found\nshop is stopped",
            "shop is probably not running",
        ] {
            assert_eq!(state(text), ReportedState::Unclear, "{text:?}");
        }
    }

    #[test]
    fn plain_reports_of_a_stopped_service_are_understood() {
        for text in [
            "Running: no",
            "running=false",
            "shop is not running on alpha",
            "shop is stopped since noon",
            "stopped (Secondary)",
            "INFO:  Resource is stopped",
            "2026/12/01_10:00:00 INFO: Resource is stopped",
            "LVM Volume vg0 is not available (stopped)",
            "nginx is not running ... failed!",
            "ERROR! MySQL is not running, but lock file (/var/lock/subsys/mysql) exists",
            "cat: /run/shop.pid: No such file or directory\nshop is stopped",
            "shop is not running (stale pid 4711)",
            "shop is no longer running on this node.",
            "shop is not active (stopped)",
        ] {
            assert_eq!(state(text), ReportedState::Stopped, "{text:?}");
        }
    }

    #[test]
    fn a_usage_is_no_state() {
        for (text, usage) in [
            ("Usage: /etc/init.d/shop {start|stop|restart}", true),
            ("  usage: shop start, shop stop", true),
            ("/etc/init.d/shop (start|stop)", true),
            ("memory usage: 12 MB", false),
            ("shop is stopped", false),
        ] {
            assert_eq!(is_usage_text(text), usage, "{text:?}");
        }
    }

    #[test]
    fn what_the_log_below_a_state_says_does_not_count() {
        let status = |state: &str| {
            format!(
                "o shop.service - A shop\n     Loaded: loaded (/x; enabled)\n     Active: {state} since noon\n\n\
                 Dec 18 12:00:00 n shop[1]: activating the sale\n"
            )
        };
        assert!(reports_transition(&status("deactivating (stop-sigterm)")));
        assert!(
            reports_transition("activating\n") && reports_transition("ActiveState=deactivating")
        );
        assert!(
            !reports_transition(&status("inactive (dead)")) && !reports_transition("inactive\n")
        );
    }
}
