//! Short texts for display: durations, lists of names, and the first clause of a long reason.

use std::fmt::Display;
use std::time::Duration;

/// To the second below ten minutes: `0.4 s`, `12 s`, `2 min 53 s`, `15 min`, `2 h 59 min`,
/// `2 days 23 h`.
#[must_use]
pub fn lasting(time: Duration) -> String {
    let both = |large: u64, unit: &str, small: u64, part: &str| match small {
        0 => format!("{large} {unit}"),
        _ => format!("{large} {unit} {small} {part}"),
    };
    match time.as_secs() {
        0 if !time.is_zero() && time.as_millis() < 100 => "0.1 s".to_owned(),
        0..=1 => format!("{:.1} s", time.as_secs_f64()),
        secs @ 2..=119 => format!("{secs} s"),
        secs @ 120..=599 => both(secs / 60, "min", secs % 60, "s"),
        secs @ 600..=7199 => format!("{} min", secs / 60),
        secs @ 7200..=172_799 => both(secs / 3600, "h", secs / 60 % 60, "min"),
        secs => both(secs / 86_400, "days", secs / 3600 % 24, "h"),
    }
}

/// A remaining time, rounded up so that it does not end before the time shown.
#[must_use]
pub fn left(micros: u64) -> String {
    let secs = micros.div_ceil(1_000_000);
    if secs >= 120 { format!("{} min", secs.div_ceil(60)) } else { format!("{secs} s") }
}

/// `a`, `a and b`, `a, b and 7 more`.
#[must_use]
pub fn names<T: Display>(all: &[T], most: usize) -> String {
    let shown = if all.len() <= most { all.len() } else { most.saturating_sub(1).max(1) };
    let mut parts: Vec<String> = all.iter().take(shown).map(ToString::to_string).collect();
    if all.len() > shown {
        parts.push(format!("{} more", all.len() - shown));
    }
    match parts.pop() {
        Some(last) if !parts.is_empty() => format!("{} and {last}", parts.join(", ")),
        last => last.unwrap_or_default(),
    }
}

/// The first clause of a reason, without text in brackets, in at most `most` characters. `crm why`
/// shows the whole reason.
#[must_use]
pub fn clause(reason: &str, most: usize) -> String {
    let first = reason.lines().next().unwrap_or_default();
    let first = first.split("; ").next().unwrap_or_default();
    let text = without_brackets(first);
    let text = text.trim().trim_end_matches('.');
    if text.chars().count() <= most {
        return text.to_owned();
    }
    let end = text.char_indices().nth(most.saturating_sub(2)).map_or(text.len(), |(at, _)| at);
    let start = text.get(..end).unwrap_or(text);
    // Drop the details after a cause. Otherwise cut the sentence at a word.
    // A single word after a colon is a label such as `ERROR`.
    let before = |at: &usize| start.get(..*at).unwrap_or_default();
    let is_label = |at: &usize| before(at).rsplit(": ").next().is_some_and(|it| !it.contains(' '));
    let mut colons = start.rmatch_indices(": ").map(|(at, _)| at);
    match colons.find(|at| !is_label(at)).filter(|at| *at * 2 > most) {
        Some(at) => start.get(..at).unwrap_or(start).to_owned(),
        None => format!("{} …", start.rsplit_once(' ').map_or(start, |(words, _)| words)),
    }
}

/// `start of db (ocf:heartbeat:pgsql) failed`: the agent's name is for `crm why`.
fn without_brackets(text: &str) -> String {
    let mut kept = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(" (") {
        let Some((_, after)) = after.split_once(')') else { break };
        kept.push_str(before);
        rest = after;
    }
    kept + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rounded_to_what_matters() {
        let said = |secs| lasting(Duration::from_secs(secs));
        assert_eq!(
            [12, 173, 180, 601, 10_799, 255_600].map(said),
            ["12 s", "2 min 53 s", "3 min", "10 min", "2 h 59 min", "2 days 23 h"]
        );
        assert_eq!(lasting(Duration::from_millis(412)), "0.4 s");
        assert_eq!([left(2_100_000), left(121_000_000)], ["3 s", "3 min"]);
    }

    #[test]
    fn long_lists_are_counted() {
        assert_eq!(names(&["a"], 3), "a");
        assert_eq!(names(&["a", "b", "c"], 3), "a, b and c");
        assert_eq!(names(&["a", "b", "c", "d"], 3), "a, b and 2 more");
        assert_eq!(names::<String>(&[], 3), "");
    }

    #[test]
    fn a_clause_is_short_and_keeps_the_cause() {
        let reason = "start of db (ocf:test:db) failed with exit code 1: the disk is on fire; it is tried again";
        assert_eq!(clause(reason, 80), "start of db failed with exit code 1: the disk is on fire");
        assert_eq!(clause(reason, 50), "start of db failed with exit code 1");
        let labelled = "start of db failed with exit code 1: ERROR: the disk is on fire";
        assert_eq!(clause(labelled, 50), "start of db failed with exit code 1");
        assert_eq!(clause("one two three four", 12), "one two …");
        assert_eq!(clause("ä".repeat(90).as_str(), 20).chars().count(), 20);
        assert_eq!(clause("open (bracket", 40), "open (bracket");
        assert_eq!(clause("", 40), "");
    }
}
