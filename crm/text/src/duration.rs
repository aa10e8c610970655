//! Lengths of time as people write them: `500ms`, `1.5s`, `2 minutes`, and a bare `2`, which
//! counts seconds.

/// Reads a length of time. Parts of a microsecond are dropped.
///
/// # Errors
/// What is wrong, without a full stop: not a number, an unknown unit, too long.
pub fn microseconds(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let digits_end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits_end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.contains('.') {
        return Err("it does not start with a number".to_owned());
    }
    let scale: u64 = match unit.trim() {
        "us" | "usec" => 1,
        "ms" | "msec" | "millisecond" | "milliseconds" => 1_000,
        "" | "s" | "sec" | "secs" | "second" | "seconds" => 1_000_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000_000,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000_000,
        "d" | "day" | "days" => 86_400_000_000,
        unit => return Err(format!("`{unit}` is not a unit")),
    };
    // Long multiplication from the last digit: each step drops one place below the microsecond.
    let digits = fraction.bytes().rev().map(|digit| u64::from(digit - b'0'));
    let part = digits.fold(0, |part, digit| (part + digit * scale) / 10);
    let whole = if whole.is_empty() { Some(0) } else { whole.parse::<u64>().ok() };
    whole
        .and_then(|whole| whole.checked_mul(scale)?.checked_add(part))
        .ok_or_else(|| "it is longer than this program can count".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_is_read_exactly() {
        for (text, micros) in [
            ("7us", 7),
            ("0.1ms", 100),
            ("2.ms", 2_000),
            ("0.25", 250_000),
            (".5", 500_000),
            ("0.3333333", 333_333),
            (" 5 sec", 5_000_000),
            ("2 minutes", 120_000_000),
            ("1.50h", 5_400_000_000),
            ("0.5d", 43_200_000_000),
        ] {
            assert_eq!(microseconds(text), Ok(micros), "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        let too_long = ["99999999999999999999", "99999999999999999h"];
        for text in ["", ".", "s", "-1s", "1..5s", "1e3", "1_000", "1m30s"].iter().chain(&too_long)
        {
            assert!(microseconds(text).is_err(), "{text}");
        }
    }
}
