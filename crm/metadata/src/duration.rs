//! Parses durations in parameters.

use crm_text::microseconds;
use std::time::Duration;

/// Parses `200ms`, `5s`, `1.5s`, `2m` (`min`), `1h` (`hr`) or `1d`. A bare number means seconds, as
/// in OCF.
///
/// # Errors
/// The text is not such a duration. The message says what was expected.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let complain = || format!("expected a duration such as 200ms, 5s or 2m, found {text:?}");
    microseconds(text)
        .map(Duration::from_micros)
        .ok()
        .filter(|duration| *duration <= LONGEST)
        .ok_or_else(complain)
}

/// Anything longer than a year is a mistake.
const LONGEST: Duration = Duration::from_secs(366 * 86_400);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_what_is_no_duration() {
        for text in ["", "s", "-1s", "5x", "1.2.3", "inf", "NaN", "1e9", "99999999d"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
