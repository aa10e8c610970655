//! The one parser of all options that take a length of time.

use crm_text::microseconds;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use std::time::Duration;

/// The forms of cluster.yaml and of agents' parameters.
pub(super) fn time(text: &str) -> Result<Duration, String> {
    microseconds(text).map(Duration::from_micros).map_err(|reason| {
        format!("expected a time such as 90 (seconds), 500ms, 1.5s, 10m, 2h or 3d: {reason}")
    })
}

/// A length of time, or the time since a date. Without an offset, the date is local.
pub(super) fn age(text: &str) -> Result<Duration, String> {
    time(text).or_else(|_| since(text, Timestamp::now(), &TimeZone::system()))
}

fn since(text: &str, now: Timestamp, zone: &TimeZone) -> Result<Duration, String> {
    let local = |it: DateTime| zone.to_timestamp(it);
    let moment = text.parse::<Timestamp>().or_else(|_| local(text.parse()?)).or_else(|_| {
        // A time of day is its last occurrence.
        let today = zone.to_datetime(now).date().to_datetime(text.parse()?);
        local(if today > zone.to_datetime(now) { today.yesterday()? } else { today })
    });
    let moment = moment
        .map_err(|_| "expected a time such as 10m or 3d, or a date such as \"2026-03-01 14:30\"")?;
    now.duration_since(moment).try_into().map_err(|_| "that is in the future".to_owned())
}

/// For the simulator, which would not finish longer times.
pub(super) fn up_to_a_day(text: &str) -> Result<Duration, String> {
    let time = time(text)?;
    if time > Duration::from_secs(24 * 3600) {
        return Err("expected at most 24h".to_owned());
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use crate::args::Args;
    use clap::Parser;

    #[test]
    fn every_duration_option_takes_the_same_forms() {
        for option in [
            "stop web --timeout",
            "apply --wait --timeout",
            "report --timeout",
            "maintenance on --for",
            "events --since",
            "verify --time",
            "verify --device-time",
            "simulate --events x --for",
        ] {
            let takes = |time| {
                let words = ["crm"].into_iter().chain(option.split(' ')).chain([time]);
                Args::try_parse_from(words).is_ok()
            };
            for time in ["90", "500ms", "1.5s", "10m", "2min", "2 minutes", "2h", "1d"] {
                assert!(takes(time), "{option} {time}");
            }
            for time in ["", "soon", "1w", "1.2.3s"] {
                assert!(!takes(time), "{option} {time}");
            }
        }
    }

    #[test]
    fn a_date_is_local_unless_it_has_an_offset() {
        let now = "2026-03-02T03:00+01:00".parse().expect("a time");
        let hours = |text| {
            super::since(text, now, &jiff::tz::offset(1).to_time_zone())
                .ok()
                .map(|it| it.as_secs() / 3600)
        };
        let dates = ["2026-03-01", "2026-03-01 14:00", "2026-03-02T00:00Z", "23:00"];
        assert_eq!(dates.map(hours), [27, 13, 2, 4].map(Some));
        assert_eq!(["2026-03-03", "2026-02-30"].map(hours), [None, None]);
    }
}
