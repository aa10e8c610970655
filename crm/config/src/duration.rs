//! Parses durations: `500ms`, `1s`, `1.5s`, `10m`, `1h`, and a bare `2`, which means seconds as in Heartbeat.

use crm_core::types::time::Span;
use crm_text::microseconds;

/// Reads `text` to the microsecond.
///
/// # Errors
/// What is wrong, without a full stop: not a number, an unknown unit, too long.
pub fn parse_duration(text: &str) -> Result<Span, String> {
    microseconds(text).map(Span::micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_span_is_read_back_as_it_is_printed() {
        for micros in [0, 7, 1_000, 1_500, 200_000, 1_000_000, 1_500_000, 60_000_000, 3_600_000_000]
        {
            let span = Span::micros(micros);
            assert_eq!(parse_duration(&span.to_string()), Ok(span));
        }
    }
}
