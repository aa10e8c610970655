//! Converts the duration formats of other tools.

use crm_config::parse_duration;

/// Converts `20`, `20000msec`, `1min` or `PT30S` to our syntax, without rounding.
///
/// # Errors
/// The text is not a duration.
pub(crate) fn ours(text: &str) -> Result<String, String> {
    let text = text.trim();
    let iso = text.strip_prefix("PT").map(str::to_lowercase);
    let text = iso.as_deref().unwrap_or(text);
    let end =
        text.find(|letter: char| !letter.is_ascii_digit() && letter != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let unit = unit.trim().to_lowercase();
    let unit = match unit.as_str() {
        "usec" | "usecs" => "us",
        "msec" | "msecs" => "ms",
        "sec" | "secs" | "second" | "seconds" => "s",
        "min" | "mins" | "minute" | "minutes" => "m",
        "hr" | "hour" | "hours" => "h",
        // The other tools have no days, and would read the number in another unit.
        "d" | "day" | "days" => return Err(format!("`{unit}` is not a unit")),
        other => other,
    };
    let ours = format!("{number}{unit}");
    parse_duration(&ours).map(|_| ours)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_duration_format_is_parsed_and_nonsense_is_refused() {
        for (theirs, expected) in [
            ("2", "2"),
            ("500ms", "500ms"),
            ("20000msec", "20000ms"),
            ("1min", "1m"),
            ("PT30S", "30s"),
            ("1.5s", "1.5s"),
        ] {
            assert_eq!(ours(theirs).as_deref(), Ok(expected));
        }
        for theirs in ["", "soon", "-1", "5 parsecs", "1d"] {
            assert!(ours(theirs).is_err(), "{theirs}");
        }
    }
}
