//! Finds the line of a program's output that explains its failure. That is usually the first error;
//! the lines after it describe the shutdown.

/// Words that mark a line as an error, regardless of the other words.
const ERROR_LEVELS: [&str; 9] =
    ["alert", "crit", "critical", "emerg", "err", "error", "fatal", "panic", "severe"];
/// Words that mark a line as harmless, if they come before any of the above.
const OTHER_LEVELS: [&str; 9] =
    ["debug", "hint", "info", "log", "note", "notice", "trace", "warn", "warning"];
/// These name the cause even in a harmless line: PostgreSQL logs a port that is taken as `LOG`.
const CERTAIN: [&str; 2] = ["already in use", "no space left"];
/// PostgreSQL logs these as `FATAL` when it turns away a client that came too early, such as the agent.
const TOO_EARLY: [&str; 2] = ["system is starting up", "system is not yet accepting connections"];
/// How the C library and the kernel describe a failure.
const SYSTEM_ERRORS: [&str; 13] = [
    "denied",
    "does not exist",
    "is busy",
    "no such ",
    "not found",
    "not permitted",
    "ora-",
    "out of memory",
    "panicked at",
    "quota exceeded",
    "read-only file system",
    "segmentation fault",
    "too many open files",
];
/// These words also occur in harmless remarks, so they count only if no line is a clearer error.
const COMPLAINTS: [&str; 9] = [
    "can't ",
    "cannot ",
    "could not ",
    "couldn't ",
    "failed",
    "invalid ",
    "refused",
    "timed out",
    "unable to ",
];
/// The prefix with which an OCF agent names the cause itself.
const OCF_EXIT_REASON: &str = "ocf-exit-reason:";
const CHARS_MAX: usize = 240;

/// The cause that an OCF agent has named itself.
#[must_use]
pub fn ocf_exit_reason(output: &str) -> Option<String> {
    let text = output.lines().find_map(|line| line.strip_prefix(OCF_EXIT_REASON))?.trim();
    (!text.is_empty()).then(|| shortened(text, CHARS_MAX))
}

/// The first line that reports an error, with the lines that continue it.
#[must_use]
pub fn first_error(output: &str) -> Option<String> {
    let output = without_colours(output);
    let lines: Vec<&str> = output.lines().filter(|line| !line.trim().is_empty()).collect();
    if let Some(reason) = ocf_exit_reason(&output) {
        return Some(reason);
    }
    // Stack traces and quoted source code are indented.
    let is_plain = |line: &str| !line.starts_with(char::is_whitespace);
    let at = (lines.iter().position(|line| is_plain(line) && is_error(line, &SYSTEM_ERRORS)))
        .or_else(|| lines.iter().position(|line| is_error(line, &SYSTEM_ERRORS)))
        .or_else(|| lines.iter().position(|line| is_error(line, &COMPLAINTS)))?;
    let mut rest = lines.iter().skip(at).map(|line| line.trim());
    let mut text = rest.next()?.to_owned();
    for line in rest.take(2) {
        let detail = ["DETAIL:", "HINT:"].iter().find_map(|label| line.get(line.find(label)?..));
        let Some(more) = detail.or(text.ends_with(':').then_some(line)) else { break };
        text = format!("{text} {more}");
    }
    Some(shortened(&text, CHARS_MAX))
}

/// At most `chars_max` characters. A cut is marked, so that a part of a secret before it is masked.
#[must_use]
pub fn shortened(text: &str, chars_max: usize) -> String {
    match text.chars().nth(chars_max) {
        Some(_) => text.chars().take(chars_max.saturating_sub(1)).chain(['…']).collect(),
        None => text.to_owned(),
    }
}

/// Removes a terminal's control sequences, such as `ESC [ 31 m`.
#[must_use]
pub fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit() || ";?".contains(c));
        text + rest.strip_prefix(|c: char| c.is_ascii_alphabetic()).unwrap_or(rest)
    })
}

fn is_error(line: &str, phrases: &[&str]) -> bool {
    let line = line.to_lowercase();
    // MariaDB prints a thread's number before the level, which would read as "0 errors".
    if line.contains(" [error] ") || CERTAIN.iter().any(|phrase| line.contains(phrase)) {
        return true;
    }
    if TOO_EARLY.iter().any(|phrase| line.contains(phrase)) {
        return false;
    }
    // `error_log` and `/var/log/error.log` stay one word each, and are no level.
    let words = line.split(|c: char| !c.is_alphanumeric() && !"_./-".contains(c));
    let mut before = "";
    for word in words.map(|word| word.trim_end_matches('.')).filter(|word| !word.is_empty()) {
        // `ValueError`, `java.net.BindException`
        let is_type = word.ends_with("exception")
            || word.strip_suffix("error").is_some_and(|name| name.ends_with(char::is_alphabetic));
        if (is_type || ERROR_LEVELS.contains(&word)) && !["0", "no", "without"].contains(&before) {
            return true;
        }
        let is_label = [format!("{word}:"), format!("{word}]")].iter().any(|it| line.contains(it));
        // "log" is also a noun.
        if OTHER_LEVELS.contains(&word) && (is_label || word != "log") {
            return false;
        }
        before = word;
    }
    !line.contains(" 0 failed") && phrases.iter().any(|phrase| line.contains(phrase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_error_is_found_among_notes_warnings_and_the_shutdown() {
        for (before, error, after) in [
            (
                "[Note] InnoDB: log sequence number 4711\n[Warning] Could not increase max_open_files",
                "2027-01-05 11:51:53 0 [ERROR] InnoDB: Unable to lock ./ibdata1",
                "[ERROR] Plugin 'InnoDB' registration failed.\n[ERROR] Aborting",
            ),
            (
                "LOG:  could not bind IPv6 address \"::1\"\nFATAL:  the database system is starting up",
                "FATAL:  data directory \"/srv/pg\" has invalid permissions",
                "LOG:  database system is shut down",
            ),
            (
                "using error_log /var/log/nginx/error.log",
                "nginx: [emerg] unknown directive \"lisen\" in /etc/nginx/nginx.conf:12",
                "nginx: configuration file test failed",
            ),
            (
                "Traceback (most recent call last):\n  File \"app.py\", line 3\n    raise ValueError(port)",
                "ValueError: 99999",
                "",
            ),
            (
                "AH00558: apache2: Could not reliably determine the server's domain name",
                "(98)Address already in use: AH00072: make_sock: could not bind to address",
                "AH00015: Unable to open logs",
            ),
            ("loaded 12 modules, 0 errors", "cannot open log file: Permission denied", "bye"),
            ("no error so far", "java.net.BindException: Address in use", "\tat Main.main"),
        ] {
            let found = first_error(&format!("{before}\n{error}\n{after}\n"));
            assert_eq!(found.as_deref(), Some(error));
        }
    }

    #[test]
    fn an_ocf_agents_own_reason_counts_most() {
        let found = first_error("ERROR: mount failed\nocf-exit-reason:No such volume\n");
        assert_eq!(found.as_deref(), Some("No such volume"));
    }

    #[test]
    fn a_heading_is_continued_and_plain_output_has_no_error() {
        let found = first_error("AH00526: Syntax error on line 3:\nInvalid command 'Lisen'\nbye");
        assert_eq!(found.unwrap(), "AH00526: Syntax error on line 3: Invalid command 'Lisen'");
        let found = first_error("[7] LOG: Address already in use\n[7] HINT: Is it you?\nFATAL: no");
        assert_eq!(found.unwrap(), "[7] LOG: Address already in use HINT: Is it you?");
        assert_eq!(first_error("\x1b[1;31merror\x1b[0m: no\nbye").unwrap(), "error: no");
        assert_eq!(first_error("starting\nINFO: the first try failed\nstopping\n"), None);
        assert_eq!(first_error(&"error ä".repeat(100)).unwrap().chars().count(), CHARS_MAX);
    }
}
